//! Lists the limits of commands, each with its reason. The limits of scripts are in `lua`.

/// Maximum number of words in a command that does not take a list of keys. Other clients wait while the server parses
/// the words.
pub(crate) const MAX_OPTIONS: usize = 1024;
/// A command or transaction is undone once its reply exceeds this size, in bytes, because the reply is held in memory.
pub(crate) const MAX_REPLY_BYTES: usize = 64 * 1024 * 1024;
/// Maximum size of the reply to KEYS, in bytes. It is that of any reply.
pub const KEYS_BYTES: usize = MAX_REPLY_BYTES;
/// A consumer gets or claims at most this many entries of a stream at once, because each is a write.
pub(crate) const MAX_DELIVERED_ENTRIES: u64 = 10_000;
/// The longest name of a connection, in bytes.
pub const MAX_NAME_BYTES: usize = 256;
/// Maximum number of prefixes that a tracking client may have, because each write is compared with them.
pub(crate) const MAX_PREFIXES: usize = 1024;
/// A subscriber is disconnected when its unread messages exceed this size, in bytes, because they are held in memory.
pub const MAX_LAG_BYTES: usize = 8 * 1024 * 1024;
/// Maximum memory of the subscriptions of one connection, in bytes. It is enough for 100,000 channels.
pub(crate) const MAX_SUBSCRIBED_BYTES: usize = 48 * 1024 * 1024;
/// Maximum number of requests in the slow log: enough to analyse an incident, at a few hundred bytes each.
pub const SLOW_LOG_ENTRIES: usize = 128;
/// The default time limit of a script. Other writes wait while it runs, and many clients time out after 5 s.
pub const DEFAULT_SCRIPT_TIME: std::time::Duration = std::time::Duration::from_secs(5);
