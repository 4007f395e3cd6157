//! Implements the counted B+tree. A branch stores the number of elements below each child, so the tree finds an element
//! by its rank. A sorted tree also finds the rank of a label and a name. All changes address elements by rank.
//!
//! Invariants:
//! * all leaves have the same depth, and only the root can be empty;
//! * an entry of a branch has the exact label of the first element below it;
//! * a change of a range rewrites at most the paths to its ends, and at most one neighbor on each level of them.

pub(crate) mod label;
pub(crate) mod order;
pub(crate) mod pages;

use std::cmp::Ordering;
use std::mem;
use std::ops::Range;
use std::sync::Arc;

use self::order::Order;
use self::pages::Pages;
use crate::error::Result;
use crate::pages::head::entry::{Child, Entry};
use crate::pages::head::node::{Node, Place};
use crate::pages::head::paged_string;

/// A node with more bytes is split. A change may write whole nodes to the log, so they are small.
pub(crate) const MAX_NODE_BYTES: usize = 2048;
/// A branch with more bytes moves from the head to a page, because each change writes the whole head.
const MAX_ROOT_BRANCH_BYTES: usize = 256;
/// A leaf with more bytes moves from the head to a page while its collection is busy.
const MAX_BUSY_ROOT_BYTES: usize = 1024;
/// A changed node with fewer bytes is merged with a neighbor, unless it is at an end of a list or a stream.
const MIN_NODE_BYTES: usize = 512;
/// Many elements are inserted in runs of this size. Halving a run gives leaves that are three quarters full.
const RUN_BYTES: usize = 12 * MAX_NODE_BYTES;
/// From this many elements on, a command may work on the whole tree at once. A small tree has fewer.
const MIN_BULK_ELEMENTS: u64 = 1024;
/// A search for one element costs about as much as a visit of this many.
const VISITS_PER_SEARCH: u64 = 16;

/// The position that a search looks for. A part that is `None` is equal to that part of every element.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    /// The [number](Order::number) of a label.
    pub(crate) number: Option<u128>,
    pub(crate) name: Option<&'a [u8]>,
}

/// One of many names that a search looks for.
pub(crate) struct Sought<'a> {
    /// The [number](Order::number) of its label.
    pub(crate) number: u128,
    pub(crate) name: &'a [u8],
    /// Its place among the names of the caller.
    pub(crate) index: usize,
}

impl Sought<'_> {
    fn target(&self) -> Target<'_> {
        Target { number: Some(self.number), name: Some(self.name) }
    }
}

/// Where a search has ended: in a leaf, or in a branch whose elements all follow the target.
struct Descent {
    node: Arc<Node>,
    /// The rank of the node's first element.
    first_rank: u64,
    /// The number of the node's entries that the search has counted.
    passed: usize,
    /// Whether the last of them equals the target.
    is_equal: bool,
}

/// An element, as it was when it was found.
pub(crate) struct Element {
    pub(crate) rank: u64,
    leaf: Arc<Node>,
    index: usize,
}

impl Element {
    pub(crate) fn entry(&self) -> Entry<'_> {
        self.leaf.entry(self.index)
    }
}

/// An element, or else the rank at which to insert it.
pub(crate) type Found = std::result::Result<Element, u64>;

/// Receives elements in order, and returns whether to continue.
pub(crate) type Visitor<'v, 'a, 's> = dyn FnMut(&mut Pages<'a, 's>, Entry<'_>) -> Result<bool> + 'v;

/// One tree of an open collection.
pub(crate) struct Tree<'t, 'a, 's> {
    pub(crate) pages: &'t mut Pages<'a, 's>,
    pub(crate) root: &'t mut Arc<Node>,
    pub(crate) order: Order,
}

