//! Defines `DiskQueue`, whose threads wait for records that are not in memory.
//!
//! The reads that arrive before a thread is free form a batch. The thread begins them all, and then waits for them. So
//! under load, many reads share each switch between threads, which costs about as much CPU time as a read.
//!
//! Invariant: the pool has one job for each waiting batch.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use kvs_engine::{DiskRead, make_thread_patient};
use tokio::runtime::Handle;

use crate::limits::DISK_THREADS;
use crate::pool::{Pool as _, PoolOptions, SharedQueuePool};

/// The size up to which reads share a batch, in pages. A batch ends with its last read, so a long read stays alone.
const BATCH_PAGES: usize = 32;

/// Each connection has at most one read, so the queue needs no limit.
#[derive(Default)]
pub(super) struct DiskQueue {
    batches: Arc<Batches>,
    /// The threads start with the first read; `None` if they could not.
    pool: OnceLock<Option<SharedQueuePool>>,
}

impl DiskQueue {
    /// Drops `held` when the read has ended. Without threads, drops it at once, and its requests read for themselves.
    pub(super) fn hold(&self, held: impl Send + 'static, read: Box<dyn DiskRead>) {
        if !self.batches.add(read, Box::new(held)) {
            return;
        }
        let (batches, runtime) = (Arc::clone(&self.batches), Handle::try_current().ok());
        let job = move || {
            make_thread_patient();
            batches.take().run(runtime);
        };
        let options = || PoolOptions { queue_jobs: usize::MAX, ..PoolOptions::new(DISK_THREADS) };
        let pool = self.pool.get_or_init(|| SharedQueuePool::with_options(options()).ok());
        if pool.as_ref().is_none_or(|pool| pool.spawn(job).is_err()) {
            drop(self.batches.take());
        }
    }
}

/// The batches that wait for a thread. No read runs under the lock.
#[derive(Default)]
struct Batches(Mutex<VecDeque<Batch>>);

impl Batches {
    /// Returns whether the read begins a new batch.
    fn add(&self, read: Box<dyn DiskRead>, held: Box<dyn Send>) -> bool {
        let (pages, mut batches) = (read.pages(), self.lock());
        if let Some(last) = batches.back_mut().filter(|last| last.pages + pages <= BATCH_PAGES) {
            last.pages += pages;
            last.reads.push((read, held));
            return false;
        }
        batches.push_back(Batch { pages, reads: vec![(read, held)] });
        true
    }

    fn take(&self) -> Batch {
        self.lock().pop_front().expect("each job has a batch")
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Batch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads that end together.
struct Batch {
    pages: usize,
    reads: Vec<(Box<dyn DiskRead>, Box<dyn Send>)>,
}

impl Batch {
    fn run(self, runtime: Option<Handle>) {
        self.reads.iter().for_each(|(read, _)| read.begin());
        // The last read usually ends last, so the thread sleeps only once.
        self.reads.iter().rev().for_each(|(read, _)| read.wait());
        // The first connection that this thread woke would take its CPU, so the runtime wakes them all.
        if let Some(runtime) = runtime.filter(|_| self.reads.len() > 1) {
            runtime.spawn(async move { drop(self) });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
    use std::time::Duration;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(30);

    /// A read that reports its number when it begins, and ends when the sender of `end` is dropped.
    struct Read {
        number: usize,
        pages: usize,
        begun: Sender<usize>,
        end: Receiver<()>,
    }

    impl DiskRead for Read {
        fn pages(&self) -> usize {
            self.pages
        }
        fn begin(&self) {
            let _ = self.begun.send(self.number);
        }
        fn wait(&self) {
            let _ = self.end.recv();
        }
    }

    #[test]
    fn one_free_thread_begins_all_short_reads_and_they_do_not_wait_for_a_long_one() {
        let (queue, (begun, begins)) = (DiskQueue::default(), channel());
        let (held, released) = channel::<()>();
        let hold = |number, pages, held: Option<Sender<()>>| {
            let (ends, end) = channel();
            queue.hold(held, Box::new(Read { number, pages, begun: begun.clone(), end }));
            ends
        };
        let next_begun = || begins.recv_timeout(PATIENCE).expect("a thread is free");
        let mut busy: Vec<_> = (0..DISK_THREADS).map(|_| (hold(0, 1, None), next_begun())).collect();
        let short: Vec<_> = (1..=BATCH_PAGES / 2).map(|number| hold(number, 1, Some(held.clone()))).collect();
        let _long = hold(100, BATCH_PAGES, None);
        drop((held, busy.pop()));
        assert!((1..=short.len()).all(|number| next_begun() == number));
        assert_eq!(released.recv_timeout(Duration::from_millis(20)), Err(RecvTimeoutError::Timeout));

        drop(short);
        assert_eq!(released.recv_timeout(PATIENCE), Err(RecvTimeoutError::Disconnected));
        assert_eq!(next_begun(), 100);
    }
}
