//! `Members`: a group of replicating servers, usually three. Each server is a child process with a data directory under
//! one temporary directory. It listens on fixed ports, at a loopback address of its group or in a `Network`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::RwLock;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};

use serde_json::Value;
use tempfile::TempDir;

use crate::network::Network;
use crate::support::{Process, until};

pub(crate) const MEMBERS: usize = 3;
/// A member counts as caught up if it lags by at most this many entries. The lag is rarely zero, because clients keep
/// writing.
const LAG: u64 = 100;

/// A loopback address that no other test uses, so that the ports of a stopped member stay free.
fn own_address() -> Ipv4Addr {
    static LAST: AtomicU8 = AtomicU8::new(2);
    let [.., high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, high, low, LAST.fetch_add(1, Ordering::Relaxed))
}

/// A group of test servers. Each member has a data directory, a client address and a replication address.
pub(crate) struct Members {
    /// The parent of the data directories, which are named after the members' numbers.
    pub(crate) directory: TempDir,
    /// The client address of each member.
    pub(crate) addrs: Vec<SocketAddr>,
    /// The replication address of each member.
    pub(crate) peers: Vec<SocketAddr>,
    pub(crate) processes: Vec<RwLock<Option<Process>>>,
    /// How many members a starting server gets in `--replication-members`. With 0, the server does not replicate.
    pub(crate) listed: AtomicUsize,
    /// The simulated network for partition tests. With `None`, the members use loopback addresses.
    pub(crate) network: Option<Network>,
}

impl Members {
    pub(crate) fn start() -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), None)
    }

    pub(crate) fn start_in(directory: TempDir, network: Option<Network>) -> Self {
        let members = Self::new(directory, network, MEMBERS);
        (0..MEMBERS).for_each(|number| members.start_one(number));
        members.wait_until_ready();
        members
    }

    /// Chooses addresses for `count` servers without starting them.
    pub(crate) fn new(directory: TempDir, network: Option<Network>, count: usize) -> Self {
        let loopback = own_address();
        let address = |number: usize, first_port: u16| {
            let host = if network.is_some() { Network::address(number) } else { loopback };
            SocketAddr::from((host, first_port + u16::try_from(number).unwrap()))
        };
        let [addrs, peers] = [14_000, 15_000].map(|port| (0..count).map(|number| address(number, port)).collect());
        std::fs::write(directory.path().join("secret"), "a secret of the members of a test").unwrap();
        let processes = (0..count).map(|_| RwLock::default()).collect();
        Self { directory, addrs, peers, processes, listed: count.into(), network }
    }

    pub(crate) fn wait_until_ready(&self) {
        until("all listed members are ready", || {
            (0..self.listed.load(Ordering::SeqCst)).all(|number| self.is_ready(number)).then_some(())
        });
    }

    pub(crate) fn start_one(&self, number: usize) {
        let list: Vec<String> =
            self.peers[..self.listed.load(Ordering::SeqCst)].iter().map(SocketAddr::to_string).collect();
        let addr = self.addrs[number];
        let mut command = crate::support::command();
        command.current_dir(&self.directory).args(["--data-dir", &number.to_string(), "--addr", &addr.to_string()]);
        command.args(["--admin-addr", &format!("{}:0", addr.ip())]);
        // Compacts early, so that a copy of the store is not much larger than its values.
        command.args(["--compaction-dead-percent", "12"]);
        if !list.is_empty() {
            command.args(["--replication-members", &list.join(","), "--replication-secret-file", "secret"]);
            command.args(["--replication-self", &self.peers[number].to_string()]);
        }
        let process = match &self.network {
            Some(network) => {
                command.arg("--allow-unauthenticated");
                network.inside(number, || Process::spawn(&mut command))
            }
            None => Process::spawn(&mut command),
        };
        *self.processes[number].write().unwrap() = Some(process);
    }

    pub(crate) fn is_ready(&self, number: usize) -> bool {
        let process = self.processes[number].read().unwrap();
        process.as_ref().unwrap().admin("/readyz").0 == 200
    }

    pub(crate) fn status(&self, number: usize) -> Value {
        let process = self.processes[number].read().unwrap();
        let status: Value = serde_json::from_str(&process.as_ref().unwrap().admin("/status").1).unwrap();
        status["replication"].clone()
    }

    /// Whether a member refuses data because its disk is full.
    pub(crate) fn is_out_of_space(&self, number: usize) -> bool {
        let process = self.processes[number].read().unwrap();
        process.as_ref().unwrap().metric("kvs_engine_read_only") > 0.0
    }

    /// Waits for a leader and returns its number. A partitioned former leader may still report itself as leader, so
    /// this function picks the leader with the highest term.
    pub(crate) fn leader(&self) -> usize {
        until("a leader is elected", || {
            let leaders = (0..MEMBERS).map(|number| (self.status(number), number));
            let leaders = leaders.filter(|(status, _)| status["role"] == "leader");
            leaders.max_by_key(|(status, _)| status["term"].as_u64()).map(|(_, number)| number)
        })
    }

    /// Waits until each member is at most `LAG` entries behind the leader.
    pub(crate) fn catch_up(&self) {
        until("all members catch up", || {
            let status = self.status(self.leader());
            let mut missing = status["members"].as_array()?.iter().map(|member| member["missingEntries"].as_u64());
            missing.all(|missing| missing.is_some_and(|missing| missing <= LAG)).then_some(())
        });
    }

    /// Removes a member's process from the group. Dropping the result kills the process.
    pub(crate) fn take(&self, number: usize) -> Process {
        self.processes[number].write().unwrap().take().unwrap()
    }
}
