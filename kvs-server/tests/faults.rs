//! The behaviour of the server when the engine or a job fails, tested with engines that fail on purpose.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend, Completion, Error, KvStore, KvsEngine, MemoryEngine, Operation, Options, Outcome};
use kvs_protocol::ErrorCode;
use kvs_protocol::config::ServerConfig;
use kvs_protocol::names::PoolStrategy;
use kvs_server::ServerError;
use kvs_server::limits::{FATAL_DRAIN_DEADLINE, MAX_PIPELINE_REQUESTS};
use kvs_testing::{BeforeEach, Double, Doubled, Hooked};
use support::document::assert_documented;
use support::{Embedded, Wire, code_of, http_get, say, until};

type Held = Vec<(Operation, Completion)>;

/// A memory engine with switchable faults.
#[derive(Clone, Default)]
struct Switched {
    memory: MemoryEngine,
    poisoned: Arc<AtomicBool>,
    /// While this is `Some`, sets are held here instead of being completed.
    held: Arc<Mutex<Option<Held>>>,
    /// If this is `Some`, enqueued operations stay here until the server requests a commit.
    uncommitted: Option<Arc<Mutex<Held>>>,
}

impl Switched {
    fn holding() -> Self {
        Self { held: Arc::new(Mutex::new(Some(Vec::new()))), ..Self::default() }
    }

    fn held(&self) -> usize {
        self.held.lock().unwrap().as_ref().map_or(0, Vec::len)
    }

    /// Completes all held operations in reverse order, and stops holding new ones.
    fn release_backwards(&self) {
        let held = self.held.lock().unwrap().take().unwrap();
        for (operation, completion) in held.into_iter().rev() {
            self.memory.submit(operation, completion);
        }
    }

    fn poison() -> Error {
        Error::Poisoned { reason: "a test pulled the disk".into() }
    }
}

impl Double for Switched {
    fn inner(&self) -> &dyn Backend {
        &self.memory
    }

    fn submit(&self, operation: Operation, completion: Completion) {
        let is_set = matches!(operation, Operation::Set { .. });
        if let Operation::Set { key, .. } = &operation {
            assert!(key != b"panic", "a panic on purpose");
            if key == b"poison" {
                self.poisoned.store(true, Ordering::SeqCst);
            }
        }
        if self.poisoned.load(Ordering::SeqCst) && is_set {
            return completion.complete(Err(Self::poison()));
        }
        if is_set && let Some(held) = self.held.lock().unwrap().as_mut() {
            return held.push((operation, completion));
        }
        self.memory.submit(operation, completion);
    }

    fn enqueue_operation(&self, operation: Operation, completion: Completion) {
        match &self.uncommitted {
            Some(uncommitted) => uncommitted.lock().unwrap().push((operation, completion)),
            None => self.submit(operation, completion),
        }
    }

    fn kick(&self) {
        let Some(uncommitted) = &self.uncommitted else { return };
        let operations = std::mem::take(&mut *uncommitted.lock().unwrap());
        for (operation, completion) in operations {
            self.submit(operation, completion);
        }
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        assert!(key != b"panic", "a panic on purpose");
        self.memory.value_bytes_at_most(key)
    }

    fn fatal(&self) -> Option<Error> {
        self.poisoned.load(Ordering::SeqCst).then(Self::poison)
    }
}

