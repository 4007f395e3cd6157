//! Tests which data makes the founder of a group wait for a majority. The simulation of kvs-raft tests the wait itself.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::atomic::Ordering;

use kvs_engine::{KvStore, KvsEngine as _};

use crate::replication::group::{MEMBERS, Members};
use crate::support::{command, output};

#[test]
fn restored_data_waits_for_a_majority_unless_it_has_served_alone() {
    for has_served in [false, true] {
        let members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
        let (here, restore) = (members.directory.path(), ["restore", "--from", "backup", "--data-dir", "0"]);
        let store = KvStore::open(here.join("original")).unwrap();
        store.set("key", "value").and_then(|()| store.backup(here.join("backup"), &[])).unwrap();
        assert_eq!(output(command().current_dir(here).args(restore)).0, Some(0));
        if has_served {
            members.listed.store(0, Ordering::SeqCst);
            members.start_one(0);
            members.take(0).stop();
            members.listed.store(MEMBERS, Ordering::SeqCst);
        }
        members.start_all();
        let log = members.take(0).stop();
        assert_eq!(log.contains("writes wait until the other members"), !has_served, "{log}");
    }
}
