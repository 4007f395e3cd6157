//! `Fixture` connects one client to a real store, whose time and commits the test controls.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_commands::Scripts;
use kvs_commands::limits::DEFAULT_SCRIPT_TIME;
use kvs_engine::limits::ProgramLimits;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{
    Backend, Clock, Completion, DiskRead, Draft, KeyIterator, KvStore, KvsEngine, Operation, Options, Program, Run,
    Source as _, Work,
};
use kvs_testing::{Double, Doubled};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::OwnedMutexGuard;
use tokio::time::{sleep, timeout};

use crate::access::Credentials;
use crate::connection::tests::pipelined_gets::encode;
use crate::connection::tests::pipelined_sets::Gate;
use crate::connection::tests::{CountingEngine, Server, connection_of, server_running};
use crate::limits::Limits;

/// The time at which each test begins, in milliseconds.
pub(super) const NOW: u64 = 1_000_000;
/// One value of this size fits into a turn and into the memory of a reply, and two do not.
pub(super) const LONG_BYTES: usize = 100_000;
const DEADLINE: Duration = Duration::from_secs(30);

/// A store that counts the requests of jobs.
#[derive(Clone)]
pub(super) struct ObservedStore {
    pub(super) store: KvStore,
    /// Decides which records are cold.
    pub(super) cold: CountingEngine,
    pub(super) is_confirmed: Arc<AtomicBool>,
    read_delay: Duration,
    jobs: Arc<AtomicU64>,
    /// The requests of jobs, and the attempts to do without.
    calls: Arc<AtomicU64>,
    after_read: Arc<Mutex<Box<dyn Fn() + Send>>>,
}

impl ObservedStore {
    fn count_job(&self) {
        self.jobs.fetch_add(1, Ordering::SeqCst);
        self.calls.fetch_add(1, Ordering::SeqCst);
    }
}

impl Double for ObservedStore {
    fn inner(&self) -> &dyn Backend {
        &self.store
    }

    fn submit(&self, operation: Operation, completion: Completion) {
        self.count_job();
        self.store.submit(operation, completion);
    }

    fn enqueue_program(&self, program: Box<dyn Program>, completion: Completion) {
        self.count_job();
        self.store.begin(Run::now(Work::Program(program), completion));
        self.store.kick();
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.store.show_values(keys, show);
    }

    fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let holds = self.store.read_confirmed(keys, &mut |draft| {
            if self.read_delay.is_zero() {
                return read(draft);
            }
            let mut source = |key: &[u8], wants_value| {
                std::thread::sleep(self.read_delay);
                draft.read(key, wants_value)
            };
            read(&mut Draft::new(&mut source, kvs_engine::Limits::default(), NOW));
        });
        self.after_read.lock().unwrap()();
        holds
    }

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        confirmed(self.is_confirmed.load(Ordering::SeqCst));
    }

    fn disk_read_for(&self, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        self.cold.disk_read_for(keys)
    }

    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        self.cold.rehearse(request)
    }
}

#[derive(Clone, Default)]
pub(super) struct Setup {
    pub(super) storage: Arc<MemoryStorage>,
    pub(super) is_replicated: bool,
    /// How long a read without a round takes for each record.
    pub(super) read_delay: Duration,
    pub(super) slow_request: Option<Duration>,
}

pub(super) struct Fixture {
    pub(super) server: Server,
    pub(super) engine: ObservedStore,
    pub(super) clock: Clock,
    client: DuplexStream,
    gate: Arc<Gate>,
    setup: Setup,
}

impl Fixture {
    /// A store with the string `k`, the hash `h` and the list `l`.
    pub(super) async fn new() -> Self {
        Self::with(Setup::default()).await
    }

    pub(super) async fn with(setup: Setup) -> Self {
        let mut fixture = Self::open(setup, None);
        assert_eq!(fixture.ask("SET k v,HSET h f 1,RPUSH l a").await, "+OK :1 :1 ");
        fixture.take_jobs();
        fixture
    }

