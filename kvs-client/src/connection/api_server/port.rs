//! Wraps the forwarded port of a pod as a stream. If forwarding fails, the stream returns the API server's error.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The data stream of a forwarded port, together with the channel on which the API server reports forwarding errors.
pub(super) struct ForwardedPort<S> {
    stream: S,
    /// Resolves to the error if forwarding fails, and to `None` if the error channel closes without one.
    failure: Fuse<BoxFuture<'static, Option<String>>>,
    /// The forwarding error, once it has arrived. Every later read and write returns this error.
    cause: Option<String>,
}

impl<S> ForwardedPort<S> {
    pub(super) fn new(stream: S, failure: BoxFuture<'static, Option<String>>) -> Self {
        Self { stream, failure: failure.fuse(), cause: None }
    }

    /// Returns the forwarding error if there is one, and otherwise returns `outcome`.
    fn checked<T>(&mut self, context: &mut Context<'_>, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if let Poll::Ready(Some(cause)) = self.failure.poll_unpin(context) {
            self.cause = Some(cause.trim().to_owned());
        }
        self.cause.as_ref().map_or(outcome, |cause| Poll::Ready(Err(io::Error::other(cause.clone()))))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ForwardedPort<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, space: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = space.filled().len();
        let outcome = Pin::new(&mut self.stream).poll_read(context, space);
        // If the read returned bytes, deliver them now. A later call reports the failure.
        if space.filled().len() > before { outcome } else { self.checked(context, outcome) }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ForwardedPort<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.checked(context, outcome)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_flush(context);
        self.checked(context, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn a_failed_port_returns_buffered_bytes_and_then_its_error() {
        let (ours, mut theirs) = tokio::io::duplex(1024);
        theirs.write_all(b"last bytes").await.unwrap();
        let mut port = ForwardedPort::new(ours, Box::pin(async { Some("the pod is gone".to_owned()) }));
        let mut bytes = [0; 10];
        port.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"last bytes");
        for _ in 0..2 {
            assert_eq!(port.read(&mut bytes).await.unwrap_err().to_string(), "the pod is gone");
        }
        assert!(port.write_all(b"a").await.is_err());
    }
}
