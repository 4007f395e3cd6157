//! Tests the memory limits of connections, and the errors when the memory pool is full.

use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll};
use std::time::Duration;

use kvs_engine::{KvsEngine as _, MemoryEngine};
use kvs_testing::Doubled;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, ReadBuf,
};

use super::{CountingEngine, Server, connection_of, server_of, server_with};
use crate::access::Credentials;
use crate::close_reason::CloseReason;
use crate::limits::{CONNECTION_ALLOWANCE_BYTES, Limits, UNTAKEN_DEADLINE};
use crate::memory::MemoryReservation;

/// A client that sends the same request again and again, and reads nothing.
struct FloodingClient {
    request: Vec<u8>,
    /// Bytes sent so far.
    sent: usize,
}

impl AsyncRead for FloodingClient {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, space: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // Continues where the previous buffer ended.
        let first = this.sent % this.request.len();
        let rest: Vec<u8> = this.request.iter().copied().cycle().skip(first).take(space.remaining()).collect();
        space.put_slice(&rest);
        this.sent += rest.len();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for FloodingClient {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Pending
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

/// Connects `clients` clients that send `request` repeatedly and never read. Returns the peak usage of the server's
/// memory pool, in bytes.
async fn used_by_floods(server: &Server, clients: usize, request: &[u8]) -> usize {
    let serving: Vec<_> = (0..clients)
        .map(|_| tokio::spawn(connection_of(server, FloodingClient { request: request.to_vec(), sent: 0 }).serve()))
        .collect();
    let mut highest = 0;
    for _ in 0..150 {
        tokio::time::sleep(Duration::from_millis(10)).await;
        highest = highest.max(server.0.memory.used_bytes());
    }
    assert!(serving.iter().all(|task| !task.is_finished()), "a connection was closed too early");
    serving.iter().for_each(tokio::task::JoinHandle::abort);
    highest
}

const CLIENTS: usize = 100;
const IN_FLIGHT_BYTES: usize = 1024 * 1024;

#[tokio::test(start_paused = true)]
async fn unread_responses_are_bounded_over_all_connections() {
    let limits = Limits { in_flight_bytes: IN_FLIGHT_BYTES, ..Limits::for_values(1024) };
    // Besides the memory pool's limit, allow each client the output of one turn.
    let bound = 2 * IN_FLIGHT_BYTES + CLIENTS * 48 * 1024;
    for request in [
        "{\"ping\":{}}\n",
        "{\"nothing\":{}}\n",
        "{\"info\":{}}\n",
        "*1\r\n$4\r\nINFO\r\n",
        "*2\r\n$7\r\nCOMMAND\r\n$4\r\nDOCS\r\n",
        "*2\r\n$4\r\nECHO\r\n$9\r\n123456789\r\n",
    ] {
        let used = used_by_floods(&server_with(limits.clone(), None), CLIENTS, request.as_bytes()).await;
        assert!(used < bound, "{request:?}: {used} bytes, more than {bound}");
    }
}

/// Passes each write of the server to a channel.
struct Writes(mpsc::Sender<Vec<u8>>);

impl AsyncWrite for Writes {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.send(bytes.to_vec()).unwrap();
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Large batches would need memory from the full pool. A separate socket write for each response would cost too much
/// CPU time.
#[tokio::test]
async fn a_pipeline_gets_responses_in_small_batches_while_the_memory_pool_is_full() {
    const REQUESTS: usize = 200;
    let server = server_with(Limits { in_flight_bytes: 0, ..Limits::for_values(1024) }, None);
    let requests = io::Cursor::new("{\"ping\":{}}\n".repeat(REQUESTS));
    let (sender, writes) = mpsc::channel();
    assert_eq!(connection_of(&server, tokio::io::join(requests, Writes(sender))).serve().await, CloseReason::Client);
    let writes: Vec<Vec<u8>> = writes.try_iter().collect();
    assert_eq!(writes.concat(), "{\"ok\":\"pong\"}\n".repeat(REQUESTS).as_bytes());
    assert!((5..=20).contains(&writes.len()), "{} writes", writes.len());
}

/// Creates a server with a full memory pool. Its key `k` has a value of `bytes` bytes.
fn full_server_with_value(bytes: usize) -> Server {
    let engine = MemoryEngine::new();
    engine.set("k", vec![b'v'; bytes]).unwrap();
    server_of(engine, Limits { in_flight_bytes: 0, ..Limits::for_values(100_000) }, None)
}

#[tokio::test]
async fn full_memory_pool_does_not_refuse_a_pipeline_of_small_gets() {
    const REQUESTS: usize = 100;
    let requests = io::Cursor::new("{\"get\":{\"key\":\"k\"}}\n".repeat(REQUESTS));
    let (sender, writes) = mpsc::channel();
    connection_of(&full_server_with_value(1_000), tokio::io::join(requests, Writes(sender))).serve().await;
    let responses = String::from_utf8(writes.try_iter().flatten().collect()).unwrap();
    assert_eq!(responses.lines().filter(|line| line.starts_with("{\"ok\":\"vvv")).count(), REQUESTS);
}

#[tokio::test(start_paused = true)]
async fn full_memory_pool_keeps_the_output_of_a_stalled_reader_small() {
    let used = used_by_floods(&full_server_with_value(10_000), 1, b"{\"get\":{\"key\":\"k\"}}\n").await;
    assert!(used <= 3 * CONNECTION_ALLOWANCE_BYTES, "{used} bytes");
}

#[tokio::test]
async fn full_memory_pool_refuses_a_get_before_reading_the_value() {
    let engine = CountingEngine::default();
    engine.memory.set("long", vec![b'v'; 100_000]).unwrap();
    engine.memory.set("short", "v").unwrap();
    let limits = Limits { in_flight_bytes: 0, ..Limits::for_values(100_000) };
    let server = server_of(Doubled(engine.clone()), limits, None);
    let (mut client, stream) = tokio::io::duplex(64 * 1024);
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    let requests = "{\"get\":{\"key\":\"long\"}}\n{\"length\":{\"key\":\"long\"}}\n{\"get\":{\"key\":\"short\"}}\n";
    client.write_all(requests.as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    let responses: Vec<&str> = responses.lines().collect();
    assert!(responses[0].contains("\"busy\""), "{responses:?}");
    assert_eq!(responses[1..], ["{\"ok\":100000}", "{\"ok\":\"v\"}"]);
    assert_eq!(engine.reads.load(Ordering::Relaxed), 2, "the refused get must not read the value");
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
}

/// A refused `get` must not block the connection. A `take` must return its value, because the store has already removed
/// the key.
#[tokio::test]
async fn full_memory_pool_refuses_get_but_returns_the_value_of_take() {
    let engine = MemoryEngine::new();
    engine.set("long", vec![b'v'; 100_000]).unwrap();
    // This value and the buffers of the connection together exceed the connection's allowance.
    let taken = "v".repeat(CONNECTION_ALLOWANCE_BYTES - 1_000);
    engine.set("taken", taken.as_str()).unwrap();
    let server = server_of(engine, Limits { in_flight_bytes: 0, ..Limits::for_values(100_000) }, None);
    let (client, stream) = tokio::io::duplex(64 * 1024);
    let connection = connection_of(&server, stream);
    tokio::spawn(connection.serve());
    let (mut client, mut response) = (BufReader::new(client), String::new());
    client.write_all(b"{\"get\":{\"key\":\"long\"}}\n").await.unwrap();
    client.read_line(&mut response).await.unwrap();
    assert!(response.contains("\"busy\""), "{response}");
    response.clear();
    client.write_all(b"{\"take\":{\"key\":\"taken\"}}\n").await.unwrap();
    client.read_line(&mut response).await.unwrap();
    assert!(response == format!("{{\"ok\":\"{taken}\"}}\n"), "the response has {} bytes", response.len());
}

#[tokio::test(start_paused = true)]
async fn stalled_unauthenticated_clients_use_little_memory() {
    // The memory pool has more than enough room.
    for request in ["{\"ping\":{}}\n", "{\"get\":{\"key\":\"k\"}}\n", "*2\r\n$4\r\nECHO\r\n$9\r\n123456789\r\n"] {
        let credentials = Credentials::parse("tokens: [{name: n, role: read, token: a-token-of-some-length}]").unwrap();
        let server = server_with(Limits::for_values(1024), Some(credentials));
        let used = used_by_floods(&server, CLIENTS, request.as_bytes()).await;
        assert!(used < CLIENTS * 32 * 1024, "{request:?}: {used} bytes");
    }
}

/// Nearly all Redis clients send a whole pipeline before they read. Without read-ahead, client and server would
/// deadlock.
#[tokio::test(start_paused = true)]
async fn a_client_may_write_a_whole_pipeline_before_it_reads() {
    const GETS: usize = 10_000;
    const MIB: usize = 1024 * 1024;
    let engine = MemoryEngine::new();
    engine.set("k", "v".repeat(1_000)).unwrap();
    // In the second round, the memory pool starts nearly full, which disables read-ahead until `others` is dropped.
    for others_bytes in [0, 14 * MIB] {
        let limits = Limits { in_flight_bytes: 16 * MIB, ..Limits::for_values(1_000) };
        let server = server_of(engine.clone(), limits, None);
        let mut others = MemoryReservation::new(Arc::clone(&server.0.memory));
        others.set(others_bytes);
        // The stream's buffer is too small for all requests.
        let (mut client, stream) = tokio::io::duplex(16 * 1024);
        let serving = tokio::spawn(connection_of(&server, stream).serve());
        let sending = tokio::spawn(async move {
            client.write_all("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n".repeat(GETS).as_bytes()).await.unwrap();
            client.shutdown().await.unwrap();
            let mut responses = String::new();
            client.read_to_string(&mut responses).await.unwrap();
            responses.lines().count()
        });
        // The paused clock advances only when client and server both wait.
        tokio::time::sleep(Duration::from_millis(10)).await;
        drop(others);
        assert_eq!(sending.await.unwrap(), 2 * GETS, "each response has a length and a value");
        assert_eq!(serving.await.unwrap(), CloseReason::Client);
    }
}

/// The slow client reads every 2 s. The stalled client reads one byte and then stops.
#[tokio::test(start_paused = true)]
async fn memory_pressure_disconnects_stalled_readers_but_not_slow_ones() {
    const VALUE_BYTES: usize = 200_000;
    let engine = MemoryEngine::new();
    engine.set("k", vec![b'v'; VALUE_BYTES]).unwrap();
    let server = server_of(engine, Limits::for_values(VALUE_BYTES), None);
    let mut clients = Vec::new();
    for _ in 0..2 {
        let (mut client, stream) = tokio::io::duplex(64 * 1024);
        let serving = tokio::spawn(connection_of(&server, stream).serve());
        client.write_all(b"{\"get\":{\"key\":\"k\"}}\n").await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), b'{');
        clients.push((client, serving));
    }
    let (mut slow, _) = clients.pop().unwrap();
    let (_stalled, serving) = clients.pop().unwrap();
    // Lets both connections start waiting before the memory pool is used up.
    tokio::time::sleep(Duration::from_millis(10)).await;
    let mut others = MemoryReservation::new(Arc::clone(&server.0.memory));
    others.set(2 * server.0.memory.limit_bytes());
    let mut response: Vec<u8> = Vec::with_capacity(2 * VALUE_BYTES);
    while !response.ends_with(b"\n") {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let count = slow.read_buf(&mut response).await.unwrap();
        assert!(count > 0, "the slow client was disconnected after {} bytes", response.len());
    }
    assert_eq!(response.len(), VALUE_BYTES + 9);
    let result = tokio::time::timeout(UNTAKEN_DEADLINE, serving).await;
    assert_eq!(result.expect("the client that does not read is still connected").unwrap(), CloseReason::Unread);
}

#[tokio::test]
async fn memory_of_an_oversized_request_is_released_at_once() {
    let limits = Limits::for_values(1024);
    let line = vec![b'{'; limits.frame_bytes + 1];
    let server = server_with(limits, None);
    // The stream's buffer is too small for the whole error response, and the client reads only one byte.
    let (mut client, stream) = tokio::io::duplex(64);
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    client.write_all(&line).await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), b'{');
    assert_eq!(server.0.memory.used_bytes(), 0);
    assert!(!serving.is_finished(), "the connection waits for the client");
}
