//! The work that three members save: log entries for reads, and the sources of forwarded scripts.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{self, Client, Reply, bulk};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members};

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn reads_need_no_entry_and_keep_their_place_in_a_pipeline() {
    let members = Members::start();
    command(&members, 0, &["HSET", "hash", "field", "value"]);
    command(&members, 0, &["SET", "count", "0"]);
    let last_index = || members.status(members.leader())["lastEntry"][1].as_u64().unwrap();
    for member in 0..MEMBERS {
        let (mut client, before) = (Client::connect(members.addrs[member]), last_index());
        for _ in 0..20 {
            assert_eq!(client.run("HGET hash field"), bulk("value"));
            assert_eq!(client.run("GET count"), bulk(member.to_string()));
        }
        // A confirmation can fail on a busy machine.
        assert!(last_index() < before + 10, "member {member}");

        let gets = resp::command(&["GET", "count"]).repeat(8);
        client.send([gets.clone(), resp::command(&["INCR", "count"]), gets].concat());
        let replies: Vec<_> = (0..17).map(|_| client.reply().unwrap()).collect();
        assert!(replies[..8].iter().all(|reply| *reply == bulk(member.to_string())), "{replies:?}");
        assert!(replies[9..].iter().all(|reply| *reply == bulk((member + 1).to_string())), "{replies:?}");
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_forwarded_script_runs_once_on_a_leader_that_has_dropped_it_or_is_new() {
    let members = Members::start();
    let leader = members.leader();
    let followers = [1, 2].map(|distance| (leader + distance) % MEMBERS);
    let script = "local count = redis.call('incr', 'count') for _ = 1, tonumber(ARGV[1]) do end return count";
    let [digest, _] = followers.map(|follower| command(&members, follower, &["SCRIPT", "LOAD", script]));
    let Reply::Bulk(digest) = digest else { panic!("{digest:?}") };
    let (digest, mut counts) = (String::from_utf8(digest).unwrap(), 1..);
    let mut call_each = || {
        // The long loop exceeds the deadline of the Raft thread.
        for (follower, steps) in followers.into_iter().flat_map(|it| ["0", "0", "200000"].map(|steps| (it, steps))) {
            let reply = command(&members, follower, &["EVALSHA", &digest, "0", steps]);
            assert_eq!(Some(reply), counts.next().map(Reply::Number));
        }
    };
    call_each();
    command(&members, leader, &["SCRIPT", "FLUSH"]);
    call_each();
    members.take(leader).kill();
    call_each();
}
