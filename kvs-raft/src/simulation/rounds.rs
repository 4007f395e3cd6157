//! Simulates the situations in which rounds are at risk: slow programs, changes of the leader, and refused effects.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use futures::future::{join, join_all};
use kvs_engine::database::stored_key;
use kvs_engine::{Error, Operation, Outcome, Result};

use super::bank::Script;
use super::scenarios::{isolate, ms, term, with_group};
use super::servers::Servers;
use crate::base::platform::{self, Conditions};
use crate::base::tasks::sleep;

#[allow(clippy::unnecessary_wraps, reason = "the type of a result in the simulation")]
pub(super) fn number(number: i64) -> Option<Result<Outcome>> {
    Some(Ok(Outcome::Number(number)))
}

fn read(key: &str) -> Script {
    Script::Read(key.to_owned())
}

fn write(key: &str) -> Script {
    Script::Write(key.to_owned(), None)
}

pub(super) fn applied(servers: &Servers, machine: usize) -> u64 {
    servers.node(machine).unwrap().frontend.leadership.applied_index()
}

#[test]
fn slow_programs_in_a_row_cause_no_election_and_no_timeout() {
    with_group(3, 1, async |servers, leader| {
        servers.client_timeout.set(ms(60_000));
        let before = term(servers);
        for sender in [leader, (leader + 1) % 3] {
            let slow = join_all((0..8).map(|_| servers.run(sender, Script::Slow(1_000))));
            sleep(ms(100)).await;
            let behind = join_all((0..3).map(|machine| servers.run(machine, write("key"))));
            let (slow, behind) = join(slow, behind).await;
            let first = if sender == leader { 1 } else { 9 };
            assert_eq!(slow, (first..first + 8).map(number).collect::<Vec<_>>());
            assert_eq!(behind, [1; 3].map(number));
        }
        assert_eq!(term(servers), before);
    });
}

#[test]
fn a_program_that_outlasts_its_leadership_runs_again_on_the_next_leader() {
    with_group(3, 2, async |servers, leader| {
        servers.client_timeout.set(ms(60_000));
        let slow = servers.run(leader, Script::Slow(4_000));
        sleep(ms(10)).await;
        isolate(leader);
        servers.wait_until("another member leads", || servers.leader().is_some_and(|next| next != leader)).await;
        assert_eq!(servers.run(servers.leader().unwrap(), Script::Slow(0)).await, number(1));
        platform::cut(BTreeSet::new());
        assert_eq!(slow.await, number(2));
        servers.compare_stores().await;
    });
}

/// The followers answer no heartbeat for longer than the lease, but the leader stays, because its probes reach them.
#[test]
fn a_round_that_is_refused_for_a_lapsed_lease_leaves_no_effect() {
    with_group(3, 2, async |servers, leader| {
        let (before, followers) = (term(servers), [1, 2].map(|number| (leader + number) % 3));
        let first = servers.run(leader, Script::Slow(1_300));
        sleep(ms(1)).await;
        followers.into_iter().for_each(|machine| servers.block_raft_thread(machine));
        let later = join_all([0; 3].map(|time| servers.run(leader, Script::Slow(time))));
        sleep(ms(1_400)).await;
        join_all(followers.map(|machine| servers.start(machine))).await;
        assert_eq!((first.await, later.await), (number(1), [2, 3, 4].map(number).to_vec()));
        assert_eq!(term(servers), before);
    });
}

#[test]
fn later_rounds_read_the_effects_of_a_request_that_has_timed_out() {
    with_group(1, 1, async |servers, leader| {
        platform::set_conditions(Conditions { fsync: ms(6_000), ..Conditions::default() });
        assert_eq!(servers.run(leader, Script::Slow(0)).await, Some(Err(Error::OutcomeUnknown)));
        platform::set_conditions(Conditions::default());
        drop(servers.run(leader, Script::Slow(0)));
        sleep(ms(15_000)).await;
        assert_eq!(servers.run(leader, read("count")).await, number(2));
    });
}

#[test]
fn a_panic_or_a_reserved_key_fails_only_its_program() {
    with_group(3, 1, async |servers, leader| {
        for (machine, before) in [(leader, 0), ((leader + 1) % 3, 2)] {
            let reserved = "\0raft/position";
            let scripts = [Script::Slow(0), Script::Panic, write(reserved), read(reserved), Script::Slow(0)];
            let results = join_all(scripts.map(|script| servers.run(machine, script))).await;
            assert_eq!([&results[0], &results[4]], [&number(before + 1), &number(before + 2)]);
            for (result, cause) in results[1..4].iter().zip(["panicked", "replication", "replication"]) {
                assert!(result.clone().unwrap().unwrap_err().to_string().contains(cause), "{result:?}");
            }
            assert!(servers.run(machine, read(reserved)).await.unwrap().is_err());
        }
    });
}

#[test]
fn a_read_only_program_needs_an_entry_only_for_a_busy_or_expired_key() {
    with_group(3, 8, async |servers, leader| {
        let writing = servers.run(leader, Script::Write("key".to_owned(), Some(10)));
        assert_eq!(join(writing, servers.run(leader, read("key"))).await, (number(1), number(1)));
        let before = applied(servers, leader);
        // One after the other, because a queued read makes its key busy too.
        for machine in 0..3 {
            assert_eq!(servers.run(machine, read("key")).await, number(1));
        }
        assert_eq!(applied(servers, leader), before);

        servers.times[leader].store(10, Ordering::Relaxed);
        assert_eq!(servers.run(leader, read("key")).await, number(0));
        assert_eq!(servers.node(leader).unwrap().frontend.store.get().read(b"key", false), Ok(None));
    });
}

#[test]
fn the_first_write_outside_of_database_0_needs_only_a_majority() {
    with_group(3, 1, async |servers, leader| {
        let other = (leader + 1) % 3;
        let set = Operation::Set { key: stored_key(7, b"key").into_owned(), value: b"value".into() };
        // After their restart, the two running members have never heard from the third.
        for machine in 0..3 {
            servers.kill(machine).await;
        }
        servers.start(leader).await;
        servers.start(other).await;
        servers.wait_until("a member leads", || servers.leader().is_some()).await;
        sleep(ms(1_500)).await;
        assert_eq!(servers.execute(other, set).await, Some(Ok(Outcome::Done)));

        servers.wait_until_stable().await;
        servers.compare_stores().await;
    });
}

#[test]
fn forwarded_requests_outlive_the_leader_in_their_order() {
    with_group(3, 1, async |servers, leader| {
        servers.client_timeout.set(ms(60_000));
        let follower = (leader + 1) % 3;
        assert_eq!(servers.run(follower, write("a")).await, number(1));
        isolate(leader);
        let results = join_all([read("a"), read("b"), write("b")].map(|script| servers.run(follower, script))).await;
        assert_eq!(results, [number(1), number(0), number(1)]);
        platform::cut(BTreeSet::new());
    });
}
