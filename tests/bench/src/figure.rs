//! The `Figure` trait, which defines one benchmark, and the runner for its rounds. A peer is one of the compared
//! storage engines. `Bench` owns the working directory, and deletes it with all contents at the start and at the end of
//! a run. `Bench` also starts the child processes that load the shared stores, and kills some to simulate a crash.
//!
//! Invariants: each round measures every peer that has rounds left and has not failed. The order of the peers rotates
//! between rounds.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::data::Kind;
use crate::job::{Action, Job};
use crate::load;
use crate::measure::Metrics;
use crate::peers::Name;
use crate::row::{Measured, Row};
use crate::scale::Scale;
use crate::{Result, machine};

/// State shared by all figures (benchmarks): the directory, the scale, and the stores that several figures use.
pub struct Bench {
    /// The directory that contains the stores.
    pub directory: PathBuf,
    /// The size of the run.
    pub scale: Scale,
    /// The directories of stores that were loaded and closed cleanly. Later figures reuse these stores.
    loaded: BTreeMap<(Name, Kind), PathBuf>,
    /// The directories of stores that were loaded and then killed during writes. Figures open only copies of them.
    killed: BTreeMap<Name, PathBuf>,
}

/// Number of keys in a shared, loaded store.
const LOADED_KEYS: u64 = 2_000_000;

impl Bench {
    /// Creates the working directory. Deletes any previous contents first. Dropping the `Bench` deletes the directory.
    pub fn new(directory: &Path, scale: Scale) -> Result<Self> {
        if directory.exists() {
            fs::remove_dir_all(directory)?;
        }
        fs::create_dir_all(directory)?;
        Ok(Self { directory: directory.canonicalize()?, scale, loaded: BTreeMap::new(), killed: BTreeMap::new() })
    }

    /// The path for a new store. Deletes any previous store at that path.
    pub fn fresh(&self, peer: Name, purpose: &str) -> Result<PathBuf> {
        let directory = self.directory.join(format!("{peer}-{purpose}"));
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        Ok(directory)
    }

    /// How many keys a [`loaded`](Self::loaded) store has.
    pub fn loaded_keys(&self) -> u64 {
        self.scale.count(LOADED_KEYS)
    }

    /// A store with [`loaded_keys`](Self::loaded_keys) keys, closed cleanly.
    pub fn loaded(&mut self, peer: Name, kind: Kind) -> Result<PathBuf> {
        match self.loaded.get(&(peer, kind)) {
            Some(directory) => Ok(directory.clone()),
            None => self.load(peer, kind).map(|(directory, _)| directory),
        }
    }

    /// Rebuilds the store that [`loaded`](Self::loaded) returns. Returns its directory and the metrics of the load.
    pub fn load(&mut self, peer: Name, kind: Kind) -> Result<(PathBuf, Metrics)> {
        self.loaded.remove(&(peer, kind));
        let directory = self.fresh(peer, if kind == Kind::Text { "text" } else { "binary" })?;
        let work = load::Work { then: load::Then::Close };
        let metrics = Job::new(peer, &directory, kind, self.loaded_keys(), Action::of(&work)).run()?;
        self.loaded.insert((peer, kind), directory.clone());
        Ok((directory, metrics))
    }

    /// A copy of a store whose process was killed. The store has [`loaded_keys`](Self::loaded_keys) text keys.
    pub fn killed(&mut self, peer: Name) -> Result<PathBuf> {
        let original = match self.killed.get(&peer) {
            Some(directory) => directory.clone(),
            None => {
                let directory = self.fresh(peer, "killed")?;
                let work = load::Work { then: load::Then::WriteUntilKilled };
                Job::new(peer, &directory, Kind::Text, self.loaded_keys(), Action::of(&work)).run_and_kill()?;
                self.killed.insert(peer, directory.clone());
                directory
            }
        };
        let copy = self.fresh(peer, "copy")?;
        copy_directory(&original, &copy)?;
        machine::sync_file_system(&copy)?;
        Ok(copy)
    }

    /// Deletes the original stores from which [`killed`](Self::killed) makes its copies.
    pub fn forget_killed(&mut self) -> Result<()> {
        while let Some((_, directory)) = self.killed.pop_first() {
            fs::remove_dir_all(directory)?;
        }
        Ok(())
    }

    /// Deletes a loaded store, for example after a figure has changed it.
    pub fn forget_loaded(&mut self, peer: Name, kind: Kind) -> Result<()> {
        match self.loaded.remove(&(peer, kind)) {
            Some(directory) => Ok(fs::remove_dir_all(directory)?),
            None => Ok(()),
        }
    }
}

fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

impl Drop for Bench {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.directory) {
            eprintln!("{} could not be deleted: {error}", self.directory.display());
        }
    }
}

/// One benchmark: a measurement, and the rows that it reports.
pub trait Figure {
    /// The name for `--only`.
    fn name(&self) -> &'static str;

    /// Whether this figure measures the peer.
    fn takes(&self, peer: Name) -> bool;

    /// How many rounds a full run measures `peer`.
    fn rounds(&self, peer: Name) -> usize;

    /// Whether the figure reports bytes written to the device, which some file systems do not expose.
    fn counts_device_bytes(&self) -> bool {
        false
    }

    /// Measures one store once.
    fn round(&self, bench: &mut Bench, peer: Name, round: usize) -> Result<Metrics>;

    /// Deletes the data that only this figure needs.
    fn end(&self, _bench: &mut Bench) -> Result<()> {
        Ok(())
    }

    /// The rows to report.
    fn rows(&self) -> Vec<Row>;
}

/// Runs all rounds of a figure.
pub fn run(figure: &dyn Figure, bench: &mut Bench, peers: &[Name]) -> Measured {
    let mut measured = Measured::default();
    let peers: Vec<Name> = peers.iter().copied().filter(|peer| figure.takes(*peer)).collect();
    let rounds_of = |bench: &Bench, peer| bench.scale.rounds(figure.rounds(peer));
    let rounds = peers.iter().map(|peer| rounds_of(bench, *peer)).max().unwrap_or(0);
    for round in 0..rounds {
        let mut turn = peers.clone();
        turn.rotate_left(round % peers.len().max(1));
        for peer in turn {
            if round >= rounds_of(bench, peer) || measured.failures.iter().any(|line| line.starts_with(peer.as_str())) {
                continue;
            }
            let start = Instant::now();
            match figure.round(bench, peer, round) {
                Ok(mut metrics) => {
                    metrics.insert("load".to_owned(), machine::load());
                    eprintln!(
                        "  {} round {}: {peer} ({:.1} s)",
                        figure.name(),
                        round + 1,
                        start.elapsed().as_secs_f64()
                    );
                    measured.metrics.entry(peer.as_str().to_owned()).or_default().push(metrics);
                }
                Err(error) => {
                    eprintln!("  {} round {}: {peer} FAILED: {error}", figure.name(), round + 1);
                    measured.failures.push(format!("{peer}: {}: {error}", figure.name()));
                }
            }
        }
    }
    if let Err(error) = figure.end(bench) {
        measured.failures.push(format!("{}: {error}", figure.name()));
    }
    measured
}
