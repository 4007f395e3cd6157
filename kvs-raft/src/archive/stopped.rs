//! Defines `StoppedLog`, which reads the Raft log of a member whose server does not run.

use std::ops::RangeInclusive;
use std::path::Path;

use kvs_engine::limits::HIGHEST_MAX_PAYLOAD_BYTES;
use kvs_engine::log::{FramedLog, LogOptions};
use kvs_engine::{Error, KvStore, Options, Result};
use kvs_protocol::archive::Page;

use super::page::{self, Pages, Sink};
use crate::storage::local_state::{DIRECTORY, LOG_DIRECTORY, LocalState, Metadata};
use crate::storage::state::{Position, count_members};

/// The log of a stopped member. No server can open it meanwhile.
pub struct StoppedLog {
    log: FramedLog,
    local: LocalState,
    /// The last entry that is surely committed, and the group.
    pub head: Page,
}

impl StoppedLog {
    /// Opens the log in a data directory; `None` if the directory is not of a member with a log.
    ///
    /// # Errors
    /// As [`KvStore::open_to_read`].
    pub fn open(data: &Path) -> Result<Option<Self>> {
        let raft = data.join(DIRECTORY);
        let metadata =
            Metadata::read(&raft).map_err(|error| Error::io(format!("reading {}", raft.display()), error))?;
        let Some(metadata) = metadata.filter(|it| it.vote().is_some()) else { return Ok(None) };
        let store = metadata.store.as_ref().map_or_else(|| data.to_owned(), |name| raft.join(name));
        let store = KvStore::open_to_read(store, Options::default())?;
        // A learner has a vote before it has any data.
        if Position::of(&store)?.is_none() {
            return Ok(None);
        }
        let options =
            LogOptions { payload_bytes: HIGHEST_MAX_PAYLOAD_BYTES, uses_reserve: true, ..LogOptions::default() };
        let log = FramedLog::open(raft.join(LOG_DIRECTORY), options)?;
        let mut head = Page { members: count_members(&store)?, ..page::head(&store, true)? };
        // After a crash, the store may lack the last entries. The only member commits whatever its log has.
        if head.members == 1 {
            head.head.index = head.head.index.max(log.last_sequence().saturating_sub(1));
        }
        Ok(Some(Self { log, local: LocalState::new(raft, Some(metadata)), head }))
    }

    /// The entries that a page can follow: from the last purged one to the head.
    #[must_use]
    pub fn indexes(&self) -> RangeInclusive<u64> {
        self.local.metadata().purged().map_or(0, |purged| purged.index())..=self.head.head.index
    }

    /// Passes the next entries after `after` to `send`, one on each line.
    ///
    /// # Errors
    /// The errors of the log, and those of `send`.
    pub fn read(&self, after: u64, send: Sink<'_>) -> Result<Page> {
        self.pages().fill(self.head.clone(), Some(after), send)
    }

    /// The CRC-32C of an entry, if the log has it.
    ///
    /// # Errors
    /// The errors of the log.
    pub fn checksum(&self, index: u64) -> Result<Option<u32>> {
        self.pages().checksum(index)
    }

    const fn pages(&self) -> Pages<'_> {
        Pages { log: &self.log, local: &self.local }
    }
}
