//! Runs each job on a new thread. This pool is the baseline with which the other pools are compared.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};

use super::running::{Limits, Running};
use super::{Busy, MAX_NAIVE_THREADS, Pool, PoolError, PoolFigures, PoolOptions};

/// Runs each job on a new thread, at most [`MAX_NAIVE_THREADS`] at the same time.
pub struct NaivePool {
    running: Arc<Running>,
    /// The threads that are running a job. If one of these threads calls `shutdown`, the call must not wait, because
    /// the thread would wait for itself.
    threads: Arc<Mutex<HashSet<ThreadId>>>,
}

impl Pool for NaivePool {
    fn with_options(options: PoolOptions) -> Result<Self, PoolError> {
        options.check()?;
        let limits = Limits { queued: MAX_NAIVE_THREADS, accepted: MAX_NAIVE_THREADS };
        Ok(Self { running: Running::new(limits, options.observer), threads: Arc::default() })
    }

    fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy> {
        let admitted = self.running.admit()?;
        let (running, threads) = (Arc::clone(&self.running), Arc::clone(&self.threads));
        let thread = thread::Builder::new().name("kvs-naive".to_owned());
        let run = move || {
            let id = thread::current().id();
            lock(&threads).insert(id);
            running.run(admitted, job);
            lock(&threads).remove(&id);
        };
        match thread.spawn(run) {
            Ok(_) => Ok(()),
            Err(_) => Err(self.running.revoke()),
        }
    }

    fn figures(&self) -> PoolFigures {
        self.running.figures(None)
    }

    fn shutdown(&self) {
        self.running.close();
        let is_called_by_job = lock(&self.threads).contains(&thread::current().id());
        if !is_called_by_job {
            self.running.wait();
        }
    }
}

impl Drop for NaivePool {
    fn drop(&mut self) {
        self.shutdown();
    }
}

fn lock(threads: &Mutex<HashSet<ThreadId>>) -> MutexGuard<'_, HashSet<ThreadId>> {
    threads.lock().unwrap_or_else(PoisonError::into_inner)
}
