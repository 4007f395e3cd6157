//! Another program removes, replaces or truncates files of the data directory while the server runs.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::streamed_backup::{entries, receive};
use crate::support;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use kvs_testing::resp::{Client, bulk, is_error, ok};
use rustix::process::Signal;
use serde_json::Value;
use support::{Process, Wire, until};
use tempfile::tempdir;

const MISSING_FILES: &str = "kvs_engine_missing_files";

/// The first segment of a store.
fn segment(data: &Path) -> PathBuf {
    let names = fs::read_dir(data).unwrap().map(|file| file.unwrap().path());
    names.filter(|path| path.extension().is_some_and(|suffix| suffix == "log")).min().unwrap()
}

fn remove(path: &Path) {
    fs::remove_file(path).unwrap();
}

fn replace_by_copy(path: &Path) {
    let copy = path.with_extension("copy");
    fs::copy(path, &copy).unwrap();
    fs::rename(copy, path).unwrap();
}

fn truncate(path: &Path) {
    fs::File::options().write(true).open(path).unwrap().set_len(10).unwrap();
}

/// Asserts that the server reports `path` as missing in its readiness probe, metrics, status and log.
fn is_noticed(server: &Process, path: &Path) {
    let (code, reason) =
        until("the server is not ready", || Some(server.admin("/readyz")).filter(|(code, _)| *code == 503));
    assert!(reason.contains(path.to_str().unwrap()), "{code}: {reason}");
    assert_eq!((server.metric(MISSING_FILES), server.metric("kvs_ready")), (1.0, 0.0));
    let status: Value = serde_json::from_str(&server.admin("/status").1).unwrap();
    assert_eq!(status["state"], "missing_files");
    let event = until("the log says what to do", || {
        server.log().lines().find(|line| line.contains("kvs-client")).map(str::to_owned)
    });
    let event: Value = serde_json::from_str(&event).unwrap();
    assert_eq!((&event["level"], &event["file"]), (&"ERROR".into(), &path.to_str().unwrap().into()));
    assert!(event["message"].as_str().unwrap().contains(&format!("backup DIR --addr {}", server.addr)), "{event}");
}

