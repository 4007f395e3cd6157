//! Performs the TLS handshakes with clients, and reloads the certificate when its files change.
//!
//! Invariants:
//! * the server supports TLS 1.3 and 1.2, with the cryptography library `ring`;
//! * a mismatched certificate and key never replace a matching pair;
//! * a client that does not use TLS is disconnected without a response;
//! * every handshake has a deadline and a memory limit.

mod bounded;
mod files;

use std::io;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use kvs_engine::LogThrottle;
use rustls::ServerConfig;
use tokio::net::TcpStream;

use crate::error::ServerError;
use crate::metrics::TlsMetrics;
use crate::protocol::TLS_HANDSHAKE;
use crate::settings::TlsSettings;

use bounded::SecureStream;

pub(crate) use files::load_files;

/// TLS for clients.
pub(crate) struct Tls {
    settings: TlsSettings,
    /// The rustls configuration, which is replaced as a whole when the files change. The lock is held only to clone or
    /// swap the `Arc`.
    config: RwLock<Arc<ServerConfig>>,
    metrics: TlsMetrics,
    /// Throttles the log message about failed handshakes, so that a port scanner can't fill the disk.
    failed: LogThrottle,
}

impl Tls {
    /// Loads the certificate, the key and the CA certificates.
    ///
    /// # Errors
    /// [`ServerError::Configuration`] names the file and what is wrong with it.
    pub(crate) fn load(settings: TlsSettings, metrics: TlsMetrics) -> Result<Arc<Self>, ServerError> {
        let (config, validity) = load_files(&settings)?;
        metrics.serves(validity);
        Ok(Arc::new(Self { settings, config: RwLock::new(config), metrics, failed: LogThrottle::default() }))
    }

    /// Reads the files again. New connections use the new files; open connections continue.
    ///
    /// # Errors
    /// The same errors as [`load`](Self::load). After an error, the previous certificate and key stay in use.
    pub(crate) fn reload(&self) -> Result<(), ServerError> {
        let (config, validity) = load_files(&self.settings)?;
        self.metrics.serves(validity);
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = config;
        Ok(())
    }

    /// Performs the handshake with a client. If the handshake fails or times out, counts and logs the failure and
    /// returns `None`. The exception is a client that disconnects without sending anything. It is not counted, because
    /// load balancers check the port this way.
    pub(crate) async fn handshake(&self, stream: TcpStream, deadline: Duration) -> Option<SecureStream> {
        let result = tokio::time::timeout(deadline, self.try_handshake(stream)).await;
        let error = match result.unwrap_or_else(|_| Err(io::Error::other("the handshake timed out"))) {
            Ok(secured) => return secured.inspect(|_| self.metrics.succeeded.inc()),
            Err(error) => error,
        };
        self.metrics.failed.inc();
        if let Some(failed) = self.failed.count() {
            tracing::warn!(%error, failed, "a client was disconnected on the TLS port: {error}");
        }
        None
    }

    async fn try_handshake(&self, stream: TcpStream) -> io::Result<Option<SecureStream>> {
        let mut first = [0];
        let count = match stream.peek(&mut first).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => 0,
            count => count?,
        };
        if count == 0 {
            return Ok(None);
        }
        if first[0] != TLS_HANDSHAKE {
            return Err(io::Error::other("it does not use TLS; start the client with --tls-ca"));
        }
        let config = Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner));
        SecureStream::accept(stream, config).await.map(Some)
    }
}
