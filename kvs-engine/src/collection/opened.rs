//! Defines `Opened`, the part that all types of collections share: it reads the head, lends its trees, and writes it
//! back.
//!
//! Invariant: the second root is parsed and checked before its tree is lent, and before the head is written.

use std::ops::Range;
use std::sync::Arc;

use crate::error::{Error, Measure, Result};
use crate::execution::draft::btree::Tree;
use crate::execution::draft::btree::order::Order;
use crate::execution::draft::btree::pages::Pages;
use crate::execution::draft::{Collection, Content, Draft, Pace};
use crate::interface::kind::Kind;
use crate::interface::limits::check;
use crate::pages::head::entry::{Entry, Item};
use crate::pages::head::lazy_leaf::LazyLeaf;
use crate::pages::head::{Head, damaged_head};

/// The limit for the elements that one call returns, in bytes. The first element always fits.
const MAX_RESULT_BYTES: usize = 64 * 1024 * 1024;
/// The bytes that each element adds to a result beside its contents, so that empty elements count too.
const ELEMENT_BYTES: usize = 6;

/// The memory that a loaded name or value needs beside its contents, in bytes.
const ITEM_MEMORY_BYTES: usize = 64;
/// A result reserves room for at most this many elements, because its limits may end it early.
const MAX_RESERVED_ELEMENTS: usize = 1024;

/// A collection in a draft.
pub(super) struct Opened<'a, 's> {
    pub(super) pages: Pages<'a, 's>,
    pub(super) head: Head,
    pub(super) key: Vec<u8>,
    kind: Kind,
    expires_at: Option<u64>,
    pace: Pace,
    exists: bool,
    /// The stored collection, while `head` lacks its second root.
    partial: Option<Arc<Collection>>,
}

impl<'a, 's> Opened<'a, 's> {
    pub(super) fn new(draft: &'a mut Draft<'s>, key: &[u8], kind: Kind) -> Result<Self> {
        draft.limits().check_key(key)?;
        let content = draft.content(key)?;
        if content.as_ref().is_some_and(|content| content.client_kind() != kind) {
            return Err(Error::WrongType);
        }
        let expires_at = content.as_ref().and_then(|content| content.expires_at);
        let stored = content.map(Content::into_start_of_collection).transpose()?;
        let head = stored.as_ref().map_or_else(Head::default, |stored| stored.head.clone());
        let pace = stored.as_ref().map(|stored| stored.pace).unwrap_or_default();

        let mut pages = Pages::open(draft, key, &head)?;
        // Pages would change the order of the elements of a small hash or set.
        pages.is_busy = matches!(kind, Kind::List | Kind::SortedSet) && pages.draft.may_journal(pace);
        let opened = Self {
            pages,
            head,
            key: key.to_vec(),
            kind,
            expires_at,
            pace,
            exists: stored.is_some(),
            partial: stored.filter(|stored| stored.second_leaf.is_some()),
        };
        if opened.partial.is_none() {
            opened.check_counts(opened.len())?;
        }
        Ok(opened)
    }

    pub(super) fn exists(&self) -> bool {
        self.exists
    }

    pub(super) fn len(&self) -> u64 {
        self.head.roots[0].count()
    }

