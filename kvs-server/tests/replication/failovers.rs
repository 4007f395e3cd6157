//! Tests what the Redis clients behind a Service see: of a killed leader, of a member that is cut off, and of scans.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members};
use crate::replication::impairments::Impairment::{FsyncMs, RoundTripMs};
use crate::replication::impairments::impair;
use crate::replication::network::Network;
use crate::support::{Over, until};
use kvs_testing::resp::Reply::{Array, Bulk, Number};
use kvs_testing::resp::{self, Client, Reply, bulk, is_error, ok};
use rustix::process::Signal;

/// Repeats a command only after `LOADING`, which promises that it had no effect. A closed connection fails the test.
fn ask(client: &mut Client, words: &[&str]) -> Reply {
    until("a leader responds", || Some(client.ask(words)).filter(|reply| !is_error(reply, "LOADING")))
}

/// Clients of both followers number, push and pop jobs while the leader is killed.
fn count_jobs_through_a_kill(members: &Members) {
    let (leader, done, is_over) = (members.leader(), AtomicI64::new(0), AtomicBool::new(false));
    let work = |worker: usize| {
        let (client, mut popped) =
            (&mut Client::connect(members.addrs[(leader + 1 + worker % 2) % MEMBERS]), Vec::new());
        while !is_over.load(SeqCst) {
            let Number(job) = ask(client, &["INCR", "last"]) else { panic!("no number") };
            assert!(matches!(ask(client, &["LPUSH", "jobs", &job.to_string()]), Number(_)));
            let Array(pair) = ask(client, &["BRPOP", "jobs", "30"]) else { panic!("a job is lost") };
            let Bulk(job) = &pair[1] else { panic!("{pair:?}") };
            popped.push(str::from_utf8(job).unwrap().parse::<i64>().unwrap());
            done.fetch_add(1, SeqCst);
        }
        popped
    };
    let wait_for_jobs = || {
        let wanted = done.load(SeqCst) + 60;
        until("jobs are done", || (done.load(SeqCst) >= wanted).then_some(()));
    };
    let mut popped: Vec<i64> = std::thread::scope(|scope| {
        let over = Over(&is_over);
        let workers: Vec<_> = (0..16).map(|worker| scope.spawn(move || work(worker))).collect();
        wait_for_jobs();
        members.take(leader).kill();
        wait_for_jobs();
        drop(over);
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    popped.sort_unstable();
    assert_eq!(popped, (1..=done.load(SeqCst)).collect::<Vec<_>>());
    assert_eq!(command(members, (leader + 1) % MEMBERS, &["LLEN", "jobs"]), Number(0));
}

#[test]
fn a_deposed_leader_gives_no_old_value_to_a_pipeline_of_gets() {
    let members = Members::start();
    let (leader, gets) = (members.leader(), resp::command(&["GET", "k"]).repeat(40));
    let mut client = Client::connect(members.addrs[leader]);
    assert_eq!(ask(&mut client, &["SET", "k", "old"]), ok());
    client.send([&gets[..], &resp::command(&["APPEND", "k", "er"]), &gets].concat());
    let replies: Vec<_> = (0..81).map(|_| client.reply().unwrap()).collect();
    assert_eq!(replies, [vec![bulk("old"); 40], vec![Number(5)], vec![bulk("older"); 40]].concat());

    members.with(leader, |process| process.signal(Signal::STOP));
    command(&members, (leader + 1) % MEMBERS, &["SET", "k", "new"]);
    client.send(gets);
    members.with(leader, |process| process.signal(Signal::CONT));
    for reply in (0..40).map_while(|_| client.reply()) {
        assert!(reply == bulk("new") || is_error(&reply, "LOADING"), "{reply:?}");
    }
}

#[test]
fn each_job_is_popped_once_through_the_loss_of_the_leader() {
    count_jobs_through_a_kill(&Members::start());
}

#[test]
#[ignore = "needs root, for network namespaces"]
fn each_job_is_popped_once_with_round_trips_of_50_ms_and_slow_fsyncs() {
    Network::with(|network| {
        let members = Members::start_in(tempfile::tempdir().unwrap(), Some(network));
        impair(&members, &[RoundTripMs(50), FsyncMs([50; MEMBERS])]);
        count_jobs_through_a_kill(&members);
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_member_that_stays_without_a_leader_closes_its_connections() {
    let members = Members::start_with_production_timers();
    let mut client = Client::connect(members.addrs[0]);
    assert_eq!(ask(&mut client, &["SET", "key", "value"]), ok());
    (1..MEMBERS).for_each(|number| members.take(number).kill());
    until("the connection is closed", || client.try_ask(&["PING"]).is_none().then_some(()));
}

#[test]
fn a_cursor_works_through_every_member() {
    let members = Members::start();
    command(&members, 0, &["EVAL", "for n = 1, 300 do redis.call('SET', n, n) end", "0"]);
    let (mut cursor, mut keys) = ("0".to_owned(), Vec::new());
    for number in (0..MEMBERS).cycle() {
        let reply = command(&members, number, &["SCAN", &cursor, "COUNT", "40"]);
        let Array(page) = &reply else { panic!("{reply:?}") };
        let [Bulk(next), Array(found)] = &page[..] else { panic!("{page:?}") };
        keys.extend(found.iter().map(|key| format!("{key:?}")));
        cursor = String::from_utf8(next.clone()).unwrap();
        if cursor == "0" {
            break;
        }
    }
    assert_eq!((keys.len(), BTreeSet::from_iter(&keys).len()), (300, 300));
}

/// Both keys expire at the same moment. The first write of each pipeline is slow, so that the others wait in the queue.
#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_read_does_not_pass_an_earlier_write_of_another_key() {
    let members = Members::start();
    let client = &mut Client::connect(members.addrs[members.leader()]);
    let pipeline =
        [&["SETRANGE", "long", "300000", "x"][..], &["SET", "a", "new", "NX"], &["GET", "b"]].map(resp::command);
    for _ in 0..10 {
        let at = (SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() + 100).to_string();
        ["a", "b"].into_iter().for_each(|key| assert_eq!(ask(client, &["SET", key, "old", "PXAT", &at]), ok()));
        let read = until("the keys expire", || {
            client.send(pipeline.concat());
            let [_, set, read] = [(); 3].map(|()| client.reply().unwrap());
            (set == ok()).then_some(read)
        });
        assert_ne!(read, bulk("old"));
    }
}
