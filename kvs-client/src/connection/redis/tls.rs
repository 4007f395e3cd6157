//! `Tls`: secures the connection to a Redis server with the files that `redis-cli` takes as `--cacert`, `--cacertdir`,
//! `--cert` and `--key`. `verifier` has the rules for the server's certificate.
//!
//! Invariant: no error contains any part of a private key.

use std::io;
use std::path::Path;
use std::sync::Arc;

use kvs_protocol::secrets::shown;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::address::RedisAddress;
use super::flags::RedisAccess;
use super::verifier::{Trust, Verifier, public_key};
use crate::connection::security::{read, read_certificates};
use crate::connection::stream::{Stream, tls_error};
use crate::error::{Error, cannot_read};

/// The CAs of the operating system.
const SYSTEM_CAS: &str = "/etc/ssl/certs/ca-certificates.crt";
/// The advice if Redis ends the connection directly after the handshake.
pub(super) const CLIENT_ADVICE: &str =
    "present a certificate that Redis trusts with --redis-tls-cert and --redis-tls-key";

/// The TLS settings for one server.
pub(super) struct Tls {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl Tls {
    /// Reads the files. Returns `None` for an address without TLS.
    pub(super) fn new(address: &RedisAddress, access: &RedisAccess) -> Result<Option<Self>, Error> {
        let RedisAccess { redis_tls_cert: certificate, redis_tls_server_name: name, .. } = access;
        if !address.is_tls {
            // Otherwise the password would be sent unencrypted, although the user asked for TLS.
            return match certificate.is_some() || name.is_some() || access.redis_tls_insecure {
                true => Err(Error::Usage("the --redis-tls flags need an address that begins with rediss://".into())),
                false => Ok(None),
            };
        }
        let name = name.as_ref().unwrap_or(&address.address.host);
        let name = ServerName::try_from(name.clone()).map_err(|_| {
            Error::Usage(format!("'{}' is not a valid server name; use a DNS name or an IP address", shown(name)))
        })?;
        let provider = Arc::new(kvs_protocol::crypto::provider());
        let verifier = Verifier::new(trust(access)?, &provider);
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
        let builder = builder
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match certificate {
            Some(certificate) => {
                let key = access.redis_tls_key.as_ref().unwrap_or(certificate);
                builder.with_client_cert_resolver(Arc::new(identity(certificate, key, &provider)?))
            }
            None => builder.with_no_client_auth(),
        };
        Ok(Some(Self { connector: Arc::new(config).into(), name }))
    }

    /// Performs the handshake.
    pub(super) async fn connect(&self, stream: TcpStream, place: &str) -> Result<Box<dyn Stream>, Error> {
        match self.connector.connect(self.name.clone(), stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(cause) => Err(Error::Broken { place: place.into(), advice: advice(&cause), cause: cause.to_string() }),
        }
    }
}

/// The advice for a failed handshake.
fn advice(cause: &io::Error) -> &'static str {
    use CertificateError::{Expired, ExpiredContext, NotValidForName, NotValidForNameContext};
    match tls_error(cause) {
        Some(rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {
            "give the name in its certificate with --redis-tls-server-name NAME"
        }
        Some(rustls::Error::InvalidCertificate(Expired | ExpiredContext { .. })) => "renew the certificate of Redis",
        Some(rustls::Error::InvalidCertificate(_)) => "name its CA with --redis-tls-ca FILE",
        Some(rustls::Error::AlertReceived(_)) => CLIENT_ADVICE,
        _ => "if that port has no TLS, begin the address with redis://",
    }
}

fn trust(access: &RedisAccess) -> Result<Trust, Error> {
    let system = || certificates(Path::new(SYSTEM_CAS));
    let advise = |error| Error::Security(format!("{error}; name the CA of Redis with --redis-tls-ca FILE"));
    Ok(match &access.redis_tls_ca {
        _ if access.redis_tls_insecure => Trust::Anyone,
        Some(path) if path.is_dir() => Trust::Own(certificates_in(path)?),
        Some(path) => Trust::Own(certificates(path)?),
        None => Trust::System(system().map_err(advise)?),
    })
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    Ok(CertificateDer::pem_slice_iter(&read_certificates(file)?).map_while(Result::ok).collect())
}

/// Reads the certificates of all files in a directory, and skips the other files.
fn certificates_in(directory: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let files = directory.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let files = files.map_err(|error| Error::Security(cannot_read(directory, &error).to_string()))?;
    Ok(files.iter().filter_map(|file| certificates(&file.path()).ok()).flatten().collect())
}

/// Reads the client's certificate and key. They are compared here, because rustls refuses X.509 version 1.
fn identity(certificate: &Path, key: &Path, provider: &CryptoProvider) -> Result<SingleCertAndKey, Error> {
    let chain = certificates(certificate)?;
    let wrong = |cause: &str| Error::Security(format!("{} {cause}; check --redis-tls-key", key.display()));
    let private = PrivateKeyDer::from_pem_slice(&read(key)?).map_err(|_| wrong("holds no unencrypted key as PEM"))?;
    let private = provider.key_provider.load_private_key(private).map_err(|_| wrong("holds an unsupported key"))?;
    if private.public_key().is_some_and(|own| chain.first().and_then(|first| public_key(first).ok()) != Some(own)) {
        return Err(wrong(&format!("is not the key of {}", certificate.display())));
    }
    Ok(CertifiedKey::new(chain, private).into())
}
