//! Runs jobs on a fixed number of workers, which share one bounded queue.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use super::running::{Limits, Running};
use super::{Busy, Pool, PoolError, PoolFigures, PoolOptions};

type Job = Box<dyn FnOnce() + Send>;

/// A fixed number of workers that take jobs in order.
pub struct SharedQueuePool {
    queue: Arc<Queue>,
    running: Arc<Running>,
    /// The worker threads. The first shutdown empties this list.
    workers: Mutex<Vec<JoinHandle<()>>>,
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

    fn close(&self) {
        self.lock().closed = true;
        self.arrived.notify_all();
    }
}

impl Pool for SharedQueuePool {
    fn with_options(options: PoolOptions) -> Result<Self, PoolError> {
        options.check()?;
        let limits = Limits { queued: options.queue_jobs, accepted: usize::MAX };
        let threads = options.threads as usize;
        let pool = Self {
            queue: Arc::default(),
            running: Running::new(limits, options.observer),
            workers: Mutex::default(),
            threads,
        };
        for number in 0..threads {
            let (queue, running) = (Arc::clone(&pool.queue), Arc::clone(&pool.running));
            let worker = thread::Builder::new().name(format!("kvs-worker-{number}")).spawn(move || {
                while let Some((admitted, job)) = queue.next() {
                    running.run(admitted, job);
                }
            })?;
            pool.workers.lock().unwrap_or_else(PoisonError::into_inner).push(worker);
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
        self.running.close();
        let lock = || self.workers.lock().unwrap_or_else(PoisonError::into_inner);
        let is_called_by_job = lock().iter().any(|worker| worker.thread().id() == thread::current().id());
        if is_called_by_job {
            // The workers exit by themselves when the queue is empty. A job that shuts the pool down must not wait for
            // the workers, because another job may be waiting for that job.
            return self.queue.close();
        }
        self.running.wait();
        self.queue.close();
        let workers = std::mem::take(&mut *lock());
        for worker in workers {
            // Panics of jobs are caught, so `join` has no error to report.
            let _ = worker.join();
        }
    }
}

impl Drop for SharedQueuePool {
    fn drop(&mut self) {
        self.shutdown();
    }
}
