//! Tests restarts with a changed member list or a changed secret, while clients write.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::clients::{Client, work_during};
use crate::group::{MEMBERS, Members};
use crate::support::{Over, Wire, say, until};

/// How many acknowledged writes the test waits for at each group size.
const WRITES: usize = 500;
/// The number of writing clients on each member that is not restarted.
const CLIENTS: usize = 4;

#[test]
fn a_store_with_data_grows_to_five_members_and_shrinks_to_one_under_writes() {
    let members = Members::new(tempfile::tempdir().unwrap(), None, 5);
    members.listed.store(0, Ordering::SeqCst);
    members.start_one(0);
    Client::new(&members, 0).ask(&json!({"set": {"key": "old", "value": "kept"}})).unwrap();
    work_during(&members, |histories| {
        for (before, after) in [(1, 3), (3, 5), (5, 3), (3, 1)] {
            histories.wait_for_writes(WRITES);
            members.listed.store(after, Ordering::SeqCst);
            (before..after).for_each(|number| members.start_one(number));
            for number in 0..before {
                members.take(number).stop();
                members.start_one(number);
            }
            until("the group has the listed members", || {
                let status = members.status(0);
                let all = status["members"].as_array()?;
                (all.len() == after && all.iter().all(|member| member["votes"] == true)).then_some(())
            });
            (after..before).for_each(|number| drop(members.take(number).stop()));
        }
        histories.wait_for_writes(WRITES);
    });
    let old = until("a read succeeds", || Client::new(&members, 0).ask(&json!({"get": {"key": "old"}})));
    assert_eq!(old, "kept");
}

/// Increments a counter on a member until `is_over` is set. Returns the number of requests and the duration of the
/// longest one.
fn count_up(members: &Members, number: usize, is_over: &AtomicBool) -> (u64, Duration) {
    let (mut client, mut count, mut longest) = (Wire::connect(members.addrs[number]), 0, Duration::ZERO);
    while !is_over.load(Ordering::SeqCst) {
        let begin = Instant::now();
        let response = client.ask(r#"{"add":{"key":"sum","by":1}}"#);
        assert!(response.starts_with("{\"ok\""), "{response}");
        (count, longest) = (count + 1, longest.max(begin.elapsed()));
    }
    (count, longest)
}

#[test]
#[ignore = "a busy machine causes elections; make test-long runs it alone"]
fn no_request_fails_while_the_secret_is_rotated_by_restarts() {
    let members = Members::start();
    let file = members.directory.path().join("secret");
    let (old, new) = (std::fs::read_to_string(&file).unwrap(), "another secret of the members of a test");
    let (mut sum, mut pauses) = (0, Vec::new());
    for secrets in [format!("{old}\n{new}\n"), format!("{new}\n{old}\n"), format!("{new}\n")] {
        std::fs::write(&file, secrets).unwrap();
        for restarted in 0..MEMBERS {
            let (is_over, leads) = (AtomicBool::new(false), members.leader() == restarted);
            let counts: Vec<(u64, Duration)> = std::thread::scope(|scope| {
                let over = Over(&is_over);
                let others =
                    (0..MEMBERS * CLIENTS).map(|client| client % MEMBERS).filter(|number| *number != restarted);
                let (members, is_over) = (&members, &is_over);
                let clients: Vec<_> =
                    others.map(|number| scope.spawn(move || count_up(members, number, is_over))).collect();
                std::thread::sleep(Duration::from_millis(200));
                members.take(restarted).stop();
                drop(over);
                clients.into_iter().map(|client| client.join().unwrap()).collect()
            });
            sum += counts.iter().map(|(count, _)| count).sum::<u64>();
            pauses.extend(counts.iter().map(|(_, longest)| *longest).max().filter(|_| leads));
            members.start_one(restarted);
            members.wait_until_ready();
            members.catch_up();
        }
    }
    let stored = Client::new(&members, 0).ask(&json!({"get": {"key": "sum"}})).unwrap();
    assert_eq!(stored, sum.to_string());
    say(&format!("{sum} requests; longest request during each shutdown of a leader: {pauses:.0?}"));
}
