//! Tests the server with misbehaving clients. Well-behaved clients are not affected, and memory use is bounded. Excess
//! requests are refused with a typed error instead of being delayed. The server recovers after running out of file
//! descriptors. Each test starts a `kvs-server` process. One test also creates a cgroup, which requires root.
//!
//! Invariants: well-behaved clients send the same load with and without the misbehaving clients. The kernel enforces
//! the memory limits. Durations are always printed, but checked only in the long versions, which run alone on the
//! machine.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kvs_load::{ControlGroup, Group, Load, Outcome, Pace, Watched, Wire};
use kvs_torture::crowd::{Closed, Crowd, LARGE_KEY};
use kvs_torture::{Server, is_full, machine, say};

/// The memory limit of the server's cgroup.
const GROUP_BYTES: u64 = 512 * 1024 * 1024;
/// The limit for the server's resident memory during the test.
const RESIDENT_BYTES: u64 = 256 * 1024 * 1024;
/// The largest allowed ratio `p99 latency with the crowd / p99 latency without it`.
const MAX_SLOWDOWN: f64 = 2.0;
/// Number of keys that well-behaved clients use.
const KEYS: u64 = 10_000;
/// The overload, as a multiple of the server's capacity.
const OVERLOAD: f64 = 4.0;
/// The fraction of its peak throughput that the server must sustain under overload.
const GOODPUT: f64 = 0.9;
/// The server's `--limits-in-flight-bytes` in the short version, where clients have fewer pending requests. The normal
/// load stays below this limit; the overload exceeds it.
const SHORT_IN_FLIGHT: &str = "8388608";
/// How long `accept` keeps failing: long enough for the server's backoff to reach its maximum.
const FAILS_FOR: Duration = Duration::from_secs(2);
/// How soon a server must work again after file descriptors are available.
const RECOVERS_WITHIN: Duration = Duration::from_secs(1);

/// How long to wait for an expected event. Includes a margin for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

const PING: &str = "{\"ping\":{}}";
const PONG: &str = "{\"ok\":\"pong\"}\n";

/// Runs one test at a time, because each measures durations.
fn alone() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    machine::raise_descriptor_limit().unwrap();
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The server binary. The long versions check durations, so they use the release build.
fn program() -> PathBuf {
    let built = Path::new(env!("CARGO_BIN_EXE_workload"));
    let directory = built.parent().unwrap();
    if is_full() { directory.with_file_name("production").join("kvs-server") } else { directory.join("kvs-server") }
}

/// Waits until a process is nearly idle, after it has handled the first requests of its clients.
fn settle(watched: Watched) {
    const POLL_INTERVAL: Duration = Duration::from_millis(200);
    let deadline = Instant::now() + TIMEOUT;
    let mut before = watched.cpu_time().unwrap();
    loop {
        std::thread::sleep(POLL_INTERVAL);
        let now = watched.cpu_time().unwrap();
        if now - before <= POLL_INTERVAL / 10 {
            return;
        }
        assert!(Instant::now() < deadline, "the server is never idle, although there are no requests");
        before = now;
    }
}

/// A client that sends one line and waits for the response.
struct Client {
    stream: TcpStream,
    reader: BufReader<TcpStream>,
}

impl Client {
    fn connect(addr: SocketAddr) -> std::io::Result<Self> {
        let stream = TcpStream::connect(addr)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(Self { reader: BufReader::new(stream.try_clone()?), stream })
    }

    fn ask(&mut self, line: &str) -> std::io::Result<String> {
        writeln!(self.stream, "{line}")?;
        let mut response = String::new();
        self.reader.read_line(&mut response)?;
        Ok(response)
    }
}