    /// A new server and a new connection, with the same data.
    pub(super) fn restart(self) -> Self {
        self.engine.store.close().unwrap();
        Self::open(self.setup, None)
    }

    /// Like [`restart`](Self::restart).
    pub(super) fn with_credentials(self, credentials: Credentials) -> Self {
        self.engine.store.close().unwrap();
        Self::open(self.setup, Some(credentials))
    }

    fn open(setup: Setup, credentials: Option<Credentials>) -> Self {
        let gate = Arc::new(Gate::default());
        let clock = Clock::new(|| NOW);
        let observer = Arc::clone(&gate) as _;
        let options = Options { observer, clock: clock.clone(), segment_bytes: 512 * 1024, ..Options::default() };
        let engine = ObservedStore {
            store: KvStore::open_storage(Arc::clone(&setup.storage) as _, options).unwrap(),
            cold: CountingEngine::default(),
            is_confirmed: Arc::default(),
            read_delay: setup.read_delay,
            jobs: Arc::default(),
            calls: Arc::default(),
            after_read: Arc::new(Mutex::new(Box::new(|| {}))),
        };

        let mut limits = Limits::for_values(1024 * 1024);
        limits.slow_request = setup.slow_request.unwrap_or(limits.slow_request);
        let program_limits = ProgramLimits { result_bytes: LONG_BYTES * 3 / 2, ..ProgramLimits::default() };
        let scripts = Scripts::with_limits(DEFAULT_SCRIPT_TIME, program_limits);
        let server = server_running(Doubled(engine.clone()), limits, credentials, scripts, setup.is_replicated);

        let (client, stream) = tokio::io::duplex(1024 * 1024);
        tokio::spawn(connection_of(&server, stream).serve());
        Self { server, engine, clock, client, gate, setup }
    }

    /// No write becomes durable until the result is dropped.
    pub(super) async fn close_gate(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.gate.0).lock_owned().await
    }

    /// Calls `hook` after each attempt to run a command without a round.
    pub(super) fn after_each_read(&self, hook: impl Fn() + Send + 'static) {
        *self.engine.after_read.lock().unwrap() = Box::new(hook);
    }

    /// The number of requests that jobs have passed to the engine since the last call.
    pub(super) fn take_jobs(&self) -> u64 {
        self.engine.jobs.swap(0, Ordering::SeqCst)
    }

    pub(super) async fn send(&mut self, input: &str) {
        self.client.write_all(input.as_bytes()).await.unwrap();
    }

    /// Sends input, and waits until the connection has called the engine.
    pub(super) async fn send_to_engine(&mut self, input: &str) {
        let calls = self.engine.calls.load(Ordering::SeqCst);
        self.send(input).await;
        let is_called = async {
            while self.engine.calls.load(Ordering::SeqCst) == calls {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(DEADLINE, is_called).await.unwrap();
    }

    /// The replies to commands that are separated by commas.
    pub(super) async fn ask(&mut self, commands: &str) -> String {
        self.ask_in(encode, commands).await
    }

    pub(super) async fn ask_in(&mut self, encoding: fn(&str) -> String, commands: &str) -> String {
        self.send(&encoding(commands)).await;
        self.replies().await
    }

    /// The replies to all earlier commands.
    pub(super) async fn replies(&mut self) -> String {
        self.send(&encode("ECHO end")).await;
        self.read_until("$3\r\nend\r\n").await
    }

    /// The output before `end`, with a space for each line end.
    pub(super) async fn read_until(&mut self, end: &str) -> String {
        let mut output = Vec::new();
        while !output.ends_with(end.as_bytes()) {
            let read = timeout(DEADLINE, self.client.read_buf(&mut output)).await;
            assert!(matches!(read, Ok(Ok(1..))), "the output ends after {:.200}", String::from_utf8_lossy(&output));
        }
        String::from_utf8_lossy(&output[..output.len() - end.len()]).replace("\r\n", " ")
    }

    pub(super) async fn stays_silent(&mut self) -> bool {
        timeout(Duration::from_millis(20), self.client.read_u8()).await.is_err()
    }
}
