//! Simulates the reads of a follower's clients: their cost, and the cases in which the follower's term must not confirm
//! the leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::{join, join_all};
use kvs_engine::{Error, Operation, Outcome, Result, Work};
use openraft::Instant as _;
use serde_json::value::to_raw_value;

use super::pipeline::Pipelines;
use super::rounds::applied;
use super::scenarios::{isolate, ms, partition, pause_of_writes, with_group};
use super::sender::Sender;
use super::servers::{Servers, address};
use crate::base::platform::{self, Conditions};
use crate::base::tasks::{Instant, sleep, timeout};
use crate::peers::{Reads, Request, Response};

const KEY: &[u8] = b"lock";

fn set(value: &str) -> Operation {
    Operation::Set { key: KEY.into(), value: value.into() }
}

async fn get(servers: &Servers, machine: usize) -> Option<Result<Outcome>> {
    servers.submit_from(&Sender::Client, machine, Work::Operation(Operation::Get { key: KEY.into() })).await
}

fn value(text: &str) -> Outcome {
    Outcome::Value(Some(text.into()))
}

/// Stores the value `old`, and opens the connections of a follower.
async fn prepare(servers: &Servers, follower: usize) {
    assert_eq!(servers.execute(follower, set("old")).await, Some(Ok(Outcome::Done)));
    sleep(ms(1_000)).await;
}

#[test]
fn a_read_takes_one_round_trip_and_no_entry_beside_the_slow_commits_of_other_clients() {
    with_group(3, 3, async |servers, leader| {
        let follower = (leader + 1) % 3;
        platform::make_steady();
        platform::set_conditions(Conditions { round_trip: ms(50), fsync: ms(200), ..Conditions::default() });
        prepare(servers, follower).await;
        let before = applied(servers, leader);
        let write = servers.execute(follower, Operation::Set { key: b"other".into(), value: b"1".into() });
        sleep(ms(1)).await;
        let began = Instant::now();
        assert_eq!(get(servers, follower).await, Some(Ok(value("old"))));
        assert!(began.elapsed() < ms(75), "the read took {:?}", began.elapsed());
        assert_eq!(write.await, Some(Ok(Outcome::Done)));
        assert_eq!(applied(servers, leader), before + 1);
    });
}

/// What a leader responds to a read that reaches it after a pause, in which its successor has stored `new`. `term_of`
/// gets the terms of the follower before and after the election, and chooses the one in the request.
async fn read_from_deposed(servers: &Servers, leader: usize, term_of: fn([u64; 2]) -> u64) -> Option<Outcome> {
    let machine = (leader + 1) % 3;
    prepare(servers, machine).await;
    let follower = servers.node(machine).unwrap();
    let leader_id = *servers.node(leader).unwrap().raft.node_id();
    let mut connection = follower.network.take(&address(leader), leader_id).await.unwrap();
    let old_term = follower.local().term();
    servers.pause(leader);
    isolate(leader);
    pause_of_writes(servers, machine).await;
    assert_eq!(servers.execute(machine, set("new")).await, Some(Ok(Outcome::Done)));

    platform::cut(BTreeSet::new());
    let successor = (0..3).filter(|other| *other != leader).collect::<Vec<_>>();
    for other in &successor {
        servers.pause(*other);
    }
    let read = to_raw_value(&Operation::Get { key: KEY.into() }).unwrap();
    let term = term_of([old_term, follower.local().term()]);
    let request = Request::Read(Reads { follower: *follower.raft.node_id(), term, clients: vec![vec![read]] });
    let (response, ()) = join(timeout(ms(10_000), connection.call(&request)), servers.start(leader)).await;
    let Ok(Ok(Response::Read(mut results))) = response else { return None };
    Result::from(results.pop()?.1).ok()
}

#[test]
fn a_deposed_leader_returns_an_old_value_only_for_a_planted_stale_term() {
    with_group(3, 8, async |servers, leader| {
        assert_eq!(read_from_deposed(servers, leader, |[_, current]| current).await, None);
    });
    with_group(3, 8, async |servers, leader| {
        assert_eq!(read_from_deposed(servers, leader, |[stale, _]| stale).await, Some(value("old")));
    });
}

#[test]
fn two_of_five_members_serve_no_read() {
    with_group(5, 3, async |servers, leader| {
        let [follower, others @ ..] = [1, 2, 3, 4].map(|distance| (leader + distance) % 5);
        prepare(servers, follower).await;
        partition([leader, follower].into_iter().flat_map(|one| others.map(|other| (one, other))));
        assert!(matches!(get(servers, follower).await, Some(Err(_))));
    });
}

#[test]
fn pipelined_reads_and_writes_keep_their_order_when_the_leader_is_killed() {
    for (members, round_trip) in [(3, ms(0)), (3, ms(50)), (5, ms(50))] {
        with_group(members, 4, async |servers, leader| {
            platform::set_conditions(Conditions { round_trip, ..Conditions::default() });
            let pipelines = Pipelines::default();
            let kill = async {
                sleep(ms(600)).await;
                servers.kill(leader).await;
            };
            join(pipelines.run_connection(servers, (leader + 1) % members), kill).await;
            servers.wait_until_stable().await;
            assert_eq!(pipelines.check(servers).await, 60);
        });
    }
}

/// For a second, a client of `follower` pipelines a read of `lock` and a write of another key, while the leader is
/// replaced. Returns the results of the reads.
async fn reads_before_writes(servers: &Servers, follower: usize, replace: impl Future) -> Vec<Option<Result<Outcome>>> {
    prepare(servers, follower).await;
    let sender = Sender::Pipeline(Arc::default());
    let send = |operation| servers.submit_from(&sender, follower, Work::Operation(operation));
    let client = async {
        let mut pairs = Vec::new();
        for _ in 0..100 {
            let read = send(Operation::Get { key: KEY.into() });
            pairs.push(join(read, send(Operation::Set { key: b"other".into(), value: b"1".into() })));
            sleep(ms(10)).await;
        }
        join_all(pairs).await
    };
    let fault = async {
        sleep(ms(500)).await;
        replace.await;
    };

    let (reads, writes): (Vec<_>, Vec<_>) = join(client, fault).await.0.into_iter().unzip();
    assert!(writes.iter().all(|write| *write == Some(Ok(Outcome::Done))), "{writes:?}");
    reads
}

#[test]
fn after_a_crash_no_read_is_repeated_behind_a_write_of_another_key() {
    with_group(3, 3, async |servers, leader| {
        platform::make_steady();
        platform::set_conditions(Conditions { round_trip: ms(50), ..Conditions::default() });
        let mut reads = reads_before_writes(servers, (leader + 1) % 3, servers.kill(leader)).await;
        reads.dedup();
        assert_eq!(reads, [Ok(value("old")), Err(Error::Overtaken), Ok(value("old"))].map(Some));
    });
}

#[test]
fn a_leader_that_stops_in_order_fails_no_pipelined_read() {
    for (round_trip, fsync) in [(ms(0), ms(1)), (ms(50), ms(1)), (ms(50), ms(100))] {
        for distance in [1, 2] {
            with_group(3, 2, async |servers, leader| {
                platform::make_steady();
                platform::set_conditions(Conditions { round_trip, fsync, ..Conditions::default() });
                let mut reads = reads_before_writes(servers, (leader + distance) % 3, servers.stop(leader)).await;
                reads.dedup();
                assert_eq!(reads, [Some(Ok(value("old")))], "{round_trip:?}, {fsync:?}");
            });
        }
    }
}
