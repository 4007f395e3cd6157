//! A popped job returns unless there is evidence that its worker has it. These tests name their queues in `redeliver`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod defaults;
mod options;
mod rq;

use std::net::{Shutdown, SocketAddr};
use std::process::Command;
use std::time::Duration;

use kvs_testing::resp::Reply::{self, Array, Nil, Number};
use kvs_testing::resp::{Client, bulk, is_error, ok};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::replication::clients;
use crate::replication::group::{MEMBERS, Members, poll, server_program};
use crate::replication::neighbours::{on_volumes, stores};
use crate::replication::stores::{follower, on_each_store, store_of};
use crate::support::{Process, assert_names, command, output, queue_series};

const FLAGS: &[&str] = &["--redeliver", "queue:*,schedule,db1=jobs"];
/// Takes the next scheduled job, which the client then pushes.
const POLL: [&str; 4] = [
    "EVAL",
    "local job = redis.call('ZRANGE', KEYS[1], 0, 0)[1] if job then redis.call('ZREM', KEYS[1], job) end return job",
    "1",
    "schedule",
];

fn list(items: &[&str]) -> Reply {
    Array(items.iter().map(bulk).collect())
}

#[track_caller]
fn wait_for(client: &mut Client, line: &str, expected: &Reply) {
    poll(&format!("{line} is {expected:?}"), || (client.run(line) == *expected).then_some(()));
}

/// Sends these lines at once, reads their replies, and resets the connection. Returns the last reply.
fn run_and_reset(addr: SocketAddr, lines: &[&str]) -> Reply {
    let mut worker = Client::connect(addr);
    worker.send(lines.join("\r\n") + "\r\n");
    let mut replies: Vec<_> = lines.iter().map(|_| worker.reply().unwrap()).collect();
    reset(worker);
    replies.pop().unwrap()
}

fn reset(client: Client) {
    socket2::SockRef::from(&client.stream).set_linger(Some(Duration::ZERO)).unwrap();
}

/// Waits for a confirmation. All earlier ones of this server are then committed too.
fn settle(client: &mut Client) {
    client.run("LPUSH queue:last job");
    assert_eq!(client.run("BRPOP queue:last 0"), list(&["queue:last", "job"]));
    wait_for(client, "EXISTS {queue:last}:held queue:last", &Number(0));
}

