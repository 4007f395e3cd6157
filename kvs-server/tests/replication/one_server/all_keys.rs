//! Commands about many or all keys take effect at one moment, on each kind of store.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use kvs_testing::resp::{self, Client, Reply, bulk, ok};

use crate::replication::group::{MEMBERS, Members};
use crate::replication::impairments::{Impairment, impair};
use crate::replication::stores::{on_each_store, store_of};
use crate::support::{Over, Wire, until};

/// More keys than one page of a scan has, and than ten steps of a sweep.
const OLD_KEYS: usize = 10_500;

fn old_keys() -> Vec<String> {
    (0..OLD_KEYS).map(|number| format!("old:{number}")).collect()
}

fn words<'a>(first: &[&'a str], keys: &'a [String], last: &[&'a str]) -> Vec<&'a str> {
    first.iter().copied().chain(keys.iter().map(String::as_str)).chain(last.iter().copied()).collect()
}

fn fill(client: &mut Client) {
    for keys in old_keys().chunks(2_000) {
        let pairs = keys.iter().flat_map(|key| [key.as_str(), "1"]);
        assert_eq!(client.ask(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>()), ok());
    }
}

fn number(reply: Reply) -> usize {
    let Reply::Number(number) = reply else { panic!("not a number: {reply:?}") };
    number.try_into().unwrap()
}

fn array(reply: Reply) -> Vec<Reply> {
    let Reply::Array(items) = reply else { panic!("not an array: {reply:?}") };
    items
}

/// A request of another client. It gets a connection of its own, and the number of the call.
type Call<'a> = &'a (dyn Fn(&mut Client, u64) + Sync);

