//! `Members` runs all members of a replicated store in one process. Each member has its own temporary directory and
//! listens on a loopback port.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvs_engine::{Clock, Error, KvStore, KvsEngine as _, Options, Result};
use kvs_raft::{Group, ReplicatedStore, Role};
use kvs_testing::{TIMEOUT, take_permit};
use tempfile::TempDir;

/// Returns a loopback IP address that no other test uses, so that no other test can take the port of a stopped member.
fn own_address() -> Ipv4Addr {
    static LAST: AtomicU8 = AtomicU8::new(2);
    let [.., high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, high, low, LAST.fetch_add(1, Ordering::Relaxed))
}

/// Members that reach each other through the loopback interface.
pub(crate) struct Members {
    pub(crate) directory: TempDir,
    /// The member list that a member gets when it is opened.
    pub(crate) addresses: Vec<String>,
    /// Whether the group already exists, so that members without data must not create an empty store.
    pub(crate) is_founded: bool,
    /// The time of each member's machine, in milliseconds.
    pub(crate) times: Vec<Arc<AtomicU64>>,
    /// The clock of each member's current process.
    pub(crate) clocks: Vec<Clock>,
    stores: Vec<Option<ReplicatedStore>>,
}

impl Members {
    pub(crate) fn start(count: usize) -> Self {
        let mut members = Self::new(count);
        (0..count).for_each(|number| members.open(number));
        members
    }

    pub(crate) fn new(count: usize) -> Self {
        if count > 1 {
            take_permit();
        }

        let host = own_address();
        let addresses = (0..count).map(|number| format!("{host}:{}", 15_000 + number)).collect();
        Self {
            directory: tempfile::tempdir().unwrap(),
            addresses,
            is_founded: false,
            times: (0..count).map(|_| Arc::default()).collect(),
            clocks: vec![Clock::default(); count],
            stores: vec![None; count],
        }
    }

    pub(crate) fn data(&self, number: usize) -> PathBuf {
        self.directory.path().join(number.to_string())
    }

    /// Creates three members. The first member starts with an unreplicated store, which the closure `data` fills.
    pub(crate) fn with_existing_store(data: impl FnOnce(&KvStore)) -> Self {
        let mut members = Self::new(3);
        let store = KvStore::open(members.data(0)).unwrap();
        data(&store);
        store.close().unwrap();
        (0..3).for_each(|number| members.open(number));
        members
    }

    pub(crate) fn open(&mut self, number: usize) {
        let own = self.addresses[number].clone();
        self.open_at(number, &own);
    }

    pub(crate) fn open_at(&mut self, number: usize, own: &str) {
        self.try_open_at(number, own).unwrap();
    }

    pub(crate) fn try_open_at(&mut self, number: usize, own: &str) -> Result<()> {
        let (members, secrets) = (self.addresses.clone(), vec![vec![7; 32]]);
        let reset_steps = Vec::from_iter(self.is_founded.then(|| "clear is_founded".to_owned()));
        let group = Group { members, own: own.to_owned(), secrets, checks_clients: false, reset_steps };
        let time = Arc::clone(&self.times[number]);
        self.clocks[number] = Clock::new(move || time.load(Ordering::SeqCst));
        let options = Options { clock: self.clocks[number].clone(), ..Options::default() };
        self.stores[number] = Some(ReplicatedStore::open(&self.data(number), options, group)?);
        Ok(())
    }

    /// The index of the running member that is the leader.
    pub(crate) fn leader(&self) -> usize {
        let leads =
            |store: &Option<ReplicatedStore>| store.as_ref().is_some_and(|store| store.status().role == Role::Leader);
        loop {
            wait_for("a member leads", || self.stores.iter().any(leads));
            if let Some(leader) = self.stores.iter().position(leads) {
                return leader;
            }
        }
    }

    /// Restarts the current leader until member `number` becomes the leader.
    pub(crate) fn make_leader(&mut self, number: usize) {
        for _ in 0..100 {
            self.wait_until_all_vote();
            if self.leader() == number {
                return;
            }
            // The member with the longest log wins the election. So make `other`, the rival of `number`, miss a write.
            let leader = self.leader();
            let other = (0..3).find(|other| ![leader, number].contains(other)).unwrap_or(leader);
            if other != leader && leader != number {
                self.stop(other);
                retry(|| self.store(number).set("newest", "value"));
                self.stop(leader);
                self.open(other);
                self.open(leader);
            }
        }
        panic!("member {number} did not become the leader");
    }

    /// Waits until all members are voters.
    pub(crate) fn wait_until_all_vote(&self) {
        wait_for("all members vote", || {
            let mut states = self.stores.iter().flatten().map(ReplicatedStore::status);
            states.all(|status| {
                let voters = status.members.iter().filter(|member| member.votes).count();
                status.role != Role::Learner && voters == self.addresses.len()
            })
        });
    }

    pub(crate) fn stop(&mut self, number: usize) {
        self.stores[number].take().unwrap().close().unwrap();
    }

    pub(crate) fn store(&self, number: usize) -> &ReplicatedStore {
        self.stores[number].as_ref().unwrap()
    }
}

impl Drop for Members {
    /// A member that is only dropped keeps running, and would take CPU time from all later tests.
    fn drop(&mut self) {
        for store in self.stores.iter().flatten() {
            // Some tests end with a failed member.
            let _ = store.close();
        }
    }
}

pub(crate) fn wait_for(what: &str, is_done: impl Fn() -> bool) {
    let begin = Instant::now();
    while !is_done() {
        assert!(begin.elapsed() < TIMEOUT, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Retries an operation while the members have no leader. On a busy machine, the leader can change at any time.
pub(crate) fn retry<T>(mut act: impl FnMut() -> Result<T>) -> T {
    let begin = Instant::now();
    loop {
        match act() {
            Err(Error::NoLeader | Error::OutcomeUnknown) if begin.elapsed() < TIMEOUT => {}
            result => return result.unwrap(),
        }
    }
}
