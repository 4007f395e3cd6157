//! Runs a server: binds its addresses, opens the store, serves clients and shuts down. Handles SIGTERM, SIGINT and
//! SIGHUP. Starts the tokio runtime and the thread pool. If the engine fails, writes `last-failure.json` to the data
//! directory.
//!
//! The server binds the client and admin ports before it opens the store, so that no data changes if one of these ports
//! is in use. At shutdown, the server reports that it is not ready, stops accepting clients, completes pending requests
//! and closes the engine. A member of an archived store first waits for the last upload.
//!
//! Invariants:
//! * no shutdown loses an acknowledged write;
//! * connections are closed before the engine, and the engine before the threads;
//! * a server that is asked to stop while it opens its store stops at once;
//! * a server whose engine fails exits with an error within a second, and does not wait for the engine.

pub(crate) mod core_dumps;
pub(crate) mod first_process;
mod last_upload;
mod observers;
pub(crate) mod reload;
mod shutdown;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use kvs_engine::{Backend, Observer};
use kvs_memory::{ACCOUNT, caps};
use kvs_protocol::config::{AWAIT_MEMBERS_VARIABLE, HAS_DATA_VARIABLE};
use kvs_protocol::group_view::{GroupView, Readiness};
use kvs_protocol::names::EngineName;
use kvs_protocol::version::commit;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::admin::{Admin, AdminState, OpenState};
use crate::connection::cohort;
use crate::data_dir::known::{self, Known};
use crate::data_dir::last_failure::LastFailure;
use crate::data_dir::volume::Volume;
use crate::data_dir::{DataDir, restored};
use crate::diagnostics::scheduler_delay;
use crate::error::ServerError;
use crate::handler::Handler;
use crate::handler::server_info::ServerInfo;
use crate::handler::write_coalescer::WriteCoalescer;
use crate::health::{Health, State};
use crate::housekeeping;
use crate::limits::{FATAL_DRAIN_DEADLINE, RUNTIME_END_DEADLINE};
use crate::listener::descriptors::connections_allowed;
use crate::listener::{ClientChecks, accept_clients};
use crate::metrics::{Labels, Metrics};
use crate::opening::{self, Opened};
use crate::pool::{ChosenPool, PoolOptions};
use crate::process_memory;
use crate::responses::commit_groups::CommitGroups;
use crate::settings::Settings;
use crate::settings::queues::{self, Queues};
use crate::shards;
use crate::shared::Shared;
use crate::shared::redelivery::Redelivery;
use crate::socket::{address_in_pod, listen};
use crate::stop::{Stop, Urgency};

use last_upload::LastUpload;
use observers::Observers;
use reload::{Reloader, Source};
use shutdown::{drain, engine_failure, exit_result};

const READINESS_CHECK: Duration = Duration::from_millis(50);

/// A server that listens but does not serve yet.
pub struct Server {
    settings: Settings,
    /// Batches and commits the writes that are submitted on `runtime`'s threads.
    write_coalescer: Arc<WriteCoalescer>,
    commit_groups: Arc<CommitGroups>,
    runtime: Runtime,
    listener: TcpListener,
    state: Arc<AdminState>,
    checks: ClientChecks,
    reloader: Reloader,
    /// The admin port. It stops last, so that it reports the server's state during the whole shutdown.
    admin: Option<Admin>,
}

/// Runs a server until a signal or `stop` ends it. If the server is stopped while it opens the store, this function
/// returns while the thread that opens the store is still running. The caller must then end the process. On SIGHUP, and
/// when the configuration file changes, the server reads its settings from `source` again.
///
/// # Errors
/// Every [`ServerError`].
pub fn run(settings: Settings, source: Source, stop: &Stop) -> Result<(), ServerError> {
    let data_dir = DataDir::choose(&settings)?;
    restored::refuse_unfinished(&data_dir)?;
    if is_set(HAS_DATA_VARIABLE) {
        data_dir.refuse_empty()?;
    }
    known::refuse_empty(&data_dir, &settings)?;
    let known = Known::to_write(&data_dir, &settings);
    let mut server = Server::bind(settings.clone(), data_dir.engine, &data_dir.path)?;
    server.listen_to_signals(stop).map_err(|source| ServerError::io("cannot listen to signals", source))?;
    if is_set(AWAIT_MEMBERS_VARIABLE) {
        tracing::info!(
            "the data is restored; waiting for the operator to restart this server as a member of its group"
        );
        server.runtime.block_on(stop.requested(Urgency::Drain));
        return Ok(());
    }
    server.reloader.watch_settings(source, settings.clone());
    let options = settings.engine_options(server.observer());
    let settings = Settings { addr: server.addr(), ..settings };
    let open = move || opening::open(&data_dir, &settings, options);
    let Some((store, opened)) = opening::unless_stopped(&server.runtime, stop, open)? else {
        tracing::info!("stopped before the store was open");
        return Ok(());
    };
    if let Some((known, identity)) = known.zip(opened.identity.clone()) {
        let is_member = opened.replication.is_some();
        remember_when_ready(&server.runtime, opened.group_view(), move || known.remember(&identity, is_member));
    }
    server.serve_store(store, opened, stop)
}

