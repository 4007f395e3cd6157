//! `WriteRules` holds what every write of a store must do besides changing its keys. A new rule for writes belongs here.
//!
//! | rule | for |
//! |---|---|
//! | stamp the [watched keys](super::stamps) | `EXEC` |
//! | [count](super::write_counts) the writes of each database | exports |
//! | note the write in the running [listings](super::listings) | `KEYS` |
//!
//! The functions with which an engine stores changes take a [`Permit`], and commit it after their
//! success. Only this module creates permits, so a route that calls them without the rules does not compile.
//!
//! Invariants:
//! * a permit is committed before the keys of its write are unlocked;
//! * a permit that is dropped has no effect, so a refused write aborts no transaction.

use std::sync::Arc;

use crate::error::Result;
use crate::execution::flushes::Flush;
use crate::execution::listings::{ExistsUntil, Listing, Listings};
use crate::execution::stamps::{DraftStamps, Stamps};
use crate::execution::write_counts::{WriteCounts, WrittenDatabases};
use crate::interface::scan::{Page, Scan};
use crate::system::clock::Clock;

/// The bookkeeping of one store.
#[derive(Default)]
pub struct WriteRules {
    stamps: Arc<Stamps>,
    counts: WriteCounts,
    listings: Listings,
}

/// Allows one write, and has what the rules must record about it.
#[must_use = "commit the permit once its write has succeeded"]
pub struct Permit {
    stamps: Option<DraftStamps>,
    written: WrittenDatabases,
}

impl Permit {
    /// For the changes of a [`Round`](super::round::Round).
    pub(super) fn of_round(stamps: DraftStamps, written: WrittenDatabases) -> Self {
        Self { stamps: Some(stamps), written }
    }

    /// For changes that no client of this store has requested here: an entry that the leader has decided, the removal of
    /// expired keys, or the record of a flush.
    pub(crate) fn of_upkeep() -> Self {
        Self { stamps: None, written: WrittenDatabases::default() }
    }
}

impl WriteRules {
    /// Permits a write of these stored keys without a round; `None` if a rule needs a round. Call it under their locks.
    #[inline]
    pub(crate) fn direct<'k>(&self, keys: impl IntoIterator<Item = &'k [u8]>) -> Option<Permit> {
        let mut written = WrittenDatabases::default();
        for key in keys {
            if self.stamps.is_watched(key) {
                return None;
            }
            written.add(key);
        }
        Some(Permit { stamps: None, written })
    }

    /// Applies the rules to a write that is stored. `changes` has each stored key, and its state afterwards.
    #[inline]
    pub(crate) fn commit<'k>(&self, permit: Permit, changes: impl Iterator<Item = (&'k [u8], ExistsUntil)> + Clone) {
        if let Some(stamps) = permit.stamps {
            stamps.commit();
        }
        self.counts.count(permit.written);
        self.listings.note(changes);
    }

    /// Applies the rules to a round that stores nothing here: it has changed no key, or its changes go to
    /// the log of a group.
    pub fn commit_unstored(&self, permit: Permit) {
        self.commit(permit, std::iter::empty());
    }

    /// Applies the rules to a flush that has begun to hide its keys.
    pub(crate) fn begin_flush(&self, flush: &Flush) {
        self.listings.note_flush(flush);
    }

    /// Ends the watches of transactions and the counts of writes, because another server may have written.
    pub fn forget(&self) {
        self.stamps.clear();
        self.counts.begin_epoch();
    }

    /// Records the later writes of a key, and returns the current stamp. Read the key's version afterwards.
    pub fn watch(&self, key: &[u8]) -> u64 {
        self.stamps.watch(key)
    }

    /// Ends the records of the keys that were last watched before the previous call.
    pub fn age_watches(&self) {
        self.stamps.age();
    }

    /// The writes of each database.
    #[must_use]
    pub fn counts(&self) -> &WriteCounts {
        &self.counts
    }

    /// See [`Listings::list`].
    pub(crate) fn list(
        &self,
        listing: Listing<'_>,
        clock: &Clock,
        read_page: impl Fn(&Scan) -> Result<Page>,
    ) -> Result<Option<Vec<Vec<u8>>>> {
        self.listings.list(listing, clock, read_page)
    }

    /// The stamps with which the draft of a round begins.
    pub(super) fn draft_stamps(&self) -> DraftStamps {
        DraftStamps::of(&self.stamps)
    }
}
