//! Tests fields that expire on both engines and on three members: beside Valkey, through kills, and while they are idle.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::Redis;
use kvs_testing::resp::{Client, Reply, bulk};

use crate::replication::group::{Members, poll};
use crate::replication::stores::on_each_store;

/// The forms of the random commands. A word in lower case stands for a random choice.
const FORMS: [&str; 22] = [
    "HSET hash field value field value",
    "HSETNX hash field value",
    "HINCRBY hash field 1",
    "HDEL hash field field",
    "HGETDEL hash FIELDS 2 field field",
    "HPEXPIREAT hash time comparison FIELDS 3 field field field",
    "HPEXPIREAT hash time FIELDS 2 field field",
    "HPEXPIREAT hash 1 FIELDS 1 field",
    "HPERSIST hash FIELDS 2 field field",
    "HPEXPIRETIME hash FIELDS 3 field field field",
    "HEXPIRETIME hash FIELDS 1 field",
    "HSETEX hash condition PXAT time FIELDS 2 field value field value",
    "HSETEX hash KEEPTTL FIELDS 1 field value",
    "HGETEX hash PXAT time FIELDS 2 field field",
    "HGETEX hash PERSIST FIELDS 1 field",
    "HLEN hash",
    "COPY small large REPLACE",
    "SET key value IFEQ value GET",
    "DELIFEQ key value",
    "MSETEX 2 key value key value PXAT time",
    "MSETEX 1 key value XX KEEPTTL",
    "PEXPIRETIME key",
];

fn random_command(random: &mut fastrand::Rng) -> String {
    let long = "x".repeat(600);
    let form = random.choice(FORMS).unwrap();
    let words = form.split(' ').map(|word| {
        let choices: &[&str] = match word {
            "hash" => &["small", "large", "large", "lock"],
            "key" => &["lock", "session"],
            "field" => &["a", "b", "c", "d", "e", "f", &long],
            "value" => &["1", "2", "3", &long],
            "time" => &["4102444800000", "4102444801000", "4102444802000"],
            "comparison" => &["NX", "XX", "GT", "LT", "XX GT", "XX LT"],
            "condition" => &["NX", "XX", "FNX", "FXX"],
            _ => &[word],
        };
        random.choice(choices).unwrap().to_string()
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Kills the leader or the single server, and starts it again.
fn kill_and_restart(members: &Members) {
    let is_group = members.addrs.len() > 1;
    let victim = if is_group { members.leader() } else { 0 };
    members.take(victim).kill();
    members.start_one(victim);
    if is_group {
        members.wait_until_whole();
    }
    members.wait_until_ready();
}

#[test]
#[ignore = "needs Valkey"]
fn random_commands_on_fields_get_the_replies_of_valkey_through_kills() {
    on_each_store(&[], |members, number| {
        let directory = tempfile::tempdir().unwrap();
        let valkey = Redis::start_valkey(directory.path(), &[]);
        let mut theirs = Client::connect(valkey.addr);
        let mut random = fastrand::Rng::with_seed(1);
        for life in 0..3 {
            if life > 0 {
                kill_and_restart(members);
            }
            let mut ours = Client::connect(members.addrs[number]);
            for _ in 0..500 {
                let line = random_command(&mut random);
                assert_eq!(ours.run(&line), theirs.run(&line), "{line}");
            }
        }
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn idle_fields_expire_with_their_notifications_and_are_counted() {
    on_each_store(&["--notify-keyspace-events", "Kghx"], |members, number| {
        let mut subscriber = Client::connect(members.addrs[number]);
        let mut client = Client::connect(members.addrs[number]);
        client.run("HSET cart tea 1 rice 2");
        // This waits until the member has applied the write, whose notification the subscriber would otherwise get.
        subscriber.run("DBSIZE");
        subscriber.run("SUBSCRIBE __keyspace@0__:cart");
        for (field, events) in [("tea", &["hexpire", "hexpired"][..]), ("rice", &["hexpire", "hexpired", "del"])] {
            assert_eq!(client.run(&format!("HPEXPIRE cart 50 FIELDS 1 {field}")), Reply::Array(vec![Reply::Number(1)]));
            for event in events {
                let message = ["message", "__keyspace@0__:cart", event].map(bulk);
                assert_eq!(subscriber.reply(), Some(Reply::Array(message.into())));
            }
        }
        assert_eq!(client.run("DBSIZE"), Reply::Number(0));
        for member in 0..members.addrs.len() {
            let counted = || members.with(member, |server| server.metric("kvs_expired_fields_total"));
            poll("the member has counted both fields", || (counted() == 2.0).then_some(()));
        }
    });
}
