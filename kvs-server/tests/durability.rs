//! Acknowledged writes survive SIGTERM and SIGKILL under load.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use rustix::process::Signal;
use support::{PATIENCE, Process, Wire, until};
use tempfile::tempdir;

const CLIENTS: u64 = 6;
/// Maximum number of pending requests per client.
const DEPTH: usize = 16;
/// Number of keys per client. Each one is overwritten repeatedly.
const KEYS: u64 = 40;

/// The range of valid values for a key: from the last acknowledged value to the last value that was sent.
#[derive(Debug, Clone, Copy, Default)]
struct Known {
    acknowledged: u64,
    sent: u64,
}

type Ledger = Mutex<HashMap<String, Known>>;

/// Writes increasing numbers in pipelines until the connection is closed. Records which numbers were sent, and which
/// were acknowledged.
fn write_until_closed(addr: SocketAddr, client: u64, next: &AtomicU64, ledger: &Ledger, acknowledged: &AtomicU64) {
    let Ok(stream) = TcpStream::connect(addr) else { return };
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let (mut writer, mut reader) = (stream.try_clone().unwrap(), BufReader::new(stream));
    loop {
        let mut lines = String::new();
        let mut batch = Vec::new();
        for _ in 0..DEPTH {
            let number = next.fetch_add(1, Ordering::SeqCst);
            let key = format!("{client}-{}", number % KEYS);
            lines.push_str(&format!("{{\"set\":{{\"key\":\"{key}\",\"value\":\"{number}\"}}}}\n"));
            ledger.lock().unwrap().entry(key.clone()).or_default().sent = number;
            batch.push((key, number));
        }
        if writer.write_all(lines.as_bytes()).is_err() {
            return;
        }
        for (key, number) in batch {
            let mut line = String::new();
            if !matches!(reader.read_line(&mut line), Ok(1..)) {
                return;
            }
            if line == "{\"ok\":null}\n" {
                ledger.lock().unwrap().get_mut(&key).unwrap().acknowledged = number;
                acknowledged.fetch_add(1, Ordering::SeqCst);
            } else {
                // The server is shutting down and returns an error, so the write was not acknowledged.
                assert!(line.contains("\"shutting_down\""), "{line}");
            }
        }
    }
}

/// Reads every key, and checks that its value is within the range recorded in `ledger`.
fn verify(addr: SocketAddr, ledger: &Ledger, scenario: &str) {
    let mut client = Wire::connect(addr);
    for (key, known) in ledger.lock().unwrap().iter_mut() {
        let line = client.ask(&format!("{{\"get\":{{\"key\":\"{key}\"}}}}"));
        let found: u64 = match line.strip_prefix("{\"ok\":\"") {
            Some(rest) => rest.trim_end_matches("\"}").parse().unwrap(),
            None => {
                assert_eq!(line, r#"{"ok":null}"#);
                0
            }
        };
        assert!((known.acknowledged..=known.sent).contains(&found), "{scenario}: {key} is {found}, but {known:?}");
        // Any value that a get has returned must be durable, so it becomes the lower bound for the next round.
        known.acknowledged = found;
    }
}

/// Stops a server under load repeatedly, and checks each time that all acknowledged writes are there.
fn rounds(directory: &Path, arguments: &[&str], signal: Signal, rounds: usize) {
    let (ledger, next, acknowledged) = (Ledger::default(), AtomicU64::new(1), AtomicU64::new(0));
    for round in 0..rounds {
        let scenario = format!("{arguments:?}, {signal:?}, round {round}");
        let server = Process::start(directory, arguments);
        verify(server.addr, &ledger, &scenario);
        let before = acknowledged.load(Ordering::SeqCst);
        thread::scope(|scope| {
            for client in 0..CLIENTS {
                let (ledger, next, acknowledged, addr) = (&ledger, &next, &acknowledged, server.addr);
                scope.spawn(move || write_until_closed(addr, client, next, ledger, acknowledged));
            }
            until("the load is running", || {
                (acknowledged.load(Ordering::SeqCst) >= before + 300 * (1 + round as u64 % 3)).then_some(())
            });
            server.signal(signal);
        });
        let (status, log) = server.wait();
        assert_eq!(status.success(), signal == Signal::TERM, "{scenario}: {status}: {log}");
    }
    let server = Process::start(directory, arguments);
    verify(server.addr, &ledger, "at the end");
    server.stop();
}

#[test]
fn sigterm_under_load_loses_nothing_acknowledged() {
    for pool in ["inline", "sharedQueue", "rayon", "naive"] {
        rounds(tempdir().unwrap().path(), &["--pool", pool], Signal::TERM, 3);
    }
}

#[test]
fn sigkill_under_load_loses_nothing_acknowledged() {
    // The low threshold starts compactions during the test.
    let arguments = ["--compaction-threshold-bytes", "65536"];
    rounds(tempdir().unwrap().path(), &arguments, Signal::KILL, 8);
}

#[test]
fn sigterm_loses_nothing_with_interval_sync() {
    rounds(tempdir().unwrap().path(), &["--sync", "interval"], Signal::TERM, 3);
}

#[cfg(feature = "sled")]
#[test]
fn sled_loses_nothing_acknowledged_on_sigterm_or_sigkill() {
    rounds(tempdir().unwrap().path(), &["--engine", "sled"], Signal::TERM, 2);
    rounds(tempdir().unwrap().path(), &["--engine", "sled"], Signal::KILL, 3);
}

#[test]
fn idle_clients_do_not_delay_the_shutdown() {
    let here = tempdir().unwrap();
    // The drain deadline exceeds `PATIENCE`, so `wait` fails if the server waits for the idle clients.
    let deadline_ms = (PATIENCE * 10).as_millis().to_string();
    let server = Process::start(here.path(), &["--limits-drain-deadline-ms", &deadline_ms]);
    let idle: Vec<Wire> = (0..50).map(|_| Wire::connect(server.addr)).collect();
    let mut client = Wire::connect(server.addr);
    client.ask(r#"{"set":{"key":"k","value":"v"}}"#);
    server.signal(Signal::TERM);
    // The server closes the connection without a reset.
    assert_eq!(client.line(), None);
    let (status, log) = server.wait();
    drop(idle);
    assert!(status.success(), "{log}");
}
