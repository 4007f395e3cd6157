//! Serves clients with an open engine, from the first connection until the shutdown.
//!
//! Invariants: connections are closed before the engine, and the engine before the threads; after a failure of the
//! engine, no step of the shutdown waits for the engine.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use kvs_engine::Error;
use kvs_protocol::version::commit;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::Signal;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::health::State;
use super::shared::Shared;
use super::stop::{Stop, Urgency};
use crate::access::Access;
use crate::admin::{Admin, AdminState};
use crate::data_dir::last_failure::LastFailure;
use crate::data_dir::volume::{MISSING, Volume};
use crate::data_dir::watched::WatchedDataDir;
use crate::diagnostics::scheduler_delay;
use crate::error::ServerError;
use crate::handler::Handler;
use crate::handler::server_info::ServerInfo;
use crate::handler::write_coalescer::WriteCoalescer;
use crate::limits::{FATAL_CHECK, FATAL_DRAIN_DEADLINE, RUNTIME_END_DEADLINE};
use crate::listener::{ClientChecks, Connections, accept_clients};
use crate::metrics::Figures;
use crate::pool::{ChosenPool, PoolOptions};
use crate::responses::commit_groups::CommitGroups;
use crate::settings::Settings;
use crate::settings::files::WatchedFiles;
use crate::settings::reload::{Reloader, Source};
use crate::store::Store;
use crate::tls::Tls;

/// The state of a server before its engine is open.
pub(super) struct Bound {
    pub(super) settings: Settings,
    /// Commits the writes of `runtime`'s threads.
    pub(super) write_coalescer: Arc<WriteCoalescer>,
    pub(super) commit_groups: Arc<CommitGroups>,
    pub(super) runtime: Runtime,
    pub(super) listener: TcpListener,
    pub(super) state: Arc<AdminState>,
    pub(super) access: Arc<Access>,
    pub(super) tls: Option<(Arc<Tls>, WatchedFiles)>,
    pub(super) tokens: Option<(PathBuf, WatchedFiles)>,
    /// The source and the signal for reloading the settings; `None` unless [`run`](super::run) started the server.
    pub(super) source: Option<Source>,
    pub(super) hangup: Option<Signal>,
    /// The admin port. It stops last, so that it reports the server's state during the whole shutdown.
    pub(super) admin: Option<Admin>,
}

/// A server that accepts requests.
pub(super) struct Serving {
    store: Arc<dyn Store>,
    state: Arc<AdminState>,
    shared: Arc<Shared>,
    connections: Arc<Connections>,
    runtime: Runtime,
    /// Accepts clients until the shutdown begins.
    accepting: JoinHandle<()>,
    /// Reloads settings, certificates and tokens until it is aborted.
    reloading: JoinHandle<()>,
    /// The admin port. It stops last, so that it reports the server's state during the whole shutdown.
    admin: Option<Admin>,
}

impl Serving {
    /// Creates the state that connections share, reports that the server is ready, and starts to accept clients.
    ///
    /// # Errors
    /// [`ServerError::Pool`].
    pub(super) fn start(server: Bound, store: Arc<dyn Store>, stop: &Stop) -> Result<Self, ServerError> {
        server.write_coalescer.set_store(&store);
        let shared = share(&server, &store)?;
        let connections = Arc::new(Connections::default());
        publish_figures(&server.state, &shared, &store, &connections);
        server.state.health.advance(State::Ready);
        log_start(&server);

        let Bound { settings, runtime, listener, state, access, tls, tokens, source, hangup, admin, .. } = server;
        let checks = ClientChecks { tls: tls.as_ref().map(|(tls, _)| Arc::clone(tls)), access: Arc::clone(&access) };
        let clients = accept_clients(listener, checks, Arc::clone(&shared), Arc::clone(&connections), stop.clone());
        let accepting = runtime.spawn(clients);
        let reloader = Reloader {
            source,
            settings,
            shared: Arc::clone(&shared),
            failed: BTreeSet::new(),
            tls,
            tokens,
            access,
            connections: Arc::clone(&connections),
        };
        let reloading = runtime.spawn(reloader.run(hangup));
        // This task runs until the runtime shuts down.
        runtime.spawn(scheduler_delay::measure(shared.metrics.timer_delay.clone()));
        Ok(Self { store, state, shared, connections, runtime, accepting, reloading, admin })
    }

    /// Waits until the server is asked to stop, or until the engine fails, and returns the engine's error in the second
    /// case. No client is accepted afterwards.
    pub(super) fn wait_for_end(&self, stop: &Stop) -> Option<Error> {
        let failure = self.runtime.block_on(async {
            tokio::select! {
                () = stop.requested(Urgency::Drain) => None,
                error = engine_failure(&*self.store, &self.shared.fatal_error) => Some(error),
            }
        });
        self.state.health.advance(if failure.is_none() { State::Draining } else { State::Failed });
        stop.at_least(Urgency::Drain);
        failure
    }

