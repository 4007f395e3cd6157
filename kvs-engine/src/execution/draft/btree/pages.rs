//! Defines `Pages`, which reads, writes and frees the pages of one collection. A page holds a node, or one long item.
//!
//! Invariant: a loaded node is one level below its parent and has the count that the parent names. So a walk through
//! damaged pages ends, and each rank of the parent exists in the child. The trash has only images, whose counts and
//! lengths may be outdated.

use std::borrow::Cow;
use std::hash::Hasher as _;
use std::sync::Arc;

use siphasher::sip::SipHasher13;

use crate::error::{Error, Result};
use crate::execution::draft::{Content, Draft, Held};
use crate::pages::head::entry::{Child, Item};
use crate::pages::head::node::Node;
use crate::pages::head::{Head, damaged, page_key, trash_record};
use crate::system::random::{quick_random, random_id};

/// The longest name or value inside a node, in bytes. A longer one has a page of its own.
pub(crate) const MAX_INLINE_BYTES: usize = 512;

/// The pages of one collection in a draft.
pub(crate) struct Pages<'a, 's> {
    pub(crate) draft: &'a mut Draft<'s>,
    id: u128,
    next_page: u64,
    is_trash: bool,
    /// Whether the pages belong to a paged string.
    pub(super) is_string: bool,
    /// Whether a root leaf belongs in a page, where its changes can have a journal.
    pub(crate) is_busy: bool,
}

impl<'a, 's> Pages<'a, 's> {
    pub(crate) fn open(draft: &'a mut Draft<'s>, key: &[u8], head: &Head) -> Result<Self> {
        draft.open_tree(key, head)?;
        Ok(Self { is_trash: false, is_string: head.string_length.is_some(), ..Self::of_trash(draft, head) })
    }

    pub(crate) fn of_trash(draft: &'a mut Draft<'s>, record: &Head) -> Self {
        Self { draft, id: record.id, next_page: record.next_page, is_trash: true, is_string: false, is_busy: false }
    }

    /// Records a change in the head. With nodes in pages, its revision becomes a random number of 17 digits. So a cache
    /// can tell it from the change of another leader.
    pub(crate) fn update(&self, head: &mut Head) {
        const LOWEST: u64 = 10u64.pow(16);
        head.revision = if head.has_nodes() { LOWEST + quick_random() % (9 * LOWEST) } else { head.revision + 1 };
        (head.id, head.next_page) = (self.id, self.next_page);
    }

    /// Frees the journal of a collection that has become empty. If the caller fills it again, it gets a new id.
    pub(crate) fn dispose(&mut self, head: &mut Head) {
        if self.id != 0 {
            self.draft.dispose(head);
            (self.id, self.next_page, *head) = (0, 0, Head { revision: head.revision, ..Head::default() });
        }
    }

    /// Gives the collection an id, unless it has one.
    pub(crate) fn ensure_id(&mut self) {
        if self.id == 0 {
            self.id = copied_id(u128::from(random_id()) << 64);
        }
    }

    /// The hash of a name. Its key is the upper half of the id, so clients can't choose names that collide.
    pub(crate) fn hash(&self, name: &[u8]) -> u32 {
        let mut hasher = SipHasher13::new_with_keys((self.id >> 64) as u64, 0);
        hasher.write(name);
        (hasher.finish() >> 32) as u32
    }

    pub(crate) fn allocate(&mut self) -> u64 {
        self.ensure_id();
        self.next_page += 1;
        self.next_page - 1
    }

    /// The page number and the node of a branch's child.
    pub(crate) fn child(&mut self, branch: &Node, index: usize) -> Result<(u64, Arc<Node>)> {
        let Child { count, page } = branch.child(index);
        let node = if page < self.next_page { self.draft.node(self.id, page, self.is_trash)? } else { None };
        let node = node.ok_or_else(|| self.damaged_page(page, "is missing"))?;
        if node.height() + 1 != branch.height() || node.count() != count && !self.is_trash {
            return Err(self.damaged_page(page, "does not match its parent"));
        }
        Ok((page, node))
    }

