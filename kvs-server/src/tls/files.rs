//! Reads the certificate, the key and the CA certificates, and builds the configuration of rustls.
//!
//! Invariant: an error names the file and the mistake, and never contains a part of a key.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvs_protocol::certificate::{Validity, limiting_validity, validity};
use kvs_protocol::names::ClientCertificates;
use kvs_protocol::text_file;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};

use crate::error::ServerError;
use crate::settings::TlsSettings;
use crate::settings::files::{file_error, read_file};

/// The content of the files. A validity period is `None` if it can't be parsed.
pub(super) struct Loaded {
    pub(super) config: Arc<ServerConfig>,
    /// The period of the server's own certificate. Clients may ignore each other one, such as a cross-signature.
    own: Option<Validity>,
    /// The period of the certificate in the chain that expires first.
    first_expiring: Option<Validity>,
    /// The period of the certificate whose expiry stops clients.
    pub(super) limiting: Option<Validity>,
}

impl Loaded {
    /// Fails if the server's own certificate has expired.
    pub(super) fn check_expiry(&self, settings: &TlsSettings) -> Result<(), ServerError> {
        if self.own.is_some_and(has_expired) {
            return Err(file_error("tls-cert", &settings.cert, "holds a certificate that has expired; renew it"));
        }
        Ok(())
    }

    /// Whether any certificate of the chain has expired.
    pub(super) fn has_expired_part(&self) -> bool {
        self.first_expiring.is_some_and(has_expired)
    }

    /// When the server's own certificate becomes valid; `None` if that time has passed.
    pub(super) fn valid_from(&self) -> Option<SystemTime> {
        let start = UNIX_EPOCH + Duration::from_secs(self.own?.not_before_s.try_into().ok()?);
        (SystemTime::now() < start).then_some(start)
    }
}

/// Reads the files and checks that they match.
///
/// # Errors
/// [`ServerError::Configuration`].
pub(super) fn load_files(settings: &TlsSettings) -> Result<Loaded, ServerError> {
    let TlsSettings { cert, key, clients } = settings;
    let chain = certificates("tls-cert", cert)?;
    let private = PrivateKeyDer::from_pem_slice(&text_file::decode(&read_file("tls-key", key)?))
        .map_err(|_| file_error("tls-key", key, "holds no private key as PEM"))?;
    let own = validity(&chain[0]);
    let first_expiring =
        chain.iter().filter_map(|certificate| validity(certificate)).min_by_key(|validity| validity.not_after_s);
    let limiting = limiting_validity(&chain);
    let provider = Arc::new(kvs_protocol::crypto::provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .expect("ring has suites for both versions");
    let builder = match clients {
        None => builder.with_no_client_auth(),
        Some((path, mode)) => {
            let mut roots = RootCertStore::empty();
            for ca in certificates("tls-client-ca", path)? {
                roots.add(ca).map_err(|error| file_error("tls-client-ca", path, error))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            let verifier = match mode {
                ClientCertificates::Optional => verifier.allow_unauthenticated(),
                ClientCertificates::Required => verifier,
            };
            let verifier = verifier.build().map_err(|error| file_error("tls-client-ca", path, error))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut config = builder.with_single_cert(chain, private).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => {
            file_error("tls-key", key, format!("does not belong to the certificate in {}", cert.display()))
        }
        other => file_error("tls-cert", cert, other),
    })?;
    if clients.is_some() {
        // Session resumption is disabled, because a resumed session would reuse the client certificate of the first
        // handshake without checking it again.
        config.session_storage = Arc::new(NoServerSessionStorage {});
    }
    Ok(Loaded { config: Arc::new(config), own, first_expiring, limiting })
}

fn has_expired(validity: Validity) -> bool {
    validity.not_after_s < UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed()
}

fn certificates(setting: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, ServerError> {
    let text = read_file(setting, path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text_file::decode(&text)).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(file_error(setting, path, "holds no certificate as PEM")),
    }
}