/// Runs `test` while each of `others` is called again and again. `test` begins after their first calls.
fn beside(others: &[(SocketAddr, Call<'_>)], test: impl FnOnce()) {
    let is_over = AtomicBool::new(false);
    let started = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let _over = Over(&is_over);
        for (address, other) in others {
            let (is_over, started) = (&is_over, &started);
            scope.spawn(move || {
                let mut client = Client::connect(*address);
                for call in (0..).take_while(|_| !is_over.load(SeqCst)) {
                    other(&mut client, call);
                    started.fetch_add(u64::from(call == 0), SeqCst);
                }
            });
        }
        until("the other clients run", || (started.load(SeqCst) == others.len() as u64).then_some(()));
        test();
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn keys_and_commands_with_many_keys_take_effect_at_one_moment() {
    on_each_store(&[], |members, member| {
        let mut client = Client::connect(members.addrs[member]);
        fill(&mut client);
        client.run("SET job:0 1");
        let old = old_keys();
        let rename = |writer: &mut Client, call: u64| {
            assert_eq!(writer.run(&format!("RENAME job:{call} job:{}", call + 1)), ok());
        };
        let set_pair = |writer: &mut Client, call: u64| {
            assert_eq!(writer.run(&format!("MSET first {call} last {call}")), ok());
        };

        beside(&[(members.addrs[0], &rename), (members.addrs[0], &set_pair)], || {
            for _ in 0..10 {
                let names = array(client.run("KEYS job:*"));
                assert_eq!(names.len(), 1, "{names:?}");
            }
            let values = array(client.ask(&words(&["MGET", "first"], &old, &["last"])));
            assert_eq!(values.first(), values.last());

            let missing = vec!["missing".to_owned(); OLD_KEYS];
            for command in ["DEL", "EXISTS"] {
                client.run("DEL first last");
                let found = number(client.ask(&words(&[command, "first"], &missing, &["last"])));
                assert_ne!(found, 1, "{command} has found one key of a pair");
            }
        });
        assert_eq!(array(client.run("KEYS old:*")).len(), OLD_KEYS);
    });
}

/// Asks for the old keys in several ways. Fails if an answer has only some of them, or has them after one that had none.
fn check_old_keys(reader: &mut Client, call: u64, has_seen_flush: &AtomicBool) {
    let was_flushed = has_seen_flush.load(SeqCst);
    let sample: Vec<String> = old_keys().into_iter().step_by(500).collect();
    let one = format!("old:{}", call * 97 % OLD_KEYS as u64);
    let (found, all) = match call % 6 {
        0 => (usize::from(reader.ask(&["GET", &one]) != Reply::Nil), 1),
        1 => (number(reader.ask(&words(&["EXISTS"], &sample, &[]))), sample.len()),
        2 => (number(reader.ask(&["EVAL", "return redis.call('EXISTS', ARGV[1])", "0", &one])), 1),
        3 => (number(reader.ask(&["STRLEN", &one])), 1),
        4 => (number(reader.run("LLEN old:list")), 2_000),
        _ => (number(reader.ask(&["SETNX", &one, "new"])) ^ 1, 1),
    };
    if call % 6 == 5 && found == 0 {
        assert_eq!(reader.ask(&["GETDEL", &one]), bulk("new"), "the flush has removed a later write");
    }

    assert!(found == 0 || found == all && !was_flushed, "call {call} has found {found} of {all}");
    has_seen_flush.fetch_or(found == 0, SeqCst);
}

/// Like [`check_old_keys`], with the commands that read all keys.
fn check_all_keys(reader: &mut Client, call: u64, has_seen_flush: &AtomicBool) {
    let was_flushed = has_seen_flush.load(SeqCst);
    let found = match call % 2 {
        0 => array(reader.run("KEYS old:*")).len(),
        _ => number(reader.run("DBSIZE")),
    };
    // The other clients have far fewer keys.
    let is_flushed = found < OLD_KEYS / 2;
    assert!(is_flushed || found >= OLD_KEYS && !was_flushed, "call {call} has found {found} keys");
    has_seen_flush.fetch_or(is_flushed, SeqCst);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn no_client_sees_half_of_a_flush_and_each_write_is_before_or_after_it() {
    const MAX_PAIRS: u64 = 1_000;
    on_each_store(&[], |members, member| {
        let flushing = members.addrs[member];
        let flushes: [&dyn Fn(); 3] = [
            &|| assert_eq!(Client::connect(flushing).run("FLUSHDB"), ok()),
            &|| assert_eq!(Client::connect(flushing).run("FLUSHALL"), ok()),
            &|| assert_eq!(Wire::connect(flushing).ask(r#"{"clear":{"prefix":"o"}}"#), r#"{"ok":null}"#),
        ];
        for (flush, others) in flushes.into_iter().zip(members.addrs.iter().cycle()) {
            let mut client = Client::connect(flushing);
            assert_eq!(client.run("FLUSHDB"), ok());
            fill(&mut client);
            client.ask(&words(&["RPUSH", "old:list"], &old_keys()[..2_000], &[]));

            let has_seen_flush = AtomicBool::new(false);
            let pairs = AtomicU64::new(0);
            let set_pair = |writer: &mut Client, call: u64| {
                if call < MAX_PAIRS {
                    assert_eq!(writer.run(&format!("MSET one:{call} 1 other:{call} 1")), ok());
                    pairs.store(call + 1, SeqCst);
                }
                std::thread::sleep(std::time::Duration::from_millis(1));
            };
            let read_some = |reader: &mut Client, call| check_old_keys(reader, call, &has_seen_flush);
            let read_all = |reader: &mut Client, call| check_all_keys(reader, call, &has_seen_flush);
            beside(&[(*others, &set_pair), (*others, &read_some), (*others, &read_all)], flush);

            let exists = |call| number(client.run(&format!("EXISTS one:{call} other:{call}")));
            let kept: Vec<usize> = (0..pairs.load(SeqCst)).map(exists).collect();
            assert!(kept[0] == 0 && !kept.contains(&1) && kept.is_sorted(), "keys that each MSET has kept: {kept:?}");
            assert_eq!(number(client.run("DBSIZE")), kept.iter().sum::<usize>());
        }
    });
}

/// Sends a flush through a member, and returns its client once another client has seen the flush.
fn begin_slow_flush(members: &Members, member: usize) -> Client {
    let [mut flushing, mut client] = [(); 2].map(|()| Client::connect(members.addrs[member]));
    fill(&mut client);

    // Each of the sweep's steps then takes some of these fsyncs.
    impair(members, &[Impairment::FsyncMs([100; MEMBERS])]);
    flushing.send(resp::command(&["FLUSHDB"]));
    until("the flush has begun", || (client.run("EXISTS old:0") == Reply::Number(0)).then_some(()));
    flushing
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_flush_that_loses_its_leader_gets_its_ok_and_removes_no_later_write() {
    let members = Members::start();
    for is_killed in [true, false] {
        members.wait_until_connected();
        let [leader, follower, _] = members.by_role();
        let mut flushing = begin_slow_flush(&members, follower);
        let process = members.take(leader);
        if is_killed {
            process.kill();
        } else {
            process.stop();
        }

        let mut client = Client::connect(members.addrs[follower]);
        until("a new leader serves", || (client.run("SET old:1 new") == ok()).then_some(()));
        assert_eq!(client.run("KEYS *"), Reply::Array(vec![bulk("old:1")]));
        impair(&members, &[]);
        assert_eq!(flushing.reply(), Some(ok()));
        assert_eq!([client.run("GET old:1"), client.run("DBSIZE")], [bulk("new"), Reply::Number(1)]);
        members.start_one(leader);
    }
}

#[test]
fn no_flushed_key_returns_after_a_kill() {
    for engine in ["kvs", "sled"] {
        let members = store_of(1, &["--engine", engine]);
        members.start_all();
        let _flushing = begin_slow_flush(&members, 0);
        members.take(0).kill();

        impair(&members, &[]);
        members.start_all();
        let mut client = Client::connect(members.addrs[0]);
        assert_eq!(["KEYS *", "DBSIZE"].map(|line| client.run(line)), [Reply::Array(Vec::new()), Reply::Number(0)]);
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_tracking_client_gets_one_message_for_a_flush() {
    on_each_store(&[], |members, member| {
        let [mut client, mut tracking] = [(); 2].map(|()| Client::connect(members.addrs[member]));
        fill(&mut client);
        tracking.run("HELLO 3");
        assert_eq!(tracking.run("CLIENT TRACKING ON BCAST"), ok());
        let mut next_invalidation = || Reply::from(tracking.frame().unwrap().items.pop().unwrap());
        // A follower may acknowledge a write before it applies it, so some of the old keys can still be reported.
        assert_eq!(client.run("SET first 1"), ok());
        while next_invalidation() != Reply::Array(vec![bulk("first")]) {}

        assert_eq!([client.run("FLUSHDB"), client.run("SET last 1")], [ok(), ok()]);
        assert_eq!([next_invalidation(), next_invalidation()], [Reply::Null, Reply::Array(vec![bulk("last")])]);
    });
}

#[test]
fn randomkey_chooses_among_all_keys() {
    const KEYS: usize = 200;
    for engine in ["kvs", "sled"] {
        let members = store_of(1, &["--engine", engine]);
        members.start_all();
        let mut client = Client::connect(members.addrs[0]);
        assert_eq!(client.run("RANDOMKEY"), Reply::Nil);
        client.ask(&["EVAL", "for key = 1, ARGV[1] do redis.call('SET', key, 1) end", "0", &KEYS.to_string()]);

        for command in [&["RANDOMKEY"][..], &["EVAL", "return redis.call('RANDOMKEY')", "0"]] {
            // On average, 126 of them differ.
            let chosen: BTreeSet<String> = (0..KEYS).map(|_| format!("{:?}", client.ask(command))).collect();
            assert!(chosen.len() > KEYS / 3, "{engine}, {command:?}: {chosen:?}");
        }
    }
}
