//! *Seals* a draft: decides for each changed node whether it is stored as an image or as patches, writes the record of
//! each journal, and *retires* the oldest records by writing the images that they still need.
//!
//! Invariants:
//! * a page that is freed, goes to the trash or gets an image loses its chain in the same step;
//! * the cache gets the changes only after the store has them, so a refused round costs no reload.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use super::changes::{Changes, Nodes, Slot};
use super::content::{Collection, Content, ContentChange};
use super::held::Held;
use super::source::Source;
use super::trees::{Open, Trees, Writing};
use crate::pages::head::node::Node;
use crate::pages::head::{Head, journal_key, page_key};
use crate::pages::journal::{Chain, diff, write_part};
use crate::pages::node_cache::{ChangedNodes, NodeCache, Shared, Step, Version};
use crate::system::sync::Lock as _;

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

/// What the cache must learn of a round.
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
    pub(crate) changes: Vec<ContentChange>,
    /// The heads that name other records now.
    pub(crate) heads: Vec<SealedHead>,
    pub(crate) update: CacheUpdate,
}

pub(crate) struct SealedHead {
    pub(crate) slot: Slot,
    pub(crate) key: Vec<u8>,
    pub(crate) content: Content,
}

/// A collection whose journal the round may change.
struct Due {
    key: Vec<u8>,
    content: Content,
    collection: Arc<Collection>,
    is_idle: bool,
}

/// The journals of the `idle` collections are retired as far as one round may.
pub(super) fn seal(
    mut trees: Trees,
    source: &mut dyn Source,
    mut changes: Changes,
    idle: Vec<(Vec<u8>, Content)>,
    now: u64,
) -> Sealed {
    let mut changed_nodes = changes.take_nodes();
    if trees.writing == Writing::Nothing {
        trees.open.clear();
    }
    if trees.open.is_empty() && changed_nodes.is_empty() {
        return Sealed { changes: changes.into_sorted(), ..Sealed::default() };
    }

    let mut sealed = Sealed::default();
    for Due { key, content, collection, is_idle } in find_due(&trees, &changes, idle) {
        let id = collection.head.id;
        let retired = retire(&trees, source, id, is_idle).unwrap_or_default();
        let Some(open) = trees.open.remove(&id) else { continue };
        let nodes = changed_nodes.remove(&id).unwrap_or_default();
        let (record, nodes) = write_pages(&mut changes, id, &open, nodes, &retired.images);
        let journal = write_journal(&mut changes, id, &open.version.journal, retired.records, &record);

        if journal != collection.head.journal {
            let head = Head { journal: journal.clone(), ..collection.head.clone() };
            let content = content.with_collection(Collection::new(head, collection.pace));
            let slot = changes.set_finally(key.clone(), Some(content.clone()));
            sealed.heads.push(SealedHead { slot, key: key.clone(), content });
        }
        let version = Version { revision: collection.head.revision, journal };
        sealed.update.steps.push((open.cached, open.version, Step { key, version, record, nodes, now }));
    }

    // These collections are new or removed, so they have no journal.
    for (id, nodes) in changed_nodes {
        for (page, node) in nodes {
            changes.set_finally(page_key(id, page), node.content.as_deref().map(image));
        }
    }
    sealed.changes = changes.into_sorted();
    sealed.update.cache = trees.cache.take();
    sealed
}

/// The open collections that have changed or are idle.
fn find_due(trees: &Trees, changes: &Changes, idle: Vec<(Vec<u8>, Content)>) -> Vec<Due> {
    let due = |key: &[u8], content: &Content, is_idle| {
        let collection = content.to_collection().filter(|it| trees.open.contains_key(&it.head.id))?;
        Some(Due { key: key.to_vec(), content: content.clone(), collection, is_idle })
    };
    let mut idle = BTreeMap::from_iter(idle);
    let mut found = Vec::with_capacity(trees.open.len());
    for changed in changes.all() {
        // An erasure also retires the journal of a collection that changes in every round.
        let is_idle = idle.remove(changed.key).is_some();
        found.extend(changed.content.and_then(|content| due(changed.key, content, is_idle)));
    }
    found.extend(idle.iter().filter_map(|(key, content)| due(key, content, true)));
    found
}

/// Removes the oldest `retired` records of a journal, and appends `record` unless it is empty. Returns the new numbers.
fn write_journal(changes: &mut Changes, id: u128, old: &Range<u64>, retired: u64, record: &[u8]) -> Range<u64> {
    let start = old.start + retired;
    for number in old.start..start {
        changes.set_finally(journal_key(id, number), None);
    }
    if record.is_empty() {
        return start..old.end;
    }
    changes.set_finally(journal_key(id, old.end), Some(Held::new(record.to_vec(), None).into()));
    start..old.end + 1
}

