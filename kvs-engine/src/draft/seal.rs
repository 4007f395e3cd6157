//! *Seals* a draft: decides for each changed node whether it is stored as an image or as patches, writes the record of
//! each journal, and *retires* the oldest records by writing the images that they still need.
//!
//! Invariants:
//! * a page that is freed, goes to the trash or gets an image loses its chain in the same step;
//! * the cache gets the changes only after the store has them, so a refused round costs no reload.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::content::{Collection, Content, ContentChange};
use super::source::{Change, Held, Source};
use super::trees::{Open, Trees, Writing};
use crate::head::node::Node;
use crate::head::{journal_key, page_key, page_key_range, page_number};
use crate::journal::{diff, write_part};
use crate::node_cache::{Cached, ChangedNodes, NodeCache, Shared, Step, Version};
use crate::sync::Lock as _;

/// The size of a journal, which bounds the time to load it.
const MAX_JOURNAL_BYTES: usize = 16 * 1024 * 1024;
/// The size of a chain, and that of a journal for each of its chains: four pages.
const MAX_CHAIN_BYTES: usize = 8 * 1024;
/// A journal may have this many times the room that is left for journals. So busy collections share it evenly.
const ROOM_FACTOR: usize = 4;
/// The number of chains that begin in one record, which are retired together.
const MAX_BEGINNINGS: usize = 256;
/// A round retires no further record after this many records and images.
const MAX_RETIRED: usize = 128;

type Changes = BTreeMap<Vec<u8>, Option<Content>>;

/// What the cache must learn of a round.
#[doc(hidden)]
#[derive(Default)]
pub struct CacheUpdate {
    cache: Option<Arc<NodeCache>>,
    steps: Vec<(Shared, Version, Step)>,
}

impl CacheUpdate {
    /// Call it when the next round reads the changes. After a discarded round, drop the update instead.
    pub fn commit(self) {
        for (cached, before, step) in self.steps {
            let mut cached = cached.locked();
            if cached.has_version(&before) {
                cached.advance(step);
            }
        }
        self.cache.inspect(|cache| _ = cache.make_room());
    }
}

/// The changes of a draft as they are stored.
#[derive(Default)]
pub(crate) struct Sealed {
    /// In ascending key order.
    pub(crate) changes: Vec<Change>,
    /// The heads that name other records now.
    pub(crate) heads: Vec<(Vec<u8>, Content)>,
    pub(crate) update: CacheUpdate,
}

/// The journals of the `idle` collections are retired as far as one round may.
pub(super) fn seal(
    mut trees: Trees,
    source: &mut dyn Source,
    changes: impl Iterator<Item = ContentChange>,
    idle: Vec<(Vec<u8>, Held)>,
    now: u64,
) -> Sealed {
    if trees.open.is_empty() || trees.writing == Writing::Nothing {
        return Sealed { changes: changes.map(encode).collect(), ..Sealed::default() };
    }
    let (mut changes, mut sealed) = (changes.collect::<Changes>(), Sealed::default());
    let idle: BTreeMap<_, _> = idle.into_iter().filter(|(key, _)| !changes.contains_key(key)).collect();
    let changed =
        changes.iter().filter_map(|(key, content)| Some((content.as_ref()?.to_collection()?, key.clone(), false)));
    let unchanged = idle.into_iter().filter_map(|(key, held)| Some((Content::from(held).to_collection()?, key, true)));
    let mut heads: Vec<_> = changed.chain(unchanged).collect();
    heads.retain(|(collection, ..)| trees.open.contains_key(&collection.head.id));
    for (collection, key, is_idle) in heads {
        let id = collection.head.id;
        let retired = retire(&mut trees, source, id, is_idle).unwrap_or_default();
        let Some(open) = trees.open.remove(&id) else { continue };
        let mut version = Version { revision: collection.head.revision, journal: open.version.journal.clone() };
        version.journal.start += retired.records;
        changes.extend((open.version.journal.start..version.journal.start).map(|it| (journal_key(id, it), None)));
        let (record, nodes) = write_pages(&mut changes, id, &open, retired.images);
        if !record.is_empty() {
            changes.insert(journal_key(id, version.journal.end), Some(Held::new(record.clone(), None).into()));
            version.journal.end += 1;
        }
        if version.journal != collection.head.journal {
            let mut collection = Collection::clone(&collection);
            collection.head.journal = version.journal.clone();
            changes.insert(key.clone(), Some(collection.into()));
            sealed.heads.extend(changes[&key].clone().map(|head| (key.clone(), head)));
        }
        sealed.update.steps.push((open.cached, open.version, Step { key, version, record, nodes, now }));
    }
    (sealed.changes, sealed.update.cache) = (changes.into_iter().map(encode).collect(), trees.cache.take());
    sealed
}