#[test]
fn only_evidence_ends_a_hold() {
    on_each_store(FLAGS, |members, member| {
        let addr = members.addrs[member];
        check_pops(addr);
        check_polls(addr);
        check_scripts_that_cancel(addr);
        check_commands_without_holds(addr);
        assert_eq!(members.with(member, |server| server.metric("kvs_queue_unheld_jobs_total")), 1.0);

        let mut series = members.with(member, queue_series);
        series.retain(|line| line.starts_with("protected"));
        let expected = [
            r#"protected_pops_total{db="0",key="queue:*"} 7"#,
            r#"protected_pops_total{db="0",key="schedule"} 4"#,
            r#"protected_pops_total{db="1",key="jobs"} 0"#,
        ];
        assert_eq!(series, expected);
        assert!(members.admin(member, "/status").1.contains(r#""protected":7"#));
    });
}

fn check_pops(addr: SocketAddr) {
    let (mut client, mut worker) = (Client::connect(addr), Client::connect(addr));
    // This worker waits for its job, and is silent while the job runs.
    worker.send("BRPOP other queue:long 0\r\n");
    client.run("LPUSH queue:long job");
    assert_eq!(worker.reply(), Some(list(&["queue:long", "job"])));
    wait_for(&mut client, "EXISTS {queue:long}:held queue:long", &Number(0));

    client.run("LPUSH queue:short job");
    worker.run("BRPOP queue:short 0");
    worker.run("PING");
    reset(worker);
    wait_for(&mut client, "EXISTS {queue:short}:held queue:short", &Number(0));

    client.run("LPUSH queue:lost reset pipelined");
    run_and_reset(addr, &["BRPOP queue:lost 0"]);
    run_and_reset(addr, &["BRPOP queue:lost 0", "PING"]);
    settle(&mut client);
    assert_eq!(client.run("HLEN {queue:lost}:held"), Number(2));
}

fn check_polls(addr: SocketAddr) {
    let mut poller = Client::connect(addr);
    poller.run("SET text 1");
    poller.run("ZADD schedule 1 cancelled 2 failed 3 failed-in-transaction 4 pushed");
    assert_eq!([poller.ask(&POLL), poller.ask(&POLL)], [bulk("cancelled"), bulk("failed")]);
    assert!(is_error(&poller.run("LPUSH text failed"), "WRONGTYPE"));
    for (job, queue) in [("failed-in-transaction", "text"), ("pushed", "queue:due")] {
        assert_eq!(poller.ask(&POLL), bulk(job));
        for line in ["MULTI", &format!("LPUSH {queue} {job}"), "EXEC"] {
            poller.run(line);
        }
    }

    let mut client = Client::connect(addr);
    settle(&mut client);
    let Array(held) = client.run("HVALS {schedule}:held") else { panic!("no holds") };
    let expected = ["failed", "failed-in-transaction"].map(bulk);
    assert!(held.len() == 2 && expected.iter().all(|job| held.contains(job)), "{held:?}");
}

fn check_scripts_that_cancel(addr: SocketAddr) {
    let remove = "redis.call('ZREM', KEYS[1], ARGV[1]) return ARGV[1]";
    let mut client = Client::connect(addr);
    client.run("ZADD queue:timed 1 first 2 second 3 third");

    assert_eq!(client.ask(&["EVAL", remove, "1", "queue:timed", "third"]), bulk("third"));
    assert_eq!(client.run("EXISTS {queue:timed}:held"), Number(0));
    assert_eq!(client.ask(&["EVAL", remove, "2", "queue:timed", "other", "first"]), bulk("first"));
    assert_eq!(client.run("EXISTS {queue:timed}:held"), Number(0));

    assert_eq!(client.ask(&["EVAL", remove, "1", "queue:timed", "second"]), bulk("second"));
    assert_eq!(client.run("HVALS {queue:timed}:held"), list(&["second"]));
}

fn check_commands_without_holds(addr: SocketAddr) {
    let mut client = Client::connect(addr);
    for line in ["LPUSH queue:a 1 2 3", "LPUSH jobs 1", "LPUSH queue:b 1", "SET {queue:b}:held mine", "SET queue:c 1"] {
        client.run(line);
    }
    run_and_reset(addr, &["RPOP queue:a", "BRPOPLPUSH queue:a running 0", "MULTI", "BRPOP queue:a 0", "EXEC"]);
    assert_eq!(run_and_reset(addr, &["BRPOP queue:a jobs 0"]), list(&["jobs", "1"]));
    assert_eq!(run_and_reset(addr, &["BRPOP queue:b 0"]), list(&["queue:b", "1"]));
    assert!(is_error(&run_and_reset(addr, &["BRPOP queue:c 0"]), "WRONGTYPE"));
    assert_eq!(client.run("EXISTS {queue:a}:held {jobs}:held {queue:c}:held"), Number(0));
    assert_eq!(client.run("GET {queue:b}:held"), bulk("mine"));
}

#[test]
fn the_confirmations_of_many_jobs_share_one_write() {
    const JOBS: usize = 1_000;
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), FLAGS);
    let [mut client, mut poller] = [(); 2].map(|()| Client::connect(server.addr));
    let members: Vec<_> = (0..JOBS).map(|job| format!("{job} job{job}")).collect();
    client.run(&format!("ZADD schedule {}", members.join(" ")));
    client.run("CONFIG SET notify-keyspace-events Eh");
    client.run("SUBSCRIBE __keyevent@0__:hdel");

    // Polls that were sent before a reply confirm nothing, and the next one confirms all jobs.
    let take_all = kvs_testing::resp::command(&POLL).repeat(JOBS);
    poller.send(take_all);
    (0..JOBS).for_each(|job| assert_eq!(poller.reply(), Some(bulk(format!("job{job}")))));
    assert_eq!(poller.ask(&POLL), Nil);
    wait_for(&mut poller, "EXISTS {schedule}:held", &Number(0));

    poller.run("PUBLISH __keyevent@0__:hdel end");
    let end = list(&["message", "__keyevent@0__:hdel", "end"]);
    let writes = std::iter::from_fn(|| client.reply()).take_while(|message| *message != end).count();
    assert!((1..JOBS / 2).contains(&writes), "{writes} writes");
}

