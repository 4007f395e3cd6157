//! Defines updates, which read and change one key atomically. Counters, expiry, compare-and-set and locks use updates.

use super::name::VerbName;

/// Changes a key if the condition holds, in one atomic step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The key.
    pub key: Vec<u8>,
    /// The expected state of the key. If the key is in another state, the response is `false`.
    pub condition: Expected,
    /// The change to apply.
    pub action: Action,
}

impl Update {
    /// The JSON verb whose access rules apply to this update.
    pub(super) const fn name(&self) -> VerbName {
        match self.action {
            Action::Set { .. } => VerbName::Set,
            Action::Remove => VerbName::Remove,
            Action::Add { .. } => VerbName::Add,
            Action::Expire { .. } => VerbName::Expire,
            Action::ReadExpiry => VerbName::Ttl,
        }
    }
}

/// The state that a key must have for a request to take effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expected {
    /// Any value, or no value.
    Anything,
    /// No value; `"if":"missing"`.
    Missing,
    /// Any value; `"if":"present"`.
    Present,
    /// This value; `"if":{"is":"value"}`.
    Value(Vec<u8>),
}

/// The condition of [`Verb::SetIf`](super::Verb::SetIf).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// Always store the value.
    Always,
    /// The key has no value; `"if":"missing"`.
    Missing,
    /// The key has a value; `"if":"present"`.
    Present,
}

impl From<Condition> for Expected {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Always => Self::Anything,
            Condition::Missing => Self::Missing,
            Condition::Present => Self::Present,
        }
    }
}

/// The change that an update applies to a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Stores a value. In JSON, this is a `set` with options. The response is `true`, or null if there is no condition.
    Set {
        /// The value.
        value: Vec<u8>,
        /// When the key expires.
        expiry: Expiry,
    },
    /// Removes the key. In JSON, this is `rm` with `if`. The response says whether the key was removed.
    Remove,
    /// Adds to the key's integer value, and returns the sum. A missing key counts as zero. In JSON, this is `add`.
    Add {
        /// The number to add.
        by: i64,
    },
    /// Changes when the key expires. In JSON, this is `expire`. The response is null, or an error if the key is missing.
    Expire {
        /// When the key expires.
        expiry: Expiry,
    },
    /// Returns when the key expires, or an error if the key is missing. In JSON, this is `ttl`.
    ReadExpiry,
}

/// When a key expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// Never.
    Never,
    /// The key expires at this time, in milliseconds since 1970 (`expiresAtMs` in JSON). A time in the past removes the
    /// key.
    At(u64),
    /// The key expires this many milliseconds after the server runs the request (`ttlMs` in JSON).
    After(u64),
}
