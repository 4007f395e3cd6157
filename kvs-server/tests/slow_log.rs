//! The slow log shows slow requests and how their time is divided, but never a key or a value.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend, KvStore, Operation, Options};
use kvs_protocol::config::{LimitsConfig, ServerConfig};
use kvs_protocol::names::{EngineName, PoolStrategy};
use kvs_server::{Server, Settings, Stop};
use kvs_testing::BeforeEach;
use kvs_testing::Hooked;
use serde_json::Value;
use support::{Wire, http_get, until};

/// A server with an in-memory disk, whose fsyncs take as long as the test specifies. The threshold for slow requests is
/// 20 ms.
struct Slow {
    addr: std::net::SocketAddr,
    admin_addr: std::net::SocketAddr,
    /// The duration of each fsync, in milliseconds.
    sync_ms: Arc<AtomicU64>,
    stop: Stop,
}

impl Slow {
    fn start(pool: PoolStrategy, threads: u32) -> Self {
        Self::serve(pool, threads, |server| {
            let sync_ms = Arc::new(AtomicU64::new(0));
            let storage = {
                let sync_ms = Arc::clone(&sync_ms);
                Hooked::new(&MemoryStorage::new(), move |call, file| {
                    if call == "sync" && file.ends_with(".log") {
                        std::thread::sleep(Duration::from_millis(sync_ms.load(Ordering::SeqCst)));
                    }
                    Ok(())
                })
            };
            let options = Options { observer: server.observer(), ..Options::default() };
            (KvStore::open_storage(storage, options).unwrap(), sync_ms)
        })
    }

    fn serve<E: Backend>(pool: PoolStrategy, threads: u32, open: impl FnOnce(&Server) -> (E, Arc<AtomicU64>)) -> Self {
        let free = Some(([127, 0, 0, 1], 0).into());
        let limits = Some(LimitsConfig { slow_request_ms: Some(20), ..LimitsConfig::default() });
        let config = ServerConfig {
            addr: free,
            admin_addr: free,
            pool: Some(pool),
            threads: Some(threads),
            limits,
            ..ServerConfig::default()
        };
        let settings = Settings::from_config(config).unwrap();
        let server = Server::bind(settings, EngineName::Kvs, Path::new("of-a-test")).unwrap();
        let (store, sync_ms) = open(&server);
        let (addr, admin_addr, stop) = (server.addr(), server.admin_addr().unwrap(), Stop::default());
        let asked = stop.clone();
        std::thread::spawn(move || server.serve(store, &asked));
        until("the server is ready", || (http_get(admin_addr, "/readyz").0 == 200).then_some(()));
        Self { addr, admin_addr, sync_ms, stop }
    }

