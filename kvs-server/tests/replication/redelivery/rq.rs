//! A job of RQ stays held until its worker has recorded it.

use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use kvs_testing::resp::{Client, bulk};

use super::defaults::wait_for_close;
use super::{list, settle, wait_for};
use crate::replication::stores::on_each_store;
use crate::support::Process;

const WITH_TWO_QUEUES: &str = "BLPOP rq:queue:mail rq:queue:low 0";
const IN_BURST_MODE: &str = "LPOP rq:queue:mail";

/// Enqueues a job, and returns the worker that has popped it.
fn pop(addr: SocketAddr, pop: &str, id: &str) -> Client {
    let mut worker = Client::connect(addr);
    worker.run(&format!("HSET rq:job:{id} status queued origin mail"));
    worker.run(&format!("RPUSH rq:queue:mail {id}"));
    worker.run(pop);
    worker
}

fn pop_and_read(addr: SocketAddr, line: &str, id: &str) -> Client {
    let mut worker = pop(addr, line, id);
    worker.run(&format!("HGETALL rq:job:{id}"));
    worker.run("HSET rq:worker:one last_heartbeat now");
    worker
}

fn record(worker: &mut Client, member: &str) {
    for line in ["MULTI", &format!("ZADD rq:wip:mail 90 {member}"), "EXEC"] {
        worker.run(line);
    }
}

#[test]
fn only_the_record_or_the_next_pop_confirms_a_job() {
    on_each_store(&[], |members, member| {
        let addr = members.addrs[member];
        let silent = pop(addr, WITH_TWO_QUEUES, "silent");
        let mut mistaken = pop_and_read(addr, IN_BURST_MODE, "job1");
        record(&mut mistaken, "job10:execution");
        let stopped = pop_and_read(addr, WITH_TWO_QUEUES, "stopped");
        stopped.stream.shutdown(Shutdown::Write).unwrap();
        wait_for_close(&stopped.stream);

        for line in [WITH_TWO_QUEUES, IN_BURST_MODE] {
            record(&mut pop_and_read(addr, line, "recorded"), "recorded:execution");
            pop_and_read(addr, line, "deleted").run(IN_BURST_MODE);
        }
        pop(addr, IN_BURST_MODE, "of-another-program").run("PING");
        // An open connection would confirm the job of another library by now.
        std::thread::sleep(Duration::from_millis(1500));

        let mut client = Client::connect(addr);
        settle(&mut client);
        let sorted = "local jobs = redis.call('HVALS', KEYS[1]) table.sort(jobs) return jobs";
        assert_eq!(client.ask(&["EVAL", sorted, "1", "{rq:queue:mail}:held"]), list(&["job1", "silent", "stopped"]));
        drop((silent, mistaken));
    });
}

#[test]
#[ignore = "needs much time; make test-all runs it"]
fn a_job_that_another_connection_has_started_does_not_return() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let workers = ["queued", "started"].map(|id| pop_and_read(server.addr, WITH_TWO_QUEUES, id));
    let mut client = Client::connect(server.addr);
    client.run("HSET rq:job:started status started");

    wait_for(&mut client, "KEYS *:held", &list(&[]));
    assert_eq!(client.run("LRANGE rq:queue:mail 0 -1"), list(&["queued"]));
    assert_eq!(client.run("HGET rq:job:started status"), bulk("started"));
    drop(workers);
}
