//! Computes the result and the changes of each [`Operation`] on a [`Draft`]. All engines share these rules.
//!
//! Invariant: the rules never change, because every member of a replicated store must get the same result from an entry
//! of the log, whatever its version.

use super::strings::OpenString;
use super::{Draft, Held, decimal, version_of};
use crate::error::{Error, Result};
use crate::interface::kind::Kind;
use crate::interface::operation::{Action, Expected, Expiry, ExpiryCondition, Mutation, Operation, Outcome};
use crate::pages::head::parse_integer;

/// The longest text of a whole number.
const MAX_INTEGER_BYTES: usize = 20;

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
            draft.limits().check_batch(draft.without_paging(draft.changes.bytes_since(savepoint))).and(outcome)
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
        Action::Append { .. } | Action::Expire { .. } | Action::ReadLength => None,
        Action::Set { .. } | Action::ReadExpiry => draft.peek(&key)?,
        Action::Add { .. } => start_of_number(draft, &key)?,
        Action::AddDecimal { .. } => draft.get_string(&key)?,
    };
    let expires_at = held.as_ref().and_then(|held| held.expires_at);
    let old = held.map(|held| held.value);
    match action {
        Action::Set { value, expiry } => {
            draft.replace(key, Held::new(value, expiry.after(expires_at)))?;
            Ok(Outcome::Stored(true))
        }
        Action::Remove => draft.remove(&key).map(Outcome::Stored),
        Action::Add { by } => {
            let old = old.map_or(Some(0), |old| parse_integer(&old));
            let old = old.ok_or(Error::wrong_value("value is not an integer or out of range"))?;
            let sum = old.checked_add(by).ok_or(Error::wrong_value("increment or decrement would overflow"))?;
            draft.store(key, Some(Held::new(sum.to_string().into_bytes(), expires_at)));
            Ok(Outcome::Number(sum))
        }
        Action::AddDecimal { by } => {
            let sum = std::str::from_utf8(old.as_deref().unwrap_or(b"0")).ok().and_then(|old| decimal::sum(old, &by));
            let sum = sum.ok_or(Error::wrong_value("value is not a valid float"))?;
            draft.store(key, Some(Held::new(sum.clone().into_bytes(), expires_at)));
            Ok(Outcome::Value(Some(sum.into_bytes())))
        }
        Action::Append { value } => draft.atomically(|draft| append(draft, &key, &value)),
        Action::Expire { expiry, condition } => expire(draft, key, expiry, condition).map(Outcome::Stored),
        Action::ReadExpiry => old.map(|_| Outcome::ExpiresAt(expires_at)).ok_or(Error::KeyNotFound),
        Action::ReadLength => {
            let string = OpenString::open(draft, &key)?;
            Ok(if string.exists() { length_of(&string) } else { Outcome::Value(None) })
        }
    }
}

/// Enough of a string to show whether it is a whole number.
fn start_of_number(draft: &mut Draft<'_>, key: &[u8]) -> Result<Option<Held>> {
    match draft.content(key)? {
        Some(short) if short.kind == Kind::String && short.bytes() <= MAX_INTEGER_BYTES => Ok(Some(short.into_held())),
        Some(other) => {
            Ok(Some(Held::new(OpenString::open(draft, key)?.read(0..MAX_INTEGER_BYTES + 1)?, other.expires_at)))
        }
        None => Ok(None),
    }
}

fn length_of(string: &OpenString<'_, '_>) -> Outcome {
    Outcome::Number(i64::try_from(string.length()).expect("the length of a value"))
}

fn append(draft: &mut Draft<'_>, key: &[u8], bytes: &[u8]) -> Result<Outcome> {
    let mut string = OpenString::open(draft, key)?;
    string.write(string.length(), bytes)?;

    let length = length_of(&string);
    string.save().map(|()| length)
}

/// Returns whether the key exists, and accepts the expiry.
fn expire(draft: &mut Draft<'_>, key: Vec<u8>, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
    let accepts = |expires_at: Option<u64>| {
        condition.holds(expires_at, expiry.after(expires_at))
            && (expires_at.is_some() || !matches!(expiry, Expiry::Later(_)))
    };
    // A refusal needs no value.
    if condition != ExpiryCondition::Always && !draft.peek(&key)?.is_some_and(|held| accepts(held.expires_at)) {
        return Ok(false);
    }
    let Some(stored) = draft.content(&key)?.filter(|stored| accepts(stored.expires_at)) else { return Ok(false) };

    let later = expiry.after(stored.expires_at);
    if later == stored.expires_at {
        draft.touch(&key);
    } else {
        draft.set_expiry(key, stored, later)?;
    }
    Ok(true)
}

fn value(draft: &mut Draft<'_>, key: &[u8]) -> Result<Option<Vec<u8>>> {
    Ok(draft.get_string(key)?.map(|Held { value, .. }| value))
}

fn holds(draft: &mut Draft<'_>, key: &[u8], condition: &Expected) -> Result<bool> {
    Ok(match condition {
        Expected::Anything => true,
        Expected::Missing => draft.peek(key)?.is_none(),
        Expected::Present => draft.peek(key)?.is_some(),
        Expected::Value(value) => OpenString::open(draft, key)?.equals(value)?,
        Expected::Version(version) => version_of(draft.stored(key)?.as_ref()) == *version,
    })
}
