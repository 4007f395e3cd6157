//! Defines `Cached`, one version of one collection in the cache: its whole journal, and some of its nodes.

use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use crate::pages::head::Head;
use crate::pages::head::node::Node;
use crate::pages::head::page_map::PageMap;
use crate::pages::journal::Journal;

/// A collection is *busy* after this many rounds that have changed it, each soon after the one before.
const BUSY_ROUNDS: u32 = 4;
const MAX_BUSY_PAUSE_MS: u64 = 1000;
/// The memory of a collection without its key, its journal and its nodes.
const OWN_BYTES: usize = 512;

/// What identifies the content of all pages of a collection. The revision of a head with nodes in pages is random.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) revision: u64,
    pub(crate) journal: Range<u64>,
}

impl Version {
    pub(crate) fn of(head: &Head) -> Self {
        Self { revision: head.revision, journal: head.journal.clone() }
    }
}

/// Pages and their new nodes; `None` for a page that is gone.
pub(crate) type ChangedNodes = Vec<(u64, Option<Arc<Node>>)>;

/// What a stored round has changed in a collection.
pub(crate) struct Step {
    pub(crate) key: Vec<u8>,
    pub(crate) version: Version,
    /// The new record of the journal; may be empty.
    pub(crate) record: Vec<u8>,
    pub(crate) nodes: ChangedNodes,
    pub(crate) now: u64,
}

/// The memory of all collections of a cache.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) journal_bytes: AtomicUsize,
    pub(super) other_bytes: AtomicUsize,
}

impl Totals {
    pub(super) fn bytes(&self) -> usize {
        self.journal_bytes.load(Relaxed) + self.other_bytes.load(Relaxed)
    }
}

struct Slot {
    node: Arc<Node>,
    is_used: bool,
}

pub(crate) struct Cached {
    key: Vec<u8>,
    revision: u64,
    journal: Journal,
    nodes: PageMap<Slot>,
    changed_at: u64,
    busy_rounds: u32,
    /// Whether this version was offered for retiring.
    is_offered: bool,
    /// This collection's part of `other_bytes` in the totals.
    other_bytes: usize,
    totals: Arc<Totals>,
}

impl Cached {
    pub(super) fn new(key: &[u8], revision: u64, journal: Journal, now: u64, totals: Arc<Totals>) -> Self {
        totals.journal_bytes.fetch_add(journal.bytes(), Relaxed);
        let (key, nodes, other_bytes) = (key.to_vec(), PageMap::default(), OWN_BYTES + key.len());
        totals.other_bytes.fetch_add(other_bytes, Relaxed);
        Self { key, revision, journal, nodes, changed_at: now, busy_rounds: 0, is_offered: false, other_bytes, totals }
    }

    pub(crate) fn has_version(&self, version: &Version) -> bool {
        self.revision == version.revision && self.journal.numbers() == version.journal
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Whether a patch is likely to be followed by others. Otherwise an image costs less.
    pub(crate) fn is_busy(&self, now: u64) -> bool {
        self.busy_rounds >= BUSY_ROUNDS && self.pause_ms(now) <= MAX_BUSY_PAUSE_MS
    }

    pub(crate) fn node(&mut self, page: u64) -> Option<Arc<Node>> {
        let slot = self.nodes.get_mut(&page)?;
        slot.is_used = true;
        Some(Arc::clone(&slot.node))
    }

    /// Keeps or drops the node of a page. A node that is read only once, as by a scan, is the first to go.
    pub(crate) fn set_node(&mut self, page: u64, node: Option<Arc<Node>>, is_used: bool) {
        let added = node.as_ref().map_or(0, |node| node.memory_bytes());
        let old = match node {
            Some(node) => self.nodes.insert(page, Slot { node, is_used }),
            None => self.nodes.remove(&page),
        };
        self.count(added, old.map_or(0, |old| old.node.memory_bytes()));
    }

    /// Becomes the next version.
    pub(crate) fn advance(&mut self, Step { key, version, record, nodes, now }: Step) {
        let before = self.journal.bytes();
        self.is_offered &= self.has_version(&version);
        self.journal.retire_below(version.journal.start);
        if !record.is_empty() {
            self.journal.push(&record).expect("the round has written this record");
        }
        self.totals.journal_bytes.fetch_add(self.journal.bytes().wrapping_sub(before), Relaxed);
        nodes.into_iter().for_each(|(page, node)| self.set_node(page, node, true));
        if self.revision != version.revision {
            let continues = self.pause_ms(now) <= MAX_BUSY_PAUSE_MS;
            (self.busy_rounds, self.changed_at) = (if continues { self.busy_rounds.saturating_add(1) } else { 1 }, now);
        }
        (self.key, self.revision) = (key, version.revision);
    }

    pub(super) fn has_nodes(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// The time since the last change.
    pub(super) fn pause_ms(&self, now: u64) -> u64 {
        now.saturating_sub(self.changed_at)
    }

    /// The key, once for each version.
    pub(super) fn offer(&mut self) -> Option<Vec<u8>> {
        (!std::mem::replace(&mut self.is_offered, true)).then(|| self.key.clone())
    }

    /// Drops about this many bytes of the nodes that were not used since the last call.
    pub(super) fn shed(&mut self, bytes: usize) {
        let mut freed = 0;
        for (_, slot) in self.nodes.extract_if(|_, slot| !take(&mut slot.is_used)) {
            freed += slot.node.memory_bytes();
            if freed >= bytes {
                break;
            }
        }
        self.count(0, freed);
    }

    fn count(&mut self, added: usize, removed: usize) {
        self.other_bytes = self.other_bytes + added - removed;
        self.totals.other_bytes.fetch_add(added.wrapping_sub(removed), Relaxed);
    }
}

impl Drop for Cached {
    fn drop(&mut self) {
        self.totals.journal_bytes.fetch_sub(self.journal.bytes(), Relaxed);
        self.totals.other_bytes.fetch_sub(self.other_bytes, Relaxed);
    }
}
