//! A follower repeats the reads that a dead leader has not answered. Such a read must not see a later write of its
//! own connection.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::VecDeque;
use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use kvs_testing::resp::{self, Client, Reply, bulk, is_error};
use kvs_testing::{Random, sized};

use crate::replication::group::Members;
use crate::support::{Over, until};

/// The number of commands that each connection keeps in flight.
const DEPTHS: [usize; 8] = [2, 2, 3, 3, 8, 8, 32, 32];
/// The number of increments of each connection before and after a kill.
const INCREMENTS: i64 = 20;

/// Sends `GET`s and `INCR`s of its own key, and checks each reply, until `is_over` is set. `count` follows the value of
/// the key. Returns `None` if the member closes the connection.
fn count_up(addr: SocketAddr, key: &str, depth: usize, count: &AtomicI64, is_over: &AtomicBool) -> Option<()> {
    let mut client = Client::connect(addr);
    let mut random = Random::new(depth as u64);
    let mut pending = VecDeque::new();
    while !is_over.load(Ordering::SeqCst) {
        while pending.len() < depth {
            // The commands of one write reach the leader in one message, and others often in two.
            let names: &[&str] = [&["GET", "INCR"][..], &["GET"], &["INCR"]][random.index(3)];
            let bytes: Vec<u8> = names.iter().flat_map(|name| resp::command(&[name, key])).collect();
            client.stream.write_all(&bytes).ok()?;
            pending.extend(names);
        }
        let name: &str = pending.pop_front().unwrap();
        let reply = client.reply()?;
        if is_error(&reply, "LOADING") {
            continue;
        }
        let expected = match (name, count.load(Ordering::SeqCst)) {
            ("GET", 0) => Reply::Nil,
            ("GET", value) => bulk(value.to_string()),
            _ => Reply::Number(count.fetch_add(1, Ordering::SeqCst) + 1),
        };
        assert_eq!(reply, expected, "{name} {key}, with {depth} commands in flight");
    }
    Some(())
}

/// Kills the leader while the followers' clients count, and starts it again. Returns whether all connections stayed
/// open. A member closes them if the election takes several seconds.
fn kill_leader_under_pipelines(members: &Members, attempt: usize) -> bool {
    let [leader, followers @ ..] = members.by_role();
    let counts = DEPTHS.map(|_| AtomicI64::new(0));
    let is_over = &AtomicBool::new(false);
    let stayed_open = std::thread::scope(|scope| {
        let over = Over(is_over);
        let mut clients = Vec::new();
        for (number, count) in counts.iter().enumerate() {
            let addr = members.addrs[followers[number % 2]];
            let key = format!("count:{attempt}:{number}");
            clients.push(scope.spawn(move || count_up(addr, &key, DEPTHS[number], count, is_over)));
        }
        let wait_for_increments = || {
            let goals = counts.each_ref().map(|count| count.load(Ordering::SeqCst) + INCREMENTS);
            for ((count, goal), client) in counts.iter().zip(goals).zip(&clients) {
                until("a client counts", || {
                    (count.load(Ordering::SeqCst) >= goal || client.is_finished()).then_some(())
                });
            }
        };
        wait_for_increments();
        members.take(leader).kill();
        members.leader();
        wait_for_increments();
        drop(over);
        clients.into_iter().all(|client| client.join().unwrap().is_some())
    });
    members.start_one(leader);
    members.wait_until_connected();
    stayed_open
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn pipelined_gets_and_incrs_keep_true_results_through_a_kill_of_the_leader() {
    let members = Members::start_with_production_timers();
    members.wait_until_connected();
    let mut attempt = 0;
    for _ in 0..sized(2, 8, 30) {
        until("the connections outlast a failover", || {
            attempt += 1;
            kill_leader_under_pipelines(&members, attempt).then_some(())
        });
    }
}
