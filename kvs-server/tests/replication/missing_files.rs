//! Another program removes the Raft log of running members.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{Client, bulk, is_error};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members, poll};

fn remove_log(members: &Members, number: usize) {
    poll("the log is removed", || std::fs::remove_dir_all(members.data(number).join("raft/log")).ok());
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_member_without_its_log_gets_a_copy_and_a_majority_without_it_refuses_writes() {
    let members = Members::start();
    members.wait_until_connected();
    let [leader, follower, _] = members.by_role();
    command(&members, leader, &["SET", "key", "1"]);

    remove_log(&members, leader);
    members.restart_after_exit(leader, "gets a new copy");
    command(&members, follower, &["SET", "key", "2"]);
    members.wait_until_connected();

    let [leader, followers @ ..] = members.by_role();
    followers.into_iter().for_each(|number| remove_log(&members, number));
    let is_refused = |number: usize| is_error(&Client::connect(members.addrs[number]).run("SET key 2"), "MISCONF");
    poll("writes are refused", || (0..MEMBERS).all(is_refused).then_some(()));
    for number in 0..MEMBERS {
        assert_eq!(command(&members, number, &["GET", "key"]), bulk("2"));
    }

    // The runbook's way back.
    for number in followers {
        members.take(number).kill();
        members.start_one(number);
        poll("the member has a copy", || members.is_ready(number).then_some(()));
    }
    command(&members, leader, &["SET", "key", "3"]);
}
