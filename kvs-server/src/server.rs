//! Runs a server: binds its addresses, opens the store, serves clients and shuts down.
//!
//! The server binds its ports before it opens the store, so that a start that fails on an occupied port changes no
//! data. At shutdown, it reports that it is not ready, stops accepting clients, completes pending requests and closes
//! the engine.
//!
//! Invariants: no shutdown loses an acknowledged write; a server that is asked to stop while it opens its store stops
//! at once; a server whose engine fails exits with an error within a second.

pub(crate) mod core_dumps;
pub(crate) mod descriptors;
pub(crate) mod health;
mod opening;
mod serving;
pub(crate) mod shared;
pub(crate) mod stop;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use kvs_engine::{KvStore, KvsEngine, Observer};
use kvs_protocol::names::EngineName;
use tokio::signal::unix::{SignalKind, signal};

use crate::access::{Access, Credentials};
#[cfg(feature = "replication")]
use crate::admin::Replication;
use crate::admin::{Admin, AdminState};
use crate::data_dir::DataFolder;
use crate::data_dir::identity::Identity;
use crate::data_dir::last_failure::LastFailure;
use crate::error::ServerError;
use crate::handler::write_coalescer::WriteCoalescer;
use crate::metrics::{Labels, Metrics};
use crate::responses::commit_groups::EngineObserver;
use crate::settings::Settings;
use crate::settings::files::WatchedFiles;
use crate::settings::reload::Source;
use crate::socket::listen;
use crate::tls::Tls;

use descriptors::connections_allowed;
use health::Health;
use opening::open_unless_stopped;
use serving::{Bound, Serving};
use stop::Stop;

/// A server that listens but does not serve yet.
pub struct Server(Bound);

/// Runs a server until a signal or `stop` ends it. If the server is stopped while it opens the store, this function
/// returns without waiting for the opening thread, and the caller must end the process. On SIGHUP, and when the
/// configuration file changes, the server reads its settings from `source` again.
///
/// # Errors
/// Every [`ServerError`].
pub fn run(settings: Settings, source: Source, stop: &Stop) -> Result<(), ServerError> {
    let data_dir = DataFolder::choose(&settings)?;
    let mut server = Server::bind(settings, data_dir.engine, &data_dir.path)?;
    server.listen_to_signals(source, stop)?;
    let options = server.0.settings.engine_options(server.observer());
    let began = Instant::now();
    let path = data_dir.path.clone();
    match data_dir.engine {
        #[cfg(feature = "replication")]
        EngineName::Kvs if let Some(settings) = server.0.settings.replication.clone() => {
            let secrets = settings.secrets()?;
            let group = kvs_raft::Group {
                members: settings.members,
                own: settings.own,
                secrets,
                is_founded: settings.is_founded,
            };
            let open = move || kvs_raft::ReplicatedStore::open(&path, options, group);
            let Some(engine) = open_unless_stopped(&server.0.runtime, stop, open)? else { return Ok(()) };
            let member = engine.clone();
            let source = move || {
                let status = serde_json::to_value(member.status()).expect("texts and numbers have a JSON form");
                Replication { status, is_ready: member.is_ready() }
            };
            // The call can't fail, because no other code sets this cell.
            let _ = server.0.state.replication.set(Box::new(source));
            server.open(engine, began, &data_dir, stop)
        }
        #[cfg(not(feature = "replication"))]
        EngineName::Kvs if server.0.settings.replication.is_some() => {
            Err(ServerError::Configuration("this server was built without replication; leave out its settings".into()))
        }
        EngineName::Kvs => {
            let opened = open_unless_stopped(&server.0.runtime, stop, move || KvStore::open_with(path, options))?;
            let Some(engine) = opened else { return Ok(()) };
            engine.leave_group()?;
            server.open(engine, began, &data_dir, stop)
        }
        #[cfg(feature = "sled")]
        EngineName::Sled => {
            let open = move || kvs_engine::SledEngine::open_with(path, options);
            let opened = open_unless_stopped(&server.0.runtime, stop, open)?;
            opened.map_or(Ok(()), |engine| server.open(engine, began, &data_dir, stop))
        }
        #[cfg(not(feature = "sled"))]
        EngineName::Sled => {
            drop((options, began, path));
            Err(ServerError::Configuration("this server was built without the sled engine; use --engine kvs".into()))
        }
    }
}

