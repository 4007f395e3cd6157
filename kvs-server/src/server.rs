//! `Server`: binds its addresses, opens the store, serves and shuts down.
//!
//! It listens before it opens the data, so that an occupied port changes nothing. At shutdown, it reports that it is
//! not ready, stops accepting clients, completes pending requests and closes the engine.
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
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use kvs_engine::{KvStore, KvsEngine, Observer};
use kvs_protocol::names::EngineName;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::access::{Access, Credentials};
#[cfg(feature = "replication")]
use crate::admin::Replication;
use crate::admin::{Admin, AdminState};
use crate::data_folder::DataFolder;
use crate::data_folder::identity::Identity;
use crate::data_folder::last_failure::LastFailure;
use crate::error::ServerError;
use crate::handler::write_coalescer::WriteCoalescer;
use crate::limits::{
    KEEPALIVE_IDLE, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, LISTEN_BACKLOG, RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES,
    UNSENT_BYTES,
};
use crate::metrics::{Labels, Metrics};
use crate::responses::commit_groups::EngineObserver;
use crate::settings::Settings;
use crate::settings::files::WatchedFiles;
use crate::settings::reload::Source;
use crate::tls::{Tls, TlsFiles};

use descriptors::connections_allowed;
use health::Health;
use opening::open_or_end;
use serving::{Bound, Reloads, Serving};
use stop::Stop;

/// A server that listens but does not serve yet.
pub struct Server(Bound);

