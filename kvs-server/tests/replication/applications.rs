//! Tests what applications keep in a group besides keys: cached values, functions, classes of notifications, and ids.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::io::Write as _;

use kvs_testing::resp::Reply::{Array, Null, Number};
use kvs_testing::resp::{self, Client, Reply, bulk, ok};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members};
use crate::support::{self, output, until};

/// A client that caches the key `k`, in the order in which replies and invalidations arrive.
struct Cache {
    client: Client,
    value: Option<Reply>,
}

impl Cache {
    fn connect(members: &Members, number: usize) -> Self {
        let mut client = Client::connect(members.addrs[number]);
        client.run("HELLO 3");
        assert_eq!(client.run("CLIENT TRACKING ON"), ok());
        Self { client, value: None }
    }

    /// The next reply; `None` if the connection has ended, after which a client drops its cache.
    fn reply(&mut self) -> Option<Reply> {
        loop {
            let frame = self.client.frame();
            if frame.as_ref().is_none_or(|frame| frame.head[0] == b'>') {
                self.value = None;
            }
            if frame.as_ref().is_none_or(|frame| frame.head[0] != b'>') {
                return frame.map(Reply::from);
            }
        }
    }

    fn read(&mut self, times: usize) {
        self.client.send(resp::command(&["GET", "k"]).repeat(times));
        for _ in 0..times {
            self.value = self.reply().filter(|reply| resp::error(reply).is_none());
        }
    }

    /// Waits until the cache has this value or none. After a long election, the member has closed the connection.
    fn settle(&mut self, value: &Reply) {
        until("the old value is invalidated", || {
            if self.client.stream.write_all(&resp::command(&["PING"])).is_ok() {
                self.reply();
            } else {
                self.value = None;
            }
            self.value.as_ref().is_none_or(|cached| cached == value).then_some(())
        });
    }
}

#[test]
fn no_cached_value_stays_after_a_write_an_expiry_or_a_failover() {
    let members = Members::start();
    let leader = members.leader();
    let mut caches = [0, 1].map(|offset| Cache::connect(&members, (leader + offset) % MEMBERS));
    let other = (leader + 2) % MEMBERS;
    let mut writer = Client::connect(members.addrs[other]);
    for round in 0..60 {
        writer.send(resp::command(&["INCR", "k"]).repeat(1 + round % 3));
        caches.iter_mut().for_each(|cache| cache.read(1 + round % 7));
        (0..=round % 3).for_each(|_| drop(writer.reply()));
        let value = command(&members, other, &["GET", "k"]);
        caches.iter_mut().for_each(|cache| cache.settle(&value));
    }
    let [_, cache] = &mut caches;
    command(&members, other, &["SET", "k", "short", "PX", "300"]);
    cache.read(1);
    cache.settle(&Null);

    command(&members, other, &["SET", "k", "before"]);
    until("the value is cached", || {
        cache.read(1);
        (cache.value == Some(bulk("before"))).then_some(())
    });
    members.take(leader).kill();
    command(&members, other, &["DEL", "k"]);
    cache.settle(&Null);
}

#[test]
fn functions_and_classes_of_notifications_outlast_all_members() {
    let members = Members::start();
    let (follower, setting) = ((members.leader() + 1) % MEMBERS, ["CONFIG", "GET", "notify-keyspace-events"]);
    let library =
        "#!lua name=jobs\nredis.register_function('next', function(keys) return redis.call('incr', keys[1]) end)";
    assert_eq!(command(&members, follower, &["FUNCTION", "LOAD", library]), bulk("jobs"));
    assert_eq!(command(&members, follower, &setting), Array(vec![bulk(setting[2]), bulk("")]));
    assert_eq!(command(&members, follower, &["CONFIG", "SET", setting[2], "KEA"]), ok());
    (0..MEMBERS).for_each(|number| members.take(number).kill());
    members.start_all();
    members.wait_until_ready();
    for (count, number) in (1..).zip(0..MEMBERS) {
        assert_eq!(command(&members, number, &["FCALL", "next", "1", "n"]), Number(count));
        let chosen = Array(vec![bulk(setting[2]), bulk("AKE")]);
        until("the member has the classes", || (command(&members, number, &setting) == chosen).then_some(()));
    }
    assert_eq!(command(&members, 0, &["DBSIZE"]), Number(1));
    let billions = (0..MEMBERS).map(|number| match command(&members, number, &["CLIENT", "ID"]) {
        Number(id) => id / 1_000_000_000,
        other => panic!("{other:?}"),
    });
    assert_eq!(billions.collect::<BTreeSet<_>>().len(), MEMBERS, "an id of one member means nothing to another");
    members.take(0).kill();
    let (code, report, _) = output(support::command().args(["verify", "--data-dir"]).arg(members.data(0)));
    assert!(code == Some(0) && !report.contains("notifications.json") && !report.contains("page"), "{report}");
}
