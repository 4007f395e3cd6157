//! `Draft` is a working copy of a store. A request reads keys through the draft and changes them in the draft. The
//! engine then stores the draft's [`Effects`] as one atomic step, so discarding a draft undoes the request.
//!
//! Invariants:
//! * a draft has one timestamp, so no key expires while a request runs;
//! * a draft holds only changes. It reads all other keys from its [`Source`], which must not change meanwhile;
//! * after a failed read, or after too many changes, the draft's changes are never stored;
//! * when a collection is replaced, removed or expires, the same draft frees its pages or puts them into the trash.

mod decimal;
mod operations;
mod source;

use std::collections::BTreeMap;
use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

pub use decimal::sum as decimal_sum;
pub use source::{Change, Held, KnownSource, Listed, Source};
pub(crate) use source::{check_listed, collect_listed};

use crate::database::is_internal;
use crate::error::{Error, Result};
use crate::head::disposal_of;
use crate::kind::{Kind, WRONG_TYPE};
use crate::limits::{Limits, ProgramLimits, check};

/// What an engine must store for a draft.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Effects {
    /// The changes in ascending key order. They include a removal for each expired key that was read, so that a key
    /// can't reappear after it was reported as missing.
    pub changes: Vec<Change>,
    /// Whether the request has changed a key. The removal of an expired key does not count.
    pub is_changed: bool,
    /// The expired keys that were read.
    pub expired: Vec<Vec<u8>>,
    /// The channel and the payload of each published message, in order.
    pub messages: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether a full disk must refuse the changes. Otherwise, they may use the space that is reserved for removals.
    pub needs_space: bool,
    /// Whether the changes keep running jobs alive. They may use half of the reserve of a full disk.
    #[doc(hidden)]
    pub is_upkeep: bool,
}

/// The changes of one request, on top of a store.
pub struct Draft<'a> {
    source: &'a mut dyn Source,
    changes: BTreeMap<Vec<u8>, Option<Held>>,
    /// The size of the keys and values in `changes`, and of the messages, in bytes.
    changed_bytes: usize,
    /// The size of the changes in the enclosing drafts, in bytes.
    outer_bytes: usize,
    is_changed: bool,
    expired: Vec<Vec<u8>>,
    messages: Vec<(Vec<u8>, Vec<u8>)>,
    needs_space: bool,
    is_upkeep: bool,
    may_use_reserve: bool,
    /// Whether the draft puts the pages of the collections that it removes into the trash.
    adds_trash: bool,
    /// Whether the source or the changes may have a collection.
    may_have_collections: bool,
    /// Why the changes must not be stored.
    failure: Option<Error>,
    limits: Limits,
    program_limits: ProgramLimits,
    /// The memory of the elements that were loaded through this draft, in bytes.
    result_bytes: usize,
    now: u64,
}

impl<'a> Draft<'a> {
    /// Creates a draft without changes. Keys that expire at or before `now` count as missing.
    pub fn new(source: &'a mut dyn Source, limits: Limits, now: u64) -> Self {
        Self {
            may_have_collections: source.may_have_collections(),
            source,
            changes: BTreeMap::new(),
            changed_bytes: 0,
            outer_bytes: 0,
            is_changed: false,
            expired: Vec::new(),
            messages: Vec::new(),
            needs_space: false,
            is_upkeep: false,
            may_use_reserve: false,
            adds_trash: true,
            failure: None,
            limits,
            program_limits: ProgramLimits::default(),
            result_bytes: 0,
            now,
        }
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

    /// Lets all changes so far use the reserve of a full disk, even if they add data.
    #[doc(hidden)]
    pub fn grant_reserve(&mut self) {
        self.needs_space = false;
    }

    /// See [`Effects::is_upkeep`].
    #[doc(hidden)]
    pub fn mark_as_upkeep(&mut self) {
        self.is_upkeep = true;
    }

    pub(crate) fn set_program_limits(&mut self, limits: ProgramLimits) {
        self.program_limits = limits;
    }

    /// Counts the memory of an element before it is loaded.
    pub(crate) fn count_result(&mut self, bytes: usize) -> Result<()> {
        self.result_bytes = self.result_bytes.saturating_add(bytes);
        check("reply in memory", self.result_bytes, self.program_limits.result_bytes)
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

    /// The value and expiry of a key; `None` if the key is missing or has expired.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Held>> {
        self.read(key, true)
    }

    /// Like [`get`](Self::get), for a key that must be a string.
    ///
    /// # Errors
    /// [`WRONG_TYPE`], and the errors of the [`Source`].
    pub fn get_string(&mut self, key: &[u8]) -> Result<Option<Held>> {
        match self.get(key)? {
            Some(held) if held.kind != Kind::String => Err(WRONG_TYPE),
            held => Ok(held),
        }
    }

    /// Like [`get`](Self::get), but may leave out the value.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn peek(&mut self, key: &[u8]) -> Result<Option<Held>> {
        self.read(key, false)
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
        if !is_internal(&key) {
            self.limits.check_key(&key)?;
        }
        self.store(key, head);
        self.check_size()
    }

