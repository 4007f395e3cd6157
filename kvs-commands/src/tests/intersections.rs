//! Counts the records that the commands on several sets read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::result::reply_of;
use kvs_engine::{Draft, Held, Limits, Program as _};
use kvs_protocol::resp::Version;

use super::connect;
use crate::testing::connection::Route;
use crate::{Batch, Request};

/// Runs a command on stored keys, and returns its reply and the number of records that it has read.
fn run(keys: &mut BTreeMap<Vec<u8>, Held>, line: &str) -> (String, usize) {
    let Request::Command(command) = connect(Route::Direct).accept_line(line).request else { panic!("{line}") };
    let mut reads = BTreeSet::new();
    let mut source = |key: &[u8], _| {
        reads.insert(key.to_vec());
        Ok(keys.get(key).cloned())
    };

    let mut draft = Draft::new(&mut source, Limits::default(), 0);
    let outcome = Batch::of_command(command, Version::Two, Arc::default()).run(&mut draft).unwrap();
    let changes = draft.finish().unwrap().changes;
    keys.extend(changes.into_iter().filter_map(|(key, held)| Some((key, held?))));
    (String::from_utf8(reply_of(outcome).unwrap()).unwrap(), reads.len())
}

#[test]
fn the_limit_of_a_count_also_limits_its_reads() {
    for (add, score, count) in [("SADD", "", "SINTERCARD"), ("SADD", "", "ZINTERCARD"), ("ZADD", "1", "ZINTERCARD")] {
        let mut keys = BTreeMap::new();
        for (key, members) in [("all", 0..1000), ("half", 500..1500), ("last", 999..2000), ("none", 1000..2000)] {
            let members: Vec<_> = members.map(|member| format!(" {score} {member:0100}")).collect();
            // An inline command has at most 64 KiB.
            for part in members.chunks(500) {
                run(&mut keys, &format!("{add} {key}{}", part.concat()));
            }
        }

        let (reply, reads) = run(&mut keys, &format!("{count} 2 all all LIMIT 1"));
        let (_, all_reads) = run(&mut keys, &format!("{count} 2 all all"));
        assert!(reply == ":1\r\n" && reads <= 8 && all_reads > 50, "{count}: {reply}, {reads} of {all_reads} reads");

        for (other, common) in [("half", 500), ("last", 1), ("none", 0), ("missing", 0)] {
            for limit in [1, 3, 499, 500, 501, i64::MAX] {
                let (reply, _) = run(&mut keys, &format!("{count} 2 all {other} LIMIT {limit}"));
                assert_eq!(reply, format!(":{}\r\n", limit.min(common)), "{count} {other} {limit}");
            }
        }
    }
}
