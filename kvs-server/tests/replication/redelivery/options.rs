//! The jobs of the known libraries are held with their usual options too, and similar pops of other programs are not.

use std::net::{Shutdown, SocketAddr};

use kvs_testing::resp::Reply::{Nil, Number};
use kvs_testing::resp::{Client, error};

use super::defaults::{assert_held, wait_for_close};
use super::{list, run_and_reset, settle, wait_for};
use crate::replication::group::poll;
use crate::replication::stores::on_each_store;
use crate::support::{Process, queue_series};

const OF_SIDEKIQ: &str = r#"{"class":"Mail","args":[],"jid":"1"}"#;
const OF_CELERY: &str = r#"{"headers": {"task": "mail"}, "properties": {"delivery_tag": "1"}}"#;
const OF_RESQUE: &str = r#"{"class":"Mail","args":[]}"#;
const RPC_REPLY: &str = r#"{"status":"done","job":{"jid":"1","class":"Mail"}}"#;

/// Each pop with its element. The first key of the pop gets the element.
const JOBS: [(&str, &str); 13] = [
    ("BRPOP shop:queue:default 0", OF_SIDEKIQ),
    ("BRPOP mail mail:1 mail:2 0", OF_CELERY),
    ("LPOP rq:queue:burst", "id"),
    ("BLPOP shop:rq:queue:a shop:rq:queue:b 0", "id"),
    ("BLPOP maps:queue:a maps:queue:b 0", "id"),
    ("LPOP resque:queue:mail", OF_RESQUE),
    ("LPOP resque:shop:queue:mail", OF_RESQUE),
    ("LPOP bank:queue:mail", OF_RESQUE),
    ("LPOP named:queue:mail", OF_RESQUE),
    ("BRPOP taskiq 0", "job"),
    ("RPOP huey.redis.plain", "job"),
    ("BZPOPMIN huey.redis.blocking 0", "job"),
    ("ZPOPMIN huey.redis.polled 1", "job"),
];
const OTHERS: [(&str, &str); 12] = [
    ("BLPOP taskiq_lock 0", "1"),
    ("BLPOP torq:queue:tokens 0", "1"),
    ("BLPOP SEMAPHORE:queue:mail:AVAILABLE 0", "0"),
    ("LPOP own:queue:mail", OF_RESQUE),
    ("BLPOP bank:queue:a bank:queue:b 0", "id"),
    ("BLPOP reply:1 0", RPC_REPLY),
    ("RPOP broken", OF_CELERY),
    ("RPOP queue:broken", OF_SIDEKIQ),
    ("LPOP rq:queue:several 2", "id"),
    ("BLPOP named\x06\x16wake 0", "1"),
    ("BLPOP beside other\x06\x16wake 0", "1"),
    ("BZPOPMIN named:marker 0", "0"),
];
const FLAGS: &[&str] = &["--redeliver", "named*"];

fn first_key(pop: &str) -> &str {
    pop.split(' ').nth(1).unwrap()
}

/// Takes all elements, and confirms none.
fn take_all(addr: SocketAddr) {
    let mut client = Client::connect(addr);
    client.run("SADD maps:workers:a worker");
    client.run("SADD bank:workers worker");
    for (pop, element) in JOBS.into_iter().chain(OTHERS) {
        let push: &[&str] =
            if pop.contains("ZPOP") { &["ZADD", first_key(pop), "-2.5"] } else { &["RPUSH", first_key(pop)] };
        assert_eq!(client.ask(&[push, &[element]].concat()), Number(1));
        let reply = run_and_reset(addr, &[pop]);
        assert!(reply != Nil && error(&reply).is_none(), "{pop}: {reply:?}");
    }
}

#[test]
fn usual_options_get_a_hold_and_other_programs_get_none() {
    on_each_store(FLAGS, |members, member| {
        let addr = members.addrs[member];
        take_all(addr);
        assert_held(&mut Client::connect(addr), &JOBS.map(|(pop, _)| first_key(pop)));
        assert_eq!(members.with(member, |server| server.metric("kvs_queue_unheld_jobs_total")), 0.0);
    });
}

#[test]
#[ignore = "slow; make test-long SUITE=slow"]
fn the_jobs_of_usual_options_return_to_their_places() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), FLAGS);
    take_all(server.addr);

    let mut client = Client::connect(server.addr);
    wait_for(&mut client, "KEYS *:held", &list(&[]));
    for (pop, element) in JOBS {
        match pop.contains("ZPOP") {
            true => {
                assert_eq!(client.run(&format!("ZRANGE {} 0 -1 WITHSCORES", first_key(pop))), list(&[element, "-2.5"]))
            }
            false => assert_eq!(client.ask(&["LRANGE", first_key(pop), "0", "-1"]), list(&[element])),
        }
    }
}

#[test]
fn a_pop_by_hand_gets_its_job_once() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);
    let of_worker = ("BRPOP mail mail:1 0", OF_CELERY);
    let by_hand = [("BRPOP celery 0", OF_CELERY), ("LPOP rq:queue:a", "id"), ("BLPOP rq:queue:b 0", "id")];

    let mut closed = Vec::new();
    for (pop, job) in by_hand.into_iter().chain([of_worker]) {
        client.ask(&["RPUSH", first_key(pop), job]);
        let mut worker = Client::connect(server.addr);
        worker.run(pop);
        worker.stream.shutdown(Shutdown::Write).unwrap();
        closed.push(worker);
    }
    closed.iter().for_each(|worker| wait_for_close(&worker.stream));

    settle(&mut client);
    assert_held(&mut client, &["mail"]);
}

#[test]
fn a_recognized_queue_is_measured_and_leaves_the_hash_of_a_client_alone() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);
    client.run("HSET {seat}:held by ann");
    for queue in ["seat", "mail"] {
        client.ask(&["LPUSH", queue, OF_SIDEKIQ, OF_SIDEKIQ]);
        run_and_reset(server.addr, &[&format!("BRPOP {queue} 0")]);
    }

    assert_eq!(client.run("HKEYS {seat}:held"), list(&["by"]));
    let length = r#"length{db="0",key="*"} 1"#.to_owned();
    poll("the held queue has a length", || queue_series(&server).contains(&length).then_some(()));
}
