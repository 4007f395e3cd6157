//! The work that three members save: log entries for reads and `WATCH`, and the sources of forwarded scripts.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;

use kvs_testing::Random;
use kvs_testing::resp::{self, Client, Reply, bulk, ok};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members};

/// The size of the value that clients read. The entry of an `INCR` takes about 170 bytes.
const SESSION_BYTES: usize = 800;
/// A load has this many rounds, each with two `INCR`s and `READS` `GET`s.
const ROUNDS: usize = 40;
const READS: usize = 12;

fn last_index(members: &Members) -> u64 {
    members.status(members.leader())["lastEntry"][1].as_u64().unwrap()
}

/// The size of the leader's Raft log, without the zeros at the end of its files.
fn logged_bytes(members: &Members) -> usize {
    const ZEROS: [u8; 512] = [0; 512];
    let files = fs::read_dir(members.data(members.leader()).join("raft/log")).unwrap();
    let paths = files.map(|file| file.unwrap().path()).filter(|path| path.extension().is_some_and(|it| it == "log"));
    let used_blocks = |path| fs::read(path).unwrap().chunks(ZEROS.len()).take_while(|block| *block != ZEROS).count();
    paths.map(used_blocks).sum::<usize>() * ZEROS.len()
}

/// Reads the key `session` between writes to another key. The requests of a round take turns among the connections.
/// Returns the growth of the log, or `None` if a request has failed.
fn log_growth(members: &Members, connections: usize, session: &Reply) -> Option<usize> {
    let [_, follower, _] = members.by_role();
    let mut clients: Vec<_> = (0..connections).map(|_| Client::connect(members.addrs[follower])).collect();
    let round = [&[["INCR", "hits"]][..], &[["GET", "session"]; READS], &[["INCR", "hits"]]].concat();
    let before = logged_bytes(members);
    for _ in 0..ROUNDS {
        for (place, words) in round.iter().enumerate() {
            clients[place % connections].send(resp::command(words));
        }
        for (place, [name, _]) in round.iter().enumerate() {
            let reply = clients[place % connections].reply().filter(|reply| resp::error(reply).is_none())?;
            assert!(*name == "INCR" || reply == *session, "{reply:?}");
        }
    }
    logged_bytes(members).checked_sub(before)
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn values_that_a_follower_reads_between_writes_stay_out_of_the_log() {
    let members = Members::start();
    members.wait_until_connected();
    let mut random = Random::new(0);
    let session: String = (0..SESSION_BYTES / 16).map(|_| format!("{:016x}", random.number())).collect();
    command(&members, 0, &["SET", "session", &session]);
    // First each request has its own connection, and then all share one.
    let logged = [READS + 2, 1].map(|count| members.without_election(|| log_growth(&members, count, &bulk(&session))));
    let read_bytes = ROUNDS * READS * SESSION_BYTES;
    let is_small = |bytes: &Option<usize>| bytes.is_some_and(|bytes| (1..read_bytes / 8).contains(&bytes));
    assert!(logged.iter().all(is_small), "reads of {read_bytes} bytes added {logged:?} bytes to the log");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn watch_needs_no_entry() {
    let members = Members::start();
    members.wait_until_connected();
    command(&members, 0, &["SET", "job:0", "queued"]);
    for member in 0..MEMBERS {
        let entries = members.without_election(|| {
            let before = last_index(&members);
            for job in 0..20 {
                assert_eq!(command(&members, member, &["WATCH", &format!("job:{job}"), "queue"]), ok());
            }
            last_index(&members) - before
        });
        // A confirmation can fail on a busy machine.
        assert!(entries < 10, "20 WATCHes through member {member} made {entries} entries");
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn reads_need_no_entry_and_keep_their_place_in_a_pipeline() {
    let members = Members::start();
    command(&members, 0, &["HSET", "hash", "field", "value"]);
    command(&members, 0, &["SET", "count", "0"]);
    for member in 0..MEMBERS {
        let (mut client, before) = (Client::connect(members.addrs[member]), last_index(&members));
        for _ in 0..20 {
            assert_eq!(client.run("HGET hash field"), bulk("value"));
            assert_eq!(client.run("GET count"), bulk(member.to_string()));
        }
        // A confirmation can fail on a busy machine.
        assert!(last_index(&members) < before + 10, "member {member}");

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
