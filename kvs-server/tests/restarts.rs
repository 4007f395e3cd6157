//! The server restarts under load: clients that retry see only closed connections, and no acknowledged write is lost.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvs_testing::sized;
use rustix::process::{Pid, Signal, kill_process};
use support::{Over, PATIENCE, Process, Wire, command, say, until};
use tempfile::tempdir;

const CLIENTS: usize = 8;
/// Number of requests that a client sends before it reads the responses.
const PIPELINE: u64 = 16;
/// Minimum number of acknowledged writes between two restarts.
const WRITES_BETWEEN: u64 = 300;

/// Sets one key after the other. Returns the number of acknowledged writes. Reconnects after the connection was closed;
/// any other failure is an error.
fn write_until(over: &AtomicBool, addr: SocketAddr, client: usize, acknowledged: &AtomicU64) -> u64 {
    let mut next = 0_u64;
    while !over.load(Ordering::Relaxed) {
        let Ok(mut stream) = TcpStream::connect(addr) else {
            // The old server has exited, and the new server is not listening yet.
            std::thread::sleep(Duration::from_millis(2));
            continue;
        };
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut responses = BufReader::new(stream.try_clone().unwrap());
        'connected: while !over.load(Ordering::Relaxed) {
            let batch: String = (next..next + PIPELINE)
                .map(|number| format!("{{\"set\":{{\"key\":\"{client}-{number}\",\"value\":\"{number}\"}}}}\n"))
                .collect();
            if stream.write_all(batch.as_bytes()).is_err() {
                break;
            }
            for _ in 0..PIPELINE {
                let mut line = String::new();
                match responses.read_line(&mut line) {
                    Err(error) => {
                        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{error}");
                        break 'connected;
                    }
                    Ok(_) if !line.ends_with('\n') => {
                        assert_eq!(line, "", "a response is complete or missing");
                        break 'connected;
                    }
                    Ok(_) => assert_eq!(line, "{\"ok\":null}\n", "the only failures are closed connections"),
                }
                next += 1;
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
    next
}

/// Picks an address whose port is outside the ephemeral range. Otherwise, a retrying client could get the stopped
/// server's port as its source port, and connect to itself.
fn quiet_addr() -> SocketAddr {
    let offset = u16::try_from(std::process::id() % 10_000).unwrap();
    let free = (0..10_000).map(|next| SocketAddr::from(([127, 0, 0, 1], 15_000 + (offset + next) % 10_000)));
    free.into_iter().find(|addr| TcpListener::bind(addr).is_ok()).unwrap()
}

/// A process that is killed at the end of the test.
struct Ended(Child);

impl Drop for Ended {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn sigterm_stops_a_server_that_is_still_opening_its_store() {
    let here = tempdir().unwrap();
    // Make sled's configuration file a FIFO without a writer, so that sled blocks forever when it opens the file.
    let parameters = here.path().join("sled/conf");
    std::fs::create_dir(parameters.parent().unwrap()).unwrap();
    assert!(Command::new("mkfifo").arg(&parameters).status().unwrap().success());
    let arguments = ["--engine", "sled", "--addr", "127.0.0.1:0"];
    let mut server = Ended(command().current_dir(here.path()).args(arguments).spawn().unwrap());
    let child = &mut server.0;
    let term = 1_u64 << (Signal::TERM.as_raw() - 1);
    until("the process handles SIGTERM", || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
        (u64::from_str_radix(caught.trim(), 16).unwrap() & term != 0).then_some(())
    });
    kill_process(Pid::from_child(child), Signal::TERM).unwrap();
    let status = until("the server exits", || child.try_wait().unwrap());
    assert!(status.success(), "{status}");
}

#[test]
fn a_second_signal_cuts_the_drain_short() {
    let here = tempdir().unwrap();
    // Neither deadline expires during this test.
    let deadlines = ["--limits-drain-deadline-ms", "3600000", "--limits-write-deadline-ms", "3600000"];
    let server = Process::start(here.path(), &deadlines);
    let mut client = Wire::connect(server.addr);
    let large = "x".repeat(1_000_000);
    assert_eq!(client.ask(&format!("{{\"set\":{{\"key\":\"large\",\"value\":\"{large}\"}}}}")), r#"{"ok":null}"#);
    // Request far more data than the kernel will buffer for a client that does not read.
    client.send("{\"get\":{\"key\":\"large\"}}\n".repeat(100));
    let mut other = Wire::connect(server.addr);
    until("the server is sending responses", || {
        (server.metric("kvs_requests_total{op=\"get\",outcome=\"ok\"}") > 0.0).then_some(())
    });
    assert_eq!(other.ask(r#"{"set":{"key":"last","value":"v"}}"#), r#"{"ok":null}"#);
    server.signal(Signal::TERM);
    assert_eq!(other.line(), None, "an idle connection is closed at once");
    assert_eq!(server.admin("/readyz").0, 503, "the server waits for unread responses");
    server.signal(Signal::TERM);
    let (status, log) = server.wait();
    assert!(status.success(), "{status}: {log}");
    assert!(support::has_line_with(&log, &["WARN", "\"connections\":"]), "{log}");
    assert!(support::reports_clean_shutdown(&log), "{log}");
    let server = Process::start(here.path(), &[]);
    let mut reader = Wire::connect(server.addr);
    assert_eq!(reader.ask(r#"{"get":{"key":"last"}}"#), r#"{"ok":"v"}"#);
    assert_eq!(reader.ask(r#"{"get":{"key":"large"}}"#).len(), large.len() + r#"{"ok":""}"#.len());
}

#[test]
fn restarts_under_load_lose_nothing_and_show_only_closed_connections() {
    let here = tempdir().unwrap();
    let restarts = sized(3, 10, 200);
    let addr = quiet_addr();
    let text = addr.to_string();
    let mut server = Process::start_at(here.path(), &text);
    let (over, acknowledged) = (AtomicBool::new(false), AtomicU64::new(0));
    let mut longest = Duration::ZERO;
    let (numbers, server): (Vec<u64>, Process) = std::thread::scope(|scope| {
        let (over, acknowledged) = (&over, &acknowledged);
        let clients: Vec<_> =
            (0..CLIENTS).map(|client| scope.spawn(move || write_until(over, addr, client, acknowledged))).collect();
        let running = Over(over);
        for restart in 0..restarts {
            let before = acknowledged.load(Ordering::Relaxed);
            until("writes continue", || (acknowledged.load(Ordering::Relaxed) > before + WRITES_BETWEEN).then_some(()));
            let began = Instant::now();
            server.signal(Signal::TERM);
            if restart % 3 == 2 {
                // The second signal shortens the shutdown, and must not lose a write.
                server.signal(Signal::TERM);
            }
            let (status, log) = server.wait();
            assert!(status.success(), "{status}: {log}");
            assert!(support::reports_clean_shutdown(&log), "{log}");
            longest = longest.max(began.elapsed());
            server = Process::start_at(here.path(), &text);
        }
        drop(running);
        (clients.into_iter().map(|client| client.join().unwrap()).collect(), server)
    });
    let mut reader = Wire::connect(addr);
    for (client, acknowledged) in numbers.iter().enumerate() {
        for number in 0..*acknowledged {
            let response = reader.ask(&format!("{{\"get\":{{\"key\":\"{client}-{number}\"}}}}"));
            assert_eq!(response, format!("{{\"ok\":\"{number}\"}}"), "{client}-{number} was acknowledged");
        }
    }
    drop((reader, server));
    say(&format!(
        "{} acknowledged writes over {restarts} restarts, the slowest shutdown took {longest:?}",
        numbers.iter().sum::<u64>()
    ));
}
