//! Implements the Raft state machine, which applies committed entries to the store, and reports them to the feed.
//! Installing a snapshot replaces the store and deletes the old one.
//!
//! Invariants:
//! * the changes of some entries and the new `Position` are written to the store atomically, so no entry is applied
//!   twice or skipped;
//! * the effect of an entry depends only on the earlier entries, so all members have the same data;
//! * a full disk delays an entry, but never fails it;
//! * entries whose old records may have to come from the disk are applied on another thread.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, Stream, TryStreamExt as _};
use kvs_engine::feed::{Event, WatchedKeys};
use kvs_engine::{
    Backend as _, Change, Error, Held, KeyIterator, KvStore, KvsEngine as _, Limits, Operation, Outcome, Step, Steps,
    TimedChanges,
};
use kvs_protocol::channels::{NOTES, RECEIPTS, SEAL_NOTE};
use kvs_protocol::hand_over::HandOver;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, Instant as _, OptionalSend, RaftSnapshotBuilder as _};
use serde::{Deserialize, Serialize};

use crate::base::group_id::GroupId;
use crate::base::keys::{MEMBERS_KEY, POSITION_KEY, RESERVED_PREFIX};
use crate::base::platform;
use crate::base::tasks::{Instant, sleep, spawn};
use crate::storage::element::Element;
use crate::storage::entry::Members;
use crate::storage::events::EntryEffects;
use crate::storage::leadership::Leadership;
use crate::storage::proposal::{Batch, Message};
use crate::storage::snapshot::{Builder, Snapshot};
use crate::storage::stalls::Attempts;
use crate::storage::store::CurrentStore;
use crate::storage::types::{Entry, LogId, Membership, Results, StoredMembership, Types, entry_id, proposed_bytes};

/// A larger entry is applied on another thread, so that it does not delay heartbeats.
const MAX_QUICK_BYTES: usize = 512 * 1024;
/// So are entries with more steps, because the store checks only a sample of their keys for records that are not cached.
const MAX_QUICK_STEPS: usize = 256;
/// The store takes entries together up to this size and number, and writes each of their keys once.
const BATCH_BYTES: usize = 128 * 1024;
const BATCH_ENTRIES: usize = 64;
/// How long applied entries stay in the store's buffer, unless they fill it. The log has them, and reads find them there.
const WRITE_DELAY: Duration = Duration::from_millis(20);

/// The last entry that the store contains.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// The highest timestamp of all applied entries, in milliseconds since 1970. Expiry uses this time, so it must
    /// never decrease.
    pub(crate) at: u64,
    /// The highest level that an applied entry has needed; `None` if all members could apply all entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    level: Option<u32>,
    /// The entry that has sealed the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seal: Option<HandOver>,
}

/// The membership, with the id of the entry that set it.
#[derive(Debug, Serialize, Deserialize)]
struct StoredMembers {
    term: u64,
    index: u64,
    members: Members,
}

/// The Raft state machine: the store, and the last log entry that was applied to it.
pub(crate) struct State {
    store: Arc<CurrentStore>,
    position: Option<Position>,
    /// The last entry that openraft passed to this state machine, and the membership at that entry. The data of a
    /// snapshot can be newer than its metadata, so `position` can be ahead of this entry after a snapshot is installed.
    meta: SnapshotMetaOf<Types>,
    leadership: Arc<Leadership>,
    /// The group, as of the last change of the membership; `None` if it must be read again.
    group: Option<GroupId>,
    /// When the store writes the applied entries to its files.
    write_at: Option<Instant>,
}

/// An entry that the store contains.
struct Written {
    position: Position,
    /// The first one answers a read of the position.
    results: Vec<kvs_engine::Result<Outcome>>,
    events: Vec<Event>,
    is_raw: bool,
}

fn read<T: for<'a> Deserialize<'a>>(store: &CurrentStore, key: &[u8]) -> io::Result<Option<T>> {
    let value = store.local.fail_on_corruption(store.get().get(key)).map_err(io::Error::other)?;
    Ok(value.map(|value| serde_json::from_slice(&value)).transpose()?)
}

fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("numbers and texts can be written as JSON")
}

fn set(key: &[u8], value: &impl Serialize) -> Step {
    Step::Operation(Operation::Set { key: key.to_vec(), value: to_json(value) })
}

impl Position {
    /// The position after an entry that follows this one. `batch` is `None` if the entry has no operations.
    fn after(self, id: LogId, batch: Option<&Batch<Element>>) -> Self {
        let (term, index) = entry_id(id);
        let Some(batch) = batch else { return Self { term, index, ..self } };
        let successor = batch.messages.iter().find_map(|message| message.successor_on(SEAL_NOTE));
        let seal = self.seal.or(successor.map(|to| HandOver { to, index }));
        Self { term, index, at: self.at.max(batch.at), level: self.level.max(batch.level()), seal }
    }

    /// The time at which the entry with this position is applied. Nothing expires in a raw entry.
    const fn expiry_time(self, is_raw: bool) -> u64 {
        if is_raw { 0 } else { self.at }
    }

    /// The change that stores this position.
    pub(crate) fn to_change(self) -> Change {
        (POSITION_KEY.to_vec(), Some(Held::new(to_json(&self), None)))
    }

    /// The position of a store; `None` before its first entry.
    pub(crate) fn of(store: &KvStore) -> kvs_engine::Result<Option<Self>> {
        let position = store.get(POSITION_KEY)?.map(|text| serde_json::from_slice(&text)).transpose();
        position.map_err(|error| Error::io("reading the position in the Raft log", io::Error::from(error)))
    }
}

/// The number of members as of the last entry that a store contains.
pub(crate) fn count_members(store: &KvStore) -> kvs_engine::Result<usize> {
    let stored = serde_json::from_slice::<StoredMembers>(&store.get(MEMBERS_KEY)?.unwrap_or_default());
    stored.map(|stored| stored.members.count()).map_err(|error| Error::io("reading the members", error.into()))
}

/// What an entry of any kind writes to the store, through a draft.
pub(crate) struct Write {
    /// The position after the entry.
    pub(crate) position: Position,
    /// The changes, together with the new position.
    pub(crate) steps: Steps,
    is_raw: bool,
}

impl Write {
    /// Decodes the entry that follows `before`. `inspect` gets its batch, and the time at which it is applied.
    pub(crate) fn of(
        entry: &Entry,
        before: Position,
        inspect: impl FnOnce(&mut Batch<Element>, u64),
    ) -> io::Result<Self> {
        let mut position = before.after(entry.log_id, None);
        let mut limits = Limits::default();
        let mut is_raw = false;
        let mut steps = match &entry.payload {
            EntryPayload::Normal(proposal) => {
                let mut batch = proposal.batch()?;
                position = before.after(entry.log_id, Some(&batch));
                limits.value_bytes = batch.max_value_bytes;
                is_raw = batch.raw;
                inspect(&mut batch, position.at);
                batch.operations.into_iter().map(Element::into_step).collect()
            }
            EntryPayload::Membership(members) => {
                let Position { term, index, .. } = position;
                vec![set(MEMBERS_KEY, &StoredMembers { term, index, members: members.into() })]
            }
            EntryPayload::Blank => Vec::new(),
        };

        steps.push(set(POSITION_KEY, &position));
        Ok(Self { position, steps: Steps(steps, position.expiry_time(is_raw), limits), is_raw })
    }
}

/// An entry that has only effects, and that the store does not contain yet.
struct Unwritten {
    position: Position,
    effects: EntryEffects,
    /// The position before the entry, if its first operation reads it.
    read_position: Option<Position>,
    is_raw: bool,
    begins_flush: bool,
    /// `None` unless watchers need the value of one of its paged strings.
    watched: Option<WatchedKeys>,
}

/// What the store takes in one atomic step.
enum Decoded {
    /// At least one entry.
    Effects(Vec<Unwritten>),
    /// A change of the members, the first entry of a term, or the operations of an older leader.
    Other(Write),
}

