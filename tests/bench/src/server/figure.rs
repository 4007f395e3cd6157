//! The `Figure` trait, which defines one benchmark, and the runner for its rounds. `Bench` starts and stops the servers
//! that figures share, and creates and deletes their directories.
//!
//! Invariants: each round measures every server, and the order rotates between rounds. While one server is measured,
//! the others are idle.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Measured, OURS, Row};
use kvs_bench::scale::Scale;
use kvs_bench::{Result, machine};
use kvs_load::{Group, Load, Outcome};

use crate::contestant::{Contestant, Programs};
use crate::running::{Options, Running};
use crate::slow_network::{self, Host, Isolated, SlowNetwork};

/// Number of keys in a loaded server.
const LOADED_KEYS: u64 = 100_000;

/// State shared by all figures.
pub struct Bench {
    pub directory: PathBuf,
    pub scale: Scale,
    pub programs: Programs,
    /// Running servers that are already loaded with keys. Figures share these servers.
    loaded: BTreeMap<Contestant, Running>,
    isolated: Isolated,
    network: Option<SlowNetwork>,
}

impl Bench {
    /// Creates the working directory. Deletes any previous contents first. Dropping the `Bench` deletes the directory.
    /// Also moves this process into a network namespace of its own.
    pub fn new(directory: &Path, scale: Scale, programs: Programs) -> Result<Self> {
        if directory.exists() {
            fs::remove_dir_all(directory)?;
        }
        fs::create_dir_all(directory)?;
        let directory = directory.canonicalize()?;
        let isolated = slow_network::isolate()?;
        Ok(Self { directory, scale, programs, loaded: BTreeMap::new(), isolated, network: None })
    }

    /// The emulated hosts, which are created on first use.
    pub fn hosts(&mut self) -> Result<Vec<Host>> {
        let network = match &mut self.network {
            Some(network) => network,
            none => none.insert(SlowNetwork::start(&self.directory.join("network"), self.isolated)?),
        };
        Ok(network.hosts.clone())
    }

    /// How many keys a [`loaded`](Self::loaded) server has.
    pub fn keys(&self) -> u64 {
        self.scale.count(LOADED_KEYS)
    }

    /// Returns a shared server that is loaded with keys. Starts and loads the server on first use.
    pub fn loaded(&mut self, contestant: Contestant) -> Result<&mut Running> {
        if !self.loaded.contains_key(&contestant) {
            let running = self.fresh(contestant, "loaded", Options::default())?;
            running.load(0, self.keys())?;
            running.wait_until_idle()?;
            self.loaded.insert(contestant, running);
        }
        Ok(self.loaded.get_mut(&contestant).expect("the server was inserted above"))
    }

    /// Starts a server with an empty directory. Deletes any previous directory of this server and `purpose`.
    pub fn fresh(&self, contestant: Contestant, purpose: &str, options: Options) -> Result<Running> {
        let directory = self.directory.join(format!("{}-{purpose}", contestant.as_str()));
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        Running::start(&self.programs, contestant, &directory, options)
    }

    /// Kills the loaded servers and deletes their directories, to free memory and disk space for later figures.
    pub fn forget_loaded(&mut self) -> Result<()> {
        while let Some((_, running)) = self.loaded.pop_first() {
            let directory = running.directory.clone();
            drop(running);
            fs::remove_dir_all(directory)?;
        }
        Ok(())
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        self.loaded.clear();
        if let Err(error) = fs::remove_dir_all(&self.directory) {
            eprintln!("{} could not be deleted: {error}", self.directory.display());
        }
    }
}

/// One benchmark: a measurement, and the rows that it reports.
pub trait Figure {
    /// The name for `--only`.
    fn name(&self) -> String;

    /// The names of the servers to measure. Our server must be named `OURS`, because rows look it up by that name.
    fn contestants(&self) -> Vec<&'static str>;

    /// Number of rounds in a full run.
    fn rounds(&self) -> usize;

    /// Measures one server once.
    fn round(&self, bench: &mut Bench, contestant: &str, round: usize) -> Result<Metrics>;

    /// Deletes the data that only this figure needs.
    fn end(&self, _bench: &mut Bench) -> Result<()> {
        Ok(())
    }

    /// The rows to report.
    fn rows(&self) -> Vec<Row>;
}

/// Converts contestants to their names.
pub fn names(contestants: &[Contestant]) -> Vec<&'static str> {
    contestants.iter().map(|contestant| contestant.as_str()).collect()
}

