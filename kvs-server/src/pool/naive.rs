//! Runs each job on a new thread. This pool is the baseline with which the other pools are compared.

use std::sync::Arc;

use super::running::Running;
use super::{Busy, MAX_NAIVE_THREADS, Pool, PoolError, PoolFigures, PoolOptions};

/// Runs each job on a new thread, at most [`MAX_NAIVE_THREADS`] at the same time.
pub struct NaivePool {
    running: Arc<Running>,
}

impl Pool for NaivePool {
    fn with_options(options: PoolOptions) -> Result<Self, PoolError> {
        Ok(Self { running: Running::new(PoolOptions { queue_jobs: MAX_NAIVE_THREADS, ..options }, MAX_NAIVE_THREADS)? })
    }

    fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy> {
        let admitted = self.running.admit()?;
        let started = self.running.start_thread("kvs-naive".to_owned(), move |running| running.run(admitted, job));
        started.map_err(|_| self.running.revoke())
    }

    fn figures(&self) -> PoolFigures {
        self.running.figures(None)
    }

    fn shutdown(&self) {
        self.running.shutdown();
    }
}

impl Drop for NaivePool {
    fn drop(&mut self) {
        self.shutdown();
    }
}