impl Decoded {
    /// Whether writing the entries may wait for the disk, because the store reads the old record of each key, and the
    /// pages of the strings that it joins. A flush also changes the manifest.
    fn may_block(&self, store: &KvStore) -> bool {
        let has_cold_record = |keys: &mut KeyIterator<'_>| store.disk_read_for(keys).is_some();
        match self {
            Self::Effects(entries) => {
                let changes = || entries.iter().flat_map(|entry| entry.effects.timed().changes);
                entries.iter().any(|entry| entry.watched.is_some() || entry.begins_flush)
                    || changes().count() > MAX_QUICK_STEPS
                    || has_cold_record(&mut changes().map(|(key, _)| key.into()))
            }
            Self::Other(Write { steps: Steps(steps, ..), .. }) => {
                steps.len() > MAX_QUICK_STEPS || has_cold_record(&mut steps.iter().flat_map(Step::keys).map(Into::into))
            }
        }
    }
}

/// Decodes the first of the entries that follow `before`, at least one.
fn decode(store: &CurrentStore, entries: &[Entry], mut before: Position) -> io::Result<Decoded> {
    let mut decoded = Vec::new();
    let mut bytes = 0;
    for entry in entries.iter().take(BATCH_ENTRIES) {
        bytes += proposed_bytes(entry);
        if bytes > BATCH_BYTES && !decoded.is_empty() {
            break;
        }
        let EntryPayload::Normal(proposal) = &entry.payload else { break };
        let mut batch = proposal.batch()?;
        if !batch.operations.iter().all(Element::is_effect) {
            break;
        }

        // A batch does not keep the order of its changes, and that order decides which keys a flush hides.
        let begins_flush = batch.operations.iter().any(Element::begins_flush);
        if begins_flush && !decoded.is_empty() {
            break;
        }

        let position = before.after(entry.log_id, Some(&batch));
        let read_position = batch.operations.first().is_some_and(Element::is_read).then_some(before);
        let is_raw = batch.raw;
        take_notes(store, &mut batch, position.index, position.at);
        let mut effects = EntryEffects::of(batch, position.expiry_time(is_raw));
        effects.contents = proposal.contents();
        let watched = store.feed.watches.keys();
        let joins_strings = !is_raw && !watched.is_empty() && effects.paged_keys().any(|key| watched.contains(key));
        let watched = joins_strings.then_some(watched);
        decoded.push(Unwritten { position, effects, read_position, is_raw, begins_flush, watched });
        before = position;
        // The record of the shard and the strings are read from the store, which must not have later changes by then.
        if is_raw || joins_strings || begins_flush {
            break;
        }
    }

    if !decoded.is_empty() {
        return Ok(Decoded::Effects(decoded));
    }
    let first = &entries[0];
    Write::of(first, before, |batch, at| take_notes(store, batch, first.log_id.index(), at)).map(Decoded::Other)
}

/// Applies entries. The inner error is a refusal that passes, such as a full disk.
fn write(store: &CurrentStore, decoded: Decoded) -> io::Result<Result<Vec<Written>, Error>> {
    let written = match decoded {
        Decoded::Effects(entries) => write_effects(store, entries),
        Decoded::Other(write) => write_on_draft(store, write).map(|written| vec![written]),
    };
    if let Err(refusal @ (Error::NoSpace | Error::TooManyFiles)) = written {
        return Ok(Err(refusal));
    }

    let written = store.local.fail_on_corruption(written).map_err(io::Error::other)?;
    store.ownership.count_keys(|| store.has_keys());
    Ok(Ok(written))
}

