//! Defines `Replay`, which applies archived entries to a restored backup.
//!
//! Invariant: the store's clock stands at 0, so it removes no key by itself. By the machine's clock, it
//! would remove keys whose expiry a later entry extends.

use std::io;
use std::path::Path;
use std::sync::Arc;

use kvs_engine::backup::Summaries;
use kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_engine::{
    Backend as _, Change, Clock, Error, KvStore, KvsEngine as _, Limits, Options, Result, Steps, SyncPolicy,
    TimedChanges,
};
use kvs_protocol::archive::EntryName;

use super::group_number;
use crate::storage::element::Element;
use crate::storage::entry;
use crate::storage::proposal::Batch;
use crate::storage::state::{Position, Write};

/// The replay waits for the disk after entries of this size, in bytes. The store would queue 128 MiB.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// This is more than a server leaves by default, so that a restore does not rewrite its base.
const COMPACTION_DEAD_PERCENT: u8 = 55;

/// A restored backup of a member, while entries are applied to it.
pub struct Replay {
    pub(crate) store: KvStore,
    summaries: Option<Summaries>,
    group: u64,
    position: Position,
    queued_bytes: usize,
}

/// An entry, with the position after it.
struct Decoded {
    write: Write,
    /// Its changes; `None` if it has no operations, or those of a leader that has not logged their effects.
    changes: Option<Vec<Change>>,
    has_operations: bool,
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
    /// Opens the store in a directory, with the summaries of its restore.
    ///
    /// # Errors
    /// As [`KvStore::open_with`], and an I/O error if the store is not of a member.
    pub fn open(directory: &Path, summaries: Option<Summaries>) -> Result<Self> {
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
        Ok(Self { store, summaries, group, position, queued_bytes: 0 })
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
        let Some(Decoded { write, changes, .. }) = self.decode(line, until)? else { return Ok(false) };
        match changes {
            Some(changes) => self.store_changes(changes, &write)?,
            None => drop(self.store.apply_entries(vec![write.steps])?),
        }
        self.position = write.position;
        self.count_queued(line.len()).map(|()| true)
    }

    /// Like [`apply`](Self::apply), but stores only the changes of the keys that `is_wanted` accepts. The position in the
    /// store then stays behind, so it must not become a member of its group again.
    ///
    /// # Errors
    /// As [`apply`](Self::apply), and an I/O error if the entry has no effects but requests.
    pub fn apply_to_some(&mut self, line: &[u8], until: u64, is_wanted: &dyn Fn(&[u8]) -> bool) -> Result<bool> {
        let Some(Decoded { write, changes, has_operations }) = self.decode(line, until)? else { return Ok(false) };
        if has_operations && changes.is_none() {
            return Err(self.undecodable(io::Error::other("it does not show its effects; restore the whole store")));
        }
        let mut changes = changes.unwrap_or_default();
        changes.retain(|(key, _)| is_wanted(key));
        if !changes.is_empty() {
            let values = changes.iter().filter_map(|(_, held)| held.as_ref());
            let bytes = values.map(|held| held.value.len()).sum();
            self.store_changes(changes, &write)?;
            self.count_queued(bytes)?;
        }
        self.position = write.position;
        Ok(true)
    }

    /// Goes on after a later entry. The entries in between must not matter for the wanted keys.
    pub fn skip_to(&mut self, index: u64) {
        debug_assert!(index >= self.position.index, "no entry is applied twice");
        self.position.index = index;
    }

    /// Decodes the entry that follows [`last`](Self::last); `None` if its time is after `until`.
    fn decode(&self, line: &[u8], until: u64) -> Result<Option<Decoded>> {
        let (mut changes, mut has_operations) = (None, false);
        let take_changes = |batch: &mut Batch<Element>, _| {
            has_operations = true;
            if batch.operations.iter().all(Element::is_effect) {
                changes = Some(batch.operations.drain(..).filter_map(Element::into_change).collect());
            }
        };
        let entry = entry::decode(self.position.index + 1, line);
        let write = entry.and_then(|entry| Write::of(&entry, self.position, take_changes));
        let write = write.map_err(|error| self.undecodable(error))?;
        Ok((write.position.at <= until).then_some(Decoded { write, changes, has_operations }))
    }

    fn undecodable(&self, error: io::Error) -> Error {
        Error::io(format!("decoding entry {} of the archive", self.position.index + 1), error)
    }

    /// Stores changes of an entry, together with its position.
    fn store_changes(&self, mut changes: Vec<Change>, write: &Write) -> Result<()> {
        let Steps(_, now, _) = write.steps;
        changes.push(write.position.to_change());
        self.store.replay_changes(TimedChanges { changes: &changes, contents: &[], now }, self.summaries.as_ref())
    }

    fn count_queued(&mut self, bytes: usize) -> Result<()> {
        self.queued_bytes += bytes;
        if self.queued_bytes < MAX_QUEUED_BYTES {
            return Ok(());
        }
        self.queued_bytes = 0;
        self.store.flush()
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
        let [ended, ended_by_now] = self.store.count_expired([self.position.at, now], self.summaries.as_ref())?;
        let keys = (self.store.count(None)? - ended).saturating_sub(self.store.group_keys());
        self.store.close().map(|()| Replayed { keys, expired_keys: ended_by_now.saturating_sub(ended) })
    }
}