impl Server {
    /// Binds the addresses, reads certificates and tokens, and reports on the admin port that the server is starting.
    ///
    /// # Errors
    /// [`ServerError::Listen`], [`ServerError::Io`], and [`ServerError::Configuration`] if a file is invalid.
    pub fn bind(settings: Settings, engine: EngineName, data_dir: &Path) -> Result<Self, ServerError> {
        let write_coalescer = Arc::new(WriteCoalescer::default());
        let at_park = Arc::clone(&write_coalescer);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .thread_name("kvs-io")
            .on_thread_park(move || at_park.before_park())
            .enable_all()
            .build()
            .map_err(|source| ServerError::io("cannot start the threads for sockets", source))?;
        let (listener, addr) = listen(&runtime, settings.addr, "--addr")?;
        let labels = Labels { engine, pool: settings.pool, sync: settings.sync };
        let metrics = Arc::new(Metrics::new(labels, connections_allowed(settings.limits.connections)));
        // The files are watched before they are read, so that no change in between is missed.
        let tokens = settings.auth_tokens.clone().map(|path| (path.clone(), WatchedFiles::new(vec![path])));
        let tls_files = settings.tls.as_ref().map(|tls| WatchedFiles::new(tls.paths()));
        let access = Access::new(read_credentials(&settings)?, Arc::clone(&metrics), runtime.handle().clone());
        let tls = settings.tls.clone().map(|tls| Tls::load(tls, metrics.tls.clone())).transpose()?.zip(tls_files);
        let state = Arc::new(AdminState {
            metrics,
            health: Health::default(),
            labels,
            addr,
            threads: settings.threads,
            data_dir: data_dir.to_owned(),
            started: Instant::now(),
            identity: OnceLock::new(),
            volume: OnceLock::new(),
            source: OnceLock::new(),
            replication: OnceLock::new(),
        });
        let admin = settings.admin_addr.map(|addr| Admin::start(addr, Arc::clone(&state))).transpose()?;
        Ok(Self(Bound {
            settings,
            runtime,
            write_coalescer,
            commit_groups: Arc::default(),
            listener,
            state,
            access,
            tls,
            tokens,
            source: None,
            hangup: None,
            admin,
        }))
    }

    /// The address for clients.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.0.state.addr
    }

    /// The address for health checks and metrics.
    #[must_use]
    pub fn admin_addr(&self) -> Option<SocketAddr> {
        self.0.admin.as_ref().map(|admin| admin.addr)
    }

    /// The observer for the engine's options. It passes the engine's events to the metrics, and wakes connections.
    #[must_use]
    pub fn observer(&self) -> Arc<dyn Observer> {
        let (commit_groups, metrics) = (Arc::clone(&self.0.commit_groups), self.0.state.metrics.engine.clone());
        Arc::new(EngineObserver { commit_groups, metrics })
    }

    /// Shuts the server down on SIGTERM and SIGINT; a second signal skips the wait for pending requests. SIGHUP reloads
    /// the settings.
    fn listen_to_signals(&mut self, source: Source, stop: &Stop) -> Result<(), ServerError> {
        let failed = |source| ServerError::io("cannot listen to signals", source);
        let _inside = self.0.runtime.enter();
        let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        // The signal handlers are registered before the store is opened, so that a signal during that time does not
        // kill the process.
        self.0.hangup = Some(signal(SignalKind::hangup()).map_err(failed)?);
        self.0.source = Some(source);
        let stop = stop.clone();
        self.0.runtime.spawn(async move {
            loop {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
                tracing::info!("shutting down");
                stop.request();
            }
        });
        Ok(())
    }

    /// Writes the identity of the store and serves. The open engine holds the lock on the directory.
    fn open<E: KvsEngine>(
        self,
        engine: E,
        began: Instant,
        data_dir: &DataFolder,
        stop: &Stop,
    ) -> Result<(), ServerError> {
        self.0.state.metrics.engine.opened(began.elapsed());
        if let Some(failure) = LastFailure::read(&data_dir.path) {
            tracing::warn!(at_s = failure.at_s, error = failure.cause, "the engine of an earlier server failed");
            self.0.state.metrics.set_last_failure(failure.at_s);
        }
        let identity = Identity::establish(&data_dir.path, data_dir.engine, self.0.settings.store.as_deref())?;
        // The call can't fail, because no other code sets this cell.
        let _ = self.0.state.identity.set(identity);
        self.serve(engine, stop)
    }

    /// Serves requests with an open engine until `stop` is requested; then closes the engine.
    ///
    /// # Errors
    /// [`ServerError::Pool`], and [`ServerError::Engine`] if the engine failed or could not close.
    pub fn serve<E: KvsEngine>(self, engine: E, stop: &Stop) -> Result<(), ServerError> {
        let serving = Serving::start(self.0, Arc::new(engine), stop)?;
        let failure = serving.wait_for_end(stop);
        serving.close(failure, stop)
    }
}

/// The accepted tokens and certificates; `None` if clients need no authentication.
fn read_credentials(settings: &Settings) -> Result<Option<Credentials>, ServerError> {
    let Some(path) = &settings.auth_tokens else {
        return Ok(settings.needs_authentication().then(Credentials::of_any_certificate));
    };
    let credentials = Credentials::read(path)?;
    if let short @ 1.. = credentials.short_tokens {
        tracing::warn!(short, "some tokens are short enough to be guessed; generate tokens with openssl rand -hex 32");
    }
    Ok(Some(credentials))
}
