//! `Proxy`: an HTTP proxy between the operator and the real API server that injects faults into requests.
//!
//! It listens on loopback without TLS and forwards requests with administrator permissions. The test supplies a policy:
//! a function that selects the fault for each request. All requests are recorded, so that a test can count them.
//!
//! Invariants: the proxy simulates only faults that a real network or API server can have. In particular, a successful
//! response always means that the request took effect. The size of bodies and the number of recorded requests are
//! limited.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::stream;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderValue, RETRY_AFTER};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use kube::client::Body;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::failure::Failure;

/// The maximum size of a request's body, in bytes.
const MAX_BYTES: usize = 4 * 1024 * 1024;
/// The maximum number of recorded requests, which is more than any test sends.
const MAX_REQUESTS: usize = 200_000;

/// A request that the proxy has recorded. The policy function receives it as its argument.
#[derive(Debug, Clone)]
pub struct RecordedRequest {
    /// The number of writes so far, including this request if it is a write. Writes of Leases are not counted.
    pub writes: u64,
    /// The number of writes in progress when this request arrived, including this request if it is a write. Writes of
    /// Leases are not counted.
    pub in_progress: usize,
    /// The HTTP method.
    pub method: Method,
    /// The path and query of the URL.
    pub path: String,
    /// When the request arrived at the proxy.
    pub at: Instant,
}

/// The fault for a request.
#[derive(Debug, Clone)]
pub enum Verdict {
    /// No fault: the request and its response are forwarded.
    Pass,
    /// The request is not forwarded. The response has this status.
    Refuse(u16),
    /// The request is forwarded, but the client receives this status instead of the real response. This simulates a
    /// gateway timeout.
    Misreport(u16),
    /// The request is not forwarded, and the connection is closed.
    LoseRequest,
    /// The request is forwarded, and the connection is closed without a response.
    LoseResponse,
    /// The request is forwarded, but the proxy never responds, so the client times out.
    NeverRespond,
    /// The request is forwarded twice. The client receives the second response.
    Duplicate,
    /// The client is killed before the request is forwarded.
    KillBefore,
    /// The client is killed after the request took effect and before the response.
    KillAfter,
    /// For a watch: each chunk is delayed, and the connection ends after a while.
    Watch {
        /// The delay of each chunk.
        delay: Duration,
        /// The time until the connection ends.
        end: Duration,
    },
    /// For a watch: the response says that the resource version is too old.
    Gone,
}

impl RecordedRequest {
    /// Whether the request is a write. Dry runs do not count: tests kill the operator after a write, and an operator
    /// that is killed after each dry run would never make progress.
    #[must_use]
    pub fn is_write(&self) -> bool {
        !matches!(self.method, Method::GET | Method::HEAD) && !self.path.contains("dryRun=All")
    }

    /// Whether the request is about a Lease.
    #[must_use]
    pub fn is_lease(&self) -> bool {
        self.path.contains("/leases")
    }

    /// Whether the request is a watch.
    #[must_use]
    pub fn is_watch(&self) -> bool {
        self.path.contains("watch=true")
    }

    /// The path without the query.
    #[must_use]
    pub fn path_without_query(&self) -> &str {
        self.path.split('?').next().unwrap_or_default()
    }
}

type Policy = dyn Fn(&RecordedRequest) -> Verdict + Send + Sync;
type Killer = dyn Fn() + Send + Sync;
type Error = Box<dyn std::error::Error + Send + Sync>;
type HandlerResult = Result<Response<UnsyncBoxBody<Bytes, Error>>, Error>;

/// The proxy. Dropping this value closes the listener, but not the open connections.
pub struct Proxy {
    /// The local address.
    pub address: SocketAddr,
    inner: Arc<Inner>,
    listener: JoinHandle<()>,
}

struct Inner {
    client: Client,
    /// The policy, and the function that kills the client. Each mutex is held only to clone its `Arc`, never across an
    /// await.
    policy: Mutex<Arc<Policy>>,
    killer: Mutex<Arc<Killer>>,
    /// The recorded requests. Locked only to append or copy, never across an await.
    requests: Mutex<Vec<RecordedRequest>>,
    /// Each write in progress holds a clone of this `Arc`, so the number of clones equals the number of such writes.
    in_progress: Arc<()>,
}

