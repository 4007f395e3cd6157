//! Creates and restores backups. A backup is a copy of a store in a separate directory, taken while the store serves
//! requests.
//!
//! A backup has every mutation that was acknowledged before the backup began, and may have some later ones. A batch is
//! included completely or not at all. Every byte is read and verified during the backup, so that damage is found while
//! the source still exists. The file `BACKUP` lists every file with its checksum.
//!
//! By default, the files are copied, as reflinks if the file system supports them.
//! [`KvStore::backup_linked`](crate::KvStore::backup_linked) hard-links the sealed segments instead, because those
//! files never change. The segment with the newest record is always copied, because a store may append to it after the
//! next open.
//!
//! A segment that a compaction replaces keeps its space until the backup has read it. If writes need that space, the
//! backup fails with an I/O error of the kind `StorageFull`, and can be repeated.
//!
//! Invariants: the manifest is written last, so that an incomplete backup can't be opened; a file that the backup
//! shares with its source is never written again.
//!
//! | crash after …                       | leaves …                                             |
//! |-------------------------------------|------------------------------------------------------|
//! | a segment is copied or linked       | segments without a manifest: opening fails           |
//! | `BACKUP` is written                 | the same, or `BACKUP` alone: opening fails           |
//! | `MANIFEST.new` is written           | the same                                             |
//! | `MANIFEST.new` is renamed           | the same, or the complete backup                     |
//!
//! Opening a backup turns it into a store and deletes the file `BACKUP`, because the checksums would become outdated.
//! To keep the backup intact, [`restore`] it instead of opening it.
//!
//! ```
//! use kvs_engine::{KvStore, KvsEngine, backup, verify};
//!
//! let dir = tempfile::tempdir()?;
//! let store = KvStore::open(dir.path().join("data"))?;
//! store.set("key", "value")?;
//! store.backup(dir.path().join("monday"), &[])?;
//! store.remove("key")?;
//!
//! assert!(verify::verify(dir.path().join("monday"))?.is_sound());
//! backup::restore(dir.path().join("monday"), dir.path().join("again"))?;
//! let again = KvStore::open(dir.path().join("again"))?;
//! assert_eq!(again.get("key")?, Some(b"value".to_vec()));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod create;
mod extract;
mod files;
mod incoming;
mod outgoing;
mod restore;

use crate::execution::moving::SHARD_KEY;
pub use crate::interface::backup_summary::Backup;
pub use crate::kvs::summaries::Summaries;
pub use extract::Extract;
pub use files::Check;
pub use incoming::Incoming;
pub use outgoing::Outgoing;
pub use restore::{Restored, Restorer, restore, restore_storage};

/// The keys in which a replicated store keeps its members, its position in the Raft log, and the ID of its group.
pub const GROUP_KEYS: [&[u8]; 3] = [b"\0raft/members", b"\0raft/position", b"\0raft/group"];

/// Whether a key belongs to the replication, and not to a client.
#[must_use]
pub fn is_of_group(key: &[u8]) -> bool {
    key == SHARD_KEY || GROUP_KEYS.contains(&key)
}
