//! `Socket`: one non-blocking connection, with its unsent requests and incomplete responses.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use crate::wire::{Reply, Wire};

/// A request that was sent or will be sent next.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingRequest {
    /// When the request was due, in nanoseconds since the start.
    pub(crate) due_ns: u64,
    pub(crate) is_get: bool,
}

/// One connection.
#[derive(Debug)]
pub(crate) struct Socket {
    pub(crate) stream: TcpStream,
    /// Requests without a response, in order.
    pub(crate) pending: VecDeque<PendingRequest>,
    pub(crate) output: Vec<u8>,
    /// The number of bytes of `output` that are already sent.
    sent: usize,
    /// The beginning of an incomplete response.
    partial_response: Vec<u8>,
    /// Whether epoll watches the socket for writability.
    pub(crate) waits_to_send: bool,
    pub(crate) is_closed: bool,
}

impl Socket {
    pub(crate) fn connect(addr: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(addr)?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        Ok(Self {
            stream,
            pending: VecDeque::new(),
            output: Vec::new(),
            sent: 0,
            partial_response: Vec::new(),
            waits_to_send: false,
            is_closed: false,
        })
    }

    /// Sends as much as the kernel accepts. Returns whether everything is sent.
    pub(crate) fn send(&mut self) -> bool {
        while self.sent < self.output.len() && !self.is_closed {
            match self.stream.write(&self.output[self.sent..]) {
                Ok(0) => self.is_closed = true,
                Ok(count) => self.sent += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return false,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => self.is_closed = true,
            }
        }
        self.output.clear();
        self.sent = 0;
        true
    }

    /// Reads into a buffer that all sockets share, and passes each response with its request to `on_response`.
    pub(crate) fn receive(
        &mut self,
        wire: Wire,
        buffer: &mut [u8],
        mut on_response: impl FnMut(PendingRequest, Reply, &[u8]),
    ) -> io::Result<()> {
        let kept = self.partial_response.len();
        if kept >= buffer.len() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a response is longer than the buffer"));
        }
        buffer[..kept].copy_from_slice(&self.partial_response);
        let count = match self.stream.read(&mut buffer[kept..]) {
            Ok(0) => {
                self.is_closed = true;
                return Ok(());
            }
            Ok(count) => count,
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                return Ok(());
            }
            Err(_) => {
                self.is_closed = true;
                return Ok(());
            }
        };
        let mut input = &buffer[..kept + count];
        while let Some((reply, bytes)) = wire.decode_response(input)? {
            let request = self.pending.pop_front();
            let request =
                request.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a response without a request"))?;
            on_response(request, reply, &input[..bytes]);
            input = &input[bytes..];
        }
        self.partial_response.clear();
        self.partial_response.extend_from_slice(input);
        Ok(())
    }
}
