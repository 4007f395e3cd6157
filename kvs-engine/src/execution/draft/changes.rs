//! Defines `Changes`, the changed keys and nodes of a draft, with undo logs for nested savepoints. A request of a round
//! is the outermost savepoint; a transaction, a script and a command are inside of it.
//!
//! Invariants:
//! * each changed key has one *slot*, by which the undo log and the history of a round name it. A key keeps its slot
//!   for as long as it has a change;
//! * from the start of a savepoint on, the undo logs have one entry for each key and node that was changed in the
//!   savepoint. So their size does not depend on how often a key changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use smallvec::SmallVec;

use super::content::{Content, ContentChange};
use super::memory::Footprint;
use crate::interface::database::is_internal;
use crate::interface::text::{added_bytes, escape_bytes};
use crate::pages::head::node::Node;
use crate::pages::head::page_map::PageMap;

/// About the length of a page's key.
const PAGE_KEY_BYTES: usize = 46;

/// The number of a changed key. The numbers of a draft begin at 0, and have no gaps.
pub(crate) type Slot = usize;

/// A changed key.
#[derive(Clone, Copy)]
pub(crate) struct Changed<'a> {
    pub(crate) slot: Slot,
    pub(crate) key: &'a [u8],
    /// `None` for a removal.
    pub(crate) content: Option<&'a Content>,
}

/// The changed keys of a request. Most requests change only a few.
pub(crate) type ChangedKeys<'a> = SmallVec<Changed<'a>, 4>;

/// The new content of a key or of a page; `None` removes it.
pub(super) struct Version<T = Content> {
    pub(super) content: Option<T>,
    /// The size of the key and the content.
    bytes: usize,
    /// The number of savepoints that had begun when it was written.
    written_at: u64,
}

/// The content of a key or of a page.
trait Counted {
    /// The number that counts this content.
    fn counter<'a>(&self, footprint: &'a mut Footprint) -> &'a mut usize;
    /// The number of parsed elements.
    fn elements(&self) -> usize;
    /// The bytes that the encoding as JSON adds.
    fn added_bytes(&self) -> usize;
}

impl Counted for Content {
    fn counter<'a>(&self, footprint: &'a mut Footprint) -> &'a mut usize {
        match self.expires_at {
            _ if self.is_parsed() => &mut footprint.collections,
            Some(_) => &mut footprint.expiring_values,
            None => &mut footprint.values,
        }
    }

    fn elements(&self) -> usize {
        Self::elements(self)
    }

    fn added_bytes(&self) -> usize {
        added_bytes(&self.text())
    }
}

impl Counted for Arc<Node> {
    fn counter<'a>(&self, footprint: &'a mut Footprint) -> &'a mut usize {
        &mut footprint.values
    }

    fn elements(&self) -> usize {
        self.len()
    }

    fn added_bytes(&self) -> usize {
        let mut text = Vec::new();
        self.write(&mut text);
        added_bytes(&text)
    }
}

/// The changed nodes of one collection. Pages of long items are ordinary keys.
pub(super) type Nodes = PageMap<Version<Arc<Node>>>;
/// The id of a collection, a page, and its earlier version.
type NodeUndo = (u128, u64, Option<Version<Arc<Node>>>);

/// Where a savepoint began.
#[derive(Clone, Copy, Default)]
pub(super) struct Savepoint {
    undo_length: usize,
    node_undo_length: usize,
    /// The number of the enclosing savepoint.
    outer: u64,
}

#[derive(Default)]
pub(super) struct Changes {
    /// The version of a key is `None` if its change was undone.
    slots: IndexMap<Vec<u8>, Option<Version>, RandomState>,
    /// The earlier version of each key; `None` if the key was unchanged.
    undo: Vec<(Slot, Option<Version>)>,
    /// By the id of their collection.
    nodes: BTreeMap<u128, Nodes>,
    node_undo: Vec<NodeUndo>,
    /// The keys of [`set_for_request`](Self::set_for_request).
    request_slots: Vec<Slot>,
    /// The numbers of the latest savepoint, of the innermost open one, and of the request; 0 for none.
    latest: u64,
    innermost: u64,
    request: u64,
    /// The size of all keys and values, in bytes.
    bytes: usize,
    /// What the request has changed.
    footprint: Footprint,
}

