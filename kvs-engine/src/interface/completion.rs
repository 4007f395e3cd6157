//! `Completion` returns the result of an operation without blocking the caller.
//!
//! Invariants: every completion is called exactly once. A completion that is dropped without a result delivers
//! [`Error::Closed`], so that no caller waits forever.

use crate::error::{Error, Result};
use crate::interface::lanes::Lane;
use crate::interface::operation::Outcome;
use crate::system::sync::{Arc, Condvar, Lock as _, Mutex, PoisonError};

/// A shorter result takes less memory than its request, so its size is not reported.
const UNCHARGED_BYTES: usize = 256;

/// Receives the results of operations. A connection can use one `Complete` for all its operations, which saves one
/// allocation per operation.
pub trait Complete: Send + Sync + 'static {
    /// Receives the result of the operation that was submitted with this token. This method runs on the thread that
    /// made the result durable, and that thread may have more results to deliver. So the method must not block and must
    /// not call the engine.
    fn complete(&self, token: u64, result: Result<Outcome>);

    /// The lane of the operations, if they must take effect in their order, as those of a connection.
    fn lane(&self) -> Option<&Lane> {
        None
    }

    /// Whether there is memory for further results. If not, an engine with a queue leaves the lane's operations there.
    fn has_memory(&self) -> bool {
        true
    }

    /// Receives the size of a result that waits for its commit, in place of any size that was reported before.
    fn charge(&self, _token: u64, _bytes: usize) {}
}

/// Delivers the result of one operation, once.
pub struct Completion {
    /// The receiver of the result; `None` after the result was delivered.
    sink: Option<Arc<dyn Complete>>,
    token: u64,
    expected_bytes: usize,
}

impl Completion {
    /// Creates a completion that delivers the result to `sink`. `token` tells the sink which operation has finished.
    #[must_use]
    pub fn new(sink: Arc<dyn Complete>, token: u64) -> Self {
        Self { sink: Some(sink), token, expected_bytes: 0 }
    }

    /// Sets the expected size of the request and its result together. An engine with a queue lets other lanes pass large
    /// requests.
    #[must_use]
    pub fn expecting(mut self, bytes: usize) -> Self {
        self.expected_bytes = bytes;
        self
    }

    /// See [`expecting`](Self::expecting).
    #[must_use]
    pub fn expected_bytes(&self) -> usize {
        self.expected_bytes
    }

    /// Delivers the result to a closure.
    #[must_use]
    pub fn call(function: impl FnOnce(Result<Outcome>) + Send + 'static) -> Self {
        Self::new(Arc::new(Once(Mutex::new(Some(function)))), 0)
    }

    /// Creates a completion for a blocking caller. Also returns the slot on which the caller waits for the result.
    pub(crate) fn awaited() -> (Self, Arc<Slot<Outcome>>) {
        let waiter = Slot::new();
        (Self::new(Arc::clone(&waiter) as Arc<dyn Complete>, 0), waiter)
    }

    /// See [`Complete::lane`].
    #[must_use]
    pub fn lane(&self) -> Option<&Lane> {
        self.sink.as_ref()?.lane()
    }

    /// See [`Complete::has_memory`].
    #[must_use]
    pub fn has_memory(&self) -> bool {
        self.sink.as_ref().is_none_or(|sink| sink.has_memory())
    }

    /// Reports the size of a result that must wait, unless it is short. Returns whether it was reported.
    pub fn charge(&self, result: &Result<Outcome>) -> bool {
        let bytes = result.as_ref().map_or(0, Outcome::value_bytes);
        self.sink.as_ref().filter(|_| bytes > UNCHARGED_BYTES).inspect(|sink| sink.charge(self.token, bytes)).is_some()
    }

    /// Reports that a [charged](Self::charge) result was dropped.
    pub fn refund(&self) {
        self.sink.as_ref().inspect(|sink| sink.charge(self.token, 0));
    }

    /// Delivers the result.
    pub fn complete(mut self, result: Result<Outcome>) {
        if let Some(sink) = self.sink.take() {
            sink.complete(self.token, result);
        }
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        if let Some(sink) = self.sink.take() {
            sink.complete(self.token, Err(Error::Closed));
        }
    }
}

impl std::fmt::Debug for Completion {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Completion").field("token", &self.token).finish_non_exhaustive()
    }
}

/// A closure that receives one result.
struct Once<F>(Mutex<Option<F>>);

impl<F: FnOnce(Result<Outcome>) + Send + 'static> Complete for Once<F> {
    fn complete(&self, _token: u64, result: Result<Outcome>) {
        let function = self.0.locked().take();
        if let Some(function) = function {
            function(result);
        }
    }
}

/// Passes one result to a waiting thread.
pub(crate) struct Slot<T> {
    result: Mutex<Option<Result<T>>>,
    arrived: Condvar,
}

impl<T> Slot<T> {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { result: Mutex::new(None), arrived: Condvar::new() })
    }

    pub(crate) fn put(&self, result: Result<T>) {
        *self.result.locked() = Some(result);
        self.arrived.notify_one();
    }

    /// Whether the result has arrived.
    pub(crate) fn has_result(&self) -> bool {
        self.result.locked().is_some()
    }

    /// Blocks until the result arrives, and takes it.
    pub(crate) fn wait(&self) -> Result<T> {
        let filled = self.arrived.wait_while(self.result.locked(), |result| result.is_none());
        filled.unwrap_or_else(PoisonError::into_inner).take().expect("the wait ends when the slot is filled")
    }
}

impl Complete for Slot<Outcome> {
    fn complete(&self, _token: u64, result: Result<Outcome>) {
        self.put(result);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_completion_delivers_closed() {
        let (completion, waiter) = Completion::awaited();
        drop(completion);
        assert!(waiter.has_result());
        assert!(matches!(waiter.wait(), Err(Error::Closed)));
    }
}
