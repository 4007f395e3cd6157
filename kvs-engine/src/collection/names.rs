//! Defines `Names`, a tree of distinct names with optional values. It holds the fields of a hash, and the members of a
//! set or a sorted set.
//!
//! The tree has two forms. While it needs no page, it is *small*: the labels have no hashes, and the elements keep their
//! order and are searched one by one. Otherwise they are sorted by the hash of their name, which is also the cursor of
//! a scan. A collection keeps the key of its hash function, so a cursor stays valid when the form changes.

use std::collections::HashMap;
use std::mem;
use std::sync::Arc;

use super::opened::{Opened, result_bytes};
use crate::error::Result;
use crate::execution::draft::btree::label;
use crate::execution::draft::btree::order::Order;
use crate::execution::draft::btree::pages::{MAX_INLINE_BYTES, Pages};
use crate::execution::draft::btree::{Element, Found, MAX_NODE_BYTES, Sought, Target, Tree};
use crate::pages::head::entry::{Entry, Item, Parser};
use crate::pages::head::node::Node;
use crate::pages::head::{hex_digits, parse_integer};

/// One call of a scan ends early after this many bytes, so that a scan can read long elements with any count.
const MAX_SCAN_BYTES: usize = 16 * 1024 * 1024;
/// From this many names on, one search for all of them costs less than a search for each.
const MIN_JOINT_NAMES: usize = 16;
/// From this many names on, a new tree is built in one pass.
const MIN_FILLED_NAMES: usize = 8;

/// The names of an open collection. The caller saves the head after a change.
pub(super) struct Names<'t, 'a, 's> {
    tree: Tree<'t, 'a, 's>,
}

impl<'t, 'a, 's> Names<'t, 'a, 's> {
    pub(super) fn of(opened: &'t mut Opened<'a, 's>) -> Self {
        Self { tree: opened.tree_of_names() }
    }

    pub(super) fn is_small(&self) -> bool {
        is_small(self.tree.root)
    }

    pub(super) fn find(&mut self, name: &[u8]) -> Result<Found> {
        if !self.is_small() {
            return self.tree.find(self.tree.pages.hash(name).into(), name);
        }
        let index = self.tree.root.position(name);
        index.map_or(Ok(Err(self.tree.root.count())), |index| self.tree.element(index as u64).map(Ok))
    }

    /// Passes each of the distinct `names` that exists to `found`, with its index, its rank and its element.
    /// They come in any order.
    pub(super) fn find_all(
        &mut self,
        names: &[impl AsRef<[u8]>],
        mut found: impl FnMut(&Pages<'a, 's>, usize, u64, Entry<'_>) -> Result<()>,
    ) -> Result<()> {
        if names.len() < MIN_JOINT_NAMES {
            return names.iter().enumerate().try_for_each(|(index, name)| {
                let Ok(element) = self.find(name.as_ref())? else { return Ok(()) };
                found(self.tree.pages, index, element.rank, element.entry())
            });
        }
        if self.is_small() {
            return self.find_all_in_small(names, found);
        }

        let mut hashes: Vec<_> = names.iter().map(|name| self.tree.pages.hash(name.as_ref())).zip(0..).collect();
        hashes.sort_unstable_by_key(|(hash, _)| *hash);
        let sought = |(hash, index): (u32, usize)| Sought { number: hash.into(), name: names[index].as_ref(), index };
        self.tree.find_ascending(hashes.into_iter().map(sought), found)
    }

    fn find_all_in_small(
        &self,
        names: &[impl AsRef<[u8]>],
        mut found: impl FnMut(&Pages<'a, 's>, usize, u64, Entry<'_>) -> Result<()>,
    ) -> Result<()> {
        let root = &**self.tree.root;
        let mut ranks = HashMap::with_capacity(root.len());
        ranks.extend((0..root.len()).filter_map(|rank| Some((root.entry(rank).name?.inline()?, rank))));

        for (index, name) in names.iter().enumerate() {
            if let Some(&rank) = ranks.get(name.as_ref()) {
                found(self.tree.pages, index, rank as u64, root.entry(rank))?;
            }
        }
        Ok(())
    }

    /// Whether [`fill`](Self::fill) is the better way to add this many names.
    pub(super) fn may_fill(&self, count: usize) -> bool {
        self.tree.root.is_empty() && count >= MIN_FILLED_NAMES
    }

    /// Builds an empty tree in one pass. Of equal names, the last one counts. Passes each stored element to `stored`.
    pub(super) fn fill<'n, V>(
        &mut self,
        elements: impl DoubleEndedIterator<Item = (&'n [u8], V)> + Clone,
        value_of: impl Fn(&V) -> Option<&[u8]>,
        mut stored: impl FnMut(&'n [u8], Item<'n>, V),
    ) -> Result<()> {
        let Some(small) = in_small_form(elements.clone(), &value_of) else {
            return self.fill_by_hash(elements, value_of, stored);
        };
        self.tree.insert_all(0, small, |_, (name, value), leaf| {
            leaf.push(small_entry(name, value_of(&value)));
            stored(name, Item::Inline(name), value);
            Ok(())
        })
    }

    fn fill_by_hash<'n, V>(
        &mut self,
        elements: impl DoubleEndedIterator<Item = (&'n [u8], V)>,
        value_of: impl Fn(&V) -> Option<&[u8]>,
        mut stored: impl FnMut(&'n [u8], Item<'n>, V),
    ) -> Result<()> {
        self.tree.pages.ensure_id();
        let hashed = |(name, value)| (self.tree.pages.hash(name), name, value);
        let mut elements: Vec<(u32, &[u8], V)> = elements.rev().map(hashed).collect();
        elements.sort_by(|one, other| (one.0, one.1).cmp(&(other.0, other.1)));
        elements.dedup_by(|one, other| (one.0, one.1) == (other.0, other.1));
        self.tree.insert_all(0, elements, |pages, (hash, name, value), leaf| {
            let (label, item) = (hex_digits(hash), pages.store(name)?);
            leaf.push(Entry::element(&label, item, value_of(&value).map(|it| pages.store(it)).transpose()?));
            stored(name, item, value);
            Ok(())
        })?;
        self.shrink();
        Ok(())
    }

    /// Adds a name for which [`find`](Self::find) has returned this rank, and returns its item.
    pub(super) fn add<'n>(&mut self, mut rank: u64, name: &'n [u8], value: Option<&[u8]>) -> Result<Item<'n>> {
        let name_item = self.tree.pages.store(name)?;
        let entry = Entry::element(b"", name_item, value.map(|value| self.tree.pages.store(value)).transpose()?);
        if self.is_small() {
            if self.fits(None, entry) {
                let rank = value.is_none().then(|| self.rank_among_integers(name)).flatten().unwrap_or(rank);
                return self.tree.insert(rank, entry).map(|()| name_item);
            }
            self.sort_by_hash()?;
            rank = self.find(name)?.map_or_else(|rank| rank, |equal| equal.rank);
        }
        self.tree.insert(rank, Entry { label: &hex_digits(self.tree.pages.hash(name)), ..entry })?;
        self.shrink();
        Ok(name_item)
    }

