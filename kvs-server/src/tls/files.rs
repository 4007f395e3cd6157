//! Reads the certificate, the key and the CA certificates, and builds the configuration of rustls.
//!
//! Invariant: an error names the file and the mistake, and never contains a part of a key.

use std::path::Path;
use std::sync::Arc;

use kvs_protocol::certificate::{Validity, validity};
use kvs_protocol::names::ClientCertificates;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use zeroize::Zeroizing;

use crate::error::ServerError;
use crate::settings::TlsSettings;
use crate::settings::files::read_bounded;

/// Reads the files and checks that they match. Also returns the validity of the certificate in the chain that expires
/// first, because the whole chain is invalid after that.
///
/// # Errors
/// [`ServerError::Configuration`].
pub(crate) fn load_files(settings: &TlsSettings) -> Result<(Arc<ServerConfig>, Option<Validity>), ServerError> {
    let TlsSettings { cert, key, clients } = settings;
    let chain = certificates("tls-cert", cert)?;
    let private = PrivateKeyDer::from_pem_slice(&read("tls-key", key)?)
        .map_err(|_| wrong("tls-key", key, "holds no private key as PEM"))?;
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
            for authority in certificates("tls-client-ca", path)? {
                roots.add(authority).map_err(|error| wrong("tls-client-ca", path, &error.to_string()))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            let verifier = match mode {
                ClientCertificates::Optional => verifier.allow_unauthenticated(),
                ClientCertificates::Required => verifier,
            };
            let verifier = verifier.build().map_err(|error| wrong("tls-client-ca", path, &error.to_string()))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut config = builder.with_single_cert(chain, private).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => {
            wrong("tls-key", key, &format!("does not belong to the certificate in {}", cert.display()))
        }
        other => wrong("tls-cert", cert, &other.to_string()),
    })?;
    if clients.is_some() {
        // Session resumption is disabled, because a resumed session keeps the certificate of the first handshake, which
        // would not be checked again.
        config.session_storage = Arc::new(NoServerSessionStorage {});
    }
    Ok((Arc::new(config), validity))
}

fn certificates(flag: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, ServerError> {
    let text = read(flag, path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(wrong(flag, path, "holds no certificate as PEM")),
    }
}

fn read(flag: &str, path: &Path) -> Result<Zeroizing<Vec<u8>>, ServerError> {
    read_bounded(path).map_err(|error| wrong(flag, path, &error.to_string()))
}

fn wrong(flag: &str, path: &Path, cause: &str) -> ServerError {
    ServerError::Configuration(format!("{flag} {}: {cause}", path.display()))
}
