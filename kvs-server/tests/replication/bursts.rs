//! One push serves many blocked clients in few commits, and another client's mistake does not end a wait.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::Reply::{Array, Number};
use kvs_testing::resp::{Client, Reply, bulk, is_error};
use serde_json::Value;

use crate::replication::group::{Members, poll};
use crate::replication::stores::on_each_store;

const WAITERS: usize = 60;
const JOBS: usize = 40;

/// Connects a client, and waits until it is blocked.
fn block(members: &Members, member: usize, line: &str) -> Client {
    let blocked = || members.with(member, |server| server.metric("kvs_blocked_clients"));
    let (before, mut client) = (blocked(), Client::connect(members.addrs[member]));
    client.send(format!("{line}\r\n"));
    poll("the client is blocked", || (blocked() > before).then_some(()));
    client
}

/// The entries of a member's log, or the fsyncs of a single server.
fn commits(members: &Members, member: usize) -> f64 {
    let status: Value = serde_json::from_str(&members.admin(member, "/status").1).unwrap();
    let entries = status["replication"]["lastEntry"][1].as_f64();
    entries.unwrap_or_else(|| members.with(member, |server| server.metric("kvs_wal_fsyncs_total")))
}

#[test]
fn one_push_serves_the_oldest_waiters_in_their_order_and_in_few_commits() {
    on_each_store(&[], |members, member| {
        let mut waiters: Vec<_> = (0..WAITERS).map(|_| block(members, member, "BRPOP queue:a 0")).collect();
        let mut client = Client::connect(members.addrs[member]);
        let jobs: Vec<_> = (0..JOBS).map(|job| job.to_string()).collect();
        let before = commits(members, member);

        client.run(&format!("LPUSH queue:a {}", jobs.join(" ")));
        for (waiter, job) in waiters.iter_mut().zip(&jobs) {
            assert_eq!(waiter.reply(), Some(Array(vec![bulk("queue:a"), bulk(job)])));
        }
        // A slow round ends early, so a busy machine needs more than five. sled has no rounds of several requests.
        let used = commits(members, member) - before;
        assert!(used < JOBS as f64 * 0.75 || members.arguments.contains(&"sled"), "{used} commits");
        let protected = r#"kvs_queue_protected_pops_total{db="0",key="queue:*"}"#;
        assert!(members.admin(member, "/metrics").1.contains(&format!("{protected} {JOBS}\n")));

        client.run("LPUSH queue:a next");
        assert_eq!(waiters[JOBS].reply(), Some(Array(vec![bulk("queue:a"), bulk("next")])));
    });
}

#[test]
fn a_key_of_another_type_ends_only_the_waits_that_it_ends_in_redis() {
    let waits = [
        ("BLPOP list other 0", "LPUSH list job"),
        ("BLMOVE source target LEFT LEFT 0", "LPUSH source job"),
        ("BLMPOP 0 1 many LEFT", "LPUSH many job"),
        ("BZPOPMIN sorted 0", "ZADD sorted 1 job"),
        ("XREAD BLOCK 0 STREAMS stream $", "XADD stream * name job"),
    ];
    on_each_store(&[], |members, member| {
        let mut client = Client::connect(members.addrs[member]);
        client.run("LPUSH target old");
        let mut waiters = waits.map(|(wait, _)| block(members, member, wait));
        for (waiter, (_, push)) in waiters.iter_mut().zip(waits) {
            let key = push.split(' ').nth(1).unwrap();
            client.run(&format!("HSET {key} state paused"));
            for _ in 0..3 {
                assert!(is_error(&client.run(push), "WRONGTYPE"));
            }
            assert_eq!(client.run(&format!("DEL {key}")), Number(1));
            client.run(push);
            let reply = format!("{:?}", waiter.reply());
            assert!(reply.contains(&format!("{:?}", bulk("job"))), "{push}: {reply}");
        }

        let mut mover = block(members, member, "BLMOVE source text LEFT LEFT 0");
        client.run("SET text 1");
        client.run("LPUSH source job");
        assert!(mover.reply().is_some_and(|reply: Reply| is_error(&reply, "WRONGTYPE")));
    });
}
