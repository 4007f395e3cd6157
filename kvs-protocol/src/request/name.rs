//! Defines the names of the verbs, which access rules and metrics use.

use super::{Action, Update, Verb};
use crate::words::words;

words! {
    /// The name of a verb. `Set` names both the plain and the conditional `set`.
    VerbName {
        /// Checks that the server responds.
        Ping => "ping",
        /// Authenticates the client.
        Auth => "auth",
        /// Reads a value.
        Get => "get",
        /// Checks whether a key exists.
        Exists => "exists",
        /// Returns the length of a value.
        Length => "length",
        /// Stores a value.
        Set => "set",
        /// Reads and removes a value.
        Take => "take",
        /// Removes a key.
        Remove => "rm",
        /// Adds to a number.
        Add => "add",
        /// Changes when a key expires.
        Expire => "expire",
        /// Returns when a key expires.
        Ttl => "ttl",
        /// Applies several changes atomically.
        Batch => "batch",
        /// Reads entries.
        Scan => "scan",
        /// Counts keys.
        Count => "count",
        /// Removes all keys.
        Clear => "clear",
        /// Returns information about the server.
        Info => "info",
        /// Sends a backup of the store.
        Backup => "backup",
    }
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
}

impl Update {
    pub(super) const fn name(&self) -> VerbName {
        match self.action {
            Action::Set { .. } => VerbName::Set,
            Action::Remove => VerbName::Remove,
            Action::Add { .. } | Action::AddDecimal { .. } | Action::Append { .. } => VerbName::Add,
            Action::Expire { .. } => VerbName::Expire,
            Action::ReadExpiry => VerbName::Ttl,
        }
    }
}
