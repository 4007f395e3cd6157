//! Defines and checks the size limits of an engine. The protocol's frame limit is derived from them.

use crate::error::{Error, Measure, Result};
use crate::interface::database::{is_internal, split};
use crate::interface::operation::Operation;

/// The longest key, in bytes. At this size, a single read of the start of a record includes the whole key.
pub const MAX_KEY_BYTES: usize = 64 * 1024;
/// The longest value by default, in bytes. Larger values would delay the requests of other clients.
pub const DEFAULT_MAX_VALUE_BYTES: usize = 1024 * 1024;
/// The highest configurable limit for values, in bytes. Even if JSON escaping makes such a value six times as long, it
/// fits into one segment and one buffer.
pub const HIGHEST_MAX_VALUE_BYTES: usize = 64 * 1024 * 1024;
/// The maximum number of operations in one batch. Other requests for the batch's keys wait until the whole batch is
/// applied.
pub const MAX_BATCH_OPERATIONS: usize = 10_000;
/// The maximum number of conditions and operations in one transaction. Client libraries send a whole bulk load as one
/// transaction.
pub const MAX_TRANSACTION_OPERATIONS: usize = 100_000;
/// The default limit for the bytes of keys and values in one batch. A batch is kept in memory until it is durable.
pub const MAX_BATCH_BYTES: usize = 16 * 1024 * 1024;
/// The longest payload of a [`FramedLog`](crate::log::FramedLog) by default, in bytes. It is enough for the largest
/// batch, encoded as JSON text.
pub(crate) const DEFAULT_MAX_PAYLOAD_BYTES: usize = 32 * 1024 * 1024;
/// The highest configurable limit for payloads, in bytes. Opening a log reads a whole segment into memory, and a single
/// entry can fill a segment.
pub const HIGHEST_MAX_PAYLOAD_BYTES: usize = 512 * 1024 * 1024;

/// The maximum number of entries in one page of a scan. Both the engine and the caller keep a page in memory.
pub const MAX_PAGE_KEYS: usize = 10_000;
/// The default number of entries in a page.
pub const DEFAULT_PAGE_KEYS: usize = 1_000;
/// The limit for the bytes of keys and values in one page. A larger single entry is returned as a page of its own.
pub const MAX_PAGE_BYTES: usize = 16 * 1024 * 1024;
/// The default number of bytes in a page.
pub(crate) const DEFAULT_PAGE_BYTES: usize = 1024 * 1024;
/// The maximum number of records that are read for one page, whether their keys match the prefix or not. This limits
/// the duration of a call. The engine `kvs` reads whole records, and counts a long record as several.
pub(crate) const MAX_PAGE_RECORDS: usize = 20_000;

/// The maximum number of keys that `clear` removes in one batch. A batch of this size blocks other requests for a few
/// milliseconds, while it holds the locks of its keys.
pub const CLEAR_BATCH_KEYS: usize = 500;

/// A program can list the keys of a database of at most this many keys, because all other writes wait meanwhile.
pub(crate) const MAX_LISTED_KEYS: usize = 250_000;
/// The limit for the names of these keys, in bytes. They are kept in memory until the program ends.
pub(crate) const MAX_LISTED_BYTES: usize = 32 * 1024 * 1024;

/// The limits of one [`Program`](crate::Program).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProgramLimits {
    /// The size of the changed keys and values, and of the messages, in bytes.
    pub change_bytes: usize,
    /// The memory of the elements that one command loads from collections, in bytes.
    pub result_bytes: usize,
}

impl Default for ProgramLimits {
    fn default() -> Self {
        Self { change_bytes: MAX_BATCH_BYTES, result_bytes: usize::MAX }
    }
}

/// The limits of an open engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The longest key, in bytes; at most [`MAX_KEY_BYTES`].
    pub key_bytes: usize,
    /// The longest value, in bytes; at most [`HIGHEST_MAX_VALUE_BYTES`].
    pub value_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { key_bytes: MAX_KEY_BYTES, value_bytes: DEFAULT_MAX_VALUE_BYTES }
    }
}

impl Limits {
    /// Refuses a key that is longer than the limit. The prefix of a database does not count. Also refuses the keys
    /// under which the engine stores the pages of collections.
    ///
    /// # Errors
    /// [`Error::TooLarge`], which names the limit, and [`Error::WrongValue`].
    pub fn check_key(&self, key: &[u8]) -> Result<()> {
        if is_internal(key) {
            return Err(Error::wrong_value(r"keys that begin with \0kvs/page/ or \0kvs/trash/ are reserved"));
        }
        if key.len() <= self.key_bytes { Ok(()) } else { check(Measure::Key, split(key).1.len(), self.key_bytes) }
    }

