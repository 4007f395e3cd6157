//! Defines the size limits of the protocol. The maximum length of a line is computed from the longest key and value.
//!
//! Invariants: a request with a key and a value within their limits always fits into a line, even if every character is
//! escaped. This crate does not depend on the engine, so a server test checks that the engine has the same limits.

/// The longest key, in bytes.
pub const MAX_KEY_BYTES: usize = 64 * 1024;
/// The number of databases. They are numbered from 0, and each has its own keys.
pub const DATABASES: u8 = 16;
/// The longest value that every version of the server accepts by default, in bytes.
pub const DEFAULT_MAX_VALUE_BYTES: usize = 1024 * 1024;
/// The longest value that a server can be configured to accept, in bytes.
pub const HIGHEST_MAX_VALUE_BYTES: usize = 64 * 1024 * 1024;
/// Maximum number of changes in a batch. A batch is applied in one step, so a request for one of its keys waits for the
/// whole batch.
pub const MAX_BATCH_CHANGES: usize = 10_000;
/// Maximum number of keys in the commands between MULTI and EXEC. The limit is high, because client libraries send bulk
/// loads as transactions.
pub const MAX_TRANSACTION_KEYS: usize = 100_000;
/// Maximum size of the commands between MULTI and EXEC, in bytes. The effective limit is three times the limit of a
/// single command, capped at this value, but never less than the limit of a single command.
pub const MAX_TRANSACTION_BYTES: usize = 16 * 1024 * 1024;
/// Maximum number of entries in one page of a scan.
pub const MAX_PAGE_ENTRIES: u32 = 10_000;
/// Maximum size of the keys and values in one page of a scan, in bytes. A larger entry gets a page of its own.
pub const MAX_PAGE_BYTES: usize = 1024 * 1024;
/// Size of one chunk of a streamed backup, in bytes before base64 encoding. Chunks are small, so that the server needs
/// little memory for a slow reader.
pub const BACKUP_PART_BYTES: usize = 48 * 1024;
/// The latest time and the longest duration in a JSON request, in milliseconds: about 285,000 years. Adding two such
/// values can't overflow.
pub const MAX_TIME_MS: u64 = 1 << 53;
/// Maximum length of a string request id, in bytes. This is enough for a UUID with a prefix.
pub(crate) const MAX_ID_BYTES: usize = 64;

/// The maximum factor by which JSON escaping grows a string. For example, one byte can become the six bytes `\u0001`.
const ESCAPE_GROWTH: usize = 6;
/// Room for verb, field names, punctuation and id of a request or response, in bytes.
const ENVELOPE_BYTES: usize = 1024;

/// The maximum length of a line with a key and a value of these sizes, in bytes without the line end. The result
/// assumes that every character is escaped.
#[must_use]
pub const fn max_frame_bytes(key_bytes: usize, value_bytes: usize) -> usize {
    (key_bytes + value_bytes) * ESCAPE_GROWTH + ENVELOPE_BYTES
}

/// The longest line that every version of the server accepts by default, in bytes without its line end.
pub const DEFAULT_MAX_FRAME_BYTES: usize = max_frame_bytes(MAX_KEY_BYTES, DEFAULT_MAX_VALUE_BYTES);
/// The longest line that any server sends, in bytes without its line end. Clients must accept it.
pub const HIGHEST_MAX_FRAME_BYTES: usize = max_frame_bytes(MAX_KEY_BYTES, HIGHEST_MAX_VALUE_BYTES);
