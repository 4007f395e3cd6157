//! Defines the operations that a client can request in JSON. The most frequent Redis commands become verbs too.

use super::name::VerbName;
use super::token::Token;
use super::update::{Condition, Update};
use crate::archive::LogRequest;
use crate::compact::CompactRequest;
use crate::watch::Watch;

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
    /// Returns information about the server.
    Info {
        /// The name of one section; `None` for all sections.
        section: Option<String>,
    },
    /// Streams a backup of the store as a sequence of responses.
    Backup,
    /// Streams the changes of some keys. The connection takes no further requests.
    Watch(Box<Watch>),
    /// Reads the Raft log. The responses have the form of a backup.
    Log(Box<LogRequest>),
    /// Lets a shard that has lost its data serve its slots again, without keys.
    Forfeit,
    /// Returns the state of the compaction of each member, and may first start one.
    Compact(Box<CompactRequest>),
}

impl Verb {
    /// The verb's name.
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
            Self::Clear { .. } => VerbName::Clear,
            Self::Update(update) => update.name(),
            Self::Info { .. } => VerbName::Info,
            Self::Backup => VerbName::Backup,
            Self::Watch(_) => VerbName::Watch,
            Self::Log(_) => VerbName::Log,
            Self::Forfeit => VerbName::Forfeit,
            Self::Compact(_) => VerbName::Compact,
        }
    }

    /// Whether the verb is about all keys of a server. In a store with several shards, it must name its shard.
    #[must_use]
    pub const fn covers_shard(&self) -> bool {
        matches!(self, Self::Scan { .. } | Self::Count | Self::Clear { .. } | Self::Backup | Self::Watch(_))
            || self.name().is_maintenance()
    }

    /// Whether the verb is about the keys of one database.
    pub(crate) const fn needs_database(&self) -> bool {
        !matches!(self, Self::Ping | Self::Auth { .. } | Self::Info { .. } | Self::Backup)
            && !self.name().is_maintenance()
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
