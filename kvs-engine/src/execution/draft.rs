//! `Draft` is a working copy of a store. Requests read keys through the draft and change them in the draft. The engine
//! then stores the draft's [`Effects`] as one atomic step. The heads and nodes of collections stay parsed until then, so
//! each is parsed once and encoded once, however many commands change it.
//!
//! Invariants:
//! * a draft has one timestamp, so no key expires while a request runs;
//! * a draft reads unchanged keys from its [`Source`], which must not change meanwhile;
//! * after a failed read, or after too many changes, the changes of the request are never stored;
//! * when a collection is replaced, removed or expires, the same draft frees its pages or puts them into the trash.

pub(crate) mod btree;
mod changes;
mod content;
mod decimal;
mod flushing;
mod held;
mod memory;
mod operations;
mod pace;
mod parts;
mod seal;
mod source;
mod strings;
mod trees;
mod upkeep;

use std::collections::BTreeSet;
use std::hash::Hasher as _;
use std::sync::Arc;

use kvs_memory::Loan;

use siphasher::sip::SipHasher13;

use changes::Changes;
pub(crate) use changes::{Changed, ChangedKeys, Slot};
pub(crate) use content::Collection;
pub use content::{Content, ContentChange};
pub use decimal::sum as decimal_sum;
pub use held::{Change, Held};
pub use memory::{Footprint, MemoryBudget};
pub(crate) use pace::Pace;
pub use seal::CacheUpdate;
pub(crate) use seal::{Sealed, SealedHead};
pub use source::{Counting, KeyPage, KnownSource, Listed, Paged, Source};
pub(crate) use source::{check_listed, collect_listed};
pub use strings::OpenString;
pub use trees::Writing;
use trees::{Trees, Unread};
use upkeep::Upkeep;

use crate::error::{Error, Measure, Result};
use crate::execution::cause::Cause;
use crate::execution::expired_fields::{ENDED_HASH_CHANNEL, ExpiredFields};
use crate::execution::flushes::{FLUSHED_AT, Flush, Flushes};
use crate::execution::stamps::DraftStamps;
use crate::interface::database::{DatabaseStats, SampledKey, belongs_to, is_internal, split};
use crate::interface::kind::Kind;
use crate::interface::limits::{Limits, ProgramLimits, check};
use crate::interface::reserve_share::ReserveShare;
use crate::interface::text::added_bytes;
use crate::pages::head::node::Node;
use crate::pages::head::{Head, damaged_head, page_key, parse_page, without_journal};
use crate::pages::node_cache::NodeCache;
use crate::system::deadline;
use crate::system::sync::Lock as _;

/// A request removes expired fields until its changes reach `1 / TRIM_SHARE` of their limit.
const TRIM_SHARE: usize = 4;
/// The keys and nodes of a paged string take less than `1 / PAGING_SHARE` of its size.
const PAGING_SHARE: usize = 32;

/// What an engine must store for a draft.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Effects {
    /// The changes in ascending key order. They include a removal for each expired key that was read, so that a key
    /// can't reappear after it was reported as missing.
    pub changes: Vec<Change>,
    /// Whether the request has changed a key. The removal of expired keys and fields does not count.
    pub is_changed: bool,
    /// The expired keys that were read.
    pub expired: Vec<Vec<u8>>,
    /// The channel and the payload of each published message, in order.
    pub messages: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether a full disk must refuse the changes. Otherwise, they may use the space that is reserved for removals.
    pub needs_space: bool,
    /// The flush that the request begins.
    pub flush: Option<Flush>,
}

/// A key that was written or removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedKey {
    /// The stored key.
    pub key: Vec<u8>,
    /// Whether the key existed before.
    pub existed: bool,
    /// Whether the key exists now.
    pub exists: bool,
}

/// The changes of one request or of a round, on top of a store.
pub struct Draft<'a> {
    source: &'a mut dyn Source,
    changes: Changes,
    trees: Trees,
    has_missed: bool,
    /// The collections whose journals are to be retired.
    idle: Vec<(Vec<u8>, Content)>,
    upkeep: Upkeep,
    pub(crate) request: Request,
    /// The writes of watched keys.
    pub stamps: DraftStamps,
    /// The memory for storing the changes of a large request.
    pub(crate) loan: Loan,
    /// `None` if the source hides no key.
    flushes: Option<Arc<Flushes>>,
    may_use_reserve: bool,
    /// Whether the draft puts the pages of the collections that it removes into the trash.
    adds_trash: bool,
    /// Whether the source or the changes may have a collection.
    may_have_collections: bool,
    limits: Limits,
    now: u64,
}

