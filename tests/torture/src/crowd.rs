//! `Crowd`: misbehaving clients that stay idle, never finish their request line, or never read responses. One
//! background thread drives all clients over TCP.
//!
//! Invariants:
//! - All clients are connected before a measurement begins.
//! - A disconnected client reconnects at once, so that the load stays constant.
//! - The clients take turns, so that their requests do not arrive in bursts.
//! - Dropping the crowd disconnects all clients.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The interval between steps. One thread drives all clients, a few in each step. Driving all clients at once would
/// starve the well-behaved clients of CPU time for milliseconds.
const STEP: Duration = Duration::from_millis(5);
/// A non-reading client sends once in this many steps (every 100 ms).
const NON_READER_STEPS: usize = 20;
/// A slow client sends one byte in this many steps (every second).
const SLOW_STEPS: usize = 200;
/// The timeout for a connection or a response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The key of the large value that clients request and do not read.
pub const LARGE_KEY: &str = "large";
/// How many gets of the large value a client sends right after connecting.
const LARGE_GETS: usize = 64;
/// After its initial gets, a non-reading client sends this many small requests for each get of the large value.
const SMALL_REQUESTS: usize = 200;

/// The number of clients of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Crowd {
    /// Clients that send one request and nothing more.
    pub idle: usize,
    /// Clients that send a request one byte at a time and never finish it.
    pub slow: usize,
    /// Clients that send requests as fast as the server accepts them, and never read the responses.
    pub non_reading: usize,
}

/// How many clients the server has disconnected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Closed {
    /// Disconnected slow clients.
    pub slow: u64,
    /// Disconnected clients that never read.
    pub non_reading: u64,
}

/// A connected crowd.
#[derive(Debug)]
pub struct Gathered {
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<io::Result<Closed>>>,
}

impl Crowd {
    /// Connects the crowd to a server; returns when all clients are connected.
    ///
    /// # Errors
    /// If a client can't connect.
    pub fn gather(self, addr: SocketAddr) -> io::Result<Gathered> {
        let is_over = Arc::new(AtomicBool::new(false));
        let (stop, (sender, complete)) = (Arc::clone(&is_over), channel());
        let thread = std::thread::spawn(move || {
            let idle = (0..self.idle).map(|_| connect_idle(addr)).collect::<io::Result<Vec<_>>>()?;
            let mut slow = (0..self.slow).map(|_| connect_slow(addr)).collect::<io::Result<Vec<_>>>()?;
            let mut non_reading =
                (0..self.non_reading).map(|_| NonReader::connect(addr)).collect::<io::Result<Vec<_>>>()?;
            // The send fails if the caller has stopped waiting.
            let _ = sender.send(());
            let mut closed = Closed::default();
            let (mut step, mut next) = (0, Instant::now());
            while !stop.load(Ordering::Relaxed) {
                // Use absolute deadlines, so that one late step does not delay all later steps. Otherwise, the load
                // would be lower on a busy machine.
                next += STEP;
                std::thread::sleep(next.saturating_duration_since(Instant::now()));
                step += 1;
                for client in slow.iter_mut().skip(step % SLOW_STEPS).step_by(SLOW_STEPS) {
                    if is_closed_for(client, b"x") {
                        closed.slow += 1;
                        *client = connect_slow(addr)?;
                    }
                }
                for client in non_reading.iter_mut().skip(step % NON_READER_STEPS).step_by(NON_READER_STEPS) {
                    if client.is_closed() {
                        closed.non_reading += 1;
                        *client = NonReader::connect(addr)?;
                    }
                }
            }
            drop(idle);
            Ok(closed)
        });
        let gathered = Gathered { is_over, thread: Some(thread) };
        gathered.wait(&complete)
    }
}

impl Gathered {
    fn wait(mut self, complete: &Receiver<()>) -> io::Result<Self> {
        match complete.recv() {
            Ok(()) => Ok(self),
            Err(_) => Err(self
                .join()
                .err()
                .unwrap_or_else(|| io::Error::other("the crowd's thread exited before all clients were connected"))),
        }
    }

    /// Disconnects the crowd; returns how many clients the server had disconnected.
    ///
    /// # Errors
    /// If a client could not reconnect.
    pub fn disperse(mut self) -> io::Result<Closed> {
        self.join()
    }

    fn join(&mut self) -> io::Result<Closed> {
        self.is_over.store(true, Ordering::Relaxed);
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(closed)) => closed,
            Some(Err(_)) => Err(io::Error::other("the thread of the crowd panicked")),
            None => Ok(Closed::default()),
        }
    }
}

impl Drop for Gathered {
    fn drop(&mut self) {
        let _ = self.join();
    }
}

fn connect(addr: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&addr, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn connect_idle(addr: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = connect(addr)?;
    stream.write_all(b"{\"ping\":{}}\n")?;
    let mut response = [0; 64];
    let count = stream.read(&mut response)?;
    if !response[..count].starts_with(b"{\"ok\"") {
        return Err(io::Error::other(format!(
            "the response to a ping is {:?}",
            String::from_utf8_lossy(&response[..count])
        )));
    }
    Ok(stream)
}

fn connect_slow(addr: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = connect(addr)?;
    stream.write_all(b"{\"get\":{\"key\":\"")?;
    stream.set_nonblocking(true)?;
    Ok(stream)
}

/// A client that sends requests and never reads.
struct NonReader {
    stream: TcpStream,
    /// The encoded requests that the client sends over and over.
    requests: Vec<u8>,
    /// The offset in `requests` of the next byte to send.
    sent: usize,
}

impl NonReader {
    fn connect(addr: SocketAddr) -> io::Result<Self> {
        let mut stream = connect(addr)?;
        stream.write_all(large_get().repeat(LARGE_GETS).as_bytes())?;
        stream.set_nonblocking(true)?;
        let requests = large_get() + &"{\"ping\":{}}\n{\"get\":{\"key\":\"nobody\"}}\n".repeat(SMALL_REQUESTS / 2);
        Ok(Self { stream, requests: requests.into_bytes(), sent: 0 })
    }

    /// Sends as many bytes as the server accepts, up to the length of `requests`. Returns whether the server has closed
    /// the connection.
    fn is_closed(&mut self) -> bool {
        let mut left = self.requests.len();
        while left > 0 {
            match self.stream.write(&self.requests[self.sent..]) {
                Ok(count) => {
                    left = left.saturating_sub(count);
                    self.sent = (self.sent + count) % self.requests.len();
                }
                // A full buffer does not mean that the connection is closed.
                Err(error) => return error.kind() != io::ErrorKind::WouldBlock,
            }
        }
        false
    }
}

fn large_get() -> String {
    format!("{{\"get\":{{\"key\":\"{LARGE_KEY}\"}}}}\n")
}

/// Sends more bytes; returns whether the server has closed the connection. A full buffer does not count as closed.
fn is_closed_for(stream: &mut TcpStream, bytes: &[u8]) -> bool {
    matches!(stream.write(bytes), Err(error) if error.kind() != io::ErrorKind::WouldBlock)
}
