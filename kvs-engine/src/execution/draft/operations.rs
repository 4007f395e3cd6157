//! Computes the result and the changes of each [`Operation`] on a [`Draft`]. All engines share these rules.
//!
//! Invariant: the rules never change, because every member of a replicated store must get the same result from an entry
//! of the log, whatever its version.

use super::{Draft, Held, decimal, version_of};
use crate::error::{Error, Result};
use crate::interface::operation::{Action, Expected, Expiry, Mutation, Operation, Outcome};
use crate::pages::head::parse_integer;

impl Draft<'_> {
    /// Applies an operation whose keys and values are within the limits. An operation that fails changes nothing.
    ///
    /// # Errors
    /// The errors of the operation, and errors of reading a key.
    pub fn apply(&mut self, operation: Operation) -> Result<Outcome> {
        if !matches!(operation, Operation::Transaction { .. }) {
            return run(self, operation);
        }
        self.in_savepoint(|draft, savepoint| {
            let outcome = run(draft, operation);
            // Checking the size of the request is not enough, because a short operation can rewrite a long value.
            draft.limits().check_batch(draft.changes.bytes_since(savepoint)).and(outcome)
        })
    }
}

fn run(draft: &mut Draft<'_>, operation: Operation) -> Result<Outcome> {
    match operation {
        Operation::Get { key } => value(draft, &key).map(Outcome::Value),
        Operation::Set { key, value } => {
            draft.replace(key, Held::new(value, None))?;
            Ok(Outcome::Done)
        }
        Operation::SetIf { key, value, condition, old } => {
            let before = if old { draft.get_string(&key)? } else { draft.peek(&key)? };
            let stored = condition.holds(before.is_some());
            if stored {
                draft.replace(key, Held::new(value, None))?;
            }
            Ok(if old { Outcome::Value(before.map(|held| held.value)) } else { Outcome::Stored(stored) })
        }
        Operation::Remove { key } => draft.remove(&key)?.then_some(Outcome::Done).ok_or(Error::KeyNotFound),
        Operation::Take { key } => {
            let value = value(draft, &key)?;
            draft.remove(&key)?;
            Ok(Outcome::Value(value))
        }
        Operation::Batch(mutations) => {
            for mutation in mutations {
                match mutation {
                    Mutation::Set { key, value } => draft.replace(key, Held::new(value, None))?,
                    Mutation::Remove { key } => drop(draft.remove(&key)?),
                }
            }
            Ok(Outcome::Done)
        }
        Operation::Update { key, condition, action } => match holds(draft, &key, &condition)? {
            true => update(draft, key, action),
            false => Ok(Outcome::Stored(false)),
        },
        Operation::Transaction { conditions, operations, stops_at_error } => {
            for (key, condition) in &conditions {
                if !holds(draft, key, condition)? {
                    return Ok(Outcome::Stored(false));
                }
            }
            let mut results = Vec::with_capacity(operations.len());
            for operation in operations {
                let result = run(draft, operation);
                if let Some(unreadable) = &draft.request.failure {
                    return Err(unreadable.clone());
                }
                let stops = stops_at_error && result.is_err();
                results.push(result);
                if stops {
                    break;
                }
            }
            Ok(Outcome::All(results))
        }
    }
}

fn update(draft: &mut Draft<'_>, key: Vec<u8>, action: Action) -> Result<Outcome> {
    let held = match &action {
        Action::Remove | Action::Set { expiry: Expiry::Never | Expiry::At(_), .. } => None,
        Action::Set { .. } | Action::ReadExpiry => draft.peek(&key)?,
        Action::Expire { .. } => draft.get(&key)?,
        _ => draft.get_string(&key)?,
    };
    let expires_at = held.as_ref().and_then(|held| held.expires_at);
    let kind = held.as_ref().map(|held| held.kind).unwrap_or_default();
    let old = held.map(|held| held.value);
    match action {
        Action::Set { value, expiry } => {
            draft.replace(key, Held::new(value, expiry.after(expires_at)))?;
            Ok(Outcome::Stored(true))
        }
        Action::Remove => draft.remove(&key).map(Outcome::Stored),
        Action::Add { by } => {
            let old = old.map_or(Some(0), |old| parse_integer(&old));
            let old = old.ok_or(wrong("value is not an integer or out of range"))?;
            let sum = old.checked_add(by).ok_or(wrong("increment or decrement would overflow"))?;
            draft.store(key, Some(Held::new(sum.to_string().into_bytes(), expires_at)));
            Ok(Outcome::Number(sum))
        }
        Action::AddDecimal { by } => {
            let sum = std::str::from_utf8(old.as_deref().unwrap_or(b"0")).ok().and_then(|old| decimal::sum(old, &by));
            let sum = sum.ok_or(wrong("value is not a valid float"))?;
            draft.store(key, Some(Held::new(sum.clone().into_bytes(), expires_at)));
            Ok(Outcome::Value(Some(sum.into_bytes())))
        }
        Action::Append { value } => {
            let mut longer = old.unwrap_or_default();
            longer.extend_from_slice(&value);
            draft.limits().check_value(&longer)?;
            let length = i64::try_from(longer.len()).expect("the length of a value");
            draft.store(key, Some(Held::new(longer, expires_at)));
            Ok(Outcome::Number(length))
        }
        Action::Expire { expiry, condition } => {
            let Some(value) = old else { return Ok(Outcome::Stored(false)) };
            let later = expiry.after(expires_at);
            if !condition.holds(expires_at, later) || matches!(expiry, Expiry::Later(_)) && expires_at.is_none() {
                return Ok(Outcome::Stored(false));
            }
            if later == expires_at {
                draft.touch(&key);
            } else {
                draft.replace(key, Held::of_kind(kind, value, later))?;
            }
            Ok(Outcome::Stored(true))
        }
        Action::ReadExpiry => old.map(|_| Outcome::ExpiresAt(expires_at)).ok_or(Error::KeyNotFound),
    }
}

fn value(draft: &mut Draft<'_>, key: &[u8]) -> Result<Option<Vec<u8>>> {
    Ok(draft.get_string(key)?.map(|Held { value, .. }| value))
}

fn holds(draft: &mut Draft<'_>, key: &[u8], condition: &Expected) -> Result<bool> {
    Ok(match condition {
        Expected::Anything => true,
        Expected::Missing => draft.peek(key)?.is_none(),
        Expected::Present => draft.peek(key)?.is_some(),
        Expected::Value(value) => draft.get_string(key)?.is_some_and(|held| held.value == *value),
        Expected::Version(version) => version_of(draft.get(key)?.as_ref()) == *version,
    })
}

fn wrong(reason: &'static str) -> Error {
    Error::WrongValue { reason }
}
