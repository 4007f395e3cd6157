//! Checks the TLS settings for client connections. `crate::tls` reads the files.
//!
//! Invariant: with incomplete TLS settings, the server refuses to start, so that it never serves plain text by mistake.

use std::path::PathBuf;

use kvs_protocol::config::TlsConfig;
use kvs_protocol::names::ClientCertificates;

/// TLS for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    /// The server's certificate and its intermediate certificates.
    pub cert: PathBuf,
    /// The private key of the server's certificate.
    pub key: PathBuf,
    /// The CA certificates for client certificates, and whether clients must present a certificate.
    pub clients: Option<(PathBuf, ClientCertificates)>,
}

impl TlsSettings {
    /// The paths of all files.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        [&self.cert, &self.key].into_iter().chain(self.clients.as_ref().map(|(ca, _)| ca)).cloned().collect()
    }
}

/// Converts and checks the TLS settings. The error describes the mistake.
pub(super) fn tls_settings(config: TlsConfig) -> Result<Option<TlsSettings>, String> {
    let TlsConfig { cert, key, client_ca, client_certificates, allow_plain } = config;
    let clients = match (client_ca, client_certificates) {
        (Some(ca), mode) => Some((ca, mode.unwrap_or_default())),
        (None, None) => None,
        (None, Some(_)) => {
            return Err("tls-client-certificates needs tls-client-ca: the CA that signs client certificates".into());
        }
    };
    if allow_plain == Some(true) && matches!(clients, Some((_, ClientCertificates::Required))) {
        return Err("tls-allow-plain would admit clients without a certificate; remove it, or set \
                    tls-client-certificates to optional"
            .into());
    }
    if allow_plain == Some(true) && cert.is_none() {
        return Err("tls-allow-plain needs tls-cert and tls-key: without them, no client can use TLS".into());
    }
    match (cert, key) {
        (Some(cert), Some(key)) => Ok(Some(TlsSettings { cert, key, clients })),
        (None, None) if clients.is_none() => Ok(None),
        (None, None) => Err("tls-client-ca needs tls-cert and tls-key: client certificates need TLS".into()),
        _ => Err("tls-cert and tls-key belong together: give both or neither".into()),
    }
}
