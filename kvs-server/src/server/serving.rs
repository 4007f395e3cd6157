//! Serves clients with an open engine, from the first connection until the shutdown.
//!
//! Invariants: connections are closed before the engine, and the engine before the threads; after a failure of the
//! engine, no step of the shutdown waits for the engine.

use std::io;
use std::sync::Arc;

use kvs_engine::Error;
use kvs_protocol::version::commit;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::Notify;

use super::health::State;
use super::opening::Opened;
use super::shared::Shared;
use super::stop::{Stop, Urgency};
use crate::admin::{Admin, AdminState, OpenState};
use crate::data_dir::last_failure::LastFailure;
use crate::data_dir::volume::{MISSING, Volume};
use crate::diagnostics::scheduler_delay;
use crate::error::ServerError;
use crate::handler::Handler;
use crate::handler::server_info::ServerInfo;
use crate::handler::write_coalescer::WriteCoalescer;
use crate::limits::{FATAL_CHECK, FATAL_DRAIN_DEADLINE, RUNTIME_END_DEADLINE};
use crate::listener::{ClientChecks, accept_clients};
use crate::pool::{ChosenPool, PoolOptions};
use crate::responses::commit_groups::CommitGroups;
use crate::settings::Settings;
use crate::settings::reload::Reloader;
use crate::store::Store;

/// The state of a server before its engine is open.
pub(super) struct Bound {
    pub(super) settings: Settings,
    /// Commits the writes of `runtime`'s threads.
    pub(super) write_coalescer: Arc<WriteCoalescer>,
    pub(super) commit_groups: Arc<CommitGroups>,
    pub(super) runtime: Runtime,
    pub(super) listener: TcpListener,
    pub(super) state: Arc<AdminState>,
    pub(super) checks: ClientChecks,
    pub(super) reloader: Reloader,
    /// The admin port. It stops last, so that it reports the server's state during the whole shutdown.
    pub(super) admin: Option<Admin>,
}

impl Bound {
    /// Serves clients until the server is asked to stop or the engine fails, and then shuts down.
    pub(super) fn serve(self, store: Arc<dyn Store>, opened: Opened, stop: &Stop) -> Result<(), ServerError> {
        self.write_coalescer.set_store(&store);
        let shared = self.share(&store, &opened)?;
        let volume = self.publish(&store, &shared, opened);
        self.state.health.advance(State::Ready);
        self.log_start();

        let Self { runtime, listener, state, checks, reloader, admin, .. } = self;
        let accepting = runtime.spawn(accept_clients(listener, checks, Arc::clone(&shared), stop.clone()));
        runtime.spawn(scheduler_delay::measure(shared.metrics.timer_delay.clone()));
        let reloading = runtime.spawn(reloader.run(Arc::clone(&shared)));
        let failure = runtime.block_on(async {
            let failure = tokio::select! {
                () = stop.requested(Urgency::Drain) => None,
                error = engine_failure(&*store, &shared.fatal_error) => Some(error),
            };
            state.health.advance(if failure.is_none() { State::Draining } else { State::Failed });
            stop.at_least(Urgency::Drain);
            reloading.abort();
            // The task ends by itself and has no result.
            let _ = accepting.await;
            drain(&shared, failure.is_some(), stop).await;
            failure
        });

        if let Some(error) = failure {
            LastFailure::write(&state.data_dir.path, &error.to_string());
            // A job may be blocked in the engine, and dropping the pool would wait for it. So the pool is leaked, and
            // the engine is not closed.
            std::mem::forget(shared);
            // The query runs on another thread, because the file system may be blocked like the engine.
            let queried = Arc::clone(&volume);
            let query = runtime.spawn_blocking(move || queried.refresh());
            let _ = runtime.block_on(async { tokio::time::timeout(FATAL_DRAIN_DEADLINE, query).await });
            runtime.shutdown_background();
            return exit_result(&volume, Err(error));
        }
        let closed = store.close();
        if let Some(error) = closed.as_ref().err().filter(|error| error.is_fatal()) {
            LastFailure::write(&state.data_dir.path, &error.to_string());
        }
        runtime.shutdown_timeout(RUNTIME_END_DEADLINE);
        drop(admin);
        // Checks the volume once more, in case a file was removed after the last periodic check.
        volume.refresh();
        exit_result(&volume, closed)?;
        tracing::info!("shut down cleanly; all acknowledged writes are durable");
        Ok(())
    }

