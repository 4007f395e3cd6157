//! `Draft` computes the result and the changes of an operation from the current values of its keys. All engines share
//! these rules. This module does no I/O.
//!
//! An engine locks and reads the keys of an operation, adds their values to a draft, and writes the draft's changes as
//! one atomic step.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

use crate::decimal;
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::operation::{Action, Expected, Expiry, Mutation, Operation, Outcome};

/// The value and expiry of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) value: Vec<u8>,
    /// When the key expires, in milliseconds since 1970; `None` if the key never expires.
    pub(crate) expires_at: Option<u64>,
}

impl Held {
    pub(crate) fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }
}

/// A key and its new value; `None` removes the key.
pub(crate) type Change = (Vec<u8>, Option<Held>);

/// An in-memory copy of an operation's keys and values, which `apply` changes.
pub(crate) struct Draft {
    keys: BTreeMap<Vec<u8>, State>,
    /// The undo log of a running transaction: the previous state of each changed key, oldest first.
    replaced: Option<Vec<(Vec<u8>, State)>>,
    limits: Limits,
    now: u64,
}

#[derive(Default)]
struct State {
    held: Option<Held>,
    is_changed: bool,
    is_expired: bool,
}

impl Draft {
    /// Creates an empty draft. Keys that expire at or before `now` count as missing. The limits apply to appended
    /// values and to the total size of a transaction.
    pub(crate) fn new(limits: Limits, now: u64) -> Self {
        Self { keys: BTreeMap::new(), replaced: None, limits, now }
    }

    /// Adds a key's current value to the draft, even if the key has expired. Call this for each key of the operation.
    pub(crate) fn add(&mut self, key: &[u8], held: Option<Held>) {
        let is_expired = held.as_ref().is_some_and(|held| held.is_expired(self.now));
        self.keys.insert(key.to_vec(), State { held: held.filter(|_| !is_expired), is_changed: false, is_expired });
    }

    /// Whether an operation has changed a key. The removal of an expired key does not count.
    pub(crate) fn is_changed(&self) -> bool {
        self.keys.values().any(|state| state.is_changed)
    }

    /// Returns the changes that the engine must write, in ascending key order. The list includes a removal for each
    /// expired key, so that a key can't reappear after it was reported as missing.
    pub(crate) fn changes(self) -> Vec<Change> {
        let written = self.keys.into_iter().filter(|(_, state)| state.is_changed || state.is_expired);
        written.map(|(key, state)| (key, state.held)).collect()
    }

    /// Applies an operation to the draft. An operation that fails leaves the draft unchanged.
    pub(crate) fn apply(&mut self, operation: Operation) -> Result<Outcome> {
        if !matches!(operation, Operation::Transaction { .. }) {
            return self.run(operation);
        }
        self.replaced = Some(Vec::new());
        let outcome = self.run(operation);
        self.check_changes()?;
        outcome
    }

    fn run(&mut self, operation: Operation) -> Result<Outcome> {
        match operation {
            Operation::Get { key } => Ok(Outcome::Value(self.value(&key))),
            Operation::Set { key, value } => {
                self.set(&key, value, None);
                Ok(Outcome::Done)
            }
            Operation::SetIf { key, value, condition, old } => {
                let stored = condition.holds(self.held(&key).is_some());
                let before = if old { self.value(&key) } else { None };
                if stored {
                    self.set(&key, value, None);
                }
                Ok(if old { Outcome::Value(before) } else { Outcome::Stored(stored) })
            }
            Operation::Remove { key } => self.remove(&key).then_some(Outcome::Done).ok_or(Error::KeyNotFound),
            Operation::Take { key } => {
                let value = self.value(&key);
                self.remove(&key);
                Ok(Outcome::Value(value))
            }
            Operation::Batch(mutations) => {
                for mutation in mutations {
                    match mutation {
                        Mutation::Set { key, value } => self.set(&key, value, None),
                        Mutation::Remove { key } => drop(self.remove(&key)),
                    }
                }
                Ok(Outcome::Done)
            }
            Operation::Update { key, condition, action } if self.holds(&key, &condition) => self.update(&key, action),
            Operation::Update { .. } => Ok(Outcome::Stored(false)),
            Operation::Transaction { conditions, operations, stops_at_error } => {
                if !conditions.iter().all(|(key, condition)| self.holds(key, condition)) {
                    return Ok(Outcome::Stored(false));
                }
                let mut results = Vec::with_capacity(operations.len());
                for operation in operations {
                    results.push(self.run(operation));
                    if stops_at_error && results.last().is_some_and(Result::is_err) {
                        break;
                    }
                }
                Ok(Outcome::All(results))
            }
        }
    }

