//! Tests the deadlines for incomplete requests, for clients that do not read, and for idle clients.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use kvs_engine::KvsEngine as _;
use kvs_testing::Doubled;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};

use super::{CountingEngine, connection_of, server_of, server_with};
use crate::close_reason::CloseReason;
use crate::connection::Connection;
use crate::limits::{Limits, MAX_PIPELINE_REQUESTS, TURN_BYTES};

/// A client that reads nothing, and counts how often the server tries to write.
#[derive(Default)]
struct StalledClient(Arc<AtomicU64>);

impl AsyncRead for StalledClient {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

impl AsyncWrite for StalledClient {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Poll::Pending
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

/// A client that sends nothing and accepts all output, but never completes a flush. A TLS connection behaves like this
/// if its last record does not fit into the socket's buffer.
struct NeverFlushes;

impl AsyncRead for NeverFlushes {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for NeverFlushes {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

fn connection_over<S: AsyncRead + AsyncWrite + Unpin>(stream: S, write_deadline: Duration) -> Connection<S> {
    let limits = Limits { write_deadline, ..Limits::for_values(1024) };
    connection_of(&server_with(limits, None), stream)
}

/// A large first request takes time to arrive. If a partial request did not count as activity, the listener would evict
/// the client during every attempt to send it.
#[tokio::test]
async fn incomplete_first_request_counts_as_activity() {
    let (mut client, stream) = tokio::io::duplex(1024);
    let connection = connection_over(stream, Duration::from_secs(1));
    let responses = Arc::clone(&connection.buffers.pipeline.responses);
    tokio::spawn(connection.serve());
    for has_sent in [false, true] {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert_eq!(responses.activity.has_sent_requests(), has_sent);
        client.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v").await.unwrap();
    }
}

/// Responses that wait for an fsync can fill the response queue. The server then stops reading from the client.
#[tokio::test]
async fn frame_deadline_pauses_while_the_server_does_not_read() {
    const LINE: Duration = Duration::from_secs(1);
    // The fsync outlasts the frame deadline, so the connection would time out if the deadline kept running.
    let engine = CountingEngine { sync_delay: LINE + Duration::from_millis(100), ..CountingEngine::default() };
    // Two of these values together are as large as `TURN_BYTES`.
    engine.memory.set("long", "v".repeat(TURN_BYTES / 2)).unwrap();
    let limits = Limits { frame_deadline: LINE, ..Limits::for_values(1_000_000) };
    let (client, stream) = tokio::io::duplex(16 * 1024);
    let serving = tokio::spawn(connection_of(&server_of(Doubled(engine), limits, None), stream).serve());
    let set = |value: &str| format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}\n");
    let requests = [set("v"), "{\"get\":{\"key\":\"long\"}}\n".repeat(2), set(&"v".repeat(1_000_000))].concat();
    let (mut reader, mut writer) = tokio::io::split(client);
    let sending = async {
        writer.write_all(requests.as_bytes()).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    let mut responses = String::new();
    let ((), read) = tokio::join!(sending, reader.read_to_string(&mut responses));
    read.unwrap();
    let responses: Vec<&str> = responses.lines().collect();
    assert_eq!((responses.len(), responses.last()), (4, Some(&"{\"ok\":null}")));
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
}

/// A client that sends without a pause nearly always has an incomplete line in transit. That client would time out if
/// the deadline did not restart with each request.
#[tokio::test]
async fn frame_deadline_restarts_per_request_and_grows_with_its_size() {
    let server = server_with(Limits::for_values(1_000_000), None);
    let mut connection = connection_of(&server, StalledClient::default());
    let long = format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{}", "v".repeat(1_000_000));
    let mut arriving = long.as_bytes();
    while connection.buffers.reader.buffer().fill_from(&mut arriving).await.unwrap() > 0 {}
    // Backdate the request by `frame_deadline`, so that a short request would have timed out by `now`.
    let now = Instant::now();
    connection.intake.accept_requests(&mut connection.buffers, None, now - connection.client.limits.frame_deadline);
    assert_eq!(
        (connection.check_deadlines(now), connection.intake.close_reason()),
        (None, None),
        "the deadline has not expired"
    );
    let mut arriving = &b"\"}}\n{\"ping\""[..];
    while connection.buffers.reader.buffer().fill_from(&mut arriving).await.unwrap() > 0 {}
    connection.intake.accept_requests(&mut connection.buffers, None, now);
    assert_eq!(connection.intake.request_began(), Some(now), "the next request begins now");
}

/// Client connection pools keep idle connections, and report an error if the server has closed one.
#[tokio::test]
async fn idle_clients_stay_connected_unless_a_limit_is_set() {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    let mut connection = connection_over(StalledClient::default(), Duration::from_secs(1));
    connection.deadlines.record_progress(Instant::now() - 30 * DAY);
    assert_eq!(connection.check_deadlines(Instant::now()), None);
    let limits = Limits { idle_deadline: DAY, ..Limits::for_values(1024) };
    let mut connection = connection_of(&server_with(limits, None), StalledClient::default());
    connection.deadlines.record_progress(Instant::now() - DAY);
    assert_eq!(connection.check_deadlines(Instant::now()), Some(CloseReason::Timeout));
}

/// Some requests take a long time in a large store. If the server closed the connection meanwhile, the client would
/// never get the result of its write.
#[tokio::test]
async fn a_client_that_waits_for_a_response_is_not_idle() {
    const IDLE: Duration = Duration::from_millis(50);
    let engine = CountingEngine { sync_delay: 4 * IDLE, ..CountingEngine::default() };
    let server = server_of(Doubled(engine), Limits { idle_deadline: IDLE, ..Limits::for_values(1024) }, None);
    let (mut client, stream) = tokio::io::duplex(1024);
    client.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").await.unwrap();
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    let mut responses = String::new();
    client.read_to_string(&mut responses).await.unwrap();
    assert_eq!(responses, "{\"ok\":null}\n");
    assert_eq!(serving.await.unwrap(), CloseReason::Timeout, "after its response, the client is idle");
}

#[tokio::test(start_paused = true)]
async fn hanging_stream_shutdown_times_out() {
    let connection = connection_over(NeverFlushes, Duration::from_millis(100));
    let served = tokio::time::timeout(Duration::from_secs(60), connection.serve()).await;
    assert_eq!(served.expect("the connection is closed"), CloseReason::Client);
}

/// Clients keep connections open for minutes without sending a request.
#[tokio::test]
async fn idle_connection_frees_the_queues_of_a_long_pipeline() {
    let mut connection = connection_over(StalledClient::default(), Duration::from_secs(1));
    connection.buffers.pipeline.waiting.reserve(MAX_PIPELINE_REQUESTS);
    connection.deadlines.record_progress(Instant::now() - Duration::from_secs(2));
    assert_eq!(connection.check_deadlines(Instant::now()), None);
    assert_eq!(connection.buffers.pipeline.waiting.capacity(), 0);
}
