//! Runs each job on the calling thread, which avoids the handover to another thread.

use std::sync::Arc;

use super::running::Running;
use super::{Busy, Pool, PoolError, PoolFigures, PoolOptions};

/// Runs each job on the calling thread, before [`Pool::spawn`] returns. The pool returns [`Busy`] only after it is shut
/// down. A shutdown does not wait for jobs that other threads are running.
pub struct InlinePool {
    running: Arc<Running>,
}

impl InlinePool {
    /// Like [`Pool::spawn`], but the job may borrow from the caller, because the job ends before this call returns.
    pub(super) fn run(&self, job: impl FnOnce()) -> Result<(), Busy> {
        let admitted = self.running.admit()?;
        self.running.run_since(admitted, admitted, job);
        Ok(())
    }
}

impl Pool for InlinePool {
    fn with_options(options: PoolOptions) -> Result<Self, PoolError> {
        Ok(Self { running: Running::new(PoolOptions { queue_jobs: usize::MAX, ..options }, usize::MAX)? })
    }

    fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy> {
        self.run(job)
    }

    fn figures(&self) -> PoolFigures {
        PoolFigures { queue_capacity_jobs: 0, ..self.running.figures(Some(0)) }
    }

    fn shutdown(&self) {
        self.running.close();
    }
}
