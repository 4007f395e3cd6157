//! Defines `Names`, a tree of distinct names with optional values. It holds the fields of a hash, and the members of a
//! set or a sorted set.
//!
//! The tree has two forms. While it needs no page, it is *small*: the elements have no labels, keep their order, and
//! are searched one by one. Otherwise they are sorted by the hash of their name, which is also the cursor of a scan. A
//! collection keeps the key of its hash function, so a cursor stays valid when the form changes.

use std::rc::Rc;

use super::opened::{Opened, result_bytes};
use super::order::Order;
use super::pages::{MAX_INLINE_BYTES, Pages};
use super::tree::{MAX_NODE_BYTES, Target, Tree};
use crate::error::Result;
use crate::head::entry::{Entry, Item};
use crate::head::node::Node;

/// One call of a scan ends early after this many bytes, so that a scan can read long elements with any count.
const MAX_SCAN_BYTES: usize = 16 * 1024 * 1024;

/// The names of an open collection. The caller saves the head after a change.
pub(super) struct Names<'t, 'a, 's> {
    tree: Tree<'t, 'a, 's>,
}

impl<'t, 'a, 's> Names<'t, 'a, 's> {
    pub(super) fn of(opened: &'t mut Opened<'a, 's>) -> Self {
        Self { tree: opened.tree(Order::Hash) }
    }

    pub(super) fn is_small(&self) -> bool {
        is_small(self.tree.root)
    }

    pub(super) fn rank(&mut self, name: &[u8]) -> Result<Option<u64>> {
        if self.is_small() {
            let index = self.tree.root.entries().position(|entry| entry.name == Some(Item::Inline(name)));
            return Ok(index.map(|index| index as u64));
        }
        Ok(self.tree.find(self.tree.pages.hash(name), name)?.ok())
    }

    /// The rank of a name, and a leaf with only its element.
    pub(super) fn get(&mut self, name: &[u8]) -> Result<Option<(u64, Node)>> {
        self.rank(name)?.map(|rank| Ok((rank, self.tree.element(rank)?))).transpose()
    }

    /// Adds a name that is missing, and returns its item.
    pub(super) fn add<'n>(&mut self, name: &'n [u8], value: Option<&[u8]>) -> Result<Item<'n>> {
        let name_item = self.tree.pages.store(name)?;
        let entry = Entry::element(b"", name_item, value.map(|value| self.tree.pages.store(value)).transpose()?);
        if self.is_small() && self.fits(None, entry) {
            let rank = value.is_none().then(|| self.rank_among_integers(name)).flatten();
            self.tree.insert(rank.unwrap_or(self.tree.root.count()), entry)?;
        } else {
            self.sort_by_hash()?;
            let hash = self.tree.pages.hash(name);
            let (Ok(rank) | Err(rank)) = self.tree.find(hash, name)?;
            self.tree.insert(rank, Entry { label: hash_label(hash).as_bytes(), ..entry })?;
        }
        Ok(name_item)
    }

    /// Changes the value of the element `old`, which has this rank.
    pub(super) fn set_value(&mut self, mut rank: u64, old: Entry<'_>, value: &[u8]) -> Result<()> {
        let entry = Entry { value: Some(self.tree.pages.store(value)?), ..old };
        if self.is_small() && !self.fits(Some(old), entry) {
            self.sort_by_hash()?;
            let name = self.tree.pages.load(old.name)?;
            let hash = self.tree.pages.hash(&name);
            rank = self.tree.find(hash, &name)?.map_err(|_| self.tree.pages.damaged("a name is missing"))?;
            return self.tree.replace(rank, Entry { label: hash_label(hash).as_bytes(), ..entry });
        }
        self.tree.replace(rank, entry)?;
        self.shrink();
        Ok(())
    }

    /// Removes a name, and returns whether it existed.
    pub(super) fn remove(&mut self, name: &[u8]) -> Result<bool> {
        let Some(rank) = self.rank(name)? else { return Ok(false) };
        self.remove_ranks(&mut [rank]).map(|()| true)
    }

    /// Removes elements in the order of the tree, so that the draft holds no page that a later removal frees.
    pub(super) fn remove_ranks(&mut self, ranks: &mut [u64]) -> Result<()> {
        ranks.sort_unstable();
        for run in ranks.chunk_by(|rank, next| rank + 1 == *next).rev() {
            self.tree.remove(run[0]..run[run.len() - 1] + 1)?;
        }
        self.shrink();
        Ok(())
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
        let bytes = self.tree.root.bytes() - Node::new(0, old).bytes() + Node::new(0, [new]).bytes();
        bytes <= MAX_NODE_BYTES && new.items().all(|item| item.length() <= MAX_INLINE_BYTES as u64)
    }

    /// The rank that keeps a small set of integers in numeric order; `None` if a member is not an integer.
    fn rank_among_integers(&self, name: &[u8]) -> Option<u64> {
        let new = integer(name)?;
        self.tree.root.entries().map(|entry| Some(u64::from(integer(entry.name?.inline()?)? < new))).sum()
    }

    /// Leaves the small form. The root may then be too long, until the next change splits it.
    fn sort_by_hash(&mut self) -> Result<()> {
        if !self.is_small() {
            return Ok(());
        }
        let Tree { pages, root, .. } = &mut self.tree;
        pages.ensure_id();
        let mut elements = Vec::with_capacity(root.len());
        for entry in root.entries() {
            let name = pages.load(entry.name)?;
            elements.push((hash_label(pages.hash(&name)), name, entry));
        }
        elements.sort_unstable_by(|left, right| (&left.0, &left.1).cmp(&(&right.0, &right.1)));
        let sorted = elements.iter().map(|(label, _, entry)| Entry { label: label.as_bytes(), ..*entry });
        **root = Rc::new(Node::new(0, sorted));
        Ok(())
    }

    /// Returns to the small form if the tree has no pages.
    fn shrink(&mut self) {
        let root = &mut *self.tree.root;
        if root.is_leaf() && !is_small(root) && root.first_page().is_none() {
            let mut entries: Vec<_> = root.entries().map(|entry| Entry { label: b"", ..entry }).collect();
            entries.sort_by_cached_key(|entry| integer(entry.name?.inline()?));
            *root = Rc::new(Node::new(0, entries));
        }
    }
}

/// Whether the tree of names with this root has the small form.
pub(super) fn is_small(root: &Node) -> bool {
    root.is_leaf() && (root.is_empty() || root.label(0).is_empty())
}

fn hash_label(hash: u128) -> String {
    format!("{hash:08x}")
}

/// The number that a name spells, without a plus sign or leading zeros.
fn integer(name: &[u8]) -> Option<i64> {
    let is_canonical = matches!(name, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    str::from_utf8(name).ok().filter(|_| is_canonical)?.parse().ok()
}