#[test]
fn held_jobs_return_to_their_places_after_a_kill_and_a_restore() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), FLAGS);
    let mut client = Client::connect(server.addr);
    for line in ["RPUSH queue:a 1 2 3 4 5", "RPUSH queue:b job", "ZADD schedule 1.5 due 9 later"] {
        client.run(line);
    }
    run_and_reset(server.addr, &["BLPOP queue:a 0", "BLPOP queue:a 0", "BRPOP queue:a 0", "BRPOP queue:a 0"]);
    run_and_reset(server.addr, &["BRPOP queue:b 0", "SET queue:b text", "SELECT 1", "LPUSH jobs x", "BRPOP jobs 0"]);
    assert_eq!(client.ask(&POLL), bulk("due"));
    server.kill();
    let restores = ["restore --from backup --data-dir restored", "restore --from backup --data-dir unnamed"];
    for arguments in ["backup --to backup"].into_iter().chain(restores) {
        let (code, _, message) = output(Command::new(server_program()).current_dir(&here).args(arguments.split(' ')));
        assert_eq!(code, Some(0), "{message}");
    }

    let dump = ["dump", "--data-dir", "unnamed", "--prefix", "queue:a"];
    assert_names(&output(command().current_dir(&here).args(dump)).2, &["held jobs", "{queue:a}:held"]);

    let servers = ["kvs", "restored"].map(|data| Process::start(here.path(), &[FLAGS, &["--data-dir", data]].concat()));
    let without_holds = Process::start(here.path(), &["--data-dir", "unnamed", "--redeliver", "none"]);
    for server in servers {
        let mut client = Client::connect(server.addr);
        wait_for(&mut client, "KEYS *:held", &list(&[]));
        assert_eq!(client.run("LRANGE queue:a 0 -1"), list(&["1", "2", "3", "4", "5"]));
        assert_eq!(client.run("ZRANGE schedule 0 -1 WITHSCORES"), list(&["due", "1.5", "later", "9"]));
        assert_eq!(client.run("LRANGE {queue:b}:abandoned 0 -1"), list(&["job"]));
        let expected = [
            r#"abandoned_jobs{db="0",key="queue:*"} 1"#,
            r#"returned_jobs_total{db="0",key="queue:*"} 4"#,
            r#"returned_jobs_total{db="0",key="schedule"} 1"#,
            r#"returned_jobs_total{db="1",key="jobs"} 1"#,
        ];
        let counts_holds = |line: &&String| line.contains("_jobs") && !line.ends_with(" 0");
        let is_reported = || queue_series(&server).iter().filter(counts_holds).eq(expected);
        poll("the metrics have the jobs", || is_reported().then_some(()));
        assert_eq!([client.run("SELECT 1"), client.run("RPOP jobs")], [ok(), bulk("x")]);
    }

    let mut client = Client::connect(without_holds.addr);
    wait_for(&mut client, "LRANGE queue:a 0 -1", &list(&["1", "2", "3", "4", "5"]));
    client.run("SELECT 1");
    wait_for(&mut client, "KEYS *", &list(&["jobs"]));
}

