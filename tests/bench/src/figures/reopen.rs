//! Measures the time from opening a store to its first read, after a clean close and after a kill during writes. The
//! files are in the page cache.

use std::fs;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::{Kind, Random};
use crate::figure::{Bench, Figure};
use crate::job::{Action, Job, Task};
use crate::machine;
use crate::measure::{Meter, Metrics};
use crate::peers::Name;
use crate::row::{Better, Row};

/// Number of loaded keys that are checked after the measurement.
const CHECKED_KEYS: u64 = 1_000;

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {}

impl Task for Work {
    /// Opens the store and reads one key, then checks a sample of the keys.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let key = data.key(job.keys / 2);
        let mut metrics = Metrics::new();
        let anonymous_bytes = machine::anonymous_bytes()?;
        let meter = Meter::start(&job.directory)?;
        let start = Instant::now();
        let store = job.peer.open(&job.directory)?;
        let is_found = store.reader()?.get(&key, &mut |_| ())?;
        let seconds = start.elapsed().as_secs_f64();
        let grown = machine::anonymous_bytes()?.saturating_sub(anonymous_bytes);
        // Opening the store counts as one operation.
        meter.finish(1, &mut metrics)?;
        let mut missing = u64::from(!is_found);
        let mut random = Random::new(job.keys);
        {
            let mut reader = store.reader()?;
            for _ in 0..CHECKED_KEYS {
                let index = random.below(job.keys);
                let mut is_right = false;
                reader.get(&data.key(index), &mut |value| is_right = value == data.value(index, 0))?;
                missing += u64::from(!is_right);
            }
        }
        store.close()?;
        if missing > 0 {
            return Err(format!("{missing} of {CHECKED_KEYS} durable keys are lost").into());
        }
        metrics.insert("open_seconds".to_owned(), seconds);
        metrics.insert("anonymous_bytes_per_key".to_owned(), grown as f64 / job.keys as f64);
        Ok(metrics)
    }
}

pub struct Reopen {
    /// Whether the store's process was killed.
    pub is_killed: bool,
}

impl Figure for Reopen {
    fn name(&self) -> &'static str {
        if self.is_killed { "reopen-killed" } else { "reopen-clean" }
    }

    fn takes(&self, _peer: Name) -> bool {
        true
    }

    fn rounds(&self, _peer: Name) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        let directory = if self.is_killed { bench.killed(peer)? } else { bench.loaded(peer, Kind::Text)? };
        let metrics = Job::new(peer, &directory, Kind::Text, bench.loaded_keys(), Action::of(&Work {})).run();
        if self.is_killed {
            fs::remove_dir_all(&directory)?;
        }
        metrics
    }

    fn end(&self, bench: &mut Bench) -> Result<()> {
        bench.forget_killed()
    }

    fn rows(&self) -> Vec<Row> {
        vec![Row::new(self.name(), "s", "open_seconds", Better::Lower)]
    }
}
