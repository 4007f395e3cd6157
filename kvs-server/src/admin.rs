//! Serves the admin port over HTTP/1.1: `/livez`, `/readyz`, `/metrics`, `/status` and `/version`.
//!
//! Invariants: the admin port has its own thread and runtime, so it responds while all other threads are busy; it reads
//! a request head of limited size and never changes state; at the connection limit, a new connection replaces the
//! oldest. Without that rule, silent clients could make the probes fail, and Kubernetes would restart a healthy server.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use kvs_protocol::version::commit;
use serde::Serialize;
use serde_json::{Map, Value};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;

use crate::connection::close_reason::CloseReason;
use crate::data_dir::identity::Identity;
use crate::data_dir::volume::{MISSING, Volume};
use crate::error::ServerError;
use crate::limits::{ADMIN_DEADLINE, ADMIN_HEAD_BYTES, MAX_ADMIN_CONNECTIONS};
use crate::metrics::{Figures, Labels, Metrics};
use crate::server::health::{Health, State};
use crate::server::stop::{Stop, Urgency};
use crate::socket::{accept, listen};

/// Returns the current figures of the engine, the pool and the connections.
pub(crate) type FigureSource = Box<dyn Fn() -> Figures + Send + Sync>;

/// The data that the admin port serves.
pub(crate) struct AdminState {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) health: Health,
    pub(crate) labels: Labels,
    pub(crate) addr: SocketAddr,
    pub(crate) threads: u32,
    pub(crate) data_dir: PathBuf,
    pub(crate) started: Instant,
    /// The identity of the store. It is set when the store is open.
    pub(crate) identity: OnceLock<Identity>,
    /// The free space and the missing files of the data directory. It is set when the store is open.
    pub(crate) volume: OnceLock<Arc<Volume>>,
    /// The function that returns the current figures. It is set when the store is open.
    pub(crate) source: OnceLock<FigureSource>,
    /// The function that returns the replication state. It is set when a replicated store is open.
    pub(crate) replication: OnceLock<ReplicationSource>,
}

/// Returns the current replication state.
pub(crate) type ReplicationSource = Box<dyn Fn() -> Replication + Send + Sync>;

/// The replication state, as this member reports it.
pub(crate) struct Replication {
    pub(crate) status: Value,
    /// Whether clients should use the member.
    pub(crate) is_ready: bool,
}

/// The response to `/status`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Status<'a> {
    version: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    commit: Option<&'static str>,
    state: &'static str,
    addr: SocketAddr,
    engine: &'static str,
    pool: &'static str,
    threads: u32,
    sync: &'static str,
    data_dir: Cow<'a, str>,
    #[serde(flatten)]
    identity: StatusIdentity<'a>,
    uptime_seconds: u64,
    connections: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    replication: Option<Value>,
    /// The figures of the engine.
    #[serde(flatten)]
    figures: Map<String, Value>,
}

/// The fields of `/status` that are null until the store is open.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct StatusIdentity<'a> {
    store: Option<&'a str>,
    store_id: Option<&'a str>,
    node_id: Option<&'a str>,
}

impl AdminState {
    fn figures(&self) -> Figures {
        let figures = self.source.get().map_or_else(Figures::default, |source| source());
        Figures { replication: self.replication.get().map(|source| source().status), ..figures }
    }

    /// A missing file that the next start needs. The file is reported only while the server is in the state `Ready`.
    fn missing_file(&self) -> Option<PathBuf> {
        let volume = self.volume.get().filter(|_| self.health.state() == State::Ready)?;
        volume.missing().into_iter().next()
    }

    /// Why the server is not ready; `None` if it is ready.
    fn not_ready_reason(&self) -> Option<String> {
        let state = self.health.state();
        if let Some(file) = self.missing_file() {
            return Some(format!("missing_files: {}: {MISSING}", file.display()));
        }
        if state != State::Ready {
            return Some(state.as_str().to_owned());
        }
        // A member is not ready while it is catching up or leaving its group.
        self.replication.get().filter(|source| !source().is_ready).map(|_| "not in the group".to_owned())
    }

    fn status(&self) -> String {
        let mut figures = self.figures();
        // Before the store is open, the number of keys is unknown. A zero would look as if all data were lost.
        figures.engine.is_partial |= self.source.get().is_none();
        let identity = self.identity.get().map(|Identity { store, store_id, node_id, .. }| StatusIdentity {
            store: store.as_deref(),
            store_id: Some(store_id),
            node_id: Some(node_id),
        });
        let status = Status {
            version: env!("CARGO_PKG_VERSION"),
            commit: commit(),
            state: if self.missing_file().is_none() { self.health.state().as_str() } else { "missing_files" },
            addr: self.addr,
            engine: self.labels.engine.as_str(),
            pool: self.labels.pool.as_str(),
            threads: self.threads,
            sync: self.labels.sync.as_str(),
            data_dir: self.data_dir.to_string_lossy(),
            identity: identity.unwrap_or_default(),
            uptime_seconds: self.started.elapsed().as_secs(),
            connections: self.metrics.clients.open.get(),
            replication: figures.replication,
            figures: figures.engine.figures(),
        };
        serde_json::to_string(&status).expect("a struct of strings and numbers always has a JSON form") + "\n"
    }

