//! Streamed backups are complete and checksummed, follow the speed of the reader, and do not delay other clients.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::net::Shutdown;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use kvs_engine::{KvStore, KvsEngine as _, Options, SyncPolicy};
use kvs_protocol::names::PoolStrategy;
use kvs_protocol::{Answer, BackupEnd, BackupPart, ErrorCode, Response};
use kvs_testing::EngineCalls as _;
use rustix::process::Signal;
use support::{Embedded, Process, Wire, code_of, command, output, until};
use tempfile::tempdir;

/// Size of each value that a test stores, in bytes.
const VALUE_BYTES: usize = 100_000;

/// Receives a backup and writes it into a directory, like a client. Returns the last part of the backup.
pub(crate) fn receive(client: &mut Wire, directory: &Path) -> BackupEnd {
    let (mut files, mut bytes, mut checksum) = (0, 0, 0);
    let mut name = None;
    loop {
        let line = client.line().expect("a complete backup has a last part");
        let response = Response::decode(line.as_bytes()).unwrap();
        match response.body.unwrap_or_else(|error| panic!("{error}")) {
            Answer::Part(BackupPart::File(next)) => {
                assert!(!next.contains('/'), "a file name must not be a path");
                fs::write(directory.join(&next), b"").unwrap();
                files += 1;
                name = Some(next);
            }
            Answer::Part(BackupPart::Data(data)) => {
                let path = directory.join(name.as_ref().expect("data belongs to a file"));
                checksum = crc32c::crc32c_append(checksum, &data);
                bytes += data.len() as u64;
                fs::File::options().append(true).open(path).unwrap().write_all(&data).unwrap();
            }
            Answer::Part(BackupPart::End(end)) => {
                assert_eq!((end.files, end.bytes, end.crc32c), (files, bytes, checksum));
                return end;
            }
            other => panic!("{other:?}"),
        }
    }
}

/// All entries of a store.
pub(crate) fn entries(directory: &Path) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let store = KvStore::open(directory).unwrap();
    let entries =
        store.entries("").map(|entry| entry.unwrap()).map(|entry| (entry.key, entry.value.unwrap())).collect();
    store.close().unwrap();
    entries
}

