//! Combines the writes of all clients that one thread serves into one commit. The thread passes the writes to the
//! engine, and requests the commit when it has nothing else to do.
//!
//! If each write requested its own commit, the first write would start an fsync alone. The other writes would then have
//! to wait for a second fsync.
//!
//! Invariant: the thread requests a commit as soon as one of these events occurs:
//! * the thread goes idle;
//! * the oldest uncommitted write has waited for [`LONGEST_WAIT`];
//! * a long operation begins;
//! * a job on a pool thread ends.

use std::cell::Cell;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use kvs_engine::dynamic::Store;

/// The maximum time that a write waits for its commit while its thread serves other clients. A shorter wait causes more
/// fsyncs, which take CPU time from all clients. With 50 readers and 8 writers, a wait of 0.25 ms made reads 10 %
/// slower and writes no faster.
const LONGEST_WAIT: Duration = Duration::from_millis(1);

thread_local! {
    /// When this thread passed its first uncommitted write to the engine. The time is thread-local, because tokio's
    /// idle hook is called for a thread and not for a task.
    static UNCOMMITTED_SINCE: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Gives the threads that serve sockets access to the server's store.
#[derive(Default)]
pub(crate) struct WriteCoalescer {
    /// The store, which is set when it is open. The reference is weak, so that the store can be closed.
    store: OnceLock<Weak<dyn Store>>,
}

impl WriteCoalescer {
    pub(crate) fn set_store(&self, store: &Arc<dyn Store>) {
        // The call can't fail, because a server has only one store.
        let _ = self.store.set(Arc::downgrade(store));
    }

    /// Requests a commit of this thread's writes. The runtime calls this function when the thread is about to go idle.
    pub(crate) fn before_park(&self) {
        if UNCOMMITTED_SINCE.get().is_some()
            && let Some(store) = self.store.get().and_then(Weak::upgrade)
        {
            commit(&*store);
        }
    }
}

/// Records that this thread passes a write to the store without requesting a commit.
pub(super) fn begin_write() {
    if UNCOMMITTED_SINCE.get().is_none() {
        UNCOMMITTED_SINCE.set(Some(Instant::now()));
    }
}

/// Requests a commit of this thread's writes.
pub(super) fn commit(store: &dyn Store) {
    if UNCOMMITTED_SINCE.take().is_some() {
        store.kick();
    }
}

/// Requests a commit if this thread's oldest uncommitted write has waited for `LONGEST_WAIT`.
pub(super) fn commit_if_due(store: &dyn Store, now: impl FnOnce() -> Instant) {
    if UNCOMMITTED_SINCE.get().is_some_and(|since| now().duration_since(since) >= LONGEST_WAIT) {
        commit(store);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;

    use kvs_engine::{Complete, Completion, Error, KvsEngine, Operation, Outcome, Page, Result, Scan, Stats};

    use super::*;

    /// A test engine that holds back all writes until a commit.
    #[derive(Clone, Default)]
    struct Waiting {
        enqueued: Arc<Mutex<Vec<Completion>>>,
        kicks: Arc<AtomicUsize>,
    }

    impl KvsEngine for Waiting {
        const NAME: &'static str = "waiting";

        fn submit(&self, operation: Operation, completion: Completion) {
            KvsEngine::enqueue(self, operation, completion);
            KvsEngine::kick(self);
        }
        fn enqueue(&self, _operation: Operation, completion: Completion) {
            self.enqueued.lock().expect("no test panics while it holds the lock").push(completion);
        }
        fn kick(&self) {
            self.kicks.fetch_add(1, Ordering::SeqCst);
            for completion in
                std::mem::take(&mut *self.enqueued.lock().expect("no test panics while it holds the lock"))
            {
                completion.complete(Ok(Outcome::Done));
            }
        }
        fn scan(&self, _scan: &Scan) -> Result<Page> {
            Err(Error::Closed)
        }
        fn stats(&self) -> Stats {
            Stats::default()
        }
        fn flush(&self) -> Result<()> {
            Ok(())
        }
        fn close(&self) -> Result<()> {
            Ok(())
        }
        fn fatal(&self) -> Option<Error> {
            None
        }
    }

    #[derive(Default)]
    struct Counting(AtomicUsize);

    impl Complete for Counting {
        fn complete(&self, _token: u64, _result: Result<Outcome>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    #[test]
    fn writes_of_a_thread_share_a_commit() {
        // The test runs on a new thread, so that the thread-local state starts empty.
        let test = || {
            let (waiting, responses) = (Waiting::default(), Arc::new(Counting::default()));
            let store: Arc<dyn Store> = Arc::new(waiting.clone());
            let coalescer = WriteCoalescer::default();
            coalescer.set_store(&store);
            let set = || {
                let operation = Operation::Set { key: b"k".to_vec(), value: b"v".to_vec() };
                begin_write();
                store.enqueue(operation, Completion::new(Arc::clone(&responses) as Arc<dyn Complete>, 0));
            };
            let seen = || (responses.0.load(Ordering::SeqCst), waiting.kicks.load(Ordering::SeqCst));
            coalescer.before_park();
            assert_eq!(seen(), (0, 0), "there is nothing to commit");
            (0..3).for_each(|_| set());
            assert_eq!(seen(), (0, 0));
            coalescer.before_park();
            coalescer.before_park();
            assert_eq!(seen(), (3, 1));
            set();
            let since = UNCOMMITTED_SINCE.get().expect("a write waits for a commit");
            commit_if_due(&*store, || since + LONGEST_WAIT / 2);
            assert_eq!(seen(), (3, 1));
            commit_if_due(&*store, || since + LONGEST_WAIT);
            commit_if_due(&*store, || since + LONGEST_WAIT * 2);
            assert_eq!(seen(), (4, 2));
        };
        thread::scope(|scope| scope.spawn(test).join().expect("the thread does not panic"));
    }
}
