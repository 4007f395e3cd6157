//! `Handle` owns the threads of a log or a store. Each thread runs one job until the log or store is closed.
//!
//! Invariant: closing or dropping a handle stops the threads first and seals the log last, because sealing must be the
//! last change of the manifest.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::{Error, Result};
use crate::system::sync::thread::{self, JoinHandle};
use crate::system::sync::{Arc, Lock as _, Mutex, OnceLock};

/// The name of a thread, and its function.
pub(crate) type Job<C> = (&'static str, fn(&C));

/// The state that the threads of a log or a store share.
pub(crate) trait Service: Send + Sync + 'static {
    /// `log` or `store`, for messages.
    const NAME: &'static str;
    /// The result of a successful close.
    type Sealed: Clone;

    /// Poisons the log after the named thread has panicked, because other threads may be waiting for that thread's
    /// work.
    fn panicked(&self, thread: &str);

    /// Refuses further calls and makes the threads end.
    fn stop(&self);

    /// Seals the log. Called once, after the threads have ended.
    fn seal(&self) -> Result<Self::Sealed>;
}

/// A log or a store with its running threads. Dropping the handle closes it.
pub(crate) struct Handle<C: Service> {
    pub(crate) core: Arc<C>,
    /// Locked during `close`, so that a concurrent `close` waits.
    threads: Mutex<Vec<JoinHandle<()>>>,
    closed: OnceLock<Result<C::Sealed>>,
}

impl<C: Service> Handle<C> {
    /// Starts a thread for each job.
    ///
    /// # Errors
    /// [`Error::Io`] if the system can't start a thread. The threads that were already started are stopped.
    pub(crate) fn start(core: C, jobs: &[Job<C>]) -> Result<Self> {
        let core = Arc::new(core);
        let start = |&(name, job): &Job<C>| {
            let core = Arc::clone(&core);
            let run = move || catch_unwind(AssertUnwindSafe(|| job(&core))).unwrap_or_else(|_| core.panicked(name));
            let started = thread::Builder::new().name(name.to_owned()).spawn(run);
            started.map_err(|error| Error::io(format!("starting the thread {name}"), error))
        };
        let threads = jobs.iter().map(start).collect::<Result<_>>().inspect_err(|_| core.stop())?;
        Ok(Self { core, threads: Mutex::new(threads), closed: OnceLock::new() })
    }

    /// Stops the threads, waits until they have ended, and seals the log. Later calls return the same result.
    pub(crate) fn close(&self) -> Result<C::Sealed> {
        let mut threads = self.threads.locked();
        if let Some(closed) = self.closed() {
            return closed.clone();
        }
        self.core.stop();
        for thread in threads.drain(..) {
            // A completion may drop the last handle on one of these threads, which can't join itself. That thread exits
            // after the completion returns.
            if thread.thread().id() != thread::current().id() && thread.join().is_err() {
                tracing::error!("a thread of the log panicked");
            }
        }
        let sealed = self.core.seal();
        self.closed.get_or_init(|| sealed).clone()
    }

    /// The result of [`close`](Self::close), once it has returned.
    pub(crate) fn closed(&self) -> Option<&Result<C::Sealed>> {
        self.closed.get()
    }
}

impl<C: Service> Drop for Handle<C> {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(%error, "the {} was not closed cleanly; it recovers when it is opened again", C::NAME);
        }
    }
}
