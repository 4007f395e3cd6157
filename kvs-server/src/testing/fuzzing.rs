//! Runs a connection without a socket for the fuzz targets in `tests/fuzz`. The module is built only with `--cfg
//! fuzzing`.

#![expect(clippy::missing_panics_doc, reason = "a fuzz target reports a failed check by a panic")]

use std::sync::{Arc, LazyLock};
use std::time::Instant;

use kvs_engine::{KvsEngine as _, MemoryEngine, Scan};
use kvs_protocol::group_view::GroupView;
use kvs_protocol::names::{EngineName, PoolStrategy, SyncMode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Runtime;

use crate::access::{Access, Credentials, Session};
use crate::connection::Connection;
use crate::connection::client::Client;
use crate::connection::transport::Transport;
use crate::handler::Handler;
use crate::handler::server_info::ServerInfo;
use crate::limits::Limits;
use crate::metrics::{Labels, Metrics};
use crate::pool::{ChosenPool, PoolOptions};
use crate::shared::Shared;

/// Maximum size of a value, in bytes. It is small, so that short fuzz inputs can exceed it.
const MAX_VALUE_BYTES: usize = 256;
/// The token that the `Guard::Token` server accepts. The fuzzer's dictionary contains this token.
const TOKEN: &str = "known-token";
/// Size of the buffer between client and server, in bytes.
const PIPE_BYTES: usize = 4096;

/// The kind of server to test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guard {
    /// Needs no authentication, and runs requests on the thread of the connection.
    Open,
    /// Needs a token, and runs requests on another thread.
    Token,
}

/// A server without a port.
struct Bench {
    runtime: Runtime,
    engine: MemoryEngine,
    shared: Arc<Shared>,
    access: Arc<Access>,
}

static OPEN: LazyLock<Bench> = LazyLock::new(|| Bench::new(PoolStrategy::Inline, None));
static GUARDED: LazyLock<Bench> = LazyLock::new(|| {
    let file = format!("tokens: [{{name: fuzzer, role: write, token: {TOKEN}}}]");
    Bench::new(PoolStrategy::SharedQueue, Some(Credentials::parse(&file).expect("the file is well formed")))
});

impl Bench {
    fn new(pool: PoolStrategy, credentials: Option<Credentials>) -> Self {
        let engine = MemoryEngine::new();
        let labels = Labels { engine: EngineName::Kvs, pool, sync: SyncMode::Always };
        let metrics = Arc::new(Metrics::new(labels, 1));
        let limits = Limits::for_values(MAX_VALUE_BYTES);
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
        let handler = Handler::new(Arc::new(engine.clone()), server_info, Arc::default(), Arc::default(), false)
            .expect("the system can start threads");
        let pool = ChosenPool::open(pool, PoolOptions::new(1)).expect("one thread is within the limits");
        let shared = Shared::new(handler, pool, limits, metrics, Arc::default());
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("the system can start a runtime");
        let access = Access::new(credentials, Arc::clone(&shared.metrics), runtime.handle().clone());
        Self { runtime, engine, shared, access }
    }
}

/// Sends `bytes` to a server with an empty store, in pieces of `piece_bytes`. Returns all output until the server
/// closes the connection.
#[must_use]
pub fn converse(guard: Guard, bytes: &[u8], piece_bytes: usize) -> Vec<u8> {
    let bench = match guard {
        Guard::Open => &OPEN,
        Guard::Token => &GUARDED,
    };
    let Bench { runtime, engine, shared, access } = &**bench;
    remove_all_keys(engine);
    runtime.block_on(async {
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        let context = Client::new(0, Arc::clone(shared), Session::new(Arc::clone(access), None));
        let connection = Connection::new(Transport::new(server, |_| None), context, shared.new_responses());
        let serving = tokio::spawn(connection.serve());
        let (mut reader, mut writer) = tokio::io::split(client);
        let sending = async {
            for piece in bytes.chunks(piece_bytes.max(1)) {
                // The server may already have closed the connection.
                if writer.write_all(piece).await.is_err() {
                    break;
                }
            }
            let _ = writer.shutdown().await;
        };
        let mut output = Vec::new();
        let (_, read) = tokio::join!(sending, reader.read_to_end(&mut output));
        read.expect("a pipe in memory does not fail");
        drop((reader, writer));
        let ending = serving.await.expect("a connection does not panic");
        tracing::trace!(?ending, "a connection ended");
        output
    })
}

fn remove_all_keys(engine: &MemoryEngine) {
    let scan = Scan { values: false, ..Scan::default() };
    loop {
        let page = engine.scan(&scan).expect("memory can be read");
        if page.entries.is_empty() {
            return;
        }
        page.entries.into_iter().for_each(|entry| engine.remove(entry.key).expect("the key exists"));
    }
}