/// Runs all rounds of a figure. If peers are named, measures only those and our server.
pub fn run(figure: &dyn Figure, bench: &mut Bench, peers: &[String]) -> Measured {
    let mut measured = Measured::default();
    let mut contestants = figure.contestants();
    contestants.retain(|name| *name == OURS || peers.is_empty() || peers.iter().any(|peer| peer == name));
    for round in 0..bench.scale.rounds(figure.rounds()) {
        let mut turn = contestants.clone();
        turn.rotate_left(round % contestants.len().max(1));
        for name in turn {
            // Skip a server after its first failure. Ratios pair the rounds by position, so a missing round would
            // misalign all later rounds.
            if measured.failures.iter().any(|line| line.starts_with(&format!("{name}: "))) {
                continue;
            }
            let start = Instant::now();
            match figure.round(bench, name, round) {
                Ok(mut metrics) => {
                    metrics.insert("load".to_owned(), machine::load());
                    let seconds = start.elapsed().as_secs_f64();
                    eprintln!("  {} round {}: {name} ({seconds:.1} s)", figure.name(), round + 1);
                    measured.metrics.entry(name.to_owned()).or_default().push(metrics);
                }
                Err(error) => {
                    eprintln!("  {} round {}: {name} FAILED: {error}", figure.name(), round + 1);
                    measured.failures.push(format!("{name}: {}: {error}", figure.name()));
                }
            }
        }
    }
    if let Err(error) = figure.end(bench) {
        measured.failures.push(format!("{}: {error}", figure.name()));
    }
    measured
}

/// Builds `Metrics` from (name, value) pairs.
pub fn metrics<const COUNT: usize>(named: [(&str, f64); COUNT]) -> Metrics {
    named.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Runs `work`, which returns a result and its number of operations. Records the server's CPU time per operation as
/// `{prefix}cpu_us`, and the server's resident memory as `{prefix}resident_mib`.
pub fn with_cost<T>(
    server: &Running,
    prefix: &str,
    metrics: &mut Metrics,
    work: impl FnOnce() -> Result<(T, u64)>,
) -> Result<T> {
    let before = server.cpu_time()?;
    let (done, operations) = work()?;
    let spent = server.cpu_time()?.saturating_sub(before);
    metrics.insert(format!("{prefix}cpu_us"), spent.as_secs_f64() * 1e6 / operations.max(1) as f64);
    metrics.insert(format!("{prefix}resident_mib"), mebibytes(server.watched().resident_bytes()?));
    Ok(done)
}

/// Like [`with_cost`], and also records the KB per operation for [`byte_rows`] and [`device_rows`]. Waits for the
/// compaction that `work` has caused, whose bytes count too.
pub fn with_cost_and_bytes<T>(
    server: &Running,
    prefix: &str,
    metrics: &mut Metrics,
    work: impl FnOnce() -> Result<(T, u64)>,
) -> Result<T> {
    let (logged, written) = (server.logged_bytes()?, server.written_bytes()?);
    let before = server.written_to_disks()?;
    let (done, operations) =
        with_cost(server, prefix, metrics, || work().map(|(done, operations)| ((done, operations), operations)))?;
    server.wait_for_compaction()?;
    let each = |before: u64, after: u64| after.saturating_sub(before) as f64 / 1e3 / operations.max(1) as f64;
    metrics.insert(format!("{prefix}written_kb"), each(written, server.written_bytes()?));
    metrics.insert(format!("{prefix}logged_kb"), each(logged, server.logged_bytes()?));
    let after = server.written_to_disks()?;
    metrics.insert(format!("{prefix}device_kb"), each(before.bytes, after.bytes));
    metrics.insert(format!("{prefix}device_writes"), (after.writes - before.writes) as f64 / operations.max(1) as f64);
    Ok(done)
}

/// The rows of the writes and bytes that have reached the emulated disks of all servers.
pub fn device_rows(name: &str, writes_unit: &'static str, bytes_unit: &'static str) -> [Row; 2] {
    [
        Row::new(&format!("{name}-device-writes"), writes_unit, "device_writes", Better::Lower),
        Row::new(&format!("{name}-device-bytes"), bytes_unit, "device_kb", Better::Lower),
    ]
}

/// The rows of the bytes that [`with_cost_and_bytes`] records.
pub fn byte_rows(name: &str, unit: &'static str) -> [Row; 2] {
    [
        Row::new(&format!("{name}-logged"), unit, "logged_kb", Better::Lower),
        Row::new(&format!("{name}-written"), unit, "written_kb", Better::Lower),
    ]
}

/// Runs the load generator, which has its own core. Fails if any request fails.
pub fn drive(load: &Load) -> Result<Vec<Outcome>> {
    without_trouble(load.run()?)
}

/// Fails if any request has failed.
pub fn without_trouble(outcomes: Vec<Outcome>) -> Result<Vec<Outcome>> {
    match outcomes.iter().find_map(Outcome::trouble) {
        Some(trouble) => Err(trouble.into()),
        None => Ok(outcomes),
    }
}

/// A load that runs for `seconds`. The load generator busy-waits, because it has its own core.
pub fn load_of(server: &Running, seconds: f64, groups: Vec<Group>) -> Load {
    let time = std::time::Duration::from_secs_f64(seconds);
    Load { spin: true, ..Load::new(server.addr, server.wire(), time, groups) }
}

/// Bytes as MiB.
pub fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