/// Stores the values that the clients request.
fn fill(addr: SocketAddr) {
    let every_key = Group { once_from: Some(0), ..Group::sets(16, 16, KEYS) };
    let outcome = Load::new(addr, Wire::JsonLines, Duration::from_secs(60), vec![every_key]).run().unwrap().remove(0);
    assert_eq!((outcome.done, outcome.trouble()), (KEYS, None));
    let large = "x".repeat(200_000);
    let response =
        Client::connect(addr).unwrap().ask(&format!("{{\"set\":{{\"key\":\"{LARGE_KEY}\",\"value\":\"{large}\"}}}}"));
    assert_eq!(response.unwrap(), "{\"ok\":null}\n");
}

/// Runs well-behaved clients and returns their results. Each client sends about ten requests a second; 20% are sets.
fn well_behaved(addr: SocketAddr, clients: usize, time: Duration) -> Outcome {
    let pace = Pace::PerSecond(10.0 * clients as f64);
    // Keep few requests pending, because pending requests compete for memory with the unread large responses.
    let group = Group { set_percent: 20, ..Group::gets(clients, 4, KEYS) }.at(pace);
    let outcome = Load::new(addr, Wire::JsonLines, time, vec![group]).run().unwrap().remove(0);
    assert_eq!(outcome.trouble(), None);
    assert_eq!(outcome.missing, 0);
    outcome
}

/// Sets a flag when it is dropped, even after a panic.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs `work`. Returns its result and the peak resident memory of the process, sampled every 20 ms.
fn with_peak_memory<T>(watched: Watched, work: impl FnOnce() -> T) -> (T, u64) {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watcher = scope.spawn(|| {
            let mut highest = 0;
            while !is_over.load(Ordering::Relaxed) {
                highest = highest.max(watched.resident_bytes().unwrap_or(0));
                std::thread::sleep(Duration::from_millis(20));
            }
            highest
        });
        let over = SetOnDrop(&is_over);
        let done = work();
        drop(over);
        (done, watcher.join().unwrap())
    })
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn misbehaving_clients_do_not_slow_down_other_clients() {
    let _turn = alone();
    // The speed of the disk varies over time, so each round measures both with and without the crowd.
    let (crowd, clients, rounds, seconds) = if is_full() {
        (Crowd { idle: 9_000, slow: 500, non_reading: 200 }, 200, 5, 12)
    } else {
        (Crowd { idle: 900, slow: 50, non_reading: 10 }, 20, 1, 3)
    };
    let time = Duration::from_secs(seconds);
    let here = tempfile::tempdir().unwrap();
    let group = ControlGroup::new("kvs-torture-floods", Some(GROUP_BYTES)).unwrap();
    let limits = format!("echo 0 >{}", group.procs_file().display());
    let mut server = Server::start(&program(), here.path(), &limits, &["--log-level", "info"]).unwrap();
    fill(server.addr);
    let watched = server.watched();
    // Both measurements use the same load and the same monitoring, and include the CPU usage of the server.
    let measure = || {
        let before = watched.cpu_time().unwrap();
        let outcome = well_behaved(server.addr, clients, time);
        (outcome, (watched.cpu_time().unwrap() - before).as_secs_f64() / time.as_secs_f64())
    };
    let (mut slower, mut closed, mut highest) = (Vec::new(), Closed::default(), 0);
    for _ in 0..rounds {
        settle(watched);
        let ((unloaded, used_before), _) = with_peak_memory(watched, measure);
        let ((attacked, used_during, of_round), highest_of_round) = with_peak_memory(watched, || {
            let gathered = crowd.gather(server.addr).unwrap();
            settle(watched);
            let (attacked, used_during) = measure();
            (attacked, used_during, gathered.disperse().unwrap())
        });
        let (before_us, during_us) = (unloaded.latency_us(0.99), attacked.latency_us(0.99));
        say(&format!(
            "p99 of {clients} well-behaved clients {before_us:.0} us without a crowd, {during_us:.0} us with it; p50 {:.0} and {:.0} us; \
             the load itself was late by {:.0} and {:.0} us at its p99; {used_before:.2} and {used_during:.2} CPU cores used",
            unloaded.latency_us(0.5),
            attacked.latency_us(0.5),
            unloaded.sent_late_us(0.99),
            attacked.sent_late_us(0.99),
        ));
        slower.push(during_us / before_us);
        highest = highest.max(highest_of_round);
        closed.slow += of_round.slow;
        closed.non_reading += of_round.non_reading;
    }
    assert!(!server.has_ended().unwrap(), "the server exited: {}", server.log());
    slower.sort_by(f64::total_cmp);
    let median = slower[slower.len() / 2];
    say(&format!(
        "{} idle, {} slow and {} non-reading clients ({} and {} closed by the server): p99 of well-behaved ones {median:.2}x, from {:.2}x to \
         {:.2}x; {} MiB resident at most, {} MiB charged to the group, {} killed",
        crowd.idle,
        crowd.slow,
        crowd.non_reading,
        closed.slow,
        closed.non_reading,
        slower[0],
        slower[slower.len() - 1],
        highest >> 20,
        group.highest_bytes().unwrap_or(0) >> 20,
        group.kills().unwrap(),
    ));
    assert!(highest <= RESIDENT_BYTES, "{highest} bytes resident");
    assert_eq!(group.kills().unwrap(), 0, "the kernel killed the server for exceeding its memory limit");
    if is_full() {
        assert!(median <= MAX_SLOWDOWN, "p99 rose {median:.2}x, but at most {MAX_SLOWDOWN}x is allowed");
        // The server's timeouts are 10 s, so they expire in every round. The server disconnects every slow client. It
        // also disconnects each non-reading client whose large responses fit into memory. The other non-reading clients
        // get error responses until their socket buffers are full.
        assert!(closed.slow >= 500 && closed.non_reading >= 50, "{closed:?}: misbehaving clients must be disconnected");
    }
    drop(server);
}

