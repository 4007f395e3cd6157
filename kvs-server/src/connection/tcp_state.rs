//! Asks the kernel what a connection has not yet read, and what its client has not yet received.

use std::mem::MaybeUninit;
use std::os::fd::AsFd as _;

use futures::FutureExt as _;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Whether the client has closed its side, even if the connection has not read that far.
pub(super) fn has_closed(socket: &TcpStream) -> bool {
    let readiness = tokio::task::unconstrained(socket.ready(Interest::READABLE)).now_or_never();
    let is_reported = matches!(readiness, Some(Ok(it)) if it.is_read_closed());
    let peeked = socket2::SockRef::from(socket).peek(&mut [MaybeUninit::uninit()]);
    is_reported || peeked.map_or_else(|error| error.kind() != std::io::ErrorKind::WouldBlock, |bytes| bytes == 0)
}

/// Whether the connection was reset, or has timed out. A client's machine resets it if the client closes with unread
/// input. The answer holds only until this side has shut down. The socket's error would not do, because a read clears it.
pub(super) fn is_broken(socket: &TcpStream) -> bool {
    socket.peer_addr().is_err()
}

/// The input that has arrived, but was not read.
pub(super) fn unread_bytes(socket: &TcpStream) -> u64 {
    rustix::io::ioctl_fionread(socket).unwrap_or(0)
}

/// The output that was written, but that the client's machine has not acknowledged.
pub(super) fn unacknowledged_bytes(socket: &TcpStream) -> u64 {
    kvs_protocol::send_queue::unacknowledged_bytes(socket.as_fd())
}
