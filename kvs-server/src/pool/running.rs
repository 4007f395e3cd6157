//! Counts the jobs of a pool, catches their panics, and lets a shutdown wait until all jobs have ended.
//!
//! Invariants: an admitted job counts as accepted until it has ended or was revoked; after the pool is closed, the end
//! of the last job wakes the threads that wait for it. Counting takes no lock, because the pool `inline` counts every
//! request.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Instant;

use super::{Busy, PoolFigures, PoolObserver};

/// The jobs of one pool.
pub(super) struct Running {
    /// Jobs that wait or run.
    accepted: AtomicUsize,
    /// Jobs that wait.
    queued: AtomicUsize,
    closed: AtomicBool,
    /// This mutex guards no data. It is held between the check of `accepted` and the wait on `idle`, so that no
    /// notification is missed.
    waiting: Mutex<()>,
    /// Notified when the last job of a closed pool has ended.
    idle: Condvar,
    limits: Limits,
    observer: Arc<dyn PoolObserver>,
}

/// The limits on a pool's jobs.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// Maximum number of waiting jobs.
    pub(super) queued: usize,
    /// Maximum number of jobs that wait or run.
    pub(super) accepted: usize,
}

impl Running {
    pub(super) fn new(limits: Limits, observer: Arc<dyn PoolObserver>) -> Arc<Self> {
        Arc::new(Self {
            accepted: AtomicUsize::new(0),
            queued: AtomicUsize::new(0),
            closed: AtomicBool::new(false),
            waiting: Mutex::new(()),
            idle: Condvar::new(),
            limits,
            observer,
        })
    }

    /// Reserves room for one job. The caller must then call either [`run`](Self::run) or [`revoke`](Self::revoke).
    pub(super) fn admit(&self) -> Result<Instant, Busy> {
        // The job is counted before `closed` is read. So either the closing pool sees this job, or this call sees that
        // the pool is closed.
        let accepted = self.accepted.fetch_add(1, Ordering::SeqCst);
        let queued = self.queued.fetch_add(1, Ordering::SeqCst);
        if accepted >= self.limits.accepted || queued >= self.limits.queued || self.closed.load(Ordering::SeqCst) {
            return Err(self.revoke());
        }
        Ok(Instant::now())
    }

    /// Undoes the admission of a job that can't run.
    pub(super) fn revoke(&self) -> Busy {
        self.queued.fetch_sub(1, Ordering::SeqCst);
        self.release();
        self.observer.rejected();
        Busy
    }

    /// Runs an admitted job, and catches its panic.
    pub(super) fn run(&self, admitted: Instant, job: impl FnOnce()) {
        self.run_since(admitted, Instant::now(), job);
    }

    /// Like [`run`](Self::run), with a start time that the caller already has.
    pub(super) fn run_since(&self, admitted: Instant, began: Instant, job: impl FnOnce()) {
        self.queued.fetch_sub(1, Ordering::SeqCst);
        self.observer.began(began.duration_since(admitted));
        // Catching the panic is safe. A job either owns its data, or borrows data that is consistent after each reply.
        // Shared data is behind locks that stay usable after a panic.
        let outcome = catch_unwind(AssertUnwindSafe(job));
        self.observer.ended(began.elapsed(), outcome.is_err());
        self.release();
    }

    /// Refuses further jobs.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }

    /// Waits until the jobs of a closed pool have ended. No job of the pool may call this.
    pub(super) fn wait(&self) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        while self.accepted.load(Ordering::SeqCst) > 0 {
            waiting = self.idle.wait(waiting).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// The current state of the pool. `workers` is its number of threads; `None` means one thread per running job.
    pub(super) fn figures(&self, workers: Option<usize>) -> PoolFigures {
        let queued = self.queued.load(Ordering::SeqCst);
        let busy = self.accepted.load(Ordering::SeqCst).saturating_sub(queued);
        PoolFigures {
            queued_jobs: queued,
            queue_capacity_jobs: self.limits.queued,
            busy_workers: busy,
            workers: workers.unwrap_or(busy),
        }
    }

    fn release(&self) {
        let last = self.accepted.fetch_sub(1, Ordering::SeqCst) == 1;
        if last && self.closed.load(Ordering::SeqCst) {
            // Locks the mutex first, so that the notification can't come between a waiter's check and its wait.
            drop(self.waiting.lock().unwrap_or_else(PoisonError::into_inner));
            self.idle.notify_all();
        }
    }
}