#[test]
fn a_new_leader_returns_the_jobs_of_a_killed_one() {
    let members = store_of(MEMBERS, FLAGS);
    members.start_all();
    let [leader, first, second] = members.by_role();
    let mut worker = Client::connect(members.addrs[leader]);
    worker.run("LPUSH queue:a job");
    worker.run("BRPOP queue:a 0");
    members.take(leader).kill();

    assert_eq!(clients::command(&members, first, &["BRPOPLPUSH", "queue:a", "running", "50"]), bulk("job"));
    let expected = json!({"held": 0, "returned": 1, "abandoned": 0});
    for member in [first, second] {
        let status = || serde_json::from_str::<Value>(&members.admin(member, "/status").1).unwrap_or_default();
        poll("the status has the job", || (status()["redeliver"][0]["jobs"] == expected).then_some(()));
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_follower_that_responds_returns_the_jobs_of_its_own_clients() {
    let members = store_of(MEMBERS, FLAGS);
    members.start_all();
    let [leader, owner, _] = members.by_role();
    let mut client = Client::connect(members.addrs[leader]);
    client.run("LPUSH queue:a job");
    run_and_reset(members.addrs[owner], &["BRPOP queue:a 0"]);

    // With these pauses, the leader's passes are ahead of the follower's.
    for _ in 0..2 {
        members.while_frozen(owner, || std::thread::sleep(Duration::from_secs(3)));
        std::thread::sleep(Duration::from_secs(2));
    }
    wait_for(&mut client, "LRANGE queue:a 0 -1", &list(&["job"]));
    let log = members.take(leader).stop();
    assert!(!log.contains("returned jobs"), "{log}");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_worker_that_may_hang_on_a_missing_member_gets_more_time_to_fail() {
    let members = store_of(MEMBERS, FLAGS);
    members.start_all();
    let [leader, missing, _] = members.by_role();
    let [mut client, mut failing, mut working] = [(); 3].map(|()| Client::connect(members.addrs[leader]));
    client.run("LPUSH queue:a dropped running");

    members.while_frozen(missing, || {
        failing.run("BRPOP queue:a 0");
        working.run("BRPOP queue:a 0");
        std::thread::sleep(Duration::from_secs(3));
        failing.disconnect();
        wait_for(&mut client, "HLEN {queue:a}:held", &Number(0));
    });
    assert_eq!(client.run("LRANGE queue:a 0 -1"), list(&["dropped"]));
}

#[test]
fn an_orderly_stop_confirms_the_running_jobs_and_hands_out_no_more() {
    on_each_store(FLAGS, |members, member| {
        let [mut idle, mut silent, mut eager] = [(); 3].map(|()| Client::connect(members.addrs[member]));
        idle.run("LPUSH queue:a 1 2 3");
        silent.run("BRPOP queue:a 0");
        eager.run("BRPOP queue:a 0");
        let server = members.take(member);
        server.signal(Signal::TERM);
        assert_eq!(idle.reply(), None);
        assert_eq!(eager.try_ask(&["BRPOP", "queue:a", "0"]), None);
        assert!(server.wait().0.success());

        members.start_one(member);
        let ask = |words: &[&str]| clients::command(members, member, words);
        assert_eq!([ask(&["HLEN", "{queue:a}:held"]), ask(&["LLEN", "queue:a"])], [Number(0), Number(1)]);
    });
}

#[test]
fn a_reply_that_tcp_has_not_acknowledged_is_not_confirmed() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), FLAGS);
    let mut client = Client::connect(server.addr);
    client.ask(&["LPUSH", "queue:a", &"x".repeat(16_000)]);
    client.run("LPUSH queue:b job");
    // The server can write the whole reply, but the window of this socket lets only a part of it arrive.
    let stalled = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    stalled.set_recv_buffer_size(1).unwrap();
    stalled.connect(&server.addr.into()).unwrap();
    stalled.send(b"BRPOP queue:a 0\r\n").unwrap();
    wait_for(&mut client, "HLEN {queue:a}:held", &Number(1));
    stalled.send(b"PING\r\n").unwrap();

    let mut later = Client::connect(server.addr);
    later.run("BRPOP queue:b 0");
    wait_for(&mut client, "HLEN {queue:b}:held", &Number(0));
    assert_eq!(client.run("HLEN {queue:a}:held"), Number(1));
}

