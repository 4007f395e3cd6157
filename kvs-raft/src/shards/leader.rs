//! Defines `Leader`, through which the tasks of a shard read the store, and write raw entries beside the rounds.
//!
//! Invariant: an entry keeps its locks until it is applied or discarded, even if its task is cancelled. So the next
//! change of the record, and the next round after a pause, start from the state that the log has.

use std::sync::Arc;

use kvs_engine::limits::MAX_PAGE_KEYS;
use kvs_engine::{Change, Completion, Cursor, Kind, KvStore, Operation, Scan, Work};
use kvs_protocol::shards::Shard;
use openraft::raft::ClientWriteResult;
use tokio::sync::{OwnedMutexGuard, oneshot};

use crate::base::keys::POSITION_KEY;
use crate::base::platform;
use crate::node::Node;
use crate::ownership::Ownership;
use crate::ownership::record::Record;
use crate::requests::pending::Origin;
use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Proposal};
use crate::storage::types::{Callback, Types};

/// The most keys in one page of a scan, and in one entry.
pub(super) const BATCH_KEYS: usize = if cfg!(test) { 16 } else { 1024 };
const _: () = assert!(BATCH_KEYS <= MAX_PAGE_KEYS);

const NOT_LEADER: &str = "this member is not the leader";

/// Why work has failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// A later attempt may succeed. The work may have taken effect.
    Interrupted(String),
    /// A leader has decided against the work.
    Rejected(String),
}

pub(super) type Result<T> = std::result::Result<T, Failure>;

