//! Replaces `platform.rs` in unit tests, with one thread, a virtual clock and seeded random numbers. A test can kill and
//! pause processes, and partition the network.
//!
//! The stores are real, and have their own threads. A member always blocks until its store has finished an operation,
//! so those threads never affect the order of events.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, poll_fn};
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{AbortHandle, abortable};
use kvs_engine::log::FramedLog;
use kvs_engine::{KvStore, KvsEngine as _, Result};
use openraft::AsyncRuntime;
use openraft_rt_sim::SimRuntime;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, duplex, split};
use tokio::sync::mpsc;

pub(crate) type Stream = DuplexStream;

const BUFFER_BYTES: usize = 64 * 1024;

#[derive(Default)]
struct World {
    random: u64,
    /// The process of the running task.
    current: Option<Arc<Process>>,
    listeners: BTreeMap<String, mpsc::UnboundedSender<Stream>>,
    /// Pairs of addresses. Packets from the first address to the second address are dropped.
    cuts: BTreeSet<(String, String)>,
    has_panicked: bool,
}

thread_local! {
    static WORLD: RefCell<World> = RefCell::default();
}

/// Runs a test in a new simulated environment (`World`). Fails if a task panics.
pub(crate) fn simulate<T>(seed: u64, test: impl Future<Output = T>) -> T {
    WORLD.set(World { random: seed, ..World::default() });
    let result = SimRuntime::with_seed(seed).block_on(test);
    assert!(!WORLD.take().has_panicked, "seed {seed}: a task panicked");
    result
}

/// A simulated server process, which owns all tasks of one server.
#[derive(Default)]
pub(crate) struct Process {
    address: String,
    /// The directory with a copy of the store as of its last fsync.
    pub(crate) synced_store: PathBuf,
    /// The last sequence number of the log that was reported as durable.
    pub(crate) synced_sequence: AtomicU64,
    tasks: Mutex<Vec<AbortHandle>>,
    /// The wakers of the suspended tasks; `None` unless the process is paused.
    paused: Mutex<Option<Vec<Waker>>>,
}

impl Process {
    pub(crate) fn new(address: String, synced_store: PathBuf) -> Arc<Self> {
        Arc::new(Self { address, synced_store, ..Self::default() })
    }

    /// Runs work as a task of this process. The result is `None` if the process is killed first.
    pub(crate) fn run<F: Future>(self: &Arc<Self>, work: F) -> impl Future<Output = Option<F::Output>> + use<F> {
        let process = Arc::clone(self);
        let (work, handle) = abortable(async move {
            let mut work = pin!(work);
            poll_fn(|context| {
                if let Some(waiting) = &mut *process.paused.lock().unwrap() {
                    waiting.push(context.waker().clone());
                    return Poll::Pending;
                }
                WORLD.with_borrow_mut(|world| world.current = Some(Arc::clone(&process)));
                let polled = work.as_mut().poll(context);
                WORLD.with_borrow_mut(|world| world.current = None);
                polled
            })
            .await
        });
        self.tasks.lock().unwrap().push(handle);
        work.map(std::result::Result::ok)
    }

    pub(crate) fn kill(&self) {
        self.tasks.lock().unwrap().drain(..).for_each(|task| task.abort());
    }

    pub(crate) fn pause(&self) {
        self.paused.lock().unwrap().get_or_insert_default();
    }

    pub(crate) fn resume(&self) {
        self.paused.lock().unwrap().take().into_iter().flatten().for_each(Waker::wake);
    }
}

fn current() -> Option<Arc<Process>> {
    WORLD.with_borrow(|world| world.current.clone())
}

/// The simulated runtime, in which a new task belongs to the process that spawns it.
#[derive(Debug)]
pub(crate) struct Runtime(SimRuntime);

