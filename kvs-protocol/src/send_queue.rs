//! Reads the size of a socket's send queue for the server, whose own crate forbids unsafe code.

use std::os::fd::{AsRawFd as _, BorrowedFd};

/// The bytes that were written to a TCP socket, but that its peer has not acknowledged; 0 if the kernel does not say.
#[must_use]
pub fn unacknowledged_bytes(socket: BorrowedFd<'_>) -> u64 {
    let mut bytes: libc::c_int = 0;
    #[expect(unsafe_code, reason = "no dependency wraps this call")]
    // SAFETY: the descriptor is open, and this request writes one `int` or nothing.
    unsafe {
        libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes);
    }
    bytes.unsigned_abs().into()
}