impl Proxy {
    /// Starts a proxy on a free port for the cluster of this kubeconfig. Without a policy, all requests pass.
    ///
    /// # Errors
    /// If the kubeconfig is unusable or no port is free.
    pub async fn start(kubeconfig: &Path) -> Result<Self, Failure> {
        let unusable =
            |error: &dyn std::error::Error| Failure::Setup(format!("{} is unusable: {error}", kubeconfig.display()));
        let config = Kubeconfig::read_from(kubeconfig).map_err(|error| unusable(&error))?;
        let options = KubeConfigOptions::default();
        let mut config = Config::from_custom_kubeconfig(config, &options).await.map_err(|error| unusable(&error))?;
        // Don't retry, so that the operator receives every error of the API server.
        config.default_retry = false;
        let client = Client::try_from(config).map_err(|error| unusable(&error))?;
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.map_err(Failure::io("listening on loopback"))?;
        let address = listener.local_addr().map_err(Failure::io("listening on loopback"))?;
        let inner = Arc::new(Inner {
            client,
            policy: Mutex::new(Arc::new(|_| Verdict::Pass)),
            killer: Mutex::new(Arc::new(|| {})),
            requests: Mutex::default(),
            in_progress: Arc::default(),
        });
        let serving = Arc::clone(&inner);
        let listener = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&serving)));
            }
        });
        Ok(Self { address, inner, listener })
    }

    /// Sets the policy for all further requests.
    pub fn set_policy(&self, policy: impl Fn(&RecordedRequest) -> Verdict + Send + Sync + 'static) {
        *lock(&self.inner.policy) = Arc::new(policy);
    }

    /// Sets the function that kills the client for [`Verdict::KillBefore`] and [`Verdict::KillAfter`].
    pub fn set_killer(&self, killer: impl Fn() + Send + Sync + 'static) {
        *lock(&self.inner.killer) = Arc::new(killer);
    }

    /// All requests so far, in order.
    #[must_use]
    pub fn requests(&self) -> Vec<RecordedRequest> {
        lock(&self.inner.requests).clone()
    }

    /// All writes so far, except for those of Leases.
    #[must_use]
    pub fn writes(&self) -> Vec<RecordedRequest> {
        self.requests().into_iter().filter(|request| request.is_write() && !request.is_lease()).collect()
    }

    /// Writes a kubeconfig with the address of the proxy.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn write_kubeconfig(&self, directory: &Path, namespace: &str) -> Result<PathBuf, Failure> {
        let path = directory.join(format!("kubeconfig-{}", self.address.port()));
        let text = format!(
            "{{apiVersion: v1, kind: Config, current-context: proxy, contexts: [{{name: proxy, context: {{cluster: proxy, user: proxy, namespace: {namespace}}}}}], clusters: [{{name: proxy, cluster: {{server: 'http://{}'}}}}], users: [{{name: proxy, user: {{}}}}]}}",
            self.address
        );
        std::fs::write(&path, text).map_err(Failure::io(format!("writing {}", path.display())))?;
        Ok(path)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.listener.abort();
    }
}

