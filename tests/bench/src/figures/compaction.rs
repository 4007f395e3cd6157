//! Measures the latency of sets and gets during a full compaction, and the compaction's memory use.
//!
//! One thread writes without pausing. Another thread reads at a fixed rate. If the reading thread never paused, the
//! figure would measure how the kernel shares two cores among three threads.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::{Data, Kind, Random};
use crate::figure::{Bench, Figure};
use crate::job::{Action, Job, Task};
use crate::machine::{self, Highest};
use crate::measure::{Meter, Metrics, nanoseconds, quantile, wait_until_idle};
use crate::peer::{BATCH, Peer};
use crate::peers::Name;
use crate::row::{Better, Row};

/// The benchmark overwrites `keys / OVERWRITTEN_SHARE` keys before it measures. That share is small enough that our
/// engine starts no automatic compaction, even after the measured sets.
const OVERWRITTEN_SHARE: u64 = 12;
const IDLE_SECONDS: f64 = 6.0;
/// Time between two gets.
const PACE: Duration = Duration::from_micros(100);
/// Maximum number of samples in one phase. The sample buffers are pre-faulted, so that they do not count as memory
/// growth.
const SAMPLES: usize = 1 << 20;
/// The sampling interval for memory use.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    seconds: f64,
}

/// The latencies of one phase, in nanoseconds.
struct Phase {
    sets: Vec<u64>,
    gets: Vec<u64>,
}

impl Phase {
    fn new() -> Self {
        // Fill with ones: zeroed pages would be allocated only during the measurement.
        Self { sets: vec![1; SAMPLES], gets: vec![1; SAMPLES] }
    }

    /// Runs sets and gets concurrently until `wait` returns.
    fn run(&mut self, store: &dyn Peer, data: &Data, keys: u64, wait: impl FnOnce() -> Result<()>) -> Result<()> {
        let is_over = AtomicBool::new(false);
        let (sets, gets) = std::thread::scope(|scope| -> Result<(usize, usize)> {
            let setter = scope.spawn(|| set_until(store, data, keys, &is_over, &mut self.sets));
            let getter = scope.spawn(|| get_until(store, data, keys, &is_over, &mut self.gets));
            let waited = wait();
            is_over.store(true, Ordering::Relaxed);
            let panicked = |_| "a reading or writing thread panicked";
            let counts = (setter.join().map_err(panicked)??, getter.join().map_err(panicked)??);
            waited.map(|()| counts)
        })?;
        self.sets.truncate(sets);
        self.gets.truncate(gets);
        Ok(())
    }
}

fn set_until(store: &dyn Peer, data: &Data, keys: u64, is_over: &AtomicBool, times: &mut [u64]) -> Result<usize> {
    let mut random = Random::new(11);
    let mut count = 0;
    while !is_over.load(Ordering::Relaxed) && count < times.len() {
        let index = random.below(keys);
        let (key, value) = (data.key(index), data.value(index, 2));
        let start = Instant::now();
        store.set_durable(&key, value)?;
        times[count] = nanoseconds(&start.elapsed());
        count += 1;
    }
    Ok(count)
}

fn get_until(store: &dyn Peer, data: &Data, keys: u64, is_over: &AtomicBool, times: &mut [u64]) -> Result<usize> {
    let mut random = Random::new(12);
    let mut reader = store.reader()?;
    let mut count = 0;
    let mut due = Instant::now();
    while !is_over.load(Ordering::Relaxed) && count < times.len() {
        due += PACE;
        let now = Instant::now();
        if due > now {
            std::thread::sleep(due - now);
        } else {
            // This thread is behind schedule. Restart the schedule instead of catching up with a burst of gets.
            due = now;
        }
        let key = data.key(random.below(keys));
        let start = Instant::now();
        if !reader.get(&key, &mut |_| ())? {
            return Err("a key is missing during a compaction".into());
        }
        times[count] = nanoseconds(&start.elapsed());
        count += 1;
    }
    Ok(count)
}

