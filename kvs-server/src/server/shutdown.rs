//! Provides the steps of a shutdown: detecting a failed engine, closing the connections, and choosing the result.

use std::io;
use std::time::Duration;

use kvs_engine::{Backend, Error};
use tokio::sync::Notify;

use crate::data_dir::volume::{MISSING, Volume};
use crate::error::ServerError;
use crate::limits::{FATAL_CHECK, FATAL_DRAIN_DEADLINE, RUNTIME_END_DEADLINE};
use crate::shared::Shared;
use crate::stop::{Stop, Urgency};

/// How long a shutdown waits for the commit of its confirmations. A member without a majority would wait in vain.
const CONFIRMATION_DEADLINE: Duration = Duration::from_secs(3);

/// Gives connections time to complete pending requests, and then aborts the connections that are still open. If the
/// engine has failed, only waits briefly. The listener must have stopped accepting clients.
pub(super) async fn drain(shared: &Shared, has_failed: bool, stop: &Stop) {
    let connections = &shared.connections;
    connections.drain();
    if has_failed {
        let _ = tokio::time::timeout(FATAL_DRAIN_DEADLINE, connections.all_closed()).await;
        return;
    }
    close_connections(shared, stop).await;
    if let Some(redelivery) = shared.redelivery.get() {
        tokio::select! {
            _ = tokio::time::timeout(CONFIRMATION_DEADLINE, redelivery.all_committed()) => {}
            () = stop.requested(Urgency::Now) => {}
        }
    }
}

async fn close_connections(shared: &Shared, stop: &Stop) {
    let connections = &shared.connections;
    tokio::select! {
        () = connections.all_closed() => return,
        () = stop.requested(Urgency::Now) => {}
        () = tokio::time::sleep(shared.limits().drain_deadline) => {}
    }
    // Abort the connections before closing the engine. Clients treat a lost connection as an unknown outcome, which is
    // correct for their pending requests.
    if let open @ 1.. = connections.abort_all() {
        tracing::warn!(connections = open, "closing connections that are still open");
    }
    let _ = tokio::time::timeout(RUNTIME_END_DEADLINE, connections.all_closed()).await;
}

/// Chooses the server's exit result. A missing store file takes precedence over an engine failure, because a restart
/// with missing files could create an empty store.
pub(super) fn exit_result(volume: &Volume, engine: Result<(), Error>) -> Result<(), ServerError> {
    if engine == Err(Error::MissingFiles) {
        let advice = "the other members have all data; start the server again, and it gets a new copy from the leader";
        return Err(ServerError::io("files of this member are missing", io::Error::other(advice)));
    }
    let Some(file) = volume.state().missing.into_iter().next() else { return Ok(engine?) };
    if let Err(error) = engine {
        tracing::error!(%error, "the store failed while files were missing");
    }
    let cause = format!("{MISSING}; move it back, or restore a backup");
    Err(ServerError::io(file.display().to_string(), io::Error::new(io::ErrorKind::InvalidData, cause)))
}

/// Waits until the engine reports that it has failed. Checks periodically, and at once after a request gets a fatal
/// error.
pub(super) async fn engine_failure(store: &dyn Backend, fatal_error: &Notify) -> Error {
    loop {
        if let Some(error) = store.fatal() {
            return error;
        }
        let _ = tokio::time::timeout(FATAL_CHECK, fatal_error.notified()).await;
    }
}
