//! Combines the writes of all clients that one thread serves into one commit. The thread passes the writes to the
//! engine or to its queue. When it has nothing else to do, it runs the next round and requests the commit.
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
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// The maximum time that a write waits for its commit while its thread serves other clients. A shorter wait causes more
/// fsyncs, which take CPU time from all clients. With 50 readers and 8 writers, a wait of 0.25 ms made reads 10 %
/// slower and writes no faster.
const LONGEST_WAIT: Duration = Duration::from_millis(1);

thread_local! {
    /// When this thread passed its first uncommitted write to the engine. The time is thread-local, because tokio's
    /// idle hook is called for a thread and not for a task.
    static UNCOMMITTED_SINCE: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Lets the threads that serve sockets commit before they go idle.
#[derive(Default)]
pub(crate) struct WriteCoalescer {
    /// Commits the writes of the calling thread. It is set when the store is open.
    commit: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl WriteCoalescer {
    pub(crate) fn set_commit(&self, commit: impl Fn() + Send + Sync + 'static) {
        // The call can't fail, because a server has only one store.
        let _ = self.commit.set(Box::new(commit));
    }

    /// Requests a commit of this thread's writes. The runtime calls this function when the thread is about to go idle.
    pub(crate) fn before_park(&self) {
        if UNCOMMITTED_SINCE.get().is_some()
            && let Some(commit) = self.commit.get()
        {
            commit();
        }
    }
}

/// Records that this thread passes a write to the store without requesting a commit.
pub(super) fn begin_write() {
    if UNCOMMITTED_SINCE.get().is_none() {
        UNCOMMITTED_SINCE.set(Some(Instant::now()));
    }
}

/// Whether this thread has uncommitted writes. If so, the caller must request their commit.
pub(super) fn take_writes() -> bool {
    UNCOMMITTED_SINCE.take().is_some()
}

/// Whether this thread's oldest uncommitted write has waited for `LONGEST_WAIT`.
#[inline]
pub(crate) fn is_due(now: impl FnOnce() -> Instant) -> bool {
    UNCOMMITTED_SINCE.get().is_some_and(|since| now().duration_since(since) >= LONGEST_WAIT)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn writes_of_a_thread_share_a_commit() {
        // The test runs on a new thread, so that the thread-local state starts empty.
        let test = || {
            let (coalescer, commits) = (WriteCoalescer::default(), Arc::new(AtomicUsize::new(0)));
            let counted = Arc::clone(&commits);
            coalescer.set_commit(move || {
                assert!(take_writes());
                counted.fetch_add(1, Ordering::SeqCst);
            });
            let seen = || commits.load(Ordering::SeqCst);
            coalescer.before_park();
            assert_eq!(seen(), 0, "there is nothing to commit");
            (0..3).for_each(|_| begin_write());
            coalescer.before_park();
            coalescer.before_park();
            assert_eq!(seen(), 1);
            begin_write();
            let since = UNCOMMITTED_SINCE.get().expect("a write waits for a commit");
            assert!(!is_due(|| since + LONGEST_WAIT / 2) && is_due(|| since + LONGEST_WAIT));
            assert!(take_writes() && !is_due(|| since + LONGEST_WAIT * 2));
        };
        std::thread::scope(|scope| scope.spawn(test).join().expect("the thread does not panic"));
    }
}