/// Calls `remember` before a single server serves, or once a member is ready.
fn remember_when_ready(
    runtime: &Runtime,
    group: impl Fn() -> GroupView + Send + 'static,
    remember: impl FnOnce() + Send + 'static,
) {
    if group().readiness == Readiness::Ready {
        return remember();
    }
    runtime.spawn(async move {
        while group().readiness != Readiness::Ready {
            tokio::time::sleep(READINESS_CHECK).await;
        }
        tokio::task::spawn_blocking(remember);
    });
}

/// Whether the operator has set a variable.
fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value == "true")
}

impl Server {
    /// Binds the addresses, reads certificates and tokens, and reports on the admin port that the server is starting.
    ///
    /// # Errors
    /// [`ServerError::Listen`], [`ServerError::Io`], and [`ServerError::Configuration`] if a file is invalid.
    pub fn bind(settings: Settings, engine: EngineName, data_dir: &Path) -> Result<Self, ServerError> {
        ACCOUNT.keep(caps::kept(settings.max_value_bytes, settings.replication.is_some()));
        process_memory::open_account(settings.memory_limit_bytes);
        let write_coalescer = Arc::new(WriteCoalescer::default());
        let at_park = Arc::clone(&write_coalescer);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .thread_name("kvs-io")
            .on_thread_park(move || {
                at_park.before_park();
                cohort::before_park();
            })
            .enable_all()
            .build()
            .map_err(|source| ServerError::io("cannot start the threads for sockets", source))?;
        let in_pod = |addr| address_in_pod(addr, settings.store.as_deref());
        let (listener, addr) = listen(&runtime, in_pod(settings.addr), "--addr")?;
        let labels = Labels { engine, pool: settings.pool, sync: settings.sync };
        let metrics = Arc::new(Metrics::new(labels, connections_allowed(settings.limits.connections)));
        let mut reloader = Reloader::default();
        let checks = reloader.load_client_checks(&settings, &metrics, runtime.handle())?;
        let state = Arc::new(AdminState {
            metrics,
            health: Health::default(),
            addr,
            has_tls: settings.tls.is_some(),
            evicts: settings.cache.is_some(),
            needs_authentication: settings.needs_authentication(),
            access: Arc::clone(&checks.access),
            threads: settings.threads,
            data_dir: DataDir { path: data_dir.to_owned(), engine },
            started: Instant::now(),
            open: OnceLock::new(),
            unarchived_since: Mutex::default(),
        });
        let admin = settings.admin_addr.map(|addr| Admin::start(in_pod(addr), Arc::clone(&state))).transpose()?;
        let commit_groups = Arc::new(CommitGroups::new(settings.replication.is_some()));
        Ok(Self { settings, write_coalescer, commit_groups, runtime, listener, state, checks, reloader, admin })
    }

