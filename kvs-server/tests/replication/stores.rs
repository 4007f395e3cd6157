//! Runs a test on each kind of store.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::atomic::Ordering;

use crate::replication::group::{MEMBERS, Members};

/// A store of `count` servers that has not started. A single server has no replication.
pub(crate) fn store_of(count: usize, arguments: &[&'static str]) -> Members {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, count);
    if count == 1 {
        members.listed.store(0, Ordering::SeqCst);
    }
    members.arguments = arguments.to_vec();
    members
}

/// The number of a follower, or of the single server.
pub(crate) fn follower(members: &Members) -> usize {
    if members.addrs.len() == 1 { 0 } else { (members.leader() + 1) % MEMBERS }
}

/// Calls `test` with a server of each engine, and with a follower of a group.
pub(crate) fn on_each_store(arguments: &[&'static str], test: impl Fn(&Members, usize)) {
    for (count, engine) in [(1, "kvs"), (1, "sled"), (MEMBERS, "kvs")] {
        eprintln!("{count} servers with the engine {engine}");
        let members = store_of(count, &[arguments, &["--engine", engine]].concat());
        members.start_all();
        test(&members, follower(&members));
    }
}
