//! Malformed, oversized, slow and greedy clients get an error or a closed connection. Memory use is limited, and the
//! server continues to serve others.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use kvs_engine::{KvStore, KvsEngine as _, Options, SyncPolicy};
use kvs_protocol::limits::{DEFAULT_MAX_FRAME_BYTES, HIGHEST_MAX_VALUE_BYTES};
use kvs_server::limits::{MAX_OUTPUT_BYTES, UNTAKEN_DEADLINE};
use kvs_testing::resp::{Client, Reply, bulk, command as command_of, is_error, ok};
use kvs_testing::take_permit;
use rustix::process::Signal;
use support::{PATIENCE, Process, Wire, code_of, command, until};
use tempfile::tempdir;

/// Maximum growth of a server's memory during one kind of attack, in bytes.
const GROWTH_BYTES: usize = 128 * 1024 * 1024;
/// The pause between two samples of a server's memory, which leaves the CPU to the server.
const SAMPLE_PAUSE: Duration = Duration::from_millis(10);

/// Checks that the server responds to another client.
fn assert_responsive(server: &Process) {
    assert_eq!(Wire::connect(server.addr).ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
}

#[test]
fn invalid_json_gets_one_error_and_closes_the_connection() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    for garbage in
        ["{]\n", "{\"get\":\n", "{\"get\":{\"key\":\"k\"}} x\n", "{\"get\":{\"key\":\"\u{1}\"}}\n", "{\u{0}\n"]
    {
        let mut client = Wire::connect(server.addr);
        client.send(format!("{{\"ping\":{{}}}}\n{garbage}{{\"set\":{{\"key\":\"smuggled\",\"value\":\"v\"}}}}\n"));
        // The valid request before the invalid line still gets its response.
        assert_eq!(client.line().unwrap(), r#"{"ok":"pong"}"#);
        assert_eq!(code_of(&client.line().unwrap()), "malformed", "{garbage}");
        assert_eq!(client.line(), None, "{garbage}: the connection is closed");
    }
    // Input in another protocol may contain no line end, so the error must not wait for one.
    for garbage in ["GET / HTTP/1.1", " \t[1", "\u{0}"] {
        let mut client = Wire::connect(server.addr);
        client.send(format!("{{\"ping\":{{}}}}\n{garbage}"));
        assert_eq!(client.line().unwrap(), r#"{"ok":"pong"}"#);
        assert_eq!(code_of(&client.line().unwrap()), "malformed", "{garbage}");
        assert_eq!(client.line(), None, "{garbage}: the connection is closed");
    }
    assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"smuggled"}}"#), r#"{"ok":null}"#);
}

#[test]
fn other_protocols_get_one_error_and_are_disconnected() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let smuggled = "{\"set\":{\"key\":\"smuggled\",\"value\":\"v\"}}\n";
    let post = format!("POST / HTTP/1.1\r\nHost: kvs\r\nContent-Length: {}\r\n\r\n{smuggled}", smuggled.len());
    for (bytes, name) in [
        (b"GET / HTTP/1.1\r\nHost: kvs\r\n\r\n".to_vec(), "HTTP"),
        (post.into_bytes(), "HTTP"),
        (b"\x16\x03\x01\x00\xa5\x01".to_vec(), "TLS"),
        (b"\r\nPROPFIND /a HTTP/1.1\r\n\r\nSET smuggled v\r\n".to_vec(), "HTTP"),
        (b"[1]\n".to_vec(), "`{`"),
        (vec![0xff; 100], "`{`"),
    ] {
        let mut client = Wire::connect(server.addr);
        client.send(&bytes);
        client.send(smuggled);
        if name == "HTTP" {
            assert_eq!(client.line().unwrap(), "HTTP/1.1 400 Bad Request\r");
            while client.line().unwrap() != "\r" {}
        }
        let line = client.line().unwrap();
        assert!(line.contains(name), "{:?}: {line}", String::from_utf8_lossy(&bytes));
        assert_eq!(code_of(&line), "wrong_protocol");
        assert_eq!(client.line(), None, "the connection is closed after one line");
    }
    // This byte could begin a byte order mark, but the client half-closes the connection before it sends a second one.
    let mut client = Wire::connect(server.addr);
    client.send([0xef]);
    client.stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(code_of(&client.line().unwrap()), "wrong_protocol");
    assert_eq!(client.line(), None);
    assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"smuggled"}}"#), r#"{"ok":null}"#);
}

