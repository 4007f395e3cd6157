//! Spawns tasks and provides timers on the runtime that openraft uses, so that the simulation can control them in
//! tests.

use std::io;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{AbortHandle, abortable};
use openraft::AsyncRuntime;

use crate::base::platform::{self, Runtime};

pub(crate) type Instant = <Runtime as AsyncRuntime>::Instant;

pub(crate) async fn sleep(duration: Duration) {
    Runtime::sleep(duration).await;
}

/// # Errors
/// `TimedOut` if the work takes longer than `limit`.
pub(crate) async fn timeout<T>(limit: Duration, work: impl Future<Output = T> + Send) -> io::Result<T> {
    Runtime::timeout(limit, work).await.map_err(|_| io::ErrorKind::TimedOut.into())
}

/// Spawns a detached task. Tasks begin in the order in which they were spawned.
pub(crate) fn spawn<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> <Runtime as AsyncRuntime>::JoinHandle<T> {
    Runtime::spawn(work)
}

/// A task that is aborted when this handle is dropped.
pub(crate) struct Task(AbortHandle);

impl Task {
    pub(crate) fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Self {
        let (work, handle) = abortable(work);
        drop(spawn(work));
        Self(handle)
    }

    /// Like [`spawn`](Self::spawn), but the task continues while the Raft thread is blocked.
    pub(crate) fn spawn_apart(work: impl Future<Output = ()> + Send + 'static) -> Self {
        let (work, handle) = abortable(work);
        platform::spawn_apart(work.map(drop));
        Self(handle)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}