    /// Stores or frees the page of a node.
    pub(crate) fn write_node(&mut self, page: u64, node: Option<Arc<Node>>) -> Result<()> {
        self.draft.put_node(self.id, page, node)
    }

    /// The item for a name or a value. Writes long bytes to a new page.
    pub(crate) fn store<'b>(&mut self, bytes: &'b [u8]) -> Result<Item<'b>> {
        if bytes.len() <= MAX_INLINE_BYTES {
            return Ok(Item::Inline(bytes));
        }
        let page = self.allocate();
        self.store_in(page, bytes.to_vec())
    }

    /// Writes bytes to a page, and returns the item that owns the page.
    pub(crate) fn store_in(&mut self, page: u64, bytes: Vec<u8>) -> Result<Item<'static>> {
        let length = bytes.len() as u64;
        self.draft.put_head(self.key(page), Some(Held::new(bytes, None)))?;
        Ok(Item::Long { length, page, is_owner: true })
    }

    /// The bytes of a name or a value that the entry must have.
    #[inline]
    pub(crate) fn load<'b>(&mut self, item: Option<Item<'b>>) -> Result<Cow<'b, [u8]>> {
        match item.ok_or_else(|| self.damaged("an element is incomplete"))? {
            Item::Inline(bytes) => Ok(Cow::Borrowed(bytes)),
            Item::Long { length, page, .. } => Ok(Cow::Owned(self.load_long(length, page)?.into_held().value)),
        }
    }

    /// The page of a long item, without a copy of its bytes.
    pub(crate) fn load_long(&mut self, length: u64, page: u64) -> Result<Content> {
        let content = self.read(page)?;
        if content.bytes() as u64 == length || self.is_trash {
            Ok(content)
        } else {
            Err(self.damaged_page(page, "has the wrong length"))
        }
    }

    /// Whether an item has these bytes. Reads a page only if the lengths are equal.
    pub(crate) fn is_equal(&mut self, item: Option<Item<'_>>, bytes: &[u8]) -> Result<bool> {
        Ok(item.is_some_and(|item| item.length() == bytes.len() as u64) && self.load(item)? == bytes)
    }

    pub(crate) fn free_item(&mut self, page: u64) -> Result<()> {
        self.draft.put_head(self.key(page), None)
    }

    /// Leaves the pages of a node's entries, and all pages below them, to the sweeper.
    pub(crate) fn trash(&mut self, node: Node) -> Result<()> {
        if node.is_empty() {
            return Ok(());
        }
        let node = Arc::new(node);
        let Some((key, value)) = trash_record(self.id, self.next_page, Arc::clone(&node)) else { return Ok(()) };
        if !self.is_trash && self.draft.may_have_chains(self.id) {
            let mut pages = Vec::new();
            self.find_nodes_below(&node, &mut pages)?;
            self.draft.end_chains(self.id, key.clone(), pages);
        }
        self.draft.put_head(key, Some(Held::new(value, None)))
    }

    /// Reads the branches below a branch, but no leaf.
    fn find_nodes_below(&mut self, branch: &Node, pages: &mut Vec<u64>) -> Result<()> {
        pages.extend(branch.entries().filter_map(|entry| entry.child).map(|child| child.page));
        for index in (0..branch.len()).filter(|_| branch.height() > 1) {
            let (_, child) = self.child(branch, index)?;
            self.find_nodes_below(&child, pages)?;
        }
        Ok(())
    }

    pub(crate) fn key(&self, page: u64) -> Vec<u8> {
        page_key(self.id, page)
    }

    pub(crate) fn read(&mut self, page: u64) -> Result<Content> {
        let content = if page < self.next_page { self.draft.content(&self.key(page))? } else { None };
        content.ok_or_else(|| self.damaged_page(page, "is missing"))
    }

    pub(crate) fn damaged(&self, reason: &str) -> Error {
        damaged(self.id, reason)
    }

    pub(crate) fn damaged_page(&self, page: u64, reason: &str) -> Error {
        self.damaged(&format!("page {page} {reason}"))
    }
}

/// A new id with the same upper half, so that the hashes of names stay valid in a copy.
pub(crate) fn copied_id(id: u128) -> u128 {
    id >> 64 << 64 | u128::from(random_id().max(1))
}
