//! Defines the names of the verbs, which access rules and metrics use.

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
        /// Removes all keys, or all keys with a prefix.
        Clear => "clear",
        /// Returns information about the server.
        Info => "info",
        /// Sends a backup of the store.
        Backup => "backup",
    }
}
