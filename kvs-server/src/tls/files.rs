//! Reads the certificate, the key and the CA certificates, and builds the configuration of rustls.
//!
//! Invariant: an error names the file and the mistake, and never contains a part of a key.

use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use kvs_protocol::certificate::{Validity, validity};
use kvs_protocol::names::ClientCertificates;
use kvs_protocol::without_byte_order_mark;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};

use crate::error::ServerError;
use crate::settings::TlsSettings;
use crate::settings::files::{file_error, read_file};

/// Reads the files and checks that they match. Also returns the validity period of the certificate that expires first,
/// because its expiry invalidates the whole chain.
///
/// # Errors
/// [`ServerError::Configuration`].
pub(super) fn load_files(settings: &TlsSettings) -> Result<(Arc<ServerConfig>, Option<Validity>), ServerError> {
    let TlsSettings { cert, key, clients } = settings;
    let chain = certificates("tls-cert", cert)?;
    let private = PrivateKeyDer::from_pem_slice(without_byte_order_mark(&read_file("tls-key", key)?))
        .map_err(|_| file_error("tls-key", key, "holds no private key as PEM"))?;
    let validity =
        chain.iter().filter_map(|certificate| validity(certificate)).min_by_key(|validity| validity.not_after_s);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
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
    Ok((Arc::new(config), validity))
}

/// Like [`load_files`], but also fails if a certificate has expired.
pub(crate) fn load_unexpired(settings: &TlsSettings) -> Result<(Arc<ServerConfig>, Option<Validity>), ServerError> {
    let (config, validity) = load_files(settings)?;
    check_expiry(settings, validity).map(|()| (config, validity))
}

pub(super) fn check_expiry(settings: &TlsSettings, validity: Option<Validity>) -> Result<(), ServerError> {
    let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();
    if validity.is_some_and(|validity| validity.not_after_s < now_s) {
        return Err(file_error("tls-cert", &settings.cert, "holds a certificate that has expired; renew it"));
    }
    Ok(())
}

fn certificates(setting: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, ServerError> {
    let text = read_file(setting, path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(without_byte_order_mark(&text)).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(file_error(setting, path, "holds no certificate as PEM")),
    }
}