/// Runs a server until a signal or `stop` ends it. If that happens while the store is being opened, this returns
/// although a thread is still opening the store, and the caller must then end the process. On SIGHUP, and when the
/// configuration file changes, the server reads its settings from `source` again.
///
/// # Errors
/// Every [`ServerError`].
pub fn run(settings: Settings, source: Source, stop: &Stop) -> Result<(), ServerError> {
    let folder = DataFolder::choose(&settings)?;
    let mut server = Server::bind(settings, folder.engine, &folder.path)?;
    server.listen_to_signals(source, stop)?;
    let options = server.0.settings.engine_options(server.observer());
    let began = Instant::now();
    let path = folder.path.clone();
    match folder.engine {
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
            let Some(engine) = open_or_end(&server.0.runtime, stop, open)? else { return Ok(()) };
            let member = engine.clone();
            let source = move || {
                let status = serde_json::to_value(member.status()).expect("texts and numbers have a JSON form");
                Replication { status, is_ready: member.is_ready() }
            };
            // Never fails, because this is the only place that sets it.
            let _ = server.0.state.replication.set(Box::new(source));
            server.open(engine, began, &folder, stop)
        }
        #[cfg(not(feature = "replication"))]
        EngineName::Kvs if server.0.settings.replication.is_some() => {
            Err(ServerError::Configuration("this server was built without replication; leave out its settings".into()))
        }
        EngineName::Kvs => {
            let opened = open_or_end(&server.0.runtime, stop, move || KvStore::open_with(path, options))?;
            let Some(engine) = opened else { return Ok(()) };
            engine.leave_group()?;
            server.open(engine, began, &folder, stop)
        }
        #[cfg(feature = "sled")]
        EngineName::Sled => {
            let open = move || kvs_engine::SledEngine::open_with(path, options);
            let opened = open_or_end(&server.0.runtime, stop, open)?;
            opened.map_or(Ok(()), |engine| server.open(engine, began, &folder, stop))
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
            .on_thread_park(move || at_park.thread_sleeps())
            .enable_all()
            .build()
            .map_err(|source| ServerError::io("cannot start the threads for sockets", source))?;
        let (listener, addr) = listen(&runtime, settings.addr, "--addr")?;
        let labels = Labels { engine, pool: settings.pool, sync: settings.sync };
        let metrics = Arc::new(Metrics::new(labels, connections_allowed(settings.limits.connections)));
        let (access, tokens) = access_of(&settings, &metrics, &runtime)?;
        let tls = match &settings.tls {
            None => None,
            Some(files) => {
                // Watched before they are read, so that no change in between is missed.
                let watched = WatchedFiles::new(TlsFiles::of(files).paths());
                Some((Tls::load(files, metrics.tls.clone())?, watched))
            }
        };
        let state = Arc::new(AdminState {
            metrics,
            health: Health::default(),
            labels,
            addr: addr.to_string(),
            threads: settings.threads,
            data_dir: data_dir.display().to_string(),
            started: Instant::now(),
            identity: OnceLock::new(),
            volume: OnceLock::new(),
            source: OnceLock::new(),
            replication: OnceLock::new(),
        });
        let (mut admin, mut admin_addr) = (None, None);
        if let Some(wanted) = settings.admin_addr {
            let (listener, addr) = listen(&runtime, wanted, "--admin-addr")?;
            let listener =
                listener.into_std().map_err(|source| ServerError::io("cannot start the admin port", source))?;
            admin = Some(Admin::start(listener, Arc::clone(&state))?);
            admin_addr = Some(addr);
        }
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
            reloads: Reloads::default(),
            admin,
            addr,
            admin_addr,
        }))
    }

    /// The address for clients.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.0.addr
    }

    /// The address for health checks and metrics.
    #[must_use]
    pub fn admin_addr(&self) -> Option<SocketAddr> {
        self.0.admin_addr
    }

    /// Passes events of the engine to the metrics, and wakes connections. Set it in the options with which the engine
    /// is opened.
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
        // Registered now, so that a signal while the store is being opened does not end the process.
        let hangup = signal(SignalKind::hangup()).map_err(failed)?;
        self.0.reloads = Reloads { source: Some(source), hangup: Some(hangup) };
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

    /// Writes the identity of the store, now that the engine has locked the directory, and serves.
    fn open<E: KvsEngine>(
        self,
        engine: E,
        began: Instant,
        folder: &DataFolder,
        stop: &Stop,
    ) -> Result<(), ServerError> {
        self.0.state.metrics.engine.opened(began.elapsed());
        if let Some(failure) = LastFailure::read(&folder.path) {
            tracing::warn!(at_s = failure.at_s, error = failure.cause, "the engine of an earlier server failed");
            self.0.state.metrics.has_failed_at(failure.at_s);
        }
        let identity = Identity::establish(&folder.path, folder.engine, self.0.settings.store.as_deref())?;
        // Never fails, because this is the only place that sets it.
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

/// The access rules, and the token file if there is one.
type Guarded = (Arc<Access>, Option<(PathBuf, WatchedFiles)>);

fn access_of(settings: &Settings, metrics: &Metrics, runtime: &Runtime) -> Result<Guarded, ServerError> {
    let mut watched = None;
    let grants = match &settings.auth_tokens {
        Some(path) => {
            // Watched before it is read, so that no change in between is missed.
            watched = Some((path.clone(), WatchedFiles::new(vec![path.clone()])));
            Some(Credentials::read(path)?)
        }
        None => settings.needs_authentication().then(Credentials::of_any_certificate),
    };
    if let Some(short @ 1..) = grants.as_ref().map(|grants| grants.short_tokens) {
        tracing::warn!(short, "some tokens are short enough to be guessed; openssl rand -hex 32 makes good ones");
    }
    let (failures, refusals) = (metrics.auth_failures.clone(), metrics.auth_refusals.clone());
    Ok((Access::new(grants, failures, refusals, runtime.handle().clone()), watched))
}

/// Listens on an address. Returns the actual address, because port 0 selects a free port.
fn listen(runtime: &Runtime, addr: SocketAddr, flag: &'static str) -> Result<(TcpListener, SocketAddr), ServerError> {
    let _inside = runtime.enter();
    let listen = || {
        let socket = if addr.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // Allows a restart while the system still keeps connections of the previous process.
        socket.set_reuseaddr(true)?;
        socket.bind(addr)?;
        // Accepted connections inherit these options.
        socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let keepalive = TcpKeepalive::new()
            .with_time(KEEPALIVE_IDLE)
            .with_interval(KEEPALIVE_INTERVAL)
            .with_retries(KEEPALIVE_PROBES);
        SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
        // If the system does not support the option, it buffers somewhat more.
        let _ = SockRef::from(&socket).set_tcp_notsent_lowat(UNSENT_BYTES);
        let listener = socket.listen(LISTEN_BACKLOG)?;
        let addr = listener.local_addr()?;
        Ok((listener, addr))
    };
    listen().map_err(|source| ServerError::Listen { addr, flag, source })
}
