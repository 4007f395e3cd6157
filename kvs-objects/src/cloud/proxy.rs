//! Opens TCP connections, directly or through the proxy of `HTTPS_PROXY`. Only TLS connections use the proxy.
//!
//! Invariant: an error names the proxy without its credentials.

use std::error::Error;

use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::ServiceExt as _;

use super::failure::root_cause;

pub(super) type BoxError = Box<dyn Error + Send + Sync>;

const HTTPS_PORT: u16 = 443;

/// Opens a TCP connection to `target`, or a tunnel to it.
pub(super) async fn connect(tcp: HttpConnector, target: Uri) -> Result<TokioIo<TcpStream>, BoxError> {
    let no_proxy = std::env::var("NO_PROXY").or_else(|_| std::env::var("no_proxy")).unwrap_or_default();
    match Matcher::from_env().intercept(&target) {
        Some(proxy) if target.scheme_str() == Some("https") && !is_excluded_by_port(&target, &no_proxy) => {
            tunnel(tcp, &proxy, target).await
        }
        _ => Ok(tcp.oneshot(target).await?),
    }
}

async fn tunnel(tcp: HttpConnector, proxy: &Intercept, target: Uri) -> Result<TokioIo<TcpStream>, BoxError> {
    let uri = proxy.uri();
    // The tunnel would send the password in plain text, whatever the scheme says.
    if uri.scheme_str() != Some("http") {
        return Err(format!("the proxy {uri} is not supported; set HTTPS_PROXY to a URL with http://").into());
    }
    let mut tunnel = Tunnel::new(uri.clone(), tcp);
    if let Some(credentials) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    tunnel.oneshot(target).await.map_err(|error| format!("the proxy {uri} failed: {}", root_cause(&error)).into())
}

/// Whether `no_proxy` has an entry `HOST:PORT` for `target`. `Matcher` ignores such entries.
fn is_excluded_by_port(target: &Uri, no_proxy: &str) -> bool {
    let port = format!(":{}", target.port_u16().unwrap_or(HTTPS_PORT));
    let hosts = no_proxy.split(',').filter_map(|entry| entry.trim().strip_suffix(&port));
    let hosts = Vec::from_iter(hosts.map(|host| host.trim_matches(['[', ']']))).join(",");
    Matcher::builder().all("http://localhost").no(hosts).build_lossy().intercept(target).is_none()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    async fn error_of(proxy: String) -> String {
        let target = Uri::from_static("https://s3.example");
        let proxy = Matcher::builder().all(proxy).build_lossy().intercept(&target).unwrap();
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tunnel(tcp, &proxy, target).await.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn a_proxy_that_fails_or_is_not_supported_is_named_without_its_password() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let closer = std::thread::spawn(move || drop(listener.accept()));
        for (scheme, expected) in [("https", "is not supported"), ("socks5", "is not supported"), ("http", "failed")] {
            let error = error_of(format!("{scheme}://user:secret@{address}")).await;
            assert!(error.contains(&format!("{address}/ {expected}")) && !error.contains("secret"), "{error}");
        }
        closer.join().unwrap();
    }

    #[test]
    fn an_entry_with_a_port_excludes_only_that_port() {
        let is_excluded = |url| is_excluded_by_port(&Uri::from_static(url), "s3.example:9000, .test:443");
        assert!(is_excluded("https://s3.example:9000") && is_excluded("https://s3.test"));
        assert!(!is_excluded("https://s3.example") && !is_excluded("https://other.example:9000"));
    }
}