    /// Gives connections time to complete pending requests, and closes the engine, unless it has failed.
    ///
    /// # Errors
    /// [`ServerError::Engine`] if the engine has failed or could not close.
    pub(super) fn close(self, failure: Option<Error>, stop: &Stop) -> Result<(), ServerError> {
        let Self { store, state, shared, connections, runtime, accepting, reloading, admin } = self;
        runtime.block_on(async {
            // The task ends by itself and has no result.
            let _ = accepting.await;
            connections.drain();
            // Connections that are closing need no reload, and the task must release its references to the store.
            reloading.abort();
            let _ = reloading.await;
            let timeout = if failure.is_none() { shared.limits().drain_deadline } else { FATAL_DRAIN_DEADLINE };
            tokio::select! {
                () = connections.all_closed() => {}
                () = stop.requested(Urgency::Now), if failure.is_none() => {}
                () = tokio::time::sleep(timeout) => {}
            }
            if failure.is_none() {
                let open = connections.count();
                if open > 0 {
                    tracing::warn!(connections = open, "closing connections that are still open");
                }
                // Connections are aborted before the engine is closed. A lost connection correctly tells the client
                // that the outcome of its request is unknown.
                connections.abort_all();
                let _ = tokio::time::timeout(RUNTIME_END_DEADLINE, connections.all_closed()).await;
            }
        });

        let volume = state.volume.get().cloned();
        if let Some(error) = failure {
            // A job may be blocked in the engine, and dropping the pool would wait for it. So the pool is leaked, and
            // the engine is not closed.
            LastFailure::write(&state.data_dir, &error.to_string());
            std::mem::forget(shared);
            if let Some(volume) = volume.clone() {
                // The query runs on another thread, because the file system may be blocked like the engine.
                let query = runtime.spawn_blocking(move || volume.refresh());
                let _ = runtime.block_on(async { tokio::time::timeout(FATAL_DRAIN_DEADLINE, query).await });
            }
            runtime.shutdown_background();
            return Err(missing_file(volume.as_deref(), Some(&error)).unwrap_or_else(|| error.into()));
        }
        let closed = store.close();
        if let Err(error) = &closed
            && error.is_fatal()
        {
            LastFailure::write(&state.data_dir, &error.to_string());
        }
        runtime.shutdown_timeout(RUNTIME_END_DEADLINE);
        drop(admin);
        // Checks the volume once more, in case a file was removed after the last periodic check.
        volume.iter().for_each(|volume| volume.refresh());
        if let Some(error) = missing_file(volume.as_deref(), closed.as_ref().err()) {
            return Err(error);
        }
        closed?;
        tracing::info!("shut down cleanly; all acknowledged writes are durable");
        Ok(())
    }
}

/// The error with which a server exits if a file is missing. It takes precedence over other failures, because a restart
/// could create an empty store.
fn missing_file(volume: Option<&Volume>, failure: Option<&Error>) -> Option<ServerError> {
    let file = volume?.missing().into_iter().next()?;
    if let Some(error) = failure {
        tracing::error!(%error, "the store failed while files were missing");
    }
    let cause = format!("{MISSING}; move it back, or restore a backup");
    Some(ServerError::io(file.display().to_string(), io::Error::new(io::ErrorKind::InvalidData, cause)))
}

/// Creates the state that all connections share: the request handler, the pool that runs requests, and the limits.
fn share(server: &Bound, store: &Arc<dyn Store>) -> Result<Arc<Shared>, ServerError> {
    let Bound { settings, state, .. } = server;
    let limits = settings.limits.clone();
    let observer = Arc::new(state.metrics.pool.clone());
    let options = PoolOptions { threads: settings.threads, queue_jobs: limits.queue_jobs, observer };
    let store_id = state.identity.get().map(|identity| identity.store_id.clone());
    let server_info =
        ServerInfo::new(state.labels, state.started, Arc::clone(&state.metrics), settings.threads, store_id);
    let handler = Handler::new(Arc::clone(store), server_info, settings.replication.is_some())?;
    let pool = ChosenPool::open(settings.pool, options)?;
    Ok(Shared::new(handler, pool, limits, Arc::clone(&state.metrics), Arc::clone(&server.commit_groups)))
}

/// Logs the configuration of the server, and warns if every client may read and write.
fn log_start(server: &Bound) {
    let Bound { settings, state, tls, admin, .. } = server;
    let addr = state.addr;
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        commit = commit(),
        engine = %state.labels.engine,
        %addr,
        admin_addr = admin.as_ref().map(|admin| tracing::field::display(admin.addr)),
        pool = %settings.pool,
        threads = settings.threads,
        sync = %settings.sync,
        data_dir = &*state.data_dir.to_string_lossy(),
        tls = tls.is_some(),
        authentication = settings.needs_authentication(),
        "kvs-server {} is listening on {addr} with the {} engine",
        env!("CARGO_PKG_VERSION"),
        state.labels.engine,
    );
    if !settings.needs_authentication() && !addr.ip().is_loopback() {
        tracing::warn!(%addr, "every client that can reach {addr} may read and write without authentication");
    }
}

/// Gives the admin port access to the figures of the store, the pool and the connections.
fn publish_figures(state: &AdminState, shared: &Arc<Shared>, store: &Arc<dyn Store>, connections: &Arc<Connections>) {
    let (shared, store, connections) = (Arc::downgrade(shared), Arc::downgrade(store), Arc::downgrade(connections));
    let (identity, engine) = (state.identity.get().cloned(), state.labels.engine);
    let mut data_dir = WatchedDataDir::new(state.data_dir.clone(), identity, store.clone(), engine, state.addr);
    let volume = Volume::watch(move || data_dir.query());
    // The call can't fail, because no other code sets this cell.
    let _ = state.volume.set(Arc::clone(&volume));
    let source = move || {
        let (Some(shared), Some(store)) = (shared.upgrade(), store.upgrade()) else { return Figures::default() };
        Figures {
            disk: volume.space(),
            missing_files: volume.missing().len(),
            is_poisoned: store.fatal().is_some(),
            engine: store.stats(),
            pool: shared.pool.figures(),
            in_flight_bytes: shared.memory.used_bytes(),
            in_flight_limit_bytes: shared.memory.limit_bytes(),
            longest_wait: connections.upgrade().map(|connections| connections.longest_wait()).unwrap_or_default(),
            replication: None, // The admin port adds the replication state.
        }
    };
    // The call can't fail, because no other code sets this cell.
    let _ = state.source.set(Box::new(source));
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
