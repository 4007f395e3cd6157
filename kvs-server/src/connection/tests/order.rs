//! Tests that responses are sent in the order of their requests, on every path that a request can take.

use std::time::Duration;

use kvs_engine::KvsEngine as _;
use kvs_testing::Doubled;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::{CountingEngine, connection_of, server_of, server_with};
use crate::close_reason::CloseReason;
use crate::limits::{Limits, TURN_TIME};

/// A `get` may take the fast path only if no earlier request is pending. A refused request counts as pending until its
/// error is written.
#[tokio::test]
async fn get_does_not_overtake_an_earlier_error_response() {
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    let requests = "{\"nothing\":{},\"id\":1}\n{\"get\":{\"key\":\"k\"},\"id\":2}\n";
    client.write_all(requests.as_bytes()).await.unwrap();
    tokio::spawn(connection_of(&server_with(Limits::for_values(1024), None), stream).serve());
    let mut responses = BufReader::new(client).lines();
    let refusal = responses.next_line().await.unwrap().unwrap();
    assert!(refusal.contains("\"unknown_verb\"") && refusal.ends_with(",\"id\":1}"), "{refusal}");
    assert_eq!(responses.next_line().await.unwrap().unwrap(), "{\"ok\":null,\"id\":2}");
}

/// The backup must arrive completely, whether or not another request follows it.
#[tokio::test]
async fn backup_is_sent_completely_before_later_responses() {
    let server = server_of(Doubled(CountingEngine::default()), Limits::for_values(1024), None);
    for behind in ["", "{\"get\":{\"key\":\"k\"},\"id\":2}\n"] {
        let (mut client, stream) = tokio::io::duplex(64 * 1024);
        client.write_all(b"{\"backup\":{},\"id\":1}\n").await.unwrap();
        let serving = tokio::spawn(connection_of(&server, stream).serve());
        let mut responses = String::new();
        if !behind.is_empty() {
            // The backup has begun, and can't end before the client reads more of it.
            responses.push(char::from(client.read_u8().await.unwrap()));
            client.write_all(behind.as_bytes()).await.unwrap();
        }
        client.shutdown().await.unwrap();
        client.read_to_string(&mut responses).await.unwrap();
        let mut from_the_end = responses.lines().rev();
        if !behind.is_empty() {
            assert_eq!(from_the_end.next(), Some("{\"ok\":null,\"id\":2}"));
        }
        let last = from_the_end.next().unwrap_or_default();
        assert!(last.starts_with("{\"ok\":{\"end\":"), "{} bytes without an end", responses.len());
        assert_eq!(serving.await.unwrap(), CloseReason::Client);
    }
}

/// A backup can take hours, and the requests behind it must wait that long without a timeout.
#[tokio::test]
async fn requests_behind_a_backup_do_not_time_out() {
    const DEADLINE: Duration = Duration::from_millis(50);
    let engine = CountingEngine { sync_delay: 4 * DEADLINE, ..CountingEngine::default() };
    engine.memory.set("k", "v").unwrap();
    let limits = Limits { frame_deadline: DEADLINE, idle_deadline: DEADLINE, ..Limits::for_values(1024) };
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    client.write_all(b"{\"backup\":{}}\n{\"rm\":{\"key\":\"k\"}}\n{\"ping\"").await.unwrap();
    let serving = tokio::spawn(connection_of(&server_of(Doubled(engine.clone()), limits, None), stream).serve());
    tokio::time::sleep(2 * DEADLINE).await;
    // The backup can't end before the client reads some of it.
    assert!(engine.memory.get("k").unwrap().is_some(), "the removal ran before the end of the backup");
    client.write_all(b":{}}\n").await.unwrap();
    client.shutdown().await.unwrap();
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    let mut from_the_end = responses.lines().rev();
    assert_eq!(from_the_end.next(), Some("{\"ok\":\"pong\"}"));
    assert_eq!(from_the_end.next(), Some("{\"ok\":null}"));
    assert!(from_the_end.next().is_some_and(|last| last.starts_with("{\"ok\":{\"end\":")));
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
}

/// Redis has no error for a write with an unknown outcome. Redis clients expect a disconnect instead, and then retry on
/// a new connection.
#[tokio::test]
async fn unknown_write_outcome_closes_a_redis_connection() {
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    for key in ["known", "lost", "later"] {
        let request = format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n$1\r\nv\r\n", key.len());
        client.write_all(request.as_bytes()).await.unwrap();
    }
    let server = server_of(Doubled(CountingEngine::default()), Limits::for_values(1024), None);
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    assert_eq!(responses, "+OK\r\n");
    drop(client);
    assert_eq!(serving.await.unwrap(), CloseReason::OutcomeUnknown);
}

/// The client would take the reply to the get for that of the lost request.
#[tokio::test]
async fn no_reply_follows_an_unknown_outcome() {
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    // The lost request ends its job, so the get is left for the fast path.
    client.write_all(b"PING\r\nGET lost\r\nGET k\r\n").await.unwrap();
    let engine = CountingEngine { read_delay: TURN_TIME, ..CountingEngine::default() };
    tokio::spawn(connection_of(&server_of(Doubled(engine), Limits::for_values(1024), None), stream).serve());
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    assert_eq!(responses, "+PONG\r\n");
}
