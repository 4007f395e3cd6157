//! A queue, messages and a watch on three members, through the loss of the leader.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::ops::Range;

use serde_json::{Value, json};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::{Wire, queue_series};
use kvs_testing::resp::{self, Client, Reply, bulk};

/// Waits for a job, and keeps it in another list while it runs.
const TAKE: [&str; 6] = ["BLMOVE", "waiting", "running", "LEFT", "RIGHT", "0"];
/// So many jobs fill several pages.
const JOBS: usize = 40;

fn job(number: usize) -> String {
    format!("{number:0200}")
}

/// Adds jobs, and sets a key for each. A second try changes nothing.
fn add_jobs(members: &Members, member: usize, numbers: Range<usize>) {
    let script = "if redis.call('SET', KEYS[1], ARGV[1], 'NX') then redis.call('RPUSH', KEYS[2], ARGV[1]) end";
    for number in numbers {
        command(members, member, &["EVAL", script, "2", &format!("job:{number}"), "waiting", &job(number)]);
    }
}

/// Connects a worker to a member, and waits until it is blocked.
fn blocked_worker(members: &Members, member: usize) -> Client {
    let mut worker = Client::connect(members.addrs[member]);
    worker.send(resp::command(&TAKE));
    let is_blocked = || members.with(member, |process| process.metric("kvs_blocked_clients")) > 0.0;
    poll("the worker is blocked", || is_blocked().then_some(()));
    worker
}

/// Starts a watch of the jobs' keys.
fn watch(members: &Members, member: usize, after: Option<&Value>) -> Wire {
    let mut wire = Wire::connect(members.addrs[member]);
    let mut request = json!({"watch": {"prefix": "job:"}});
    if let Some(position) = after {
        request["watch"]["after"] = position.clone();
    }
    let first: Value = serde_json::from_str(&wire.ask(&request.to_string())).unwrap();
    assert!(first["ok"]["position"].is_string(), "{first}");
    wire
}