/// Stores the changes of some entries, together with the position of the last one.
fn write_effects(store: &CurrentStore, entries: Vec<Unwritten>) -> kvs_engine::Result<Vec<Written>> {
    let last_position = entries.last().expect("there is an entry").position;
    let position_change = [last_position.to_change()];
    let position_change = TimedChanges { changes: &position_change, contents: &[], now: last_position.at };
    let changes: Vec<_> = entries.iter().map(|entry| entry.effects.timed()).chain([position_change]).collect();
    let presences = store.get().apply_changes(&changes)?;

    let mut later_presences = &presences[..];
    let mut written = Vec::with_capacity(entries.len());
    for Unwritten { position, effects, read_position, is_raw, watched, .. } in entries {
        let presences = later_presences.split_off(..effects.timed().changes.len()).expect("each change has a presence");
        store.ownership.track(|| effects.stored_changes(presences));
        let results = Vec::from_iter(read_position.map(|read| Ok(Outcome::Value(Some(to_json(&read))))));

        let mut events = effects.into_events(presences);
        if let Some(watched) = watched {
            store.get().join_strings(&watched, &mut events);
        }
        written.push(Written { position, results, events, is_raw });
    }
    Ok(written)
}

/// Runs the operations of an entry. Its events are the changes that they have made.
fn write_on_draft(store: &CurrentStore, Write { position, steps, is_raw }: Write) -> kvs_engine::Result<Written> {
    let Steps(steps, now, limits) = steps;
    let (mut results, mut effects) = store.get().apply_steps(steps, now, limits)?;
    // The last result belongs to the write of `POSITION_KEY`.
    results.pop();

    effects.changes.retain(|(key, _)| !key.starts_with(RESERVED_PREFIX));
    let events = if is_raw { Vec::new() } else { store.feed.events_of(&effects.changes, &effects.expired, &[]) };
    store.ownership.track(|| effects.changes);
    Ok(Written { position, results, events, is_raw })
}

/// Records what an entry tells the member itself, and removes those messages from it.
fn take_notes(store: &CurrentStore, batch: &mut Batch<Element>, index: u64, at: u64) {
    batch.messages.retain(|message| !take_hidden(store, message, at));
    if !batch.operations.iter().all(Element::is_read) {
        store.last_change.record(index, at, &store.options.clock);
    }
}

/// Records a message that is for the member itself. Returns `false` for a message that is for the feed.
fn take_hidden(store: &CurrentStore, message: &Message, at: u64) -> bool {
    match &message.channel {
        channel if channel.starts_with(RECEIPTS) => store.receipts.record(message),
        channel if channel.starts_with(NOTES) => store.notes.record(message, at, &store.options.clock),
        _ => return false,
    }
    true
}

impl State {
    /// # Errors
    /// I/O errors of the store.
    pub(crate) fn open(store: Arc<CurrentStore>, leadership: Arc<Leadership>) -> io::Result<Self> {
        let last_membership = match read(&store, MEMBERS_KEY)? {
            Some(StoredMembers { term, index, members }) => {
                StoredMembership::new(Some(LogId::new_term_index(term, index)), members.try_into()?)
            }
            None => StoredMembership::default(),
        };
        let meta = SnapshotMetaOf::<Types> { last_log_id: None, last_membership };
        let mut state = Self { store, position: None, meta, leadership, group: None, write_at: None };
        state.read_position()?;
        state.meta.last_log_id = state.applied();
        Ok(state)
    }

    fn read_position(&mut self) -> io::Result<()> {
        self.position = read(&self.store, POSITION_KEY)?;
        if let Some(position) = self.position {
            // This process has not applied the entries up to here, so any of them may be a change.
            self.store.last_change.record(position.index, position.at, &self.store.options.clock);
            self.record(position);
        }
        self.load_ownership().map(drop)
    }

    /// Reads the record of the shard. Returns whether its slots have changed.
    fn load_ownership(&self) -> io::Result<bool> {
        self.store.ownership.count_keys(|| self.store.has_keys());
        let loaded = self.store.ownership.load(&self.store.get(), self.store.group().as_ref());
        self.store.local.fail_on_corruption(loaded).map_err(io::Error::other)
    }

    /// Publishes the position of the store.
    fn record(&self, Position { term, index, at, seal, .. }: Position) {
        self.store.ownership.set_seal(seal.map(|seal| seal.to));
        // Advance the local clock to the group's time. Otherwise a member with a slow clock could give a new key an
        // expiry time that has already passed for the group.
        self.store.options.clock.advance_to(at);
        self.leadership.record_applied(term, index);
    }

