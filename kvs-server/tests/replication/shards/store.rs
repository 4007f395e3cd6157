//! `Store`: three shards of real servers, and `Router`, a client that follows their redirections.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::RwLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use kvs_protocol::shards::Status;
use kvs_testing::{Group, Timers, take_permit};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::replication::group::{own_address, poll, server_program};
use crate::replication::network::Network;
use crate::support::{Process, output, queue_series};
use kvs_testing::resp::{Client, Reply, error};

pub(super) const SHARDS: usize = 3;
/// Cluster clients give up after about this many redirections.
const MAX_REDIRECTIONS: usize = 5;

pub(super) struct Store {
    pub(super) directory: TempDir,
    /// The client address of each member of each shard. The first member's address is that of the shard.
    pub(super) addrs: Vec<Vec<SocketAddr>>,
    processes: Vec<Vec<RwLock<Option<Process>>>>,
    /// With a network, the members of each shard are in different namespaces, and so are the first leaders.
    pub(super) network: Option<Network>,
    /// Additional arguments of a starting member.
    pub(super) arguments: &'static [&'static str],
}

fn peer(addr: SocketAddr) -> String {
    SocketAddr::new(addr.ip(), addr.port() + 1_000).to_string()
}

impl Store {
    /// Chooses the addresses, and starts no server.
    pub(super) fn new(members: usize, network: Option<Network>) -> Self {
        take_permit();
        let (directory, loopback) = (tempfile::tempdir().unwrap(), own_address());
        let address = |shard: usize, member: usize| {
            let host = if network.is_some() { Network::address((shard + member) % 3) } else { loopback };
            SocketAddr::from((host, 14_000 + u16::try_from(10 * shard + member).unwrap()))
        };
        let addrs = (0..SHARDS).map(|shard| (0..members).map(|member| address(shard, member)).collect()).collect();
        for name in ["members-0", "members-1", "members-2", "shards"] {
            std::fs::write(directory.path().join(name), format!("a secret that only a test uses, for {name}")).unwrap();
        }
        let processes = (0..SHARDS).map(|_| (0..members).map(|_| RwLock::default()).collect()).collect();
        let store = Self { directory, addrs, processes, network, arguments: &[] };
        store.want(1);
        store
    }

    /// Starts the servers that don't run, and waits until all are ready.
    pub(super) fn start(&self) {
        self.start_first(SHARDS);
    }

    /// Like [`start`](Self::start), for this many shards.
    pub(super) fn start_first(&self, shards: usize) {
        let all = || (0..shards).flat_map(|shard| (0..self.addrs[0].len()).map(move |member| (shard, member)));
        for (shard, member) in all() {
            let mut command = self.command(shard, member);
            self.processes[shard][member].write().unwrap().get_or_insert_with(|| match &self.network {
                Some(network) => network.inside((shard + member) % 3, || Process::spawn(&mut command)),
                None => Process::spawn(&mut command),
            });
        }
        let is_ready = |(shard, member)| self.with(shard, member, |it| it.admin("/readyz").0) == Some(200);
        poll("all members are ready", || all().all(is_ready).then_some(()));
    }

    fn command(&self, shard: usize, member: usize) -> Command {
        let (addr, mut command) = (self.addrs[shard][member], Command::new(server_program()));
        // Shards have several members only in tests of network faults.
        let group = Group::at(self.addrs[shard].iter().copied().map(peer)).with_timers(Timers::Production);
        command.env_clear().stdin(Stdio::null()).current_dir(&self.directory).arg("--allow-unauthenticated");
        command.args(self.arguments).arg("--data-dir").arg(self.data(shard, member));
        command.args(["--addr", &addr.to_string(), "--admin-addr", &format!("{}:0", addr.ip())]);
        command.args(group.flags(member));
        command.args(["--replication-secret-file", &format!("members-{shard}"), "--shards-secret-file", "shards"]);
        command.args(if shard == 0 {
            ["--config", "kvs.yaml"].map(str::to_owned)
        } else {
            ["--shards-number".to_owned(), shard.to_string()]
        });
        command
    }

    pub(super) fn data(&self, shard: usize, member: usize) -> PathBuf {
        self.directory.path().join(format!("{shard}-{member}"))
    }

    fn with<T>(&self, shard: usize, member: usize, act: impl FnOnce(&Process) -> T) -> Option<T> {
        self.processes[shard][member].read().unwrap().as_ref().map(act)
    }

    /// Writes the number of shards into the configuration of shard 0, and makes its members reload.
    pub(super) fn want(&self, count: u32) {
        let group = |addrs: &Vec<SocketAddr>| {
            format!("    - {}={}\n", addrs[0], addrs.iter().copied().map(peer).collect::<Vec<_>>().join("+"))
        };
        let text =
            format!("shards:\n  count: {count}\n  groups:\n{}", self.addrs.iter().map(group).collect::<String>());
        std::fs::write(self.directory.path().join("kvs.new"), text).unwrap();
        std::fs::rename(self.directory.path().join("kvs.new"), self.directory.path().join("kvs.yaml")).unwrap();
        (0..self.addrs[0].len()).for_each(|member| _ = self.with(0, member, |it| it.signal(Signal::HUP)));
    }

