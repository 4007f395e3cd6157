//! Defines `Pages`, which reads, writes and frees the pages of one collection. A page holds a node, or one long item.
//!
//! Invariant: a loaded node is one level below its parent and has the count that the parent names. So a walk through
//! damaged pages ends, and each rank of the parent exists in the child.

use std::borrow::Cow;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::rc::Rc;

use siphasher::sip::SipHasher13;

use crate::draft::{Content, Draft, Held};
use crate::error::{Error, Result};
use crate::head::entry::{Child, Item, Parser};
use crate::head::node::Node;
use crate::head::{Head, page_key, trash_record};

/// The longest name or value inside a node, in bytes. A longer one has a page of its own.
pub(super) const MAX_INLINE_BYTES: usize = 512;

/// The pages of one collection in a draft.
pub(super) struct Pages<'a, 's> {
    pub(super) draft: &'a mut Draft<'s>,
    id: u128,
    next_page: u64,
}

impl<'a, 's> Pages<'a, 's> {
    pub(super) fn new(draft: &'a mut Draft<'s>, head: &Head) -> Self {
        Self { draft, id: head.id, next_page: head.next_page }
    }

    /// Records the id and the next page number in the head.
    pub(super) fn update(&self, head: &mut Head) {
        (head.id, head.next_page) = (self.id, self.next_page);
    }

    /// Gives the collection an id, unless it has one.
    pub(super) fn ensure_id(&mut self) {
        if self.id == 0 {
            self.id = copied_id(u128::from(random()) << 64);
        }
    }

    /// The hash of a name. Its key is the upper half of the id, so clients can't choose names that collide.
    pub(super) fn hash(&self, name: &[u8]) -> u128 {
        let mut hasher = SipHasher13::new_with_keys((self.id >> 64) as u64, 0);
        hasher.write(name);
        u128::from(hasher.finish() >> 32)
    }

    pub(super) fn allocate(&mut self) -> u64 {
        self.ensure_id();
        self.next_page += 1;
        self.next_page - 1
    }

    /// The page number and the node of a branch's child.
    pub(super) fn child(&mut self, branch: &Node, index: usize) -> Result<(u64, Rc<Node>)> {
        let Child { count, page } = branch.entry(index).child.expect("each entry of a branch has a child");
        let (id, key) = (self.id, self.key(page));
        let parse = |text: &[u8]| {
            let mut parser = Parser(text);
            let node = Node::parse(&mut parser).filter(|_| parser.0.is_empty());
            node.ok_or_else(|| damaged(id, &format!("page {page} is not a node")))
        };
        let node = if page < self.next_page { self.draft.node(&key, parse)? } else { None };
        let node = node.ok_or_else(|| self.damaged_page(page, "is missing"))?;
        if node.height() + 1 != branch.height() || node.count() != count {
            return Err(self.damaged_page(page, "does not match its parent"));
        }
        Ok((page, node))
    }

    /// Like [`child`](Self::child), for a caller that rewrites or frees the page.
    pub(super) fn take_child(&mut self, branch: &Node, index: usize) -> Result<(u64, Node)> {
        let (page, node) = self.child(branch, index)?;
        Ok((page, Rc::unwrap_or_clone(node)))
    }

    /// Stores a node, unless the page holds it already, as a branch does when only a value below it has changed.
    pub(super) fn write_node(&mut self, page: u64, node: Node) -> Result<()> {
        let key = self.key(page);
        if self.draft.has_node(&key, &node) {
            return Ok(());
        }
        self.draft.put_content(key, Some(Content::Page(Rc::new(node))))
    }

    /// The item for a name or a value. Writes long bytes to a new page.
    pub(super) fn store<'b>(&mut self, bytes: &'b [u8]) -> Result<Item<'b>> {
        if bytes.len() <= MAX_INLINE_BYTES {
            return Ok(Item::Inline(bytes));
        }
        let page = self.allocate();
        self.write(page, bytes.to_vec())?;
        Ok(Item::Long { length: bytes.len() as u64, page, is_owner: true })
    }

    /// The bytes of a name or a value that the entry must have.
    pub(super) fn load<'b>(&mut self, item: Option<Item<'b>>) -> Result<Cow<'b, [u8]>> {
        match item.ok_or_else(|| self.damaged("an element is incomplete"))? {
            Item::Inline(bytes) => Ok(Cow::Borrowed(bytes)),
            Item::Long { length, page, .. } => match self.read(page)? {
                bytes if bytes.len() as u64 == length => Ok(Cow::Owned(bytes)),
                _ => Err(self.damaged_page(page, "has the wrong length")),
            },
        }
    }

    /// Whether an item has these bytes. Reads a page only if the lengths are equal.
    pub(super) fn is_equal(&mut self, item: Option<Item<'_>>, bytes: &[u8]) -> Result<bool> {
        Ok(item.is_some_and(|item| item.length() == bytes.len() as u64) && self.load(item)? == bytes)
    }

    pub(super) fn free(&mut self, page: u64) -> Result<()> {
        self.draft.put_head(self.key(page), None)
    }

    /// Leaves the pages of a node's entries, and all pages below them, to the sweeper.
    pub(super) fn trash(&mut self, node: Node) -> Result<()> {
        let Some((key, value)) = trash_record(self.id, self.next_page, Rc::new(node)) else { return Ok(()) };
        self.draft.put_head(key, Some(Held::new(value, None)))
    }

    pub(super) fn key(&self, page: u64) -> Vec<u8> {
        page_key(self.id, page)
    }

    pub(super) fn read(&mut self, page: u64) -> Result<Vec<u8>> {
        let held = if page < self.next_page { self.draft.get(&self.key(page))? } else { None };
        held.map(|held| held.value).ok_or_else(|| self.damaged_page(page, "is missing"))
    }

    pub(super) fn write(&mut self, page: u64, text: Vec<u8>) -> Result<()> {
        self.draft.put_head(self.key(page), Some(Held::new(text, None)))
    }

    pub(super) fn damaged(&self, reason: &str) -> Error {
        damaged(self.id, reason)
    }

    pub(super) fn damaged_page(&self, page: u64, reason: &str) -> Error {
        self.damaged(&format!("page {page} {reason}"))
    }
}

fn damaged(id: u128, reason: &str) -> Error {
    Error::corrupt(format!("collection {id:032x}"), reason)
}

/// A new id with the same upper half, so that the hashes of names stay valid in a copy.
pub(super) fn copied_id(id: u128) -> u128 {
    id >> 64 << 64 | u128::from(random().max(1))
}

fn random() -> u64 {
    RandomState::new().hash_one(0)
}
