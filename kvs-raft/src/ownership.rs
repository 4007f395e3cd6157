//! Defines `Ownership`, the state of this member as a part of a shard: the applied [`Record`], the settings, and the
//! hooks through which the leader's tasks in `shards` follow the applied entries.
//!
//! Invariants:
//! * only the record grants slots, never a setting;
//! * a group without a record and without settings computes no slot.

pub(crate) mod fence;
pub(crate) mod outbox;
pub(crate) mod record;
pub(crate) mod tracker;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, Weak};

use arc_swap::ArcSwapOption;
use kvs_engine::feed::Event;
use kvs_engine::{Change, Error, KvStore, Outcome, Result};
use kvs_protocol::hand_over::Successor;
use kvs_protocol::shards::{Shard, Slots, Status};
use openraft::Instant as _;
use tokio::sync::{Notify, watch};

use crate::base::group_id::GroupId;
use crate::base::lock::Lock as _;
use crate::base::tasks::Instant;
use fence::{Closure, Fence};
use outbox::Outbox;
use record::{Applied, Record};
use tracker::Tracker;

/// The settings of a group that is a shard.
#[derive(Clone, Default)]
pub struct ShardSettings {
    /// The number of the shard.
    pub number: u32,
    /// The secrets that authenticate the shards to each other, like [`Group::secrets`](crate::Group::secrets).
    pub secrets: Vec<Vec<u8>>,
    /// Only shard 0 acts on it.
    pub wanted: Option<Wanted>,
}

/// The shards that a store should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The number of shards that should own slots.
    pub count: u32,
    /// The addresses of the shards, in the order of their numbers. Their slots are ignored.
    pub shards: Vec<Shard>,
}

/// What a member keeps only in memory.
#[derive(Default)]
pub(crate) struct Notes {
    /// On the leader of shard 0: why the store can't get its first map.
    pub(crate) problem: Option<String>,
    /// On the leader of shard 0 without a record: whether another shard owns slots.
    pub(crate) is_barred: bool,
    /// On shard 0 without a record, while it wants several shards: whether the store has no key of a client.
    is_empty: bool,
    /// On the leader of a source: see [`Status::copied_records`].
    pub(crate) copied_records: Option<u64>,
    /// On the leader of a target: until when requests wait for the arriving slots.
    pub(crate) waits_until: Option<Instant>,
}

impl Notes {
    /// An empty shard 0 may have lost its disks, so it waits until it has seen that no other shard owns slots.
    const fn must_wait_for_record(&self) -> bool {
        self.is_barred || self.is_empty
    }
}

#[derive(Default)]
pub(crate) struct Ownership {
    pub(crate) number: u32,
    wanted: ArcSwapOption<Wanted>,
    applied: ArcSwapOption<Applied>,
    /// The successor of a sealed group.
    seal: ArcSwapOption<Successor>,
    notes: Mutex<Notes>,
    status: watch::Sender<Status>,
    /// Signals that another record was applied.
    pub(crate) changed: Notify,
    /// The leader holds it from the start of a round until the entry is appended. A handover holds it to pause them.
    pub(crate) turn: Arc<tokio::sync::Mutex<()>>,
    /// The leader holds it from reading the record until its change is applied. Taken after `turn`.
    pub(crate) writing: Arc<tokio::sync::Mutex<()>>,
    /// The id of the last copy that this process has begun.
    pub(crate) last_copy: AtomicU64,
    pub(crate) tracker: Mutex<Weak<Tracker>>,
    pub(crate) outboxes: Mutex<Vec<Weak<Outbox>>>,
}

impl Ownership {
    pub(crate) fn new(number: u32, wanted: Option<Wanted>) -> Self {
        Self { number, wanted: wanted.map(Arc::new).into(), ..Self::default() }
    }

    pub(crate) fn wanted(&self) -> Option<Arc<Wanted>> {
        self.wanted.load_full()
    }

    /// `has_keys` tells whether the store has a key of a client.
    pub(crate) fn want(&self, wanted: Option<Wanted>, has_keys: impl FnOnce() -> bool) {
        self.wanted.store(wanted.map(Arc::new));
        self.note(|notes| notes.is_empty = !has_keys());
    }

    /// Call this after each change of the store's keys.
    pub(crate) fn count_keys(&self, has_keys: impl FnOnce() -> bool) {
        if self.wants_several() && self.applied.load().is_none() {
            self.note(|notes| notes.is_empty = !has_keys());
        }
    }

    /// Whether the settings ask for more than one shard.
    pub(crate) fn wants_several(&self) -> bool {
        self.wanted.load().as_ref().is_some_and(|wanted| wanted.count > 1)
    }