impl<'a, 's> Tree<'_, 'a, 's> {
    /// The number of elements before the target, or before its end if `includes_equal` is set.
    pub(crate) fn count_below(&mut self, target: Target<'_>, includes_equal: bool) -> Result<u64> {
        Ok(self.search(target, includes_equal)?.map_or_else(|rank| rank, |last| last.rank + 1))
    }

    /// The element with this label and name.
    pub(crate) fn find(&mut self, number: u128, name: &[u8]) -> Result<Found> {
        self.search(Target { number: Some(number), name: Some(name) }, true)
    }

    /// Like [`count_below`](Self::count_below), but returns the last counted element if it equals the target.
    fn search(&mut self, target: Target<'_>, includes_equal: bool) -> Result<Found> {
        let Descent { node, first_rank, passed, is_equal } = self.descend(target, includes_equal)?;
        let rank = first_rank + passed as u64;
        Ok(if is_equal { Ok(Element { rank: rank - 1, leaf: node, index: passed - 1 }) } else { Err(rank) })
    }

    #[inline]
    fn descend(&mut self, target: Target<'_>, includes_equal: bool) -> Result<Descent> {
        let (mut node, mut first_rank) = (Arc::clone(self.root), 0);
        loop {
            let (mut low, mut high, mut is_equal) = (0, node.len(), false);
            while low < high {
                let middle = low.midpoint(high);
                match self.compare(&node, middle, &target)? {
                    Ordering::Less => (low, is_equal) = (middle + 1, false),
                    Ordering::Equal if includes_equal => (low, is_equal) = (middle + 1, true),
                    _ => high = middle,
                }
            }
            if low == 0 || node.is_leaf() {
                return Ok(Descent { node, first_rank, passed: low, is_equal });
            }
            first_rank += node.ranks(low - 1).start;
            (_, node) = self.pages.child(&node, low - 1)?;
        }
    }

    /// Searches for many names, whose numbers must ascend. Passes each one that exists to `found`, with its index, its
    /// rank and its element. The names in one leaf share the way from the root.
    pub(crate) fn find_ascending<'n>(
        &mut self,
        sought: impl Iterator<Item = Sought<'n>>,
        mut found: impl FnMut(&Pages<'a, 's>, usize, u64, Entry<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut sought = sought.peekable();
        while let Some(first) = sought.next() {
            let Descent { node, first_rank, passed, is_equal } = self.descend(first.target(), true)?;
            if is_equal {
                found(self.pages, first.index, first_rank + passed as u64 - 1, node.entry(passed - 1))?;
            }
            if !node.is_leaf() || passed == node.len() {
                continue;
            }

            // Names with equal numbers come in any order, and their elements may continue in the next leaf.
            let mut between = first.number..self.number_at(&node, node.len() - 1)?;
            let mut at = passed;
            while let Some(next) = sought.next_if(|next| between.start < next.number && next.number < between.end) {
                between.start = next.number;
                if self.advance(&node, &mut at, &next.target())? {
                    found(self.pages, next.index, first_rank + at as u64, node.entry(at))?;
                }
            }
        }
        Ok(())
    }

    /// Passes the elements below a target that is below the last element. Returns whether the next one equals it.
    fn advance(&mut self, leaf: &Node, index: &mut usize, target: &Target<'_>) -> Result<bool> {
        loop {
            match self.compare(leaf, *index, target)? {
                Ordering::Less => *index += 1,
                ordering => return Ok(ordering.is_eq()),
            }
        }
    }

    #[inline(always)]
    fn number_at(&self, node: &Node, index: usize) -> Result<u128> {
        self.order.number_at(node, index).ok_or_else(|| self.pages.damaged("a label is damaged"))
    }

    /// Compares the first element of an entry with the target.
    #[inline(always)]
    fn compare(&mut self, node: &Node, index: usize, target: &Target<'_>) -> Result<Ordering> {
        let number = self.number_at(node, index)?;
        match (target.number.map_or(Ordering::Equal, |target| number.cmp(&target)), target.name) {
            (Ordering::Equal, Some(name)) => self.compare_name(node, index, name),
            (ordering, _) => Ok(ordering),
        }
    }

    fn compare_name(&mut self, node: &Node, index: usize, name: &[u8]) -> Result<Ordering> {
        match node.entry(index).name {
            None => self.pages.child(node, index).and_then(|(_, child)| self.compare_name(&child, 0, name)),
            own => Ok((*self.pages.load(own)?).cmp(name)),
        }
    }

    /// Whether a visit of all elements costs less than this many searches.
    pub(crate) fn prefers_visit(&self, searches: u64) -> bool {
        searches >= MIN_BULK_ELEMENTS && searches.saturating_mul(VISITS_PER_SEARCH) >= self.root.count()
    }

    pub(crate) fn visit(&mut self, ranks: Range<u64>, visitor: &mut Visitor<'_, 'a, 's>) -> Result<()> {
        visit(self.pages, self.root, ranks, visitor).map(drop)
    }

    pub(crate) fn element(&mut self, rank: u64) -> Result<Element> {
        let (mut node, mut rest) = (Arc::clone(self.root), rank);
        while let Some(index) = Some(node.index_of(rest)).filter(|index| *index < node.len()) {
            if node.is_leaf() {
                return Ok(Element { rank, leaf: node, index });
            }
            rest -= node.ranks(index).start;
            (_, node) = self.pages.child(&node, index)?;
        }
        Err(self.pages.damaged("an element is missing"))
    }

    pub(crate) fn insert(&mut self, rank: u64, new: Entry<'_>) -> Result<()> {
        self.splice(rank..rank, &Node::new(0, [new]))
    }

    /// Inserts elements before the one at `rank`. `push` adds the entry of one to a leaf.
    pub(crate) fn insert_all<T>(
        &mut self,
        mut rank: u64,
        elements: impl IntoIterator<Item = T>,
        mut push: impl FnMut(&mut Pages<'a, 's>, T, &mut Node) -> Result<()>,
    ) -> Result<()> {
        let (mut elements, mut run) = (elements.into_iter().peekable(), Node::default());
        while let Some(element) = elements.next() {
            push(self.pages, element, &mut run)?;
            if run.bytes() >= RUN_BYTES || elements.peek().is_none() {
                self.splice(rank..rank, &run)?;
                rank += mem::take(&mut run).count();
            }
        }
        Ok(())
    }

    /// Replaces an element. Frees its pages, unless `new` has them too.
    pub(crate) fn replace(&mut self, rank: u64, new: Entry<'_>) -> Result<()> {
        self.splice(rank..rank + 1, &Node::new(0, [new]))
    }

    /// Removes elements, and returns whether the range had any. Whole subtrees go to the trash without being read.
    pub(crate) fn remove(&mut self, ranks: Range<u64>) -> Result<bool> {
        let has_elements = ranks.start < ranks.end.min(self.root.count());
        if has_elements {
            self.splice(ranks, &Node::default())?;
        }
        Ok(has_elements)
    }

    /// Removes the elements at these ranks, which must exist and ascend. Visits each node once.
    pub(crate) fn remove_all(&mut self, ranks: &[u64]) -> Result<()> {
        self.edit(Place::Anywhere, |editor, root| editor.remove_all(root, ranks, 0))
    }

    /// Whether the root is a leaf that would be cheaper to change in a page.
    pub(crate) fn has_busy_root(&self) -> bool {
        self.pages.is_busy && self.root.is_leaf() && self.root.bytes() > MAX_BUSY_ROOT_BYTES && self.root.len() > 1
    }

    /// Moves a [busy](Self::has_busy_root) root to a page. The first change after the busy time moves it back.
    pub(crate) fn page_root(&mut self) -> Result<()> {
        let leaf = Arc::unwrap_or_clone(mem::take(self.root));
        let mut editor = Editor { pages: self.pages, order: self.order, place: Place::Anywhere };
        *self.root = Arc::new(editor.write(leaf, Vec::new())?);
        Ok(())
    }

    fn splice(&mut self, ranks: Range<u64>, new: &Node) -> Result<()> {
        let ranks = within(&ranks, &(0..self.root.count()));
        let place = match self.order {
            Order::Position | Order::StreamId if ranks.end == self.root.count() => Place::Back,
            Order::Position | Order::StreamId if ranks.start == 0 => Place::Front,
            _ => Place::Anywhere,
        };
        self.edit(place, |editor, root| editor.splice(root, ranks, new).map(drop))
    }

    /// Changes the tree, and then splits or lowers its root.
    fn edit(
        &mut self,
        place: Place,
        change: impl FnOnce(&mut Editor<'_, 'a, 's>, &mut Arc<Node>) -> Result<()>,
    ) -> Result<()> {
        let is_string = self.pages.is_string;
        let max_root_bytes = |root: &Node| match root.is_leaf() {
            _ if is_string => paged_string::MAX_ROOT_BYTES,
            true => MAX_NODE_BYTES,
            false => MAX_ROOT_BRANCH_BYTES,
        };

        let (mut editor, root) = (Editor { pages: self.pages, order: self.order, place }, &mut *self.root);
        change(&mut editor, root)?;
        while root.bytes() > max_root_bytes(root) && root.len() > 1 {
            *root = Arc::new(editor.write(Arc::unwrap_or_clone(mem::take(root)), Vec::new())?);
        }
        while !root.is_leaf() && root.len() == 1 {
            let (page, child) = self.pages.child(root, 0)?;
            let max_lowered_bytes = match child.is_leaf() && !is_string {
                true if self.pages.is_busy => MAX_BUSY_ROOT_BYTES / 2,
                true => usize::MAX,
                false => max_root_bytes(&child) / 2,
            };
            if child.len() > 1 && child.bytes() > max_lowered_bytes {
                break;
            }
            self.pages.write_node(page, None)?;
            *root = child;
        }
        if root.is_empty() {
            *root = Arc::default();
        }
        Ok(())
    }
}

