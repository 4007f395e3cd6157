//! Defines `Store`, a map of keys that runs drafts and counts their reads and writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::collection::{Sweep, page_keys};
use crate::error::Result;
use crate::execution::draft::{Draft, Held, Writing};
use crate::execution::program::Program as _;
use crate::interface::database::{PAGES, TRASH};
use crate::interface::kind::Kind;
use crate::interface::limits::Limits;
use crate::pages::node_cache::NodeCache;

pub(super) const KEY: &[u8] = b"key";

#[derive(Default, Clone)]
pub(super) struct Store {
    pub(super) keys: BTreeMap<Vec<u8>, Held>,
    /// The number of heads and pages that were read.
    pub(super) reads: usize,
    /// The size of the keys and values that were written.
    pub(super) written_bytes: usize,
    /// The cache that all drafts share, if any.
    pub(super) cache: Option<Arc<NodeCache>>,
    pub(super) writing: Writing,
    /// The time that has passed, in milliseconds.
    pub(super) elapsed: u64,
}

impl Store {
    /// Begins to write patches, with an empty cache of this size.
    pub(super) fn restart(&mut self, cache_bytes: usize) {
        (self.cache, self.writing) = (Some(Arc::new(NodeCache::new(cache_bytes, Box::new(|_| {})))), Writing::Patches);
    }

    /// The same keys, for drafts that share no cache.
    pub(super) fn uncached(&self) -> Self {
        Self { keys: self.keys.clone(), ..Self::default() }
    }

    /// The keys of the records of all journals.
    pub(super) fn journal(&self) -> Vec<Vec<u8>> {
        self.under(PAGES).into_iter().filter(|key| key.windows(5).any(|part| part == b"/log/")).collect()
    }

    pub(super) fn run<T>(&mut self, work: impl FnOnce(&mut Draft<'_>) -> Result<T>) -> T {
        self.try_run(work).unwrap()
    }

    /// Stores the changes only if `work` succeeds.
    pub(super) fn try_run<T>(&mut self, work: impl FnOnce(&mut Draft<'_>) -> Result<T>) -> Result<T> {
        let mut source = |key: &[u8], wants_value| {
            self.reads += 1;
            Ok(self.keys.get(key).map(|held| held.copy(wants_value)))
        };
        let mut draft = Draft::new(&mut source, Limits::default(), 1 + self.elapsed);
        self.cache.iter().for_each(|cache| draft.share(cache, self.writing));
        let result = work(&mut draft)?;
        for (key, held) in draft.finish()?.changes {
            self.written_bytes += key.len() + held.as_ref().map_or(0, |held| held.value.len());
            match held {
                Some(held) => self.keys.insert(key, held),
                None => self.keys.remove(&key),
            };
        }
        Ok(result)
    }

    pub(super) fn under(&self, prefix: &[u8]) -> Vec<Vec<u8>> {
        self.keys.keys().filter(|key| key.starts_with(prefix)).cloned().collect()
    }

    /// The pages of all collections and trash records.
    pub(super) fn reachable_pages(&self) -> Result<Vec<Vec<u8>>> {
        let mut source = |key: &[u8], _| Ok(self.keys.get(key).cloned());
        let mut pages = BTreeSet::new();
        for (_, held) in self.keys.iter().filter(|(key, held)| held.kind != Kind::String || key.starts_with(TRASH)) {
            page_keys(&mut source, held, &mut |page| assert!(pages.insert(page.to_vec()), "a page has two owners"))?;
        }
        Ok(pages.into_iter().collect())
    }

    /// Checks that all trees are sound, and that each page has one owner.
    pub(super) fn check(&self) {
        assert_eq!(self.reachable_pages().unwrap(), self.under(PAGES));
    }

    /// Empties the trash, and returns the greatest number of pages that one sweep freed.
    pub(super) fn sweep(&mut self) -> usize {
        let mut most = 0;
        while let Some(key) = self.under(TRASH).pop() {
            let before = self.under(PAGES).len();
            self.run(|draft| Sweep(key).run(draft));
            most = most.max(before - self.under(PAGES).len());
        }
        most
    }
}