    /// Moves the root to a page if it is [busy](Tree::has_busy_root).
    pub(super) fn page_busy_root(&mut self) -> Result<()> {
        if !self.tree.has_busy_root() {
            return Ok(());
        }
        if self.is_small() {
            self.sort_by_hash()?;
        }
        self.tree.page_root()
    }

    /// Changes the value of an element.
    pub(super) fn set_value(&mut self, element: &Element, value: &[u8]) -> Result<()> {
        let old = element.entry();
        let value = Some(self.tree.pages.store(value)?);
        self.replace(element.rank, old, Entry { value, ..old })
    }

    /// Changes the time in the label of an element.
    pub(super) fn set_time(&mut self, element: &Element, time: Option<u64>) -> Result<()> {
        let old = element.entry();
        self.replace(element.rank, old, Entry { label: &label::with_time(old.label, time), ..old })
    }

    #[inline]
    fn replace(&mut self, rank: u64, old: Entry<'_>, entry: Entry<'_>) -> Result<()> {
        if self.is_small() && !self.fits(Some(old), entry) {
            self.sort_by_hash()?;
            let name = self.tree.pages.load(old.name)?;
            let sorted = self.find(&name)?.map_err(|_| self.tree.pages.damaged("a name is missing"))?;
            let label = label::with_time(sorted.entry().label, label::time_of(entry.label));
            return self.tree.replace(sorted.rank, Entry { label: &label, ..entry });
        }
        self.tree.replace(rank, entry)?;
        self.shrink();
        Ok(())
    }

    /// Removes names, and returns how many existed.
    pub(super) fn remove_all(&mut self, names: &[impl AsRef<[u8]>]) -> Result<u64> {
        let mut ranks = Vec::new();
        self.find_all(names, |_, _, rank, _| {
            ranks.push(rank);
            Ok(())
        })?;
        self.remove_ranks(ranks)
    }

    /// Removes the elements at these ranks, and returns their number.
    pub(super) fn remove_ranks(&mut self, mut ranks: Vec<u64>) -> Result<u64> {
        ranks.sort_unstable();
        ranks.dedup();
        if !ranks.is_empty() {
            self.tree.remove_all(&ranks)?;
            self.shrink();
        }
        Ok(ranks.len() as u64)
    }

