//! Measures durable sets per second into an empty store, with 64 threads that each wait for every set.

use std::fs;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::Kind;
use crate::figure::{Bench, Figure};
use crate::job::{Action, Job, Task};
use crate::measure::{Meter, Metrics};
use crate::peers::Name;
use crate::row::{Better, Row};

const THREADS: u64 = 64;
const SECONDS: f64 = 3.0;

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    threads: u64,
    seconds: f64,
}

impl Task for Work {
    /// Runs sets on all threads for the configured time.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let store = job.peer.open(&job.directory)?;
        let (is_over, sets) = (AtomicBool::new(false), AtomicU64::new(0));
        let barrier = Barrier::new(usize::try_from(self.threads)? + 1);
        let mut metrics = Metrics::new();
        let seconds = std::thread::scope(|scope| -> Result<f64> {
            let threads: Vec<_> = (0..self.threads)
                .map(|thread| {
                    let (data, store, barrier, is_over, sets) = (&data, &store, &barrier, &is_over, &sets);
                    scope.spawn(move || -> Result<()> {
                        let mut key = Vec::new();
                        barrier.wait();
                        for count in 0.. {
                            if is_over.load(Ordering::Relaxed) {
                                break;
                            }
                            let index = (thread << 40) | count;
                            data.key_into(index, &mut key);
                            store.set_durable(&key, data.value(index, 0))?;
                            sets.fetch_add(1, Ordering::Relaxed);
                        }
                        Ok(())
                    })
                })
                .collect();
            let meter = Meter::start(&job.directory)?;
            barrier.wait();
            std::thread::sleep(Duration::from_secs_f64(self.seconds));
            is_over.store(true, Ordering::Relaxed);
            for thread in threads {
                thread.join().map_err(|_| "a writing thread panicked")??;
            }
            meter.finish(sets.load(Ordering::Relaxed), &mut metrics)
        })?;
        store.close()?;
        let sets_per_second = sets.load(Ordering::Relaxed) as f64 / seconds;
        let sets_per_probe = sets_per_second * metrics["probe_us"] / 1e6;
        metrics.insert("sets_per_second".to_owned(), sets_per_second);
        metrics.insert("sets_per_probe".to_owned(), sets_per_probe);
        Ok(metrics)
    }
}

pub struct DurableMany;

impl Figure for DurableMany {
    fn name(&self) -> &'static str {
        "durable-sets-64"
    }

    fn takes(&self, peer: Name) -> bool {
        peer.is_durable()
    }

    fn rounds(&self, _peer: Name) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        let directory = bench.fresh(peer, "durable")?;
        let work = Work { threads: THREADS, seconds: bench.scale.seconds(SECONDS) };
        let metrics = Job::new(peer, &directory, Kind::Text, 0, Action::of(&work)).run();
        fs::remove_dir_all(&directory)?;
        metrics
    }

    fn rows(&self) -> Vec<Row> {
        vec![
            Row::new("durable-sets-64", "sets/s", "sets_per_second", Better::Higher),
            Row::new("durable-sets-64-by-probe", "sets per probe time", "sets_per_probe", Better::Higher),
        ]
    }
}
