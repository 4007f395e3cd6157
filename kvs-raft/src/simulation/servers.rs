//! Starts, stops and damages the members of a simulation, on five machines with one member each. The first `listed`
//! machines form the group. The stores and logs are real files in a temporary directory.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::{
    Clock, Completion, Error, KvStore, KvsEngine as _, Operation, Options, Outcome, Program, Result, Scan, Work,
};
use openraft::async_runtime::watch::WatchReceiver as _;
use tempfile::TempDir;
use tokio::sync::Notify;

use super::bank::Script;
use super::sender::Sender;
use crate::base::platform::{self, Process, random};
use crate::base::tasks::{sleep, spawn, timeout};
use crate::base::timing::{DEFAULT_ROUND_TRIP, Timing};
use crate::group::health::not_ready;
use crate::member::{Group, Member};
use crate::node::{Leader, Node};
use crate::ownership::ShardSettings;
use crate::requests::pending::Origin;
use crate::run::run;
use crate::storage::local_state::DIRECTORY;

pub(super) const MACHINES: usize = 5;
/// How long to wait for the members to recover from the faults, in virtual time.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long a client waits for a result, unless a test changes it.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(6);

/// A running member.
#[derive(Clone)]
struct Server {
    process: Arc<Process>,
    node: Arc<Node>,
    /// The directory of the member's store when the server started.
    first_store: Option<String>,
    stopped: Arc<Notify>,
    /// The requests that the server has not read yet, in the order of their arrival.
    unread: Arc<Mutex<VecDeque<(Work, Completion)>>>,
}

pub(super) struct Servers {
    directory: TempDir,
    /// The number of machines in the member list that a newly started server is configured with.
    pub(super) listed: Cell<usize>,
    /// The setting `roundTripMs` of a newly started server.
    pub(super) round_trip: Cell<Duration>,
    pub(super) client_timeout: Cell<Duration>,
    /// The clock of each machine, in milliseconds. Time does not pass by itself, so a clock shows only its jumps.
    pub(super) times: [Arc<AtomicU64>; MACHINES],
    /// The settings of a newly started server. The number of the shard selects five machines of their own.
    pub(super) shard: RefCell<ShardSettings>,
    running: RefCell<[Option<Server>; MACHINES]>,
}

pub(super) fn address(machine: usize) -> String {
    format!("machine-{machine}")
}

impl Servers {
    pub(super) fn new(listed: usize) -> Self {
        // Uses tmpfs, because the simulation decides which writes survive a power loss.
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let (listed, round_trip) = (Cell::new(listed), Cell::new(DEFAULT_ROUND_TRIP));
        let client_timeout = Cell::new(CLIENT_TIMEOUT);
        Self {
            directory,
            listed,
            round_trip,
            client_timeout,
            times: Default::default(),
            shard: RefCell::default(),
            running: RefCell::default(),
        }
    }

    pub(super) fn address(&self, machine: usize) -> String {
        address(self.shard.borrow().number as usize * MACHINES + machine)
    }

    pub(super) fn data(&self, machine: usize) -> PathBuf {
        self.directory.path().join(address(machine))
    }

    fn server(&self, machine: usize) -> Option<Server> {
        self.running.borrow()[machine].clone()
    }

    pub(super) fn node(&self, machine: usize) -> Option<Arc<Node>> {
        Some(self.server(machine)?.node)
    }

    pub(super) fn list(&self) -> Vec<String> {
        (0..self.listed.get()).map(|machine| self.address(machine)).collect()
    }

    /// Starts the server on `machine`, or resumes the server if it is paused.
    pub(super) async fn start(&self, machine: usize) {
        self.try_start(machine).await.unwrap();
    }

