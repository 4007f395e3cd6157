//! Starts three members of our server, or a primary with two replicas. All of them share the servers' core.

use std::time::{Duration, Instant};

use kvs_bench::Result;

use crate::ask;
use crate::contestant::Contestant;
use crate::figure::Bench;
use crate::running::{Options, Running, free_address};

const MEMBERS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the leader or the primary, with the others as its followers, when all of them are in step.
pub fn start(bench: &Bench, contestant: Contestant, purpose: &str) -> Result<Running> {
    let peers = (0..MEMBERS).map(|_| Ok(free_address()?.to_string())).collect::<Result<Vec<_>>>()?;
    let mut servers: Vec<Running> = Vec::new();
    for (number, peer) in peers.iter().enumerate() {
        let flags = match (contestant, servers.first()) {
            (Contestant::Ours, _) => format!("--replication-members {} --replication-self {peer}", peers.join(",")),
            (_, Some(primary)) => format!("--replicaof 127.0.0.1 {}", primary.addr.port()),
            (_, None) => "--repl-diskless-sync-delay 0".to_owned(),
        };
        let options = Options { flags: flags.split(' ').map(str::to_owned).collect(), ..Options::default() };
        servers.push(bench.fresh(contestant, &format!("{purpose}-{number}"), options)?);
    }
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        if let Some(index) = servers.iter().position(leads_all) {
            let mut leader = servers.remove(index);
            leader.followers = servers;
            return Ok(leader);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err(format!("the servers of {} don't form a group", contestant.as_str()).into())
}

fn leads_all(server: &Running) -> bool {
    let is_one = |metric| ask::metric(server.admin, metric).is_ok_and(|value| value == 1.0);
    match server.contestant {
        Contestant::Ours => is_one("kvs_replication_leader") && is_one("kvs_replication_spare_members"),
        _ => ask::command(server.addr, "INFO replication").is_ok_and(|it| it.matches("=online").count() == MEMBERS - 1),
    }
}
