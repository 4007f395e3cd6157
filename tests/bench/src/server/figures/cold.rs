//! Measures our server with ten times as much data as memory: random gets and overwrites, beside one client that reads
//! a cached key. The yardstick is the number of reads that the same disk gives 32 threads.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::{Duration, Instant};

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, OURS, Row};
use kvs_load::keys::Numbers;
use kvs_load::{Group, Load, Outcome, Pace, Wire};
use nix::fcntl::OFlag;
use nix::sched::{CpuSet, sched_setaffinity};
use nix::unistd::Pid;

use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, metrics, with_cost, without_trouble};
use crate::running::{Options, Running, SERVER_CORE};
use crate::slow_disk::SlowDisk;

const KEYS: u64 = 1_000_000;
const VALUE_BYTES: usize = 1_000;
const MEMORY_BYTES: u64 = 100 << 20;
const CLIENTS: usize = 64;
const DISK_THREADS: u64 = 32;
const PAGE_BYTES: usize = 4096;
const SECONDS: f64 = 3.0;

pub struct Cold {
    is_disk_slow: bool,
    /// Whether the values are fields of hashes instead of strings.
    has_hashes: bool,
    loaded: RefCell<Option<Running>>,
}

impl Cold {
    pub const fn new(is_disk_slow: bool, has_hashes: bool) -> Self {
        Self { is_disk_slow, has_hashes, loaded: RefCell::new(None) }
    }

    fn start(&self, bench: &Bench) -> Result<Running> {
        let parent = bench.directory.join(self.name());
        let disk = self.is_disk_slow.then(|| SlowDisk::with_slow_reads(&parent)).transpose()?;
        let directory = disk.as_ref().map_or(&parent, |disk| &disk.directory);
        let options = Options { in_a_group: true, memory_bytes: Some(MEMORY_BYTES), ..Options::default() };
        let mut server = Running::start(&bench.programs, Contestant::Ours, directory, options)?;
        server.disk = disk;
        let fill = Group { once_from: Some(0), ..Group::sets(8, 64, bench.scale.count(KEYS)) };
        self.drive(&server, 600.0, vec![fill])?;
        server.wait_until_idle()?;
        Ok(server)
    }

    /// Runs a load that does not busy-wait, because the simulated disk shares its core.
    fn drive(&self, server: &Running, seconds: f64, groups: Vec<Group>) -> Result<Vec<Outcome>> {
        let time = Duration::from_secs_f64(seconds);
        let load = Load { value_bytes: VALUE_BYTES, ..Load::new(server.addr, Wire::Resp, time, groups) };
        without_trouble(if self.has_hashes { load.run_on_hashes() } else { load.run() }?)
    }
}

impl Figure for Cold {
    fn name(&self) -> String {
        let disk = if self.is_disk_slow { "cold-slow-disk" } else { "cold" };
        if self.has_hashes { format!("{disk}-hashes") } else { disk.to_owned() }
    }

    fn contestants(&self) -> Vec<&'static str> {
        vec![OURS]
    }

    fn rounds(&self) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, _contestant: &str, _round: usize) -> Result<Metrics> {
        let mut loaded = self.loaded.borrow_mut();
        let server = match &mut *loaded {
            Some(loaded) => loaded,
            none => none.insert(self.start(bench)?),
        };
        let (seconds, keys) = (bench.scale.seconds(SECONDS), bench.scale.count(KEYS));
        let disk_rate = disk_rate(&server.directory.join("data"), seconds)?;
        let mut all = metrics([("disk", disk_rate)]);
        for (prefix, cold) in [("gets.", Group::gets(CLIENTS, 1, keys)), ("sets.", Group::sets(CLIENTS, 1, keys))] {
            let cached = Group::gets(4, 1, 1).at(Pace::PerSecond(500.0));
            let outcomes = with_cost(server, prefix, &mut all, || {
                let outcomes = self.drive(server, seconds, vec![cold, cached])?;
                let done = outcomes[0].done;
                Ok((outcomes, done))
            })?;
            let (rate, cached_us) = (outcomes[0].rate(), outcomes[1].latency_us(0.99));
            let values = [("rate", rate), ("share", rate / disk_rate), ("cached_us", cached_us)];
            all.extend(values.map(|(name, value)| (format!("{prefix}{name}"), value)));
        }
        Ok(all)
    }

    fn end(&self, bench: &mut Bench) -> Result<()> {
        self.loaded.take();
        Ok(fs::remove_dir_all(bench.directory.join(self.name()))?)
    }

    fn rows(&self) -> Vec<Row> {
        let name = self.name();
        let of_load = |load| {
            let row = |suffix, unit, metric, better| {
                Row::new(&format!("{name}-{load}{suffix}"), unit, metric, better).of_part(&format!("{load}."))
            };
            [
                row("", "requests/s", "rate", Better::Higher),
                row("-by-disk", "rate / rate", "share", Better::Higher),
                row("-cached-p99", "us", "cached_us", Better::Lower),
            ]
        };
        let disk = Row::new(&format!("{name}-32-threads"), "reads/s", "disk", Better::Higher);
        std::iter::once(disk).chain(["gets", "sets"].into_iter().flat_map(of_load)).collect()
    }
}

/// The random pages per second that [`DISK_THREADS`] read from the segments, on the server's core and without the cache.
fn disk_rate(data: &Path, seconds: f64) -> Result<f64> {
    let mut files = Vec::new();
    for entry in fs::read_dir(data)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            let file = File::options().read(true).custom_flags(OFlag::O_DIRECT.bits()).open(path)?;
            files.push((file.metadata()?.len() / PAGE_BYTES as u64, file));
        }
    }
    files.retain(|(pages, _)| *pages > 0);
    let began = Instant::now();
    let read = |seed| -> io::Result<u64> {
        let mut core = CpuSet::new();
        core.set(SERVER_CORE)?;
        sched_setaffinity(Pid::from_raw(0), &core)?;
        let (mut numbers, mut space, mut count) = (Numbers::new(seed), [0; 2 * PAGE_BYTES], 0);
        let start = space.as_ptr().align_offset(PAGE_BYTES);
        while began.elapsed().as_secs_f64() < seconds {
            let (pages, file) = &files[numbers.number() as usize % files.len()];
            let offset = numbers.number() % pages * PAGE_BYTES as u64;
            // A compaction may have truncated the file.
            count += u64::from(file.read_at(&mut space[start..][..PAGE_BYTES], offset)? == PAGE_BYTES);
        }
        Ok(count)
    };
    let reads = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..DISK_THREADS).map(|seed| scope.spawn(move || read(seed))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a reader does not panic")).sum::<io::Result<u64>>()
    })?;
    Ok(reads as f64 / began.elapsed().as_secs_f64())
}