impl Changes {
    /// The new content of a key; `None` if the key is unchanged.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Content>> {
        self.slots.get(key)?.as_ref().map(|version| &version.content)
    }

    /// Like [`get`](Self::get), for the page of a node.
    pub(super) fn node(&self, id: u128, page: u64) -> Option<&Option<Arc<Node>>> {
        self.nodes.get(&id)?.get(&page).map(|version| &version.content)
    }

    /// The changed keys, in the order of their first changes.
    pub(super) fn all(&self) -> impl Iterator<Item = Changed<'_>> {
        (0..self.slots.len()).filter_map(|slot| self.at(slot))
    }

    /// The changed keys that exist.
    pub(super) fn stored_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.all().filter(|changed| changed.content.is_some()).map(|changed| changed.key)
    }

    #[inline]
    fn at(&self, slot: Slot) -> Option<Changed<'_>> {
        let (key, version) = self.slots.get_index(slot)?;
        Some(Changed { slot, key, content: version.as_ref()?.content.as_ref() })
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn request_bytes(&self) -> usize {
        self.footprint.change_bytes
    }

    pub(super) fn footprint(&self) -> Footprint {
        self.footprint
    }

    /// The bytes that the encoding as JSON adds to the changes of the request. It reads all of them.
    pub(super) fn request_escape_bytes(&self) -> usize {
        let keys = self.slots.iter().filter_map(|(key, version)| Some((key, version.as_ref()?)));
        let keys = keys.filter(|(_, it)| it.written_at >= self.request);
        let nodes = self.nodes.values().flat_map(Nodes::values).filter(|it| it.written_at >= self.request);
        keys.map(|(key, version)| escape_bytes(key) + version.content.as_ref().map_or(0, Counted::added_bytes))
            .chain(nodes.flat_map(|version| &version.content).map(Counted::added_bytes))
            .sum()
    }

    /// The size of the keys and values that were changed in a savepoint, in bytes. Nodes are left out.
    pub(super) fn bytes_since(&self, savepoint: Savepoint) -> usize {
        self.undo[savepoint.undo_length..].iter().flat_map(|(slot, _)| &self.slots[*slot]).map(|it| it.bytes).sum()
    }

    /// The keys of clients that were changed in a savepoint, in order. Each comes with whether it existed before; `None`
    /// if only the source knows.
    pub(super) fn since(&self, savepoint: Savepoint) -> impl Iterator<Item = (Changed<'_>, Option<bool>)> {
        self.undo[savepoint.undo_length..].iter().filter_map(|(slot, old)| {
            let changed = self.at(*slot).filter(|changed| !is_internal(changed.key))?;
            Some((changed, old.as_ref().map(|old| old.content.is_some())))
        })
    }

    pub(super) fn set(&mut self, key: Vec<u8>, content: Option<Content>) {
        let version = version_of(&key, content, self.latest);
        let slot = self.slot_of(key);
        let old = self.replace(slot, Some(version));
        if precedes(old.as_ref(), self.innermost) {
            self.undo.push((slot, old));
        }
    }

    pub(super) fn set_node(&mut self, id: u128, page: u64, content: Option<Arc<Node>>) {
        let bytes = PAGE_KEY_BYTES + content.as_deref().map_or(0, Node::bytes);
        let old = self.replace_node(id, page, Some(Version { content, bytes, written_at: self.latest }));
        if precedes(old.as_ref(), self.innermost) {
            self.node_undo.push((id, page, old));
        }
    }

    /// Sets a key that is unchanged so far. Only the undoing of the whole request undoes this change.
    pub(super) fn set_for_request(&mut self, key: Vec<u8>, content: Option<Content>) {
        let version = version_of(&key, content, self.request);
        let slot = self.slot_of(key);
        self.replace(slot, Some(version));
        self.request_slots.push(slot);
    }

    /// Sets a key after the last request. The sizes don't count it.
    pub(super) fn set_finally(&mut self, key: Vec<u8>, content: Option<Content>) -> Slot {
        self.slots.insert_full(key, Some(Version { content, bytes: 0, written_at: self.latest })).0
    }

    pub(super) fn begin(&mut self) -> Savepoint {
        self.latest += 1;
        let outer = std::mem::replace(&mut self.innermost, self.latest);
        Savepoint { undo_length: self.undo.len(), node_undo_length: self.node_undo.len(), outer }
    }

    /// Ends the innermost savepoint, whose changes then belong to the enclosing one.
    pub(super) fn keep(&mut self, Savepoint { undo_length, node_undo_length, outer }: Savepoint) {
        self.undo.extract_if(undo_length.., |(_, old)| !precedes(old.as_ref(), outer)).for_each(drop);
        self.node_undo.extract_if(node_undo_length.., |(.., old)| !precedes(old.as_ref(), outer)).for_each(drop);
        self.innermost = outer;
    }

    /// Ends a savepoint and all savepoints inside of it, and undoes their changes.
    pub(super) fn roll_back(&mut self, Savepoint { undo_length, node_undo_length, outer }: Savepoint) {
        for (slot, old) in self.undo.split_off(undo_length).into_iter().rev() {
            self.replace(slot, old);
        }
        self.drop_unused_slots();
        for (id, page, old) in self.node_undo.split_off(node_undo_length).into_iter().rev() {
            self.replace_node(id, page, old);
        }
        self.innermost = outer;
    }

    pub(super) fn begin_request(&mut self) {
        self.begin();
        (self.request, self.footprint) = (self.latest, Footprint::default());
    }

    /// The changes of the request in ascending key order, without those of internal keys.
    pub(super) fn of_request(&self) -> ChangedKeys<'_> {
        let mut changes = ChangedKeys::new();
        for slot in self.undo.iter().map(|(slot, _)| slot).chain(&self.request_slots) {
            if let Some(changed) = self.at(*slot).filter(|changed| !is_internal(changed.key)) {
                changes.push(changed);
            }
        }
        changes.sort_unstable_by_key(|changed| changed.key);
        changes
    }

    pub(super) fn keep_request(&mut self) {
        self.undo.clear();
        self.node_undo.clear();
        self.request_slots.clear();
    }

    pub(super) fn roll_back_request(&mut self) {
        self.roll_back(Savepoint::default());
        while let Some(slot) = self.request_slots.pop() {
            self.replace(slot, None);
        }
        self.drop_unused_slots();
    }

    pub(super) fn take_nodes(&mut self) -> BTreeMap<u128, Nodes> {
        std::mem::take(&mut self.nodes)
    }

    /// The changed keys in ascending order.
    pub(super) fn into_sorted(self) -> Vec<ContentChange> {
        let mut changes = Vec::with_capacity(self.slots.len());
        changes.extend(self.slots.into_iter().filter_map(|(key, version)| Some((key, version?.content))));
        changes.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        changes
    }

    fn slot_of(&mut self, key: Vec<u8>) -> Slot {
        let entry = self.slots.entry(key);
        let slot = entry.index();
        entry.or_default();
        slot
    }

    /// Frees the last slots if their changes were undone, so that a script with failing commands takes no memory.
    fn drop_unused_slots(&mut self) {
        while self.slots.last().is_some_and(|(_, version)| version.is_none()) {
            self.slots.pop();
        }
    }

    /// Stores or forgets the version of a key, and updates the sizes. Returns the earlier version.
    fn replace(&mut self, slot: Slot, new: Option<Version>) -> Option<Version> {
        new.as_ref().inspect(|new| self.count(new, usize::wrapping_add));
        let old = std::mem::replace(&mut self.slots[slot], new);
        old.inspect(|old| self.count(old, usize::wrapping_sub))
    }

    fn replace_node(&mut self, id: u128, page: u64, new: Option<Version<Arc<Node>>>) -> Option<Version<Arc<Node>>> {
        new.as_ref().inspect(|new| self.count(new, usize::wrapping_add));
        let nodes = self.nodes.entry(id).or_default();
        let old = if let Some(new) = new { nodes.insert(page, new) } else { nodes.remove(&page) };
        old.inspect(|old| self.count(old, usize::wrapping_sub))
    }

    /// Adds a version to the sizes, or subtracts it.
    fn count<T: Counted>(&mut self, version: &Version<T>, change: impl Fn(usize, usize) -> usize) {
        self.bytes = change(self.bytes, version.bytes);
        if !precedes(Some(version), self.request) {
            self.footprint.change_bytes = change(self.footprint.change_bytes, version.bytes);
            self.footprint.elements = change(self.footprint.elements, version.content.as_ref().map_or(0, T::elements));
            let counter = match &version.content {
                Some(content) => content.counter(&mut self.footprint),
                None => &mut self.footprint.removals,
            };
            *counter = change(*counter, 1);
        }
    }
}

