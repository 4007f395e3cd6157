//! Overwrites every key in random order, in durable batches. Measures the time per pass, the peak disk usage, and the
//! write amplification.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::{Kind, Random};
use crate::figure::{Bench, Figure};
use crate::job::{Action, Job, Task};
use crate::machine::{self, Highest};
use crate::measure::{Meter, Metrics, wait_until_idle};
use crate::peer::BATCH;
use crate::peers::Name;
use crate::row::{Better, Row};

/// The sampling interval for disk usage.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Number of keys that are checked at the end. Each must have the value of the last pass.
const CHECKED_KEYS: u64 = 1_000;
/// Number of overwrite passes: (for our store, for any other store).
const PASSES: (u64, u64) = (3, 1);

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    passes: u64,
}

impl Task for Work {
    /// Runs the passes and closes the store. The measurement includes the bytes that the store writes while closing.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let store = job.peer.open(&job.directory)?;
        wait_until_idle()?;
        let orders: Vec<Vec<u64>> = (1..=self.passes).map(|pass| Random::new(pass).permutation(job.keys)).collect();
        let directory = job.directory.clone();
        let mut metrics = Metrics::new();
        let meter = Meter::start(&job.directory)?;
        let highest = Highest::watch(POLL_INTERVAL, move || machine::disk_bytes(&directory));
        let start = std::time::Instant::now();
        for (version, order) in (1..).zip(&orders) {
            for batch in order.chunks(BATCH) {
                store.batch_durable(&data, batch, version)?;
            }
        }
        let seconds = start.elapsed().as_secs_f64();
        {
            let mut reader = store.reader()?;
            let mut random = Random::new(job.keys);
            for _ in 0..CHECKED_KEYS {
                let index = random.below(job.keys);
                let mut is_right = false;
                reader.get(&data.key(index), &mut |value| is_right = value == data.value(index, self.passes))?;
                if !is_right {
                    return Err(format!("key {index} does not have the value of the last pass").into());
                }
            }
        }
        store.close()?;
        let highest = highest.end()?;
        meter.finish(job.keys * self.passes, &mut metrics)?;
        let space = highest as f64 / data.user_bytes(job.keys) as f64;
        metrics.insert("seconds_per_pass".to_owned(), seconds / self.passes as f64);
        metrics.insert("space".to_owned(), space);
        if let Some(bytes) = metrics.get("device_bytes").copied() {
            let amplification = bytes / data.user_bytes(1) as f64;
            metrics.insert("write_amplification".to_owned(), amplification);
            metrics.insert("product".to_owned(), amplification * space);
        }
        Ok(metrics)
    }
}

pub struct Overwrite;

impl Figure for Overwrite {
    fn name(&self) -> &'static str {
        "overwrite"
    }

    fn takes(&self, peer: Name) -> bool {
        peer.is_durable()
    }

    fn rounds(&self, peer: Name) -> usize {
        if peer == Name::Ours { 3 } else { 1 }
    }

    fn counts_device_bytes(&self) -> bool {
        true
    }

    fn round(&self, bench: &mut Bench, peer: Name, round: usize) -> Result<Metrics> {
        // Reload the store for later rounds, because an overwritten store behaves differently.
        let directory = if round == 0 { bench.loaded(peer, Kind::Text)? } else { bench.load(peer, Kind::Text)?.0 };
        let passes = if peer == Name::Ours { PASSES.0 } else { PASSES.1 };
        Job::new(peer, &directory, Kind::Text, bench.loaded_keys(), Action::of(&Work { passes })).run()
    }

    fn end(&self, bench: &mut Bench) -> Result<()> {
        Name::ALL.iter().try_for_each(|peer| bench.forget_loaded(*peer, Kind::Text))
    }

    fn rows(&self) -> Vec<Row> {
        let lower = |name, unit, metric| Row::new(name, unit, metric, Better::Lower);
        vec![
            lower("overwrite", "s per pass", "seconds_per_pass"),
            lower("overwrite-space", "highest disk/user bytes", "space"),
            lower("overwrite-device", "device/user bytes", "write_amplification"),
            lower("overwrite-product", "space x device", "product"),
        ]
    }
}