#[test]
fn overload_is_refused_without_losing_throughput() {
    let _turn = alone();
    let (seconds, depth) = if is_full() { (20, 4_096) } else { (2, 256) };
    let time = Duration::from_secs(seconds);
    let here = tempfile::tempdir().unwrap();
    // Run the server on the first core and the load on the last one, so that only the request rate causes the overload.
    let limits =
        if std::thread::available_parallelism().unwrap().get() > 1 { "taskset -p -c 0 $$ >/dev/null" } else { "" };
    let few_bytes: &[&str] = if is_full() { &[] } else { &["--limits-in-flight-bytes", SHORT_IN_FLIGHT] };
    let server = Server::start(&program(), here.path(), limits, few_bytes).unwrap();
    fill(server.addr);
    std::thread::scope(|scope| {
        let measured = scope.spawn(|| {
            machine::keep_to_last_core().unwrap();
            let load = |group| Load::new(server.addr, Wire::JsonLines, time, vec![group]).run().unwrap().remove(0);
            // Measure the peak throughput without overload: the better result of a moderate and a deep pipeline.
            let peaks = [8, 32].map(|depth| load(Group::sets(200, depth, KEYS)));
            peaks.iter().for_each(|peak| assert_eq!(peak.trouble(), None));
            let peak = peaks.iter().map(Outcome::rate).fold(0.0, f64::max);
            let pace = Pace::PerSecond(OVERLOAD * peak);
            let overloaded = load(Group::sets(200, depth, KEYS).at(pace));
            (peak, overloaded)
        });
        let (peak, overloaded) = measured.join().unwrap();
        // Compare the requests that were due with those that were sent. An overloaded server reads more slowly, so
        // connections reach their limit of pending requests and can't send the rest.
        let answered = overloaded.done + overloaded.late + overloaded.busy + overloaded.errors;
        let sent = answered + overloaded.unanswered;
        let times = |count: u64| count as f64 / overloaded.seconds / peak;
        let (due, sent) = (times(sent + overloaded.unsent), times(sent));
        say(&format!(
            "peak {peak:.0} sets/s; when {due:.1} times as many were due and {sent:.1} times as many sent: {:.0} done/s \
             ({:.0} %), {:.0} refused as busy/s, {} other errors; p99 of those done {:.0} ms; {} MiB resident",
            overloaded.rate(),
            overloaded.rate() / peak * 100.0,
            overloaded.busy as f64 / overloaded.seconds,
            overloaded.errors,
            overloaded.latency_us(0.99) / 1e3,
            server.watched().resident_bytes().unwrap() >> 20,
        ));
        assert_eq!((overloaded.errors, overloaded.closed), (0, 0));
        assert!(overloaded.done + overloaded.late > 0, "no request succeeded under overload");
        // Only the long version makes the following checks. In a short run, the clients may be short of CPU time and
        // reach their limit of pending requests before they overload the server.
        if is_full() {
            assert!(
                overloaded.rate() >= peak * GOODPUT,
                "the server completed only {:.0} of {peak:.0} requests/s",
                overloaded.rate()
            );
            assert!(overloaded.busy > 0, "excess requests must be refused, not queued");
        }
    });
    // After the overload, the server must work normally.
    let after = well_behaved(server.addr, 10, Duration::from_secs(3));
    assert!(after.done > 0);
}

