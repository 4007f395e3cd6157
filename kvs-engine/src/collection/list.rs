//! Implements lists, as a tree whose elements have only a rank.

use std::ops::Range;

use super::opened::{Opened, name_of};
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::draft::btree::order::Order;
use crate::interface::kind::Kind;
use crate::pages::head::entry::Entry;

/// Elements in the order of their positions.
pub struct List<'a, 's>(Opened<'a, 's>);

impl<'a, 's> List<'a, 's> {
    /// Opens the list of a key. Fails if the key has another type.
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        Opened::new(draft, key, Kind::List).map(Self)
    }

    /// The number of elements.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// The elements at these indexes.
    pub fn range(&mut self, indexes: Range<u64>) -> Result<Vec<Vec<u8>>> {
        self.0.range(Order::Position, indexes, name_of)
    }

    /// Those of the indexes that hold this element, in ascending order.
    pub fn find(&mut self, indexes: Range<u64>, element: &[u8]) -> Result<Vec<u64>> {
        let (mut index, mut found) = (indexes.start, Vec::new());
        self.0.tree(Order::Position)?.visit(indexes, &mut |pages, entry| {
            found.extend(pages.is_equal(entry.name, element)?.then_some(index));
            index += 1;
            Ok(true)
        })?;
        Ok(found)
    }

    /// Replaces an element.
    pub fn set(&mut self, index: u64, value: &[u8]) -> Result<()> {
        self.0.check_length(value)?;
        if index >= self.len() {
            return Err(Error::wrong_value("index out of range"));
        }
        let old = self.0.tree(Order::Position)?.element(index)?;
        if self.0.pages.is_equal(old.entry().name, value)? {
            self.0.touch();
            return Ok(());
        }
        let item = self.0.pages.store(value)?;
        self.0.tree(Order::Position)?.replace(index, Entry::element(b"", item, None))?;
        self.0.save()
    }

    /// Inserts an element before the one at `index`, or at the end if `index` is the length.
    pub fn insert(&mut self, index: u64, value: &[u8]) -> Result<()> {
        self.insert_all(index, [value])
    }

    /// Like [`insert`](Self::insert), for several elements.
    pub fn insert_all<'v>(&mut self, index: u64, values: impl IntoIterator<Item = &'v [u8]>) -> Result<()> {
        let before = self.len();
        let mut tree = self.0.tree(Order::Position)?;
        tree.insert_all(index, values, |pages, value, leaf| {
            pages.draft.limits().check_value(value)?;
            leaf.push(Entry::element(b"", pages.store(value)?, None));
            Ok(())
        })?;
        if tree.root.count() > before && tree.has_busy_root() {
            tree.page_root()?;
        }
        self.0.save_changes(self.len() - before).map(drop)
    }

    /// Removes the elements at these indexes, which must exist and ascend.
    pub fn remove_all(&mut self, indexes: &[u64]) -> Result<()> {
        self.0.tree(Order::Position)?.remove_all(indexes)?;
        self.0.save_changes(indexes.len() as u64).map(drop)
    }

    /// Removes the elements at these indexes. The cost does not depend on their number.
    pub fn remove_range(&mut self, indexes: Range<u64>) -> Result<()> {
        self.0.remove_range(Order::Position, indexes)
    }
}