/// Whether a key or a page had this version before a savepoint began.
fn precedes<T>(version: Option<&Version<T>>, savepoint: u64) -> bool {
    version.map_or(0, |version| version.written_at) < savepoint
}

fn version_of(key: &[u8], content: Option<Content>, written_at: u64) -> Version {
    Version { bytes: key.len() + content.as_ref().map_or(0, Content::bytes), content, written_at }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::execution::draft::Held;
    use crate::pages::head::entry::{Entry, Item};

    /// The length of the value of each key.
    type Model = BTreeMap<u8, usize>;

    fn node_of(bytes: usize) -> Arc<Node> {
        Arc::new(Node::new(0, [Entry::element(b"", Item::Inline(&vec![0; bytes]), None)]))
    }

    /// The size of a key and its node.
    fn size_of_both(bytes: usize) -> usize {
        1 + bytes + PAGE_KEY_BYTES + node_of(bytes).bytes()
    }

    /// Sets keys and nodes in nested savepoints, some of which are undone. Returns the keys that stay changed.
    fn change(changes: &mut Changes, model: &mut Model, random: &mut fastrand::Rng, depth: u32) -> BTreeSet<u8> {
        let mut changed = BTreeSet::new();
        for _ in 0..random.u32(..5) {
            if depth == 0 || random.bool() {
                let (key, bytes) = (random.u8(..6), random.usize(..100));
                changes.set(vec![key], Some(Held::new(vec![0; bytes], None).into()));
                changes.set_node(u128::from(key % 2), key.into(), Some(node_of(bytes)));
                model.insert(key, bytes);
                changed.insert(key);
                continue;
            }
            let (savepoint, before) = (changes.begin(), model.clone());
            let inner = change(changes, model, random, depth - 1);
            assert_eq!(changes.bytes_since(savepoint), inner.iter().map(|key| 1 + model[key]).sum::<usize>());
            if random.bool() {
                changes.keep(savepoint);
                changed.extend(inner);
            } else {
                changes.roll_back(savepoint);
                *model = before;
            }
        }
        changed
    }

    #[test]
    fn nested_savepoints_match_a_model() {
        let (mut changes, mut model, mut random) = (Changes::default(), Model::new(), fastrand::Rng::with_seed(1));
        for _ in 0..2000 {
            let before = model.clone();
            changes.begin_request();
            let changed = change(&mut changes, &mut model, &mut random, 3);
            assert_eq!(changes.request_bytes(), changed.iter().map(|key| size_of_both(model[key])).sum::<usize>());
            if random.bool() {
                assert_eq!(Vec::from_iter(changes.of_request().iter().map(|it| it.key[0])), Vec::from_iter(changed));
                changes.keep_request();
            } else {
                changes.roll_back_request();
                model = before;
            }
            let lengths = changes.all().map(|changed| (changed.key[0], changed.content.unwrap().bytes()));
            assert_eq!(lengths.collect::<Model>(), model);
            assert_eq!(changes.bytes(), model.values().copied().map(size_of_both).sum::<usize>());
            for key in 0..6 {
                let node = changes.node(u128::from(key % 2), key.into());
                assert_eq!(node.cloned().flatten(), model.get(&key).copied().map(node_of));
            }
        }
    }
}
