//! Defines the operations that a client can request, in JSON or in RESP.

use super::name::VerbName;
use super::token::Token;
use super::update::{Condition, Expected, Update};
use crate::pattern::Pattern;

/// The operation that a client requests. Keys and values are bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verb {
    /// Returns `"pong"` after the responses to all earlier requests.
    Ping,
    /// Authenticates the client.
    Auth {
        /// The token that identifies the client.
        token: Token,
    },
    /// Returns the value of a key, or null.
    Get {
        /// The key.
        key: Vec<u8>,
    },
    /// Returns whether a key has a value.
    Exists {
        /// The key.
        key: Vec<u8>,
    },
    /// Returns the length of a key's value in bytes, or null.
    Length {
        /// The key.
        key: Vec<u8>,
    },
    /// Stores a value, and replaces an older one.
    Set {
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
    },
    /// Stores a value atomically if the condition holds. In JSON, this is a `set` with `if` or `old`.
    SetIf {
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
        /// The condition.
        condition: Condition,
        /// If true, the response is the old value, or null for a missing key. If false, the response is whether the
        /// value was stored.
        old: bool,
    },
    /// Reads and removes a key atomically. Returns its value, or null if the key does not exist.
    Take {
        /// The key.
        key: Vec<u8>,
    },
    /// Removes a key, which must exist.
    Remove {
        /// The key.
        key: Vec<u8>,
    },
    /// Applies all changes in order and atomically. After a crash, either all changes are stored or none. If a change
    /// has a condition, the response says whether the batch was applied.
    Batch(Vec<Change>),
    /// Returns one page of the entries whose keys begin with a prefix, in no particular order.
    Scan {
        /// The prefix of the keys; empty for all keys.
        prefix: Vec<u8>,
        /// The cursor of the previous page; `None` begins the scan.
        cursor: Option<String>,
        /// Maximum number of entries, 1 to [`MAX_PAGE_ENTRIES`](crate::limits::MAX_PAGE_ENTRIES); `None` lets the
        /// server choose.
        limit: Option<u32>,
        /// Whether to return the values, too.
        values: bool,
        /// Whether cursors are decimal numbers, which Redis clients need. JSON requests can't set this.
        numbered: bool,
    },
    /// Returns the number of keys.
    Count,
    /// Removes every key that begins with a prefix.
    Clear {
        /// The prefix; empty for all keys.
        prefix: Vec<u8>,
    },
    /// Reads and changes a key atomically. In JSON, this is `add`, `expire`, `ttl`, or a `set` or `rm` with options.
    Update(Box<Update>),
    /// Runs several data operations in order and atomically. An operation that fails changes nothing. JSON clients use
    /// a conditional [`Batch`](Self::Batch) instead.
    Transaction {
        /// Keys with their expected state. If a condition fails, nothing is changed, and the response is `false`.
        conditions: Vec<(Vec<u8>, Expected)>,
        /// The verbs to run. In an `EXEC`, a script is a nested transaction.
        verbs: Vec<Verb>,
        /// True for `EXEC`, false for a script. `EXEC` runs only if the connection's watched keys are unchanged, and it
        /// continues after a verb fails. A script stops at the first error.
        watched: bool,
    },
    /// Watches keys for the connection's next transaction. Available only in RESP.
    Watch {
        /// The keys.
        keys: Vec<Vec<u8>>,
    },
    /// Stops watching all keys. Available only in RESP.
    Unwatch,
    /// Removes all keys that match a pattern, and returns how many were removed. Available only in RESP.
    ClearMatching {
        /// The pattern.
        pattern: Pattern,
    },
    /// Returns all keys that match a pattern. Available only in RESP.
    Keys {
        /// The pattern.
        pattern: Pattern,
    },
    /// Returns information about the server.
    Info {
        /// The name of one section; `None` for all sections.
        section: Option<String>,
    },
    /// Streams a backup of the store as a sequence of responses.
    Backup,
}

impl Verb {
    /// The verb's name. A RESP-only verb returns the name of a JSON verb with the same access rules. For a transaction,
    /// check the access rules of each of its verbs.
    #[must_use]
    pub const fn name(&self) -> VerbName {
        match self {
            Self::Ping => VerbName::Ping,
            Self::Auth { .. } => VerbName::Auth,
            Self::Get { .. } => VerbName::Get,
            Self::Exists { .. } => VerbName::Exists,
            Self::Length { .. } => VerbName::Length,
            Self::Set { .. } | Self::SetIf { .. } => VerbName::Set,
            Self::Take { .. } => VerbName::Take,
            Self::Remove { .. } => VerbName::Remove,
            Self::Batch(_) => VerbName::Batch,
            Self::Scan { .. } => VerbName::Scan,
            Self::Count => VerbName::Count,
            Self::Clear { .. } | Self::ClearMatching { .. } => VerbName::Clear,
            Self::Update(update) => update.name(),
            Self::Transaction { .. } => VerbName::Batch,
            Self::Watch { .. } => VerbName::Get,
            Self::Unwatch => VerbName::Ping,
            Self::Keys { .. } => VerbName::Scan,
            Self::Info { .. } => VerbName::Info,
            Self::Backup => VerbName::Backup,
        }
    }

    /// Whether the verb is about all keys of a server. In a store with several shards, it must name its shard.
    #[doc(hidden)]
    #[must_use]
    pub const fn covers_shard(&self) -> bool {
        matches!(self, Self::Scan { .. } | Self::Count | Self::Clear { .. } | Self::Backup)
    }
}

impl From<Update> for Verb {
    fn from(update: Update) -> Self {
        Self::Update(Box::new(update))
    }
}

/// One change of a batch. In a batch, removing a missing key is not an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Stores a value.
    Set {
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
    },
    /// Removes a key.
    Remove {
        /// The key.
        key: Vec<u8>,
    },
    /// A `set` with an expiry, or a conditional `set` or `rm`. The action is `Action::Set` or `Action::Remove`. If
    /// any condition in a batch fails, the whole batch has no effect.
    Update(Box<Update>),
}