    /// The response to one request.
    fn respond(&self, request: &Request<Incoming>) -> Response<Full<Bytes>> {
        const TEXT: &str = "text/plain; charset=utf-8";
        const JSON: &str = "application/json";
        if request.method() != Method::GET && request.method() != Method::HEAD {
            let mut refusal = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET and HEAD\n".to_owned());
            refusal.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return refusal;
        }
        match request.uri().path() {
            // The liveness probe checks only that the process responds. A failed probe restarts the server, which would
            // fix neither a full disk nor a long recovery.
            "/livez" => response(StatusCode::OK, TEXT, "ok\n".to_owned()),
            "/readyz" => match self.not_ready_reason() {
                None => response(StatusCode::OK, TEXT, "ready\n".to_owned()),
                Some(reason) => response(StatusCode::SERVICE_UNAVAILABLE, TEXT, reason + "\n"),
            },
            "/metrics" => {
                response(StatusCode::OK, prometheus::TEXT_FORMAT, self.metrics.text(&self.figures(), &self.health))
            }
            "/status" => response(StatusCode::OK, JSON, self.status()),
            "/version" => {
                let version = concat!("{\"name\":\"kvs-server\",\"version\":\"", env!("CARGO_PKG_VERSION"), "\"}\n");
                response(StatusCode::OK, JSON, version.to_owned())
            }
            _ => {
                let paths = "there are /livez, /readyz, /metrics, /status and /version\n";
                response(StatusCode::NOT_FOUND, TEXT, paths.to_owned())
            }
        }
    }
}

fn response(code: StatusCode, content_type: &'static str, text: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(text)));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// The running admin port, which stops when this value is dropped.
pub(crate) struct Admin {
    pub(crate) addr: SocketAddr,
    stop: Stop,
    thread: Option<JoinHandle<()>>,
}

impl Admin {
    /// Listens on this address, and serves it on a new thread.
    pub(crate) fn start(addr: SocketAddr, state: Arc<AdminState>) -> Result<Self, ServerError> {
        let failed = |source| ServerError::io("cannot start the admin port", source);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let (listener, addr) = listen(&runtime, addr, "--admin-addr")?;
        let stop = Stop::default();
        let stopping = stop.clone();
        let thread = thread::Builder::new()
            .name("kvs-admin".to_owned())
            .spawn(move || {
                runtime.block_on(async {
                    tokio::select! {
                        () = serve(listener, state) => {}
                        () = stopping.requested(Urgency::Drain) => {}
                    }
                });
            })
            .map_err(failed)?;
        Ok(Self { addr, stop, thread: Some(thread) })
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        self.stop.request();
        if let Some(thread) = self.thread.take() {
            // The panic hook has already logged a panic of that thread.
            let _ = thread.join();
        }
    }
}

/// Accepts connections. At the limit, a new connection replaces the oldest one: probes are short, so the oldest client
/// is most likely stalled.
async fn serve(listener: TcpListener, state: Arc<AdminState>) {
    let mut clients: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let stream = accept(&listener, &state.metrics.admin).await;
        clients.retain(|client| !client.is_finished());
        if clients.len() >= MAX_ADMIN_CONNECTIONS
            && let Some(oldest) = clients.pop_front()
        {
            oldest.abort();
        }
        state.metrics.admin.opened();
        let client = Client { state: Arc::clone(&state), close_reason: CloseReason::Timeout };
        clients.push_back(tokio::spawn(client.serve(stream)).abort_handle());
        // Yields so that the new connection runs before the next accept. Otherwise a flood of connections could evict
        // it before it gets a response.
        tokio::task::yield_now().await;
    }
}

/// One admin connection. Dropping it records the close reason in the metrics.
struct Client {
    state: Arc<AdminState>,
    /// Why the connection was closed. The initial value is `Timeout`, so a connection that is evicted for a newer one
    /// counts as timed out.
    close_reason: CloseReason,
}

impl Client {
    /// Serves the only request of the connection.
    async fn serve(mut self, stream: TcpStream) {
        let state = &*self.state;
        let service =
            service_fn(|request: Request<Incoming>| async move { Ok::<_, Infallible>(state.respond(&request)) });
        let connection = hyper::server::conn::http1::Builder::new()
            .keep_alive(false)
            .max_buf_size(ADMIN_HEAD_BYTES)
            .serve_connection(TokioIo::new(stream), service);
        if let Ok(result) = tokio::time::timeout(ADMIN_DEADLINE, connection).await {
            self.close_reason = if result.is_ok() { CloseReason::Client } else { CloseReason::Error };
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.state.metrics.admin.closed(self.close_reason);
    }
}