    pub(crate) fn applied(&self) -> Option<LogId> {
        self.position.map(|Position { term, index, .. }| LogId::new_term_index(term, index))
    }

    /// The membership as of the last applied entry.
    pub(crate) fn membership(&self) -> &Membership {
        self.meta.last_membership.membership()
    }

    /// Applies the first of some entries, at least one, and returns their results. Retries while the disk is full.
    pub(crate) async fn apply_first(&mut self, entries: &[Entry]) -> io::Result<Vec<Results>> {
        let (term, index) = entry_id(entries[0].log_id);
        if self.position.is_some_and(|position| index <= position.index) {
            // The store already contains this entry. The store came from a snapshot whose data was newer than its
            // metadata.
            self.pass(&entries[0]);
            self.leadership.record_applied(term, index);
            return Ok(vec![Results::default()]);
        }
        let (position, mut attempts) = (self.position.unwrap_or_default(), Attempts::default());
        loop {
            let store = Arc::clone(&self.store);
            let written = if proposed_bytes(&entries[0]) > MAX_QUICK_BYTES {
                let entry = entries[0].clone();
                platform::blocking(move || write(&store, decode(&store, &[entry], position)?)).await?
            } else {
                match decode(&store, entries, position)? {
                    slow if slow.may_block(&store.get()) => platform::read_disk(move || write(&store, slow)).await?,
                    quick => write(&store, quick)?,
                }
            };
            match written {
                Ok(written) => return entries.iter().zip(written).map(|(entry, it)| self.report(entry, it)).collect(),
                Err(refusal) => self.store.local.stalls.wait(&mut attempts, refusal).await,
            }
        }
    }

    /// Moves the metadata past an entry.
    fn pass(&mut self, entry: &Entry) {
        self.meta.last_log_id = Some(entry.log_id);
        if let EntryPayload::Membership(members) = &entry.payload {
            self.meta.last_membership = StoredMembership::new(Some(entry.log_id), members.clone());
            self.group = None;
        }
    }

    /// Publishes the events and the position of an entry that the store contains.
    fn report(&mut self, entry: &Entry, written: Written) -> io::Result<Results> {
        let Written { position: position @ Position { term, index, .. }, results, events, is_raw } = written;
        // openraft's own tests apply blank entries and memberships with gaps.
        debug_assert!(
            !matches!(entry.payload, EntryPayload::Normal(_))
                || self.meta.last_log_id.is_none_or(|last| last.index + 1 == entry.log_id.index),
            "no entry is skipped"
        );
        self.pass(entry);
        self.position = Some(position);
        self.group = self.group.take().or_else(|| self.store.group());
        if !is_raw && self.leadership.leader_term() == Some(term) {
            self.store.ownership.relay(&events);
        }
        if is_raw && self.load_ownership()? {
            self.store.feed.forget_history();
            self.store.feed.write_rules.forget();
        } else {
            self.store.feed.append_entry(self.group.as_ref().map_or("", GroupId::own_number), index, events);
        }
        self.record(position);
        Ok(Results { of_operations: results })
    }
}

