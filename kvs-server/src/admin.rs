//! Serves the admin port over HTTP/1.1: the status page at `/`, `/livez`, `/readyz`, `/metrics`, `/status` and `/version`.
//!
//! Invariants:
//! * the admin port has its own thread and runtime, so it responds while all other threads are busy;
//! * a request never changes the server's state, and its HTTP head has a size limit;
//! * at the connection limit, a new connection replaces the oldest one. Otherwise idle clients could make the probes
//!   fail, and Kubernetes would restart a healthy server.

mod page;
mod standby;
mod status;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use kvs_protocol::version::commit;
use prometheus::TEXT_FORMAT;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::AbortHandle;

use crate::close_reason::CloseReason;
use crate::error::ServerError;
use crate::limits::{ADMIN_DEADLINE, ADMIN_HEAD_BYTES, MAX_ADMIN_CONNECTIONS};
use crate::socket::{accept, listen};

pub(crate) use status::{AdminState, OpenState};

/// The running admin port, which stops when this value is dropped.
pub(crate) struct Admin {
    pub(crate) addr: SocketAddr,
    _runtime: Runtime,
}

impl Admin {
    /// Listens on this address, and serves it on a new thread.
    pub(crate) fn start(addr: SocketAddr, state: Arc<AdminState>) -> Result<Self, ServerError> {
        Self::start_with(addr, |listener| serve(listener, state))
    }

    fn start_with<F>(addr: SocketAddr, serve: impl FnOnce(TcpListener) -> F) -> Result<Self, ServerError>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("kvs-admin").enable_all().build();
        let runtime = runtime.map_err(|source| ServerError::io("cannot start the admin port", source))?;
        let (listener, addr) = listen(&runtime, addr, "--admin-addr")?;
        runtime.spawn(serve(listener));
        Ok(Self { addr, _runtime: runtime })
    }

    /// The address of the status page for a browser on this machine.
    pub(crate) fn url(&self) -> String {
        let ip = Some(self.addr.ip()).filter(|ip| !ip.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
        format!("http://{}/", SocketAddr::new(ip, self.addr.port()))
    }
}

/// Accepts connections. At `MAX_ADMIN_CONNECTIONS`, a new connection replaces the oldest one. Probes are short, so the
/// oldest client is most likely stalled.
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
        // Yield, so that the new connection runs before the next accept. Otherwise a flood of connections could evict
        // the new connection before it gets a response.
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
    /// Serves one request. An admin connection is never reused.
    async fn serve(mut self, stream: TcpStream) {
        let state = &*self.state;
        let service =
            service_fn(|request: Request<Incoming>| async move { Ok::<_, Infallible>(respond(state, &request)) });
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

/// The response to one request.
fn respond(state: &AdminState, request: &Request<Incoming>) -> Response<Full<Bytes>> {
    const TEXT: &str = "text/plain; charset=utf-8";
    const JSON: &str = "application/json";
    if request.method() != Method::GET && request.method() != Method::HEAD {
        let mut refusal = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET and HEAD\n");
        refusal.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return refusal;
    }
    match request.uri().path() {
        // The liveness probe checks only that the process responds. A failed probe restarts the server, which would fix
        // neither a full disk nor a long recovery.
        "/livez" => response(StatusCode::OK, TEXT, "ok\n"),
        "/readyz" => match state.not_ready_reason() {
            None => response(StatusCode::OK, TEXT, "ready\n"),
            Some(reason) => response(StatusCode::SERVICE_UNAVAILABLE, TEXT, reason + "\n"),
        },
        "/metrics" => response(StatusCode::OK, TEXT_FORMAT, state.metrics_text()),
        "/status" => response(StatusCode::OK, JSON, format!("{}\n", serde_json::json!(state.status()))),
        "/version" => response(StatusCode::OK, JSON, version()),
        path => match page::file(path) {
            Some((content_type, text)) => response(StatusCode::OK, content_type, text),
            None => response(
                StatusCode::NOT_FOUND,
                TEXT,
                "not found; use /, /livez, /readyz, /metrics, /status or /version\n",
            ),
        },
    }
}

/// The body of `/version`. `commit` is null if the build did not name one.
fn version() -> String {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), serde_json::json!(commit()));
    format!("{{\"name\":\"kvs-server\",\"version\":\"{version}\",\"commit\":{commit}}}\n")
}

fn response(code: StatusCode, content_type: &'static str, text: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(page::POLICY));
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
