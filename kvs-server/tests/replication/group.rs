//! `Members`: a group of replicating servers, usually three. Each server is a child process with a data directory under
//! one temporary directory. It listens on fixed ports, at a loopback address of its group or in a `Network`.
//!
//! `KVS_SERVER=PATH` runs the tests with another build of the server, for example to see a test fail without its fix.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::RwLock;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::time::Duration;

use kvs_testing::{Group, Timers, take_permit};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::replication::native;
use crate::replication::network::Network;
use crate::support::{Process, output, try_http_get, until};

pub(crate) const MEMBERS: usize = 3;
/// A member counts as caught up if it lags by at most this many entries. The lag is rarely zero, because clients keep
/// writing.
const LAG: u64 = 100;
const POLL_PAUSE: Duration = Duration::from_millis(100);
/// How many lines of each member's log a failed test prints.
const LOG_LINES: usize = 30;

/// A loopback address that no other test uses, so that the ports of a stopped member stay free.
pub(crate) fn own_address() -> Ipv4Addr {
    static LAST: AtomicU8 = AtomicU8::new(2);
    let [.., high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, high, low, LAST.fetch_add(1, Ordering::Relaxed))
}

/// Like `until`, with a longer pause between the attempts, because requests to admin ports take much CPU time.
pub(crate) fn poll<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    until(what, || {
        look().or_else(|| {
            std::thread::sleep(POLL_PAUSE);
            None
        })
    })
}

/// The server under test.
pub(crate) fn server_program() -> PathBuf {
    std::env::var_os("KVS_SERVER").map_or_else(|| env!("CARGO_BIN_EXE_kvs-server").into(), PathBuf::from)
}

/// A released version of the server, which `tests/bin/previous server` builds.
pub(crate) fn previous_program() -> PathBuf {
    std::env::var_os("KVS_SERVER_PREVIOUS").expect("KVS_SERVER_PREVIOUS is set; see tests/fixtures/previous").into()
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
    /// The simulated network. With `None`, the members use loopback addresses.
    pub(crate) network: Option<Network>,
    /// The program that a starting member runs.
    pub(crate) program: PathBuf,
    /// Additional arguments of a starting member.
    pub(crate) arguments: Vec<&'static str>,
    /// The timers of a starting member, unless `arguments` sets a round trip.
    pub(crate) timers: Timers,
}

impl Members {
    /// Starts three members with patient timers.
    pub(crate) fn start() -> Self {
        let members = Self::new(tempfile::tempdir().unwrap(), None, MEMBERS);
        members.start_all();
        members
    }

