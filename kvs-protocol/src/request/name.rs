//! Defines the names of the verbs, which access rules and metrics use.

#![expect(missing_docs, reason = "strum generates `into_str` without documentation")]

use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr, VariantArray};

/// The name of a verb. `Set` names both the plain and the conditional `set`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case", const_into_str)]
pub enum VerbName {
    /// Checks that the server responds.
    Ping,
    /// Authenticates the client.
    Auth,
    /// Reads a value.
    Get,
    /// Checks whether a key exists.
    Exists,
    /// Returns the length of a value.
    Length,
    /// Stores a value.
    Set,
    /// Reads and removes a value.
    Take,
    /// Removes a key.
    #[serde(rename = "rm")]
    #[strum(serialize = "rm")]
    Remove,
    /// Adds to a number.
    Add,
    /// Changes when a key expires.
    Expire,
    /// Returns when a key expires.
    Ttl,
    /// Applies several changes atomically.
    Batch,
    /// Reads entries.
    Scan,
    /// Counts keys.
    Count,
    /// Removes all keys, or all keys with a prefix.
    Clear,
    /// Returns information about the server.
    Info,
    /// Sends a backup of the store.
    Backup,
    /// Streams changes.
    Watch,
    /// Reads the Raft log.
    Log,
    /// Gives up the keys of a lost shard.
    Forfeit,
    /// Compacts the members.
    Compact,
}

impl VerbName {
    /// All variants, in the order of their declaration.
    pub const ALL: &'static [Self] = Self::VARIANTS;

    /// The name of this variant.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.into_str()
    }

    /// Whether the verb is about a whole group. Only `kvs-client` sends these.
    #[must_use]
    pub(crate) const fn is_maintenance(self) -> bool {
        matches!(self, Self::Log | Self::Forfeit | Self::Compact)
    }
}
