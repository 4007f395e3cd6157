//! Provides four thread pools behind the trait [`Pool`]. The pools also work without the server.
//!
//! Invariants of every pool:
//! * an accepted job runs exactly once; a refused job is dropped without running;
//! * the worker and the process survive a panic in a job;
//! * no call waits indefinitely for room: a full pool returns [`Busy`] at once;
//! * dropping a pool, or [`Pool::shutdown`], runs the accepted jobs and waits for them.
//!
//! ```
//! use kvs_server::pool::{Pool, SharedQueuePool};
//!
//! let pool = SharedQueuePool::new(4).expect("four threads are within the limits");
//! let (sender, receiver) = std::sync::mpsc::channel();
//! pool.spawn(move || sender.send(6 * 7).expect("the receiver is alive")).expect("an empty pool has room");
//! assert_eq!(receiver.recv(), Ok(42));
//! ```

mod chosen;
mod inline;
mod naive;
mod observer;
mod rayon;
mod running;
mod shared_queue;

use std::sync::Arc;

pub use chosen::ChosenPool;
pub use inline::InlinePool;
pub use naive::NaivePool;
pub use observer::{NoObserver, PoolObserver};
pub use rayon::RayonPool;
pub use shared_queue::SharedQueuePool;

/// Maximum number of worker threads of a pool. More threads would spend most of their time on context switches.
pub const MAX_THREADS: u32 = 1024;
/// Default maximum number of jobs that wait for a worker. A job takes about ten microseconds, so a full queue delays a
/// job by tens of milliseconds. A longer queue would only add latency.
pub const DEFAULT_QUEUE_JOBS: usize = 4096;
/// Maximum number of threads that a [`NaivePool`] runs at the same time. That pool starts one thread for each job.
pub const MAX_NAIVE_THREADS: usize = 1024;

/// The pool has no room for a job, or is shutting down. The job was dropped without running; the caller may retry
/// later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the pool is full")]
pub struct Busy;

/// Why a pool could not be created.
#[derive(Debug, thiserror::Error)]
pub enum PoolError {
    /// The number of threads is zero or too high.
    #[error("a pool has 1 to {MAX_THREADS} threads, not {threads}")]
    Threads {
        /// The requested number of threads.
        threads: u32,
    },
    /// The operating system could not start a thread.
    #[error("cannot start a thread of the pool: {0}")]
    Spawn(#[from] std::io::Error),
    /// Rayon could not build its pool.
    #[error("cannot build rayon's pool: {0}")]
    Rayon(#[from] ::rayon::ThreadPoolBuildError),
}

/// The options of a new pool.
#[derive(Clone)]
pub struct PoolOptions {
    /// Number of worker threads, 1 to [`MAX_THREADS`]. The `naive` and `inline` pools have no fixed workers.
    pub threads: u32,
    /// Maximum number of jobs that wait for a worker.
    pub queue_jobs: usize,
    /// The observer that is notified when a job begins, ends or is rejected.
    pub observer: Arc<dyn PoolObserver>,
}

impl PoolOptions {
    /// Options with this number of threads, the default queue and no observer.
    #[must_use]
    pub fn new(threads: u32) -> Self {
        Self { threads, queue_jobs: DEFAULT_QUEUE_JOBS, observer: Arc::new(NoObserver) }
    }
}

/// The current state of a pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolFigures {
    /// Jobs that wait for a worker.
    pub queued_jobs: usize,
    /// Maximum number of waiting jobs; 0 if the pool has no queue.
    pub queue_capacity_jobs: usize,
    /// Jobs that are running.
    pub busy_workers: usize,
    /// Number of threads in the pool; 0 for a pool that runs jobs on the calling thread.
    pub workers: usize,
}

/// A strategy to run jobs.
pub trait Pool: Sized + Send + Sync + 'static {
    /// Creates a pool with this number of threads and default limits.
    ///
    /// # Errors
    /// Every [`PoolError`].
    fn new(threads: u32) -> Result<Self, PoolError> {
        Self::with_options(PoolOptions::new(threads))
    }

    /// Creates a pool.
    ///
    /// # Errors
    /// Every [`PoolError`].
    fn with_options(options: PoolOptions) -> Result<Self, PoolError>;

    /// Runs a job on one of the pool's threads. The `inline` pool has no threads, and runs the job before returning.
    ///
    /// # Errors
    /// [`Busy`]; the job was dropped without running.
    fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy>;

    /// The current state of the pool.
    fn figures(&self) -> PoolFigures;

    /// Refuses further jobs, runs the accepted ones and waits for them. A second call returns at once. As an exception,
    /// a call from one of the pool's own jobs does not wait, because waiting would deadlock.
    fn shutdown(&self);
}
