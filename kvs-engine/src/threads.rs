//! Starts and joins the threads of a log or a store. Each thread runs one job until the log or store is closed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::{Error, Result};
use crate::sync::Arc;
use crate::sync::thread::{self, JoinHandle};

/// The name of a thread, and its function.
pub(crate) type Job<C> = (&'static str, fn(&C));

/// Starts a thread for each job. `panicked` is called with the name of a job that panicked, because other threads may
/// be waiting for its work.
///
/// # Errors
/// [`Error::Io`] if the system can't start a thread; threads that were already started continue.
pub(crate) fn start<C: Send + Sync + 'static>(
    shared: &Arc<C>,
    jobs: &[Job<C>],
    panicked: fn(&C, &str),
) -> Result<Vec<JoinHandle<()>>> {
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
    jobs.iter().map(start).collect()
}

/// Waits until all threads have ended.
pub(crate) fn join(threads: &mut Vec<JoinHandle<()>>) {
    for thread in threads.drain(..) {
        // A completion may drop the last handle on one of these threads, which can't join itself. It ends after the
        // completion.
        if thread.thread().id() != thread::current().id() && thread.join().is_err() {
            tracing::error!("a thread of the log panicked");
        }
    }
}
