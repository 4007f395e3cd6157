//! Defines `Store`, three simulated groups that are the shards of one store, and a client that follows redirections.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kvs_engine::database::is_internal;
use kvs_engine::moving::is_mark;
use kvs_engine::{Error, KvStore, KvsEngine as _, Outcome, Result, Scan, Work};
use kvs_protocol::shards::{Shard, Status};
use openraft::Instant as _;
use tempfile::TempDir;

use crate::base::keys::RESERVED_PREFIX;
use crate::base::platform;
use crate::base::tasks::Instant;
use crate::node::Node;
use crate::ownership::Wanted;
use crate::ownership::fence::slot_of_stored;
use crate::ownership::record::Record;
use crate::simulation::bank::Script;
use crate::simulation::chance::random_below;
use crate::simulation::servers::Servers;

pub(super) const MEMBERS: usize = 3;
/// Cluster clients give up after about this many redirections.
const MAX_REDIRECTIONS: usize = 5;

pub(super) struct Store {
    pub(super) shards: [Servers; 3],
    /// The requests that have had no result, and the time of the slowest request.
    pub(super) failures: Cell<u64>,
    pub(super) longest_request: Cell<Duration>,
}

impl Store {
    /// Starts three groups. Shard 0 has all slots.
    pub(super) async fn start() -> Self {
        let shards = [0, 1, 2].map(|number| {
            let servers = Servers::new(MEMBERS);
            servers.shard.borrow_mut().number = number;
            servers
        });
        let store = Self { shards, failures: Cell::new(0), longest_request: Cell::default() };
        store.want(1);
        store.start_all().await;
        store
    }

    /// Starts the members that don't run, and waits until all are ready.
    pub(super) async fn start_all(&self) {
        join_all(self.shards.iter().map(start)).await;
    }

    pub(super) async fn kill_all(&self) {
        join_all(self.shards.iter().flat_map(|servers| (0..MEMBERS).map(|machine| servers.kill(machine)))).await;
    }

    /// Sets the number of shards, as a reload of the settings does.
    pub(super) fn want(&self, count: u32) {
        let shard = |(number, servers): (u32, &Servers)| Shard {
            number,
            address: format!("shard-{number}:4000"),
            members: servers.list(),
            ..Shard::default()
        };
        let wanted = Some(Wanted { count, shards: (0..).zip(&self.shards).map(shard).collect() });
        self.shards[0].shard.borrow_mut().wanted.clone_from(&wanted);
        let nodes = (0..MEMBERS).filter_map(|machine| self.shards[0].node(machine));
        nodes.for_each(|node| node.frontend.store.want_shards(wanted.clone()));
    }

    /// Sets the number of shards, and waits until the store has it.
    pub(super) async fn settle(&self, count: u32) {
        self.want(count);
        self.shards[0].wait_until("the slots have moved", || self.is_settled(count)).await;
        self.check_placement();
    }

    fn leader(&self, shard: usize) -> Option<Arc<Node>> {
        self.shards[shard].node(self.shards[shard].leader()?)
    }

    /// The record on the leader of a shard.
    pub(super) fn record(&self, shard: usize) -> Option<Record> {
        Some(self.leader(shard)?.frontend.store.ownership.applied()?.record.clone())
    }

    pub(super) fn status(&self, shard: usize) -> Status {
        self.leader(shard).map(|node| node.frontend.store.ownership.subscribe().borrow().clone()).unwrap_or_default()
    }

    pub(super) fn is_settled(&self, count: u32) -> bool {
        (0..3).map(|shard| self.status(shard)).all(|Status { map, step, .. }| {
            step.is_none() && map.is_some_and(|map| map.is_settled && map.count == count && map.problem.is_none())
        })
    }

    /// Drops the packets between these members and all others.
    pub(super) fn cut_off(&self, addresses: &[String]) {
        let others = || self.shards.iter().flat_map(Servers::list).filter(|other| !addresses.contains(other));
        let routes = addresses.iter().flat_map(|one| others().map(move |other| (one.clone(), other)));
        platform::cut(routes.flat_map(|(one, other)| [(one.clone(), other.clone()), (other, one)]).collect());
    }