    pub(super) async fn try_start(&self, machine: usize) -> Result<()> {
        if let Some(server) = self.server(machine) {
            server.process.resume();
            return Ok(());
        }
        let process = Process::new(self.address(machine), self.data(machine).with_extension("synced"));
        let group = Group {
            members: self.list(),
            own: self.address(machine),
            secrets: Vec::new(),
            checks_clients: false,
            reset_steps: Vec::new(),
        };
        let (time, timing) = (Arc::clone(&self.times[machine]), Timing { round_trip: self.round_trip.get() });
        let clock = Clock::new(move || time.load(Ordering::Relaxed));
        let options =
            Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, clock, ..Options::default() };
        let shard = self.shard.borrow().clone();
        let started = process.run(async {
            let Member { frontend, own, network, listener } =
                Member::open(&self.data(machine), &options, group, timing, None, shard).await?;
            platform::sync_store(&frontend.store.get()).unwrap();
            process.synced_sequence.store(frontend.log.last_sequence(), Ordering::Relaxed);
            let node = Node::start(frontend, own, network).await.unwrap();
            let (first_store, stopped) = (node.local().metadata().store, Arc::new(Notify::new()));
            let server = Server { process: Arc::clone(&process), node, first_store, stopped, unread: Arc::default() };
            let Server { node, stopped, .. } = server.clone();
            drop(spawn(async move {
                run(node, listener, Arc::new(super::bank::Scripts)).await;
                stopped.notify_one();
            }));
            Ok(server)
        });
        let server = started.await.transpose().inspect_err(|_| process.kill())?;
        self.running.borrow_mut()[machine] = server;
        Ok(())
    }

    pub(super) fn pause(&self, machine: usize) {
        self.server(machine).inspect(|server| server.process.pause());
    }

    pub(super) fn block_raft_thread(&self, machine: usize) {
        self.server(machine).inspect(|server| server.process.block_raft_thread());
    }

    /// Stops a server as SIGTERM does.
    pub(super) async fn stop(&self, machine: usize) {
        let Some(server) = self.server(machine) else { return };
        server.process.resume();
        server.node.frontend.stop.notify_one();
        timeout(TIMEOUT, server.stopped.notified()).await.expect("the server must stop in time");
        self.kill(machine).await;
    }

    /// Kills a server. All data that the server has written survives, even without an fsync.
    pub(super) async fn kill(&self, machine: usize) {
        self.kill_with(machine, |_| ()).await;
    }

    /// Simulates a power loss. Kills a server, and discards some or all writes that its log and its store have not
    /// fsynced.
    pub(super) async fn cut_power(&self, machine: usize) {
        let drop_unsynced_entries = |server: &Server| {
            let log = &server.node.frontend.log;
            let kept = server.process.synced_sequence.load(Ordering::Relaxed).max(log.first_sequence() - 1);
            log.truncate_after((kept + random() % 2).min(log.last_sequence())).unwrap();
        };
        let Some(server) = self.kill_with(machine, drop_unsynced_entries).await else { return };
        let store = server.node.local().metadata().store;
        if store != server.first_store || random().is_multiple_of(3) {
            return;
        }
        let directory = store.map_or_else(|| self.data(machine), |name| self.data(machine).join(DIRECTORY).join(name));
        KvStore::remove_from(&directory).unwrap();
        for file in fs::read_dir(&server.process.synced_store).unwrap().map(std::io::Result::unwrap) {
            fs::copy(file.path(), directory.join(file.file_name())).unwrap();
        }
    }

    pub(super) async fn lose_disk(&self, machine: usize) {
        self.kill(machine).await;
        fs::remove_dir_all(self.data(machine)).unwrap();
    }

    /// Kills a server, and copies its disk, as a snapshot of its volume does.
    pub(super) async fn copy_disk(&self, machine: usize) -> TempDir {
        let copy = self.copy_files(machine).await;
        // A snapshot keeps the times of birth, so a member can't tell it from its disk.
        fs::remove_file(copy.path().join(DIRECTORY).join("BIRTH")).unwrap();
        copy
    }

    /// Kills a server, and copies its files, as `tar` does.
    pub(super) async fn copy_files(&self, machine: usize) -> TempDir {
        self.kill(machine).await;
        let copy = tempfile::tempdir_in(&self.directory).unwrap();
        copy_directory(&self.data(machine), copy.path());
        copy
    }

    /// Kills a server, and replaces its disk by a copy.
    pub(super) async fn replace_disk(&self, machine: usize, copy: &TempDir) {
        self.lose_disk(machine).await;
        copy_directory(copy.path(), &self.data(machine));
    }

    /// Returns the fatal error of a server, if it has one, and ends that server.
    pub(super) async fn exit_if_failed(&self, machine: usize) -> Option<Error> {
        let failure = self.server(machine)?.node.local().failure().cloned()?;
        self.end(machine, |_| ()).await;
        Some(failure)
    }

    /// Kills a server and marks its data as damaged.
    pub(super) async fn damage(&self, machine: usize) {
        self.kill_with(machine, |server| server.node.local().request_rebuild()).await;
    }

    async fn kill_with(&self, machine: usize, before_closing: impl FnOnce(&Server)) -> Option<Server> {
        assert_eq!(self.server(machine)?.node.local().failure(), None, "machine {machine}");
        self.end(machine, before_closing).await
    }

    async fn end(&self, machine: usize, before_closing: impl FnOnce(&Server)) -> Option<Server> {
        let server = self.running.borrow_mut()[machine].take()?;
        server.process.kill();
        // Yield, so that the runtime can drop the aborted tasks.
        sleep(Duration::from_micros(1)).await;
        before_closing(&server);
        server.node.frontend.store.get().close().and(server.node.frontend.log.close()).unwrap();
        Some(server)
    }

    /// Removes all applied entries from the log of a member, so that lagging members need a snapshot.
    pub(super) fn compact_log(&self, machine: usize) {
        let Some(Server { process, node, .. }) = self.server(machine) else { return };
        drop(spawn(process.run(async move {
            node.raft.trigger().snapshot().await.ok()?;
            sleep(Duration::from_millis(20)).await;
            node.raft.trigger().purge_log(u64::MAX).await.ok()
        })));
    }

    /// Submits an operation at once, like a client that pipelines. The result is `None` if the server exits or hangs
    /// during the operation.
    pub(super) fn execute(
        &self,
        machine: usize,
        operation: Operation,
    ) -> impl Future<Output = Option<Result<Outcome>>> + use<> {
        self.submit(machine, Work::Operation(operation))
    }

    /// Like [`execute`](Self::execute), for a program.
    pub(super) fn run(&self, machine: usize, script: Script) -> impl Future<Output = Option<Result<Outcome>>> + use<> {
        self.submit(machine, Work::Program(Box::new(script) as Box<dyn Program>))
    }

    pub(super) fn submit(&self, machine: usize, work: Work) -> impl Future<Output = Option<Result<Outcome>>> + use<> {
        self.submit_from(&Sender::Member, machine, work)
    }

    pub(super) fn submit_from(
        &self,
        sender: &Sender,
        machine: usize,
        work: Work,
    ) -> impl Future<Output = Option<Result<Outcome>>> + use<> {
        let client_timeout = self.client_timeout.get();
        let may_be_passed = !matches!(sender, Sender::Pipeline(_));
        let result_task = self.server(machine).map(|Server { process, node, unread, .. }| {
            let (completion, result) = sender.completion();
            unread.lock().unwrap().push_back((work, completion));
            spawn(process.run(async move {
                // When a pause ends, a new task may run before the suspended ones. So each reads the oldest request.
                let (work, completion) = unread.lock().unwrap().pop_front()?;
                // As on a connection, a read with further requests close behind it joins their round.
                let is_last = unread.lock().unwrap().is_empty();
                let is_confirmed =
                    work.is_read_only() && is_last && may_be_passed && node.frontend.is_confirmed().await;
                node.frontend.enqueue(work, Origin::Local, completion, is_confirmed);
                node.frontend.queue.wake();
                result.await.ok()
            }))
        });
        async move {
            let Some(result_task) = result_task else { return Some(Err(Error::Closed)) };
            timeout(client_timeout, result_task).await.ok()?.ok()??
        }
    }

    /// The machine of the leader with the highest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let leaders = (0..MACHINES).filter_map(|machine| {
            let node = self.server(machine)?.node;
            Some((
                node.frontend.leadership.leader_term().filter(|_| matches!(node.leader(), Leader::Local { .. }))?,
                machine,
            ))
        });
        leaders.max().map(|(_, machine)| machine)
    }

    pub(super) fn are_ready(&self) -> bool {
        self.listed_nodes().all(|node| not_ready(&node).is_none())
    }

    /// Starts all servers with the current member list, and waits until the listed members are the voters.
    pub(super) async fn wait_until_stable(&self) {
        for machine in 0..MACHINES {
            if self.server(machine).is_some_and(|server| server.node.own.members != self.list()) {
                self.stop(machine).await;
            }
            self.start(machine).await;
        }
        self.wait_until("the listed members are the voters", || {
            let mut wanted: Vec<u64> = self.listed_nodes().map(|node| *node.raft.node_id()).collect();
            wanted.sort_unstable();
            let has_applied = |node: Arc<Node>| {
                let metrics = node.raft.metrics().borrow_watched().clone();
                let members = &metrics.membership_config;
                *members.log_id() <= metrics.last_applied
                    && members.membership().get_joint_config().len() == 1
                    && members.membership().non_write_voter_ids().next().is_none()
                    && members.membership().voter_ids().eq(wanted.iter().copied())
            };
            self.leader().is_some() && self.listed_nodes().all(has_applied)
        })
        .await;
    }

    /// Checks that all listed members have the same keys and values.
    pub(super) async fn compare_stores(&self) {
        self.wait_until("all members have applied the same entries", || {
            let indexes: Vec<u64> = self.listed_nodes().map(|node| node.frontend.leadership.applied_index()).collect();
            indexes.iter().all(|index| *index == indexes[0])
        })
        .await;
        let content = |node: Arc<Node>| {
            let page = node.frontend.store.get().scan(&Scan { max_keys: 10_000, ..Scan::default() }).unwrap();
            assert!(page.next.is_none());
            let mut entries: Vec<_> = page.entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
            entries.sort();
            entries
        };
        let stores: Vec<_> = self.listed_nodes().map(content).collect();
        assert!(stores.iter().all(|store| *store == stores[0]), "the stores differ");
    }

    fn listed_nodes(&self) -> impl Iterator<Item = Arc<Node>> {
        (0..self.listed.get()).map(|machine| self.server(machine).unwrap().node)
    }

    pub(super) async fn wait_until(&self, what: &str, is_done: impl Fn() -> bool) {
        for _ in 0..TIMEOUT.as_millis() / 50 {
            if is_done() {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
        let states = (0..MACHINES).filter_map(|machine| self.server(machine));
        let states: Vec<_> = states.map(|server| server.node.raft.metrics().borrow_watched().to_string()).collect();
        panic!("timed out with {} listed members: {what}\n{}", self.listed.get(), states.join("\n"));
    }
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(std::io::Result::unwrap) {
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}