#[test]
fn a_blocking_pop_takes_nothing_for_a_client_that_has_closed_its_side() {
    let members = store_of(1, &[]);
    members.start_all();
    let mut client = Client::connect(members.addrs[0]);
    client.run("LPUSH list job");
    client.run("ZADD sorted 1 job");
    let pops = ["BRPOP list 2", "BLPOP list 2\r\nPING", "BLMPOP 2 1 list LEFT", "BZPOPMIN sorted 2"];
    let leave = |pop| {
        let mut worker = Client::connect(members.addrs[0]);
        worker.send(format!("{pop}\r\n"));
        worker.stream.shutdown(Shutdown::Write).unwrap();
        worker
    };
    for mut worker in members.while_frozen(0, || pops.map(leave)) {
        assert_eq!(worker.reply(), None);
    }
    assert_eq!(client.run("EXISTS list sorted"), Number(2));
}

#[test]
fn malformed_names_and_shards_are_refused() {
    let here = tempfile::tempdir().unwrap();
    let cases: [(&[&str], _); 5] = [
        (&["bull:*:wait"], "only at the end"),
        (&["queue:**"], "only at the end"),
        (&["schedule retry"], "commas"),
        (&["db16=a"], "db15"),
        (&["jobs", "--shards-count", "1"], "shards"),
    ];
    for (arguments, advice) in cases {
        let (code, _, message) =
            output(command().current_dir(&here).args(["--addr", "127.0.0.1:0", "--redeliver"]).args(arguments));
        assert_ne!(code, Some(0));
        assert_names(&message, &["redeliver", advice]);
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=slow"]
fn a_job_that_ends_its_workers_is_abandoned_after_three_returns() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), FLAGS);
    let mut client = Client::connect(server.addr);
    client.run("LPUSH queue:a poison");
    for _ in 0..4 {
        assert_eq!(run_and_reset(server.addr, &["BRPOP queue:a 0"]), list(&["queue:a", "poison"]));
    }
    wait_for(&mut client, "LRANGE {queue:a}:abandoned 0 -1", &list(&["poison"]));
    assert_eq!(client.run("RPOP queue:a"), Nil);
    assert_names(&server.stop(), &["moved jobs to {queue:a}:abandoned"]);
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn jobs_are_held_confirmed_and_returned_on_a_full_volume() {
    for (count, mebibytes) in stores(64) {
        let (members, disks) = on_volumes(count, mebibytes, FLAGS);
        drain_a_full_volume(&members);
        drop((members, disks));
    }
}

fn drain_a_full_volume(members: &Members) {
    let (addr, job) = (members.addrs[follower(members)], "x".repeat(200_000));
    let mut client = Client::connect(addr);
    client.run("LPUSH queue:lost job");
    let jobs = 10;
    (1..=jobs).for_each(|length| assert_eq!(client.ask(&["LPUSH", "queue:a", &job]), Number(length)));
    let (mut cache, mut pages) = (Client::connect(addr), 0..);
    let mut fill = || {
        let mut replies = pages.by_ref().map(|page| cache.ask(&["SET", &format!("page:{page}"), &job]));
        assert!(is_error(&replies.find(|reply| *reply != ok()).unwrap(), "MISCONF"));
    };

    fill();
    run_and_reset(addr, &["BRPOP queue:lost 0"]);
    poll("the job returns", || {
        fill();
        (client.run("LLEN queue:lost") == Number(1)).then_some(())
    });
    for taken in 0..jobs {
        fill();
        let reply = client.run("BRPOP queue:a 1");
        assert!(matches!(reply, Array(_)), "after {taken} of {jobs} jobs: {reply:?}");
    }
    wait_for(&mut client, "EXISTS queue:a {queue:a}:held", &Number(0));
}
