//! Tests how the metrics and the slow log record responses.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use kvs_engine::KvsEngine as _;
use kvs_testing::Doubled;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{CountingEngine, connection_of, server_of, server_with};
use crate::close_reason::CloseReason;
use crate::health::Health;
use crate::limits::{Limits, TURN_TIME};
use crate::metrics::Figures;

#[tokio::test]
async fn fast_path_gets_are_served_and_counted() {
    let engine = CountingEngine::default();
    engine.memory.set("text", "v").unwrap();
    engine.memory.set("bytes", vec![0xff]).unwrap();
    let server = server_of(Doubled(engine.clone()), Limits::for_values(1024), None);
    let json = [
        ("{\"get\":{\"key\":\"text\"},\"id\":7}\n", "{\"ok\":\"v\",\"id\":7}\n"),
        ("{\"get\":{\"key\":\"bytes\"}}\n", "{\"ok64\":\"/w==\"}\n"),
        ("{\"get\":{\"key\":\"nobody\"}}\n", "{\"ok\":null}\n"),
        ("{\"set\":{\"key\":\"text\",\"value\":\"w\"}}\n", "{\"ok\":null}\n"),
        ("{\"get\":{\"key\":\"text\"}}\n", "{\"ok\":\"w\"}\n"),
    ];
    let resp = [
        ("*2\r\n$3\r\nGET\r\n$4\r\ntext\r\n", "$1\r\nw\r\n"),
        ("*2\r\n$3\r\nGET\r\n$6\r\nnobody\r\n", "$-1\r\n"),
        ("*3\r\n$4\r\nMGET\r\n$4\r\ntext\r\n$6\r\nnobody\r\n", "*2\r\n$1\r\nw\r\n$-1\r\n"),
    ];
    let began = Instant::now();
    for exchange in [&json[..], &resp] {
        let (requests, expected): (String, String) = exchange.iter().copied().unzip();
        let (mut client, stream) = tokio::io::duplex(64 * 1024);
        client.write_all(requests.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        let serving = tokio::spawn(connection_of(&server, stream).serve());
        let mut responses = String::new();
        client.read_to_string(&mut responses).await.unwrap();
        assert_eq!(responses, expected);
        assert_eq!(serving.await.unwrap(), CloseReason::Client);
    }
    // If the job of the set reaches `TURN_TIME`, the job ends, and the get after the set takes the fast path too.
    let fewest = (began.elapsed() < TURN_TIME).into();
    let reads = engine.reads.load(Ordering::Relaxed);
    assert!((fewest..=1).contains(&reads), "{reads} reads; expected only the get after the set");
    let text = server.0.metrics.text(&Figures::default(), &Health::default());
    for line in [
        "kvs_reads_total{result=\"hit\"} 5",
        "kvs_reads_total{result=\"miss\"} 3",
        "kvs_request_duration_seconds_count{op=\"get\"} 8",
    ] {
        assert!(text.lines().any(|found| found == line), "no `{line}` in {text}");
    }
}

/// To invalidate a cache, clients often delete keys that do not exist. Such deletes must not trigger an alert.
#[tokio::test]
async fn del_of_a_missing_key_is_not_counted_as_an_error() {
    let engine = CountingEngine::default();
    engine.memory.set("k", "v").unwrap();
    let server = server_of(Doubled(engine), Limits::for_values(1024), None);
    for (request, expected, refused) in [
        ("*4\r\n$3\r\nDEL\r\n$1\r\na\r\n$1\r\nk\r\n$1\r\nb\r\n", ":1\r\n", 0),
        ("{\"rm\":{\"key\":\"k\"}}\n", "{\"error\":{\"code\":\"key_not_found\",\"message\":\"Key not found\"}}\n", 1),
    ] {
        let (mut client, stream) = tokio::io::duplex(64 * 1024);
        client.write_all(request.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        assert_eq!(connection_of(&server, stream).serve().await, CloseReason::Client);
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, expected);
        let text = server.0.metrics.text(&Figures::default(), &Health::default());
        for line in [
            "kvs_requests_total{op=\"remove\",outcome=\"ok\"} 3".to_owned(),
            format!("kvs_requests_total{{op=\"remove\",outcome=\"refused\"}} {refused}"),
            format!("kvs_request_errors_total{{code=\"key_not_found\"}} {refused}"),
        ] {
            assert!(text.lines().any(|found| found == line), "no `{line}` in {text}");
        }
    }
}

/// A command counts as one request, even if it has many keys and takes several turns.
#[tokio::test]
async fn multi_key_command_counts_as_one_frame() {
    let server = server_with(Limits { pipeline_requests: 2, ..Limits::for_values(1024) }, None);
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    let keys = "$1\r\nk\r\n".repeat(5);
    let command = |name: &str| format!("*6\r\n${}\r\n{name}\r\n{keys}", name.len());
    client.write_all(["MGET", "EXISTS", "DEL"].map(command).concat().as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(connection_of(&server, stream).serve().await, CloseReason::Client);
    let text = server.0.metrics.text(&Figures::default(), &Health::default());
    let line = "kvs_frames_received_total{protocol=\"resp\"} 3";
    assert!(text.lines().any(|found| found == line), "no `{line}` in {text}");
}

#[tokio::test]
async fn requests_behind_slow_gets_are_logged_as_queued() {
    const SLOW: Duration = Duration::from_millis(50);
    let engine = CountingEngine { show_delay: SLOW, ..CountingEngine::default() };
    let server = server_of(Doubled(engine), Limits { slow_request: SLOW, ..Limits::for_values(1024) }, None);
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    let requests = "{\"get\":{\"key\":\"k\"}}\n{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n";
    client.write_all(requests.as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(connection_of(&server, stream).serve().await, CloseReason::Client);
    let log = server.0.handler.slow_log().section();
    let [set, get] = [0_usize, 1].map(|place| &log["requests"][place]);
    assert!(set["op"] == "set" && get["op"] == "get", "{log}");
    let us = |entry: &serde_json::Value, part: &str| entry[part].as_u64().unwrap();
    assert!(us(get, "indexUs") >= 50_000 && us(set, "queueUs") >= 50_000, "{log}");
}

/// If a client pauses, its responses wait. The metrics must not count that wait as server latency.
#[tokio::test]
async fn request_duration_excludes_client_stalls() {
    const GETS: usize = 20;
    const REST: Duration = Duration::from_secs(2);
    let server = server_with(Limits::for_values(1024 * 1024), None);
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    let value = "v".repeat(500_000);
    client.write_all(format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}\n").as_bytes()).await.unwrap();
    client.write_all("{\"get\":{\"key\":\"k\"}}\n".repeat(GETS).as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    tokio::time::sleep(REST).await;
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    assert_eq!(responses.lines().count(), GETS + 1);
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
    let text = server.0.metrics.text(&Figures::default(), &Health::default());
    let figure = |part: &str| {
        let series = format!("kvs_request_duration_seconds_{part}{{op=\"get\"}} ");
        text.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse::<f64>().unwrap()
    };
    assert_eq!(figure("count"), GETS as f64);
    // Nearly all requests waited for the whole pause. If the pause counted, the sum would be about `REST * GETS`.
    assert!(figure("sum") < REST.as_secs_f64() * GETS as f64 / 2.0, "{} s", figure("sum"));
}

/// The recorded duration must include work that delays the encoding of the response, such as a slow commit.
#[tokio::test]
async fn request_duration_lasts_until_the_response_is_encoded() {
    const SLOW: Duration = Duration::from_millis(50);
    let engine = CountingEngine { commit_delay: SLOW, ..CountingEngine::default() };
    let server = server_of(Doubled(engine.clone()), Limits::for_values(1024), None);
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    client.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").await.unwrap();
    while engine.enqueued.lock().unwrap().is_empty() {
        tokio::task::yield_now().await;
    }
    // After this sleep, the `set` is due for a commit, so the server commits it before decoding the next request. The
    // next request is invalid, so it is refused without starting a job.
    std::thread::sleep(Duration::from_millis(1));
    client.write_all(b"{\"nothing\":{}}\n").await.unwrap();
    client.shutdown().await.unwrap();
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    assert_eq!(responses.lines().count(), 2, "{responses}");
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
    let text = server.0.metrics.text(&Figures::default(), &Health::default());
    let series = "kvs_request_duration_seconds_sum{op=\"set\"} ";
    let took = text.lines().find_map(|line| line.strip_prefix(series)).unwrap().parse::<f64>().unwrap();
    assert!(took >= SLOW.as_secs_f64(), "the metric has {took} s for a set that took more than {SLOW:?}");
}