    /// Creates the state that all connections share: the request handler, the pool that runs requests, and the limits.
    fn share(&self, store: &Arc<dyn Store>, opened: &Opened) -> Result<Arc<Shared>, ServerError> {
        let (settings, metrics) = (&self.settings, &self.state.metrics);
        let observer = Arc::new(metrics.pool.clone());
        let options = PoolOptions { threads: settings.threads, queue_jobs: settings.limits.queue_jobs, observer };
        let store_id = opened.identity.as_ref().map(|identity| identity.store_id.clone());
        let info = ServerInfo {
            metrics: Arc::clone(metrics),
            started: self.state.started,
            threads: settings.threads,
            store_id,
        };
        let handler = Handler::new(Arc::clone(store), info, settings.replication.is_some())?;
        let pool = ChosenPool::open(settings.pool, options)?;
        Ok(Shared::new(handler, pool, settings.limits.clone(), Arc::clone(metrics), Arc::clone(&self.commit_groups)))
    }

    /// Starts to watch the data directory, and gives the admin port access to the open store.
    fn publish(&self, store: &Arc<dyn Store>, shared: &Arc<Shared>, opened: Opened) -> Arc<Volume> {
        let (state, store, shared) = (&self.state, Arc::downgrade(store), Arc::downgrade(shared));
        let volume = Volume::watch(state.data_dir.clone(), opened.identity.clone(), store.clone(), state.addr);
        state.open.get_or_init(|| OpenState { opened, volume: Arc::clone(&volume), store, shared });
        volume
    }

    /// Logs the configuration of the server, and warns if every client may read and write.
    fn log_start(&self) {
        let (settings, addr, engine) = (&self.settings, self.state.addr, self.state.data_dir.engine);
        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(
            version,
            commit = commit(),
            %engine,
            %addr,
            admin_addr = self.admin.as_ref().map(|admin| tracing::field::display(admin.addr)),
            pool = %settings.pool,
            threads = settings.threads,
            sync = %settings.sync,
            data_dir = &*self.state.data_dir.path.to_string_lossy(),
            tls = settings.tls.is_some(),
            authentication = settings.needs_authentication(),
            "kvs-server {version} is listening on {addr} with the {engine} engine",
        );
        if !settings.needs_authentication() && !addr.ip().is_loopback() {
            tracing::warn!(%addr, "every client that can reach {addr} may read and write without authentication");
        }
    }
}

/// Gives connections time to complete pending requests. No client may be accepted meanwhile.
async fn drain(shared: &Shared, has_failed: bool, stop: &Stop) {
    let connections = &shared.connections;
    connections.drain();
    if has_failed {
        let _ = tokio::time::timeout(FATAL_DRAIN_DEADLINE, connections.all_closed()).await;
        return;
    }
    tokio::select! {
        () = connections.all_closed() => return,
        () = stop.requested(Urgency::Now) => {}
        () = tokio::time::sleep(shared.limits().drain_deadline) => {}
    }
    // Connections are aborted before the engine is closed. A lost connection correctly tells the client that the
    // outcome of its request is unknown.
    if let open @ 1.. = connections.abort_all() {
        tracing::warn!(connections = open, "closing connections that are still open");
    }
    let _ = tokio::time::timeout(RUNTIME_END_DEADLINE, connections.all_closed()).await;
}

/// The result with which the server exits. A missing file takes precedence over a failure of the engine, because a
/// restart could create an empty store.
fn exit_result(volume: &Volume, engine: Result<(), Error>) -> Result<(), ServerError> {
    let Some(file) = volume.state().missing.into_iter().next() else { return Ok(engine?) };
    if let Err(error) = engine {
        tracing::error!(%error, "the store failed while files were missing");
    }
    let cause = format!("{MISSING}; move it back, or restore a backup");
    Err(ServerError::io(file.display().to_string(), io::Error::new(io::ErrorKind::InvalidData, cause)))
}

/// Waits until the engine reports that it has failed. Checks periodically, and at once after a request gets a fatal
/// error.
async fn engine_failure(store: &dyn Store, fatal_error: &Notify) -> Error {
    loop {
        if let Some(error) = store.fatal() {
            return error;
        }
        let _ = tokio::time::timeout(FATAL_CHECK, fatal_error.notified()).await;
    }
}
