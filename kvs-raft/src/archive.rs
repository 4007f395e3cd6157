//! Supports the archive of the Raft log, from which a store is restored to any time. `page` reads applied entries for
//! the archiver, `stopped` reads them without a server, `replay` applies them to a backup, and `key` finds the changes
//! of one key in them.
//!
//! Invariant: entries leave the log unchanged, and are applied by the same code as on a member.

pub(crate) mod key;
pub(crate) mod page;
pub(crate) mod replay;
pub(crate) mod stopped;

use std::io;

use kvs_engine::{Error, KvStore, Result};

use crate::storage::store::group_of;

/// The number of the group whose entries a store has applied.
fn group_number(store: &KvStore) -> Result<u64> {
    let number = group_of(store)?.and_then(|group| group.own_number().parse().ok());
    number.ok_or_else(|| Error::io("reading the id of the group", io::ErrorKind::NotFound.into()))
}
