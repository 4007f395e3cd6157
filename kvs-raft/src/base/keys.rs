//! Names the keys that the replication reserves for itself, and keeps clients away from them.

use kvs_engine::backup::GROUP_KEYS;
use kvs_engine::{Error, KvStore, Limits, Operation, Result};

/// The prefix of the reserved keys. Clients can't read or change these keys.
pub(crate) const RESERVED_PREFIX: &[u8] = b"\0raft/";
/// The key of the last applied entry.
pub(crate) const POSITION_KEY: &[u8] = GROUP_KEYS[1];
/// The key of the membership.
pub(crate) const MEMBERS_KEY: &[u8] = GROUP_KEYS[0];

/// How many keys of a database belong to the replication.
pub(crate) fn count_reserved(store: &KvStore, database: u8) -> u64 {
    if database == 0 { store.group_keys() } else { 0 }
}

/// Refuses a reserved key.
pub(crate) fn check_key(key: &[u8]) -> Result<()> {
    if key.starts_with(RESERVED_PREFIX) {
        return Err(Error::wrong_value("keys that begin with \\0raft/ belong to the replication"));
    }
    Ok(())
}

/// Refuses an operation that is too large, or that accesses a reserved key.
pub(crate) fn check_operation(operation: &Operation, limits: Limits) -> Result<()> {
    limits.check_operation(operation)?;
    match operation {
        Operation::Get { key } | Operation::Set { key, .. } => check_key(key),
        operation => operation.keys().into_iter().try_for_each(check_key),
    }
}
