//! Defines `ChosenPool`, which wraps the configured thread pool and forwards each call to it.

use kvs_protocol::names::PoolStrategy;

use super::{Busy, InlinePool, NaivePool, Pool, PoolError, PoolFigures, PoolOptions, RayonPool, SharedQueuePool};

/// One of the four strategies.
pub enum ChosenPool {
    /// A new thread for each job.
    Naive(NaivePool),
    /// A bounded queue that a fixed number of workers share.
    SharedQueue(SharedQueuePool),
    /// Rayon's work-stealing pool.
    Rayon(RayonPool),
    /// Runs each job on the calling thread.
    Inline(InlinePool),
}

/// Forwards a method call to the selected pool.
macro_rules! each {
    ($self:expr, $pool:ident => $call:expr) => {
        match $self {
            Self::Naive($pool) => $call,
            Self::SharedQueue($pool) => $call,
            Self::Rayon($pool) => $call,
            Self::Inline($pool) => $call,
        }
    };
}

impl ChosenPool {
    /// Creates a pool with this strategy.
    ///
    /// # Errors
    /// Every [`PoolError`].
    pub fn open(strategy: PoolStrategy, options: PoolOptions) -> Result<Self, PoolError> {
        Ok(match strategy {
            PoolStrategy::Naive => Self::Naive(NaivePool::with_options(options)?),
            PoolStrategy::SharedQueue => Self::SharedQueue(SharedQueuePool::with_options(options)?),
            PoolStrategy::Rayon => Self::Rayon(RayonPool::with_options(options)?),
            PoolStrategy::Inline => Self::Inline(InlinePool::with_options(options)?),
        })
    }

    /// Runs a job, as [`Pool::spawn`].
    ///
    /// # Errors
    /// [`Busy`]; the job was dropped without running.
    pub fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy> {
        each!(self, pool => pool.spawn(job))
    }

    /// Whether each job runs on the calling thread.
    pub(crate) const fn is_inline(&self) -> bool {
        matches!(self, Self::Inline(_))
    }

    /// Runs a job that may borrow from the caller. If the pool is not [inline](Self::is_inline) or is shut down, the
    /// job is dropped without running.
    pub(crate) fn run_here(&self, job: impl FnOnce()) {
        if let Self::Inline(pool) = self {
            // The result is ignored, because the caller can see from the job's effects whether it has run.
            let _ = pool.run(job);
        }
    }

    /// The current state of the pool.
    #[must_use]
    pub fn figures(&self) -> PoolFigures {
        each!(self, pool => pool.figures())
    }

    /// Runs the accepted jobs and waits for them, as [`Pool::shutdown`].
    pub fn shutdown(&self) {
        each!(self, pool => pool.shutdown());
    }
}
