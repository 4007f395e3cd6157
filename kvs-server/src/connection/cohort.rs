//! Lets the connections that are ready on one thread take each step together: all read, then all run their requests,
//! then all send. The code of a step then stays in the CPU's caches. Pipelined gets and scripts gain about a tenth.
//!
//! Source: cohort scheduling (Larus and Parkes, USENIX 2002).
//!
//! Invariant: a connection that is alone on its thread waits here only at the end of its turn.

use std::cell::Cell;
use std::task::Poll;

thread_local! {
    /// The number of the connection that took the last step, unless the thread has been idle since.
    static LAST: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Ends the cohort. The runtime calls this function when the thread is about to go idle.
pub(crate) fn before_park() {
    LAST.set(None);
}

/// Records a step of a connection. Returns whether another connection took the previous step.
pub(super) fn is_shared(connection: u64) -> bool {
    LAST.replace(Some(connection)).is_some_and(|last| last != connection)
}

/// Moves the task behind the other tasks of its thread. Tokio's `yield_now` would also poll the sockets, and so let new
/// requests overtake the finished responses.
pub(super) async fn wait_for_others() {
    let mut must_wait = true;
    std::future::poll_fn(|context| {
        if !std::mem::take(&mut must_wait) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Polls the sockets, and moves the task behind all connections that are ready. After `yield_now` alone, tokio would run
/// the task first, because it has woken that task last.
pub(super) async fn end_turn() {
    tokio::task::yield_now().await;
    wait_for_others().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_waits_only_if_another_one_is_busy() {
        before_park();
        assert_eq!([1, 1, 2, 3, 2].map(is_shared), [false, false, true, true, true]);
        before_park();
        assert!(!is_shared(1));
    }
}
