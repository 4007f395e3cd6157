//! Gives a member access to the machine that it runs on: the async runtime, TCP, random numbers and threads for
//! blocking disk I/O. (The Raft state machine is in `state.rs`.)
//!
//! Unit tests replace this module with `simulation/platform.rs`, so that a seed determines the order of all events.

mod runtime;

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

pub(crate) use kvs_engine::deadline::within;
use kvs_engine::log::FramedLog;
use kvs_engine::{KvStore, KvsEngine as _, Result};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

pub(crate) use runtime::Runtime;

pub(crate) type Stream = TcpStream;
/// The IP addresses of a member.
pub(crate) type Endpoint = Vec<SocketAddr>;

/// The time between two TCP keepalive packets on an idle connection.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// A connection breaks if the other machine does not acknowledge a packet for this long.
const TCP_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of connections of other members that wait to be accepted.
const BACKLOG: u32 = 128;

/// A random number from 1 to 2^53 - 1. Every JSON parser represents numbers in this range exactly.
pub(crate) fn random() -> u64 {
    (kvs_engine::random_id() >> 11).max(1)
}

/// Runs blocking disk I/O on another thread, so that it does not delay heartbeats.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Like [`blocking`], for work that reads from the disk, and does not fsync.
pub(crate) use blocking as read_disk;

/// Runs a long computation on another thread, so that it does not delay heartbeats.
pub(crate) async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let job = || {
        let result = work();
        kvs_memory::ACCOUNT.end_job();
        result
    };
    tokio::task::spawn_blocking(job).await.expect("the computation does not panic")
}

/// Returns a function that measures the time since this call, within a computation.
pub(crate) fn stopwatch() -> impl Fn() -> Duration {
    let began = std::time::Instant::now();
    move || began.elapsed()
}

/// Runs `work` on another thread, like [`blocking`], but does not wait for it to finish.
pub(crate) fn in_background(work: impl FnOnce() + Send + 'static) {
    let _ = std::thread::Builder::new().name("kvs-raft-remove".to_owned()).spawn(work);
}

/// Runs a task on a new thread, with a runtime of its own.
pub(crate) fn spawn_apart(work: impl Future<Output = ()> + Send + 'static) {
    let started = tokio::runtime::Builder::new_current_thread().enable_all().build().and_then(|runtime| {
        std::thread::Builder::new().name("kvs-raft-probe".to_owned()).spawn(move || runtime.block_on(work))
    });
    started.expect("a member can't work without its threads");
}

/// Calls `durable` when all entries of the log are on the disk.
pub(crate) fn sync_log(log: &FramedLog, durable: impl FnOnce(Result<u64>) + Send + 'static) -> Result<()> {
    log.when_durable(log.last_sequence(), durable)
}

/// Whether the current thread may queue requests. Only the simulation excludes threads.
pub(crate) fn may_queue() -> bool {
    true
}

/// Blocks until everything in the store is on the disk.
pub(crate) fn sync_store(store: &KvStore) -> Result<()> {
    store.flush()
}

/// Looks up the IP addresses of a host and a port.
pub(crate) async fn resolve(address: String) -> io::Result<Endpoint> {
    Ok(tokio::net::lookup_host(address).await?.collect())
}

/// Connects to another member.
pub(crate) async fn connect(endpoint: &Endpoint) -> io::Result<Stream> {
    let stream = configured(TcpStream::connect(&endpoint[..]).await?)?;
    // Discard unsent requests when the connection is dropped. They must not arrive after those of a later connection.
    SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
    Ok(stream)
}

fn configured(stream: TcpStream) -> io::Result<Stream> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(&stream);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    socket.set_tcp_user_timeout(Some(TCP_TIMEOUT))?;
    Ok(stream)
}

/// Accepts the connections of other members.
pub(crate) struct Listener(TcpListener);

impl Listener {
    /// Listens on `address`. If `address` has a host name other than `localhost`, listens on all IPv4 and IPv6
    /// interfaces, because the name may not resolve yet.
    pub(crate) async fn bind(address: &str) -> io::Result<Self> {
        let (host, port) = address.rsplit_once(':').unwrap_or_default();
        let port: u16 = port.parse().unwrap_or_default();
        let listener = match address.parse::<SocketAddr>() {
            Ok(own) => TcpListener::bind(own).await,
            Err(_) if host.eq_ignore_ascii_case("localhost") => TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await,
            Err(_) => match TcpSocket::new_v6() {
                Ok(socket) => {
                    SockRef::from(&socket).set_only_v6(false)?;
                    socket.set_reuseaddr(true)?;
                    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
                    socket.listen(BACKLOG)
                }
                // The kernel has no IPv6.
                Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
            },
        };
        listener.map(Self)
    }

    pub(crate) async fn accept(&mut self) -> io::Result<Stream> {
        configured(self.0.accept().await?.0)
    }
}
