//! `/status` lists the recent events. tests/page has those of a group.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::sync::Arc;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{KvStore, Options};
use kvs_protocol::events::EventKind;
use kvs_protocol::names::PoolStrategy;
use kvs_protocol::status::Status;
use kvs_testing::resp::{Client, error};
use tempfile::tempdir;

use crate::support::{Embedded, Process, command, http_get, output, until};

fn kinds_in(status: &str) -> Vec<EventKind> {
    let status: Status = serde_json::from_str(status).unwrap();
    status.events.into_iter().map(|event| event.kind).collect()
}

fn events_at(admin_addr: SocketAddr) -> Vec<EventKind> {
    kinds_in(&http_get(admin_addr, "/status").1)
}

#[test]
fn a_full_volume_and_the_flush_that_frees_it_are_events() {
    let disk = MemoryStorage::new();
    let store = KvStore::open_storage(Arc::new(disk.clone()), Options::default()).unwrap();
    let server = Embedded::start(store, PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    assert_eq!(events_at(server.admin_addr), []);

    disk.set_capacity(Some(64 * 1024 * 1024));
    let value = "x".repeat(500_000);
    let mut number = 0;
    until("the full volume is an event", || {
        number += 1;
        client.ask(&["SET", &number.to_string(), &value]);
        events_at(server.admin_addr).contains(&EventKind::VolumeFull).then_some(())
    });
    assert_eq!(error(&client.run("FLUSHALL")), None);
    disk.set_capacity(None);
    let flush = EventKind::Flush { database: None, keys: None };
    until("the volume has space again", || {
        let events = events_at(server.admin_addr);
        (events.contains(&flush) && events.contains(&EventKind::VolumeFreed)).then_some(())
    });
    drop(client);
    server.stop().unwrap();
}

#[test]
fn a_refused_flush_is_no_event() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--allow-flush", "false"]);
    assert!(error(&Client::connect(server.addr).run("FLUSHDB")).is_some());
    assert_eq!(kinds_in(&server.admin("/status").1), []);
}

#[test]
fn a_start_with_restored_data_is_an_event() {
    let here = tempdir().unwrap();
    let backup = here.path().join("backup");
    let restored = here.path().join("restored");
    Process::start(here.path(), &["--data-dir", "source"]).stop();
    let source = here.path().join("source");
    let (code, _, errors) = output(command().arg("backup").arg("--data-dir").arg(&source).arg("--to").arg(&backup));
    assert_eq!(code, Some(0), "{errors}");
    let (code, _, errors) =
        output(command().arg("restore").arg("--from").arg(&backup).arg("--data-dir").arg(&restored));
    assert_eq!(code, Some(0), "{errors}");

    let server = Process::start(here.path(), &["--data-dir", "restored"]);
    assert_eq!(kinds_in(&server.admin("/status").1), [EventKind::Restore { keys: None }]);
}
