//! Tests that a client with expensive requests does not delay the other clients of the same thread.

use std::sync::atomic::Ordering;

use kvs_engine::{KvsEngine as _, MemoryEngine};
use kvs_testing::Doubled;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{CountingEngine, Server, connection_of, server_of};
use crate::close_reason::CloseReason;
use crate::handler::PREFETCHED_REQUESTS;
use crate::limits::{Limits, SLOW_THREADS, TURN_REQUESTS, TURN_TIME};

/// Serves a client that sends these requests, and returns how many turns other tasks got meanwhile.
pub(super) async fn turns_of_other_tasks(server: &Server, requests: &str) -> usize {
    let (mut client, stream) = tokio::io::duplex(16 * 1024 * 1024);
    client.write_all(requests.as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    let serving = tokio::spawn(connection_of(server, stream).serve());
    let mut turns = 0;
    while !serving.is_finished() {
        tokio::task::yield_now().await;
        turns += 1;
    }
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
    turns
}

/// Large values take long to read and to send. Writes to this client never block, so the connection must yield by
/// itself.
#[tokio::test]
async fn gets_of_large_values_let_other_connections_proceed() {
    const GETS: usize = 40;
    let value = "v".repeat(200_000);
    let engine = MemoryEngine::new();
    engine.set("k", value.as_str()).unwrap();
    let server = server_of(engine, Limits::for_values(1024 * 1024), None);
    // After a `set`, the gets run in a job. Without the `set`, they take the fast path.
    for first in ["{\"set\":{\"key\":\"other\",\"value\":\"\"}}\n", ""] {
        let (mut client, stream) = tokio::io::duplex(16 * 1024 * 1024);
        let requests = first.to_owned() + &"{\"get\":{\"key\":\"k\"}}\n".repeat(GETS);
        client.write_all(requests.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        let serving = tokio::spawn(connection_of(&server, stream).serve());
        let (mut turns, mut used_bytes) = (0, 0);
        while !serving.is_finished() {
            tokio::task::yield_now().await;
            turns += 1;
            used_bytes = server.0.memory.used_bytes().max(used_bytes);
        }
        assert!(turns >= GETS / 2, "other tasks had {turns} turns during {GETS} large values");
        assert!(used_bytes < value.len(), "{used_bytes} bytes are reserved although the client has read everything");
        let mut responses = String::new();
        client.read_to_string(&mut responses).await.unwrap();
        assert_eq!(responses.lines().count(), GETS + first.lines().count());
    }
}

/// These requests are slow but produce almost no output, so only the time limit can end the turn.
#[tokio::test]
async fn slow_requests_let_other_connections_proceed() {
    const TURNS: usize = 20;
    // The gets take the fast path, which reads many values in one call.
    let engine = CountingEngine { read_delay: TURN_TIME / 10, show_delay: TURN_TIME, ..CountingEngine::default() };
    for verb in ["exists", "get"] {
        let server = server_of(Doubled(engine.clone()), Limits::for_values(1024), None);
        let requests = format!("{{\"{verb}\":{{\"key\":\"k\"}}}}\n").repeat(TURNS * PREFETCHED_REQUESTS);
        let turns = turns_of_other_tasks(&server, &requests).await;
        assert!(turns >= TURNS / 2, "other tasks had {turns} turns during {verb}");
    }
}

/// Both clients are ready at once. The counter shows how many requests have passed the get.
#[tokio::test]
async fn a_deep_pipeline_lets_another_connection_run_after_a_few_hundred_requests() {
    let server = server_of(MemoryEngine::new(), Limits::for_values(1024), None);
    let mut clients = Vec::new();
    for requests in ["INCR counter\r\n".repeat(5_000), "GET counter\r\n".to_owned()] {
        let (mut client, stream) = tokio::io::duplex(1024 * 1024);
        client.write_all(requests.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        tokio::spawn(connection_of(&server, stream).serve());
        clients.push(client);
    }

    let mut reply = String::new();
    clients[1].read_to_string(&mut reply).await.unwrap();
    let passed: u64 = reply.lines().nth(1).map_or(0, |count| count.parse().unwrap());
    assert!(passed <= 2 * TURN_REQUESTS, "{passed} requests have passed the get");
}

/// The fast path has no memory for the value, and finds that out only after the end of its turn.
#[tokio::test]
async fn a_slow_get_of_a_value_beyond_the_memory_pool_gets_its_reply() {
    let engine = CountingEngine { show_delay: 2 * TURN_TIME, ..CountingEngine::default() };
    engine.memory.set("k", vec![b'v'; 500_000]).unwrap();
    let server = server_of(Doubled(engine), Limits { in_flight_bytes: 100_000, ..Limits::for_values(1 << 20) }, None);
    let (mut client, stream) = tokio::io::duplex(1 << 20);
    client.write_all(b"GET k\r\n").await.unwrap();
    tokio::spawn(connection_of(&server, stream).serve());

    let mut head = [0; 9];
    tokio::time::timeout(kvs_testing::TIMEOUT, client.read_exact(&mut head)).await.unwrap().unwrap();
    assert_eq!(&head, b"$500000\r\n");
}

/// All clients share the few threads that scan the store.
#[tokio::test]
async fn scans_of_different_clients_take_turns() {
    const SCANS: usize = 100;
    const SCAN: &str = "{\"scan\":{}}\n";
    let engine = CountingEngine { read_delay: 2 * TURN_TIME, ..CountingEngine::default() };
    let server = server_of(Doubled(engine.clone()), Limits::for_values(1024), None);
    let scans = || engine.scans.load(Ordering::Relaxed);
    let mut greedy = Vec::new();
    // Starts one more client than there are threads, so that at least one client waits.
    for _ in 0..=SLOW_THREADS {
        let (mut client, stream) = tokio::io::duplex(64 * 1024);
        client.write_all(SCAN.repeat(SCANS).as_bytes()).await.unwrap();
        tokio::spawn(connection_of(&server, stream).serve());
        greedy.push(client);
    }
    while scans() == 0 {
        tokio::task::yield_now().await;
    }
    let (mut client, stream) = tokio::io::duplex(1024);
    client.write_all(SCAN.as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(connection_of(&server, stream).serve().await, CloseReason::Client);
    assert!(scans() < SCANS as u64, "{} scans ran first", scans());
}

/// The test has one thread for all sockets.
#[tokio::test]
async fn a_client_that_waits_for_the_disk_delays_no_other_and_keeps_its_order() {
    let engine = CountingEngine::default();
    engine.memory.set("cold", "1").unwrap();
    let server = server_of(Doubled(engine.clone()), Limits::for_values(1024), None);
    let ask = |requests: String| {
        let (mut client, stream) = tokio::io::duplex(1024 * 1024);
        tokio::spawn(connection_of(&server, stream).serve());
        tokio::spawn(async move {
            client.write_all(requests.as_bytes()).await.unwrap();
            client.shutdown().await.unwrap();
            let mut responses = String::new();
            client.read_to_string(&mut responses).await.unwrap();
            responses
        })
    };
    let disk = engine.disk.lock().await;
    let reader = ask("GET cold\r\n".to_owned());
    // This pipeline is longer than one read from the disk.
    let writer = ask("INCR counter\r\nEXISTS cold\r\n".repeat(2 * PREFETCHED_REQUESTS));
    let script_of_key = ask("EVAL \"return redis.call('get', KEYS[2])\" 2 warm cold\r\n".to_owned());
    let pusher = ask("RPUSH paged a\r\nMULTI\r\nRPUSH paged b\r\nEXEC\r\nLLEN paged\r\n".to_owned());
    assert_eq!(ask("SET warm 2\r\nGET warm\r\n".to_owned()).await.unwrap(), "+OK\r\n$1\r\n2\r\n");
    let script = "EVAL \"return redis.call('llen', KEYS[1])\" 1 paged cold\r\n";
    assert_eq!(ask(script.to_owned()).await.unwrap(), ":0\r\n", "a script waits only for its keys");
    assert!([&reader, &writer, &script_of_key, &pusher].iter().all(|client| !client.is_finished()));

    drop(disk);
    assert_eq!(reader.await.unwrap(), "$1\r\n1\r\n");
    assert_eq!(script_of_key.await.unwrap(), "$1\r\n1\r\n");
    assert_eq!(pusher.await.unwrap(), ":1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n:2\r\n");
    let counts: Vec<_> = (1..=2 * PREFETCHED_REQUESTS).map(|count| format!(":{count}\r\n:1\r\n")).collect();
    assert_eq!(writer.await.unwrap(), counts.concat());
}