    /// Sends a request to a random shard, and follows its redirections. A request that no shard serves is `NoLeader`.
    pub(super) async fn execute(&self, work: impl Fn() -> Work) -> Option<Result<Outcome>> {
        let (mut shard, began, mut result) = (self.any_shard_with_a_map(), Instant::now(), Some(Err(Error::NoLeader)));
        for _ in 0..MAX_REDIRECTIONS {
            match self.shards[shard].submit(random_below(MEMBERS), work()).await {
                Some(Err(Error::Moved { address, .. })) => {
                    shard = address.rsplit(['-', ':']).nth(1).unwrap().parse().unwrap();
                    continue;
                }
                Some(Err(Error::ClusterDown { .. } | Error::SlotArriving)) => {}
                other => result = other,
            }
            break;
        }
        self.failures.update(|count| count + u64::from(!matches!(result, Some(Ok(_) | Err(Error::KeyNotFound)))));
        self.longest_request.update(|longest| longest.max(began.elapsed()));
        result
    }

    fn any_shard_with_a_map(&self) -> usize {
        let has_record = |shard: &usize| {
            let mut nodes = (0..MEMBERS).filter_map(|machine| self.shards[*shard].node(machine));
            nodes.any(|node| node.frontend.store.ownership.applied().is_some())
        };
        Some(random_below(3)).filter(has_record).unwrap_or(0)
    }

    /// Sweeps the trash of each shard once. Returns whether there was any.
    pub(super) async fn sweep(&self) -> bool {
        let mut sweeps = Vec::new();
        for (shard, servers) in self.shards.iter().enumerate() {
            let (Some(machine), Some(node)) = (servers.leader(), self.leader(shard)) else { continue };
            // The list has marked records too, because a server's list may be older than their marks.
            let mut trash = keys(&node.frontend.store.get(), true);
            trash.retain(|key| key.starts_with(kvs_engine::database::TRASH));
            sweeps.extend(
                trash.into_iter().map(|key| servers.run(machine, Script::Sweep(String::from_utf8(key).unwrap()))),
            );
        }
        !join_all(sweeps).await.is_empty()
    }

    /// Checks that each shard of a settled store has its share of the slots, and no foreign key and no mark.
    pub(super) fn check_placement(&self) {
        for shard in 0..3 {
            let (store, record) = (self.leader(shard).unwrap().frontend.store.get(), self.record(shard).unwrap());
            assert_eq!(record.slots.len(), record.map.share(record.number));
            for key in [keys(&store, false), keys(&store, true)].concat() {
                let is_own = key.starts_with(RESERVED_PREFIX) || record.slots.contains(slot_of_stored(&key));
                assert!(
                    if is_internal(&key) { !is_mark(&key) } else { is_own },
                    "shard {shard} has {}",
                    key.escape_ascii()
                );
            }
        }
    }

    /// Checks that the members of each shard agree, and that no page is missing or leaked. Ends the servers.
    pub(super) async fn verify(&self) {
        while self.sweep().await {}
        for (shard, servers) in self.shards.iter().enumerate() {
            servers.compare_stores().await;
            self.back_up(shard);
        }
        self.kill_all().await;
    }

    /// Makes a backup of a shard's leader, and verifies it.
    pub(super) fn back_up(&self, shard: usize) -> TempDir {
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let store = self.leader(shard).unwrap().frontend.store.get();
        store.flush().and_then(|()| store.backup(directory.path(), &[])).unwrap();
        let report = kvs_engine::verify::verify(directory.path()).unwrap();
        assert!(report.findings.is_empty(), "shard {shard}: {report:?}");
        directory
    }

    /// Replaces all disks of a shard by empty ones, restores any backup, and starts the shard.
    pub(super) async fn restore(&self, shard: usize, backup: Option<&TempDir>) {
        let servers = &self.shards[shard];
        join_all((0..MEMBERS).map(|machine| servers.lose_disk(machine))).await;
        backup.map(|backup| kvs_engine::backup::restore(backup.path(), servers.data(0))).transpose().unwrap();
        start(servers).await;
    }
}

async fn start(servers: &Servers) {
    for machine in 0..MEMBERS {
        servers.start(machine).await;
    }
    servers.wait_until("the members are ready", || servers.are_ready() && servers.leader().is_some()).await;
}

/// The stored keys in ascending order, which does not depend on the store's random hashes.
fn keys(store: &KvStore, is_internal: bool) -> Vec<Vec<u8>> {
    let (mut keys, mut scan) = (Vec::new(), Scan { values: false, ..Scan::default() });
    loop {
        let (page, _) = store.scan_stored(&scan, is_internal).unwrap();
        keys.extend(page.entries.into_iter().map(|entry| entry.key));
        scan.after = page.next;
        if scan.after.is_none() {
            keys.sort();
            return keys;
        }
    }
}
