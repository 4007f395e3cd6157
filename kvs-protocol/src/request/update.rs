//! `Update`: an atomic read-modify-write of one key. Counters, expiry, compare-and-set and locks are updates.

/// Changes a key if the condition holds, in one atomic step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The key.
    pub key: Vec<u8>,
    /// The expected state of the key. If the key differs, the response is `false`.
    pub condition: Expected,
    /// The change to apply.
    pub action: Action,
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

/// The change that an update applies to a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Stores a value; a `set` with options. The response is `true`, or null if there is no condition.
    Set {
        /// The value.
        value: Vec<u8>,
        /// When the key expires.
        expiry: Expiry,
    },
    /// Removes the key; a `rm` with `if`. The response is whether the key was removed.
    Remove,
    /// Adds to the whole number that the key holds, or to zero; `add`. The response is the sum.
    Add {
        /// The number to add.
        by: i64,
    },
    /// Adds to the decimal number that the key holds, or to zero. The response is the sum as text. Not in JSON.
    AddDecimal {
        /// The number to add, as text.
        by: String,
    },
    /// Appends bytes to the value, or to an empty one. The response is the new length. Not in JSON.
    Append {
        /// The bytes to append.
        value: Vec<u8>,
    },
    /// Changes when the key expires; `expire`. In JSON, the response is null, or an error if the key is missing. In
    /// RESP, it is whether the expiry was changed.
    Expire {
        /// When the key expires.
        expiry: Expiry,
        /// The condition for the current expiry. JSON has only [`ExpiryCondition::Always`].
        condition: ExpiryCondition,
    },
    /// Reads when the key expires; `ttl`. A missing key is an error.
    ReadExpiry,
}

/// When a key expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// Never.
    Never,
    /// The key keeps its current expiry. Not in JSON.
    Keep,
    /// At this time, in milliseconds since 1970; `expiresAtMs`. A time in the past removes the key.
    At(u64),
    /// This many milliseconds after the server runs the request; `ttlMs`.
    After(u64),
    /// This many milliseconds after the current expiry. Not in JSON.
    Later(u64),
}

/// The condition under which [`Action::Expire`] changes the current expiry of a key. In comparisons, a key that never
/// expires has the latest expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryCondition {
    /// Anything.
    Always,
    /// The key never expires.
    Missing,
    /// The key expires.
    Present,
    /// The new expiry is later.
    Later,
    /// The new expiry is earlier.
    Earlier,
    /// The key expires, and the new expiry is earlier.
    PresentAndEarlier,
}

impl From<Update> for super::Verb {
    fn from(update: Update) -> Self {
        Self::Update(Box::new(update))
    }
}

impl From<Update> for super::Request {
    fn from(update: Update) -> Self {
        super::Verb::from(update).into()
    }
}
