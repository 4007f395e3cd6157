//! A job of RQ stays held until its worker has started it.

use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use kvs_testing::resp::Client;

use super::defaults::wait_for_close;
use super::{list, wait_for};
use crate::replication::group::poll;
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

/// Adds the job to the registry of started jobs, which does not keep it unless its status changes too.
fn register(worker: &mut Client, id: &str) {
    for line in ["MULTI", &format!("ZADD rq:wip:mail 90 {id}:execution"), "EXEC"] {
        worker.run(line);
    }
}

#[test]
fn only_its_start_or_the_next_pop_confirms_a_job() {
    on_each_store(&[], |members, member| {
        let addr = members.addrs[member];
        let silent = pop(addr, WITH_TWO_QUEUES, "silent");
        let mut registered = pop_and_read(addr, IN_BURST_MODE, "registered");
        register(&mut registered, "registered");
        let stopped = pop_and_read(addr, WITH_TWO_QUEUES, "stopped");
        stopped.stream.shutdown(Shutdown::Write).unwrap();
        wait_for_close(&stopped.stream);

        let mut client = Client::connect(addr);
        for (line, id) in [(WITH_TWO_QUEUES, "first"), (IN_BURST_MODE, "second")] {
            register(&mut pop_and_read(addr, line, id), id);
            client.run(&format!("HSET rq:job:{id} status started"));
            pop_and_read(addr, line, "deleted").run(IN_BURST_MODE);
        }
        pop(addr, IN_BURST_MODE, "of-another-program").run("PING");
        // An open connection would confirm the job of another library by now.
        std::thread::sleep(Duration::from_millis(1500));

        let sorted = "local jobs = redis.call('HVALS', KEYS[1]) table.sort(jobs) return jobs";
        let mut held = || client.ask(&["EVAL", sorted, "1", "{rq:queue:mail}:held"]);
        poll("only three jobs are held", || (held() == list(&["registered", "silent", "stopped"])).then_some(()));
        drop((silent, registered));
    });
}

#[test]
#[ignore = "needs much time; make test-all runs it"]
fn only_the_queued_job_of_a_dead_server_returns() {
    let here = tempfile::tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);
    // These holds have another owner, so the server reads their records only when they are due.
    for (number, status) in ["queued", "started"].into_iter().enumerate() {
        client.run(&format!("HSET rq:job:{status} status {status} origin mail"));
        client.run(&format!("HSET {{rq:queue:mail}}:held 1:{number:016x}:1:left {status}"));
    }

    wait_for(&mut client, "KEYS *:held", &list(&[]));
    assert_eq!(client.run("LRANGE rq:queue:mail 0 -1"), list(&["queued"]));
}
