//! Measures the latency of durable sets on one thread. The result is relative to the latency of the fsync probe, which
//! is a plain write followed by an fsync. Sets and probes alternate, because a disk's speed changes within seconds.

use std::fs;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::Kind;
use crate::figure::{Bench, Figure};
use crate::job::{Action, Job, Task};
use crate::machine::Probe;
use crate::measure::{Meter, Metrics, nanoseconds, quantile, wait_until_idle};
use crate::peers::Name;
use crate::row::{Better, Row};

const SETS: u64 = 3_000;
/// Sets and probes alternate in turns. Each turn runs `TURN / 2` fsync probes and then `TURN` sets.
const TURN: u64 = 20;

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    sets: u64,
    /// The index of the first key to set. That key must not exist yet.
    first: u64,
}

impl Task for Work {
    /// Alternates between sets and probes.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let store = job.peer.open(&job.directory)?;
        wait_until_idle()?;
        let mut probe = Probe::new(&job.directory)?;
        let mut key = Vec::new();
        let mut times = Vec::new();
        let mut index = self.first;
        // The first turn is a warm-up, which triggers any lazy initialization.
        for turn in 0..=self.sets.div_ceil(TURN) {
            if turn == 1 {
                probe = Probe::new(&job.directory)?;
                times.clear();
            }
            probe.run(usize::try_from(TURN / 2)?)?;
            for _ in 0..TURN {
                data.key_into(index, &mut key);
                let value = data.value(index, 0);
                let start = Instant::now();
                store.set_durable(&key, value)?;
                times.push(nanoseconds(&start.elapsed()));
                index += 1;
            }
        }
        // Measure CPU time and device bytes separately, without the probe.
        let mut metrics = Metrics::new();
        let meter = Meter::start(&job.directory)?;
        for _ in 0..TURN * 10 {
            data.key_into(index, &mut key);
            store.set_durable(&key, data.value(index, 0))?;
            index += 1;
        }
        meter.finish(TURN * 10, &mut metrics)?;
        store.close()?;
        let median_us = quantile(times.clone(), 0.5) / 1e3;
        metrics.insert("p50_us".to_owned(), median_us);
        metrics.insert("p99_us".to_owned(), quantile(times, 0.99) / 1e3);
        metrics.insert("probe_us".to_owned(), probe.median_us());
        metrics.insert("p50_by_probe".to_owned(), median_us / probe.median_us());
        Ok(metrics)
    }
}

/// The figure, for an empty store or for a store that was loaded and reopened.
pub struct DurableOne {
    /// Whether the store was loaded and reopened, instead of empty.
    pub is_reopened: bool,
}

impl Figure for DurableOne {
    fn name(&self) -> &'static str {
        if self.is_reopened { "durable-set-1-reopened" } else { "durable-set-1-empty" }
    }

    fn takes(&self, peer: Name) -> bool {
        peer.is_durable()
    }

    fn rounds(&self, peer: Name) -> usize {
        // The goal for our store is an absolute bound, so our store gets more rounds to reduce the noise.
        if peer == Name::Ours { 5 } else { 3 }
    }

    fn round(&self, bench: &mut Bench, peer: Name, round: usize) -> Result<Metrics> {
        let sets = bench.scale.count(SETS);
        let job =
            |directory, keys, first| Job::new(peer, directory, Kind::Text, keys, Action::of(&Work { sets, first }));
        if self.is_reopened {
            let (directory, keys) = (bench.loaded(peer, Kind::Text)?, bench.loaded_keys());
            return job(&directory, keys, keys + ((round as u64 + 1) << 32)).run();
        }
        let directory = bench.fresh(peer, "durable")?;
        let metrics = job(&directory, 0, 0).run();
        fs::remove_dir_all(&directory)?;
        metrics
    }

    fn rows(&self) -> Vec<Row> {
        let name = self.name();
        vec![
            Row::new(name, "p50 / probe", "p50_by_probe", Better::Lower),
            Row::new(&format!("{name}-p50"), "us", "p50_us", Better::Lower),
            Row::new(&format!("{name}-p99"), "us", "p99_us", Better::Lower),
        ]
    }
}