fn encode((key, content): ContentChange) -> Change {
    (key, content.map(Content::into_held))
}

/// The oldest records of a journal, and the nodes whose chains begin in them.
#[derive(Default)]
struct Retired {
    records: u64,
    images: BTreeMap<u64, Arc<Node>>,
}

/// Chooses the records that no chain needs, and those above the journal's limit. Returns `None` if a page can't be
/// read; a request that needs it reports the cause.
fn retire(trees: &mut Trees, source: &mut dyn Source, id: u128, is_idle: bool) -> Option<Retired> {
    let mut cached = trees.open.get(&id)?.lock()?;
    let (journal, mut records, mut pages) = (cached.journal(), 0, Vec::new());
    let limit_bytes = match trees.writing {
        _ if is_idle => 0,
        Writing::Patches => MAX_JOURNAL_BYTES
            .min(journal.pages().len() * MAX_CHAIN_BYTES)
            .min(trees.cache().room_for_journals().saturating_mul(ROOM_FACTOR)),
        Writing::Images | Writing::Nothing => usize::MAX,
    };
    let mut bytes = journal.bytes();
    for (record_bytes, needed) in journal.oldest() {
        if records + pages.len() >= MAX_RETIRED || bytes <= limit_bytes && !needed.is_empty() {
            break;
        }
        (records, bytes) = (records + 1, bytes - record_bytes);
        pages.extend(needed);
    }
    let missing: Vec<_> =
        pages.iter().filter(|page| cached.node(**page).is_none()).map(|it| page_key(id, *it)).collect();
    drop(cached);
    (trees.cache().read_ahead)(&missing);
    let image = |page| Some((page, trees.node(source, id, page).ok()??));
    Some(Retired { records: records as u64, images: pages.into_iter().map(image).collect::<Option<_>>()? })
}

/// Replaces changed nodes by patches, and adds the `images` of retired pages. Returns the record for the journal, and
/// the changes for the cache.
fn write_pages(
    changes: &mut Changes,
    id: u128,
    open: &Open,
    mut images: BTreeMap<u64, Arc<Node>>,
) -> (Vec<u8>, ChangedNodes) {
    let kept_trash = open.trashed.iter().filter(|(key, _)| matches!(changes.get(*key), Some(Some(_))));
    let mut trashed: BTreeSet<u64> = kept_trash.flat_map(|(_, pages)| pages).copied().collect();
    let (mut record, mut nodes, mut cached) = (Record::default(), Vec::new(), open.cached.locked());
    let is_not_stored = |key: &Vec<u8>, content: &mut Option<Content>| {
        let Some(page) = page_number(key) else { return false };
        let (is_trashed, is_retired) = (trashed.remove(&page), images.remove(&page).is_some());
        let node =
            if let Some(Content::Page(node)) = content.as_ref().filter(|_| !is_trashed) { Some(node) } else { None };
        nodes.push((page, node.cloned()));
        let is_patched = !is_retired && node.is_some_and(|node| record.patch(&mut cached, page, node, open.may_patch));
        if !is_patched && !is_retired {
            record.end_chain(&cached, page);
        }
        is_patched
    };
    changes.extract_if(page_key_range(id), is_not_stored).for_each(drop);
    for page in trashed {
        nodes.push((page, None));
        if images.remove(&page).is_none() {
            record.end_chain(&cached, page);
        }
    }
    changes.extend(images.into_iter().map(|(page, node)| (page_key(id, page), Some(Content::Page(node)))));
    (record.text, nodes)
}

/// The next record of a journal.
#[derive(Default)]
struct Record {
    text: Vec<u8>,
    beginnings: usize,
    /// A buffer for the patches of one page.
    patches: Vec<u8>,
}

impl Record {
    /// Adds the patches of a node, if it has changed. Returns `false` if it needs an image.
    fn patch(&mut self, cached: &mut Cached, page: u64, node: &Node, may_patch: bool) -> bool {
        let Some(old) = cached.node(page) else { return false };
        self.patches.clear();
        if !may_patch || !diff(&old, node, &mut self.patches) || self.patches.is_empty() {
            return *old == *node;
        }
        let chain = cached.journal().chain(page);
        let fits =
            chain.map_or(self.beginnings < MAX_BEGINNINGS, |it| it.bytes() + self.patches.len() <= MAX_CHAIN_BYTES);
        // An image would follow the patches soon, and a leaf that has just become full would be logged twice.
        if !fits || self.patches.len() >= node.bytes() / 3 {
            return false;
        }
        self.beginnings += usize::from(chain.is_none());
        write_part(page, chain.is_none().then(|| old.text(0..old.len())), &self.patches, &mut self.text);
        true
    }

    fn end_chain(&mut self, cached: &Cached, page: u64) {
        if cached.journal().chain(page).is_some() {
            write_part(page, None, &[], &mut self.text);
        }
    }
}