    /// Starts three members for a test of timing, or for a test with many failovers.
    pub(crate) fn start_with_production_timers() -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), None)
    }

    /// Starts three members on prepared disks or in a network, with production's timers.
    pub(crate) fn start_in(directory: TempDir, network: Option<Network>) -> Self {
        let mut members = Self::new(directory, network, MEMBERS);
        members.timers = Timers::Production;
        members.start_all();
        members
    }

    /// Chooses addresses for `count` servers without starting them. Several servers first wait for a permit.
    pub(crate) fn new(directory: TempDir, network: Option<Network>, count: usize) -> Self {
        if count > 1 {
            take_permit();
        }

        // Faults of a network test the timers.
        let timers = if network.is_some() { Timers::Production } else { Timers::Patient };

        let loopback = own_address();
        let address = |number: usize, first_port: u16| {
            let host = if network.is_some() { Network::address(number) } else { loopback };
            SocketAddr::from((host, first_port + u16::try_from(number).unwrap()))
        };
        let [addrs, peers] = [14_000, 15_000].map(|port| (0..count).map(|number| address(number, port)).collect());
        std::fs::write(directory.path().join("secret"), "a secret of the members of a test").unwrap();
        let processes = (0..count).map(|_| RwLock::default()).collect();
        let (program, arguments) = (server_program(), Vec::new());
        Self { directory, addrs, peers, processes, listed: count.into(), network, program, arguments, timers }
    }

    pub(crate) fn wait_until_ready(&self) {
        poll("all listed members are ready", || {
            (0..self.listed.load(Ordering::SeqCst)).all(|number| self.is_ready(number)).then_some(())
        });
    }

    /// Starts all members, and waits until they are ready.
    pub(crate) fn start_all(&self) {
        (0..self.processes.len()).for_each(|number| self.start_one(number));
        self.wait_until_ready();
    }

    pub(crate) fn start_one(&self, number: usize) {
        let mut command = self.command(number);
        let process = match &self.network {
            Some(network) => network.inside(number, || Process::spawn(&mut command)),
            None => Process::spawn(&mut command),
        };
        *self.processes[number].write().unwrap() = Some(process);
    }

    /// The command that starts a member.
    pub(crate) fn command(&self, number: usize) -> Command {
        let list: Vec<String> = (0..self.listed.load(Ordering::SeqCst)).map(|number| self.name(number)).collect();
        let addr = self.addrs[number];
        let mut command = Command::new(&self.program);
        command.env_clear().env("LD_PRELOAD", native::fault_library()).env("DISK_FAULT", self.fault_file(number));
        command.stdin(Stdio::null()).current_dir(&self.directory).args(&self.arguments);
        command.args(["--data-dir", &number.to_string(), "--addr", &addr.to_string()]);
        command.args(["--admin-addr", &format!("{}:0", addr.ip())]);
        // Compacts early, so that a copy of the store is not much larger than its values.
        command.args(["--compaction-dead-percent", "12"]);
        if !list.is_empty() {
            let has_round_trip = self.arguments.iter().any(|it| it.starts_with("--replication-round-trip-ms"));
            let group = Group::at(list).with_timers(if has_round_trip { Timers::Production } else { self.timers });
            command.args(group.flags_at(&self.name(number))).args(["--replication-secret-file", "secret"]);
        }
        if self.network.is_some() {
            command.arg("--allow-unauthenticated");
        }
        command
    }

    /// A member's entry in the list of members. In a `Network`, it has a host name, which the fault library resolves.
    pub(crate) fn name(&self, number: usize) -> String {
        let peer = self.peers[number];
        match self.network {
            Some(_) => format!("{}.test:{}", peer.ip().to_string().replace('.', "-"), peer.port()),
            None => peer.to_string(),
        }
    }

    /// The data directory of a member.
    pub(crate) fn data(&self, number: usize) -> PathBuf {
        self.directory.path().join(number.to_string())
    }

    /// The file that tells the fault library which faults a member has.
    pub(crate) fn fault_file(&self, number: usize) -> PathBuf {
        self.directory.path().join(format!("{number}.fault"))
    }

    /// Calls `act` with the process of a running member.
    pub(crate) fn with<T>(&self, number: usize, act: impl FnOnce(&Process) -> T) -> T {
        act(self.processes[number].read().unwrap().as_ref().unwrap())
    }

    /// The numbers of the members that have a process.
    fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.processes.len()).filter(|number| self.processes[*number].read().unwrap().is_some())
    }

    /// Sends a GET to a member's admin port. If the member has exited, fails the test with the member's log.
    pub(crate) fn admin(&self, number: usize, path: &str) -> (u16, String) {
        self.with(number, |process| {
            let response = try_http_get(process.admin_addr.unwrap(), path);
            response.unwrap_or_else(|error| panic!("member {number} has exited ({error}): {}", process.log()))
        })
    }

    pub(crate) fn is_ready(&self, number: usize) -> bool {
        self.admin(number, "/readyz").0 == 200
    }

    pub(crate) fn status(&self, number: usize) -> Value {
        serde_json::from_str::<Value>(&self.admin(number, "/status").1).unwrap()["replication"].clone()
    }

    /// The warnings in the status of a member, as one text.
    pub(crate) fn warnings(&self, number: usize) -> String {
        self.status(number)["warnings"].to_string()
    }

    /// Runs a command of the server on a member's data directory. Returns the exit code and all output.
    pub(crate) fn run_on_data(&self, number: usize, arguments: &[&str]) -> (Option<i32>, String) {
        let mut command = kvs_testing::clean_command(&self.program);
        let (code, out, errors) =
            output(command.current_dir(&self.directory).args(arguments).arg("--data-dir").arg(self.data(number)));
        (code, out + &errors)
    }

    /// Waits until a member exits for this cause, and starts it again, as a service manager would.
    pub(crate) fn restart_after_exit(&self, number: usize, cause: &str) {
        let (status, log) = self.take(number).wait();
        assert!(status.code() == Some(74) && log.contains(cause), "{status}: {log}");
        self.start_one(number);
    }

    /// The highest term of the running members. It grows with each election.
    pub(crate) fn term(&self) -> u64 {
        self.running().filter_map(|number| self.status(number)["term"].as_u64()).max().unwrap()
    }

    /// Whether a member refuses data because its disk is full.
    pub(crate) fn is_out_of_space(&self, number: usize) -> bool {
        self.with(number, |process| process.metric("kvs_engine_read_only")) > 0.0
    }

    /// Waits for a leader and returns its number. A partitioned former leader may still report itself as leader, so
    /// this function picks the leader with the highest term.
    pub(crate) fn leader(&self) -> usize {
        poll("a leader is elected", || {
            let leaders = self.running().map(|number| (self.status(number), number));
            let leaders = leaders.filter(|(status, _)| status["role"] == "leader");
            leaders.max_by_key(|(status, _)| status["term"].as_u64()).map(|(_, number)| number)
        })
    }

    /// Waits until each member is at most `LAG` entries behind the leader.
    pub(crate) fn catch_up(&self) {
        poll("all members catch up", || {
            let status = self.status(self.leader());
            let mut missing = status["members"].as_array()?.iter().map(|member| member["missingEntries"].as_u64());
            missing.all(|missing| missing.is_some_and(|missing| missing <= LAG)).then_some(())
        });
    }

    /// Waits until each running member is ready, votes, and has the entries that the leader has now.
    pub(crate) fn wait_until_whole(&self) {
        let last_index = |number| self.status(number)["lastEntry"][1].as_u64();
        let wanted = last_index(self.leader());
        poll("all running members are ready, vote and have caught up", || {
            let status = self.status(self.leader());
            let listed = status["members"].as_array()?;
            let votes = |number| listed.iter().any(|one| one["address"] == self.name(number) && one["votes"] == true);
            let is_whole = |number| {
                let is_voter = votes(number) && self.status(number)["role"] != "learner";
                is_voter && self.is_ready(number) && last_index(number) >= wanted
            };
            (listed.len() == self.listed.load(Ordering::SeqCst) && self.running().all(is_whole)).then_some(())
        });
    }

    /// Waits until each member has a response from all others.
    pub(crate) fn wait_until_connected(&self) {
        self.wait_until_whole();
        let others = self.running().count() - 1;
        let is_connected = |number| self.status(number)["peers"].as_array().is_some_and(|peers| peers.len() == others);
        poll("each member reaches the others", || self.running().all(is_connected).then_some(()));
    }

    /// The numbers of the leader and of the two followers, in this order.
    pub(crate) fn by_role(&self) -> [usize; MEMBERS] {
        let leader = self.leader();
        [0, 1, 2].map(|distance| (leader + distance) % MEMBERS)
    }

    /// Repeats a measurement until no election has disturbed it.
    pub(crate) fn without_election<T>(&self, mut measure: impl FnMut() -> T) -> T {
        until("a measurement ends without an election", || {
            let term = self.term();
            let result = measure();
            (self.term() == term).then_some(result)
        })
    }

    /// Calls `act` while a member is frozen by SIGSTOP. `act` must not ask for the status of that member.
    pub(crate) fn while_frozen<T>(&self, number: usize, act: impl FnOnce() -> T) -> T {
        self.with(number, |process| {
            process.signal(Signal::STOP);
            until("all threads of the member are stopped", || is_stopped(process.pid()).then_some(()));
            let result = act();
            process.signal(Signal::CONT);
            result
        })
    }

    /// Copies the data directory of a running member, like a snapshot of its volume.
    pub(crate) fn copy_disk(&self, number: usize) -> TempDir {
        let copy = tempfile::tempdir_in(&self.directory).unwrap();
        let copied = self
            .while_frozen(number, || Command::new("cp").arg("-aT").arg(self.data(number)).arg(copy.path()).status());
        assert!(copied.unwrap().success());
        // A snapshot keeps the times of birth, so a member can't tell it from its disk.
        std::fs::remove_file(copy.path().join("raft/BIRTH")).unwrap();
        copy
    }

    /// Replaces the data directory of a member that is not running.
    pub(crate) fn replace_disk(&self, number: usize, disk: TempDir) {
        std::fs::remove_dir_all(self.data(number)).unwrap();
        std::fs::rename(disk.keep(), self.data(number)).unwrap();
    }

    /// Removes a member's process from the group. Dropping the result kills the process.
    pub(crate) fn take(&self, number: usize) -> Process {
        self.processes[number].write().unwrap().take().unwrap()
    }
}

impl Drop for Members {
    /// Prints the end of each member's log if the test has failed.
    fn drop(&mut self) {
        for number in self.running().filter(|_| std::thread::panicking()) {
            let log = self.with(number, Process::log);
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("member {number}:\n{}", lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"));
        }
    }
}

/// Whether SIGSTOP has stopped all threads of a process.
fn is_stopped(pid: u32) -> bool {
    std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().all(|thread| {
        let status = std::fs::read_to_string(thread.unwrap().path().join("status"));
        status.is_ok_and(|status| status.contains("T (stopped)"))
    })
}