impl Task for Work {
    /// Overwrites some keys, then measures latencies without and with a compaction.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let store = job.peer.open(&job.directory)?;
        let order = Random::new(9).permutation(job.keys);
        for batch in order[..order.len() / usize::try_from(OVERWRITTEN_SHARE)?].chunks(BATCH) {
            store.batch_durable(&data, batch, 1)?;
        }
        drop(order);
        wait_until_idle()?;
        let (mut idle, mut busy) = (Phase::new(), Phase::new());
        idle.run(store.as_ref(), &data, job.keys, || {
            std::thread::sleep(Duration::from_secs_f64(self.seconds));
            Ok(())
        })?;
        let mut metrics = Metrics::new();
        let meter = Meter::start(&job.directory)?;
        let before = machine::anonymous_bytes()?;
        let highest = Highest::watch(POLL_INTERVAL, || machine::anonymous_bytes().unwrap_or(0));
        let (mut seconds, mut has_compacted) = (0.0, false);
        busy.run(store.as_ref(), &data, job.keys, || {
            let start = Instant::now();
            has_compacted = store.compact()?;
            seconds = start.elapsed().as_secs_f64();
            Ok(())
        })?;
        let growth = highest.end()?.saturating_sub(before);
        // The cost of the compaction is attributed to the concurrent sets and gets.
        meter.finish((busy.sets.len() + busy.gets.len()) as u64, &mut metrics)?;
        store.close()?;
        if !has_compacted {
            return Err("this store can't compact concurrently with other operations".into());
        }
        let p999 = |times: Vec<u64>| quantile(times, 0.999) / 1e3;
        let counts = (busy.sets.len() as f64, busy.gets.len() as f64);
        let (set_idle, set_busy) = (p999(idle.sets), p999(busy.sets));
        let (get_idle, get_busy) = (p999(idle.gets), p999(busy.gets));
        metrics.extend(
            [
                ("set_ratio", set_busy / set_idle),
                ("get_ratio", get_busy / get_idle),
                ("set_busy_us", set_busy),
                ("get_busy_us", get_busy),
                ("sets", counts.0),
                ("gets", counts.1),
                ("compaction_seconds", seconds),
                ("growth_mib", growth as f64 / f64::from(1 << 20)),
            ]
            .map(|(name, value)| (name.to_owned(), value)),
        );
        Ok(metrics)
    }
}

pub struct Compaction;

impl Figure for Compaction {
    fn name(&self) -> &'static str {
        "compaction"
    }

    fn takes(&self, peer: Name) -> bool {
        matches!(peer.as_str(), "ours" | "fjall" | "rocksdb")
    }

    fn rounds(&self, peer: Name) -> usize {
        if peer == Name::Ours { 3 } else { 1 }
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        let (directory, keys) = (bench.loaded(peer, Kind::Text)?, bench.loaded_keys());
        let work = Work { seconds: bench.scale.seconds(IDLE_SECONDS) };
        Job::new(peer, &directory, Kind::Text, keys, Action::of(&work)).run()
    }

    fn end(&self, bench: &mut Bench) -> Result<()> {
        Name::ALL.iter().filter(|peer| self.takes(**peer)).try_for_each(|peer| bench.forget_loaded(*peer, Kind::Text))
    }

    fn rows(&self) -> Vec<Row> {
        let lower = |name, unit, metric| Row::new(name, unit, metric, Better::Lower);
        vec![
            lower("compaction-set-p999", "busy / idle", "set_ratio"),
            lower("compaction-get-p999", "busy / idle", "get_ratio"),
            lower("compaction-set-p999-busy", "us", "set_busy_us"),
            lower("compaction-get-p999-busy", "us", "get_busy_us"),
            lower("compaction-memory-growth", "MiB", "growth_mib"),
            lower("compaction-time", "s", "compaction_seconds"),
        ]
    }
}