impl RaftStateMachine<Types> for State {
    type SnapshotData = Snapshot;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.meta.last_log_id, self.meta.last_membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<_>, Vec<_>) = entries.try_collect().await?;
        let mut responders = responders.into_iter();
        while let rest @ [_, ..] = &entries[entries.len() - responders.len()..] {
            for (results, responder) in self.apply_first(rest).await?.into_iter().zip(&mut responders) {
                if let Some(responder) = responder {
                    responder.send(results);
                }
            }
        }
        if self.write_at.is_none_or(|at| at <= Instant::now()) {
            self.write_at = Some(Instant::now() + WRITE_DELAY);
            let store = Arc::downgrade(&self.store);
            drop(spawn(sleep(WRITE_DELAY).map(move |()| store.upgrade().map(|store| store.get().kick()))));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { store: Arc::clone(&self.store), meta: self.meta.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, snapshot: Snapshot) -> io::Result<()> {
        let received = snapshot.into_directory().await?;
        let store = Arc::clone(&self.store);
        platform::blocking(move || store.replace(received).map_err(io::Error::other)).await?;
        (self.meta, self.group) = (meta.clone(), None);
        self.store.feed.gap();
        self.store.receipts.record_snapshot();
        self.read_position()
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Snapshot>>> {
        if self.position.is_none() {
            return Ok(None);
        }
        self.get_snapshot_builder().await.build_snapshot().await.map(Some)
    }
}

#[cfg(test)]
mod both_ways;

#[cfg(test)]
mod tests {
    use kvs_engine::{Options, SyncPolicy};

    use super::*;
    use crate::storage::local_state::LocalState;

    fn id(index: u64) -> LogId {
        LogId::new_term_index(1, index)
    }

    async fn apply(state: &mut State, index: u64) {
        state.apply_first(&[Entry { log_id: id(index), payload: EntryPayload::Blank }]).await.unwrap();
    }

    fn open(directory: &std::path::Path) -> State {
        let local = Arc::new(LocalState::new(directory.to_owned(), None));
        let (options, ownership) = (Options { sync: SyncPolicy::Os, ..Options::default() }, Arc::default());
        let store = CurrentStore::open(directory, directory, options, local, ownership).unwrap();
        State::open(Arc::new(store), Arc::default()).unwrap()
    }

    #[test]
    fn an_entry_is_shown_and_backed_up_before_the_store_has_written_it() {
        platform::simulate(0, async {
            let [data, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let mut state = open(data.path());
            apply(&mut state, 7).await;
            let (store, mut shown) = (state.store.get(), None);
            store.show_applied(&[POSITION_KEY], &mut |value| shown.replace(value.is_some()).is_some());
            assert_eq!(shown, Some(true));
            store.backup(copy.path(), &[]).unwrap();
            assert_eq!(Position::of(&KvStore::open(copy.path()).unwrap()).unwrap().unwrap().index, 7);
        });
    }

    /// An idle store also writes its buffer by itself, but only once a second, which would take twice the time limit.
    #[test]
    fn a_timer_makes_the_store_write_each_applied_entry() {
        platform::simulate(0, async {
            let (data, began) = (tempfile::tempdir().unwrap(), std::time::Instant::now());
            let mut state = open(data.path());
            for index in 0..240 {
                let entry = Entry { log_id: id(index), payload: EntryPayload::Blank };
                state.apply(futures::stream::iter([Ok((entry, None))])).await.unwrap();
                sleep(2 * WRITE_DELAY).await;
                let mut written = None;
                while written != Some(true) {
                    assert!(began.elapsed() < Duration::from_mins(2), "entry {index} is not written");
                    std::thread::sleep(Duration::from_micros(100));
                    state.store.get().show_values(&[POSITION_KEY], &mut |it| written.replace(it.is_some()).is_some());
                }
            }
        });
    }

    /// openraft stops if a snapshot names an entry that it has not applied.
    #[test]
    fn a_snapshot_is_never_ahead_of_the_applied_entries() {
        platform::simulate(0, async {
            let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let [mut leader, mut follower] = directories.each_ref().map(|directory| open(directory.path()));
            apply(&mut leader, 1).await;
            let sent = leader.get_current_snapshot().await.unwrap().unwrap();
            // The store is copied only when the snapshot is sent, so the copy has these entries too.
            apply(&mut leader, 2).await;
            apply(&mut leader, 3).await;
            follower.install_snapshot(&sent.meta, sent.snapshot).await.unwrap();
            for index in 1..=3 {
                assert_eq!(follower.applied(), Some(id(3)));
                assert_eq!(follower.get_snapshot_builder().await.meta.last_log_id, Some(id(index)));
                apply(&mut follower, index + 1).await;
            }
        });
    }
}
