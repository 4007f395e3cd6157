//! Workers that wait on different members take turns.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{self, Client, Reply, bulk};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members};
use crate::support::{say, until};

/// The number of jobs whose shares are compared.
const JOBS: usize = 24;
/// On a busy machine, a follower may lag so much that its worker loses turns. So the jobs are repeated.
const ATTEMPTS: usize = 5;

/// The commands of one kind of queue.
struct Queue {
    push: &'static str,
    /// `WORKER` stands for the number of the worker.
    take: &'static str,
}

const LIST: Queue = Queue { push: "LPUSH list job", take: "BRPOP list 0" };
const SORTED_SET: Queue = Queue { push: "ZADD sorted 1 job", take: "BZPOPMIN sorted 0" };
const STREAM: Queue =
    Queue { push: "XADD stream * job 1", take: "XREADGROUP GROUP workers WORKER COUNT 1 BLOCK 0 STREAMS stream >" };

/// The only client that blocks on its member.
struct Worker {
    member: usize,
    client: Client,
    /// A second connection to the member.
    observer: Client,
}

impl Worker {
    /// Connects a worker, and waits until it is blocked.
    fn start(members: &Members, member: usize, queue: &Queue) -> Self {
        let [client, observer] = [members.addrs[member]; 2].map(Client::connect);
        let mut worker = Self { member, client, observer };
        worker.block(queue);
        worker
    }

    fn block(&mut self, queue: &Queue) {
        self.client.send(format!("{}\r\n", queue.take.replace("WORKER", &self.member.to_string())));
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

/// Pushes one job after the other, each while all workers are blocked. Returns how many jobs the worker on the leader
/// and those on the followers got.
fn shares(members: &Members, queue: &Queue) -> [usize; MEMBERS] {
    let mut workers = members.by_role().map(|member| Worker::start(members, member, queue));
    let push: Vec<_> = queue.push.split(' ').collect();
    let mut shares = [0; MEMBERS];
    for job in 0..JOBS {
        // Each producer sends several jobs in a row, so that its choice does not follow the turns of the workers.
        command(members, job * MEMBERS / JOBS, &push);
        let taker = until("a worker gets the job", || workers.iter().position(Worker::has_reply));
        let reply = workers[taker].client.reply().unwrap();
        if resp::error(&reply).is_none() {
            assert!(matches!(reply, Reply::Array(_)), "{}: {reply:?}", queue.take);
            shares[taker] += 1;
        }
        workers[taker].block(queue);
    }
    workers.into_iter().for_each(Worker::stop);
    shares
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn each_of_three_workers_gets_at_least_a_quarter_of_the_jobs() {
    let members = Members::start();
    members.wait_until_connected();
    command(&members, 0, &["XGROUP", "CREATE", "stream", "workers", "$", "MKSTREAM"]);
    for queue in [LIST, SORTED_SET, STREAM] {
        let is_fair = (0..ATTEMPTS).any(|_| {
            let shares = shares(&members, &queue);
            say(&format!("{}: the workers got {shares:?} jobs", queue.take));
            shares.iter().all(|share| *share >= JOBS / 4)
        });
        assert!(is_fair, "{}: a worker got less than a quarter of the jobs in each attempt", queue.take);
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn jobs_that_arrive_together_go_to_the_workers_in_their_order() {
    let members = Members::start();
    members.wait_until_connected();
    let [leader, first, second] = members.by_role();
    let jobs = ["a", "b", "c"].map(|job| Some(Reply::Array(vec![bulk("list"), bulk(job)])));
    let is_in_order = (0..4 * ATTEMPTS).any(|_| {
        let mut workers = [first, second, leader].map(|member| Worker::start(&members, member, &LIST));
        command(&members, leader, &["LPUSH", "list", "a", "b", "c"]);
        workers.each_mut().map(|worker| worker.client.reply()) == jobs
    });
    assert!(is_in_order, "a newer worker was served first in each attempt");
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
        let gone = Worker::start(&members, oldest, &LIST);
        let worker = Worker::start(&members, member, &LIST);
        gone.stop();
        expect_job(worker);
    }

    let _frozen = Worker::start(&members, oldest, &LIST);
    members.while_frozen(oldest, || {
        for member in [leader, follower] {
            expect_job(Worker::start(&members, member, &LIST));
        }
    });
}
