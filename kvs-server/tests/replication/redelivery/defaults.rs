//! Without a setting, the jobs of the known libraries are held, and other programs notice nothing.

use std::io::Read as _;
use std::net::TcpStream;

use kvs_testing::resp::Reply::{Array, Number};
use kvs_testing::resp::{Client, bulk};

use super::{POLL, list, reset, run_and_reset, settle, wait_for};
use crate::replication::group::{MEMBERS, poll};
use crate::replication::stores::{on_each_store, store_of};
use crate::support::{Process, command, queue_series};

const CELERY_POP: &str = "BRPOP mail mail\x06\x163 0";
const REPLY_POP: &str = "BRPOP 1.reply.celery.pidbox 1.reply.celery.pidbox\x06\x163 0";

fn keys(client: &mut Client, pattern: &str) -> Vec<String> {
    let Array(keys) = client.ask(&["KEYS", pattern]) else { panic!("no keys") };
    let mut keys: Vec<_> = keys.iter().map(|key| format!("{key:?}")).collect();
    keys.sort();
    keys
}

#[track_caller]
pub(super) fn assert_held(client: &mut Client, queues: &[&str]) {
    let mut expected: Vec<_> = queues.iter().map(|queue| format!("{:?}", bulk(format!("{{{queue}}}:held")))).collect();
    expected.sort();
    assert_eq!(keys(client, "*:held"), expected);
}

/// Pushes a job to the first key of each pop, and takes it without a confirmation.
fn take_each(server: &Process, pops: &[&str]) {
    for pop in pops {
        let push = format!("LPUSH {} job", pop.split(' ').nth(1).unwrap());
        assert!(matches!(run_and_reset(server.addr, &[&push, pop]), Array(_)), "{pop}");
    }
}

#[test]
fn the_setting_adds_to_the_jobs_of_the_known_libraries_or_turns_them_off() {
    let jobs = ["BRPOP queue:a 0", "BLPOP rq:queue:a rq:queue:b 0", "BRPOP huey.redis.a 0", CELERY_POP];
    let others =
        ["BLPOP SEMAPHORE:a:AVAILABLE 0", "BLPOP lock-signal:a queue:b 0", "BRPOP none 0", "BRPOP own 0", REPLY_POP];
    let cases: [(&[&str], &[&str]); 5] = [
        (&[], &["queue:a", "rq:queue:a", "huey.redis.a", "mail"]),
        (&["--redeliver", "own"], &["queue:a", "rq:queue:a", "huey.redis.a", "mail", "own"]),
        (&["--redeliver", "none"], &[]),
        (&["--redeliver", "none,own,db0=none"], &["own", "none"]),
        (&["--shards-count", "1"], &["queue:a", "rq:queue:a", "huey.redis.a", "mail"]),
    ];
    for (flags, held) in cases {
        let here = tempfile::tempdir().unwrap();
        let server = Process::start(here.path(), flags);
        let mut client = Client::connect(server.addr);
        take_each(&server, &jobs);
        take_each(&server, &others);
        client.run("ZADD schedule 1 cancelled");
        assert_eq!(client.ask(&POLL), bulk("cancelled"));

        assert_held(&mut client, held);
        assert_eq!(client.run("EXISTS kvs:redeliver"), Number((!held.is_empty()).into()));
    }
}