/// No round runs while a clone exists.
#[derive(Clone)]
pub(super) struct Pause(#[expect(dead_code, reason = "it is held until it is dropped")] Arc<OwnedMutexGuard<()>>);

/// This member as the leader of one term.
#[derive(Clone)]
pub(super) struct Leader {
    pub(super) node: Arc<Node>,
    pub(super) term: u64,
}

/// The position of a scan through the stored keys.
pub(super) struct Pages {
    is_internal: bool,
    /// `None` after the last page.
    next: Option<Option<Cursor>>,
}

impl Failure {
    pub(super) fn not_leader() -> Self {
        Self::Interrupted(NOT_LEADER.to_owned())
    }

    pub(super) fn into_text(self) -> String {
        let (Self::Interrupted(text) | Self::Rejected(text)) = self;
        text
    }
}

impl Leader {
    /// `None` unless this member is the leader, may write, and has applied all entries of earlier terms.
    pub(super) fn of(node: &Arc<Node>) -> Option<Self> {
        node.frontend
            .leadership
            .leader_term()
            .filter(|_| !node.awaits_majority())
            .map(|term| Self { node: Arc::clone(node), term })
    }

    pub(super) fn ownership(&self) -> &Ownership {
        &self.node.frontend.store.ownership
    }

    /// Whether a user has given up the keys that this shard has lost.
    pub(super) fn is_forfeited(&self) -> bool {
        self.node.frontend.store.notes.is_forfeited()
    }

    /// Whether a user has said that this shard 0 replaces a former one.
    pub(super) fn has_consent(&self) -> bool {
        self.node.frontend.store.notes.adopts_shards(self.node.own.clock.now())
    }

    /// Whether `shards` gives the shard with this record another shard 0, which it obeys only with a user's consent.
    /// If the whole store has moved to another domain, the shard has other addresses too.
    pub(super) fn needs_consent(&self, record: &Record, shards: &[Shard]) -> bool {
        let has_moved = |number: u32| {
            let both = record.map.shard(number).zip(shards.iter().find(|shard| shard.number == number));
            both.is_some_and(|(old, new)| !old.members.iter().any(|member| new.members.contains(member)))
        };
        record.number > 0 && has_moved(0) && !(self.node.own.domain.is_some() && has_moved(record.number))
    }

    /// The record, if this group may act on it.
    pub(super) fn record(&self) -> Option<Record> {
        let applied = self.ownership().applied().filter(|applied| applied.is_confirmed)?;
        (applied.record.number == self.ownership().number).then(|| applied.record.clone())
    }

    /// Waits for the running round, and keeps further ones from running.
    pub(super) async fn pause(&self) -> Pause {
        Pause(Arc::new(Arc::clone(&self.ownership().turn).lock_owned().await))
    }

    /// Waits until a majority has confirmed that this member is still the leader.
    pub(super) async fn confirm(&self) -> Result<()> {
        let (sender, confirmed) = oneshot::channel();
        self.node.frontend.confirm_term(self.term, |result| drop(sender.send(result)));
        confirmed.await.ok().and_then(std::result::Result::ok).ok_or_else(Failure::not_leader)
    }

    /// Asks for an entry with the current time. A raw entry has the time of the entry before it, so the archive would
    /// date a move of an idle shard at its last request, and could restore none of the times since.
    pub(super) fn log_time(&self) {
        let (queue, read) = (&self.node.frontend.queue, Operation::Get { key: POSITION_KEY.to_vec() });
        queue.push(Work::Operation(read), Origin::Local, Completion::call(drop));
        queue.wake();
    }

    /// Writes a raw entry, and waits until it and all earlier entries are applied. Drops `held` only then.
    pub(super) async fn commit(&self, batch: Batch<Element>, held: impl Send + Sync + 'static) -> Result<()> {
        let (proposal, (sender, applied)) = (Proposal::new(batch), oneshot::channel());
        self.node.own.liveness.record_proposal(proposal.bytes());
        let callback = Callback(Box::new(move |result: ClientWriteResult<Types>| {
            drop(held);
            let _ = sender.send(result.is_ok());
        }));
        let proposed = self.node.raft.write(proposal).with_leader(self.term).responder(callback).await;
        if proposed.is_ok() && applied.await == Ok(true) { Ok(()) } else { Err(Failure::not_leader()) }
    }

    /// Stores or removes keys that no round accesses.
    pub(super) async fn write(&self, changes: Vec<Change>) -> Result<()> {
        if changes.is_empty() { Ok(()) } else { self.commit(Batch::raw(changes), ()).await }
    }

    /// Replaces the record. `decide` gets the current one, and may add keys to the entry. A record that stays the same
    /// needs no entry. Pass a `pause` if no round may run with the old record after the entry.
    pub(super) async fn replace(
        &self,
        pause: Option<Pause>,
        decide: impl FnOnce(Option<Record>, &mut Vec<Element>) -> Result<Record>,
    ) -> Result<()> {
        let writing = Arc::clone(&self.ownership().writing).lock_owned().await;
        let (before, mut batch) = (self.ownership().applied().map(|it| it.record.clone()), Batch::raw([]));
        match decide(before.clone(), &mut batch.operations) {
            Ok(record) if Some(&record) != before.as_ref() => {
                let (key, held) = record.to_change();
                batch.operations.push(Element::of(key, held));
                self.commit(batch, (writing, pause)).await
            }
            // Only the current leader may say that something has happened, or never will.
            decided => self.confirm().await.and(decided.map(drop)),
        }
    }

    /// Like [`replace`](Self::replace), for a record that exists.
    pub(super) async fn change(
        &self,
        pause: Option<Pause>,
        change: impl FnOnce(&mut Record) -> Result<()>,
    ) -> Result<()> {
        self.replace(pause, |record, _| {
            let mut record = record.ok_or_else(Failure::not_leader)?;
            change(&mut record).map(|()| record)
        })
        .await
    }

    /// Reads the store on another thread.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&KvStore) -> kvs_engine::Result<T> + Send + 'static,
    ) -> Result<T> {
        let store = Arc::clone(&self.node.frontend.store);
        let result = platform::compute(move || store.local.check_read(read(&store.get()))).await;
        result.map_err(|error| Failure::Interrupted(error.to_string()))
    }
}

impl Pages {
    /// Scans the keys of all databases, even those that have expired.
    pub(super) fn of_keys() -> Self {
        Self { is_internal: false, next: Some(None) }
    }

    /// Scans the pages of collections, their marks, and the trash.
    pub(super) fn of_collections() -> Self {
        Self { is_internal: true, next: Some(None) }
    }

    /// The next keys with their types; `None` at the end.
    pub(super) async fn next(&mut self, leader: &Leader) -> Result<Option<Vec<(Vec<u8>, Kind)>>> {
        let Some(after) = self.next.take() else { return Ok(None) };
        let (scan, is_internal) =
            (Scan { after, max_keys: BATCH_KEYS, values: false, ..Scan::default() }, self.is_internal);
        let (page, kinds) = leader.read(move |store| store.scan_stored(&scan, is_internal)).await?;
        self.next = page.next.map(Some);
        Ok(Some(page.entries.into_iter().map(|entry| entry.key).zip(kinds).collect()))
    }
}
