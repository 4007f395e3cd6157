//! Lists the channels on which servers put messages for each other into the log. Clients can't use these channels, and
//! older members find no subscriber for them. The engine, which does not depend on this crate, adds those of evictions
//! and of expired fields.

/// The start of the channels whose messages stay in their shard: those of `SPUBLISH`, and the hidden ones.
pub const SHARD: &[u8] = b"\0kvs/shard/";
/// The start of all hidden channels.
pub const HIDDEN: &[u8] = b"\0kvs/shard/\0";
/// The channel of a keyspace notification.
pub const KEYSPACE: &[u8] = b"\0kvs/shard/\0keyspace";
/// The start of the channels with the results of forwarded requests. The id of their connection follows.
pub const RECEIPTS: &[u8] = b"\0kvs/shard/\0receipts/";
/// The channel of a stored key whose changes in this entry only remove expired fields, or renew a consumer's idle time.
pub const UPKEEP: &[u8] = b"\0kvs/shard/\0upkeep";
/// The channel of a JSON array with the indexes of the operations that remove keys which a flush has hidden.
pub const SWEPT: &[u8] = b"\0kvs/shard/\0swept";
/// The start of the channels of notes.
pub const NOTES: &[u8] = b"\0kvs/shard/\0note/";
/// The channel of a [`Flush`](crate::archive::Flush).
pub const FLUSH_NOTE: &[u8] = b"\0kvs/shard/\0note/flush";
/// The channel of the number of keys that a client has restored.
pub const RESTORE_NOTE: &[u8] = b"\0kvs/shard/\0note/restore";
/// The channel of a [`Progress`](crate::archive::Progress).
pub const PROGRESS_NOTE: &[u8] = b"\0kvs/shard/\0note/archive";
/// The channel of the [`Lead`](crate::archive::Lead) of an entry, in milliseconds.
pub const LEAD_NOTE: &[u8] = b"\0kvs/shard/\0note/lead";
/// The channel of the request `forfeit`.
pub const FORFEIT_NOTE: &[u8] = b"\0kvs/shard/\0note/forfeit";
/// The channel of the command `adopt-shards`.
pub const ADOPTION_NOTE: &[u8] = b"\0kvs/shard/\0note/adopt-shards";
/// The channel on which a member asks its leader for a seal. An older leader logs this note, which has no effect.
pub const SEAL_REQUEST: &[u8] = b"\0kvs/shard/\0note/seal-request";
/// The channel of the [`Successor`](crate::hand_over::Successor) in the entry that seals a store.
pub const SEAL_NOTE: &[u8] = b"\0kvs/shard/\0note/seal";
/// The channel of a [`Probe`](crate::hand_over::Probe).
pub const PROBE_NOTE: &[u8] = b"\0kvs/shard/\0note/probe";
/// The channel on which a stopping member announces that it waits for the archive.
pub const STOPPING_NOTE: &[u8] = b"\0kvs/shard/\0note/stopping";
/// The channel of a note that counts as a change, so that the archiver of an idle store uploads its entry soon.
pub const UPLOAD_NOTE: &[u8] = b"\0kvs/shard/\0note/upload";
