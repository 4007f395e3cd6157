//! Serves /livez, /readyz and /metrics over HTTP/1.1 on the operator's admin port.
//!
//! Invariants: /livez succeeds even if the API server is down, because a restart would not help. The operator is ready
//! once every watch has been synchronized, so that a ready replica can reconcile as soon as it is the leader. The
//! number and duration of connections are limited.

use std::future::ready;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, header, http};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Semaphore;

use super::metrics::Metrics;

/// The maximum number of connections: enough for the kubelet's probes, a few Prometheus servers and a user.
const MAX_CONNECTIONS: usize = 32;
/// The maximum lifetime of a connection. A client that reads slowly is also disconnected after this time.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Listens on `address`. `[::]` covers IPv4 too, and only IPv4 if the kernel has no IPv6.
pub(crate) async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let lacks_ipv6 = address.ip() == Ipv6Addr::UNSPECIFIED && TcpSocket::new_v6().is_err();
    TcpListener::bind(if lacks_ipv6 { (Ipv4Addr::UNSPECIFIED, address.port()).into() } else { address }).await
}

/// Serves `listener` until the task is dropped. /readyz reports `is_ready`.
pub(crate) async fn serve(listener: TcpListener, is_ready: Arc<AtomicBool>, metrics: Arc<Metrics>) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let Ok(slot) = Arc::clone(&slots).acquire_owned().await else { return };
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                // The process has no free file descriptors, or the client closed the connection early. In both cases,
                // keep serving.
                tracing::warn!(%error, "cannot accept a connection to the admin port");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let (is_ready, metrics) = (Arc::clone(&is_ready), Arc::clone(&metrics));
        tokio::spawn(async move {
            let service = service_fn(|request| ready(respond(&request, is_ready.load(Ordering::Relaxed), &metrics)));
            let mut builder = hyper::server::conn::http1::Builder::new();
            builder.timer(TokioTimer::new()).header_read_timeout(CONNECTION_TIMEOUT).keep_alive(false);
            let connection = builder.serve_connection(TokioIo::new(stream), service);
            // Ignore errors of the connection, because they affect only this client.
            let _ = tokio::time::timeout(CONNECTION_TIMEOUT, connection).await;
            drop(slot);
        });
    }
}

fn respond(request: &Request<Incoming>, is_ready: bool, metrics: &Metrics) -> http::Result<Response<Full<Bytes>>> {
    let text = |status, body: &str| (status, "text/plain; charset=utf-8", Vec::from(body));
    let (status, content_type, body) = match request.uri().path() {
        _ if !matches!(*request.method(), Method::GET | Method::HEAD) => {
            text(StatusCode::METHOD_NOT_ALLOWED, "only GET\n")
        }
        "/livez" => text(StatusCode::OK, "ok\n"),
        "/readyz" if is_ready => text(StatusCode::OK, "ok\n"),
        "/readyz" => text(StatusCode::SERVICE_UNAVAILABLE, "the watches are not synchronized yet\n"),
        "/metrics" => match metrics.text() {
            Ok(body) => (StatusCode::OK, prometheus::TEXT_FORMAT, body),
            Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error}\n")),
        },
        _ => text(StatusCode::NOT_FOUND, "not found; use /livez, /readyz or /metrics\n"),
    };
    Response::builder().status(status).header(header::CONTENT_TYPE, content_type).body(body.into())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, Command};

    #[tokio::test]
    async fn the_default_address_accepts_each_ip_family_of_the_machine() {
        let Command::Run(arguments) = Cli::parse_from(["kvs-operator", "run"]).command else { panic!("it is run") };
        let listener = listen((arguments.admin_addr.ip(), 0).into()).await.unwrap();
        for ip in [std::net::IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            let is_accepted = std::net::TcpStream::connect((ip, listener.local_addr().unwrap().port())).is_ok();
            assert_eq!(is_accepted, std::net::TcpListener::bind((ip, 0)).is_ok(), "{ip}");
        }
    }
}