    /// About `count` elements from the cursor on, and the next cursor; 0 at the end. Returns all of a small tree.
    pub(super) fn scan<T>(
        &mut self,
        cursor: u64,
        count: usize,
        convert: impl Fn(&mut Pages<'a, 's>, Entry<'_>) -> Result<T>,
    ) -> Result<(Vec<T>, u64)> {
        if self.is_small() {
            let elements = self.tree.root.entries().map(|entry| convert(self.tree.pages, entry));
            return Ok((elements.collect::<Result<_>>()?, 0));
        }
        let start = self.tree.count_below(Target { number: Some(cursor.into()), name: None }, false)?;
        let (mut elements, mut bytes, mut previous, mut next) = (Vec::new(), 0usize, None, 0);
        self.tree.visit(start..u64::MAX, &mut |pages, entry| {
            let hash = Order::Hash.number(entry.label).and_then(|hash| u32::try_from(hash).ok()).map(u64::from);
            let hash = hash.filter(|&hash| hash >= previous.unwrap_or(cursor));
            let hash = hash.ok_or_else(|| pages.damaged("a label is damaged"))?;
            // A cursor can't point between two names with the same hash.
            if previous.is_some_and(|previous| previous < hash) && (elements.len() >= count || bytes >= MAX_SCAN_BYTES)
            {
                next = hash;
                return Ok(false);
            }
            (previous, bytes) = (Some(hash), bytes.saturating_add(result_bytes(entry)));
            elements.push(convert(pages, entry)?);
            Ok(true)
        })?;
        Ok((elements, next))
    }

    /// Whether a small tree needs no page after `new` replaces `old`.
    fn fits(&self, old: Option<Entry<'_>>, new: Entry<'_>) -> bool {
        let bytes = self.tree.root.bytes() - old.map_or(0, Entry::bytes) + new.bytes();
        bytes <= MAX_NODE_BYTES && has_short_items(new)
    }

    /// The rank that keeps a small set of integers in numeric order; `None` if a member is not an integer.
    fn rank_among_integers(&self, name: &[u8]) -> Option<u64> {
        let new = parse_integer(name)?;
        self.tree.root.entries().map(|entry| Some(u64::from(parse_integer(entry.name?.inline()?)? < new))).sum()
    }

    /// Leaves the small form. The root may then be too long, until the next change splits it.
    fn sort_by_hash(&mut self) -> Result<()> {
        let Tree { pages, root, .. } = &mut self.tree;
        pages.ensure_id();
        let mut elements = Vec::with_capacity(root.len());
        for entry in root.entries() {
            let name = pages.load(entry.name)?;
            elements.push((hex_digits(pages.hash(&name)), name, entry));
        }
        elements.sort_unstable_by(|left, right| (&left.0, &left.1).cmp(&(&right.0, &right.1)));
        let mut sorted = Node::default();
        for (hash, _, entry) in elements {
            sorted.push(Entry { label: &[&hash[..], entry.label].concat(), ..entry });
        }
        **root = Arc::new(sorted);
        Ok(())
    }

    /// Returns to the small form if the tree has no pages.
    fn shrink(&mut self) {
        let root = &mut *self.tree.root;
        if root.is_leaf() && !is_small(root) && root.first_page().is_none() {
            let mut entries: Vec<_> =
                root.entries().map(|entry| Entry { label: label::split(entry.label).1, ..entry }).collect();
            entries.sort_by_cached_key(|entry| parse_integer(entry.name?.inline()?));
            *root = Arc::new(Node::new(0, entries));
        }
    }
}

/// Whether the tree of names with this root has the small form.
pub(super) fn is_small(root: &Node) -> bool {
    root.is_leaf() && Parser(root.text_from(0)).label().is_none_or(|label| matches!(label, [] | [b'@', ..]))
}

/// The distinct elements, in the order that adding them one by one gives; `None` if they leave the small form.
fn in_small_form<'n, V>(
    elements: impl Iterator<Item = (&'n [u8], V)>,
    value_of: impl Fn(&V) -> Option<&[u8]>,
) -> Option<Vec<(&'n [u8], V)>> {
    let mut distinct: Vec<(&[u8], V)> = Vec::new();
    let mut indexes = HashMap::new();
    let mut bytes = 0;
    for (name, value) in elements {
        bytes += Some(small_entry(name, value_of(&value))).filter(|entry| has_short_items(*entry))?.bytes();
        let index = *indexes.entry(name).or_insert(distinct.len());
        match distinct.get_mut(index) {
            Some((_, old)) => bytes -= small_entry(name, value_of(&mem::replace(old, value))).bytes(),
            None => distinct.push((name, value)),
        }
        if bytes > MAX_NODE_BYTES {
            return None;
        }
    }

    let is_integer = |(name, value): &&(&[u8], V)| value_of(value).is_none() && parse_integer(name).is_some();
    let integers = distinct.iter().take_while(is_integer).count();
    distinct[..integers].sort_by_cached_key(|(name, _)| parse_integer(name));
    Some(distinct)
}

fn small_entry<'e>(name: &'e [u8], value: Option<&'e [u8]>) -> Entry<'e> {
    Entry::element(b"", Item::Inline(name), value.map(Item::Inline))
}

fn has_short_items(entry: Entry<'_>) -> bool {
    entry.items().all(|item| item.length() <= MAX_INLINE_BYTES as u64)
}