    /// The tree with this order.
    #[inline]
    pub(super) fn tree(&mut self, order: Order) -> Result<Tree<'_, 'a, 's>> {
        if order.root() == 1 {
            self.complete_head()?;
        }
        Ok(Tree { pages: &mut self.pages, root: &mut self.head.roots[order.root()], order })
    }

    /// The tree with the order [`Order::Hash`].
    pub(super) fn tree_of_names(&mut self) -> Tree<'_, 'a, 's> {
        Tree { pages: &mut self.pages, root: &mut self.head.roots[0], order: Order::Hash }
    }

    fn complete_head(&mut self) -> Result<()> {
        let Some(stored) = &self.partial else { return Ok(()) };
        self.head.roots[1] = stored.second_leaf.as_ref().and_then(LazyLeaf::node).ok_or_else(damaged_head)?;
        // The first tree may have changed already.
        self.check_counts(stored.head.roots[0].count())?;
        self.partial = None;
        Ok(())
    }

    /// Checks that the second tree of a sorted set has this many members too.
    fn check_counts(&self, members: u64) -> Result<()> {
        let differs = self.kind == Kind::SortedSet && self.head.roots[1].count() != members;
        if differs { Err(trees_differ(&self.pages)) } else { Ok(()) }
    }

    /// Refuses a name or a value that is longer than the limit of values.
    pub(super) fn check_length(&self, bytes: &[u8]) -> Result<()> {
        self.pages.draft.limits().check_value(bytes)
    }

    /// Converts the elements at `ranks` of a tree.
    pub(super) fn range<T>(
        &mut self,
        order: Order,
        ranks: Range<u64>,
        convert: impl Fn(&mut Pages<'a, 's>, Entry<'_>) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.range_of(order, ranks, true, convert)
    }

    /// The names at `ranks` of a tree. Their values don't count towards the limit.
    pub(super) fn names(&mut self, order: Order, ranks: Range<u64>) -> Result<Vec<Vec<u8>>> {
        self.range_of(order, ranks, false, name_of)
    }

    fn range_of<T>(
        &mut self,
        order: Order,
        ranks: Range<u64>,
        wants_values: bool,
        convert: impl Fn(&mut Pages<'a, 's>, Entry<'_>) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut tree = self.tree(order)?;
        let count = ranks.end.min(tree.root.count()).saturating_sub(ranks.start);
        let mut elements = Vec::with_capacity(usize::try_from(count).unwrap_or(usize::MAX).min(MAX_RESERVED_ELEMENTS));
        let mut bytes = 0usize;

        tree.visit(ranks, &mut |pages, entry| {
            let entry = Entry { value: entry.value.filter(|_| wants_values), ..entry };
            let own_bytes = result_bytes(entry);
            bytes = bytes.saturating_add(own_bytes);
            if !elements.is_empty() {
                check(Measure::Result, bytes, MAX_RESULT_BYTES)?;
            }
            let items = usize::from(entry.name.is_some()) + usize::from(entry.value.is_some());
            pages.draft.count_result(own_bytes + items * ITEM_MEMORY_BYTES)?;
            elements.push(convert(pages, entry)?);
            Ok(true)
        })?;
        Ok(elements)
    }

    /// Removes the elements at `ranks` of one tree, and saves the head.
    pub(super) fn remove_range(&mut self, order: Order, ranks: Range<u64>) -> Result<()> {
        if self.tree(order)?.remove(ranks)? { self.save() } else { Ok(()) }
    }

    /// Saves the head if any elements have changed, and returns their number.
    pub(super) fn save_changes(&mut self, count: u64) -> Result<u64> {
        if count > 0 { self.save().map(|()| count) } else { Ok(0) }
    }

    /// See [`Draft::touch`].
    pub(super) fn touch(&mut self) {
        self.pages.draft.touch(&self.key);
    }

    /// Writes the head after a change. Removes the key of an empty collection, unless it is a stream.
    pub(super) fn save(&mut self) -> Result<()> {
        self.complete_head()?;
        self.pages.update(&mut self.head);
        self.exists = self.len() > 0 || self.kind == Kind::Stream;
        self.pace = self.pace.after_change(self.pages.draft.now());
        let content = self.exists.then(|| Content::of_head(self.kind, self.head.clone(), self.pace, self.expires_at));
        if !self.exists {
            self.pages.dispose(&mut self.head);
        }
        self.pages.draft.put_content(self.key.clone(), content)
    }
}

pub(super) fn trees_differ(pages: &Pages<'_, '_>) -> Error {
    pages.damaged("the trees of a sorted set have different members")
}

/// The bytes that an element adds to a result.
#[inline]
pub(super) fn result_bytes(entry: Entry<'_>) -> usize {
    let contents = entry.name.map_or(0, Item::length) + entry.value.map_or(0, Item::length);
    usize::try_from(contents).unwrap_or(usize::MAX).saturating_add(ELEMENT_BYTES)
}

pub(super) fn name_of(pages: &mut Pages<'_, '_>, entry: Entry<'_>) -> Result<Vec<u8>> {
    Ok(pages.load(entry.name)?.into_owned())
}
