//! Loads a store in a child process. Each store inserts the keys in random order with its fastest method, and makes
//! them durable at the end.

use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::job::{Job, Task, send_metrics};
use crate::machine;
use crate::measure::{Meter, Metrics};

/// What the child process does after it has loaded the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Then {
    /// Closes the store.
    Close,
    /// Continues with single durable sets until the child is killed.
    WriteUntilKilled,
}

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    /// The action after the load.
    pub then: Then,
}

impl Task for Work {
    /// Loads the job's keys.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let anonymous_bytes = machine::anonymous_bytes()?;
        let store = job.peer.open(&job.directory)?;
        let mut metrics = Metrics::new();
        let meter = Meter::start(&job.directory)?;
        store.bulk_load(&data, 0..job.keys)?;
        meter.finish(job.keys, &mut metrics)?;
        let grown = machine::anonymous_bytes()?.saturating_sub(anonymous_bytes);
        metrics.insert("anonymous_bytes_per_key".to_owned(), grown as f64 / job.keys as f64);
        if self.then == Then::WriteUntilKilled {
            send_metrics(&metrics)?;
            for index in job.keys.. {
                store.set_durable(&data.key(index), data.value(index, 0))?;
            }
        }
        let start = Instant::now();
        store.close()?;
        metrics.insert("close_seconds".to_owned(), start.elapsed().as_secs_f64());
        metrics.insert(
            "disk_by_user".to_owned(),
            machine::disk_bytes(&job.directory) as f64 / data.user_bytes(job.keys) as f64,
        );
        Ok(metrics)
    }
}