#[test]
fn an_oversized_line_is_refused_with_bounded_memory() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--max-value-bytes", "1048576"]);
    let before = server.resident_bytes();
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let mut client = Wire::connect(server.addr);
                let mut sending = client.stream.try_clone().unwrap();
                let sender = scope.spawn(move || {
                    let piece = vec![b'x'; 64 * 1024];
                    let mut sent = sending.write(b"{\"get\":{\"key\":\"").unwrap();
                    // Send up to ten times the maximum frame size, or until the server closes the connection.
                    while sent < 10 * DEFAULT_MAX_FRAME_BYTES {
                        match sending.write(&piece) {
                            Ok(count) => sent += count,
                            Err(_) => break,
                        }
                    }
                    sent
                });
                let line = client.line().unwrap();
                match code_of(&line).as_str() {
                    "too_large" => {
                        assert!(line.contains(&DEFAULT_MAX_FRAME_BYTES.to_string()), "{line}")
                    }
                    other => panic!("{other}: {line}"),
                }
                assert_eq!(client.line(), None);
                assert!(sender.join().unwrap() < 10 * DEFAULT_MAX_FRAME_BYTES, "the server stopped reading");
            });
        }
    });
    let grown = server.resident_bytes().saturating_sub(before);
    assert!(grown < GROWTH_BYTES, "grown by {grown} bytes");
    assert_responsive(&server);
    until("all bytes in flight are released", || (server.metric("kvs_in_flight_bytes") == 0.0).then_some(()));
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn the_largest_configurable_value_is_accepted_and_one_more_byte_is_refused() {
    const LIMIT: usize = HIGHEST_MAX_VALUE_BYTES;
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--max-value-bytes", &LIMIT.to_string(), "--sync", "os"]);
    let over = "v".repeat(LIMIT + 1);
    let names = ["value", &(LIMIT + 1).to_string(), &LIMIT.to_string(), "maxValueBytes"];
    // The cases run in parallel, because a debug build of the server is slow with large values.
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut client = Client::connect(server.addr);
            assert_eq!(client.ask(&["SET", "longest", &over[1..]]), ok());
            assert!(client.ask(&["GET", "longest"]) == bulk(&over[1..]), "the value has changed");
        });
        scope.spawn(|| {
            let mut client = Client::connect(server.addr);
            let reply = client.ask(&["SET", "over", &over[..]]);
            assert!(kvs_testing::resp::is_error_with(&reply, &names), "{reply:?}");
            assert_eq!(client.ask(&["GET", "over"]), Reply::Nil, "the connection stays open");
        });
        let mut client = Wire::connect(server.addr);
        let line = client.ask(&format!("{{\"set\":{{\"key\":\"over\",\"value\":\"{over}\"}},\"id\":1}}"));
        assert_eq!(code_of(&line), "too_large");
        support::assert_names(&line, &names);
        assert_eq!(client.ask(r#"{"get":{"key":"over"}}"#), r#"{"ok":null}"#, "the connection stays open");
    });
}

#[test]
fn long_lines_share_a_memory_limit_and_small_requests_still_pass() {
    const CLIENTS: usize = 40;
    const LINE_BYTES: usize = 1_500_000;
    const LIMIT_BYTES: usize = 16 * 1024 * 1024;
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--limits-in-flight-bytes", &LIMIT_BYTES.to_string()]);
    let before = server.resident_bytes();
    // Each client sends the beginning of a valid line of 1.5 MB. Buffering all these lines would take 60 MB.
    let clients: Vec<Wire> = (0..CLIENTS).map(|_| Wire::connect(server.addr)).collect();
    let send = |client: &Wire| {
        (&client.stream).write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"").unwrap();
        // Ignore the error: the server closes a connection if it has no memory for the request.
        let _ = (&client.stream).write_all(&vec![b'x'; LINE_BYTES]);
    };
    // If all began at once, each could get a part of its memory, and wait in vain for the rest.
    send(&clients[0]);
    until("the first line is buffered", || {
        (server.metric("kvs_in_flight_bytes") > 0.9 * LINE_BYTES as f64).then_some(())
    });

    let mut highest = before;
    thread::scope(|scope| {
        let senders: Vec<_> = clients[1..].iter().map(|client| scope.spawn(move || send(client))).collect();
        while !senders.iter().all(thread::ScopedJoinHandle::is_finished) {
            highest = highest.max(server.resident_bytes());
            assert_responsive(&server);
            thread::sleep(SAMPLE_PAUSE);
        }
    });
    let busy = until("clients beyond the memory limit get an error", || {
        highest = highest.max(server.resident_bytes());
        let closed = server.metric("kvs_connections_closed_total{listener=\"client\",reason=\"busy\"}");
        (closed >= (CLIENTS / 2) as f64).then_some(closed)
    });
    assert!(busy < CLIENTS as f64, "some clients are within the memory limit");
    let refused = clients.iter().filter(|client| {
        client.stream.set_read_timeout(Some(Duration::from_millis(10))).unwrap();
        let mut line = [0; 64];
        let count = (&client.stream).read(&mut line).unwrap_or_default();
        line[..count].starts_with(b"{\"error\":{\"code\":\"busy\"")
    });
    assert!(refused.count() >= CLIENTS / 2);
    let grown = highest - before;
    assert!(grown < 3 * LIMIT_BYTES, "grown by {grown} bytes");
    drop(clients);
    until("all bytes in flight are released", || (server.metric("kvs_in_flight_bytes") == 0.0).then_some(()));
    let value = "x".repeat(1_000_000);
    let response = Wire::connect(server.addr).ask(&format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}"));
    assert_eq!(response, r#"{"ok":null}"#, "memory is available again");
}