impl AsyncRuntime for Runtime {
    type JoinError = <SimRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: Send + 'static> = <SimRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <SimRuntime as AsyncRuntime>::Sleep;
    type Instant = <SimRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <SimRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + Send> = <SimRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <SimRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <SimRuntime as AsyncRuntime>::Mpsc;
    type Watch = <SimRuntime as AsyncRuntime>::Watch;
    type Oneshot = <SimRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <SimRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T: Future<Output: Send + 'static> + Send + 'static>(work: T) -> Self::JoinHandle<T::Output> {
        let work = current().unwrap_or_default().run(work);
        SimRuntime::spawn(async {
            match AssertUnwindSafe(work).catch_unwind().await {
                Ok(Some(result)) => return result,
                Ok(None) => {}
                Err(_) => WORLD.with_borrow_mut(|world| world.has_panicked = true),
            }
            pending().await
        })
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        SimRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        SimRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, work: F) -> Self::Timeout<R, F> {
        SimRuntime::timeout(duration, work)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: Self::Instant, work: F) -> Self::Timeout<R, F> {
        SimRuntime::timeout_at(deadline, work)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        SimRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SimRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(SimRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, work: F) -> T {
        self.0.block_on(work)
    }
}

/// The next random number, generated with SplitMix64.
pub(crate) fn random() -> u64 {
    WORLD.with_borrow_mut(|world| {
        world.random = world.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (world.random ^ (world.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11).max(1)
    })
}

/// Waits for a random time of up to `usual_us` microseconds. In 1 % of the calls, waits up to `100 * usual_us`.
async fn delay(usual_us: u64) {
    let max_us = if random().is_multiple_of(100) { 100 * usual_us } else { usual_us };
    SimRuntime::sleep(Duration::from_micros(1 + random() % max_us)).await;
}

pub(crate) async fn blocking<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    delay(2_000).await;
    work()
}

pub(crate) fn in_background(work: impl FnOnce()) {
    work();
}

pub(crate) fn sync_log(log: &FramedLog, durable: impl FnOnce(Result<u64>) + Send + 'static) -> Result<()> {
    log.flush()?;
    let (sequence, process) = (log.last_sequence(), current().unwrap_or_default());
    drop(Runtime::spawn(async move {
        delay(4_000).await;
        process.synced_sequence.fetch_max(sequence, Ordering::Relaxed);
        durable(Ok(sequence));
    }));
    Ok(())
}

pub(crate) fn write_store(store: &KvStore) {
    store.flush().unwrap();
}

pub(crate) fn sync_store(store: &KvStore) -> Result<()> {
    store.flush()?;
    let Some(process) = current().filter(|process| !process.address.is_empty()) else { return Ok(()) };
    let _ = std::fs::remove_dir_all(&process.synced_store);
    store.backup(&process.synced_store, &[]).map(drop)
}

/// Partitions the network: for each `(from, to)` in `pairs`, drops the packets from `from` to `to`. Heals all other
/// routes.
pub(crate) fn cut(pairs: BTreeSet<(String, String)>) {
    WORLD.with_borrow_mut(|world| world.cuts = pairs);
}

/// Simulates the delivery of one packet. While the route is partitioned, retries as TCP would, until `time_limit`
/// expires.
async fn wait_for_delivery(route: &(String, String), time_limit: Option<Duration>) -> io::Result<()> {
    let arrived = async {
        while WORLD.with_borrow(|world| world.cuts.contains(route)) {
            SimRuntime::sleep(Duration::from_millis(200)).await;
        }
    };
    SimRuntime::timeout(time_limit.unwrap_or(Duration::from_secs(900)), arrived).await.map_err(io::Error::other)?;
    delay(500).await;
    Ok(())
}

async fn relay(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    route: &(String, String),
    time_limit: Option<Duration>,
) -> io::Result<()> {
    let mut packet = vec![0; BUFFER_BYTES];
    loop {
        let length = from.read(&mut packet).await?;
        wait_for_delivery(route, time_limit).await?;
        if length == 0 {
            return Ok(());
        }
        to.write_all(&packet[..length]).await?;
    }
}

pub(crate) async fn connect(address: &str, time_limit: Option<Duration>) -> io::Result<Stream> {
    let own = current().unwrap().address.clone();
    let (there, back) = ((own.clone(), address.to_owned()), (address.to_owned(), own));
    wait_for_delivery(&there, None).await?;
    wait_for_delivery(&back, None).await?;
    let ((client, near), (far, server)) = (duplex(BUFFER_BYTES), duplex(BUFFER_BYTES));
    let is_accepted = WORLD.with_borrow(|world| world.listeners.get(address).is_some_and(|to| to.send(server).is_ok()));
    if !is_accepted {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    // This task belongs to no process, so it survives a kill. When one direction ends, the connection is reset.
    drop(SimRuntime::spawn(async move {
        let ((from_client, to_client), (from_server, to_server)) = (split(near), split(far));
        tokio::select! {
            biased;
            _ = relay(from_client, to_server, &there, time_limit) => {}
            _ = relay(from_server, to_client, &back, None) => {}
        }
    }));
    Ok(client)
}

pub(crate) struct Listener(mpsc::UnboundedReceiver<Stream>);

impl Listener {
    pub(crate) async fn bind(address: &str) -> io::Result<Self> {
        let (sender, receiver) = mpsc::unbounded_channel();
        WORLD.with_borrow_mut(|world| world.listeners.insert(address.to_owned(), sender));
        Ok(Self(receiver))
    }

    pub(crate) async fn accept(&mut self) -> io::Result<Stream> {
        self.0.recv().await.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}