async fn serve(stream: TcpStream, inner: Arc<Inner>) {
    let service = service_fn(move |request| handle(request, Arc::clone(&inner)));
    // Ignore errors of the connection: a simulated fault closes it, too.
    let _ = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

async fn handle(request: Request<Incoming>, inner: Arc<Inner>) -> HandlerResult {
    // Dropping `_in_progress` ends the write before the client gets the response. So two consecutive writes of one
    // client never count as concurrent.
    let (recorded, _in_progress) = inner.record(&request);
    let policy = lock(&inner.policy).clone();
    let verdict = policy(&recorded);
    let (mut parts, body) = request.into_parts();
    let body = Limited::new(body, MAX_BYTES).collect().await?.to_bytes();
    // These headers describe the incoming connection. The forwarded request gets new ones.
    for name in [HOST, CONNECTION, CONTENT_LENGTH] {
        parts.headers.remove(name);
    }
    let pass = async || -> Result<Response<Body>, Error> {
        let mut request = Request::new(Body::from(body.clone()));
        *request.method_mut() = parts.method.clone();
        *request.uri_mut() = parts.uri.clone();
        *request.headers_mut() = parts.headers.clone();
        Ok(inner.client.send(request).await?)
    };
    match verdict {
        Verdict::Pass => Ok(boxed(pass().await?)),
        Verdict::Refuse(status) => Ok(refusal(status)),
        Verdict::Misreport(status) => {
            drain(pass().await?).await;
            Ok(refusal(status))
        }
        Verdict::LoseRequest => Err("the request was lost".into()),
        Verdict::LoseResponse => {
            drain(pass().await?).await;
            Err("the response was lost".into())
        }
        Verdict::NeverRespond => {
            drain(pass().await?).await;
            // Never respond. This future is dropped when the client closes the connection.
            std::future::pending().await
        }
        Verdict::Duplicate => {
            drain(pass().await?).await;
            Ok(boxed(pass().await?))
        }
        Verdict::KillBefore => {
            inner.kill();
            Err("the client was killed".into())
        }
        Verdict::KillAfter => {
            drain(pass().await?).await;
            inner.kill();
            Err("the client was killed".into())
        }
        Verdict::Watch { delay, end } => Ok(delayed(pass().await?, delay, end)),
        Verdict::Gone => {
            let event = r#"{"type":"ERROR","object":{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Expired","message":"too old resource version","code":410}}"#;
            Ok(text(StatusCode::OK, format!("{event}\n")))
        }
    }
}

impl Inner {
    /// Records a request. For a counted write, also returns a guard: the write is in progress until the guard is
    /// dropped.
    fn record(&self, request: &Request<Incoming>) -> (RecordedRequest, Option<Arc<()>>) {
        let mut all = lock(&self.requests);
        let path = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
        let writes = all.last().map_or(0, |last| last.writes);
        let mut recorded =
            RecordedRequest { writes, in_progress: 0, method: request.method().clone(), path, at: Instant::now() };
        let held = (recorded.is_write() && !recorded.is_lease()).then(|| Arc::clone(&self.in_progress));
        recorded.writes += u64::from(held.is_some());
        // Subtract the proxy's own reference.
        recorded.in_progress = Arc::strong_count(&self.in_progress) - 1;
        if all.len() < MAX_REQUESTS {
            all.push(recorded.clone());
        }
        (recorded, held)
    }

    fn kill(&self) {
        let killer = lock(&self.killer).clone();
        killer();
    }
}

/// Reads a response to its end. Only then has the write certainly taken effect.
async fn drain(response: Response<Body>) {
    // Ignore an interrupted response, because it is discarded anyway.
    let _ = response.into_body().collect().await;
}

fn boxed(response: Response<Body>) -> Response<UnsyncBoxBody<Bytes, Error>> {
    response.map(|body| body.map_err(Into::into).boxed_unsync())
}

/// Delays the chunks of a watch, and ends it early.
fn delayed(response: Response<Body>, delay: Duration, end: Duration) -> Response<UnsyncBoxBody<Bytes, Error>> {
    let deadline = Instant::now() + end;
    response.map(|body| {
        let chunks = stream::unfold(body, move |mut body| async move {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let frame = timeout(remaining, body.frame()).await.ok()??;
            sleep(delay).await;
            Some((frame.map_err(Into::into), body))
        });
        BodyExt::boxed_unsync(StreamBody::new(chunks))
    })
}

/// The response of an API server that refuses a request.
fn refusal(status: u16) -> Response<UnsyncBoxBody<Bytes, Error>> {
    let reason = match status {
        409 => "Conflict",
        429 => "TooManyRequests",
        _ => "InternalError",
    };
    let body = format!(
        r#"{{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"{reason}","message":"a fault that the test injected","code":{status}}}"#
    );
    let mut response = text(StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), body);
    if status == 429 {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

fn text(status: StatusCode, text: String) -> Response<UnsyncBoxBody<Bytes, Error>> {
    let frame = stream::iter([Ok::<_, Error>(Frame::data(Bytes::from(text)))]);
    let mut response = Response::new(BodyExt::boxed_unsync(StreamBody::new(frame)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Ignore poisoning: the guarded values are consistent even after a panic in another thread.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