#[test]
fn a_slow_sender_times_out_while_others_are_served() {
    const FRAME_DEADLINE: Duration = Duration::from_millis(700);
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--limits-frame-deadline-ms", "700"]);
    let began = Instant::now();
    // The first client sends a byte now and then and never completes its line. The second client stops after half a
    // line. The third client stops after a byte that could begin a byte order mark.
    let mut trickling = Wire::connect(server.addr);
    let mut silent = Wire::connect(server.addr);
    let mut undecided = Wire::connect(server.addr);
    trickling.send("{");
    undecided.send([0xef]);
    silent.send("{\"ping\":{}}\n{\"get\":");
    assert_eq!(silent.line().unwrap(), r#"{"ok":"pong"}"#);
    let mut drip = trickling.stream.try_clone().unwrap();
    let dripping = thread::spawn(move || {
        while drip.write_all(b" ").is_ok() {
            thread::sleep(Duration::from_millis(100));
        }
    });
    for _ in 0..20 {
        assert_responsive(&server);
    }
    for mut client in [trickling, silent, undecided] {
        let line = client.line().unwrap();
        assert_eq!(code_of(&line), "timeout", "{line}");
        assert_eq!(client.line(), None);
        assert!(began.elapsed() >= FRAME_DEADLINE, "closed before the deadline, after {:?}", began.elapsed());
        client.stream.shutdown(Shutdown::Both).unwrap_or_default();
    }
    dripping.join().unwrap();
}

#[test]
fn a_client_that_never_reads_is_closed_at_the_write_deadline() {
    const WRITE_DEADLINE: Duration = Duration::from_secs(1);
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--limits-write-deadline-ms", "1000"]);
    let value = "x".repeat(256 * 1024);
    Wire::connect(server.addr).ask(&format!("{{\"set\":{{\"key\":\"big\",\"value\":\"{value}\"}}}}"));
    let before = server.resident_bytes();
    let began = Instant::now();
    let request = "{\"get\":{\"key\":\"big\"}}\n".repeat(1000);
    let greedy: Vec<TcpStream> = (0..20)
        .map(|_| {
            let mut stream = TcpStream::connect(server.addr).unwrap();
            stream.set_nonblocking(true).unwrap();
            // 20 clients request 256 MB each. They send as much as the sockets accept, and never read a response.
            let mut rest = request.as_bytes();
            while let Ok(count @ 1..) = stream.write(rest) {
                rest = &rest[count..];
                if rest.is_empty() {
                    break;
                }
            }
            stream
        })
        .collect();
    let mut highest = 0;
    until("the server has closed them all", || {
        highest = highest.max(server.resident_bytes());
        assert_responsive(&server);
        (server.metric("kvs_connections_closed_total{listener=\"client\",reason=\"unread\"}") >= 20.0).then_some(())
    });
    assert!(began.elapsed() >= WRITE_DEADLINE, "closed before the deadline, after {:?}", began.elapsed());
    // Each connection buffers at most `MAX_OUTPUT_BYTES` plus one response. Reallocating the buffer briefly doubles its
    // memory.
    let bound = 20 * 4 * MAX_OUTPUT_BYTES;
    assert!(highest - before < bound, "grown by {} bytes, more than {bound}", highest - before);
    drop(greedy);
    let log = server.stop();
    assert!(
        log.contains("limits.writeDeadlineMs") && log.contains("\"client\":\"127.0.0.1:"),
        "the reason is logged: {log}"
    );
}

/// Runs with two pool strategies, because the server buffers a value in a different place if a worker thread reads it.
#[test]
fn unread_large_responses_share_a_memory_limit() {
    for pool in ["inline", "sharedQueue"] {
        large_responses_are_bounded(pool);
    }
}

fn large_responses_are_bounded(pool: &str) {
    const CLIENTS: usize = 100;
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--pool", pool]);
    let value = "x".repeat(1_000_000);
    Wire::connect(server.addr).ask(&format!("{{\"set\":{{\"key\":\"big\",\"value\":\"{value}\"}}}}"));
    let before = server.resident_bytes();
    // If the server buffered all responses, it would need at least 2 MB per client.
    let mut clients: Vec<Wire> = (0..CLIENTS)
        .map(|_| {
            let mut client = Wire::connect(server.addr);
            client.send("{\"get\":{\"key\":\"big\"},\"id\":7}\n".repeat(4));
            client
        })
        .collect();
    let mut highest = before;
    until("clients beyond the memory limit get an error", || {
        highest = highest.max(server.resident_bytes());
        let (_, text) = server.admin("/metrics");
        let series = "kvs_request_errors_total{code=\"busy\"} ";
        let refused: f64 = text.lines().find_map(|line| line.strip_prefix(series))?.parse().unwrap();
        // Each refused client causes at least one error.
        (refused >= CLIENTS as f64 / 5.0).then_some(())
    });
    let grown = highest.max(server.resident_bytes()) - before;
    assert!(grown < GROWTH_BYTES, "{pool}: grown by {grown} bytes");
    assert_responsive(&server);
    for _ in 0..4 {
        let line = clients.last_mut().unwrap().line().unwrap();
        assert!(line.ends_with(",\"id\":7}"), "the error lacks the id of its request: {}", &line[line.len() - 100..]);
    }
    drop(clients);
    until("all bytes in flight are released", || (server.metric("kvs_in_flight_bytes") == 0.0).then_some(()));
    assert_eq!(Wire::connect(server.addr).ask("{\"get\":{\"key\":\"big\"}}").len(), 1_000_009);
}

/// Only large values may wait for memory. Otherwise a few stalled readers with one request each could block nearly all
/// gets of other clients. Runs with two pool strategies, because the strategies buffer values in different places.
#[test]
fn stalled_readers_delay_large_values_but_not_small_ones() {
    // Run the cases in parallel, because each one waits for `UNTAKEN_DEADLINE`, which is not configurable.
    thread::scope(|scope| {
        scope.spawn(|| small_values_pass_stalled_readers("inline"));
        scope.spawn(|| small_values_pass_stalled_readers("sharedQueue"));
    });
}

fn small_values_pass_stalled_readers(pool: &str) {
    const IN_FLIGHT_BYTES: usize = 8 * 1024 * 1024;
    // Encoded in JSON, the requested value takes at least 768 KiB of memory for each client.
    const STALLED_READERS: usize = 11;
    const LONG_BYTES: usize = 128 * 1024;
    const SHORT_BYTES: usize = 16_000;
    const PIPELINE: usize = 40;
    let here = tempdir().unwrap();
    let limit = IN_FLIGHT_BYTES.to_string();
    let server = Process::start(here.path(), &["--pool", pool, "--limits-in-flight-bytes", &limit]);
    let mut client = Wire::connect(server.addr);
    for (key, value) in [
        ("stalled", "\\u0001".repeat(LONG_BYTES)),
        ("long", "x".repeat(LONG_BYTES)),
        ("short", "x".repeat(SHORT_BYTES)),
    ] {
        assert_eq!(client.ask(&format!("{{\"set\":{{\"key\":\"{key}\",\"value\":\"{value}\"}}}}")), r#"{"ok":null}"#);
    }
    let _deaf: Vec<Wire> = (0..STALLED_READERS)
        .map(|_| {
            let mut stalled = Wire::connect(server.addr);
            stalled.send("{\"get\":{\"key\":\"stalled\"}}\n");
            stalled
        })
        .collect();
    let nearly_all = 0.95 * IN_FLIGHT_BYTES as f64;
    until("the clients use nearly all memory", || (server.metric("kvs_in_flight_bytes") > nearly_all).then_some(()));
    // Send three single gets, and then a pipeline of gets.
    for count in [1, 1, 1, PIPELINE] {
        client.send("{\"get\":{\"key\":\"short\"}}\n".repeat(count));
        for _ in 0..count {
            let response = client.line().unwrap();
            assert_eq!(response.len(), SHORT_BYTES + 9, "{pool}: {}", &response[..100.min(response.len())]);
        }
    }
    // This wait is shorter than `WRITE_DEADLINE`, so only the shortened deadline can free the memory.
    until("large values are sent again", || {
        (client.ask("{\"get\":{\"key\":\"long\"}}").len() == LONG_BYTES + 9).then_some(())
    });
}

/// A connection must release its memory reservation after a large value. Otherwise a client that continues with small
/// requests would block other clients.
#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn large_values_leave_no_reserved_memory_behind() {
    const CLIENTS: usize = 80;
    let here = tempdir().unwrap();
    // Extend the frame deadline. Each client leaves an incomplete line, which must not time out during the test.
    let server = Process::start(here.path(), &["--limits-frame-deadline-ms", "600000"]);
    let value = "x".repeat(1_000_000);
    let mut clients: Vec<Wire> = (0..CLIENTS).map(|_| Wire::connect(server.addr)).collect();
    for client in &mut clients {
        let set = format!("{{\"set\":{{\"key\":\"big\",\"value\":\"{value}\"}}}}");
        assert_eq!(client.ask(&set), "{\"ok\":null}");
        assert_eq!(client.ask("{\"get\":{\"key\":\"big\"}}").len(), 1_000_009);
        // Send part of another request. An incomplete request must not keep the memory reserved either.
        client.send("{\"ping\"");
    }
    for client in &mut clients {
        assert_eq!(client.ask(":{}}"), "{\"ok\":\"pong\"}");
    }
    assert_eq!(server.metric("kvs_in_flight_bytes"), 0.0);
}

/// GETDEL must not lose a value that it has removed, so the server reserves memory for the response before it removes
/// the value.
#[test]
fn unread_getdel_responses_share_a_memory_limit_and_lose_no_value() {
    const CLIENTS: usize = 24;
    const KEYS: usize = 12;
    take_permit();
    let here = tempdir().unwrap();
    let options = Options { sync: SyncPolicy::Os, ..Options::default() };
    let store = KvStore::open_with(here.path().join("kvs"), options).unwrap();
    let key = |client, number| format!("{client}-{number}");
    let all = || (0..CLIENTS).flat_map(|client| (0..KEYS).map(move |number| (client, number)));
    all().for_each(|(client, number)| store.set(key(client, number), vec![b'x'; 1_000_000]).unwrap());
    store.close().unwrap();
    drop(store);
    let server = Process::start(here.path(), &[]);
    let before = server.resident_beside_files_bytes();
    let mut clients: Vec<Client> = (0..CLIENTS).map(|_| Client::connect(server.addr)).collect();
    for (client, connection) in clients.iter_mut().enumerate() {
        let words = |number| command_of(&["GETDEL", &key(client, number)]);
        connection.send((0..KEYS).flat_map(words).collect::<Vec<u8>>());
    }
    let (began, mut highest) = (Instant::now(), before);
    // Stays below the deadline after which a stalled reader is disconnected.
    while began.elapsed() < UNTAKEN_DEADLINE / 2 {
        highest = highest.max(server.resident_beside_files_bytes());
        assert_responsive(&server);
        thread::sleep(SAMPLE_PAUSE);
    }
    let grown = highest - before;
    assert!(grown < GROWTH_BYTES, "grown by {grown} bytes");
    let kept_of = |client: &mut Client| -> Vec<i64> {
        let kept = |reply| match reply {
            Reply::Bulk(value) => i64::from(value.len() != 1_000_000),
            reply => i64::from(is_error(&reply, "BUSY ")),
        };
        (0..KEYS).map(|_| kept(client.reply().unwrap())).collect()
    };
    // The clients read in parallel, so that each client reads something before its deadline.
    let kept: Vec<Vec<i64>> = thread::scope(|scope| {
        let taking: Vec<_> = clients.iter_mut().map(|client| scope.spawn(move || kept_of(client))).collect();
        taking.into_iter().map(|client| client.join().unwrap()).collect()
    });
    // Each value was either sent or is still in the store.
    let mut asking = Client::connect(server.addr);
    let mut given = 0;
    for (client, number) in all() {
        let kept = kept[client][number];
        assert_eq!(asking.ask(&["EXISTS", &key(client, number)]), Reply::Number(kept), "{client}-{number}");
        given += 1 - kept;
    }
    assert!(given >= CLIENTS as i64, "{given} values were sent");
    until("all bytes in flight are released", || (server.metric("kvs_in_flight_bytes") == 0.0).then_some(()));
}

/// Floods the server with `request` from `clients` connections that never read. Returns the peak growth of the server's
/// memory, in bytes.
fn growth_from_stalled_readers(server: &Process, clients: usize, request: &[u8]) -> usize {
    const ATTACK: Duration = Duration::from_secs(3);
    let before = server.resident_bytes();
    let requests = request.repeat((64 * 1024 / request.len()).max(1));
    let connect = |_| {
        let stream = TcpStream::connect(server.addr).unwrap();
        stream.set_nonblocking(true).unwrap();
        (stream, 0)
    };
    let mut stalled: Vec<(TcpStream, usize)> = (0..clients).map(connect).collect();
    let (began, mut highest) = (Instant::now(), before);
    while began.elapsed() < ATTACK && highest - before < 2 * GROWTH_BYTES {
        for (stream, sent) in &mut stalled {
            // A write fails if the buffer is full or the connection is closed. Both cases count as 0 bytes sent.
            *sent = (*sent + stream.write(&requests[*sent..]).unwrap_or(0)) % requests.len();
        }
        highest = highest.max(server.resident_bytes());
        thread::sleep(Duration::from_millis(5));
    }
    highest - before
}

#[test]
fn long_responses_to_short_requests_share_a_memory_limit() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    // Each client has a thousand pending `info` requests, the most expensive kind. Keep the number of clients low: even
    // on a slow machine, the server must process this backlog before `assert_responsive` times out.
    let grown = growth_from_stalled_readers(&server, 100, b"{\"info\":{}}\n");
    assert!(grown < GROWTH_BYTES, "grown by {grown} bytes");
    assert_responsive(&server);
}