/// The state of the running request, beside its changes. Most fields become those of its [`Effects`].
#[derive(Default)]
pub(crate) struct Request {
    pub(crate) is_changed: bool,
    /// The expired and the hidden keys that the request has read.
    pub(crate) ended: Vec<(Vec<u8>, Cause)>,
    /// See [`Draft::begin_flush`].
    pub(crate) flush: Option<Box<Flush>>,
    messages: Vec<(Vec<u8>, Vec<u8>)>,
    /// The messages about hashes whose fields have all expired. No savepoint undoes these removals.
    ended_keys: Vec<(Vec<u8>, Vec<u8>)>,
    /// The messages about other expired fields.
    trims: Vec<(Vec<u8>, Vec<u8>)>,
    pub(crate) needs_space: bool,
    /// See [`Draft::grant`].
    pub(crate) granted: Option<ReserveShare>,
    message_bytes: usize,
    /// See [`Draft::retire_journal`].
    idle: Option<(Vec<u8>, Content)>,
    /// Why the changes must not be stored.
    failure: Option<Error>,
    limits: ProgramLimits,
    budget: Option<MemoryBudget>,
    /// Whether the request has ended over its budget. Even its removals of expired keys are then not stored.
    is_over_budget: bool,
    /// The memory of the elements that the running command has loaded, in bytes.
    result_bytes: usize,
    /// The memory for encoding these elements.
    result_loan: Loan,
    /// Whether the request has written the pages of a string.
    has_paged_string: bool,
    /// Whether it has stored a whole value in such pages.
    pub(crate) has_stored_pages: bool,
}

impl Request {
    /// Whether the request has changed a key or has published a message.
    pub(crate) fn has_effect(&self) -> bool {
        self.is_changed || !self.messages.is_empty()
    }

    /// The expired keys that the request has read.
    pub(crate) fn expired_keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.ended.iter().filter(|(_, cause)| *cause == Cause::Expiry).map(|(key, _)| key)
    }

    /// The cause of one of the request's changes. [`ended`](Self::ended) must be sorted.
    #[inline]
    pub(crate) fn cause_of(&self, changed: Changed<'_>) -> Cause {
        let Ok(place) = self.ended.binary_search_by_key(&changed.key, |(key, _)| key) else { return Cause::Request };
        match self.ended[place].1 {
            cause if cause.is_flush() && changed.content.is_some() => Cause::Request,
            cause => cause,
        }
    }

    /// All messages. Fields have expired before the request began, so their messages come first.
    #[inline]
    pub(crate) fn take_messages(&mut self) -> Vec<(Vec<u8>, Vec<u8>)> {
        if !self.ended_keys.is_empty() || !self.trims.is_empty() {
            self.messages.splice(..0, self.ended_keys.drain(..).chain(self.trims.drain(..)));
        }
        std::mem::take(&mut self.messages)
    }

    /// Fails if the changes must not be stored.
    #[inline]
    pub(crate) fn check(&self) -> Result<()> {
        self.failure.as_ref().filter(|_| self.has_effect() || self.is_over_budget).cloned().map_or(Ok(()), Err)
    }
}

/// What a request had done before it removed expired fields.
pub(crate) struct BeforeTrim {
    is_changed: bool,
    needs_space: bool,
    stamps: usize,
    is_written: bool,
}

impl<'a> Draft<'a> {
    /// Creates a draft without changes. Keys that expire at or before `now` count as missing.
    pub fn new(source: &'a mut dyn Source, limits: Limits, now: u64) -> Self {
        Self {
            may_have_collections: source.may_have_collections(),
            source,
            changes: Changes::default(),
            trees: Trees::default(),
            has_missed: false,
            idle: Vec::new(),
            upkeep: Upkeep::default(),
            request: Request::default(),
            stamps: DraftStamps::default(),
            loan: Loan::default(),
            flushes: None,
            may_use_reserve: false,
            adds_trash: true,
            limits,
            now,
        }
    }

    /// Makes the draft use the cache of its store. Call it before the first read.
    pub(crate) fn share(&mut self, cache: &Arc<NodeCache>, writing: Writing) {
        debug_assert!(
            self.trees.cache.get().is_none() && self.changes.all().next().is_none(),
            "the draft has read nothing yet"
        );
        (self.trees.cache, self.trees.writing) = (Arc::clone(cache).into(), writing);
    }

    /// Names the flushes whose keys the source hides. Call it before the first request.
    pub(crate) fn set_flushes(&mut self, flushes: Option<Arc<Flushes>>) {
        self.flushes = flushes;
    }

    /// Counts as a write of a key for `WATCH`. Call it if a write stores nothing, because the key has that content already.
    pub fn touch(&mut self, key: &[u8]) {
        self.stamps.record_write(key);
    }