#[test]
fn a_poisoned_engine_returns_an_error_and_stops_the_server() {
    for strategy in PoolStrategy::ALL {
        let server = Embedded::start(Doubled(Switched::default()), *strategy);
        let mut client = Wire::connect(server.addr);
        let _idle = Wire::connect(server.addr);
        let began = Instant::now();
        assert_documented(&client.ask(r#"{"set":{"key":"poison","value":"v"}}"#), ErrorCode::Poisoned);
        let error = server.wait().unwrap_err();
        let took = began.elapsed();
        assert!(matches!(error, ServerError::Engine(Error::Poisoned { .. })), "{strategy}: {error}");
        assert!(error.to_string().contains("a test pulled the disk"), "{error}");
        say(&format!("{strategy}: a poisoned server exited after {} ms (documented: 1 s)", took.as_millis()));
    }
}

#[test]
fn a_background_failure_of_the_engine_stops_the_server() {
    let engine = Switched::default();
    let server = Embedded::start(Doubled(engine.clone()), PoolStrategy::Inline);
    engine.poisoned.store(true, Ordering::SeqCst);
    assert!(matches!(server.wait(), Err(ServerError::Engine(Error::Poisoned { .. }))));
}

#[test]
fn a_panic_fails_only_its_own_request() {
    for strategy in PoolStrategy::ALL {
        let server = Embedded::start(Doubled(Switched::default()), *strategy);
        let mut client = Wire::connect(server.addr);
        client.send(
            "{\"set\":{\"key\":\"a\",\"value\":\"1\"}}\n{\"set\":{\"key\":\"panic\",\"value\":\"v\"},\"id\":2}\n\
             {\"get\":{\"key\":\"a\"}}\n",
        );
        assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy}");
        let line = client.line().unwrap();
        assert_documented(&line, ErrorCode::Internal);
        assert!(line.ends_with(",\"id\":2}"), "{strategy}: {line}");
        assert_eq!(client.line().unwrap(), r#"{"ok":"1"}"#, "{strategy}: the later request runs");
        // A panic before the request reaches the engine also fails only that request.
        assert_documented(&client.ask(r#"{"take":{"key":"panic"}}"#), ErrorCode::Internal);
        assert_eq!(client.ask(r#"{"take":{"key":"a"}}"#), r#"{"ok":"1"}"#, "{strategy}");
        // Poll the metric, because the pool may count the job only after the client has received the response.
        let panicked = format!("kvs_pool_jobs_total{{pool=\"{strategy}\",result=\"panicked\"}} 2");
        until("the panic is counted", || http_get(server.admin_addr, "/metrics").1.contains(&panicked).then_some(()));
        server.stop().unwrap();
    }
}

#[test]
fn a_panic_during_fsync_stops_the_server() {
    for strategy in PoolStrategy::ALL {
        let disk = MemoryStorage::new();
        let armed = Arc::new(AtomicBool::new(false));
        let storage = {
            let armed = Arc::clone(&armed);
            Hooked::new(&disk, move |call, file| {
                let hit = call == "sync" && file.ends_with(".log") && armed.load(Ordering::SeqCst);
                assert!(!hit, "a panic on purpose");
                Ok(())
            })
        };
        let store = KvStore::open_storage(storage, Options::default()).unwrap();
        let server = Embedded::start(store, *strategy);
        let mut client = Wire::connect(server.addr);
        assert_eq!(client.ask(r#"{"set":{"key":"before","value":"kept"}}"#), r#"{"ok":null}"#);
        armed.store(true, Ordering::SeqCst);
        client.send("{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n");
        // The client may get an error or a closed connection, but never an acknowledgement.
        if let Some(line) = client.line() {
            let code = code_of(&line);
            assert!(["poisoned", "internal"].contains(&code.as_str()), "{strategy}: {line}");
        }
        let error = server.wait().unwrap_err();
        assert!(matches!(error, ServerError::Engine(Error::Poisoned { .. })), "{strategy}: {error}");
    }
}

/// Without `last-failure.json`, the failure would be invisible to the next server process and to Prometheus.
#[test]
fn a_disk_failure_during_shutdown_is_recorded() {
    let directory = tempfile::tempdir().unwrap();
    // Only the shutdown truncates a log file, so this fault occurs only during the shutdown.
    let storage = Hooked::new(&MemoryStorage::new(), |call, file| {
        let is_cut = call == "set_length" && file.ends_with(".log");
        if is_cut { Err(std::io::Error::other("a test pulled the disk")) } else { Ok(()) }
    });
    let config = ServerConfig { data_dir: Some(directory.path().to_owned()), ..ServerConfig::default() };
    let server = Embedded::start_with(KvStore::open_storage(storage, Options::default()).unwrap(), config);
    assert_eq!(Wire::connect(server.addr).ask(r#"{"set":{"key":"k","value":"v"}}"#), r#"{"ok":null}"#);
    let error = server.stop().unwrap_err();
    assert!(matches!(error, ServerError::Engine(Error::Poisoned { .. })), "{error}");
    let note = std::fs::read_to_string(directory.path().join("last-failure.json")).unwrap();
    assert!(note.contains("a test pulled the disk"), "{note}");
}

/// A scan runs on another thread, so the server must request a commit for the preceding write first. A real log would
/// delay that write until its periodic check. This engine has no such check, so the write would never complete.
#[test]
fn a_write_does_not_wait_for_the_scan_behind_it() {
    for strategy in PoolStrategy::ALL {
        let server =
            Embedded::start(Doubled(Switched { uncommitted: Some(Arc::default()), ..Switched::default() }), *strategy);
        let mut client = Wire::connect(server.addr);
        for round in 0..40 {
            client.send("{\"set\":{\"key\":\"before\",\"value\":\"v\"}}\n{\"scan\":{\"prefix\":\"other\"}}\n");
            assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy} {round}: set");
            assert_eq!(client.line().unwrap(), r#"{"ok":{"entries":[],"cursor":null}}"#, "{strategy} {round}: scan");
        }
        server.stop().unwrap();
    }
}

/// The number of writes that share an fsync depends on the number of waiting clients, not on the number of workers.
#[test]
fn writes_of_many_connections_share_fsyncs_with_every_strategy() {
    const CLIENTS: u64 = 64;
    for strategy in PoolStrategy::ALL {
        let disk = Arc::new(Mutex::new(()));
        let storage = {
            let disk = Arc::clone(&disk);
            Hooked::new(&MemoryStorage::new(), move |call, file| {
                if call == "sync" && file.ends_with(".log") {
                    drop(disk.lock());
                }
                Ok(())
            })
        };
        let store = KvStore::open_storage(storage, Options::default()).unwrap();
        let server = Embedded::start(store.clone(), *strategy);
        let mut clients: Vec<Wire> = (0..CLIENTS).map(|_| Wire::connect(server.addr)).collect();
        assert_eq!(clients[0].ask(r#"{"set":{"key":"first","value":"v"}}"#), r#"{"ok":null}"#);
        let before = store.stats();
        let stalled_disk = disk.lock().unwrap();
        for (number, client) in (1..).zip(&mut clients) {
            client.send(format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"v\"}}}}\n"));
            // If the two workers blocked during an fsync, the third write would not arrive.
            until("the store has the write", || (store.stats().keys == before.keys + number).then_some(()));
        }
        drop(stalled_disk);
        for client in &mut clients {
            assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy}");
        }
        let syncs = store.stats().syncs - before.syncs;
        assert!((1..=2).contains(&syncs), "{strategy}: {CLIENTS} sets took {syncs} fsyncs");
        server.stop().unwrap();
    }
}

#[test]
fn responses_keep_request_order_when_the_engine_completes_out_of_order() {
    for strategy in PoolStrategy::ALL {
        let engine = Switched::holding();
        let server = Embedded::start(Doubled(engine.clone()), *strategy);
        let mut client = Wire::connect(server.addr);
        // The engine holds the sets (even ids) and completes them in reverse order. It completes the gets (odd ids) at
        // once.
        let lines: String = (0..200)
            .map(|id| match id % 2 {
                0 => format!("{{\"set\":{{\"key\":\"k\",\"value\":\"v\"}},\"id\":{id}}}\n"),
                _ => format!("{{\"get\":{{\"key\":\"nobody\"}},\"id\":{id}}}\n"),
            })
            .collect();
        client.send(lines);
        until("the engine has all requests", || (engine.held() == 100).then_some(()));
        // Pending responses do not occupy the pool: one of its two workers serves another client.
        for _ in 0..10 {
            assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"nobody"}}"#), r#"{"ok":null}"#);
        }
        engine.release_backwards();
        for id in 0..200 {
            assert_eq!(client.line().unwrap(), format!("{{\"ok\":null,\"id\":{id}}}"), "{strategy}");
        }
        server.stop().unwrap();
    }
}

#[test]
fn pending_requests_per_connection_are_limited() {
    const SETS: usize = 3_000;
    for strategy in PoolStrategy::ALL {
        let engine = Switched::holding();
        let server = Embedded::start(Doubled(engine.clone()), *strategy);
        let mut client = Wire::connect(server.addr);
        let mut sending = client.stream.try_clone().unwrap();
        // Send from another thread: the server stops reading at the limit, so the write may block until the test
        // releases the sets and reads their responses.
        let sender = std::thread::spawn(move || {
            sending.write_all("{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n".repeat(SETS).as_bytes()).unwrap();
        });
        until("the pipeline is full", || (engine.held() >= MAX_PIPELINE_REQUESTS).then_some(()));
        for _ in 0..10 {
            assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"nobody"}}"#), r#"{"ok":null}"#);
        }
        assert_eq!(engine.held(), MAX_PIPELINE_REQUESTS, "{strategy}: the other requests wait");
        engine.release_backwards();
        (0..SETS).for_each(|_| assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy}"));
        sender.join().unwrap();
        server.stop().unwrap();
    }
}

#[test]
fn shutdown_waits_for_pending_responses() {
    let engine = Switched::holding();
    let server = Embedded::start(Doubled(engine.clone()), PoolStrategy::SharedQueue);
    let mut client = Wire::connect(server.addr);
    client.send("{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n".repeat(50));
    until("the engine has all requests", || (engine.held() == 50).then_some(()));
    let admin = server.admin_addr;
    let stopping = std::thread::spawn(move || server.stop());
    until("the server is not ready", || (http_get(admin, "/readyz") == (503, "draining\n".into())).then_some(()));
    assert_eq!(http_get(admin, "/livez").0, 200, "the liveness probe succeeds");
    // Wait longer than `FATAL_DRAIN_DEADLINE`, which must apply only after an engine failure.
    std::thread::sleep(FATAL_DRAIN_DEADLINE + Duration::from_millis(100));
    engine.release_backwards();
    for _ in 0..50 {
        assert_eq!(client.line().unwrap(), r#"{"ok":null}"#);
    }
    assert_eq!(client.line(), None);
    stopping.join().unwrap().unwrap();
}

/// The value of a metric, by its name and labels.
fn figure(server: &Embedded, series: &str) -> f64 {
    let (_, text) = http_get(server.admin_addr, "/metrics");
    let number = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    number.unwrap_or_else(|| panic!("no {series} in {text}")).parse().unwrap()
}

const LONGEST_WAIT: &str = "kvs_request_longest_wait_seconds";

#[test]
fn a_hanging_request_shows_in_the_longest_wait_metric() {
    for strategy in PoolStrategy::ALL {
        let engine = Switched::holding();
        let server = Embedded::start(Doubled(engine.clone()), *strategy);
        let mut client = Wire::connect(server.addr);
        client.send("{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n");
        let first = until("the request is pending", || Some(figure(&server, LONGEST_WAIT)).filter(|wait| *wait > 0.0));
        // The metric must still show the oldest pending request after a later request completes.
        assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"nobody"}}"#), r#"{"ok":null}"#);
        assert!(figure(&server, LONGEST_WAIT) > first, "{strategy}: the request is still pending");
        engine.release_backwards();
        assert_eq!(client.line().unwrap(), r#"{"ok":null}"#);
        until("no request is pending", || (figure(&server, LONGEST_WAIT) == 0.0).then_some(()));
        server.stop().unwrap();
    }
}

/// While the disk hangs, writers block inside the engine and hold locks. The metrics must still show the waiting
/// requests. The liveness probe must succeed, or Kubernetes would restart the server.
#[test]
fn a_hanging_disk_does_not_block_probes_or_metrics() {
    for strategy in [PoolStrategy::SharedQueue, PoolStrategy::Inline] {
        let stands = Arc::new(AtomicBool::new(false));
        let storage = {
            let stands = Arc::clone(&stands);
            Hooked::new(&MemoryStorage::new(), move |_, _| {
                while stands.load(Ordering::SeqCst) {
                    std::thread::sleep(Duration::from_millis(5));
                }
                Ok(())
            })
        };
        let options = Options { segment_bytes: 4096, ..Options::default() };
        let server = Embedded::start(KvStore::open_storage(storage, options).unwrap(), strategy);
        let mut clients: Vec<Wire> = (0..4).map(|_| Wire::connect(server.addr)).collect();
        for client in &mut clients {
            assert_eq!(client.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
        }
        stands.store(true, Ordering::SeqCst);
        // In total, the clients write more than the preallocated part of the log.
        let value = "v".repeat(3_000);
        for (number, client) in clients.iter_mut().enumerate() {
            for part in 0..20 {
                client.send(format!("{{\"set\":{{\"key\":\"{number}/{part}\",\"value\":\"{value}\"}}}}\n"));
            }
        }
        until("a request is pending for a long time", || (figure(&server, LONGEST_WAIT) > 0.3).then_some(()));
        assert_eq!(http_get(server.admin_addr, "/livez").0, 200, "{strategy}");
        assert_eq!(figure(&server, "kvs_ready"), 1.0, "{strategy}");
        stands.store(false, Ordering::SeqCst);
        for _ in 0..20 {
            clients.iter_mut().for_each(|client| assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy}"));
        }
        assert_eq!(figure(&server, "kvs_engine_keys"), 80.0, "{strategy}");
        drop(clients);
        server.stop().unwrap();
    }
}

#[test]
fn a_full_disk_returns_no_space_and_reads_still_work() {
    let disk = MemoryStorage::new();
    let server = Embedded::start(
        KvStore::open_storage(Arc::new(disk.clone()), Options::default()).unwrap(),
        PoolStrategy::Inline,
    );
    let mut client = Wire::connect(server.addr);
    disk.set_capacity(Some(64 * 1024 * 1024));
    let value = "x".repeat(500_000);
    let refusal = (0..1_000).find_map(|number| {
        let response = client.ask(&format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"{value}\"}}}}"));
        (response != r#"{"ok":null}"#).then_some(response)
    });
    assert_documented(&refusal.expect("the disk becomes full"), ErrorCode::NoSpace);
    assert_eq!(client.ask(r#"{"length":{"key":"0"}}"#), r#"{"ok":500000}"#);
    drop(client);
    server.stop().unwrap();
}

#[test]
fn a_corrupt_record_returns_an_error_and_other_keys_are_served() {
    let directory = tempfile::tempdir().unwrap();
    let server = Embedded::start(KvStore::open(directory.path()).unwrap(), PoolStrategy::Inline);
    let mut client = Wire::connect(server.addr);
    for key in ["sound", "damaged"] {
        assert_eq!(client.ask(&format!("{{\"set\":{{\"key\":\"{key}\",\"value\":\"v-{key}\"}}}}")), r#"{"ok":null}"#);
    }
    let path = directory.path().join("00000001.log");
    let bytes = std::fs::read(&path).unwrap();
    let place = bytes.windows(9).position(|window| window == b"v-damaged").unwrap();
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"w", place as u64).unwrap();
    assert_documented(&client.ask(r#"{"get":{"key":"damaged"}}"#), ErrorCode::Corruption);
    assert_eq!(client.ask(r#"{"get":{"key":"sound"}}"#), r#"{"ok":"v-sound"}"#);
    drop(client);
    // The result of the shutdown is not tested here.
    let _ = server.stop();
}

#[test]
fn a_closed_store_returns_shutting_down() {
    let engine = MemoryEngine::new();
    let server = Embedded::start(engine.clone(), PoolStrategy::Inline);
    engine.close().unwrap();
    let response = Wire::connect(server.addr).ask(r#"{"set":{"key":"k","value":"v"}}"#);
    assert_documented(&response, ErrorCode::ShuttingDown);
    let _ = server.stop();
}

#[test]
fn slow_reads_do_not_delay_a_commit() {
    /// An engine that holds sets until the server requests a commit. Each get takes one millisecond.
    #[derive(Clone, Default)]
    struct Coalescing(Arc<Mutex<Calls>>, MemoryEngine);
    #[derive(Default)]
    struct Calls {
        waiting: Vec<Completion>,
        /// The number of gets that ran while the current sets were waiting for a commit. `most_gets` is its peak value.
        gets: usize,
        most_gets: usize,
    }
    impl Double for Coalescing {
        fn inner(&self) -> &dyn Backend {
            &self.1
        }
        fn submit(&self, operation: Operation, completion: Completion) {
            assert!(matches!(operation, Operation::Get { .. }), "{operation:?}");
            std::thread::sleep(Duration::from_millis(1));
            let mut calls = self.0.lock().unwrap();
            calls.gets += usize::from(!calls.waiting.is_empty());
            calls.most_gets = calls.most_gets.max(calls.gets);
            drop(calls);
            completion.complete(Ok(Outcome::Value(None)));
        }
        fn enqueue_operation(&self, _operation: Operation, completion: Completion) {
            self.0.lock().unwrap().waiting.push(completion);
        }
        fn kick(&self) {
            let mut calls = self.0.lock().unwrap();
            calls.gets = 0;
            let waiting = std::mem::take(&mut calls.waiting);
            drop(calls);
            waiting.into_iter().for_each(|completion| completion.complete(Ok(Outcome::Done)));
        }
    }
    let engine = Coalescing::default();
    let server = Embedded::start(Doubled(engine.clone()), PoolStrategy::Inline);
    let mut client = Wire::connect(server.addr);
    let set = "{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n";
    client.send(set.to_owned() + &"{\"get\":{\"key\":\"cold\"}}\n".repeat(31));
    (0..32).for_each(|_| assert_eq!(client.line().unwrap(), r#"{"ok":null}"#));
    let most_gets = engine.0.lock().unwrap().most_gets;
    assert!(most_gets <= 1, "{most_gets} gets of a millisecond each ran first");
    server.stop().unwrap();
}

#[test]
fn a_full_pool_eventually_returns_busy_and_keeps_the_connection() {
    // Gets block the only worker while the gate is locked. The queue has room for 4,096 jobs, one per connection.
    let gate = Arc::new(Mutex::new(()));
    let shut = gate.lock().unwrap();
    let awaited = Arc::clone(&gate);
    let engine = BeforeEach::engine(move |_| drop(awaited.lock()));
    let config = ServerConfig { pool: Some(PoolStrategy::SharedQueue), threads: Some(1), ..ServerConfig::default() };
    let server = Embedded::start_with(engine, config);
    let mut clients: Vec<Wire> = (0..4096 + 20).map(|_| Wire::connect(server.addr)).collect();
    for client in &mut clients {
        client.send("{\"get\":{\"key\":\"k\"},\"id\":1}\n");
    }
    // 4,096 requests are queued and one is running. The other 19 time out with an error.
    let busy = "kvs_request_errors_total{code=\"busy\"} 19";
    until("the other requests are refused", || http_get(server.admin_addr, "/metrics").1.contains(busy).then_some(()));
    // Each rejected request counts once, regardless of its retries.
    let metrics = http_get(server.admin_addr, "/metrics").1;
    assert!(metrics.contains("kvs_pool_rejected_jobs_total{pool=\"sharedQueue\"} 19\n"), "{metrics}");
    drop(shut);
    let mut busy = 0;
    for client in &mut clients {
        let line = client.line().unwrap();
        if line != r#"{"ok":null,"id":1}"# {
            assert_documented(&line, ErrorCode::Busy);
            busy += 1;
            assert_eq!(client.ask(r#"{"get":{"key":"k"}}"#), r#"{"ok":null}"#, "the pool has room again");
        }
    }
    assert_eq!(busy, 19);
    server.stop().unwrap();
}
