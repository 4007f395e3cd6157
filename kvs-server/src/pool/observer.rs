//! Defines `PoolObserver`, through which a pool reports the events of its jobs to the metrics.

use std::time::Duration;

/// Receives the events of jobs, on the thread that runs them. The methods must be fast and must not panic.
pub trait PoolObserver: Send + Sync + 'static {
    /// A job begins. `_waited` is its time in the queue.
    fn began(&self, _waited: Duration) {}

    /// A job ended after it ran for `_ran`, possibly by a panic.
    fn ended(&self, _ran: Duration, _panicked: bool) {}

    /// A job was refused because the pool has no room.
    fn rejected(&self) {}
}

/// Ignores all events.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoObserver;

impl PoolObserver for NoObserver {}
