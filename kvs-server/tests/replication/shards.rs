//! Stores of several shards, with real servers. `tests/bin/cluster-clients` runs real clients on such a store, and the
//! simulation in kvs-raft injects faults at each step of a move.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod load;
mod mistakes;
mod store;

use std::path::Path;
use std::process::Command;

use kvs_torture::{FileSystem, LoopMount};

use crate::replication::group::{poll, server_program};
use crate::replication::network::Network;
use crate::support::{output, say};
use kvs_testing::resp::{self, Reply, bulk, error, is_error, ok};
use load::TAGS;
use store::{Router, SHARDS, Store};

fn start(count: u32) -> Store {
    let store = Store::new(1, None);
    store.start();
    store.settle(count);
    store
}

fn words(texts: &[&str]) -> Option<Reply> {
    Some(Reply::Array(texts.iter().map(|text| text.parse().map_or_else(|_| bulk(text), Reply::Number)).collect()))
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn the_number_of_shards_changes_under_load_and_no_request_is_refused() {
    let mut store = Store::new(1, None);
    // Longer time limits, so that no request fails only because the machine is busy.
    store.arguments = &["--replication-round-trip-ms", "1000"];
    store.start();
    let outcome = load::during(&store, || [3, 2, 1].into_iter().for_each(|count| store.settle(count)));
    assert_eq!(outcome.failures, Vec::<String>::new());
    // The expired keys are removed, although their slots have changed their owner.
    poll("the sessions are removed", || matches!(store.connect(0).run("DBSIZE"), Reply::Number(..=9)).then_some(()));
    assert_eq!([1, 2].map(|shard| store.connect(shard).run("DBSIZE")), [Reply::Number(0), Reply::Number(0)]);
    assert_eq!(error(&store.connect(0).run("MGET a b")), None, "one shard permits several slots again");
    store.stop_and_verify();
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn no_flushed_key_moves_to_another_shard() {
    let store = Store::new(1, None);
    store.start();
    let [mut client, mut flushing] = [0, 0].map(|shard| store.connect(shard));
    // The sweep must last longer than the start of a move.
    for part in 0..400 {
        let pairs = (0..1_000).flat_map(|number| [format!("{part}:{number}"), String::new()]);
        assert_eq!(client.ask(&["MSET".to_owned()].into_iter().chain(pairs).collect::<Vec<_>>()), ok());
    }

    flushing.send(resp::command(&["FLUSHALL"]));
    poll("the flush has begun", || (client.run("EXISTS 0:0") == Reply::Number(0)).then_some(()));
    store.settle(2);
    assert_eq!([0, 1].map(|shard| store.connect(shard).run("DBSIZE")), [Reply::Number(0), Reply::Number(0)]);
    assert_eq!(flushing.reply(), Some(ok()));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn held_jobs_return_before_the_first_slot_moves() {
    let store = Store::new(1, None);
    store.start();
    let mut client = store.connect(0);
    let queues = ["queue:a", "queue:b", "queue:c", "queue:d"];
    for queue in queues {
        client.run(&format!("HSET {{{queue}}}:held 1:1:1:right job"));
        client.run(&format!("HSET kvs:redeliver {queue} 0"));
    }
    client.run("RPUSH {queue:a}:abandoned poison");

    store.settle(3);
    let mut router = Router::new(&store);
    for queue in queues {
        assert_eq!(router.run(&format!("RPOP {queue}")), bulk("job"));
    }
    assert_eq!(router.run("RPOP {queue:a}:abandoned"), bulk("poison"));
    assert_eq!(router.run("EXISTS kvs:redeliver"), Reply::Number(0));
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn shards_of_distant_members_change_their_number_while_leaders_are_killed() {
    Network::with(|network| {
        let store = Store::new(3, Some(network));
        store.start();
        store.network.as_ref().unwrap().delay(50, 0);
        let outcome = load::during(&store, || {
            // The victims are the source and shard 0, a target, and a source.
            for (count, victim) in [(3, 0), (2, 1), (1, 1)] {
                store.want(count);
                poll("the victim has a part in a move", || store.status(victim).step);
                store.kill_leader(victim);
                store.settle(count);
                store.start();
            }
        });
        say(&format!("{outcome:?}"));
        store.stop_and_verify();
    });
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_move_between_distant_members_fails_no_request() {
    Network::with(|network| {
        let store = Store::new(3, Some(network));
        store.start();
        store.network.as_ref().unwrap().delay(50, 0);
        let outcome = load::during(&store, || [3, 2, 1].into_iter().for_each(|count| store.settle(count)));
        say(&format!("{outcome:?}"));
        assert_eq!(outcome.failures, Vec::<String>::new());
        store.stop_and_verify();
    });
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_full_target_aborts_the_move_and_nothing_is_lost() {
    let (store, disk) = (Store::new(1, None), LoopMount::new(FileSystem::Ext4Ordered, 256).unwrap());
    let (data, filler) = (disk.directory().join("data"), disk.directory().join("filler"));
    std::fs::create_dir(&data).and_then(|()| std::os::unix::fs::symlink(data, store.data(1, 0))).unwrap();
    store.start();
    let (mut router, value) = (Router::new(&store), "v".repeat(100_000));
    (0..400).for_each(|number| assert_eq!(router.run(&format!("SET {{a}}{number} {value}")), ok()));
    std::io::copy(&mut std::io::repeat(0), &mut std::fs::File::create(&filler).unwrap()).unwrap_err();

    store.want(2);
    poll("the move is aborted", || store.status(0).problem.filter(|problem| problem.contains("disk is full")));
    let mut has_all = || (0..400).all(|number| router.run(&format!("STRLEN {{a}}{number}")) == Reply::Number(100_000));
    assert!(has_all() && store.status(1).slots.is_empty());
    std::fs::remove_file(filler).unwrap();
    store.settle(2);
    assert!(has_all());
    store.stop_and_verify();
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_released_store_keeps_all_its_data_through_three_shards() {
    let (store, fixture) = (Store::new(1, None), "../tests/engine/fixtures/release-a4c32e31");
    let copied = Command::new("cp")
        .arg("-r")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(fixture))
        .arg(store.data(0, 0))
        .status();
    assert!(copied.unwrap().success());
    let dump = || {
        let (code, lines, errors) =
            output(Command::new(server_program()).args(["scan", "--values", "--data-dir"]).arg(store.data(0, 0)));
        assert_eq!(code, Some(0), "{errors}");
        lines.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>()
    };
    let before = dump();
    store.start();
    store.settle(3);
    assert!((0..SHARDS).all(|shard| matches!(store.connect(shard).run("DBSIZE"), Reply::Number(10..))));
    store.settle(1);
    store.stop_and_verify();
    std::fs::remove_dir_all(store.data(0, 0).join("raft")).unwrap();
    assert!(before.len() > 50 && dump() == before);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_move_invalidates_the_values_that_a_client_caches() {
    let store = start(2);
    let mut client = store.connect(0);
    client.run("HELLO 3");
    assert_eq!(["SET b 1", "CLIENT TRACKING ON", "GET b"].map(|line| client.run(line)), [ok(), ok(), bulk("1")]);
    store.settle(3);
    let pushed: Vec<_> = client.frame().unwrap().items.into_iter().map(Reply::from).collect();
    assert_eq!(pushed, [bulk("invalidate"), Reply::Null]);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_request_must_stay_in_one_slot_of_the_shard_that_gets_it() {
    let store = start(3);
    let (mut client, moved) = (store.connect(0), format!("MOVED 15495 {}", store.addrs[1][0]));
    let script = "EVAL return(redis.pcall('set',KEYS[1],1)) 1 a";
    for line in ["GET a", "SET a 1", "LLEN a", "BLPOP a 0", "WATCH a", "SPUBLISH a m", "SSUBSCRIBE a", script] {
        assert_eq!(error(&client.run(line)), Some(moved.as_str()), "{line}");
    }
    // The refused `WATCH` would abort the next transaction.
    client.run("UNWATCH");
    // Shard 0 owns the slots of both `b` and `f`.
    for line in ["MSET b 1 f 2", "RENAME b f", "SORT b BY f*"] {
        assert!(is_error(&client.run(line), "CROSSSLOT "), "{line}");
    }
    let replies = ["MULTI", "SET b 1", "SET f 1", "EXEC"].map(|line| client.run(line));
    assert!(is_error(&replies[3], "CROSSSLOT "), "{replies:?}");
    let replies = ["MULTI", "SET b 1", "SET a 1", "EXEC"].map(|line| client.run(line));
    assert!(error(&replies[2]) == Some(moved.as_str()) && is_error(&replies[3], "EXECABORT "), "{replies:?}");
    let undeclared = client.run("EVAL redis.call('set','b',1);redis.call('set','f',1) 1 b");
    assert!(is_error(&undeclared, "ERR Script attempted to access keys that do not hash"), "{undeclared:?}");
    assert_eq!(client.run("DBSIZE"), Reply::Number(0), "a refused request has no effect");

    assert_eq!(client.run("EVAL return(redis.call('incr','{b}other')) 1 b"), Reply::Number(1));
    assert_eq!(["SELECT 3", "SET b 1"].map(|line| client.run(line)), [ok(), ok()]);
    let Reply::Array(ranges) = client.run("CLUSTER SLOTS") else { panic!() };
    assert_eq!(ranges.len(), SHARDS);
    assert!((1..SHARDS).all(|shard| store.connect(shard).run("CLUSTER SLOTS") == Reply::Array(ranges.clone())));
    assert!(TAGS.iter().enumerate().all(|(shard, tag)| store.connect(shard).run(&format!("SET {tag} 1")) == ok()));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn messages_reach_all_shards_and_waiting_clients_follow_their_slot() {
    let store = start(2);
    let subscribe = |shard, line: &str| {
        let mut client = store.connect(shard);
        assert_eq!(error(&client.run(line)), None);
        client
    };
    let mut listeners = [0, 1].map(|shard| subscribe(shard, "SUBSCRIBE news"));
    for shard in [0, 1] {
        ["first", "second"]
            .into_iter()
            .for_each(|text| drop(store.connect(shard).run(&format!("PUBLISH news {text}"))));
        for listener in &mut listeners {
            assert_eq!(
                [listener.reply(), listener.reply()],
                ["first", "second"].map(|it| words(&["message", "news", it]))
            );
        }
    }

    let (mut subscriber, mut worker) = (subscribe(1, "SSUBSCRIBE a"), store.connect(1));
    worker.send("BLPOP a 0\r\n");
    store.settle(1);
    assert_eq!(subscriber.reply(), words(&["sunsubscribe", "a", "0"]));
    assert_eq!(worker.reply(), Some(Reply::Error(format!("MOVED 15495 {}", store.addrs[0][0]))));
    store.connect(0).run("PUBLISH news third");
    assert_eq!(listeners[1].reply(), words(&["message", "news", "third"]), "an emptied shard still delivers");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_server_without_replication_refuses_the_data_of_one_shard() {
    let store = start(2);
    store.stop_and_verify();
    let part = store.directory.path().join("part");
    store.copy_data(1, &part);
    let (code, _, errors) =
        output(Command::new(server_program()).args(["--addr", "127.0.0.1:0", "--data-dir"]).arg(part));
    assert!(code != Some(0) && errors.contains("holds only shard 1"), "{errors}");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn only_the_owner_reports_the_depth_of_a_queue() {
    let mut store = Store::new(1, None);
    store.arguments = &["--queues", "a,b,c"];
    store.start();
    for count in [2, 3] {
        store.settle(count);
        let expected = ["a", "b", "c"].map(|key| {
            let Reply::Number(length) = Router::new(&store).run(&format!("RPUSH {key} job")) else { panic!("{key}") };
            format!(r#"length{{db="0",key="{key}"}} {length}"#)
        });
        let lengths = || store.queue_series().into_iter().filter(|series| series.starts_with("length"));
        poll("each queue has one series", || lengths().eq(expected.clone()).then_some(()));
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn the_times_of_fields_move_with_their_slots_and_end_an_idle_hash() {
    let store = Store::new(1, None);
    store.start();
    let mut router = Router::new(&store);
    let fields = (0..300).map(|number| format!("field-{number} 1")).collect::<Vec<_>>().join(" ");
    for key in ["a", "b", "c"] {
        assert_eq!(router.run(&format!("HSETEX {key} PXAT 4102444800000 FIELDS 300 {fields}")), Reply::Number(1));
        assert_eq!(router.run(&format!("HSETEX brief{{{key}}} EX 6 FIELDS 300 {fields}")), Reply::Number(1));
    }
    store.settle(3);
    for key in ["a", "b", "c"] {
        assert_eq!(Some(router.run(&format!("HPEXPIRETIME {key} FIELDS 1 field-7"))), words(&["4102444800000"]));
    }
    for shard in 0..3 {
        poll("the brief hash is removed", || (store.connect(shard).run("DBSIZE") == Reply::Number(1)).then_some(()));
    }
    assert!(is_error(&store.connect(0).run("MSETEX 2 a 1 b 1"), "CROSSSLOT"));
    store.stop_and_verify();
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_paged_string_moves_with_its_slot() {
    let store = Store::new(1, None);
    store.start();
    let mut router = Router::new(&store);
    let value_of = |key: &str| key.repeat(100_000);
    for key in ["a", "b", "c"] {
        assert_eq!(router.run(&format!("APPEND {key} {}", value_of(key))), Reply::Number(100_000));
    }

    store.settle(3);
    for key in ["a", "b", "c"] {
        assert_eq!(router.run(&format!("APPEND {key} !")), Reply::Number(100_001));
        assert!(router.run(&format!("GET {key}")) == bulk(value_of(key) + "!"), "{key}");
    }
    store.stop_and_verify();
}
