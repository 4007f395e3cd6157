//! Runs the phases of redb's widely used benchmark: a bulk load, 1,000 durable writes, 100 durable batches of 1,000,
//! random reads, and the removal of half the keys.
//!
//! Keys have 24 random bytes, and values have 150 bytes. This version uses one million keys instead of five million, so
//! that every store finishes within minutes.

use std::fs;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::Kind;
use crate::figure::{Bench, Figure};
use crate::figures::random_get::read_random;
use crate::job::{Action, Job, Task};
use crate::machine;
use crate::measure::{Meter, Metrics, of_part};
use crate::peer::BATCH;
use crate::peers::Name;
use crate::row::{Better, Row};

const KEYS: u64 = 1_000_000;
const WRITES: u64 = 1_000;
const BATCHES: u64 = 100;
const READS: u64 = 1_000_000;

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    writes: u64,
    batches: u64,
    reads: u64,
}

impl Task for Work {
    /// Runs all phases in order.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let store = job.peer.open(&job.directory)?;
        let mut metrics = Metrics::new();
        let mut phase = |part: &str, operations: u64, work: &mut dyn FnMut() -> Result<()>| -> Result<()> {
            let mut measured = Metrics::new();
            let meter = Meter::start(&job.directory)?;
            work()?;
            let seconds = meter.finish(operations, &mut measured)?;
            measured.insert("ms".to_owned(), seconds * 1e3);
            metrics.extend(of_part(part, measured));
            Ok(())
        };
        phase("bulk.", job.keys, &mut || store.bulk_load(&data, 0..job.keys))?;
        phase("individual.", self.writes, &mut || {
            for index in job.keys..job.keys + self.writes {
                store.set_durable(&data.key(index), data.value(index, 0))?;
            }
            Ok(())
        })?;
        phase("batches.", self.batches * BATCH as u64, &mut || {
            let first = job.keys + self.writes;
            let indexes: Vec<u64> = (first..first + self.batches * BATCH as u64).collect();
            indexes.chunks(BATCH).try_for_each(|batch| store.batch_durable(&data, batch, 0))
        })?;
        phase("reads.", self.reads, &mut || {
            read_random(store.as_ref(), &data, job.keys, 5, |gets, _| gets < self.reads).map(|_| ())
        })?;
        phase("removals.", job.keys / 2, &mut || store.remove_durable(&data, 0..job.keys / 2))?;
        store.close()?;
        metrics.insert("removals.disk_mib".to_owned(), machine::disk_bytes(&job.directory) as f64 / f64::from(1 << 20));
        Ok(metrics)
    }
}

pub struct RedbShape;

impl Figure for RedbShape {
    fn name(&self) -> &'static str {
        "redb-shape"
    }

    fn takes(&self, peer: Name) -> bool {
        peer.is_durable() && peer.is_binary()
    }

    fn rounds(&self, _peer: Name) -> usize {
        1
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        let directory = bench.fresh(peer, "shape")?;
        let count = |count| bench.scale.count(count);
        let work = Work { writes: count(WRITES), batches: count(BATCHES), reads: count(READS) };
        let metrics = Job::new(peer, &directory, Kind::Binary, count(KEYS), Action::of(&work)).run();
        fs::remove_dir_all(&directory)?;
        metrics
    }

    fn rows(&self) -> Vec<Row> {
        let row = |name: &str, unit, metric, part: &str| {
            Row::new(&format!("redb-shape-{name}"), unit, metric, Better::Lower).of_part(&format!("{part}."))
        };
        let phases = ["bulk", "individual", "batches", "reads", "removals"];
        let mut rows: Vec<Row> = phases.map(|phase| row(phase, "ms", "ms", phase)).into();
        // The disk usage after the last phase.
        rows.push(row("size", "MiB", "disk_mib", "removals"));
        rows
    }
}
