//! Gives a member access to the machine that it runs on: the async runtime, TCP, random numbers and threads for
//! blocking disk I/O. (The Raft state machine is in `state.rs`.)
//!
//! Unit tests replace this module with `simulation/platform.rs`, so that a seed determines the order of all events.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use kvs_engine::log::FramedLog;
use kvs_engine::{KvStore, KvsEngine as _, Result};
use tokio::net::{TcpListener, TcpStream};

pub(crate) type Runtime = openraft::impls::TokioRuntime;
pub(crate) type Stream = TcpStream;

/// A random number from 1 to 2^53 - 1. Every JSON parser represents numbers in this range exactly.
pub(crate) fn random() -> u64 {
    (RandomState::new().hash_one(0) >> 11).max(1)
}

/// Runs blocking disk I/O on another thread, so that it does not delay heartbeats.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Runs `work` on another thread, like [`blocking`], but does not wait for it to finish.
pub(crate) fn in_background(work: impl FnOnce() + Send + 'static) {
    let _ = std::thread::Builder::new().name("kvs-raft-remove".to_owned()).spawn(work);
}

/// Calls `durable` when all entries of the log are on the disk.
pub(crate) fn sync_log(log: &FramedLog, durable: impl FnOnce(Result<u64>) + Send + 'static) -> Result<()> {
    log.when_durable(log.last_sequence(), durable)
}

/// Starts writing the applied entries to the files of the store.
pub(crate) fn write_store(store: &KvStore) {
    store.kick();
}

/// Blocks until everything in the store is on the disk.
pub(crate) fn sync_store(store: &KvStore) -> Result<()> {
    store.flush()
}

/// Connects to another member. The connection breaks if a packet is not acknowledged within `time_limit`.
pub(crate) async fn connect(address: &str, time_limit: Option<Duration>) -> io::Result<Stream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    socket2::SockRef::from(&stream).set_tcp_user_timeout(time_limit)?;
    Ok(stream)
}

/// Accepts the connections of other members.
pub(crate) struct Listener(TcpListener);

impl Listener {
    /// Listens on `address`. If `address` has a host name instead of an IP address, listens on all IPv4 interfaces,
    /// because the name may not resolve yet.
    pub(crate) async fn bind(address: &str) -> io::Result<Self> {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or_default();
        let own = address.parse().unwrap_or_else(|_| SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
        TcpListener::bind(own).await.map(Self)
    }

    pub(crate) async fn accept(&mut self) -> io::Result<Stream> {
        let (stream, _) = self.0.accept().await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}
