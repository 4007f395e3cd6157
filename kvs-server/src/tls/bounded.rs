//! Defines `SecureStream`, which limits how many bytes rustls may read from a socket without producing plaintext.
//! Rustls buffers each incomplete message, and a client may never send the rest. Limiting the number of concurrent
//! handshakes would not be enough, because a client can also send an incomplete message after its handshake.
//!
//! Invariant: TLS uses a bounded amount of memory per connection. Clients that follow the protocol never reach the read
//! limit.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::{ServerConfig, ServerConnection};
use tokio::io::{AsyncBufRead as _, AsyncRead, AsyncReadExt as _, AsyncWrite, Join, ReadBuf, Take};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::limits::{TLS_BUFFER_BYTES, TLS_UNREAD_BYTES};

/// A TLS connection after its handshake. If the read limit is reached, TLS sees the end of the input and fails.
pub(crate) struct SecureStream(TlsStream<Join<Take<OwnedReadHalf>, OwnedWriteHalf>>);

impl SecureStream {
    /// Performs the handshake with a client.
    pub(super) async fn accept(socket: TcpStream, config: Arc<ServerConfig>) -> io::Result<Self> {
        let (reader, writer) = socket.into_split();
        let socket = tokio::io::join(reader.take(TLS_UNREAD_BYTES as u64), writer);
        let limit_output = |session: &mut ServerConnection| session.set_buffer_limit(Some(TLS_BUFFER_BYTES));
        let mut stream = match TlsAcceptor::from(config).accept_with(socket, limit_output).into_fallible().await {
            Ok(stream) => Self(stream),
            Err((_, socket)) if socket.reader().limit() == 0 => {
                let message = format!("it sent {TLS_UNREAD_BYTES} bytes of TLS without a complete message");
                return Err(io::Error::other(message));
            }
            Err((error, _)) => return Err(error),
        };
        stream.reset_limit();
        Ok(stream)
    }

    /// The underlying TCP socket.
    pub(crate) fn socket(&self) -> &TcpStream {
        self.0.get_ref().0.writer().as_ref()
    }

    /// The DNS names and URIs of the client's certificate, if it sent one. Excludes the common name, which CAs do not
    /// verify.
    pub(crate) fn certificate_names(&self) -> Option<Vec<String>> {
        let certificate = self.0.get_ref().1.peer_certificates()?.first()?;
        let Ok(certificate) = webpki::EndEntityCert::try_from(certificate) else { return Some(Vec::new()) };
        Some(certificate.valid_dns_names().chain(certificate.valid_uri_names()).map(str::to_owned).collect())
    }

    fn reset_limit(&mut self) {
        self.0.get_mut().0.reader_mut().set_limit(TLS_UNREAD_BYTES as u64);
    }
}

impl AsyncRead for SecureStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, space: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let filled = space.filled().len();
        // Reads one TLS record at a time, so that the read limit is reset after each record. One call of the TLS
        // stream's own `poll_read` would read as many records as fit.
        while space.remaining() > 0 {
            let data = match Pin::new(&mut self.0).poll_fill_buf(context) {
                Poll::Ready(Ok(data)) if !data.is_empty() => data,
                // Return the data that was already read. The next call will report the end of the stream or the error.
                _ if space.filled().len() > filled => break,
                nothing => return nothing.map_ok(drop),
            };
            let count = data.len().min(space.remaining());
            space.put_slice(&data[..count]);
            Pin::new(&mut self.0).consume(count);
            self.reset_limit();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SecureStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
