//! Opens the store on a separate thread, so that the server can react to signals while it loads a large log.
//!
//! Invariant: a server that is asked to stop before its store is open stops at once. This is safe, because the server
//! has acknowledged no write, and the next start recovers from an interrupted open.

use std::thread;

use kvs_engine::KvsEngine;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use super::stop::{Stop, Urgency};
use crate::error::ServerError;

/// Opens an engine on a separate thread. Returns `None` if the server is asked to stop first: that thread continues,
/// and the caller must end the process without waiting for it.
///
/// # Errors
/// [`ServerError::Engine`] if the engine can't open, and [`ServerError::Io`] if the thread can't be started.
pub(crate) fn open_unless_stopped<E: KvsEngine>(
    runtime: &Runtime,
    stop: &Stop,
    open: impl FnOnce() -> kvs_engine::Result<E> + Send + 'static,
) -> Result<Option<E>, ServerError> {
    let (sender, opened) = oneshot::channel();
    let opening = thread::Builder::new()
        .name("kvs-open".to_owned())
        // The receiver is dropped if the server was asked to stop.
        .spawn(move || drop(sender.send(open())))
        .map_err(|source| ServerError::io("cannot start the thread that opens the store", source))?;
    let opened = runtime.block_on(async {
        tokio::select! {
            biased;
            opened = opened => Some(opened),
            () = stop.requested(Urgency::Drain) => None,
        }
    });
    match opened {
        Some(Ok(engine)) => Ok(Some(engine?)),
        Some(Err(_)) => std::panic::resume_unwind(opening.join().expect_err("it sends a result, or it panics")),
        None => {
            tracing::info!("stopped before the store was open");
            Ok(None)
        }
    }
}
