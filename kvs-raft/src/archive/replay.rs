//! Defines `Replay`, which applies archived entries to a restored backup.
//!
//! Invariant: the store's clock stands at 0, so it removes no key by itself. By the machine's clock, it
//! would remove keys whose expiry a later entry extends.

use std::io;
use std::path::Path;
use std::sync::Arc;

use kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_engine::{Backend as _, Clock, Error, KvStore, KvsEngine as _, Limits, Options, Result, SyncPolicy};
use kvs_protocol::archive::EntryName;

use super::group_number;
use crate::storage::entry;
use crate::storage::state::{Position, Write};

/// The replay waits for the disk after entries of this size, in bytes. The store would queue 128 MiB.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// This is more than a server leaves by default, so that a restore does not rewrite its base.
const COMPACTION_DEAD_PERCENT: u8 = 55;

/// A restored backup of a member, while entries are applied to it.
pub struct Replay {
    pub(crate) store: KvStore,
    group: u64,
    position: Position,
    queued_bytes: usize,
}

/// The result of a [`Replay`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Replayed {
    /// The number of keys at the time of the last entry.
    pub keys: u64,
    /// How many of them have expired since.
    pub expired_keys: u64,
}

impl Replay {
    /// Opens the store in a directory.
    ///
    /// # Errors
    /// As [`KvStore::open_with`], and an I/O error if the store is not of a member.
    pub fn open(directory: &Path) -> Result<Self> {
        let options = Options {
            limits: Limits { value_bytes: HIGHEST_MAX_VALUE_BYTES, ..Limits::default() },
            sync: SyncPolicy::Os,
            clock: Clock::new(|| 0),
            compaction_dead_percent: COMPACTION_DEAD_PERCENT,
            remove_expired: Some(Arc::new(|_, completion| completion.complete(Err(Error::Closed)))),
            ..Options::default()
        };
        let store = KvStore::open_with(directory, options)?;
        let (group, position) = (group_number(&store)?, Position::of(&store)?.unwrap_or_default());
        Ok(Self { store, group, position, queued_bytes: 0 })
    }

    /// The last entry that the store contains.
    #[must_use]
    pub const fn last(&self) -> EntryName {
        EntryName { group: self.group, index: self.position.index }
    }

    /// The time of the [last](Self::last) entry.
    #[must_use]
    pub const fn time(&self) -> u64 {
        self.position.at
    }

    /// Applies the entry that follows [`last`](Self::last), unless its time is after `until`. Returns whether it did.
    ///
    /// # Errors
    /// The errors of the store, and an I/O error if the line is not an entry.
    pub fn apply(&mut self, line: &[u8], until: u64) -> Result<bool> {
        let index = self.position.index + 1;
        let write = entry::decode(index, line).and_then(|entry| Write::of(&entry, self.position, |_, _| ()));
        let write =
            write.map_err(|error: io::Error| Error::io(format!("decoding entry {index} of the archive"), error))?;
        let position = write.position;
        if position.at > until {
            return Ok(false);
        }
        self.store.apply_entries(vec![write.steps])?;
        (self.position, self.queued_bytes) = (position, self.queued_bytes + line.len());
        if self.queued_bytes >= MAX_QUEUED_BYTES {
            self.queued_bytes = 0;
            self.store.flush()?;
        }
        Ok(true)
    }

    /// Starts to write the applied entries to the files of the store.
    pub fn write_out(&self) {
        self.store.kick();
    }

    /// Closes the store durably.
    ///
    /// # Errors
    /// The errors of the store.
    pub fn close(self) -> Result<()> {
        self.store.flush().and(self.store.close())
    }

    /// Removes the keys that a flush hides, counts the others, and closes the store durably. `now` is the current time.
    ///
    /// # Errors
    /// The errors of the store.
    pub fn finish(self, now: u64) -> Result<Replayed> {
        self.store.finish_flushes()?;
        self.store.flush()?;
        let [ended, ended_by_now] = self.store.count_expired([self.position.at, now])?;
        let keys = (self.store.count(None)? - ended).saturating_sub(self.store.group_keys());
        self.store.close().map(|()| Replayed { keys, expired_keys: ended_by_now.saturating_sub(ended) })
    }
}
