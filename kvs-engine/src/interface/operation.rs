//! Defines `Operation`, a request to an engine, and `Outcome`, the result of a request.
//!
//! The JSON form of an operation has no optional parts. An unknown field is an error, because a replica that ignored it
//! would compute another result than the replica that wrote it.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::interface::text;

/// One request to an engine. Keys and values are bytes; see [`text`] for their JSON form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum Operation {
    /// Reads the value of a key.
    Get {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
    },
    /// Stores a value, replacing any existing value.
    Set {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
        /// The value.
        #[serde(with = "text")]
        value: Vec<u8>,
    },
    /// Stores a value if the condition is met. Checking and storing are one atomic step.
    SetIf {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
        /// The value.
        #[serde(with = "text")]
        value: Vec<u8>,
        /// The condition for storing the value.
        condition: Condition,
        /// Whether to return the old value; otherwise, the result says whether the value was stored.
        old: bool,
    },
    /// Removes a key, which must exist.
    Remove {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
    },
    /// Removes a key, if it exists, and returns its old value, in one atomic step.
    Take {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
    },
    /// Applies all mutations. After a crash, either all of them have taken effect or none.
    Batch(Vec<Mutation>),
    /// Changes a key depending on its current value, in one atomic step. The result is [`Outcome::Stored`] with `false`
    /// if the condition does not hold; otherwise, the [`Action`] determines the result.
    Update {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
        /// The condition on the key's current value.
        condition: Expected,
        /// What to do with the key.
        action: Action,
    },
    /// Applies operations in order, as one atomic step: no other operation takes effect in between, and after a crash,
    /// either all of their changes have taken effect or none. The result is [`Outcome::All`], or [`Outcome::Stored`]
    /// with `false` if a condition does not hold.
    ///
    /// If an operation fails, it changes nothing, but the earlier operations are not rolled back.
    Transaction {
        /// Conditions on keys, checked before the first operation. If one fails, nothing is changed.
        #[serde(with = "text::pairs")]
        conditions: Vec<(Vec<u8>, Expected)>,
        /// The operations. If a nested transaction's conditions do not hold, the other operations still take effect.
        operations: Vec<Operation>,
        /// Whether to skip all operations after the first failure. The error is then the last result.
        stops_at_error: bool,
    },
}

/// A condition on the current value of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Expected {
    /// No condition.
    Anything,
    /// The key does not exist.
    Missing,
    /// The key exists.
    Present,
    /// The key has this value.
    Value(#[serde(with = "text")] Vec<u8>),
    /// The key has the same value and expiry as when [`Backend::version`](crate::Backend::version) returned this
    /// number.
    Version(u64),
}

/// What [`Operation::Update`] does with a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum Action {
    /// Stores a value; the result is [`Outcome::Stored`].
    Set {
        /// The value.
        #[serde(with = "text")]
        value: Vec<u8>,
        /// When the key expires.
        expiry: Expiry,
    },
    /// Removes the key; the result is [`Outcome::Stored`] with `true` if the key existed.
    Remove,
    /// Adds to the key's integer value. A missing key counts as zero. The result is [`Outcome::Number`] with the sum.
    Add {
        /// The number to add.
        by: i64,
    },
    /// Adds to the key's decimal value. A missing key counts as zero. The result is [`Outcome::Value`] with the sum as
    /// text.
    AddDecimal {
        /// The number to add, as text.
        by: String,
    },
    /// Appends bytes to the value. A missing key counts as empty. The result is [`Outcome::Number`] with the new
    /// length.
    Append {
        /// The bytes to append.
        #[serde(with = "text")]
        value: Vec<u8>,
    },
    /// Changes when the key expires; the result is [`Outcome::Stored`] with `true` if the new expiry was accepted.
    Expire {
        /// When the key expires.
        expiry: Expiry,
        /// The condition on the current expiry.
        condition: ExpiryCondition,
    },
    /// Reads when the key expires; the result is [`Outcome::ExpiresAt`], or
    /// [`Error::KeyNotFound`](crate::Error::KeyNotFound).
    ReadExpiry,
    /// Changes nothing. The result is the length of a string as [`Outcome::Number`], or that of a get if the key is
    /// missing.
    ReadLength,
}

/// When a key expires. Times are milliseconds since 1970. An expired key does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Expiry {
    /// The key never expires.
    Never,
    /// The key keeps its current expiry.
    Keep,
    /// The key expires at this time. A time in the past removes the key.
    At(u64),
    /// Postpones the key's expiry by this many milliseconds. A key without an expiry is unchanged.
    Later(u64),
}

impl Expiry {
    /// The new expiry of a key, given its current expiry.
    pub(crate) fn after(self, expires_at: Option<u64>) -> Option<u64> {
        match self {
            Self::Never => None,
            Self::Keep => expires_at,
            Self::At(at) => Some(at),
            Self::Later(milliseconds) => expires_at.map(|at| at.saturating_add(milliseconds)),
        }
    }
}