#[test]
fn default_queues_have_a_bounded_number_of_series_without_their_keys() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    assert_eq!(queue_series(&server), Vec::<String>::new());

    take_each(&server, &["BRPOP queue:a 0", "BRPOP queue:b 0", CELERY_POP, "BRPOP celery celery\x06\x163 0"]);
    run_and_reset(server.addr, &["SELECT 15", "LPUSH rq:queue:a job", "BLPOP rq:queue:a 0"]);
    let expected = [
        r#"held_jobs{db="0",key="*"} 1"#,
        r#"held_jobs{db="0",key="celery*"} 1"#,
        r#"held_jobs{db="0",key="queue:*"} 2"#,
        r#"held_jobs{db="15",key="rq:queue:*"} 1"#,
    ];
    let is_reported = || queue_series(&server).iter().filter(|line| line.starts_with("held")).eq(expected);
    poll("the metrics have the jobs", || is_reported().then_some(()));
    let status = server.admin("/status").1;
    assert!(status.contains(r#""key":"queue:*""#) && !status.contains("mail"), "{status}");
}

#[test]
fn an_orderly_close_confirms_and_the_keys_of_holds_disappear() {
    on_each_store(&[], |members, member| {
        let addr = members.addrs[member];
        let mut client = Client::connect(addr);
        client.run("LPUSH queue:a closed quit");
        let mut worker = Client::connect(addr);
        assert_eq!(worker.run("BRPOP queue:a 0"), list(&["queue:a", "closed"]));
        worker.disconnect();
        let mut worker = Client::connect(addr);
        worker.send("BRPOP queue:a 0\r\nQUIT\r\n");
        assert_eq!(worker.reply(), Some(list(&["queue:a", "quit"])));

        wait_for(&mut client, "DBSIZE", &Number(0));
    });
}

#[test]
fn a_close_confirms_neither_an_unread_job_nor_one_of_celery() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &["--redeliver", "celery*"]);
    let mut client = Client::connect(server.addr);
    let task = r#"{"body": "e30=", "headers": {"task": "jobs.greet"}, "properties": {"delivery_tag": "1"}}"#;
    let of_kombu = r#"{"body": "e30=", "headers": {}, "properties": {"delivery_tag": "2"}}"#;
    let of_sidekiq = r#"{"class":"Chore","args":[{"task":"sweep"}]}"#;
    let jobs =
        [("mail", task), ("celery", task), ("orders", of_kombu), ("queue:unread", "job"), ("queue:read", of_sidekiq)];
    for (queue, job) in jobs {
        client.ask(&["LPUSH", queue, job]);
    }

    // redis-py shuts its socket down before it closes it. So the server gets an orderly close, and then a reset.
    let mut unread = Client::connect(server.addr);
    unread.send("BRPOP queue:unread 0\r\n");
    unread.stream.peek(&mut [0]).unwrap();
    unread.disconnect();
    for pop in [CELERY_POP, "BRPOP celery 0", "BRPOP orders orders\x06\x163 0", "BRPOP queue:read 0"] {
        let mut worker = Client::connect(server.addr);
        worker.run(pop);
        worker.stream.shutdown(std::net::Shutdown::Write).unwrap();
        wait_for_close(&worker.stream);
    }

    settle(&mut client);
    assert_held(&mut client, &["mail", "celery", "queue:unread"]);
}

pub(super) fn wait_for_close(mut stream: &TcpStream) {
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_close_confirms_nothing_while_a_member_is_missing() {
    let members = store_of(MEMBERS, &[]);
    members.start_all();
    let [leader, missing, _] = members.by_role();
    let [mut client, mut worker] = [(); 2].map(|()| Client::connect(members.addrs[leader]));
    client.run("LPUSH queue:a job");
    members.take(missing).kill();

    worker.run("BRPOP queue:a 0");
    worker.disconnect();
    wait_for(&mut client, "LRANGE queue:a 0 -1", &list(&["job"]));
}

#[test]
fn imported_holds_return_in_any_order_except_in_a_scratch_store() {
    const INDEX: &str = "HSET kvs:redeliver jobs 0";
    const HOLD: &str = "HSET {jobs}:held 1:1:1:right job";
    let here = tempfile::tempdir().unwrap();
    let mut scratch = command();
    scratch.current_dir(&here).env(kvs_objects::selection::VARIABLE, "{}");
    let scratch = Process::spawn(scratch.args(["--addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"]));
    let mut exported = Client::connect(scratch.addr);
    exported.run(INDEX);
    exported.run(HOLD);

    let server = Process::start(here.path(), &["--data-dir", "other", "--redeliver", "none"]);
    let [mut late_hold, mut late_index, mut lost_index, mut stranger] = [0, 1, 2, 3].map(|database| {
        let mut client = Client::connect(server.addr);
        client.run(&format!("SELECT {database}"));
        client
    });
    stranger.run("HSET {seat}:held by ann");
    late_hold.run(INDEX);
    late_index.run(HOLD);
    lost_index.run(HOLD);
    wait_for(&mut late_hold, "DBSIZE", &Number(0));
    late_hold.run(HOLD);
    late_index.run(INDEX);
    wait_for(&mut lost_index, "DEL kvs:redeliver", &Number(1));

    for mut client in [late_hold, late_index, lost_index] {
        wait_for(&mut client, "KEYS *", &list(&["jobs"]));
        assert_eq!(client.run("LRANGE jobs 0 -1"), list(&["job"]));
    }
    assert_eq!(stranger.run("KEYS *"), list(&["{seat}:held"]));
    assert_eq!(exported.run("EXISTS kvs:redeliver {jobs}:held"), Number(2));
}

#[test]
fn a_stop_of_the_server_confirms_the_job_of_a_client_that_has_left() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let [mut orderly, mut failed] = [(); 2].map(|()| Client::connect(server.addr));
    for (worker, queue) in [(&mut orderly, "queue:a"), (&mut failed, "queue:b")] {
        worker.ask(&["LPUSH", queue, "job"]);
        worker.ask(&["BRPOP", queue, "0"]);
    }
    orderly.disconnect();
    reset(failed);
    server.stop();

    let server = Process::start(here.path(), &[]);
    assert_held(&mut Client::connect(server.addr), &["queue:b"]);
}