    fn update(&mut self, key: &[u8], action: Action) -> Result<Outcome> {
        let expires_at = self.held(key).and_then(|held| held.expires_at);
        match action {
            Action::Set { value, expiry } => {
                self.set(key, value, expiry.after(expires_at));
                Ok(Outcome::Stored(true))
            }
            Action::Remove => Ok(Outcome::Stored(self.remove(key))),
            Action::Add { by } => {
                let old = self.held(key).map_or(Some(0), |held| parse_integer(&held.value));
                let old = old.ok_or(wrong("value is not an integer or out of range"))?;
                let sum = old.checked_add(by).ok_or(wrong("increment or decrement would overflow"))?;
                self.set(key, sum.to_string().into_bytes(), expires_at);
                Ok(Outcome::Number(sum))
            }
            Action::AddDecimal { by } => {
                let old = self.held(key).map_or(&b"0"[..], |held| &held.value);
                let sum = std::str::from_utf8(old).ok().and_then(|old| decimal::sum(old, &by));
                let sum = sum.ok_or(wrong("value is not a valid float"))?;
                self.set(key, sum.clone().into_bytes(), expires_at);
                Ok(Outcome::Value(Some(sum.into_bytes())))
            }
            Action::Append { value } => {
                let mut longer = self.value(key).unwrap_or_default();
                longer.extend_from_slice(&value);
                self.limits.check_value(&longer)?;
                let length = i64::try_from(longer.len()).expect("the length of a value");
                self.set(key, longer, expires_at);
                Ok(Outcome::Number(length))
            }
            Action::Expire { expiry, condition } => {
                let Some(held) = self.held(key) else { return Ok(Outcome::Stored(false)) };
                let later = expiry.after(expires_at);
                if !condition.holds(expires_at, later) || matches!(expiry, Expiry::Later(_)) && expires_at.is_none() {
                    return Ok(Outcome::Stored(false));
                }
                let value = held.value.clone();
                if later != expires_at {
                    self.set(key, value, later);
                }
                Ok(Outcome::Stored(true))
            }
            Action::ReadExpiry => {
                self.held(key).map(|held| Outcome::ExpiresAt(held.expires_at)).ok_or(Error::KeyNotFound)
            }
        }
    }

    /// Undoes a transaction whose writes exceed the batch limit. Checking the size of the request is not enough,
    /// because a short operation can rewrite a long value.
    fn check_changes(&mut self) -> Result<()> {
        let replaced = self.replaced.take().unwrap_or_default();
        let changed: BTreeSet<&[u8]> = replaced.iter().map(|(key, _)| &key[..]).collect();
        let bytes_of = |key: &[u8]| key.len() + self.held(key).map_or(0, |held| held.value.len());
        let checked = self.limits.check_batch(changed.into_iter().map(bytes_of).sum());
        if checked.is_err() {
            self.keys.extend(replaced.into_iter().rev());
        }
        checked
    }

    fn held(&self, key: &[u8]) -> Option<&Held> {
        self.keys.get(key)?.held.as_ref()
    }

    fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.held(key).map(|held| held.value.clone())
    }

    fn holds(&self, key: &[u8], condition: &Expected) -> bool {
        let held = self.held(key);
        match condition {
            Expected::Anything => true,
            Expected::Missing => held.is_none(),
            Expected::Present => held.is_some(),
            Expected::Value(value) => held.is_some_and(|held| held.value == *value),
            Expected::Version(version) => version_of(held) == *version,
        }
    }

    /// Stores a value. If the expiry time is in the past, removes the key instead.
    fn set(&mut self, key: &[u8], value: Vec<u8>, expires_at: Option<u64>) {
        let held = Held { value, expires_at };
        self.change(key, (!held.is_expired(self.now)).then_some(held));
    }

    /// Removes a key; returns whether it existed.
    fn remove(&mut self, key: &[u8]) -> bool {
        let exists = self.held(key).is_some();
        if exists {
            self.change(key, None);
        }
        exists
    }

    fn change(&mut self, key: &[u8], held: Option<Held>) {
        let old = self.keys.insert(key.to_vec(), State { held, is_changed: true, is_expired: false });
        if let Some(replaced) = &mut self.replaced {
            replaced.push((key.to_vec(), old.unwrap_or_default()));
        }
    }
}

/// A hash of the value and the expiry; 0 if the key is missing.
pub(crate) fn version_of(held: Option<&Held>) -> u64 {
    let Some(Held { value, expires_at }) = held else { return 0 };
    let mut hasher = SipHasher13::new();
    hasher.write(value);
    hasher.write_u64(expires_at.unwrap_or(u64::MAX));
    hasher.finish().max(1)
}

/// Parses an integer in its canonical form: without leading zeros, spaces or a plus sign.
fn parse_integer(value: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(value).ok()?;
    let number: i64 = text.parse().ok()?;
    (number.to_string() == text).then_some(number)
}

fn wrong(reason: &'static str) -> Error {
    Error::WrongValue { reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_BATCH_BYTES};
    use crate::operation::ExpiryCondition;

    /// Each operation in this transaction is a small request, but rewrites a long value.
    #[test]
    fn a_transaction_over_the_batch_limit_changes_nothing() {
        let keys: Vec<Vec<u8>> = (0..=MAX_BATCH_BYTES / DEFAULT_MAX_VALUE_BYTES).map(|key| vec![b'k'; key]).collect();
        let mut draft = Draft::new(Limits::default(), 0);
        let held = || Held { value: vec![b'v'; DEFAULT_MAX_VALUE_BYTES], expires_at: None };
        keys.iter().for_each(|key| draft.add(key, Some(held())));
        let action = Action::Expire { expiry: Expiry::At(9), condition: ExpiryCondition::Always };
        let expire = |key| Operation::Update { key, condition: Expected::Anything, action: action.clone() };
        let operations = keys.into_iter().map(expire).collect();
        let result = draft.apply(Operation::Transaction { conditions: Vec::new(), operations, stops_at_error: false });
        assert!(matches!(result, Err(Error::TooLarge { what: "batch", .. })), "{result:?}");
        assert!(draft.changes().is_empty());
    }
}