/// The condition under which [`Action::Expire`] changes the expiry of a key. In comparisons, "never expires" counts as
/// later than any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ExpiryCondition {
    /// No condition.
    Always,
    /// The key has no expiry time.
    Missing,
    /// The key has an expiry time.
    Present,
    /// The new expiry is later than the current one.
    Later,
    /// The new expiry is earlier than the current one.
    Earlier,
    /// The key has an expiry time, and the new expiry is earlier.
    PresentAndEarlier,
}

impl ExpiryCondition {
    /// Whether the expiry may change from `old` to `new`.
    pub(crate) fn holds(self, old: Option<u64>, new: Option<u64>) -> bool {
        let time = |expiry: Option<u64>| expiry.unwrap_or(u64::MAX);
        match self {
            Self::Always => true,
            Self::Missing => old.is_none(),
            Self::Present => old.is_some(),
            Self::Later => time(new) > time(old),
            Self::Earlier => time(new) < time(old),
            Self::PresentAndEarlier => old.is_some() && time(new) < time(old),
        }
    }
}

impl Action {
    /// The bytes that the action stores or appends.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Set { value, .. } | Self::Append { value } => Some(value),
            _ => None,
        }
    }
}

impl Operation {
    /// Whether the operation only reads a string, or its length.
    #[inline]
    #[must_use]
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get { .. } | Self::Update { action: Action::ReadLength, .. })
    }

    /// The size of the operation's keys and values, in bytes.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        let bytes_of = |key: &[u8], value: Option<&[u8]>| key.len() + value.map_or(0, <[u8]>::len);
        match self {
            Self::Get { key } | Self::Remove { key } | Self::Take { key } => key.len(),
            Self::Set { key, value } | Self::SetIf { key, value, .. } => key.len() + value.len(),
            Self::Update { key, action, .. } => bytes_of(key, action.value()),
            Self::Batch(mutations) => mutations.iter().map(|one| bytes_of(one.key(), one.value())).sum(),
            Self::Transaction { operations, .. } => operations.iter().map(Self::payload_bytes).sum(),
        }
    }

    /// A transaction without conditions.
    pub(crate) fn all(operations: impl IntoIterator<Item = Self>) -> Self {
        Self::Transaction {
            conditions: Vec::new(),
            operations: operations.into_iter().collect(),
            stops_at_error: false,
        }
    }

    /// The keys that the operation reads or changes, in order; a key can occur several times.
    #[must_use]
    pub fn keys(&self) -> Vec<&[u8]> {
        match self {
            Self::Get { key }
            | Self::Set { key, .. }
            | Self::SetIf { key, .. }
            | Self::Remove { key }
            | Self::Take { key }
            | Self::Update { key, .. } => vec![key],
            Self::Batch(mutations) => mutations.iter().map(Mutation::key).collect(),
            Self::Transaction { conditions, operations, .. } => {
                let of_conditions = conditions.iter().map(|(key, _)| &key[..]);
                of_conditions.chain(operations.iter().flat_map(Self::keys)).collect()
            }
        }
    }
}

/// The condition for storing a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Condition {
    /// No condition.
    Always,
    /// The key does not exist.
    Missing,
    /// The key exists.
    Present,
}

impl Condition {
    /// Whether the condition is met, given whether the key exists.
    #[must_use]
    pub const fn holds(self, exists: bool) -> bool {
        match self {
            Self::Always => true,
            Self::Missing => !exists,
            Self::Present => exists,
        }
    }
}

/// One change in a batch. In a batch, removing a missing key is not an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Mutation {
    /// Stores a value.
    Set {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
        /// The value.
        #[serde(with = "text")]
        value: Vec<u8>,
    },
    /// Removes a key.
    Remove {
        /// The key.
        #[serde(with = "text")]
        key: Vec<u8>,
    },
}

impl Mutation {
    /// The key that is changed.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        match self {
            Self::Set { key, .. } | Self::Remove { key } => key,
        }
    }

    /// The new value; `None` for a removal.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Set { value, .. } => Some(value),
            Self::Remove { .. } => None,
        }
    }
}

/// The result of a successful [`Operation`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// For [`Operation::Get`]: the value, or `None` if the key is missing. For [`Operation::Take`], and for
    /// [`Operation::SetIf`] with `old`: the old value.
    Value(Option<Vec<u8>>),
    /// For [`Operation::SetIf`] without `old`: whether the value was stored. For other uses, see [`Action`] and
    /// [`Operation::Transaction`].
    Stored(bool),
    /// For [`Action::Add`]: the sum. For [`Action::Append`]: the length of the value.
    Number(i64),
    /// For [`Action::ReadExpiry`]: when the key expires, in milliseconds since 1970; `None` if it never does.
    ExpiresAt(Option<u64>),
    /// For [`Operation::Transaction`]: the result of each operation.
    All(Vec<Result<Outcome>>),
    /// For every other operation: the operation succeeded. With [`SyncPolicy::Always`](crate::SyncPolicy::Always), its
    /// changes are also durable.
    Done,
}

impl Outcome {
    /// The size of the values, in bytes.
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        match self {
            Self::Value(Some(value)) => value.len(),
            Self::All(results) => results.iter().flatten().map(Self::value_bytes).sum(),
            _ => 0,
        }
    }
}
