//! Workers that wait on different members take turns.
//!
//! A worker may overtake an older one that has not taken its job within `YIELD_TIME`, as happens on a busy machine. So
//! the tests of the order check two things: no round has an earlier overtaking, and several rounds have none at all.
//! kvs-commands/src/batch/blocking.rs tests the order without a clock.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::time::{Duration, Instant};

use kvs_testing::resp::{Client, Reply, bulk};
use kvs_testing::{TIMEOUT, until_within};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members};
use crate::support::until;

/// The shortest time for which a worker leaves a job to an older worker.
const YIELD_TIME: Duration = Duration::from_millis(25);
/// The pause between two checks for a reply. It is far below `YIELD_TIME`.
const REPLY_PAUSE: Duration = Duration::from_millis(1);

/// The commands of one kind of queue. `KEY` stands for its key.
struct Queue {
    create: Option<&'static str>,
    push: &'static str,
    /// `WORKER` stands for the number of the worker.
    take: &'static str,
}

const LIST: Queue = Queue { create: None, push: "LPUSH KEY job", take: "BRPOP KEY 0" };
const SORTED_SET: Queue = Queue { create: None, push: "ZADD KEY 1 job", take: "BZPOPMIN KEY 0" };
const STREAM: Queue = Queue {
    create: Some("XGROUP CREATE KEY workers $ MKSTREAM"),
    push: "XADD KEY * job 1",
    take: "XREADGROUP GROUP workers WORKER COUNT 1 BLOCK 0 STREAMS KEY >",
};

/// The only client that blocks on its member.
struct Worker {
    /// The blocking command, with its line end.
    take: String,
    client: Client,
    /// A second connection to the member.
    observer: Client,
}

impl Worker {
    /// Connects a worker, and waits until it is blocked.
    fn start(members: &Members, member: usize, queue: &Queue, key: &str) -> Self {
        let [client, observer] = [members.addrs[member]; 2].map(Client::connect);
        let take = queue.take.replace("KEY", key).replace("WORKER", &member.to_string()) + "\r\n";
        let mut worker = Self { take, client, observer };
        worker.block();
        worker
    }

    fn block(&mut self) {
        self.client.send(&self.take);
        wait_for_blocked_clients(&mut self.observer, 1);
    }

    fn has_reply(&self) -> bool {
        let stream = &self.client.stream;
        stream.set_nonblocking(true).unwrap();
        let has_reply = stream.peek(&mut [0]).is_ok();
        stream.set_nonblocking(false).unwrap();
        has_reply
    }

    /// Disconnects the worker, and waits until its member has noticed that.
    fn stop(mut self) {
        self.client.disconnect();
        wait_for_blocked_clients(&mut self.observer, 0);
    }
}

fn wait_for_blocked_clients(observer: &mut Client, count: usize) {
    let line = format!("blocked_clients:{count}\r\n");
    until(&line, || {
        let Reply::Bulk(info) = observer.run("INFO clients") else { return None };
        String::from_utf8(info).unwrap().contains(&line).then_some(())
    });
}

/// Waits until a worker has a reply, and returns its index.
fn next_taker(workers: &[Worker]) -> usize {
    until_within(TIMEOUT, REPLY_PAUSE, "a worker gets a job", || workers.iter().position(Worker::has_reply))
}

/// Repeats a round until its workers are served in their order. Otherwise, the round returns the time from its first
/// push to the reply of the overtaking worker. Each round gets a new key, because workers leave their places behind.
fn assert_order(members: &Members, what: &str, round: impl Fn(&str) -> Result<(), Duration>) {
    until(&format!("{what}: the workers are served in their order"), || {
        // A new leader begins without the order of the workers.
        let result = members.without_election(|| round(&format!("jobs:{}", fastrand::u64(..))));
        if let Err(waited) = result {
            eprintln!("{what}: a worker was overtaken after {waited:?}");
            assert!(waited >= YIELD_TIME, "{what}: a newer worker has not waited for an older one");
        }
        result.ok()
    });
}

/// Pushes one job after the other, each while all workers are blocked, until the first worker has its second turn.
fn push_one_by_one(members: &Members, producer: usize, queue: &Queue, key: &str) -> Result<(), Duration> {
    if let Some(create) = queue.create {
        command(members, producer, &Vec::from_iter(create.replace("KEY", key).split(' ')));
    }
    let [leader, first, second] = members.by_role();
    let mut workers = [first, leader, second].map(|member| Worker::start(members, member, queue, key));
    let push = queue.push.replace("KEY", key);

    let began = Instant::now();
    let result = [0, 1, 2, 0].into_iter().try_for_each(|oldest| {
        command(members, producer, &Vec::from_iter(push.split(' ')));
        if next_taker(&workers) != oldest {
            return Err(began.elapsed());
        }
        let reply = workers[oldest].client.reply();
        assert!(matches!(reply, Some(Reply::Array(_))), "{}: {reply:?}", queue.take);
        workers[oldest].block();
        // The workers that have yielded try once more, and would take the next job.
        std::thread::sleep(2 * YIELD_TIME);
        Ok(())
    });

    workers.into_iter().for_each(Worker::stop);
    result
}

/// Pushes a job for each worker with one command.
fn push_together(members: &Members, key: &str) -> Result<(), Duration> {
    let [leader, first, second] = members.by_role();
    let mut workers = Vec::from([first, second, leader].map(|member| Worker::start(members, member, &LIST, key)));
    let mut jobs = vec!["a", "b", "c"];

    let began = Instant::now();
    command(members, leader, &[&["LPUSH", key][..], &jobs].concat());
    let mut result = Ok(());
    while !workers.is_empty() {
        let taker = next_taker(&workers);
        let expected = Reply::Array(vec![bulk(key), bulk(jobs.remove(taker))]);
        if workers.remove(taker).client.reply() != Some(expected) {
            result = result.and(Err(began.elapsed()));
        }
    }
    result
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn three_workers_get_single_jobs_in_turns() {
    let members = Members::start();
    members.wait_until_connected();
    for queue in [LIST, SORTED_SET, STREAM] {
        for producer in 0..MEMBERS {
            assert_order(&members, queue.take, |key| push_one_by_one(&members, producer, &queue, key));
        }
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn jobs_that_arrive_together_go_to_the_workers_in_their_order() {
    let members = Members::start();
    members.wait_until_connected();
    for _ in 0..5 {
        assert_order(&members, LIST.take, |key| push_together(&members, key));
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_job_arrives_although_the_oldest_waiter_is_gone_or_frozen() {
    let members = Members::start();
    members.wait_until_connected();
    let [leader, oldest, follower] = members.by_role();
    let expect_job = |mut worker: Worker| {
        command(&members, leader, &["LPUSH", "list", "job"]);
        assert_eq!(worker.client.reply(), Some(Reply::Array(vec![bulk("list"), bulk("job")])));
        worker.stop();
    };
    for member in [leader, follower] {
        let gone = Worker::start(&members, oldest, &LIST, "list");
        let worker = Worker::start(&members, member, &LIST, "list");
        gone.stop();
        expect_job(worker);
    }

    let _frozen = Worker::start(&members, oldest, &LIST, "list");
    members.while_frozen(oldest, || {
        for member in [leader, follower] {
            expect_job(Worker::start(&members, member, &LIST, "list"));
        }
    });
}