    /// Makes the draft repeat the effects of another draft. These effects already include their trash.
    pub(crate) fn repeat_effects(&mut self) {
        (self.adds_trash, self.may_use_reserve) = (false, true);
    }

    /// Sets whether the following changes may use the space that is reserved for removals. Allow it for changes that
    /// don't add data, so that they succeed on a full disk.
    pub fn may_use_reserve(&mut self, may_use_reserve: bool) {
        self.may_use_reserve = may_use_reserve;
    }

    /// Sets the request's share of the reserve, in place of the share that follows from its changes. Call it last.
    pub fn grant(&mut self, share: ReserveShare) {
        self.request.granted = Some(share);
        self.request.needs_space &= share.is_growth();
    }

    /// Whether a full disk must refuse the changes so far, unless they may use its reserve.
    #[must_use]
    pub fn needs_space(&self) -> bool {
        self.request.needs_space
    }

    /// Sets the limits of the running request.
    pub fn set_program_limits(&mut self, limits: ProgramLimits) {
        self.request.limits = limits;
    }

    /// Limits the memory for the changes and messages of the running request.
    pub fn set_memory_budget(&mut self, budget: Option<MemoryBudget>) {
        self.request.budget = budget;
    }

    /// Counts the memory of an element before it is loaded.
    pub(crate) fn count_result(&mut self, bytes: usize) -> Result<()> {
        self.request.result_bytes = self.request.result_bytes.saturating_add(bytes);
        let (what, bytes) = (Measure::ReplyInMemory, self.request.result_bytes);
        check(what, bytes, self.request.limits.result_bytes)?;
        self.request.result_loan.grow_for_reply(bytes).map_err(|limit_bytes| Error::TooLarge {
            what,
            bytes,
            limit_bytes,
        })
    }

    /// The time of the request, in milliseconds since 1970.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The limits of keys and values.
    #[must_use]
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Like [`get`](Self::get), but copies no value, and returns the head of a [paged](Held::is_paged) string.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn content(&mut self, key: &[u8]) -> Result<Option<Content>> {
        self.read(key, true)
    }

    /// Like [`content`](Self::content), as the record of the key has it.
    pub(crate) fn stored(&mut self, key: &[u8]) -> Result<Option<Held>> {
        Ok(self.content(key)?.map(Content::into_held))
    }