#[test]
fn the_kernel_buffers_little_for_a_stalled_reader() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let value = "x".repeat(1_000_000);
    let mut stalled = Wire::connect(server.addr);
    stalled.ask(&format!("{{\"set\":{{\"key\":\"big\",\"value\":\"{value}\"}}}}"));
    stalled.send("{\"get\":{\"key\":\"big\"}}\n".repeat(8));
    let sent = || server.metric("kvs_network_sent_bytes_total{listener=\"client\"}");
    let mut before = -1.0;
    let kept = until("the server reads no more", || {
        thread::sleep(Duration::from_millis(300));
        let now = sent();
        (std::mem::replace(&mut before, now) == now && now > 1_000.0).then_some(now)
    });
    assert!(kept < 1024.0 * 1024.0, "the kernel buffers {kept} bytes for the client");
}

/// Returns how many bytes the kernel holds for the server's socket: unread responses in the send buffer, and unread
/// requests in the receive buffer. Returns `None` after the server has closed the connection.
fn kernel_buffer_bytes(server: SocketAddr, client: &TcpStream) -> Option<(usize, usize)> {
    let spelled = |addr: SocketAddr| match addr {
        SocketAddr::V4(addr) => format!("{:08X}:{:04X}", u32::from_ne_bytes(addr.ip().octets()), addr.port()),
        SocketAddr::V6(_) => panic!("the tests' servers listen on 127.0.0.1"),
    };
    let ends = format!(" {} {} ", spelled(server), spelled(client.local_addr().unwrap()));
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let (untaken, unread) =
        table.lines().find(|line| line.contains(&ends))?.split_whitespace().nth(4)?.split_once(':')?;
    let bytes = |figure| usize::from_str_radix(figure, 16).unwrap();
    Some((bytes(untaken), bytes(unread)))
}

