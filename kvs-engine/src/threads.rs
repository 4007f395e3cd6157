//! `Threads` starts and joins the threads of a log or a store. Each thread runs one job until the log or store is
//! closed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::{Error, Result};
use crate::sync::thread::{self, JoinHandle};
use crate::sync::{Arc, Lock as _, Mutex, OnceLock};

/// The name of a thread, and its function.
pub(crate) type Job<C> = (&'static str, fn(&C));

/// Running threads, and the result of closing their log or store.
pub(crate) struct Threads<T> {
    /// Locked during `close`, so that a concurrent `close` waits.
    running: Mutex<Vec<JoinHandle<()>>>,
    closed: OnceLock<Result<T>>,
}

impl<T: Clone> Threads<T> {
    /// Starts a thread for each job. `panicked` is called with the name of a job that panicked, because other threads
    /// may be waiting for its work.
    ///
    /// # Errors
    /// [`Error::Io`] if the system can't start a thread; threads that were already started continue.
    pub(crate) fn start<C: Send + Sync + 'static>(
        shared: &Arc<C>,
        jobs: &[Job<C>],
        panicked: fn(&C, &str),
    ) -> Result<Self> {
        let start = |(name, job): &Job<C>| {
            let (shared, name, job) = (Arc::clone(shared), *name, *job);
            let run = move || {
                if catch_unwind(AssertUnwindSafe(|| job(&shared))).is_err() {
                    panicked(&shared, name);
                }
            };
            let started = thread::Builder::new().name(name.to_owned()).spawn(run);
            started.map_err(|error| Error::io(format!("starting the thread {name}"), error))
        };
        Ok(Self { running: Mutex::new(jobs.iter().map(start).collect::<Result<_>>()?), closed: OnceLock::new() })
    }

    /// Calls `stop`, waits until all threads have ended, and returns the result of `finish`. Later calls return the
    /// same result.
    pub(crate) fn close(&self, stop: impl FnOnce(), finish: impl FnOnce() -> Result<T>) -> Result<T> {
        let mut running = self.running.locked();
        if let Some(closed) = self.closed() {
            return closed.clone();
        }
        stop();
        for thread in running.drain(..) {
            // A completion may drop the last handle on one of these threads, which can't join itself. It ends after the
            // completion.
            if thread.thread().id() != thread::current().id() && thread.join().is_err() {
                tracing::error!("a thread of the log panicked");
            }
        }
        let finished = finish();
        self.closed.get_or_init(|| finished).clone()
    }

    /// The result of [`close`](Self::close), once it has returned.
    pub(crate) fn closed(&self) -> Option<&Result<T>> {
        self.closed.get()
    }
}