    /// Like [`get`](Self::get), but may leave out the value.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn peek(&mut self, key: &[u8]) -> Result<Option<Held>> {
        Ok(self.read(key, false)?.map(|content| match content.field_times() {
            Some(_) => content.into_held(),
            None => Held::of_kind(content.client_kind(), Vec::new(), content.expires_at),
        }))
    }

    /// The exact statistics of a database. Reads each of its keys.
    ///
    /// # Errors
    /// As [`Source::visit_keys`].
    pub fn measure_database(&mut self, database: u8) -> Result<DatabaseStats> {
        let mut listed = BTreeSet::new();
        self.visit_keys(database, &mut |key| listed.extend(belongs_to(key, database).then(|| key.to_vec())))?;

        let mut all = Vec::new();
        for key in listed {
            let Some(held) = self.peek(&key)? else { continue };
            let has_field_times = held.field_times().is_some();
            all.push(SampledKey { kind: held.kind, expires_at: held.expires_at, has_field_times });
        }
        Ok(DatabaseStats::from_sample(database, all.len() as u64, &all, self.now))
    }

    /// Stores a value in place of a key of any type. If its expiry is in the past, removes the key instead. The limits
    /// don't apply to internal keys and to the heads of collections.
    ///
    /// # Errors
    /// [`Error::TooLarge`], the errors of the [`Source`], and as [`check_size`](Self::check_size).
    pub fn put(&mut self, key: Vec<u8>, held: Held) -> Result<()> {
        if !is_internal(&key) {
            self.limits.check_key(&key)?;
            if held.kind == Kind::String {
                self.limits.check_value(&held.value)?;
            }
        }
        self.replace(key, held)?;
        self.check_size()
    }

    /// Stores or removes the head of a collection. The caller is responsible for the pages of the old head.
    ///
    /// # Errors
    /// [`Error::TooLarge`], and as [`check_size`](Self::check_size).
    pub fn put_head(&mut self, key: Vec<u8>, head: Option<Held>) -> Result<()> {
        self.put_content(key, head.filter(|head| !head.is_expired(self.now)).map(Content::from))
    }

    /// Like [`put_head`](Self::put_head), for a head in any form.
    pub(crate) fn put_content(&mut self, key: Vec<u8>, content: Option<Content>) -> Result<()> {
        if !is_internal(&key) {
            self.limits.check_key(&key)?;
        }
        self.store_content(key, content);
        self.check_size()
    }

    /// Whether the changes of a small collection with this pace would get a journal, if its root were in a page.
    pub(crate) fn may_journal(&self, pace: Pace) -> bool {
        pace.is_busy(self.now) && self.trees.writing == Writing::Patches
    }

    /// Prepares for reading the [nodes](Self::node) of the collection with this key.
    pub(crate) fn open_tree(&mut self, key: &[u8], head: &Head) -> Result<()> {
        self.trees.open(self.source, key, head, self.now).map_err(|unread| self.fail(unread))
    }

    /// The node in a page; `None` if the page is missing. The trash has only images.
    pub(crate) fn node(&mut self, id: u128, page: u64, is_trash: bool) -> Result<Option<Arc<Node>>> {
        deadline::step()?;
        let parse = |image: Held| parse_page(&image.value, id, page).map(Arc::new);
        match self.changes.node(id, page) {
            Some(changed) => Ok(changed.clone()),
            None if is_trash => self.stored(&page_key(id, page))?.map(parse).transpose(),
            None => self.trees.node(self.source, id, page).map_err(|unread| self.fail(unread)),
        }
    }

    /// Stores or frees the page of a node. It gets a key only when the draft ends.
    pub(crate) fn put_node(&mut self, id: u128, page: u64, node: Option<Arc<Node>>) -> Result<()> {
        self.request.is_changed = true;
        self.request.needs_space |= node.is_some() && !self.may_use_reserve;
        self.changes.set_node(id, page, node);
        self.check_size()
    }

    /// Records a failed read. After a miss, the results are void, so any error ends the request.
    fn fail(&mut self, unread: Unread) -> Error {
        self.has_missed |= matches!(unread, Unread::Miss);
        self.request.failure.insert(if let Unread::Failed(error) = unread { error } else { Error::Closed }).clone()
    }

    /// Whether a page of a collection may have a chain after this draft.
    pub(crate) fn may_have_chains(&self, id: u128) -> bool {
        self.trees.open.get(&id).is_some_and(|open| open.may_patch || !open.version.journal.is_empty())
    }

    /// The pages that have a chain in the source.
    pub(crate) fn pages_with_chains(&self, id: u128) -> Vec<u64> {
        self.trees.open.get(&id).map_or_else(Vec::new, |open| open.cached.locked().journal().pages().collect())
    }

    /// Ends the chains of these pages, if the draft stores their trash record.
    pub(crate) fn end_chains(&mut self, id: u128, trash_key: Vec<u8>, pages: Vec<u64>) {
        if let Some(open) = self.trees.open.get_mut(&id) {
            open.trashed.insert(trash_key, pages);
        }
    }

    /// Frees the journal and all pages of a head whose key the caller removes.
    pub(crate) fn dispose(&mut self, head: &Head) {
        self.disposal(head).for_each(|(key, content)| self.changes.set(key, content));
    }

    /// Makes the draft retire the oldest records in the journal of a key, unless it changes the key.
    pub(crate) fn retire_journal(&mut self, key: &[u8]) -> Result<()> {
        let Some(content) = self.content(key)?.filter(|content| content.kind != Kind::String) else { return Ok(()) };
        self.open_tree(key, &content.to_collection().ok_or_else(damaged_head)?.head)?;
        self.request.idle = Some((key.to_vec(), content));
        self.request.needs_space = true;
        Ok(())
    }

    /// Whether the request may remove further expired fields, without the risk of failing at its own limit.
    pub(crate) fn may_trim(&self) -> bool {
        self.changes.request_bytes() < self.request.limits.change_bytes / TRIM_SHARE
    }

    /// Whether a key has a change other than [upkeep](Upkeep).
    pub(crate) fn is_written(&self, key: &[u8]) -> bool {
        self.changes.get(key).is_some_and(|content| !self.upkeep.has_made(key, content.as_ref()))
    }

    /// Whether all changes of a key are [upkeep](Upkeep).
    #[inline]
    pub(crate) fn is_upkeep(&self, changed: Changed<'_>) -> bool {
        self.upkeep.has_made(changed.key, changed.content)
    }

    /// Records that the last change of a key is upkeep. The key must not have been [written](Self::is_written) before.
    pub(crate) fn record_upkeep(&mut self, key: &[u8]) {
        self.upkeep.record(&self.changes, key);
    }

    /// The changed keys that have had only upkeep.
    pub(crate) fn upkeep_keys(&self) -> Vec<Vec<u8>> {
        self.upkeep.keys(&self.changes)
    }

    /// Begins to remove expired fields of a key.
    pub(crate) fn begin_trim(&self, key: &[u8]) -> BeforeTrim {
        let Request { is_changed, needs_space, .. } = self.request;
        BeforeTrim { is_changed, needs_space, stamps: self.stamps.savepoint(), is_written: self.is_written(key) }
    }

    /// Reports the removal, which does not count as a change of the request. So a read succeeds on a full disk.
    pub(crate) fn end_trim(&mut self, before: BeforeTrim, removed: ExpiredFields<'_>) {
        self.request.is_changed = before.is_changed;
        self.request.needs_space = before.needs_space;
        self.stamps.roll_back(before.stamps);
        self.request.trims.push(removed.to_message());
        if !before.is_written {
            self.record_upkeep(removed.key);
        }
    }

    /// Removes a key of any type; returns whether it existed.
    ///
    /// # Errors
    /// The errors of the [`Source`], and [`Error::TooLarge`] beyond the [budget](Self::set_memory_budget).
    pub fn remove(&mut self, key: &[u8]) -> Result<bool> {
        let Some(old) = self.read(key, false)? else { return Ok(false) };
        if let Some(old) = self.head_of(key, old)? {
            self.discard(&old);
        }
        self.store(key.to_vec(), None);
        self.check_memory(&self.footprint()).map(|()| true)
    }

    /// Publishes a message once the changes of the draft are durable.
    pub fn publish(&mut self, channel: Vec<u8>, payload: Vec<u8>) {
        self.request.message_bytes += channel.len() + payload.len();
        self.request.messages.push((channel, payload));
    }

    /// Checks that the changes are within their limit, which always allows one key and one value, and within the
    /// [budget](Self::set_memory_budget).
    ///
    /// # Errors
    /// [`Error::TooLarge`]. The draft's changes are then never stored.
    pub fn check_size(&mut self) -> Result<()> {
        let limit_bytes = self.request.limits.change_bytes.max(self.limits.key_bytes + self.limits.value_bytes);
        let checked = check(
            Measure::Batch,
            self.without_paging(self.changes.request_bytes()) + self.request.message_bytes,
            limit_bytes,
        );
        checked.inspect_err(|error| self.request.failure = Some(error.clone()))?;
        self.check_memory(&self.footprint())
    }

    /// Like [`check_size`](Self::check_size), at the end of a request. It also counts the escapes, if they can matter.
    pub(crate) fn check_final_size(&mut self) -> Result<()> {
        let mut footprint = self.footprint();
        if self.request.budget.is_some_and(|budget| !budget.allows_any_escapes(&footprint)) {
            let texts = self.request.messages.iter().flat_map(|(channel, payload)| [channel, payload]);
            footprint.message_escape_bytes = texts.map(|text| added_bytes(text)).sum();
            footprint.change_escape_bytes = self.changes.request_escape_bytes();
            self.check_memory(&footprint).inspect_err(|_| self.request.is_over_budget = true)?;
        }
        self.check_size()
    }

    /// The part of a request's changes that counts towards its limit. The longest value must also fit when it is paged.
    fn without_paging(&self, bytes: usize) -> usize {
        if self.request.has_paged_string { bytes - bytes / PAGING_SHARE } else { bytes }
    }

    fn footprint(&self) -> Footprint {
        let Request { messages, ended_keys, trims, message_bytes, .. } = &self.request;
        let messages = messages.len() + ended_keys.len() + trims.len();
        Footprint { messages, message_bytes: *message_bytes, ..self.changes.footprint() }
    }

    fn check_memory(&mut self, footprint: &Footprint) -> Result<()> {
        let Some(budget) = self.request.budget else { return Ok(()) };
        budget.check(footprint, &mut self.loan).inspect_err(|error| self.request.failure = Some(error.clone()))
    }

    /// Runs `work`, and undoes its changes if it fails.
    ///
    /// # Errors
    /// The error of `work`.
    pub fn atomically<T, E>(
        &mut self,
        work: impl FnOnce(&mut Draft<'_>) -> std::result::Result<T, E>,
    ) -> std::result::Result<T, E> {
        self.in_savepoint(|draft, _| work(draft))
    }

    /// Like [`atomically`](Self::atomically), and also returns the keys that `work` has changed.
    ///
    /// # Errors
    /// The error of `work`, and the errors of the [`Source`].
    pub fn listing_changes<T, E: From<Error>>(
        &mut self,
        work: impl FnOnce(&mut Draft<'_>) -> std::result::Result<T, E>,
    ) -> std::result::Result<(T, Vec<ChangedKey>), E> {
        self.in_savepoint(|draft, savepoint| {
            let (result, mut changed) = (work(draft)?, Vec::new());
            for (Changed { key, content, .. }, existed) in draft.changes.since(savepoint) {
                let existed = match existed {
                    Some(existed) => existed,
                    None => draft.source.read(key, false)?.is_some_and(|old| !old.has_ended(draft.now)),
                };
                changed.push(ChangedKey { key: key.to_vec(), existed, exists: content.is_some() });
            }
            Ok((result, changed))
        })
    }

    fn in_savepoint<T, E>(
        &mut self,
        work: impl FnOnce(&mut Self, changes::Savepoint) -> std::result::Result<T, E>,
    ) -> std::result::Result<T, E> {
        let Request { is_changed, needs_space, message_bytes, result_bytes, .. } = self.request;
        let (messages, may_use_reserve) = (self.request.messages.len(), self.may_use_reserve);
        let trims = self.request.trims.len();
        let stamps = self.stamps.savepoint();
        let savepoint = self.changes.begin();
        self.request.result_bytes = 0;
        let result = work(self, savepoint);
        let request = &mut self.request;
        (request.result_bytes, self.may_use_reserve) = (result_bytes, may_use_reserve);
        if result.is_ok() {
            self.changes.keep(savepoint);
        } else {
            self.changes.roll_back(savepoint);
            self.stamps.roll_back(stamps);
            request.messages.truncate(messages);
            request.trims.truncate(trims);
            (request.is_changed, request.needs_space, request.message_bytes) = (is_changed, needs_space, message_bytes);
        }
        result
    }

    /// Begins one request of a round. It ends with [`keep_request`](Self::keep_request) or
    /// [`undo_request`](Self::undo_request).
    pub(crate) fn begin_request(&mut self) {
        self.changes.begin_request();
        self.may_use_reserve = false;
    }

    /// The changes of the request in ascending key order, without those of internal keys.
    pub(crate) fn changes_of_request(&self) -> ChangedKeys<'_> {
        self.changes.of_request()
    }

    pub(crate) fn keep_request(&mut self) {
        self.idle.extend(self.request.idle.take());
        self.changes.keep_request();
        self.stamps.keep_request();
        self.request = Request::default();
    }

    pub(crate) fn undo_request(&mut self) {
        self.changes.roll_back_request();
        debug_assert!(self.changes.of_request().is_empty(), "no change of the request remains");
        self.stamps.roll_back(0);
        self.request = Request::default();
    }

    /// The size of all changed keys and values, in bytes.
    pub(crate) fn changed_bytes(&self) -> usize {
        self.changes.bytes()
    }

    /// Ends the draft.
    ///
    /// # Errors
    /// The draft has changes or messages, but a read failed or the changes were too large.
    pub fn finish(mut self) -> Result<Effects> {
        self.request.check()?;
        let messages = self.request.take_messages();
        let expired = self.request.expired_keys().cloned().collect();
        let Request { is_changed, needs_space, idle, flush, .. } = std::mem::take(&mut self.request);
        self.idle.extend(idle);
        let Sealed { changes, update, .. } = self.seal();
        update.commit();
        let changes = changes.into_iter().map(|(key, content)| (key, content.map(Content::into_held))).collect();
        Ok(Effects { changes, is_changed, expired, messages, needs_space, flush: flush.map(|flush| *flush) })
    }

    /// Whether a read has failed only because the draft [writes nothing](Writing::Nothing).
    pub(crate) fn has_missed(&self) -> bool {
        self.has_missed
    }

    /// Whether the draft can be discarded without making its results wrong: all reads have succeeded, and it has no
    /// message and no change, not even the removal of an expired key or field.
    #[must_use]
    pub fn has_only_read(&self) -> bool {
        self.request.failure.is_none() && !self.request.has_effect() && self.changes.all().next().is_none()
    }

    /// Ends the draft of a round.
    pub(crate) fn seal(self) -> Sealed {
        seal::seal(self.trees, self.source, self.changes, self.idle, self.now)
    }

    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        deadline::check()?;
        if let Some(changed) = self.changes.get(key) {
            return Ok(changed.clone());
        }
        match self.source.read(key, wants_value).inspect_err(|error| self.request.failure = Some(error.clone()))? {
            Some(held) if !held.has_ended(self.now) => Ok(Some(held)),
            // Only the draft whose effects are repeated decides about the expiry of fields.
            Some(held) if !self.adds_trash && !held.is_expired(self.now) => Ok(Some(held)),
            // The trash needs the head of a collection that has ended.
            Some(held) if held.kind != Kind::String && !wants_value => self.read(key, true),
            Some(held) => {
                self.remove_ended(key, &held);
                self.check_memory(&self.footprint()).map(|()| None)
            }
            None => Ok(None),
        }
    }

    /// Removes a key that has expired, or whose fields have, or that a flush hides.
    fn remove_ended(&mut self, key: &[u8], held: &Content) {
        let head = self.removed_head(held);
        if held.expires_at == Some(FLUSHED_AT) {
            let cause = self.flushes.as_ref().map_or(Cause::Request, |flushes| flushes.cause_for(key));
            self.request.ended.push((key.to_vec(), cause));
        } else if held.is_expired(self.now) {
            self.request.ended.push((key.to_vec(), Cause::Expiry));
        } else {
            let count = head.as_ref().map_or(0, |head| head.roots[0].count());
            self.request.ended_keys.push(ExpiredFields { key, count }.to_message());
            self.request.ended_keys.push((ENDED_HASH_CHANNEL.to_vec(), key.to_vec()));
        }
        if let Some(head) = head {
            for (key, content) in self.disposal(&head) {
                self.changes.set_for_request(key, content);
            }
        }
        self.changes.set_for_request(key.to_vec(), None);
    }

    /// Like [`put`](Self::put), without checking the limits.
    pub(crate) fn replace(&mut self, key: Vec<u8>, held: Held) -> Result<()> {
        if self.adds_trash
            && self.may_have_collections
            && !is_internal(&key)
            && let Some(old) = self.read(&key, false)?
            && let Some(old) = self.head_of(&key, old)?
        {
            if self.keeps_pages(&old, &held) {
                return self.replace_pages(key, &old, &held);
            }
            // A collection that only gets another expiry keeps its pages.
            if old.kind != held.kind || old.text() != held.value || held.is_expired(self.now) {
                self.discard(&old);
            }
        }
        self.store(key, Some(held));
        Ok(())
    }

    /// The head of a key that was read without its value; `None` for a string in one record.
    fn head_of(&mut self, key: &[u8], content: Content) -> Result<Option<Content>> {
        match content.kind {
            Kind::String => Ok(None),
            _ if content.has_value() => Ok(Some(content)),
            _ => self.content(key),
        }
    }

    /// Stores or removes a key, without regard to its old value.
    fn store(&mut self, key: Vec<u8>, held: Option<Held>) {
        self.store_content(key, held.filter(|held| !held.is_expired(self.now)).map(Content::from));
    }

    fn store_content(&mut self, key: Vec<u8>, content: Option<Content>) {
        self.request.is_changed = true;
        self.request.needs_space |= content.is_some() && !self.may_use_reserve;
        self.may_have_collections |= content.as_ref().is_some_and(|content| content.kind != Kind::String);
        self.stamps.record_write(&key);
        self.changes.set(key, content);
    }

    fn discard(&mut self, old: &Content) {
        self.removed_head(old).inspect(|head| self.dispose(head));
    }

    /// The head whose pages the draft must free with a value. A damaged head has none; `repair` removes its pages.
    fn removed_head(&self, old: &Content) -> Option<Head> {
        Some(self.adds_trash.then(|| old.to_collection())??.head.clone())
    }

    /// The changes that free the pages and the journal of a collection, or put them into the trash.
    fn disposal(&self, head: &Head) -> impl Iterator<Item = ContentChange> + use<> {
        if head.id != 0 {
            self.trees.forget(head.id);
        }
        head.disposal().into_iter().map(|(key, value)| (key, value.map(|value| Held::new(value, None).into())))
    }
}