    /// The address for clients.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.state.addr
    }

    /// The address for health checks and metrics.
    #[must_use]
    pub fn admin_addr(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(|admin| admin.addr)
    }

    /// Creates the observer to pass in the engine's options. The observer records engine events in the metrics, and
    /// wakes each connection only once per commit group.
    #[must_use]
    pub fn observer(&self) -> Arc<dyn Observer> {
        let metrics = Arc::new(self.state.metrics.engine.clone());
        Arc::new(Observers(vec![Arc::clone(&self.commit_groups) as _, metrics]))
    }

    /// Shuts the server down on SIGTERM and SIGINT; a second signal skips the wait for pending requests. SIGHUP reloads
    /// the settings. Call this before opening the store, so that a signal does not kill the process while the store
    /// opens.
    fn listen_to_signals(&self, stop: &Stop) -> std::io::Result<()> {
        let _inside = self.runtime.enter();
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut hangup = signal(SignalKind::hangup())?;
        first_process::hand_over();
        let (stop, reload) = (stop.clone(), Arc::clone(&self.reloader.requested));
        self.runtime.spawn(async move {
            loop {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                    _ = hangup.recv() => {
                        reload.notify_one();
                        continue;
                    }
                }
                tracing::info!("shutting down");
                stop.request();
            }
        });
        Ok(())
    }

    /// Serves requests with an open engine until `stop` is requested; then closes the engine.
    ///
    /// # Errors
    /// [`ServerError::Pool`], and [`ServerError::Engine`] if the engine failed or could not close.
    pub fn serve(self, engine: impl Backend, stop: &Stop) -> Result<(), ServerError> {
        let opened = Opened::with_scripts(self.settings.scripts());
        self.serve_store(Arc::new(engine), opened, stop)
    }

    /// Serves clients until the server is asked to stop or the engine fails, and then shuts down.
    fn serve_store(self, store: Arc<dyn Backend>, opened: Opened, stop: &Stop) -> Result<(), ServerError> {
        let queues = queues::parse(self.settings.queues.as_ref()).map_err(ServerError::Configuration)?;
        let redelivered = self.settings.redelivered()?;
        let shared = self.share(&store, &opened)?;
        shared.handler.waiting().changed_queues.set_names(redelivered.clone());
        self.enable_holds(&shared, redelivered);
        // The reference is weak, so that the store can be closed.
        let committer = Arc::downgrade(&shared);
        self.write_coalescer.set_commit(move || committer.upgrade().iter().for_each(|shared| shared.commit()));
        let shard = opened.shard.clone().filter(|_| shared.handler.server_info().shards.is_some());
        let volume = self.publish(&store, &shared, opened, queues.clone());
        self.state.health.advance(State::Ready);
        self.log_start();

        let Self { runtime, listener, state, checks, reloader, admin, .. } = self;
        let accepting = runtime.spawn(accept_clients(listener, checks.clone(), Arc::clone(&shared), stop.clone()));
        runtime.spawn(scheduler_delay::measure(shared.metrics.timer_delay.clone()));
        runtime.spawn(Arc::clone(&shared).run_leftovers());
        runtime.spawn(housekeeping::confirmations::run(Arc::clone(&shared)));
        runtime.spawn(housekeeping::bursts::run(Arc::clone(&shared)));
        if let Some(shard) = shard {
            runtime.spawn(shards::follow(Arc::clone(&shared), shard.status.clone()));
            reloader.shard.get_or_init(|| shard);
        }
        let reloading = runtime.spawn(reloader.run(Arc::clone(&shared)));
        let housekeeping = runtime.spawn(housekeeping::run(
            Arc::clone(&shared),
            Arc::downgrade(&store),
            state.data_dir.path.clone(),
            queues,
        ));
        let failure = runtime.block_on(async {
            let failure = tokio::select! {
                () = stop.requested(Urgency::Drain) => None,
                error = engine_failure(&*store, &shared.fatal_error) => Some(error),
            };
            state.health.advance(if failure.is_none() { State::Draining } else { State::Failed });
            stop.at_least(Urgency::Drain);
            reloading.abort();
            housekeeping.abort();
            // The accept task exits by itself once a stop is requested.
            let listener = accepting.await.ok().filter(|_| failure.is_none());
            if let Some((listener, last_upload)) = listener.zip(LastUpload::of(&state, &shared)) {
                last_upload.serve_archiver(listener, checks, &*store, stop).await;
            }
            drain(&shared, failure.is_some(), stop).await;
            failure
        });

        if let Some(error) = failure {
            LastFailure::write(&state.data_dir.path, &error.to_string());
            // A job may be blocked in the engine, and dropping the pool would wait for it. So the pool is leaked, and
            // the engine is not closed.
            std::mem::forget(shared);
            // Check the data directory for missing files on another thread, because file system calls may hang too.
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
        // Check the data directory once more, in case a file was removed after the last periodic check.
        volume.refresh();
        exit_result(&volume, closed)?;
        tracing::info!("shut down cleanly; all acknowledged writes are durable");
        Ok(())
    }

    /// Creates the state that all connections share: the request handler, the pool that runs requests, and the limits.
    fn share(&self, store: &Arc<dyn Backend>, opened: &Opened) -> Result<Arc<Shared>, ServerError> {
        let (settings, metrics) = (&self.settings, &self.state.metrics);
        let observer = Arc::new(metrics.pool.clone());
        let options = PoolOptions { threads: settings.threads, queue_jobs: settings.limits.queue_jobs, observer };
        let shards = shards::for_commands(settings, opened.shard.as_deref());
        shards.iter().for_each(|shards| opened.scripts.report_to(shards));
        let state = Arc::downgrade(&self.state);
        let info = ServerInfo {
            metrics: Arc::clone(metrics),
            started: self.state.started,
            data_dir: self.state.data_dir.path.clone(),
            threads: settings.threads,
            store_id: Box::new(opened.store_id()),
            group_view: Box::new(opened.group_view()),
            replication: Box::new(opened.replication_status()),
            read_log: opened.read_log.clone(),
            shards,
            has_missing_files: Box::new(move || state.upgrade().is_some_and(|state| state.missing_file().is_some())),
            allows_flush: settings.allow_flush != Some(false),
            is_durable: settings.sync == kvs_protocol::names::SyncMode::Always,
            events: Arc::clone(&opened.events),
        };
        let (scripts, channels) = (Arc::clone(&opened.scripts), Arc::clone(&opened.channels));
        let handler = Handler::new(Arc::clone(store), info, scripts, channels, settings.replication.is_some())?;
        handler.waiting().clients.registrations.set_limit(caps::registrations(settings.replication.is_some()));
        handler.report_to_scripts(self.state.addr.port());
        let pool = ChosenPool::open(settings.pool, options)?;
        Ok(Shared::new(handler, pool, settings.limits.clone(), Arc::clone(metrics), Arc::clone(&self.commit_groups)))
    }

    /// Lets the server hold popped jobs and return them, unless it is a scratch store from which a restore exports some
    /// keys. A job that returned during that export could be missing from both of its keys.
    fn enable_holds(&self, shared: &Shared, names: Queues) {
        if std::env::var_os(kvs_objects::selection::VARIABLE).is_some() {
            return;
        }
        let shards = shared.handler.server_info().shards.clone();
        let holds_by_default = queues::keeps_default_holds(self.settings.redeliver.as_ref());
        let address = self.settings.replication.as_ref().map(|group| &group.own[..]);

        shared.metrics.holds.set_names(names.clone());
        let redelivery = Arc::new(Redelivery::new(holds_by_default, names, shards, address));
        shared.redelivery.get_or_init(|| Arc::clone(&redelivery));

        let job_keys = Arc::clone(&shared.handler.scripts().job_keys);
        job_keys.set_queues(move |database, key| redelivery.is_queue(database, key));
        self.checks.access.set_job_keys(job_keys);
    }

    /// Starts to watch the data directory, and gives the admin port access to the open store.
    fn publish(&self, store: &Arc<dyn Backend>, shared: &Arc<Shared>, opened: Opened, queues: Queues) -> Arc<Volume> {
        let (state, store, shared) = (&self.state, Arc::downgrade(store), Arc::downgrade(shared));
        let volume = Volume::watch(state.data_dir.clone(), opened.identity.clone(), store.clone(), state.addr);
        state.open.get_or_init(|| OpenState { opened, volume: Arc::clone(&volume), store, shared, queues });
        volume
    }

    /// Logs the configuration of the server, and warns if every client may read and write, or the cache covers a queue.
    fn log_start(&self) {
        let (settings, addr, engine) = (&self.settings, self.state.addr, self.state.data_dir.engine);
        let version = env!("CARGO_PKG_VERSION");
        let memory_limit = process_memory::limit();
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
            memory_limit_bytes = memory_limit.map(|limit| limit.bytes),
            memory_limit_source = memory_limit.map(|limit| limit.source.name()),
            "kvs-server {version} is listening on {addr} with the {engine} engine{}",
            self.admin.as_ref().map(|admin| format!("; its status page is at {}", admin.url())).unwrap_or_default(),
        );
        if !settings.needs_authentication() && !addr.ip().is_loopback() {
            tracing::warn!(%addr, "every client that can reach {addr} may read and write without authentication");
        }
        if let Some(warning) = settings.cache_warning() {
            tracing::warn!("{warning}");
        }
    }
}
