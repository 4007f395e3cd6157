//! Limits how many bytes TLS may read from a socket without producing data. `Bounded` is the socket with this limit,
//! and `SecureStream` is the TLS stream over that socket. The limit is needed because TLS keeps an incomplete message
//! in memory, even after the handshake, and a client may never complete it.
//!
//! Invariant: the memory that a client can make TLS use is bounded. Clients that follow the protocol never reach the
//! limit.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncBufRead as _, AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use crate::limits::TLS_UNREAD_BYTES;

/// A socket with a read limit.
#[derive(Debug)]
pub(crate) struct Bounded<S> {
    stream: S,
    /// Bytes that may still be read. The read that exceeds the limit is still accepted: TLS reads 4 KiB at a time.
    left: usize,
}

impl<S> Bounded<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, left: TLS_UNREAD_BYTES }
    }

    /// Resets the limit, because TLS has produced data.
    fn reset_limit(&mut self) {
        self.left = TLS_UNREAD_BYTES;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Bounded<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, space: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.left == 0 {
            let message = format!("it sent {TLS_UNREAD_BYTES} bytes of TLS without a complete message");
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        let filled = space.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, space))?;
        self.left = self.left.saturating_sub(space.filled().len() - filled);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Bounded<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

/// A TLS connection after its handshake.
pub(crate) struct SecureStream(TlsStream<Bounded<TcpStream>>);

impl SecureStream {
    pub(super) fn new(mut stream: TlsStream<Bounded<TcpStream>>) -> Self {
        stream.get_mut().0.reset_limit();
        Self(stream)
    }

    /// The socket below TLS.
    pub(crate) fn socket(&self) -> &TcpStream {
        &self.0.get_ref().0.stream
    }
}

impl AsyncRead for SecureStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, space: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let filled = space.filled().len();
        // Reads one TLS record at a time, so that the limit is reset after each record. One call of the TLS stream's
        // own `poll_read` would read as many records as fit.
        while space.remaining() > 0 {
            let data = match Pin::new(&mut self.0).poll_fill_buf(context) {
                Poll::Ready(Ok(data)) if !data.is_empty() => data,
                // Returns the available data first. The next call returns the end of the stream or the error.
                _ if space.filled().len() > filled => break,
                nothing => return nothing.map_ok(drop),
            };
            let count = data.len().min(space.remaining());
            space.put_slice(&data[..count]);
            Pin::new(&mut self.0).consume(count);
            self.0.get_mut().0.reset_limit();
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