#[test]
fn a_missing_file_makes_the_server_unready_and_it_acknowledges_no_write_that_it_would_lose() {
    type Harm = fn(&Path);
    let harms: [(&str, Harm); 6] = [
        ("", remove),
        ("", replace_by_copy),
        ("", truncate),
        ("MANIFEST", remove),
        ("MANIFEST", truncate),
        ("identity.json", truncate),
    ];
    for (name, harm) in harms {
        let here = tempdir().unwrap();
        let data = here.path().join("kvs");
        let server = Process::start(here.path(), &["--data-dir", data.to_str().unwrap()]);
        let mut client = Wire::connect(server.addr);
        assert_eq!(client.ask(r#"{"set":{"key":"k","value":"v"}}"#), r#"{"ok":null}"#);
        // Wait for the server to prepare its next segment. That step rewrites the manifest, and would undo the damage
        // if it ran later.
        until("the next segment is prepared", || (server.metric("kvs_engine_segments") > 1.0).then_some(()));
        let path = if name.is_empty() { segment(&data) } else { data.join(name) };
        assert_eq!((server.admin("/readyz").0, server.metric(MISSING_FILES)), (200, 0.0));
        harm(&path);
        is_noticed(&server, &path);
        assert_eq!(client.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
        let response = client.ask(r#"{"set":{"key":"later","value":"v"}}"#);
        assert_eq!(response.contains("data files are missing"), name != "identity.json", "{name}: {response}");
        drop(client);
        server.signal(Signal::TERM);
        let (status, log) = server.wait();
        // The shutdown writes a new manifest, which repairs a damaged manifest. Damage to other files remains.
        let is_whole = name == "MANIFEST";
        assert_eq!(support::reports_clean_shutdown(&log), is_whole, "{name}: {log}");
        assert_eq!(status.code(), Some(if is_whole { 0 } else { 65 }), "{name}: {log}");
    }
}

#[test]
fn a_server_without_its_data_directory_refuses_writes_but_streams_a_backup() {
    let here = tempdir().unwrap();
    let data = here.path().join("kvs");
    let server = Process::start(here.path(), &[]);
    let mut client = Wire::connect(server.addr);
    assert_eq!(client.ask(r#"{"set":{"key":"k","value":"v"}}"#), r#"{"ok":null}"#);
    // Retry, because the server may create a file during the removal.
    until("the directory is removed", || fs::remove_dir_all(&data).is_ok().then_some(()));
    until("writes are refused", || {
        client.ask(r#"{"set":{"key":"later","value":"v"}}"#).contains("no_space").then_some(())
    });
    // Keep writing for longer than the interval at which the server checks for free space.
    let end = Instant::now() + Duration::from_secs(3);
    while Instant::now() < end {
        assert!(client.ask(r#"{"set":{"key":"later","value":"v"}}"#).contains("no_space"));
    }
    assert_eq!(client.ask(r#"{"get":{"key":"k"}}"#), r#"{"ok":"v"}"#);
    let backup = here.path().join("backup");
    fs::create_dir(&backup).unwrap();
    client.send("{\"backup\":{}}\n");
    receive(&mut client, &backup);
    assert_eq!(entries(&backup)[&b"k"[..]], b"v");
    drop(client);
    server.signal(Signal::TERM);
    let (status, log) = server.wait();
    assert_eq!(status.code(), Some(65), "{log}");
    assert!(!log.contains("poisoned"), "{log}");
}

#[test]
fn the_server_writes_its_identity_again_after_another_program_removed_it() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let identity = here.path().join("kvs/identity.json");
    let before = fs::read(&identity).unwrap();
    remove(&identity);
    until("the identity is written again", || fs::read(&identity).ok().filter(|found| *found == before));
    until("the log names the file", || server.log().contains("identity.json").then_some(()));
    assert_eq!((server.admin("/readyz").0, server.metric(MISSING_FILES)), (200, 0.0));
    assert!(support::reports_clean_shutdown(&server.stop()));
}

#[test]
fn the_server_is_ready_again_when_a_missing_file_returns() {
    let here = tempdir().unwrap();
    let data = here.path().join("kvs");
    let server = Process::start(here.path(), &["--data-dir", data.to_str().unwrap()]);
    let (path, aside) = (segment(&data), here.path().join("aside"));
    fs::rename(&path, &aside).unwrap();
    is_noticed(&server, &path);
    fs::rename(&aside, &path).unwrap();
    until("the server is ready", || (server.admin("/readyz").0 == 200).then_some(()));
    assert_eq!(Client::connect(server.addr).run("SET k v"), ok());
    assert!(support::reports_clean_shutdown(&server.stop()));
}

#[test]
fn sled_reports_missing_files() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--engine", "sled"]);
    remove(&here.path().join("sled/db"));
    let (_, reason) =
        until("the server is not ready", || Some(server.admin("/readyz")).filter(|(code, _)| *code == 503));
    assert!(reason.contains("sled/db"), "{reason}");
    until("the log says what to do", || server.log().contains("kvs-client export FILE").then_some(()));
}

#[test]
fn a_store_that_has_had_data_refuses_an_empty_directory_each_time() {
    let here = tempdir().unwrap();
    for _ in 0..2 {
        let mut server = support::command();
        server.current_dir(here.path()).args(["--addr", "127.0.0.1:0"]).env("KVS_HAS_DATA", "true");
        let (code, _, error) = support::output(&mut server);

        assert_eq!(code, Some(74), "{error}");
        assert!(error.contains("kubectl kvs restore") && error.contains("start empty"), "{error}");
    }
}

#[test]
fn no_kind_of_write_goes_into_removed_files_and_reads_go_on() {
    let member = kvs_testing::Group::of(1).flags(0);
    let member = Vec::from_iter(member.iter().map(String::as_str));
    for (flags, removed) in
        [(&[][..], "00000001.log"), (&["--engine", "sled"], "db"), (&member, "raft/log/00000001.log")]
    {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &[&["--data-dir", "data"], flags].concat());
        let mut client = Client::connect(server.addr);
        until("the server accepts writes", || (client.run("MSET k v other v") == ok()).then_some(()));
        assert_eq!(client.run("SET brief v PX 300"), ok());

        remove(&here.path().join("data").join(removed));
        until("the loss is noticed", || server.admin("/readyz").1.contains(removed).then_some(()));
        for write in ["SET k new", "DEL k", "RPUSH list a", "EXPIRE k 5", "FLUSHALL"] {
            let reply = client.run(write);
            assert!(is_error(&reply, "MISCONF data files are missing"), "{removed}, {write}: {reply:?}");
        }
        until("the expired key is missing", || {
            (client.run("GET brief") == kvs_testing::resp::Reply::Nil).then_some(())
        });
        assert_eq!(client.run("GET k"), bulk("v"), "{removed}");
    }
}

#[test]
fn a_moved_directory_loses_nothing_and_refuses_no_write() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    fs::rename(here.path().join("kvs"), here.path().join("moved")).unwrap();
    until("the move is noticed", || (server.admin("/readyz").0 == 503).then_some(()));
    assert_eq!(Client::connect(server.addr).run("SET k v"), ok());
    server.kill();

    let again = Process::start(here.path(), &["--data-dir", "moved"]);
    assert_eq!(Client::connect(again.addr).run("GET k"), bulk("v"));
}

#[test]
fn a_directory_that_was_replaced_by_a_copy_takes_no_more_writes() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    fs::rename(here.path().join("kvs"), here.path().join("moved")).unwrap();
    fs::create_dir(here.path().join("kvs")).unwrap();
    fs::copy(here.path().join("moved/MANIFEST"), here.path().join("kvs/MANIFEST")).unwrap();
    until("writes are refused", || is_error(&Client::connect(server.addr).run("SET k v"), "MISCONF").then_some(()));
}

#[test]
fn sled_keeps_serving_reads_when_writes_meet_its_removed_directory() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--engine", "sled"]);
    let mut client = Client::connect(server.addr);
    assert_eq!(client.run("SET k v"), ok());
    fs::remove_dir_all(here.path().join("sled")).unwrap();
    until("writes are refused", || is_error(&client.run("SET later v"), "MISCONF data files").then_some(()));
    assert_eq!(client.run("GET k"), bulk("v"));
}