impl Source for Draft<'_> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        Draft::read(self, key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.may_have_collections
    }

    fn visit_keys(&mut self, database: u8, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.changes.stored_keys().for_each(&mut *visit);
        self.source.visit_keys(database, visit)
    }

    fn page_of_keys(&mut self, database: u8, cursor: u64, count: usize) -> Result<Option<KeyPage>> {
        let Some((mut keys, next)) = self.source.page_of_keys(database, cursor, count)? else { return Ok(None) };
        // New keys have no place in the order of the source yet, so the first page has them.
        for key in self.changes.stored_keys().take_while(|_| cursor == 0) {
            if split(key).0 == database && !is_internal(key) && self.source.read(key, false)?.is_none() {
                keys.push(key.to_vec());
            }
        }
        Ok(Some((keys, next)))
    }

    fn count_keys(&mut self, database: u8) -> Result<Option<u64>> {
        if self.is_flushing(Some(database)) {
            return Ok(None);
        }
        let Some(mut count) = self.source.count_keys(database)? else { return Ok(None) };
        for Changed { key, content, .. } in self.changes.all().filter(|changed| belongs_to(changed.key, database)) {
            let existed = self.source.read(key, false)?.is_some();
            count = (count + u64::from(content.is_some())).saturating_sub(existed.into());
        }
        Ok(Some(count))
    }
}

