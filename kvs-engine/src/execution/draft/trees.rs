//! Defines `Trees`, through which a draft reads the unchanged nodes of collections: from the cache, or else from the
//! image and the chain of their page.
//!
//! Invariant: a draft uses a cached collection only while it has the version of the head that the draft has read first.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, MutexGuard};

use super::source::Source;
use crate::error::Error;
use crate::pages::head::node::Node;
use crate::pages::head::{Head, damaged, journal_key, page_key, parse_page};
use crate::pages::journal::Journal;
use crate::pages::node_cache::{Cached, NodeCache, Shared, Version};
use crate::system::sync::Lock as _;

/// The size of the cache of a draft that shares none. It holds the upper levels of a round's trees.
const OWN_CACHE_BYTES: usize = 2 * 1024 * 1024;
/// The number of a journal's records that are read side by side.
const READ_AHEAD_RECORDS: u64 = 256;

/// How a draft stores the pages that it changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Writing {
    /// Not at all: the draft holds no locks, and is discarded. It fails where it would have to load a journal.
    Nothing,
    /// Whole, as older versions read them. This takes no further space on a full disk.
    #[default]
    Images,
    /// As patches, if their collection is busy.
    Patches,
}

/// Why a node or a journal was not read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unread {
    /// A draft that [writes nothing](Writing::Nothing) needs a version that the cache lacks.
    #[error("the collection is not in the cache")]
    Miss,
    #[error(transparent)]
    Failed(#[from] Error),
}

/// A collection that has nodes in pages, or a journal.
pub(super) struct Open {
    pub(super) cached: Shared,
    pub(super) version: Version,
    pub(super) may_patch: bool,
    /// The node pages below each trash record that the draft has written, even if it was undone.
    pub(super) trashed: BTreeMap<Vec<u8>, Vec<u64>>,
}

#[derive(Default)]
pub(super) struct Trees {
    pub(super) cache: OnceCell<Arc<NodeCache>>,
    pub(super) writing: Writing,
    pub(super) open: BTreeMap<u128, Open>,
}

impl Trees {
    pub(super) fn cache(&self) -> &Arc<NodeCache> {
        self.cache.get_or_init(|| Arc::new(NodeCache::new(OWN_CACHE_BYTES, Box::new(|_| {}))))
    }

    /// Prepares for reading the nodes of a head.
    pub(super) fn open(&mut self, source: &mut dyn Source, key: &[u8], head: &Head, now: u64) -> Result<(), Unread> {
        if !head.has_nodes() && head.journal.is_empty() || self.open.contains_key(&head.id) {
            return Ok(());
        }
        let (cache, version, may_write) = (self.cache(), Version::of(head), self.writing != Writing::Nothing);
        let cached = match cache.get(head.id).filter(|cached| cached.locked().has_version(&version)) {
            Some(cached) => cached,
            None if !may_write && !head.journal.is_empty() => return Err(Unread::Miss),
            None => {
                let journal = load(source, cache, head.id, head.journal.clone())?;
                cache.add(head.id, key, head.revision, journal, now, may_write)
            }
        };
        let may_patch =
            self.writing == Writing::Patches && cache.room_for_journals() > 0 && cached.locked().is_busy(now);
        self.open.insert(head.id, Open { cached, version, may_patch, trashed: BTreeMap::new() });
        Ok(())
    }

    /// The node that the source has in a page; `None` if the page is missing.
    pub(super) fn node(&self, source: &mut dyn Source, id: u128, page: u64) -> Result<Option<Arc<Node>>, Unread> {
        // A collection that is not open has got all its nodes in this draft.
        let Some(open) = self.open.get(&id) else { return Ok(None) };
        let mut cached = open.lock()?;
        if let Some(node) = cached.node(page) {
            return Ok(Some(node));
        }
        let chain = cached.journal().chain(page).cloned();
        drop(cached);
        crate::system::deadline::check()?;
        let Some(mut text) = source.read(&page_key(id, page), true)?.map(|image| image.into_held().value) else {
            return Ok(None);
        };
        if chain.is_some_and(|chain| chain.apply(&mut text).is_none()) {
            return Err(damaged(id, &format!("page {page} does not match its patches")).into());
        }
        let node = Arc::new(parse_page(&text, id, page)?);
        let has_room = self.cache().make_room();
        open.lock()?.set_node(page, has_room.then(|| Arc::clone(&node)), false);
        Ok(Some(node))
    }

    /// Frees the memory of a collection that is removed.
    pub(super) fn forget(&self, id: u128) {
        self.cache.get().filter(|_| self.writing != Writing::Nothing).inspect(|cache| cache.forget(id));
    }
}

impl Open {
    /// Fails if another draft has changed the collection, which only a draft without locks can see.
    pub(super) fn lock(&self) -> Result<MutexGuard<'_, Cached>, Unread> {
        Some(self.cached.locked()).filter(|cached| cached.has_version(&self.version)).ok_or(Unread::Miss)
    }
}

fn load(source: &mut dyn Source, cache: &NodeCache, id: u128, numbers: Range<u64>) -> Result<Journal, Error> {
    let mut journal = Journal::starting_at(numbers.start);
    while let first = journal.numbers().end
        && first < numbers.end
    {
        crate::system::deadline::check_unlimited()?;
        let keys: Vec<_> = (first..numbers.end.min(first + READ_AHEAD_RECORDS)).map(|it| journal_key(id, it)).collect();
        (cache.read_ahead)(&keys);
        for (key, number) in keys.iter().zip(first..) {
            let added = source.read(key, true)?.and_then(|record| journal.push(&record.text()));
            added.ok_or_else(|| damaged(id, &format!("record {number} of the journal is missing or damaged")))?;
        }
    }
    Ok(journal)
}
