//! `Transport`: the HTTP client of `object_store`. It uses HTTP/1.1, and the proxy of `HTTPS_PROXY` for TLS
//! connections. Time limits apply to silence instead of whole requests, so that a slow upload succeeds.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body_util::{BodyExt as _, Limited};
use hyper::Uri;
use hyper::header::{HeaderValue, USER_AGENT};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use object_store::client::{
    self, HttpClient, HttpError, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tower::util::BoxCloneSyncService;

use super::proxy::{self, BoxError};
use super::{failure, listing};

/// The time limit for DNS, the connection and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection counts as broken if it neither sends nor receives for this long.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum size of an error response that is read, in bytes.
const MAX_ERROR_BYTES: usize = 64 * 1024;

type Dialer = BoxCloneSyncService<Uri, TokioIo<TcpStream>, BoxError>;

/// Creates the HTTP clients for a bucket and for its credentials.
#[derive(Debug)]
pub(super) struct Transport {
    tls: ClientConfig,
}

impl Transport {
    /// A transport that trusts these CAs.
    pub(super) fn new(roots: RootCertStore) -> Self {
        let tls = ClientConfig::builder_with_provider(Arc::new(kvs_protocol::crypto::provider()));
        let tls = tls.with_safe_default_protocol_versions().expect("ring supports the default versions");
        Self { tls: tls.with_root_certificates(roots).with_no_client_auth() }
    }
}

impl client::HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let builder = HttpsConnectorBuilder::new().with_tls_config(self.tls.clone());
        // `object_store` forbids plain HTTP for requests that carry the token of a web identity.
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() == Some("true");
        let builder = if allows_http { builder.https_or_http() } else { builder.https_only() };
        let dialer = Dialer::new(tower::service_fn(|target| dial(target).boxed()));
        let mut connector = TimeoutConnector::new(builder.enable_http1().wrap_connector(dialer));
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.set_read_timeout(Some(SILENCE_TIMEOUT));
        connector.set_write_timeout(Some(SILENCE_TIMEOUT));
        connector.set_reset_reader_on_write(true);
        Ok(HttpClient::new(Connections(Client::builder(TokioExecutor::new()).build(connector))))
    }
}

/// Opens a TCP connection to `target`, or a tunnel through the proxy.
async fn dial(target: Uri) -> Result<TokioIo<TcpStream>, BoxError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    // This limit is divided among the addresses of a host, so that a dead address does not hide the others.
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    proxy::connect(tcp, target).await
}

/// A pool of connections.
#[derive(Debug)]
struct Connections(Client<TimeoutConnector<HttpsConnector<Dialer>>, HttpRequestBody>);

impl Connections {
    async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().authority().map(ToString::to_string).unwrap_or_default();
        let agent = HeaderValue::from_static(concat!("aryavarth-kvs/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().insert(USER_AGENT, agent);
        let is_listing = request.uri().query().is_some_and(listing::is_listing);
        let is_batch = request.uri().query().is_some_and(|query| query.split('&').any(|it| it == "comp=batch"));
        let response = self.0.request(request).await.map_err(|error| failure::of_connection(&host, &error))?;
        let (head, body) = response.into_parts();
        if head.status.is_success() && is_listing {
            let text = body.collect().await.map_err(|error| failure::of_connection(&host, &error))?.to_bytes();
            let text = listing::without_foreign_keys(&String::from_utf8_lossy(&text));
            return Ok(HttpResponse::from_parts(head, text.into_bytes().into()));
        }
        if head.status.is_success() && is_batch {
            let body = body.collect().await.map_err(|error| failure::of_connection(&host, &error))?.to_bytes();
            return match failure::of_batch(&host, &body) {
                Some(error) => Err(error),
                None => Ok(HttpResponse::from_parts(head, body.into())),
            };
        }
        if head.status.is_success() {
            let body = body.map_err(move |error| failure::of_connection(&host, &error));
            return Ok(HttpResponse::from_parts(head, HttpResponseBody::new(body)));
        }
        let body = Limited::new(body, MAX_ERROR_BYTES).collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        match failure::of_response(&host, head.status, &head.headers, &body) {
            Some(error) => Err(error),
            None => Ok(HttpResponse::from_parts(head, Vec::new().into())),
        }
    }
}

impl HttpService for Connections {
    fn call<'a, 'future>(&'a self, request: HttpRequest) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
    where
        'a: 'future,
    {
        self.send(request).boxed()
    }
}
