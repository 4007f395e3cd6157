//! Defines `Running`, the bookkeeping that all pools share. It counts jobs, catches their panics, starts threads, and
//! lets a shutdown wait for all jobs.
//!
//! Invariants:
//! * `admit` adds a job to `accepted`, and the job stays counted until it ends or `revoke` cancels it;
//! * when the last job of a closed pool ends, the threads that wait in `shutdown` are woken;
//! * counting takes no lock, because the `inline` pool counts a job for every request.

use std::collections::HashSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Instant;

use super::{Busy, MAX_THREADS, PoolError, PoolFigures, PoolOptions};

/// The jobs of one pool.
pub(super) struct Running {
    /// Number of jobs that are queued or running.
    accepted: AtomicUsize,
    /// Number of queued jobs.
    queued: AtomicUsize,
    closed: AtomicBool,
    /// The ids of the pool's threads. This mutex also pairs with the `idle` condition variable. `shutdown` holds it
    /// while checking `accepted`, so that no notification is missed.
    threads: Mutex<HashSet<ThreadId>>,
    /// Notified when the last job of a closed pool has ended.
    idle: Condvar,
    /// Maximum number of jobs that wait or run.
    max_accepted: usize,
    options: PoolOptions,
}

impl Running {
    pub(super) fn new(options: PoolOptions, max_accepted: usize) -> Result<Arc<Self>, PoolError> {
        if !(1..=MAX_THREADS).contains(&options.threads) {
            return Err(PoolError::Threads { threads: options.threads });
        }
        Ok(Arc::new(Self {
            accepted: AtomicUsize::new(0),
            queued: AtomicUsize::new(0),
            closed: AtomicBool::new(false),
            threads: Mutex::default(),
            idle: Condvar::new(),
            max_accepted,
            options,
        }))
    }

    /// Starts a thread that belongs to the pool.
    pub(super) fn start_thread(
        self: &Arc<Self>,
        name: String,
        work: impl FnOnce(&Self) + Send + 'static,
    ) -> io::Result<()> {
        let running = Arc::clone(self);
        let run = move || {
            running.threads().insert(thread::current().id());
            work(&running);
            running.threads().remove(&thread::current().id());
        };
        thread::Builder::new().name(name).spawn(run).map(drop)
    }

    /// Reserves room for one job. The caller must then call either [`run`](Self::run) or [`revoke`](Self::revoke).
    pub(super) fn admit(&self) -> Result<Instant, Busy> {
        // Count the job before reading `closed`. Then either a concurrent `shutdown` sees this job, or this call sees
        // that the pool is closed.
        let accepted = self.accepted.fetch_add(1, Ordering::SeqCst);
        let queued = self.queued.fetch_add(1, Ordering::SeqCst);
        if accepted >= self.max_accepted || queued >= self.options.queue_jobs || self.closed.load(Ordering::SeqCst) {
            return Err(self.revoke());
        }
        Ok(Instant::now())
    }

    /// Undoes the admission of a job that can't run.
    pub(super) fn revoke(&self) -> Busy {
        self.queued.fetch_sub(1, Ordering::SeqCst);
        self.release();
        self.options.observer.rejected();
        Busy
    }

    /// Runs an admitted job, and catches its panic.
    pub(super) fn run(&self, admitted: Instant, job: impl FnOnce()) {
        self.run_since(admitted, Instant::now(), job);
    }

    /// Like [`run`](Self::run), with a start time that the caller already has.
    pub(super) fn run_since(&self, admitted: Instant, began: Instant, job: impl FnOnce()) {
        self.queued.fetch_sub(1, Ordering::SeqCst);
        self.options.observer.began(began.duration_since(admitted));
        // `AssertUnwindSafe` is justified: a job either owns its data, or borrows a connection's buffers, which are
        // consistent after each complete reply. Shared data is behind locks that stay usable after a panic.
        let outcome = catch_unwind(AssertUnwindSafe(job));
        self.options.observer.ended(began.elapsed(), outcome.is_err());
        self.release();
    }

    /// Refuses further jobs.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }

    /// Refuses further jobs, and waits until the accepted ones have ended. If called from one of the pool's own
    /// threads, returns without waiting, to avoid a deadlock.
    pub(super) fn shutdown(&self) {
        self.close();
        let threads = self.threads();
        if !threads.contains(&thread::current().id()) {
            drop(self.idle.wait_while(threads, |_| self.accepted.load(Ordering::SeqCst) > 0));
        }
    }

    /// The current state of the pool. `workers` is its number of threads; `None` means one thread per running job.
    pub(super) fn figures(&self, workers: Option<usize>) -> PoolFigures {
        let queued = self.queued.load(Ordering::SeqCst);
        let busy = self.accepted.load(Ordering::SeqCst).saturating_sub(queued);
        PoolFigures {
            queued_jobs: queued,
            queue_capacity_jobs: self.options.queue_jobs,
            busy_workers: busy,
            workers: workers.unwrap_or(busy),
        }
    }

    fn release(&self) {
        let last = self.accepted.fetch_sub(1, Ordering::SeqCst) == 1;
        if last && self.closed.load(Ordering::SeqCst) {
            // Locks the mutex first, so that the notification can't come between a waiter's check and its wait.
            drop(self.threads());
            self.idle.notify_all();
        }
    }

    fn threads(&self) -> MutexGuard<'_, HashSet<ThreadId>> {
        self.threads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