fn image(node: &Node) -> Content {
    let mut text = Vec::new();
    node.write(&mut text);
    Held::new(text, None).into()
}

/// The oldest records of a journal, and the nodes whose chains begin in them.
#[derive(Default)]
struct Retired {
    records: u64,
    images: BTreeMap<u64, Arc<Node>>,
}

/// Chooses the records that no chain needs, and those above the journal's limit. Returns `None` if a page can't be
/// read; a request that needs it reports the cause.
fn retire(trees: &Trees, source: &mut dyn Source, id: u128, is_idle: bool) -> Option<Retired> {
    let mut cached = trees.open.get(&id)?.lock().ok()?;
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

/// Adds the images and removals of a collection's pages to `changes`. Returns the record for the journal, and the
/// changes for the cache. The chains of the `retired` pages end with their records.
fn write_pages(
    changes: &mut Changes,
    id: u128,
    open: &Open,
    changed: Nodes,
    retired: &BTreeMap<u64, Arc<Node>>,
) -> (Vec<u8>, ChangedNodes) {
    let kept_trash = open.trashed.iter().filter(|(key, _)| matches!(changes.get(key), Some(Some(_))));
    let trashed: BTreeSet<u64> = kept_trash.flat_map(|(_, pages)| pages).copied().collect();
    let unchanged = retired.keys().filter(|page| !trashed.contains(page)).chain(&trashed);
    let unchanged: Vec<_> = unchanged.filter(|page| !changed.contains_key(page)).map(|page| (*page, None)).collect();
    let (mut record, mut nodes, mut cached) = (Vec::new(), Vec::with_capacity(changed.len()), open.cached.locked());
    let (mut patches, mut beginnings) = (Vec::new(), 0);
    for (page, change) in changed.into_iter().map(|(page, node)| (page, Some(node.content))).chain(unchanged) {
        let (is_trashed, retired) = (trashed.contains(&page), retired.get(&page));
        let old = if is_trashed || retired.is_some() { None } else { cached.node(page) };
        let chain = cached.journal().chain(page).filter(|_| retired.is_none());
        let new = change.as_ref().map(Option::as_deref).or(retired.filter(|_| !is_trashed).map(|it| Some(&**it)));
        let may_patch = open.may_patch && (chain.is_some() || beginnings < MAX_BEGINNINGS);
        let fate = fate_of(old.as_deref(), new, chain, may_patch, &mut patches);
        match fate {
            Fate::Same | Fate::Trash => {}
            Fate::Patch(old) => {
                beginnings += usize::from(chain.is_none());
                write_part(page, chain.is_none().then(|| old.text_from(0)), &patches, &mut record);
            }
            Fate::Image(node) => _ = changes.set_finally(page_key(id, page), Some(image(node))),
            Fate::Gone => _ = changes.set_finally(page_key(id, page), None),
        }
        if chain.is_some() && !matches!(fate, Fate::Same | Fate::Patch(_)) {
            write_part(page, None, &[], &mut record);
        }
        nodes.extend(if is_trashed { Some(None) } else { change }.map(|node| (page, node)));
    }
    (record, nodes)
}

/// What a round stores for a page. All but the first two end its chain.
#[derive(Clone, Copy)]
enum Fate<'a> {
    Same,
    /// Patches of this node.
    Patch(&'a Node),
    Image(&'a Node),
    Gone,
    /// The old image is enough for the sweep.
    Trash,
}

/// `old` is `None` for a page that can't be patched, and `new` for one that goes to the trash unchanged. The patches
/// replace the content of the buffer.
fn fate_of<'a>(
    old: Option<&'a Node>,
    new: Option<Option<&'a Node>>,
    chain: Option<&Chain>,
    may_patch: bool,
    patches: &mut Vec<u8>,
) -> Fate<'a> {
    patches.clear();
    // An image would follow longer patches soon, and a leaf that has just become full would be logged twice.
    let fits = |bytes, new: &Node| {
        (1..new.bytes() / 3).contains(&bytes) && chain.map_or(0, Chain::bytes) + bytes <= MAX_CHAIN_BYTES
    };
    match (old, new) {
        (_, None) => Fate::Trash,
        (_, Some(None)) => Fate::Gone,
        (Some(old), Some(Some(new))) if may_patch && diff(old, new, patches) && fits(patches.len(), new) => {
            Fate::Patch(old)
        }
        (Some(old), Some(Some(new))) if old == new => Fate::Same,
        (_, Some(Some(new))) => Fate::Image(new),
    }
}