/// The kernel's buffers count toward the memory limit of a pod.
#[test]
fn the_kernel_buffers_little_for_a_fast_client_that_stalls() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--sync", "os"]);
    let set = format!("{{\"set\":{{\"key\":\"big\",\"value\":\"{}\"}}}}\n", "x".repeat(1_000_000));
    let mut stalled = Wire::connect(server.addr);
    stalled.send(set.repeat(10));
    (0..10).for_each(|_| assert_eq!(stalled.line().unwrap(), r#"{"ok":null}"#));
    // The client reads no responses, so the server stops reading requests. The client then sends until the kernel's
    // buffers are full.
    stalled.send("{\"get\":{\"key\":\"big\"}}\n".repeat(8));
    thread::sleep(Duration::from_millis(500));
    server.signal(Signal::STOP);
    stalled.stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let more = "{\"ping\":{}}\n".repeat(5_000);
    while matches!(stalled.stream.write(more.as_bytes()), Ok(1..)) {}
    let (untaken, unread) = kernel_buffer_bytes(server.addr, &stalled.stream).expect("the connection is still open");
    assert!(untaken < 160 * 1024, "{untaken} bytes of responses");
    assert!(unread < 400 * 1024, "{unread} bytes of requests");
}

/// If unread responses stayed in the kernel's buffer after a close, the kernel would retransmit them for minutes. Each
/// reconnect of the client would then use more memory.
#[test]
fn unread_responses_are_freed_with_their_connection() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--limits-write-deadline-ms", "200"]);
    let mut stalled = Wire::connect(server.addr);
    // The value exceeds the client's receive buffer, but is small enough that the minimum write deadline applies.
    let value = "x".repeat(250_000);
    assert_eq!(stalled.ask(&format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}")), r#"{"ok":null}"#);
    stalled.send("{\"get\":{\"key\":\"k\"}}\n");
    let ended = "kvs_connections_closed_total{listener=\"client\",reason=\"unread\"}";
    until("the connection is closed", || (server.metric(ended) == 1.0).then_some(()));
    assert_eq!(kernel_buffer_bytes(server.addr, &stalled.stream), None);
}

#[test]
fn unauthenticated_stalled_readers_use_little_memory() {
    let here = tempdir().unwrap();
    let tokens = here.path().join("tokens");
    std::fs::write(&tokens, format!("tokens: [{{name: n, role: write, token: {}}}]\n", "t".repeat(16))).unwrap();
    let server = Process::start(here.path(), &["--auth-tokens", tokens.to_str().unwrap()]);
    let echo = command_of(&["ECHO", &"x".repeat(16_000)]);
    let grown = growth_from_stalled_readers(&server, 300, &echo);
    assert!(grown < GROWTH_BYTES / 2, "grown by {grown} bytes");
    assert_responsive(&server);
}

#[test]
fn a_deep_pipeline_gets_ordered_responses_with_bounded_memory() {
    const REQUESTS: usize = 200_000;
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let before = server.resident_bytes();
    let mut client = Wire::connect(server.addr);
    let mut sending = client.stream.try_clone().unwrap();
    let sender = thread::spawn(move || {
        for start in (0..REQUESTS).step_by(1000) {
            let lines: String = (start..start + 1000).map(|id| format!("{{\"ping\":{{}},\"id\":{id}}}\n")).collect();
            sending.write_all(lines.as_bytes()).unwrap();
        }
    });
    for id in 0..REQUESTS {
        assert_eq!(client.line().unwrap(), format!("{{\"ok\":\"pong\",\"id\":{id}}}"));
    }
    sender.join().unwrap();
    let grown = server.resident_bytes().saturating_sub(before);
    assert!(grown < 16 * 1024 * 1024, "grown by {grown} bytes");
}

#[test]
fn random_bytes_never_crash_the_server() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let before = server.resident_bytes();
    let mut random = kvs_testing::Random::new(0);
    let mut next = move || random.number();
    for round in 0..500 {
        let mut stream = TcpStream::connect(server.addr).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let length = usize::try_from(next() % 300).unwrap();
        // Half of the inputs consist of pieces of JSON requests.
        let bytes: Vec<u8> = if round % 2 == 0 {
            const PIECES: [&str; 12] =
                ["{", "}", "\"get\"", "\"set\"", ":", ",", "\"key\"", "\"value64\"", "[", "\n", "\"\\u0000", "1e999"];
            let pieces = (0..length / 4).map(|_| PIECES[usize::try_from(next()).unwrap() % PIECES.len()]);
            std::iter::once("{").chain(pieces).collect::<String>().into_bytes()
        } else {
            (0..length).map(|_| next().to_le_bytes()[0]).collect()
        };
        // The server may close the connection at any byte.
        let _ = stream.write_all(&bytes);
        let _ = stream.shutdown(Shutdown::Write);
        let mut responses = Vec::new();
        let _ = stream.read_to_end(&mut responses);
        for line in responses.split(|byte| *byte == b'\n').filter(|line| line.starts_with(b"{")) {
            serde_json::from_slice::<serde_json::Value>(line).expect("each response is JSON");
        }
    }
    assert_responsive(&server);
    let grown = server.resident_bytes().saturating_sub(before);
    assert!(grown < 16 * 1024 * 1024, "grown by {grown} bytes");
    assert!(!server.log().contains("panicked"), "{}", server.log());
}