/// Changes the nodes of a tree.
struct Editor<'t, 'a, 's> {
    pages: &'t mut Pages<'a, 's>,
    order: Order,
    place: Place,
}

impl Editor<'_, '_, '_> {
    /// Replaces the elements at `ranks` by those of a leaf. Unless it is empty, the range has at most one element.
    /// Afterwards, the node itself may have any size, and is not written yet. Returns whether it has changed.
    fn splice(&mut self, node: &mut Arc<Node>, ranks: Range<u64>, new: &Node) -> Result<bool> {
        if node.is_leaf() {
            return self.splice_leaf(Arc::make_mut(node), ranks, new).map(|()| true);
        }
        // A single element is freed at once, so that a pop leaves no trash.
        if ranks.end - ranks.start > 1 {
            return self.remove_from_branch(Arc::make_mut(node), ranks).map(|()| true);
        }
        let index = node.index_of(ranks.start).min(node.len() - 1);
        let (part, (page, mut child)) = (within(&ranks, &node.ranks(index)), self.pages.child(node, index)?);
        let keeps_first = part.start > 0;
        Ok(self.splice(&mut child, part, new)? && self.replace_child(node, index, (page, child), keeps_first)?)
    }

    fn splice_leaf(&mut self, leaf: &mut Node, ranks: Range<u64>, new: &Node) -> Result<()> {
        let indexes = leaf.index_of(ranks.start)..leaf.index_of(ranks.end);
        for index in indexes.clone() {
            let is_dropped = |page: &u64| !new.entries().flat_map(Entry::item_pages).any(|kept| kept == *page);
            leaf.entry(index).item_pages().filter(is_dropped).try_for_each(|page| self.pages.free_item(page))?;
        }
        leaf.splice(indexes, new);
        Ok(())
    }

    fn remove_from_branch(&mut self, branch: &mut Node, ranks: Range<u64>) -> Result<()> {
        let indexes = branch.index_of(ranks.start)..branch.index_of(ranks.end - 1) + 1;
        let (mut kept, mut pages) = (Node::new(branch.height() - 1, None), Vec::new());
        let mut removed = Node::new(branch.height(), None);
        for index in indexes.clone() {
            let part = within(&ranks, &branch.ranks(index));
            if part.end - part.start == branch.child(index).count {
                removed.push(branch.entry(index));
                continue;
            }
            let (page, mut child) = self.pages.child(branch, index)?;
            self.splice(&mut child, part, &Node::default())?;
            kept.append(&child);
            pages.push(page);
        }
        self.pages.trash(removed)?;
        self.replace_children(branch, indexes, kept, pages)
    }

    /// Removes elements from a node whose first element has the rank `first`.
    fn remove_all(&mut self, node: &mut Arc<Node>, mut ranks: &[u64], first: u64) -> Result<()> {
        // Removing from the end keeps the lower ranks valid.
        while let Some(last) = ranks.last().map(|rank| rank - first) {
            if node.is_leaf() {
                self.splice_leaf(Arc::make_mut(node), last..last + 1, &Node::default())?;
                ranks = &ranks[..ranks.len() - 1];
                continue;
            }
            let index = node.index_of(last);
            let start = first + node.ranks(index).start;
            let (lower, of_child) = ranks.split_at(ranks.partition_point(|rank| *rank < start));
            let (page, mut child) = self.pages.child(node, index)?;
            self.remove_all(&mut child, of_child, start)?;
            self.replace_child(node, index, (page, child), of_child[0] > start)?;
            ranks = lower;
        }
        Ok(())
    }

    /// Writes a changed child, and returns whether that changes its branch. Usually, only the digits of a count differ.
    /// `keeps_first` means that the child has the same first element.
    fn replace_child(
        &mut self,
        branch: &mut Arc<Node>,
        index: usize,
        (page, child): (u64, Arc<Node>),
        keeps_first: bool,
    ) -> Result<bool> {
        let (old, count) = (branch.ranks(index), child.count());
        let fits = !child.is_empty() && !self.must_merge(&child) && child.bytes() <= MAX_NODE_BYTES;
        let has_same_separator = || self.order.separator(&child) == Entry { child: None, ..branch.entry(index) };
        if !(fits && (keeps_first || self.order == Order::Position || has_same_separator())) {
            self.replace_children(Arc::make_mut(branch), index..index + 1, Arc::unwrap_or_clone(child), vec![page])?;
            return Ok(true);
        }
        let has_other_count = count != old.end - old.start;
        if has_other_count {
            Arc::make_mut(branch).set_count(index, count);
        }
        self.pages.write_node(page, Some(child)).map(|()| has_other_count)
    }

    fn must_merge(&self, node: &Node) -> bool {
        !node.is_empty() && node.bytes() < MIN_NODE_BYTES && self.place == Place::Anywhere
    }

    /// Replaces the children at `indexes`, which had `pages`, by nodes with the entries of `kept`.
    fn replace_children(
        &mut self,
        branch: &mut Node,
        mut indexes: Range<usize>,
        mut kept: Node,
        mut pages: Vec<u64>,
    ) -> Result<()> {
        if self.must_merge(&kept) {
            pages.extend(self.merge_neighbor(branch, &mut indexes, &mut kept)?);
        }
        branch.splice(indexes, &self.write(kept, pages)?);
        Ok(())
    }

    /// Extends `indexes` by one child, adds the entries of that child to `node`, and returns its page.
    fn merge_neighbor(&mut self, branch: &Node, indexes: &mut Range<usize>, node: &mut Node) -> Result<Option<u64>> {
        let (neighbor, at) = if indexes.end < branch.len() {
            indexes.end += 1;
            (indexes.end - 1, node.len())
        } else if indexes.start > 0 {
            indexes.start -= 1;
            (indexes.start, 0)
        } else {
            return Ok(None);
        };
        let (page, neighbor) = self.pages.child(branch, neighbor)?;
        node.splice(at..at, &neighbor);
        Ok(Some(page))
    }

    /// Writes a node to as many pages as it needs, and returns a branch over them. Reuses or frees `old_pages`.
    fn write(&mut self, node: Node, mut old_pages: Vec<u64>) -> Result<Node> {
        let (mut branch, mut parts) = (Node::new(node.height() + 1, None), Vec::new());
        node.into_parts(MAX_NODE_BYTES, self.place, &mut parts);
        // The part with the old entries keeps their page, which then needs at most a patch.
        let first_old = if self.place == Place::Front { parts.len().saturating_sub(old_pages.len()) } else { 0 };
        for (index, part) in parts.into_iter().enumerate() {
            let page = old_pages.pop_if(|_| index >= first_old).unwrap_or_else(|| self.pages.allocate());
            branch.push(Entry { child: Some(Child { count: part.count(), page }), ..self.order.separator(&part) });
            self.pages.write_node(page, Some(Arc::new(part)))?;
        }
        old_pages.into_iter().try_for_each(|page| self.pages.write_node(page, None))?;
        Ok(branch)
    }
}

/// Returns whether the visitor wants to continue.
fn visit<'a, 's>(
    pages: &mut Pages<'a, 's>,
    node: &Node,
    ranks: Range<u64>,
    visitor: &mut Visitor<'_, 'a, 's>,
) -> Result<bool> {
    let is_in_range = |&index: &usize| node.ranks(index).start.max(ranks.start) < ranks.end;
    for index in (node.index_of(ranks.start)..node.len()).take_while(is_in_range) {
        let continues = if node.is_leaf() {
            visitor(pages, node.entry(index))?
        } else {
            let (_, child) = pages.child(node, index)?;
            visit(pages, &child, within(&ranks, &node.ranks(index)), visitor)?
        };
        if !continues {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The part of `ranks` that lies in `outer`, counted from the start of `outer`.
fn within(ranks: &Range<u64>, outer: &Range<u64>) -> Range<u64> {
    let relative = |rank: u64| rank.clamp(outer.start, outer.end) - outer.start;
    relative(ranks.start)..relative(ranks.end)
}
