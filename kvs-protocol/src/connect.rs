//! Opens a client connection over plain TCP or TLS, and authenticates it with a token. Reads the PEM files that the
//! caller names.
//!
//! Invariants: with TLS, a server is accepted only if its certificate has the expected name and is one of the caller's
//! certificates or signed by one, and the token is sent only after that check. Without TLS, the token is sent
//! unencrypted. A token is never printed.

mod verifier;

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use verifier::Verifier;

use crate::client::{Client, ClientError};
use crate::request::Token;
use crate::text_file;

/// How to connect to a server. The default is plain TCP without authentication.
#[derive(Debug, Clone, Default)]
pub struct ConnectOptions {
    /// The TLS settings; `None` means plain TCP.
    pub tls: Option<ClientTls>,
    /// The token that the client sends before its first request.
    pub token: Option<Token>,
}

/// A client's TLS settings: the CAs that it trusts, and optionally a client certificate.
#[derive(Debug, Clone)]
pub struct ClientTls {
    config: Arc<ClientConfig>,
    /// The name that the server's certificate must have, if it differs from the host name.
    server_name: Option<ServerName<'static>>,
}

/// Why the TLS files can't be used. Errors never quote any part of a private key.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read.
    #[error("cannot read {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file does not contain the expected certificate or key as PEM.
    #[error("{what} is missing from the file, or is not in PEM format")]
    NoPem {
        /// The expected content.
        what: &'static str,
    },
    /// Certificate and key don't match, or TLS does not support their type.
    #[error("certificate and key can't be used: {0}")]
    Unusable(#[from] rustls::Error),
    /// The server name is not a valid DNS name or IP address.
    #[error("'{0}' is not a valid server name; use a DNS name or an IP address")]
    Name(String),
}

impl ClientTls {
    /// Reads the CA certificates, and optionally the client's certificate and key, from PEM files.
    ///
    /// # Errors
    /// Can return any [`TlsError`].
    pub fn from_files(ca_certificates: &Path, identity: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        let read = |path: &Path| std::fs::read(path).map_err(|source| TlsError::File { path: path.to_owned(), source });
        let ca_certificates = read(ca_certificates)?;
        match identity {
            None => Self::from_pem(&ca_certificates, None),
            Some((certificate, key)) => Self::from_pem(&ca_certificates, Some((&read(certificate)?, &read(key)?))),
        }
    }

    /// Like [`from_files`](Self::from_files), with the contents of the files.
    ///
    /// # Errors
    /// Can return any [`TlsError`] except `File`.
    pub fn from_pem(ca_certificates: &[u8], identity: Option<(&[u8], &[u8])>) -> Result<Self, TlsError> {
        let provider = Arc::new(crate::crypto::provider());
        let verifier = Verifier::new(certificates("the CA certificate", ca_certificates)?, Arc::clone(&provider))?;
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let key = PrivateKeyDer::from_pem_slice(&text_file::decode(key))
                    .map_err(|_| TlsError::NoPem { what: "the client's private key" })?;
                builder.with_client_auth_cert(certificates("the client's certificate", certificate)?, key)?
            }
        };
        Ok(Self { config: Arc::new(config), server_name: None })
    }

    /// Expects this name in the server's certificate instead of the host name, for example for a forwarded port.
    ///
    /// # Errors
    /// [`TlsError::Name`].
    pub fn with_server_name(self, name: &str) -> Result<Self, TlsError> {
        Ok(Self { server_name: Some(server_name(name)?), ..self })
    }
}

fn certificates(what: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text_file::decode(pem)).collect();
    found.ok().filter(|found| !found.is_empty()).ok_or(TlsError::NoPem { what })
}

fn server_name(host: &str) -> Result<ServerName<'static>, TlsError> {
    ServerName::try_from(host.to_owned()).map_err(|_| TlsError::Name(host.to_owned()))
}

impl ConnectOptions {
    /// Connects by TCP, performs the TLS handshake and authenticates, according to the options. Has no timeout.
    ///
    /// # Errors
    /// Can return any [`ClientError`]; a refused token is `Refused`.
    pub async fn connect(&self, host: &str, port: u16) -> Result<Client<Stream<TcpStream>>, ClientError> {
        let stream = TcpStream::connect((host, port)).await?;
        // Disable Nagle's algorithm, because requests are small and the caller waits for each response. Ignore an
        // error: if the socket is broken, its next use fails too.
        let _ = stream.set_nodelay(true);
        self.over(stream, host).await
    }

    /// Like [`connect`](Self::connect), over a stream that is already connected to this host.
    ///
    /// # Errors
    /// As [`connect`](Self::connect).
    pub async fn over<S>(&self, stream: S, host: &str) -> Result<Client<Stream<S>>, ClientError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut client = Client::new(self.secure(stream, host).await?);
        if let Some(token) = &self.token {
            client.authenticate(token.clone()).await?;
        }
        Ok(client)
    }

    /// Performs only the TLS handshake, for callers that send their own requests.
    ///
    /// # Errors
    /// Returns the I/O error of the connection. A failed handshake has the kind [`io::ErrorKind::InvalidData`].
    pub async fn secure<S>(&self, stream: S, host: &str) -> io::Result<Stream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let Some(tls) = &self.tls else { return Ok(Stream::Plain(stream)) };
        let name = match &tls.server_name {
            Some(name) => name.clone(),
            None => server_name(host).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?,
        };
        let stream = TlsConnector::from(Arc::clone(&tls.config)).connect(name, stream).await?;
        Ok(Stream::Tls(Box::new(stream)))
    }
}

/// A connection with or without TLS.
#[derive(Debug)]
pub enum Stream<S> {
    /// Plain TCP, or another stream of the caller.
    Plain(S),
    /// TLS over the caller's stream.
    Tls(Box<TlsStream<S>>),
}

/// Forwards a method call to the plain or TLS stream.
macro_rules! each {
    ($self:expr, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            Self::Plain($stream) => $call,
            Self::Tls($stream) => $call,
        }
    };
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Stream<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, space: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        each!(self, stream => Pin::new(stream).poll_read(context, space))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Stream<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        each!(self, stream => Pin::new(stream).poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        each!(self, stream => Pin::new(stream).poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        each!(self, stream => Pin::new(stream).poll_shutdown(context))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_hides_the_token_and_tls_errors_name_the_bad_file() {
        let options = ConnectOptions { tls: None, token: Some(Token::new("canary")) };
        assert!(!format!("{options:?}").contains("canary"));
        let error = ClientTls::from_pem(b"no certificate", None).err().unwrap().to_string();
        assert!(error.contains("the CA certificate"), "{error}");
        let error = ClientTls::from_files(Path::new("/missing/ca.pem"), None).err().unwrap().to_string();
        assert!(error.contains("/missing/ca.pem"), "{error}");
    }
}