    /// Returns the keys at the start of `keys`, up to the first key that is internal or longer than `key_bytes`.
    pub(crate) fn keys_within<'a, 'k>(&self, keys: &'a [&'k [u8]]) -> &'a [&'k [u8]] {
        let count = keys.iter().take_while(|key| key.len() <= self.key_bytes && !is_internal(key)).count();
        &keys[..count]
    }

    /// Refuses a value that is longer than the limit.
    ///
    /// # Errors
    /// [`Error::TooLarge`], which names the limit.
    pub(crate) fn check_value(&self, value: &[u8]) -> Result<()> {
        check(Measure::Value, value.len(), self.value_bytes)
    }

    /// Refuses a batch with too many bytes. The batch limit is always high enough for one key and one value of the
    /// maximum size.
    pub(crate) fn check_batch(&self, bytes: usize) -> Result<()> {
        check(Measure::Batch, bytes, MAX_BATCH_BYTES.max(self.key_bytes + self.value_bytes))
    }

    /// Refuses an operation with a key, value or batch over the limits. Every engine calls this first.
    ///
    /// # Errors
    /// [`Error::TooLarge`], which names the limit.
    pub fn check_operation(&self, operation: &Operation) -> Result<()> {
        let check_entry = |key: &[u8], value: Option<&[u8]>| {
            self.check_key(key).and_then(|()| self.check_value(value.unwrap_or_default()))
        };
        match operation {
            Operation::Get { key } | Operation::Remove { key } | Operation::Take { key } => self.check_key(key),
            Operation::Set { key, value } | Operation::SetIf { key, value, .. } => check_entry(key, Some(value)),
            Operation::Update { key, action, .. } => check_entry(key, action.value()),
            Operation::Batch(mutations) => {
                check(Measure::BatchOperations, mutations.len(), MAX_BATCH_OPERATIONS)?;
                mutations.iter().try_for_each(|mutation| check_entry(mutation.key(), mutation.value()))?;
                self.check_batch(operation.payload_bytes())
            }
            Operation::Transaction { conditions, operations, .. } => {
                check(Measure::BatchOperations, conditions.len() + operations.len(), MAX_TRANSACTION_OPERATIONS)?;
                self.check_batch(operation.payload_bytes())?;
                conditions.iter().try_for_each(|(key, _)| self.check_key(key))?;
                operations.iter().try_for_each(|operation| self.check_operation(operation))
            }
        }
    }
}

pub(crate) fn check(what: Measure, bytes: usize, limit_bytes: usize) -> Result<()> {
    if bytes > limit_bytes { Err(Error::TooLarge { what, bytes, limit_bytes }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interface::operation::Mutation;

    fn set(key_bytes: usize, value_bytes: usize) -> Mutation {
        Mutation::Set { key: vec![0; key_bytes], value: vec![0; value_bytes] }
    }

    /// A repair writes all saved entries in batches, so the largest entry must fit into a batch.
    #[test]
    fn the_largest_key_and_value_fit_into_a_batch() {
        for value_bytes in [DEFAULT_MAX_VALUE_BYTES, HIGHEST_MAX_VALUE_BYTES] {
            let limits = Limits { value_bytes, ..Limits::default() };
            let largest = Operation::Batch(vec![set(limits.key_bytes, value_bytes)]);
            let checked = limits.check_operation(&largest);
            checked.unwrap_or_else(|error| panic!("with values of {value_bytes} bytes: {error}"));
        }
    }

    #[test]
    fn the_batch_size_limit_is_exact() {
        let batch_with = |more_bytes| {
            let values = MAX_BATCH_BYTES / DEFAULT_MAX_VALUE_BYTES;
            let sets = (1..values).map(|_| set(0, DEFAULT_MAX_VALUE_BYTES));
            Operation::Batch(sets.chain([set(more_bytes, DEFAULT_MAX_VALUE_BYTES)]).collect())
        };
        let check = |more_bytes| Limits::default().check_operation(&batch_with(more_bytes));
        assert!(check(0).is_ok());
        assert!(matches!(check(1), Err(Error::TooLarge { what: Measure::Batch, .. })));
    }
}
