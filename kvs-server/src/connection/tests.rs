//! Provides the helpers for tests of a connection: a stream in memory instead of a socket, and an engine that counts
//! operations.

mod deadlines;
mod idle;
mod memory;
mod metrics;
mod order;
mod pipelined_gets;
mod pipelined_sets;
mod reads;
mod turns;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kvs_commands::Scripts;
use kvs_engine::backup::Backup;
use kvs_engine::storage::Storage;
use kvs_engine::{Backend, Completion, DiskRead, Draft, Error, KeyIterator, KvsEngine, MemoryEngine, Operation, Scan};
use kvs_protocol::group_view::GroupView;
use kvs_protocol::limits::BACKUP_PART_BYTES;
use kvs_protocol::names::{EngineName, PoolStrategy, SyncMode};
use kvs_testing::Double;
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::client::Client;
use super::transport::Transport;
use crate::access::{Access, Credentials, Session};
use crate::handler::Handler;
use crate::handler::server_info::ServerInfo;
use crate::limits::Limits;
use crate::metrics::{Labels, Metrics};
use crate::pool::{ChosenPool, PoolOptions};
use crate::shared::Shared;

/// Size of the test backup, in bytes. This is twice as much as the server buffers for a client that does not read.
const BACKUP_BYTES: usize = 16 * BACKUP_PART_BYTES;

/// An engine that counts the gets and scans that are submitted to it.
#[derive(Clone, Default)]
struct CountingEngine {
    memory: MemoryEngine,
    reads: Arc<AtomicU64>,
    scans: Arc<AtomicU64>,
    /// The duration of each call of `show_values`.
    show_delay: Duration,
    /// The duration of each get and scan.
    read_delay: Duration,
    /// The delay before a `set` is completed, and before a backup begins. Other requests are not delayed.
    sync_delay: Duration,
    /// How long the engine takes to commit and complete the enqueued writes. If it is zero, writes are completed at
    /// once and not enqueued.
    commit_delay: Duration,
    /// Writes that are enqueued and not committed.
    enqueued: Arc<Mutex<Vec<(Operation, Completion)>>>,
    /// The key `cold`, and endless pages of the key `paged`, are on a disk whose reads wait for this lock.
    disk: Arc<tokio::sync::Mutex<()>>,
}

struct LockedDisk(Arc<tokio::sync::Mutex<()>>);

impl DiskRead for LockedDisk {
    fn pages(&self) -> usize {
        1
    }

    fn begin(&self) {}

    fn wait(&self) {
        drop(self.0.blocking_lock());
    }
}

impl Double for CountingEngine {
    fn inner(&self) -> &dyn Backend {
        &self.memory
    }

    fn submit(&self, operation: Operation, completion: Completion) {
        if operation.is_read() {
            self.reads.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(self.read_delay);
        }
        if operation.keys().contains(&&b"lost"[..]) {
            return completion.complete(Err(Error::OutcomeUnknown));
        }
        if matches!(operation, Operation::Set { .. }) && !self.sync_delay.is_zero() {
            let (memory, sync_delay) = (self.memory.clone(), self.sync_delay);
            std::thread::spawn(move || {
                std::thread::sleep(sync_delay);
                memory.submit(operation, completion);
            });
            return;
        }
        self.memory.submit(operation, completion);
    }

    fn enqueue_operation(&self, operation: Operation, completion: Completion) {
        if self.commit_delay.is_zero() {
            return self.submit(operation, completion);
        }
        self.enqueued.lock().unwrap().push((operation, completion));
    }

    fn kick(&self) {
        std::thread::sleep(self.commit_delay);
        let enqueued = std::mem::take(&mut *self.enqueued.lock().unwrap());
        enqueued.into_iter().for_each(|(operation, completion)| self.submit(operation, completion));
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        std::thread::sleep(self.show_delay);
        self.memory.show_values(keys, show);
    }

    fn disk_read_for(&self, mut keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        let disk = Arc::clone(&self.disk);
        (&mut keys).any(|key| *key == *b"cold").then(|| Box::new(LockedDisk(disk)) as _)
    }

    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        let mut is_paged = false;
        let mut read = |key: &[u8], _| {
            is_paged |= key == b"paged";
            Ok(None::<kvs_engine::Held>)
        };
        request(&mut Draft::new(&mut read, kvs_engine::Limits::default(), 0));
        is_paged.then(|| Box::new(LockedDisk(Arc::clone(&self.disk))) as _)
    }

    fn before_scan(&self, _database: Option<u8>, _scan: &Scan) {
        self.scans.fetch_add(1, Ordering::Relaxed);
        std::thread::sleep(self.read_delay);
    }

    fn backup_into(&self, target: &dyn Storage, _also: &[&str]) -> kvs_engine::Result<Backup> {
        std::thread::sleep(self.sync_delay);
        let bytes = vec![b'v'; BACKUP_BYTES];
        let written = target.create("00000001.log").and_then(|file| file.write_at(&bytes, 0));
        written.map(|_| Backup::default()).map_err(|error| Error::io("writing a backup", error))
    }
}

/// The shared state of all connections of a server, and its access rules.
type Server = (Arc<Shared>, Arc<Access>);

pub(crate) fn server_with(limits: Limits, credentials: Option<Credentials>) -> Server {
    server_of(MemoryEngine::new(), limits, credentials)
}

fn server_of(engine: impl Backend, limits: Limits, credentials: Option<Credentials>) -> Server {
    server_running(engine, limits, credentials, Scripts::default(), false)
}

fn server_running(
    engine: impl Backend,
    limits: Limits,
    credentials: Option<Credentials>,
    scripts: Scripts,
    is_replicated: bool,
) -> Server {
    let labels = Labels { engine: EngineName::Kvs, pool: PoolStrategy::Inline, sync: SyncMode::Always };
    let metrics = Arc::new(Metrics::new(labels, 1));
    let server_info = ServerInfo {
        data_dir: Default::default(),
        metrics: Arc::clone(&metrics),
        started: Instant::now(),
        threads: 1,
        store_id: Box::new(|| None),
        group_view: Box::new(GroupView::of_single_server),
        replication: Box::new(|| None),
        read_log: None,
        has_missing_files: Box::new(|| false),
        shards: None,
        allows_flush: true,
        is_durable: true,
        events: Arc::default(),
    };
    let access = Access::new(credentials, Arc::clone(&metrics), tokio::runtime::Handle::current());
    let handler =
        Handler::new(Arc::new(engine), server_info, Arc::new(scripts), Arc::default(), is_replicated).unwrap();
    let pool = ChosenPool::open(PoolStrategy::Inline, PoolOptions::new(1)).unwrap();
    let shared = Shared::new(handler, pool, limits, metrics, Arc::default());
    (shared, access)
}

fn connection_of<S: AsyncRead + AsyncWrite + Unpin>((shared, access): &Server, stream: S) -> Connection<S> {
    let client = Client::new(0, Arc::clone(shared), Session::new(Arc::clone(access), None));
    Connection::new(Transport::new(stream, |_| None), client, shared.new_responses())
}