    /// Removes a key of any type; returns whether it existed.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn remove(&mut self, key: &[u8]) -> Result<bool> {
        let Some(old) = self.peek(key)? else { return Ok(false) };
        if old.kind != Kind::String
            && let Some(old) = self.get(key)?
        {
            self.discard(&old);
        }
        self.store(key.to_vec(), None);
        Ok(true)
    }

    /// Publishes a message once the changes of the draft are durable.
    pub fn publish(&mut self, channel: Vec<u8>, payload: Vec<u8>) {
        self.changed_bytes += channel.len() + payload.len();
        self.messages.push((channel, payload));
    }

    /// Checks that the changes are within their limit, which always allows one key and one value.
    ///
    /// # Errors
    /// [`Error::TooLarge`]. The draft's changes are then never stored.
    pub fn check_size(&mut self) -> Result<()> {
        let limit_bytes = self.program_limits.change_bytes.max(self.limits.key_bytes + self.limits.value_bytes);
        let checked = check("batch", self.outer_bytes + self.changed_bytes, limit_bytes);
        checked.inspect_err(|error| self.failure = Some(error.clone()))
    }

    /// Runs `work` on a draft of its own, and keeps its changes only if it succeeds.
    ///
    /// # Errors
    /// The error of `work`.
    pub fn atomically<T, E>(
        &mut self,
        work: impl FnOnce(&mut Draft<'_>) -> std::result::Result<T, E>,
    ) -> std::result::Result<T, E> {
        let (limits, now, outer_bytes) = (self.limits, self.now, self.outer_bytes + self.changed_bytes);
        let Self { may_use_reserve, adds_trash, program_limits, .. } = *self;
        let empty = Draft::new(self, limits, now);
        let mut inner = Draft { outer_bytes, may_use_reserve, adds_trash, program_limits, ..empty };
        let result = work(&mut inner);
        let Draft { changes, changed_bytes, may_have_collections, is_changed, messages, needs_space, failure, .. } =
            inner;
        self.failure = self.failure.take().or(failure);
        if result.is_ok() {
            self.is_changed |= is_changed;
            self.needs_space |= needs_space;
            if self.changes.is_empty() && self.messages.is_empty() {
                self.may_have_collections |= may_have_collections;
                (self.changes, self.messages, self.changed_bytes) = (changes, messages, changed_bytes);
            } else {
                changes.into_iter().for_each(|(key, held)| self.change(key, held));
                messages.into_iter().for_each(|(channel, payload)| self.publish(channel, payload));
            }
        }
        result
    }

    /// Ends the draft.
    ///
    /// # Errors
    /// The draft has changes or messages, but a read failed or the changes were too large.
    pub fn finish(self) -> Result<Effects> {
        let Self { changes, is_changed, expired, messages, needs_space, is_upkeep, failure, .. } = self;
        match failure {
            Some(failure) if is_changed || !messages.is_empty() => Err(failure),
            _ => Ok(Effects {
                changes: changes.into_iter().collect(),
                is_changed,
                expired,
                messages,
                needs_space,
                is_upkeep,
            }),
        }
    }

    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        if let Some(changed) = self.changes.get(key) {
            return Ok(changed.as_ref().map(|held| held.copy(wants_value)));
        }
        match self.source.read(key, wants_value).inspect_err(|error| self.failure = Some(error.clone()))? {
            Some(held) if !held.is_expired(self.now) => Ok(Some(held)),
            // The trash needs the head of an expired collection.
            Some(held) if held.kind != Kind::String && !wants_value => self.read(key, true),
            Some(held) => {
                self.discard(&held);
                self.expired.push(key.to_vec());
                self.change(key.to_vec(), None);
                Ok(None)
            }
            None => Ok(None),
        }
    }

    fn failure(&self) -> Option<&Error> {
        self.failure.as_ref()
    }

    fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    /// Like [`put`](Self::put), without checking the limits.
    pub(crate) fn replace(&mut self, key: Vec<u8>, held: Held) -> Result<()> {
        if self.adds_trash
            && self.may_have_collections
            && !is_internal(&key)
            && self.peek(&key)?.is_some_and(|old| old.kind != Kind::String)
            && let Some(old) = self.get(&key)?
            // A collection that only gets another expiry keeps its pages.
            && (old.kind != held.kind || old.value != held.value || held.is_expired(self.now))
        {
            self.discard(&old);
        }
        self.store(key, Some(held));
        Ok(())
    }

    /// Stores or removes a key, without regard to its old value.
    fn store(&mut self, key: Vec<u8>, held: Option<Held>) {
        let held = held.filter(|held| !held.is_expired(self.now));
        self.is_changed = true;
        self.needs_space |= held.is_some() && !self.may_use_reserve;
        self.change(key, held);
    }

    /// Frees the pages of a collection, or puts them into the trash. Does nothing for a string.
    fn discard(&mut self, old: &Held) {
        if self.adds_trash && old.kind != Kind::String {
            for (key, value) in disposal_of(&old.value) {
                self.change(key, value.map(|value| Held::new(value, None)));
            }
        }
    }

    fn change(&mut self, key: Vec<u8>, held: Option<Held>) {
        self.may_have_collections |= held.as_ref().is_some_and(|held| held.kind != Kind::String);
        let key_bytes = key.len();
        let bytes_of = |held: &Option<Held>| key_bytes + held.as_ref().map_or(0, |held| held.value.len());
        self.changed_bytes += bytes_of(&held);
        self.changed_bytes -= self.changes.insert(key, held).as_ref().map_or(0, bytes_of);
    }
}