    fn slow_log(&self) -> Value {
        let line = Wire::connect(self.addr).ask(r#"{"info":{"section":"slowlog"}}"#);
        serde_json::from_str::<Value>(&line).unwrap()["ok"]["slowlog"].take()
    }
}

impl Drop for Slow {
    fn drop(&mut self) {
        self.stop.request();
    }
}

/// Reads the duration field `part` of a slow log entry, and converts it to milliseconds.
fn ms(entry: &Value, part: &str) -> f64 {
    entry[part].as_f64().unwrap_or_else(|| panic!("no {part} in {entry}")) / 1e3
}

#[test]
fn a_slow_fsync_is_attributed_to_the_sync_phase() {
    let server = Slow::start(PoolStrategy::Inline, 1);
    let mut client = Wire::connect(server.addr);
    for number in 0..50 {
        client.ask(&format!("{{\"set\":{{\"key\":\"quick/{number}\",\"value\":\"v\"}}}}"));
    }
    server.sync_ms.store(60, Ordering::SeqCst);
    client.ask(r#"{"set":{"key":"secret-key","value":"secret-value"},"id":"order-7"}"#);
    server.sync_ms.store(0, Ordering::SeqCst);

    let log = server.slow_log();
    let requests = log["requests"].as_array().unwrap();
    // Other requests may also be slow if the machine is busy.
    let entry = requests.iter().find(|entry| entry["id"] == "order-7").unwrap_or_else(|| panic!("{log}"));
    assert_eq!((&entry["op"], &entry["outcome"]), (&"set".into(), &"ok".into()));
    assert!(ms(entry, "syncUs") >= 60.0 && ms(entry, "tookUs") >= ms(entry, "syncUs"), "{entry}");
    let parts: f64 = ["queueUs", "indexUs", "logUs", "syncUs", "answerUs"].map(|part| ms(entry, part)).iter().sum();
    assert!((parts - ms(entry, "tookUs")).abs() < 1.0, "the parts add up to the total: {entry}");
    assert!(!log.to_string().contains("secret"), "{log}");
    // Retry the comparison, because fetching the slow log can itself be slow and increase the total.
    until("metrics and log have the same number", || {
        let counted = format!("\nkvs_slow_requests_total {}\n", server.slow_log()["total"]);
        http_get(server.admin_addr, "/metrics").1.contains(&counted).then_some(())
    });
}

#[test]
fn time_spent_on_a_stalled_reader_is_attributed_to_response_and_queue() {
    let server = Slow::start(PoolStrategy::SharedQueue, 1);
    let mut client = Wire::connect(server.addr);
    client.ask(&format!("{{\"set\":{{\"key\":\"large\",\"value\":\"{}\"}}}}", "v".repeat(1_000_000)));
    // The responses exceed the server's and the kernel's buffers for one client. The last gets, and the set after them,
    // must wait until the client reads.
    let gets: String = (0..40).map(|id| format!("{{\"get\":{{\"key\":\"large\"}},\"id\":{id}}}\n")).collect();
    client.send(format!("{gets}{{\"set\":{{\"key\":\"k\",\"value\":\"v\"}},\"id\":\"behind\"}}\n"));
    let figure = |series: &str| {
        let text = http_get(server.admin_addr, "/metrics").1;
        let line = text.lines().find_map(|line| line.strip_prefix(series));
        line.and_then(|value| value.trim().parse::<u64>().ok()).unwrap_or_else(|| panic!("no {series} in {text}"))
    };
    let mut sent = 0;
    until("the server sends nothing more", || {
        let before = std::mem::replace(&mut sent, figure("kvs_network_sent_bytes_total{listener=\"client\"} "));
        std::thread::sleep(Duration::from_millis(50));
        let idle = figure("kvs_pool_busy_workers{pool=\"sharedQueue\"} ") == 0;
        (before > 100_000 && before == sent && idle).then_some(())
    });
    std::thread::sleep(Duration::from_millis(200));
    (0..41).for_each(|_| drop(client.line().unwrap()));

    let log = server.slow_log();
    let requests = log["requests"].as_array().unwrap();
    // Some requests completed, and their responses then waited for the client to read.
    assert!(requests.iter().any(|entry| ms(entry, "answerUs") >= 200.0), "{log}");
    // The time that a request waits for buffer space counts as queue time.
    let behind = requests.iter().find(|entry| entry["id"] == "behind").unwrap_or_else(|| panic!("{log}"));
    assert!(ms(behind, "queueUs") >= 200.0, "{behind}");
    assert_eq!(behind["request"], 42, "{behind}");
}

#[test]
fn queue_time_and_execution_time_are_reported_separately() {
    for pool in [PoolStrategy::SharedQueue, PoolStrategy::Rayon] {
        let sleeps = Arc::new(AtomicBool::new(true));
        let asleep = Arc::clone(&sleeps);
        // A get of the key `sleep` blocks until the test releases it.
        let engine = BeforeEach::engine(move |operation| {
            if matches!(operation, Operation::Get { key } if key == b"sleep") {
                while asleep.load(Ordering::SeqCst) {
                    std::thread::sleep(Duration::from_millis(1));
                }
            }
        });
        let server = Slow::serve(pool, 1, |_| (engine, Arc::default()));
        let (mut working, mut waiting) = (Wire::connect(server.addr), Wire::connect(server.addr));
        working.send("{\"get\":{\"key\":\"sleep\"},\"id\":1}\n");
        until("the worker has begun the request", || {
            let busy = format!("\nkvs_pool_busy_workers{{pool=\"{pool}\"}} 1\n");
            http_get(server.admin_addr, "/metrics").1.contains(&busy).then_some(())
        });
        waiting.send("{\"get\":{\"key\":\"nobody\"},\"id\":2}\n");
        until("the other request is queued", || {
            let queued = format!("\nkvs_pool_queued_jobs{{pool=\"{pool}\"}} 1\n");
            http_get(server.admin_addr, "/metrics").1.contains(&queued).then_some(())
        });
        std::thread::sleep(Duration::from_millis(80));
        sleeps.store(false, Ordering::SeqCst);
        working.line().unwrap();
        waiting.line().unwrap();
        let log = server.slow_log();
        let requests = log["requests"].as_array().unwrap();
        let entry = |id: u64| requests.iter().find(|entry| entry["id"] == id).unwrap_or_else(|| panic!("{id}: {log}"));
        assert!(ms(entry(1), "indexUs") >= 80.0, "{pool}: {log}");
        assert!(ms(entry(2), "queueUs") >= 80.0 && ms(entry(2), "syncUs") == 0.0, "{pool}: {log}");
    }
}

#[test]
fn the_slow_log_is_bounded_and_not_part_of_the_default_info() {
    let server = Slow::start(PoolStrategy::Inline, 1);
    server.sync_ms.store(25, Ordering::SeqCst);
    let mut client = Wire::connect(server.addr);
    // The requests share slow fsyncs, so all of them are slow.
    let lines: String =
        (0..300).map(|id| format!("{{\"set\":{{\"key\":\"k\",\"value\":\"v\"}},\"id\":{id}}}\n")).collect();
    client.send(lines);
    (0..300).for_each(|_| drop(client.line().unwrap()));
    let log = server.slow_log();
    // The slow log keeps only the latest requests, but `total` counts all slow requests.
    let ids = log["requests"].as_array().unwrap().iter().map(|entry| entry["id"].as_u64().unwrap());
    assert!(ids.eq((172..300_u64).rev()), "{log}");
    assert_eq!(log["requests"][0]["number"], log["total"]);
    assert!(log["total"].as_u64().unwrap() >= 300);
    let all: Value = serde_json::from_str(&client.ask(r#"{"info":{}}"#)).unwrap();
    assert!(all["ok"].get("slowlog").is_none(), "{all}");
}