    /// Sets the number of shards, and waits until every member has the final map.
    pub(super) fn settle(&self, count: u32) {
        self.want(count);
        let is_settled =
            |status: Status| status.step.is_none() && status.map.is_some_and(|it| it.is_settled && it.count == count);
        // Each wait has its own time limit, so a slow machine only needs to make progress.
        let mut epoch = None;
        while let Some(next) = poll("slots move", || {
            let now = self.status(0).map.map(|map| map.epoch);
            let is_done = (0..SHARDS).flat_map(|shard| self.reports(shard)).all(|(_, _, status)| is_settled(status));
            if is_done { Some(None) } else { (now > epoch).then_some(now) }
        }) {
            epoch = Some(next);
        }
    }

    /// Each running member, with whether it leads, and the state of its shard.
    fn reports(&self, shard: usize) -> impl Iterator<Item = (usize, bool, Status)> {
        (0..self.addrs[shard].len()).filter_map(move |member| {
            let status: Value = serde_json::from_str(&self.with(shard, member, |it| it.admin("/status").1)?).unwrap();
            Some((
                member,
                status["replication"]["role"] == "leader",
                serde_json::from_value(status["shards"].clone()).ok()?,
            ))
        })
    }

    pub(super) fn status(&self, shard: usize) -> Status {
        self.reports(shard).max_by_key(|(_, leads, _)| *leads).unwrap().2
    }

    /// The series about queues of all running servers, sorted.
    pub(super) fn queue_series(&self) -> Vec<String> {
        let servers = self.processes.iter().flatten();
        let mut series: Vec<_> =
            servers.filter_map(|it| it.read().unwrap().as_ref().map(queue_series)).flatten().collect();
        series.sort();
        series
    }

    pub(super) fn kill_leader(&self, shard: usize) {
        let (leader, ..) = poll("a leader is elected", || self.reports(shard).find(|(_, leads, _)| *leads));
        self.processes[shard][leader].write().unwrap().take().unwrap().kill();
    }

    /// Copies the data of a shard as a restore would. Its servers must be stopped.
    pub(super) fn copy_data(&self, shard: usize, to: &Path) {
        assert!(Command::new("cp").arg("-r").arg(self.data(shard, 0)).arg(to).status().unwrap().success());
        std::fs::remove_dir_all(to.join("raft")).unwrap();
    }

    pub(super) fn connect(&self, shard: usize) -> Client {
        Client::connect(self.addrs[shard][0])
    }

    /// Stops all servers, and checks that no store has a broken collection or a leaked page.
    pub(super) fn stop_and_verify(&self) {
        self.processes.iter().flatten().for_each(|process| drop(process.write().unwrap().take().unwrap().stop()));
        for shard in 0..SHARDS {
            let (code, report, errors) =
                output(Command::new(server_program()).arg("verify").arg("--data-dir").arg(self.data(shard, 0)));
            assert!(code == Some(0) && !report.contains("belong to no"), "shard {shard}: {report} {errors}");
        }
    }
}

impl Drop for Store {
    /// Prints the end of each member's log if the test has failed.
    fn drop(&mut self) {
        for (shard, processes) in self.processes.iter().enumerate().filter(|_| std::thread::panicking()) {
            for log in (0..processes.len()).filter_map(|member| self.with(shard, member, Process::log)) {
                let lines: Vec<&str> = log.lines().collect();
                eprintln!("shard {shard}:\n{}", lines[lines.len().saturating_sub(15)..].join("\n"));
            }
        }
    }
}

/// A client that stays with the shard of its last request.
pub(super) struct Router<'a> {
    store: &'a Store,
    shard: usize,
    client: Option<Client>,
}

impl<'a> Router<'a> {
    pub(super) fn new(store: &'a Store) -> Self {
        Self { store, shard: 0, client: None }
    }

    /// The reply of the key's shard; `None` if the connection broke, so that the command may have run.
    pub(super) fn try_run(&mut self, line: &str) -> Option<Reply> {
        /// Spreads the connections over the members, as a load balancer does.
        static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
        for _ in 0..MAX_REDIRECTIONS {
            let addrs = &self.store.addrs[self.shard];
            let connect = || Client::try_connect(addrs[CONNECTIONS.fetch_add(1, Ordering::Relaxed) % addrs.len()]);
            let mut client = self.client.take().unwrap_or_else(|| poll("a member listens", connect));
            let reply = client.try_ask(&line.split(' ').collect::<Vec<_>>())?;
            let Some((_, address)) =
                error(&reply).filter(|it| it.starts_with("MOVED ")).and_then(|it| it.rsplit_once(' '))
            else {
                self.client = Some(client);
                return Some(reply);
            };
            self.shard = self.store.addrs.iter().position(|addrs| addrs[0].to_string() == address).unwrap();
        }
        Some(Reply::Error("CLUSTERDOWN too many redirections".to_owned()))
    }

    pub(super) fn run(&mut self, line: &str) -> Reply {
        self.try_run(line).expect("the server responds")
    }
}
