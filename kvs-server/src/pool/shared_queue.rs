//! Runs jobs on a fixed number of workers, which share one bounded queue.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::running::Running;
use super::{Busy, Pool, PoolError, PoolFigures, PoolOptions};

type Job = Box<dyn FnOnce() + Send>;

/// A fixed number of workers that take jobs in order.
pub struct SharedQueuePool {
    queue: Arc<Queue>,
    running: Arc<Running>,
    threads: usize,
}

/// The queue that the workers share.
#[derive(Default)]
struct Queue {
    /// The waiting jobs. The lock is held only to push or pop a job.
    jobs: Mutex<Jobs>,
    arrived: Condvar,
}

#[derive(Default)]
struct Jobs {
    waiting: VecDeque<(Instant, Job)>,
    closed: bool,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Jobs> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the next job. Returns `None` after the queue is closed and empty.
    fn next(&self) -> Option<(Instant, Job)> {
        let jobs = self.arrived.wait_while(self.lock(), |jobs| jobs.waiting.is_empty() && !jobs.closed);
        jobs.unwrap_or_else(PoisonError::into_inner).waiting.pop_front()
    }
}

impl Pool for SharedQueuePool {
    fn with_options(options: PoolOptions) -> Result<Self, PoolError> {
        let threads = options.threads as usize;
        let pool = Self { queue: Arc::default(), running: Running::new(options, usize::MAX)?, threads };
        for number in 0..threads {
            let queue = Arc::clone(&pool.queue);
            pool.running.start_thread(format!("kvs-worker-{number}"), move |running| {
                while let Some((admitted, job)) = queue.next() {
                    running.run(admitted, job);
                }
            })?;
        }
        Ok(pool)
    }

    fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy> {
        let admitted = self.running.admit()?;
        self.queue.lock().waiting.push_back((admitted, Box::new(job)));
        self.queue.arrived.notify_one();
        Ok(())
    }

    fn figures(&self) -> PoolFigures {
        self.running.figures(Some(self.threads))
    }

    fn shutdown(&self) {
        self.running.shutdown();
    }
}

impl Drop for SharedQueuePool {
    /// Waits for the jobs. The workers exit when the queue is closed and empty.
    fn drop(&mut self) {
        self.shutdown();
        self.queue.lock().closed = true;
        self.queue.arrived.notify_all();
    }
}