/// When files are missing, the server's log advises a backup. This test checks that the advice works.
#[test]
fn a_backup_after_all_files_were_removed_can_be_restored() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Wire::connect(server.addr);
    let value = "v".repeat(20_000);
    for number in 0..1_000 {
        client.send(format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"{value}\"}}}}\n"));
    }
    (0..1_000).for_each(|_| assert_eq!(client.line().unwrap(), r#"{"ok":null}"#));
    for file in fs::read_dir(here.path().join("kvs")).unwrap() {
        fs::remove_file(file.unwrap().path()).unwrap();
    }
    until("the metric shows the missing files", || (server.metric("kvs_engine_missing_files") > 3.0).then_some(()));
    let directory = here.path().join("backup");
    fs::create_dir(&directory).unwrap();
    client.send("{\"backup\":{}}\n");
    receive(&mut client, &directory);
    assert_eq!(entries(&directory).len(), 1_000);
}

#[test]
fn a_backup_streamed_during_writes_can_be_restored() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Wire::connect(server.addr);
    // About 20 MB in several segments, so that the stream is long.
    let value = "v".repeat(20_000);
    for number in 0..1_000 {
        client.send(format!("{{\"set\":{{\"key\":\"before-{number}\",\"value\":\"{value}\"}}}}\n"));
    }
    (0..1_000).for_each(|_| assert_eq!(client.line().unwrap(), r#"{"ok":null}"#));
    assert_eq!(client.ask(r#"{"rm":{"key":"before-7"}}"#), r#"{"ok":null}"#);

    let directory = here.path().join("backup");
    fs::create_dir(&directory).unwrap();
    let done = AtomicBool::new(false);
    let end = thread::scope(|scope| {
        let (done, addr) = (&done, server.addr);
        scope.spawn(move || {
            let mut writer = Wire::connect(addr);
            let mut number = 0;
            while !done.load(Ordering::Relaxed) {
                writer.ask(&format!("{{\"set\":{{\"key\":\"during-{}\",\"value\":\"{number}\"}}}}", number % 100));
                number += 1;
            }
        });
        client.send("{\"backup\":{},\"id\":1}\n{\"get\":{\"key\":\"before-8\"},\"id\":2}\n");
        let end = receive(&mut client, &directory);
        done.store(true, Ordering::Relaxed);
        end
    });
    assert!(end.bytes > 15_000_000, "{end:?}");
    assert!(client.line().unwrap().ends_with("\"id\":2}"), "the later request has its response after the backup");
    server.stop();

    for arguments in
        [&["verify", "--data-dir", "backup"][..], &["restore", "--from", "backup", "--data-dir", "restored"]]
    {
        let (code, out, err) = output(command().current_dir(here.path()).args(arguments));
        assert_eq!(code, Some(0), "{arguments:?}: {out}{err}");
    }
    let restored = entries(&here.path().join("restored"));
    for number in 0..1_000 {
        let found = restored.get(format!("before-{number}").as_bytes());
        assert_eq!(found.is_some(), number != 7, "before-{number}");
    }
    // A flipped bit is detected.
    let segment = directory.join("00000001.log");
    let mut bytes = fs::read(&segment).unwrap();
    let place = bytes.len() / 2;
    bytes[place] ^= 1;
    fs::write(&segment, bytes).unwrap();
    let again = ["restore", "--from", "backup", "--data-dir", "again"];
    let (code, _, err) = output(command().current_dir(here.path()).args(again));
    assert_eq!(code, Some(65), "{err}");
}

/// The backup runs on its own thread, whichever pool strategy serves the requests.
#[test]
fn requests_after_a_backup_wait_until_it_completes() {
    const BACKUP: &str = r#"{"backup":{}}"#;
    for pool in PoolStrategy::ALL {
        let here = tempdir().unwrap();
        let server = Embedded::start(KvStore::open(here.path().join("data")).unwrap(), *pool);
        let mut client = Wire::connect(server.addr);
        let requests = [r#"{"set":{"key":"k","value":"v"}}"#, BACKUP, r#"{"rm":{"key":"k"}}"#, BACKUP];
        client.send(requests.join("\n"));
        client.stream.shutdown(Shutdown::Write).unwrap();
        for keys in [1, 0] {
            assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{pool}");
            let directory = here.path().join(format!("backup-of-{keys}"));
            fs::create_dir(&directory).unwrap();
            receive(&mut client, &directory);
            assert_eq!(entries(&directory).len(), keys, "{pool}");
        }
        assert_eq!(client.line(), None, "{pool}");
        server.stop().unwrap();
    }
}

/// Creates a store with `values` values of 100 kB each, using the engine directly. If the server wrote the values, it
/// could reuse the memory of those writes for the backup, and the test would measure no growth.
fn filled(directory: &Path, values: usize) {
    let options = Options { sync: SyncPolicy::Os, ..Options::default() };
    let store = KvStore::open_with(directory.join("kvs"), options).unwrap();
    (0..values).for_each(|number| store.set(format!("key-{number}"), vec![b'v'; VALUE_BYTES]).unwrap());
    store.close().unwrap();
}

#[test]
fn revoking_the_write_role_aborts_a_backup() {
    const VALUES: usize = 400;
    const AUTH: &str = r#"{"auth":{"token":"a-token-of-some-length"}}"#;
    let here = tempdir().unwrap();
    filled(here.path(), VALUES);
    let grant = |role: &str| {
        let text = format!("tokens: [{{name: n, role: {role}, token: a-token-of-some-length}}]\n");
        fs::write(here.path().join("tokens"), text).unwrap();
    };
    grant("write");
    let server = Process::start(here.path(), &["--sync", "os", "--auth-tokens", "tokens"]);
    let mut client = Wire::connect(server.addr);
    assert_eq!(client.ask(AUTH), r#"{"ok":null}"#);
    client.send("{\"backup\":{}}\n");
    assert!(client.line().unwrap().contains("\"file\""), "the backup has begun");
    grant("read");
    server.signal(Signal::HUP);
    until("the role has changed", || {
        let mut other = Wire::connect(server.addr);
        assert_eq!(other.ask(AUTH), r#"{"ok":null}"#);
        other.ask(r#"{"rm":{"key":"nobody"}}"#).contains("forbidden").then_some(())
    });
    // Only the data that is already in transit may arrive before the error.
    let mut bytes = 0;
    let last = loop {
        let line = client.line().unwrap();
        if line.starts_with("{\"error\"") {
            break line;
        }
        assert!(!line.contains("\"end\""), "the whole store was sent: {line}");
        bytes += line.len();
    };
    assert_eq!(code_of(&last), "forbidden");
    assert!(bytes < VALUES * VALUE_BYTES / 2, "{bytes} bytes were sent");
    assert_eq!(client.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#, "the connection stays open");
    server.stop();
}

#[test]
fn an_unread_backup_delays_no_other_client_and_uses_little_memory() {
    const VALUES: usize = 1_000;
    let here = tempdir().unwrap();
    filled(here.path(), VALUES);
    let server = Process::start(here.path(), &["--sync", "os"]);
    let before = server.resident_beside_files_bytes();
    let mut lazy = Wire::connect(server.addr);
    lazy.send("{\"backup\":{}}\n");
    assert!(lazy.line().unwrap().contains("\"file\""), "the backup has begun");
    let mut other = Wire::connect(server.addr);
    let (began, mut highest) = (Instant::now(), 0);
    // Without backpressure, the server would buffer the whole backup in a fraction of this time.
    while began.elapsed() < Duration::from_secs(2) {
        assert_eq!(other.ask(r#"{"set":{"key":"k","value":"v"}}"#), r#"{"ok":null}"#);
        highest = highest.max(server.resident_beside_files_bytes());
    }
    assert_eq!(code_of(&other.ask(r#"{"backup":{}}"#)), "busy", "only one backup runs at a time");
    let grown = highest.saturating_sub(before);
    assert!(
        grown < VALUE_BYTES * VALUES / 3,
        "100 MB are waiting to be read, and the server has grown by {grown} bytes"
    );
    drop(lazy);
    // The backup thread exits when it can't send the next part.
    until("another backup can be made", || {
        let mut client = Wire::connect(server.addr);
        client.send("{\"backup\":{}}\n");
        let line = client.line()?;
        (!line.contains(ErrorCode::Busy.as_str())).then_some(())
    });
    server.stop();
}

#[test]
fn an_engine_without_backups_suggests_a_scan() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--engine", "sled"]);
    let line = Wire::connect(server.addr).ask(r#"{"backup":{},"id":"b"}"#);
    assert_eq!(code_of(&line), "not_supported");
    assert!(line.contains("scan it") && line.ends_with("\"id\":\"b\"}"), "{line}");
    // If the engine does not support backups, even concurrent requests must not get `busy`. Clients would retry that
    // error forever.
    let mut clients: Vec<Wire> = (0..20).map(|_| Wire::connect(server.addr)).collect();
    for _ in 0..5 {
        clients.iter_mut().for_each(|client| client.send("{\"backup\":{}}\n"));
        clients.iter_mut().for_each(|client| assert_eq!(code_of(&client.line().unwrap()), "not_supported"));
    }
    server.stop();
}