#[test]
fn clients_cannot_use_up_the_file_descriptors_of_the_log() {
    let here = tempdir().unwrap();
    // The shell lowers both the soft and the hard limit, so that the server can't raise its limit of open files.
    let program = command();
    let mut shell = Command::new("sh");
    let script = "ulimit -n 64; exec \"$0\" --addr 127.0.0.1:0 --admin-addr 127.0.0.1:0";
    shell.current_dir(here.path()).args(["-c", script]).arg(program.get_program());
    let server = Process::spawn(&mut shell);
    let mut client = Wire::connect(server.addr);
    assert_eq!(client.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
    assert_eq!(server.metric("kvs_connection_limit{listener=\"client\"}"), 32.0, "the metric has the actual limit");
    let held: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(server.addr).unwrap()).collect();
    // Write 20 MB, so that the log must create new files while the connections are open.
    let value = "x".repeat(1_000_000);
    for number in 0..20 {
        let line = format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"{value}\"}}}}");
        assert_eq!(client.ask(&line), r#"{"ok":null}"#, "{}", server.log());
    }
    drop(held);
    assert_responsive(&server);
}

#[test]
fn a_client_beyond_the_limit_waits_until_another_one_leaves() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--limits-connections", "2"]);
    let open = || server.metric("kvs_connections{listener=\"client\"}");
    let mut first = Wire::connect(server.addr);
    let mut second = Wire::connect(server.addr);
    for client in [&mut first, &mut second] {
        assert_eq!(client.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
    }
    // The kernel completes the TCP handshake and buffers the request, but the server does not accept the connection
    // yet.
    let mut third = Wire::connect(server.addr);
    third.send("{\"ping\":{},\"id\":3}\n");
    third.stream.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
    for _ in 0..20 {
        let found = third.stream.peek(&mut [0]).map_err(|error| error.kind());
        assert_eq!(found, Err(std::io::ErrorKind::WouldBlock), "the third client has no response yet");
        assert_eq!(open(), 2.0);
        assert_eq!(second.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
    }
    third.stream.set_read_timeout(Some(PATIENCE)).unwrap();
    drop(first);
    assert_eq!(third.line().unwrap(), r#"{"ok":"pong","id":3}"#);
    assert_eq!(open(), 2.0);
}

/// If silent clients stayed connected, they could occupy all connections and lock other clients out.
#[test]
fn silent_clients_are_disconnected_for_new_ones() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("tokens"), "a-token-of-some-length\n").unwrap();
    let limits = ["--limits-connections", "3", "--limits-auth-deadline-ms", "600000"];
    let server = Process::start(here.path(), &[&["--auth-tokens", "tokens"][..], &limits].concat());
    let come = || {
        let mut client = Wire::connect(server.addr);
        assert_eq!(client.ask(r#"{"auth":{"token":"a-token-of-some-length"}}"#), r#"{"ok":null}"#);
        client
    };
    let mut known = come();
    let _silent = Wire::connect(server.addr);
    let mut silent = Wire::connect(server.addr);
    assert_eq!(silent.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#, "a ping does not count as a request");
    let (_first, _second) = (come(), come());
    assert_eq!(silent.line(), None);
    assert_eq!(known.ask(r#"{"get":{"key":"k"}}"#), r#"{"ok":null}"#, "a client with a request stays connected");
    assert_eq!(server.metric("kvs_connections_closed_total{listener=\"client\",reason=\"timeout\"}"), 2.0);
}

#[test]
fn idle_clients_use_little_memory() {
    const IDLE: usize = 2000;
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let before = server.resident_bytes();
    let mut idle: Vec<Wire> = (0..IDLE).map(|_| Wire::connect(server.addr)).collect();
    for client in &mut idle {
        assert_eq!(client.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
    }
    let each = server.resident_bytes().saturating_sub(before) / IDLE;
    assert!(each < 24 * 1024, "{each} bytes for each idle client");
    assert_eq!(server.metric("kvs_connections{listener=\"client\"}"), 2000.0);
    drop(idle);
    until("all connections are closed", || {
        (server.metric("kvs_connections{listener=\"client\"}") == 0.0).then_some(())
    });
}
