//! Renames and copies keys of any type.

use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::draft::btree::pages::{Pages, copied_id};
use crate::interface::kind::Kind;
use crate::pages::head::entry::Entry;
use crate::pages::head::node::Node;
use crate::pages::head::{page_key, parse_head};

/// Moves a key with its expiry, and replaces `to`. Its pages stay where they are.
///
/// # Errors
/// [`Error::KeyNotFound`] if `from` is missing, and the errors of the draft.
pub fn rename(draft: &mut Draft<'_>, from: &[u8], to: &[u8]) -> Result<()> {
    let held = draft.stored(from)?.ok_or(Error::KeyNotFound)?;
    if from == to {
        return Ok(());
    }
    draft.put(to.to_vec(), held)?;
    draft.put_head(from.to_vec(), None)
}

/// Copies a key with its expiry and all its pages, and replaces `to`. The copy of a string is one record.
///
/// # Errors
/// [`Error::KeyNotFound`] if `from` is missing, and [`Error::TooLarge`] if the copy does not fit into one batch.
pub fn copy(draft: &mut Draft<'_>, from: &[u8], to: &[u8]) -> Result<()> {
    let mut held = draft.get(from)?.ok_or(Error::KeyNotFound)?;
    if from == to {
        return Ok(());
    }
    if held.kind != Kind::String {
        let mut head = parse_head(&held.value)?;
        if head.id != 0 {
            let mut pages = Pages::open(draft, from, &head)?;
            (head.id, head.journal) = (copied_id(head.id), 0..0);
            head.roots.iter().try_for_each(|root| copy_pages(&mut pages, root, head.id))?;
            held.value = head.to_text();
        }
    }
    draft.put(to.to_vec(), held)
}

/// Copies all pages below a node to the same numbers of another id.
fn copy_pages(pages: &mut Pages<'_, '_>, node: &Node, new_id: u128) -> Result<()> {
    for page in node.entries().flat_map(Entry::item_pages) {
        let copied = pages.read(page)?;
        pages.draft.put_content(page_key(new_id, page), Some(copied))?;
    }
    for index in (0..node.len()).filter(|_| !node.is_leaf()) {
        let (page, child) = pages.child(node, index)?;
        copy_pages(pages, &child, new_id)?;
        pages.draft.put_node(new_id, page, Some(child))?;
    }
    Ok(())
}
