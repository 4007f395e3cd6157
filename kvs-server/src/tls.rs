//! Performs the TLS handshakes with clients, and reloads the certificate when its files change.
//!
//! Invariants:
//! * the server supports TLS 1.3 and 1.2, with the cryptography library `ring`;
//! * a mismatched certificate and key never replace a matching pair, and a certificate replaces another one only
//!   while it is valid;
//! * a client that does not use TLS is disconnected without a response, unless `tls.allowPlain` is set;
//! * every handshake has a deadline and a memory limit.

mod bounded;
mod files;

use std::io;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use kvs_engine::LogThrottle;
use rustls::ServerConfig;
use tokio::net::TcpStream;

use crate::error::ServerError;
use crate::metrics::{PlainConnection, TlsMetrics};
use crate::protocol::TLS_HANDSHAKE;
use crate::settings::TlsSettings;
use crate::settings::files::{Refusal, file_error};

use bounded::SecureStream;
use files::{Loaded, load_files};

/// TLS for clients.
pub(crate) struct Tls {
    settings: TlsSettings,
    allows_plain: bool,
    /// The rustls configuration, which is replaced as a whole when the files change. The lock is held only to clone or
    /// swap the `Arc`.
    config: RwLock<Arc<ServerConfig>>,
    metrics: TlsMetrics,
    /// Throttles the log message about failed handshakes, so that a port scanner can't fill the disk.
    failed: LogThrottle,
    /// Throttles the log message about clients without TLS.
    plain: LogThrottle,
}

impl Tls {
    /// Loads the certificate, the key and the CA certificates.
    ///
    /// # Errors
    /// [`ServerError::Configuration`] names the file and what is wrong with it.
    pub(crate) fn load(
        settings: TlsSettings,
        allows_plain: bool,
        metrics: TlsMetrics,
    ) -> Result<Arc<Self>, ServerError> {
        let loaded = load_files(&settings)?;
        metrics.serves(loaded.limiting);
        // The member must start, because its group needs its vote.
        if let Err(Refusal { error, .. }) = check_validity(&settings, &loaded) {
            tracing::error!(%error, "clients will refuse the certificate");
        }
        let (failed, plain) = Default::default();
        Ok(Arc::new(Self { settings, allows_plain, config: RwLock::new(loaded.config), metrics, failed, plain }))
    }

    /// Reads the files again. New connections use the new files; open connections continue.
    ///
    /// # Errors
    /// The same errors as [`load`](Self::load), and a certificate that is not valid now. After an error, the previous
    /// certificate and key stay in use.
    pub(crate) fn reload(&self) -> Result<(), Refusal> {
        let loaded = load_files(&self.settings)?;
        check_validity(&self.settings, &loaded)?;

        self.metrics.serves(loaded.limiting);
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = loaded.config;
        Ok(())
    }

    /// Admits a client without TLS, if the settings allow that. A client that is silent until `patience` ends counts as
    /// such a client, because pools open connections long before they use them.
    pub(crate) async fn admit_plain(&self, stream: &TcpStream, patience: impl Future) -> Option<PlainConnection> {
        if !self.allows_plain {
            return None;
        }
        let mut first = [0];
        let is_plain = tokio::select! {
            biased;
            count = stream.peek(&mut first) => matches!(count, Ok(1)) && first[0] != TLS_HANDSHAKE,
            _ = patience => true,
        };
        if is_plain && let Some(times) = self.plain.count() {
            let client = stream.peer_addr().ok().map(tracing::field::display);
            tracing::info!(client, times, "a client has connected without TLS");
        }
        is_plain.then(|| self.metrics.count_plain())
    }

    /// Performs the handshake with a client. If the handshake fails or times out, counts and logs the failure and
    /// returns `None`. The exception is a client that disconnects without sending anything. It is not counted, because
    /// load balancers check the port this way.
    pub(crate) async fn handshake(&self, stream: TcpStream, deadline: Duration) -> Option<SecureStream> {
        let client = stream.peer_addr().ok().map(tracing::field::display);
        let result = tokio::time::timeout(deadline, self.try_handshake(stream)).await;
        let error = match result.unwrap_or_else(|_| Err(io::Error::other("the handshake timed out"))) {
            Ok(secured) => return secured.inspect(|_| self.metrics.succeeded.inc()),
            Err(error) => error,
        };
        self.metrics.failed.inc();
        if let Some(failed) = self.failed.count() {
            tracing::warn!(%error, client, failed, "a client was disconnected on the TLS port: {error}");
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

/// Checks the files for `config check`. A certificate that is not valid yet only causes a warning, because a reload
/// waits for it.
pub(crate) fn check_files(settings: &TlsSettings) -> Result<(), ServerError> {
    match check_validity(settings, &load_files(settings)?) {
        Err(Refusal { error, retry_at: None }) => return Err(error),
        Err(Refusal { error, .. }) => tracing::warn!(%error, "do not start a server with this certificate yet"),
        Ok(()) => {}
    }
    Ok(())
}

/// Fails unless the server's own certificate is valid now. Only warns of the rest of the chain.
fn check_validity(settings: &TlsSettings, loaded: &Loaded) -> Result<(), Refusal> {
    loaded.check_expiry(settings)?;
    if let Some(start) = loaded.valid_from() {
        let seconds = start.duration_since(SystemTime::now()).unwrap_or_default().as_secs() + 1;
        let cause = format!("holds a certificate that is not valid yet; it takes effect in {seconds} s");
        return Err(Refusal { error: file_error("tls-cert", &settings.cert, cause), retry_at: Some(start) });
    }

    if loaded.has_expired_part() {
        tracing::warn!(
            "the chain in {} has an expired certificate; clients that need it will fail",
            settings.cert.display()
        );
    }
    Ok(())
}
