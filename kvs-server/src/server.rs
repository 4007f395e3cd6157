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
mod observers;
pub(crate) mod opening;
mod serving;
pub(crate) mod shared;
pub(crate) mod stop;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use kvs_engine::{KvsEngine, Observer};
use kvs_protocol::names::EngineName;
use tokio::signal::unix::{SignalKind, signal};

use crate::admin::{Admin, AdminState};
use crate::data_dir::DataDir;
use crate::error::ServerError;
use crate::handler::write_coalescer::WriteCoalescer;
use crate::metrics::{Labels, Metrics};
use crate::settings::Settings;
use crate::settings::reload::{Reloader, Source};
use crate::socket::listen;

use descriptors::connections_allowed;
use health::Health;
use observers::Observers;
use opening::Opened;
use serving::Bound;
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
    let data_dir = DataDir::choose(&settings)?;
    let mut server = Server::bind(settings.clone(), data_dir.engine, &data_dir.path)?;
    server.listen_to_signals(stop).map_err(|source| ServerError::io("cannot listen to signals", source))?;
    server.0.reloader.watch_settings(source, settings.clone());
    let options = settings.engine_options(server.observer());
    let open = move || opening::open(&data_dir, &settings, options);
    let Some((store, opened)) = opening::unless_stopped(&server.0.runtime, stop, open)? else {
        tracing::info!("stopped before the store was open");
        return Ok(());
    };
    server.0.serve(store, opened, stop)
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
        let mut reloader = Reloader::default();
        let checks = reloader.load_client_checks(&settings, &metrics, runtime.handle())?;
        let state = Arc::new(AdminState {
            metrics,
            health: Health::default(),
            addr,
            threads: settings.threads,
            data_dir: DataDir { path: data_dir.to_owned(), engine },
            started: Instant::now(),
            open: OnceLock::new(),
        });
        let admin = settings.admin_addr.map(|addr| Admin::start(addr, Arc::clone(&state))).transpose()?;
        let commit_groups = Arc::default();
        Ok(Self(Bound { settings, write_coalescer, commit_groups, runtime, listener, state, checks, reloader, admin }))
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

    /// The observer for the engine's options. With it, the engine's events appear in the metrics, and each
    /// connection is woken only once for a commit group.
    #[must_use]
    pub fn observer(&self) -> Arc<dyn Observer> {
        let metrics = Arc::new(self.0.state.metrics.engine.clone());
        Arc::new(Observers(vec![Arc::clone(&self.0.commit_groups) as _, metrics]))
    }

    /// Shuts the server down on SIGTERM and SIGINT; a second signal skips the wait for pending requests. SIGHUP reloads
    /// the settings. Call this before the store is opened, so that a signal during that time does not kill the process.
    fn listen_to_signals(&self, stop: &Stop) -> std::io::Result<()> {
        let _inside = self.0.runtime.enter();
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut hangup = signal(SignalKind::hangup())?;
        let (stop, reload) = (stop.clone(), Arc::clone(&self.0.reloader.requested));
        self.0.runtime.spawn(async move {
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
    pub fn serve<E: KvsEngine>(self, engine: E, stop: &Stop) -> Result<(), ServerError> {
        self.0.serve(Arc::new(engine), Opened::default(), stop)
    }
}