/// A draft is the source of the drafts inside it.
impl Source for Draft<'_> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        Draft::read(self, key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.may_have_collections
    }

    fn visit_keys(&mut self, database: u8, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.changes.iter().filter(|(_, held)| held.is_some()).for_each(|(key, _)| visit(key));
        self.source.visit_keys(database, visit)
    }
}

/// A hash of the value, the expiry and the type; 0 if the key is missing.
#[must_use]
pub fn version_of(held: Option<&Held>) -> u64 {
    let Some(Held { value, expires_at, kind }) = held else { return 0 };
    let mut hasher = SipHasher13::new();
    hasher.write(value);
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
    use crate::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_BATCH_BYTES};
    use crate::operation::{Action, Expected, Expiry, ExpiryCondition, Operation};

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
        assert!(matches!(result, Err(Error::TooLarge { what: "batch", .. })), "{result:?}");
        assert!(draft.finish().unwrap().changes.is_empty());
    }

    #[test]
    fn ignoring_an_error_does_not_store_half_of_a_request() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        for key in too_many_keys() {
            let _ = draft.atomically(|draft| draft.put(key, long_values(b"", true)?.unwrap()));
        }
        assert!(matches!(draft.finish(), Err(Error::TooLarge { what: "batch", .. })));

        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        assert!(draft.remove(b"key").unwrap() && draft.atomically(|draft| draft.get(b"damaged")).is_err());
        assert!(matches!(draft.finish(), Err(Error::Corruption { .. })));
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
