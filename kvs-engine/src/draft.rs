//! `Draft` is a working copy of a store. A request reads keys through the draft and changes them in the draft. The
//! engine then stores the draft's [`Effects`] as one atomic step, so discarding a draft undoes the request.
//!
//! Invariants:
//! * a draft has one timestamp, so no key expires while a request runs;
//! * a draft holds only changes. It reads all other keys from its [`Source`], which must not change meanwhile;
//! * after a failed read, or after too many changes, the draft's changes are never stored.

mod decimal;
mod operations;

use std::collections::BTreeMap;
use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

pub use decimal::sum as decimal_sum;

use crate::error::{Error, Result};
use crate::kind::Kind;
use crate::limits::Limits;

/// The value and expiry of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// The value; empty if the reader did not request it.
    pub value: Vec<u8>,
    /// When the key expires, in milliseconds since 1970; `None` if the key never expires.
    pub expires_at: Option<u64>,
    /// The type of the value.
    pub kind: Kind,
}

impl Held {
    /// A string.
    #[must_use]
    pub fn new(value: Vec<u8>, expires_at: Option<u64>) -> Self {
        Self::of_kind(Kind::String, value, expires_at)
    }

    /// A value of any type.
    #[must_use]
    pub fn of_kind(kind: Kind, value: Vec<u8>, expires_at: Option<u64>) -> Self {
        Self { value, expires_at, kind }
    }

    /// A copy, without the value unless `wants_value` is set.
    #[must_use]
    pub fn copy(&self, wants_value: bool) -> Self {
        Self { value: if wants_value { self.value.clone() } else { Vec::new() }, ..*self }
    }

    pub(crate) fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }
}

/// A key and its new value; `None` removes the key.
pub type Change = (Vec<u8>, Option<Held>);

/// The keys that a draft reads.
pub trait Source {
    /// Reads a key, even if it has expired. May leave out the value unless `wants_value` is set.
    ///
    /// # Errors
    /// [`Error::Corruption`] and I/O errors.
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>>;
}

impl<F: FnMut(&[u8], bool) -> Result<Option<Held>>> Source for F {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        self(key, wants_value)
    }
}

/// What an engine must store for a draft.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Effects {
    /// The changes in ascending key order. They include a removal for each expired key that was read, so that a key
    /// can't reappear after it was reported as missing.
    pub changes: Vec<Change>,
    /// Whether the request has changed a key. The removal of an expired key does not count.
    pub is_changed: bool,
    /// The number of expired keys that were read.
    pub expired_keys: u64,
}

/// The changes of one request, on top of a store.
pub struct Draft<'a> {
    source: &'a mut dyn Source,
    changes: BTreeMap<Vec<u8>, Option<Held>>,
    /// The size of the keys and values in `changes`, in bytes.
    changed_bytes: usize,
    /// The size of the changes in the enclosing drafts, in bytes.
    outer_bytes: usize,
    is_changed: bool,
    expired_keys: u64,
    /// Why the changes must not be stored.
    failure: Option<Error>,
    limits: Limits,
    now: u64,
}

impl<'a> Draft<'a> {
    /// Creates a draft without changes. Keys that expire at or before `now` count as missing.
    pub fn new(source: &'a mut dyn Source, limits: Limits, now: u64) -> Self {
        Self {
            source,
            changes: BTreeMap::new(),
            changed_bytes: 0,
            outer_bytes: 0,
            is_changed: false,
            expired_keys: 0,
            failure: None,
            limits,
            now,
        }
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

    /// Like [`get`](Self::get), but may leave out the value.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn peek(&mut self, key: &[u8]) -> Result<Option<Held>> {
        self.read(key, false)
    }

    /// Stores a value. If its expiry is in the past, removes the key instead.
    ///
    /// # Errors
    /// [`Error::TooLarge`], and as [`check_size`](Self::check_size).
    pub fn put(&mut self, key: Vec<u8>, held: Held) -> Result<()> {
        self.limits.check_key(&key)?;
        self.limits.check_value(&held.value)?;
        self.set(key, held.value, held.expires_at);
        self.check_size()
    }

    /// Removes a key; returns whether it existed.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn remove(&mut self, key: &[u8]) -> Result<bool> {
        let exists = self.peek(key)?.is_some();
        if exists {
            self.is_changed = true;
            self.change(key.to_vec(), None);
        }
        Ok(exists)
    }

    /// Checks that the changes fit into one batch.
    ///
    /// # Errors
    /// [`Error::TooLarge`]. The draft's changes are then never stored.
    pub fn check_size(&mut self) -> Result<()> {
        let checked = self.limits.check_batch(self.outer_bytes + self.changed_bytes);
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
        let mut source = |key: &[u8], wants_value| self.read(key, wants_value);
        let mut inner = Draft { outer_bytes, ..Draft::new(&mut source, limits, now) };
        let result = work(&mut inner);
        let Draft { changes, is_changed, failure, .. } = inner;
        self.failure = self.failure.take().or(failure);
        if result.is_ok() {
            self.is_changed |= is_changed;
            changes.into_iter().for_each(|(key, held)| self.change(key, held));
        }
        result
    }

    /// Ends the draft.
    ///
    /// # Errors
    /// The draft has changes, but a read failed or the changes were too large.
    pub fn finish(self) -> Result<Effects> {
        let Self { changes, is_changed, expired_keys, failure, .. } = self;
        match failure {
            Some(failure) if is_changed => Err(failure),
            _ => Ok(Effects { changes: changes.into_iter().collect(), is_changed, expired_keys }),
        }
    }

    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        if let Some(changed) = self.changes.get(key) {
            return Ok(changed.as_ref().map(|held| held.copy(wants_value)));
        }
        let held = self.source.read(key, wants_value).inspect_err(|error| self.failure = Some(error.clone()))?;
        if held.as_ref().is_some_and(|held| held.is_expired(self.now)) {
            self.expired_keys += 1;
            self.change(key.to_vec(), None);
            return Ok(None);
        }
        Ok(held)
    }

    fn failure(&self) -> Option<&Error> {
        self.failure.as_ref()
    }

    fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    /// Like [`put`](Self::put), without checking the limits.
    fn set(&mut self, key: Vec<u8>, value: Vec<u8>, expires_at: Option<u64>) {
        let held = Held { value, expires_at };
        self.is_changed = true;
        self.change(key, (!held.is_expired(self.now)).then_some(held));
    }

    fn change(&mut self, key: Vec<u8>, held: Option<Held>) {
        let key_bytes = key.len();
        let bytes_of = |held: &Option<Held>| key_bytes + held.as_ref().map_or(0, |held| held.value.len());
        self.changed_bytes += bytes_of(&held);
        self.changed_bytes -= self.changes.insert(key, held).as_ref().map_or(0, bytes_of);
    }
}

/// A hash of the value and the expiry; 0 if the key is missing.
#[must_use]
pub fn version_of(held: Option<&Held>) -> u64 {
    let Some(Held { value, expires_at }) = held else { return 0 };
    let mut hasher = SipHasher13::new();
    hasher.write(value);
    hasher.write_u64(expires_at.unwrap_or(u64::MAX));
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
        assert_eq!((effects.changes, effects.expired_keys), (vec![(b"expired".to_vec(), None)], 1));
    }
}