#[test]
fn server_recovers_after_running_out_of_descriptors() {
    const KEPT_WAITING: usize = 20;
    let _turn = alone();
    let (limit, clients, times) = if is_full() { (1_024, 2_000, 10) } else { (128, 300, 2) };
    let here = tempfile::tempdir().unwrap();
    let mut server = Server::start(&program(), here.path(), &format!("ulimit -n {limit}"), &[]).unwrap();
    let mut old = Client::connect(server.addr).unwrap();
    let mut ping_old = || assert_eq!(old.ask(PING).unwrap(), PONG, "existing connections still work");
    ping_old();
    settle(server.watched());
    let (mut after_failures, mut after_clients) = (Duration::ZERO, Duration::ZERO);
    for _ in 0..times {
        // No file descriptor is left, so accepting connections fails.
        server.allow_descriptors(server.descriptors().unwrap(), limit).unwrap();
        let open = server.descriptors().unwrap();
        let waiting: Vec<_> = (0..KEPT_WAITING).map(|_| Client::connect(server.addr).unwrap()).collect();
        // Let `accept` fail repeatedly until the backoff reaches its maximum. The server logs only the first failure.
        std::thread::sleep(FAILS_FOR);
        let deadline = Instant::now() + TIMEOUT;
        while !server.log().contains("cannot accept a connection") {
            assert!(Instant::now() < deadline, "accept never failed: {}", server.log());
            std::thread::sleep(Duration::from_millis(20));
        }
        assert!(server.descriptors().unwrap() < open + KEPT_WAITING as u64, "the server accepted all connections");
        ping_old();
        let free = Instant::now();
        server.allow_descriptors(limit, limit).unwrap();
        for mut client in waiting {
            assert_eq!(client.ask(PING).unwrap(), PONG);
        }
        after_failures = after_failures.max(free.elapsed());
    }
    for _ in 0..times {
        // Connect more clients than the server's file descriptor limit allows. The excess clients must wait, and the
        // engine must keep the file descriptors that it needs.
        let held: Vec<TcpStream> = (0..clients).map(|_| TcpStream::connect(server.addr).unwrap()).collect();
        ping_old();
        let free = Instant::now();
        drop(held);
        assert_eq!(Client::connect(server.addr).and_then(|mut client| client.ask(PING)).unwrap(), PONG);
        after_clients = after_clients.max(free.elapsed());
    }
    assert!(!server.has_ended().unwrap(), "the server exited: {}", server.log());
    say(&format!(
        "{times} times out of descriptors: {KEPT_WAITING} clients were served {} ms after some were freed; \
         {times} times {clients} clients where {limit} are allowed: a new one was served {} ms after they disconnected",
        after_failures.as_millis(),
        after_clients.as_millis()
    ));
    let is_soon = after_failures.max(after_clients) <= RECOVERS_WITHIN;
    assert!(is_soon || !is_full(), "recovered only after {after_failures:?}, {after_clients:?}");
}
