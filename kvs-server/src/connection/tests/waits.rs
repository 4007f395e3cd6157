//! Waits and deadlines: incomplete requests, clients that do not read, and idle clients.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use kvs_engine::KvsEngine as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};

use super::{CountsReads, connection_of, server_of, server_with};
use crate::connection::Connection;
use crate::connection::close_reason::CloseReason;
use crate::limits::{Limits, MAX_PIPELINE_REQUESTS, TURN_BYTES};

/// A client that reads nothing, and counts how often the server tries to write.
#[derive(Default)]
struct TakesNothing(Arc<AtomicU64>);

impl AsyncRead for TakesNothing {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

impl AsyncWrite for TakesNothing {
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

/// A client that sends nothing and accepts all output, but whose flush never completes, like a TLS connection whose
/// last record has no room in the socket's buffer.
struct NeverDone;

impl AsyncRead for NeverDone {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for NeverDone {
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

/// Otherwise a client that begins with a long value would be disconnected while the value arrives, and again at each
/// retry.
#[tokio::test]
async fn a_client_that_has_begun_a_request_stays_connected() {
    let (mut client, stream) = tokio::io::duplex(1024);
    let connection = connection_over(stream, Duration::from_secs(1));
    let responses = Arc::clone(&connection.buffers.pipeline.responses);
    tokio::spawn(connection.serve());
    for said in [false, true] {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert_eq!(responses.activity.has_sent_requests(), said);
        client.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v").await.unwrap();
    }
}

/// Responses that wait for the disk can leave no room for more requests, and then the server does not read from the
/// client.
#[tokio::test]
async fn a_line_that_is_not_read_has_no_deadline() {
    const LINE: Duration = Duration::from_secs(1);
    // Slow, but not so slow that the server itself seems to have been suspended.
    let engine = CountsReads { syncs_for: LINE + Duration::from_millis(100), ..CountsReads::default() };
    // Two of these values reach the limit.
    engine.memory.set("long", "v".repeat(TURN_BYTES / 2)).unwrap();
    let limits = Limits { frame_deadline: LINE, ..Limits::for_values(1_000_000) };
    let (client, stream) = tokio::io::duplex(16 * 1024);
    let serving = tokio::spawn(connection_of(&server_of(engine, limits, None), stream).serve());
    let set = |value: &str| format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}\n");
    let requests = [set("v"), "{\"get\":{\"key\":\"long\"}}\n".repeat(2), set(&"v".repeat(1_000_000))].concat();
    let (mut reader, mut writer) = tokio::io::split(client);
    let asking = async {
        writer.write_all(requests.as_bytes()).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    let mut answers = String::new();
    let ((), read) = tokio::join!(asking, reader.read_to_string(&mut answers));
    read.unwrap();
    let answers: Vec<&str> = answers.lines().collect();
    assert_eq!((answers.len(), answers.last()), (4, Some(&"{\"ok\":null}")));
    assert_eq!(serving.await.unwrap(), CloseReason::Client);
}

/// A client that sends without a pause nearly always has an incomplete line in transit.
#[tokio::test]
async fn each_line_has_a_time_of_its_own_and_a_long_one_has_more() {
    let server = server_with(Limits::for_values(1_000_000), None);
    let mut connection = connection_of(&server, TakesNothing::default());
    let long = format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{}", "v".repeat(1_000_000));
    let mut arriving = long.as_bytes();
    while connection.buffers.reader.buffer().fill_from(&mut arriving).await.unwrap() > 0 {}
    // This is past the deadline of a short line.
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

/// Connection pools keep idle connections, and fail when they use a closed one.
#[tokio::test]
async fn idle_clients_stay_connected_unless_a_limit_is_set() {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    let mut connection = connection_over(TakesNothing::default(), Duration::from_secs(1));
    connection.deadlines.record_progress(Instant::now() - 30 * DAY);
    assert_eq!(connection.check_deadlines(Instant::now()), None);
    let limits = Limits { idle_deadline: DAY, ..Limits::for_values(1024) };
    let mut connection = connection_of(&server_with(limits, None), TakesNothing::default());
    connection.deadlines.record_progress(Instant::now() - DAY);
    assert_eq!(connection.check_deadlines(Instant::now()), Some(CloseReason::Timeout));
}

/// Some requests take long in a large store, and a client must learn the result of its write.
#[tokio::test]
async fn a_client_that_waits_for_a_response_is_not_idle() {
    const IDLE: Duration = Duration::from_millis(50);
    let engine = CountsReads { syncs_for: 4 * IDLE, ..CountsReads::default() };
    let server = server_of(engine, Limits { idle_deadline: IDLE, ..Limits::for_values(1024) }, None);
    let (mut client, stream) = tokio::io::duplex(1024);
    client.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").await.unwrap();
    let serving = tokio::spawn(connection_of(&server, stream).serve());
    let mut answers = String::new();
    client.read_to_string(&mut answers).await.unwrap();
    assert_eq!(answers, "{\"ok\":null}\n");
    assert_eq!(serving.await.unwrap(), CloseReason::Timeout, "after its response, the client is idle");
}

#[tokio::test]
async fn a_stream_that_never_closes_is_let_go_of() {
    let connection = connection_over(NeverDone, Duration::from_millis(100));
    let served = tokio::time::timeout(Duration::from_secs(60), connection.serve()).await;
    assert_eq!(served.expect("the connection is closed"), CloseReason::Client);
}

/// Clients keep connections open for minutes without sending a request.
#[tokio::test]
async fn a_long_pipeline_leaves_no_memory_behind() {
    let mut connection = connection_over(TakesNothing::default(), Duration::from_secs(1));
    connection.buffers.pipeline.new.reserve(MAX_PIPELINE_REQUESTS);
    connection.buffers.writer.done.reserve(MAX_PIPELINE_REQUESTS);
    connection.deadlines.record_progress(Instant::now() - Duration::from_secs(2));
    assert_eq!(connection.check_deadlines(Instant::now()), None);
    assert_eq!((connection.buffers.pipeline.new.capacity(), connection.buffers.writer.done.capacity()), (0, 0));
}