/// A hash of the value, the expiry and the type; 0 if the key is missing.
#[must_use]
pub fn version_of(held: Option<&Held>) -> u64 {
    let Some(Held { value, expires_at, kind }) = held else { return 0 };
    let mut hasher = SipHasher13::new();
    hasher.write(if *kind == Kind::String { value } else { without_journal(value) });
    hasher.write_u64(expires_at.unwrap_or(u64::MAX));
    // The version of a string is part of replicated logs, so it can't include the type.
    if *kind != Kind::String {
        hasher.write(kind.name().as_bytes());
    }
    hasher.finish().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interface::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_BATCH_BYTES};
    use crate::interface::operation::{Action, Expected, Expiry, ExpiryCondition, Operation};

    /// A store in which every key has the longest value, except `damaged` and `expired`.
    fn long_values(key: &[u8], _: bool) -> Result<Option<Held>> {
        match key {
            b"damaged" => Err(Error::corrupt("file", "damaged")),
            b"expired" => Ok(Some(Held::new(Vec::new(), Some(1)))),
            _ => Ok(Some(Held::new(vec![b'v'; DEFAULT_MAX_VALUE_BYTES], None))),
        }
    }

    fn too_many_keys() -> impl Iterator<Item = Vec<u8>> {
        (0..=MAX_BATCH_BYTES / DEFAULT_MAX_VALUE_BYTES).map(|key| vec![b'k'; key])
    }

    /// Each operation in this transaction is a small request, but rewrites a long value.
    #[test]
    fn a_transaction_over_the_batch_limit_changes_nothing() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        let action = Action::Expire { expiry: Expiry::At(9), condition: ExpiryCondition::Always };
        let expire = |key| Operation::Update { key, condition: Expected::Anything, action: action.clone() };
        let result = draft.apply(Operation::all(too_many_keys().map(expire)));
        assert!(matches!(result, Err(Error::TooLarge { what: Measure::Batch, .. })), "{result:?}");
        assert!(draft.finish().unwrap().changes.is_empty());
    }

    #[test]
    fn ignoring_an_error_does_not_store_half_of_a_request() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        for key in too_many_keys() {
            let _ = draft.atomically(|draft| draft.put(key, long_values(b"", true)?.unwrap()));
        }
        assert!(matches!(draft.finish(), Err(Error::TooLarge { what: Measure::Batch, .. })));

        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        assert!(draft.remove(b"key").unwrap() && draft.atomically(|draft| draft.get(b"damaged")).is_err());
        assert!(matches!(draft.finish(), Err(Error::Corruption { .. })));
    }

    #[test]
    fn a_read_removes_no_more_expired_keys_than_its_budget_allows() {
        let removed = [3, 4].map(|count| {
            let mut source = |_: &[u8], wants_value| long_values(b"expired", wants_value);
            let mut draft = Draft::new(&mut source, Limits::default(), 1);
            draft.set_memory_budget(Some(MemoryBudget::new(|it| if it.removals > 3 { usize::MAX } else { 100 }, 100)));
            assert_eq!((0..count).all(|key| draft.peek(&[key]).is_ok()), draft.check_final_size().is_ok());
            draft.finish().ok().map(|effects| effects.changes.len())
        });
        assert_eq!(removed, [Some(3), None]);
    }

    #[test]
    fn undone_work_still_removes_the_expired_keys_that_it_read() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        let undone = draft.atomically(|draft| {
            assert!(draft.remove(b"key").unwrap() && draft.get(b"expired").unwrap().is_none());
            Err::<(), ()>(())
        });
        let effects = draft.finish().unwrap();
        assert!(undone.is_err() && !effects.is_changed);
        assert_eq!(effects.changes, [(b"expired".to_vec(), None)]);
        assert_eq!(effects.expired, [b"expired"]);
    }

    #[test]
    fn undone_work_publishes_nothing_and_needs_no_space() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        for (payload, result) in [("undone", Err(())), ("kept", Ok(()))] {
            let work = |draft: &mut Draft<'_>| {
                draft.may_use_reserve(result.is_ok());
                draft.put(b"key".to_vec(), Held::new(Vec::new(), None)).unwrap();
                draft.publish(b"channel".to_vec(), payload.into());
                result
            };
            assert_eq!(draft.atomically(work), result);
        }
        let effects = draft.finish().unwrap();
        assert!(effects.is_changed && !effects.needs_space);
        assert_eq!(effects.messages, [(b"channel".to_vec(), b"kept".to_vec())]);
    }
}
