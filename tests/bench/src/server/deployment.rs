//! `Deployment` starts the servers of one contestant: one or three, on this machine's disk or on emulated machines.
//! Three are members of our server, or a primary with two replicas.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use kvs_bench::{Result, member_flags};

use crate::ask;
use crate::contestant::Contestant;
use crate::figure::Bench;
use crate::running::{Options, Running, free_address};
use crate::slow_disk::{FileSystem, SlowDisk};
use crate::slow_network::Host;

const MEMBERS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub struct Deployment {
    pub is_replicated: bool,
    /// If set, each server has an emulated host and a network volume with this file system, and may use all cores.
    /// Otherwise, all servers share the servers' core and this machine's disk.
    pub volumes: Option<FileSystem>,
}

impl Deployment {
    /// The name of the figure that measures `load` here.
    pub fn name(self, load: &str) -> String {
        let prefix = self.volumes.map(|file_system| format!("volumes-{}-", file_system.as_str())).unwrap_or_default();
        let suffix = if self.is_replicated { "-three" } else { "" };
        format!("{prefix}{load}{suffix}")
    }

    /// Our server, and the peers that it is compared with here.
    pub fn contestants(self) -> Vec<Contestant> {
        let mut all = vec![Contestant::Ours, Contestant::Valkey];
        if self.volumes.is_none() {
            all.push(Contestant::Redis);
        }
        if self.is_replicated {
            all.push(Contestant::ValkeyWait);
        }
        all
    }

    /// Returns the only server, or the leader or primary with the others as its followers, when all are in step.
    pub fn start(self, bench: &mut Bench, contestant: Contestant, purpose: &str) -> Result<Running> {
        let count = if self.is_replicated { MEMBERS } else { 1 };
        let hosts: Vec<Option<Host>> = match self.volumes {
            Some(_) => bench.hosts()?.into_iter().map(Some).take(count).collect(),
            None => vec![None; count],
        };
        let peers: Vec<SocketAddr> = hosts.iter().map(|host| free_address(host.as_ref())).collect();
        let mut servers: Vec<Running> = Vec::new();
        for (number, host) in hosts.into_iter().enumerate() {
            let mut options = Options { on_every_core: host.is_some(), host, ..Options::default() };
            if self.is_replicated {
                options.flags = replication_flags(contestant, &peers, &servers);
            }
            servers.push(self.start_one(bench, contestant, &format!("{purpose}-{number}"), options)?);
        }
        if self.is_replicated { wait_for_group(servers) } else { Ok(servers.remove(0)) }
    }

    fn start_one(self, bench: &Bench, contestant: Contestant, purpose: &str, options: Options) -> Result<Running> {
        let Some(file_system) = self.volumes else { return bench.fresh(contestant, purpose, options) };
        let parent = bench.directory.join(format!("{}-{purpose}", contestant.as_str()));
        let volume = SlowDisk::network_volume(&parent, file_system)?;
        let mut server = Running::start(&bench.programs, contestant, &volume.directory, options)?;
        server.disk = Some(volume);
        Ok(server)
    }
}

/// The flags of the server that follows those that are `started`. Our members talk at the addresses `peers`.
fn replication_flags(contestant: Contestant, peers: &[SocketAddr], started: &[Running]) -> Vec<String> {
    let flags = match (contestant, started.first()) {
        (Contestant::Ours, _) => member_flags(peers[started.len()], peers.iter().copied()),
        (_, Some(primary)) => format!("--replicaof {} {}", primary.addr.ip(), primary.addr.port()),
        (_, None) => "--repl-diskless-sync-delay 0".to_owned(),
    };
    flags.split(' ').map(str::to_owned).collect()
}

fn wait_for_group(mut servers: Vec<Running>) -> Result<Running> {
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        if let Some(index) = servers.iter().position(leads_all) {
            let mut leader = servers.remove(index);
            leader.followers = servers;
            return Ok(leader);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err("the servers don't form a group".into())
}

fn leads_all(server: &Running) -> bool {
    let is_one = |metric| ask::metric(server.admin, metric).is_ok_and(|value| value == 1.0);
    match server.contestant {
        Contestant::Ours => is_one("kvs_replication_leader") && is_one("kvs_replication_spare_members"),
        _ => ask::command(server.addr, "INFO replication").is_ok_and(|it| it.matches("=online").count() == MEMBERS - 1),
    }
}