    pub(crate) fn applied(&self) -> Option<Arc<Applied>> {
        self.applied.load_full()
    }

    /// Reads the record from the store of the group `group`. Returns whether the slots differ from those before.
    ///
    /// # Errors
    /// The errors of the store, and an I/O error if the record is not valid.
    pub(crate) fn load(&self, store: &KvStore, group: Option<&GroupId>) -> Result<bool> {
        let applied = Record::read(store)?.map(|record| Applied { is_confirmed: Some(&record.group) == group, record });
        let (applied, before) = (applied.map(Arc::new), self.applied());
        self.applied.store(applied.clone());
        self.note(|_| ());
        self.changed.notify_one();
        let Some((applied, before)) = applied.zip(before) else { return Ok(false) };
        let has_gained = !applied.record.slots.without(&before.record.slots).is_empty();
        if has_gained || applied.is_confirmed != before.is_confirmed {
            store.search_expired_again();
        }
        Ok(applied.record.slots != before.record.slots)
    }

    pub(crate) fn sealed_for(&self) -> Option<Successor> {
        self.seal.load().as_deref().copied()
    }

    /// Takes note of the seal in the applied position.
    pub(crate) fn set_seal(&self, to: Option<Successor>) {
        if to != self.sealed_for() {
            self.seal.store(to.map(Arc::new));
        }
    }

    /// Changes the notes, and publishes the status.
    pub(crate) fn note(&self, change: impl FnOnce(&mut Notes)) {
        let mut notes = self.notes.locked();
        change(&mut notes);
        let status = self.status_with(&notes);
        self.status.send_if_modified(|known| std::mem::replace(known, status) != *known);
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// Decides which keys this member may serve now.
    #[inline]
    pub(crate) fn fence(&self) -> Fence {
        if let Some(successor) = self.sealed_for() {
            return Fence::Closed(Closure::Sealed(successor));
        }
        match self.applied() {
            Some(applied) if applied.record.number != self.number => Fence::Closed(Closure::OtherNumber),
            Some(applied) if !applied.is_confirmed => Fence::Closed(Closure::Unconfirmed),
            Some(applied) => Fence::Slots(applied),
            None if self.number > 0 || self.wants_several() && self.notes.locked().must_wait_for_record() => {
                Fence::Closed(Closure::NoRecord)
            }
            None => Fence::Open,
        }
    }

    /// Whether a round with these results must run again later, because it needs slots that are about to arrive.
    pub(crate) fn must_wait<'a>(&self, mut results: impl Iterator<Item = &'a Result<Outcome>>) -> bool {
        self.applied.load().is_some()
            && self.notes.locked().waits_until.is_some_and(|until| Instant::now() < until)
            && results.any(|result| matches!(result, Err(Error::SlotArriving)))
    }

    /// Passes the changes of an applied entry to the copy that is in progress. Calls `changes` only if there is one.
    pub(crate) fn track(&self, changes: impl FnOnce() -> Vec<Change>) {
        let tracker = self.tracker.locked().upgrade();
        if let Some(tracker) = tracker {
            tracker.add(&changes());
        }
    }

    /// Queues the messages of an applied entry for the other shards.
    pub(crate) fn relay(&self, events: &[Event]) {
        self.outboxes.locked().iter().filter_map(Weak::upgrade).for_each(|outbox| outbox.add(events));
    }

    fn status_with(&self, notes: &Notes) -> Status {
        let (applied, wanted) = (self.applied(), self.wanted().filter(|_| self.number == 0));
        let record = applied.as_ref().map(|applied| &applied.record);
        let closure = match &applied {
            Some(applied) if applied.record.number != self.number => Some(Closure::OtherNumber),
            Some(applied) if !applied.is_confirmed => Some(Closure::Unconfirmed),
            _ => None,
        };
        // The map of a restored shard has the addresses of the store that the backup came from.
        let map = record.filter(|_| closure.is_none()).map(|record| record.map.clone());
        let slots = match record {
            Some(record) if closure.is_none() => record.slots.clone(),
            None if self.number == 0 && !(self.wants_several() && notes.must_wait_for_record()) => Slots::all(),
            _ => Slots::default(),
        };
        let problem = map.as_ref().and_then(|map| map.problem.clone()).or_else(|| notes.problem.clone());
        Status {
            number: self.number,
            count: wanted.map(|it| it.count).or(record.map(|record| record.map.count)).unwrap_or(self.number + 1),
            slots,
            step: record.and_then(|record| record.step.as_ref()).map(record::Step::outline),
            copied_records: notes.copied_records,
            problem: problem.or_else(|| closure.map(Closure::reason)),
            map,
            ..Status::default()
        }
    }
}