/// Checks that the next changes are those of these jobs. Returns the position of the last one.
fn expect_changes(wire: &mut Wire, numbers: Range<usize>) -> Value {
    let lines = std::iter::from_fn(|| wire.line()).map(|line| serde_json::from_str::<Value>(&line).unwrap());
    let mut changes = lines.filter(|line| line["ok"] != json!({"position": line["ok"]["position"]}));
    let positions = numbers.map(|number| {
        let line = changes.next().unwrap();
        let change = &line["ok"];
        assert!(change["key"] == format!("job:{number}") && change["value"] == job(number), "job {number}: {line}");
        change["position"].clone()
    });
    positions.fold(Value::Null, |_, position| position)
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_queue_messages_and_a_watch_continue_after_the_leader_is_killed() {
    let members = Members::start();
    let leader = members.leader();
    let [follower, other] = [1, 2].map(|distance| (leader + distance) % MEMBERS);
    let mut subscriber = Client::connect(members.addrs[follower]);
    subscriber.ask(&["SUBSCRIBE", "news"]);
    let mut expect_message = |member, text| {
        command(&members, member, &["PUBLISH", "news", text]);
        assert_eq!(subscriber.reply(), Some(Reply::Array(vec![bulk("message"), bulk("news"), bulk(text)])));
    };
    expect_message(leader, "from the leader");

    // The watcher reads only half of the changes from the leader.
    let mut watcher = watch(&members, leader, None);
    add_jobs(&members, other, 0..JOBS);
    let position = expect_changes(&mut watcher, 0..JOBS / 2);
    for number in 0..JOBS {
        assert_eq!(command(&members, follower, &TAKE), bulk(job(number)));
    }
    let mut worker = blocked_worker(&members, follower);

    members.take(leader).kill();
    add_jobs(&members, other, JOBS..2 * JOBS);
    assert_eq!(worker.reply(), Some(bulk(job(JOBS))));
    expect_message(other, "from another member");
    expect_changes(&mut watch(&members, other, Some(&position)), JOBS / 2..2 * JOBS);

    members.start_one(leader);
    for (list, numbers) in [("running", 0..JOBS + 1), ("waiting", JOBS + 1..2 * JOBS)] {
        let jobs = Reply::Array(numbers.map(job).map(bulk).collect());
        assert_eq!(command(&members, leader, &["LRANGE", list, "0", "-1"]), jobs);
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn an_entry_that_was_not_acknowledged_survives_the_loss_of_the_leader() {
    let members = Members::start();
    let leader = members.leader();
    let follower = (leader + 1) % MEMBERS;
    let run = |member, line: &str| command(&members, member, &line.split(' ').collect::<Vec<_>>());
    let entry = |id, name| Reply::Array(vec![bulk(id), Reply::Array(vec![bulk("job"), bulk(name)])]);
    let of_jobs = |entry| Reply::Array(vec![Reply::Array(vec![bulk("jobs"), Reply::Array(vec![entry])])]);
    for line in
        ["XGROUP CREATE jobs mail 0 MKSTREAM", "XADD jobs 1-1 job a", "XADD jobs 2-1 job b", "XADD jobs 3-1 job c"]
    {
        run(follower, line);
    }
    for (id, name) in [("1-1", "a"), ("2-1", "b")] {
        assert_eq!(run(leader, "XREADGROUP GROUP mail ann COUNT 1 STREAMS jobs >"), of_jobs(entry(id, name)));
    }
    assert_eq!(run(leader, "XACK jobs mail 1-1"), Reply::Number(1));

    members.take(leader).kill();
    let claimed = Reply::Array(vec![bulk("0-0"), Reply::Array(vec![entry("2-1", "b")]), Reply::Array(Vec::new())]);
    assert_eq!(run(follower, "XAUTOCLAIM jobs mail bob 0 0"), claimed);
    assert_eq!(run(follower, "XREADGROUP GROUP mail bob STREAMS jobs >"), of_jobs(entry("3-1", "c")));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn the_first_consumer_group_is_created_while_a_member_is_down() {
    let members = Members::start();
    command(&members, 0, &["XADD", "jobs", "1-1", "job", "a"]);
    // After their restart, two members have never heard from the third.
    (0..MEMBERS).for_each(|member| members.take(member).kill());
    (0..2).for_each(|member| members.start_one(member));
    command(&members, 0, &["XADD", "jobs", "*", "job", "b"]);
    assert_eq!(Client::connect(members.addrs[0]).run("XGROUP CREATE jobs mail 0"), resp::ok());
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn keyspace_events_reach_a_subscriber_of_another_member() {
    let members = Members::start();
    let leader = members.leader();
    let [follower, other] = [1, 2].map(|distance| (leader + distance) % MEMBERS);
    let mut subscriber = Client::connect(members.addrs[follower]);
    assert_eq!(subscriber.run("CONFIG SET notify-keyspace-events Elg"), resp::ok());
    subscriber.run("PSUBSCRIBE __keyevent@0__:*");
    poll("the leader has the setting", || {
        let setting = command(&members, leader, &["CONFIG", "GET", "notify-keyspace-events"]);
        (setting == Reply::Array(vec![bulk("notify-keyspace-events"), bulk("glE")])).then_some(())
    });
    command(&members, other, &["RPUSH", "a", "x"]);
    command(&members, other, &["RENAME", "a", "b"]);
    for (event, key) in [("rpush", "a"), ("rename_from", "a"), ("rename_to", "b")] {
        let message = ["pmessage", "__keyevent@0__:*", &format!("__keyevent@0__:{event}"), key].map(bulk);
        assert_eq!(subscriber.reply(), Some(Reply::Array(message.into())));
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn only_the_leader_reports_the_depth_of_a_queue() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    members.arguments.extend(["--queues", "waiting"]);
    members.start_all();
    add_jobs(&members, 0, 0..3);
    let mut running: Vec<_> = (0..MEMBERS).collect();
    let series = |running: &[usize]| running.iter().flat_map(|it| members.with(*it, queue_series)).collect::<Vec<_>>();
    for kills_leader in [true, false] {
        let lengths = || series(&running).into_iter().filter(|line| line.starts_with("length"));
        poll("one member reports", || lengths().eq([r#"length{db="0",key="waiting"} 3"#]).then_some(()));
        let leader = members.leader();
        let killed = running.iter().position(|member| (*member == leader) == kills_leader).unwrap();
        members.take(running.remove(killed)).kill();
    }
    poll("a leader without a majority reports nothing", || series(&running).is_empty().then_some(()));
}

#[test]
fn every_member_has_the_depth_and_the_age_of_a_queue_also_after_its_restart() {
    let members = Members::start();
    command(&members, 0, &["LPUSH", "queue:mail", "a", "b", "c"]);
    let age = |member| {
        let status = serde_json::from_str::<Value>(&members.admin(member, "/status").1).unwrap_or_default();
        let queue = &status["queues"][0];
        queue["oldestJobAgeSeconds"].as_u64().filter(|_| queue["key"] == "queue:*" && queue["length"] == 3)
    };
    poll("all members report the age", || (0..MEMBERS).all(|member| age(member) >= Some(4)).then_some(()));

    let leader = members.leader();
    members.take(leader).kill();
    command(&members, (leader + 1) % MEMBERS, &["SET", "elected", "1"]);
    members.start_one(leader);
    for member in 0..MEMBERS {
        let first_age = poll("the member reports the age", || age(member));
        assert!(first_age >= 4, "member {member} has {first_age} s");
    }
}
