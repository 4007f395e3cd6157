//! Reads, writes and closes the byte stream of a connection. The stream is a socket, a TLS stream, or a memory buffer
//! in tests.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;

use crate::close_reason::CloseReason;
use crate::limits::{LINGER_BYTES, LINGER_DEADLINE};

/// Size of the buffer for input that is discarded, in bytes.
pub(super) const DISCARD_BYTES: usize = 16 * 1024;

/// The byte stream of one client.
pub(crate) struct Transport<S> {
    stream: S,
    socket: fn(&S) -> Option<&TcpStream>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Transport<S> {
    /// Wraps `stream`. The function `socket` returns the underlying TCP socket, or `None` for an in-memory stream.
    pub(crate) fn new(stream: S, socket: fn(&S) -> Option<&TcpStream>) -> Self {
        Self { stream, socket }
    }

    pub(super) fn socket(&self) -> Option<&TcpStream> {
        (self.socket)(&self.stream)
    }

    /// Writes a part of `bytes` and returns the number of bytes written. If `bytes` is empty, flushes the stream
    /// instead, because TLS may still buffer earlier data. Even a successful flush returns `Poll::Pending`.
    pub(super) fn poll_write(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if bytes.is_empty() {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            return Poll::Pending;
        }
        Poll::Ready(match ready!(Pin::new(&mut self.stream).poll_write(context, bytes))? {
            0 => Err(io::ErrorKind::WriteZero.into()),
            count => Ok(count),
        })
    }

    /// Reads into `space` and returns the number of bytes, which is zero at the end of the input.
    pub(super) fn poll_read(&mut self, context: &mut Context<'_>, space: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut space = ReadBuf::new(space);
        Pin::new(&mut self.stream).poll_read(context, &mut space).map_ok(|()| space.filled().len())
    }

    /// Closes the stream so that the client receives the last response. Discards further input for up to
    /// `LINGER_DEADLINE`. Closing a socket with unread input would reset the connection, and the client would lose the
    /// response.
    pub(super) async fn close(&mut self, reason: CloseReason, write_deadline: Duration) {
        // A TLS shutdown writes a final record, and can block if the client does not read. It therefore needs a
        // timeout.
        let shutdown = tokio::time::timeout(write_deadline, self.stream.shutdown()).await;
        if !matches!(shutdown, Ok(Ok(()))) || reason == CloseReason::Client {
            return;
        }
        let discard = async {
            // The buffer is on the heap. An array would be part of the connection's future, and would take memory in
            // every open connection.
            let mut discarded = vec![0; DISCARD_BYTES];
            let mut total = 0;
            while total < LINGER_BYTES
                && let Ok(count @ 1..) = self.stream.read(&mut discarded).await
            {
                total += count;
            }
        };
        let _ = tokio::time::timeout(LINGER_DEADLINE, discard).await;
    }
}
