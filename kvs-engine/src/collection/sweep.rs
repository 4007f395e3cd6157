//! Defines `Sweep`, the program that frees the pages and journals of removed collections and subtrees.
//!
//! Invariant: only its trash record leads to such a page, so a sweep needs only the lock of that record.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::error::Result;
use crate::execution::draft::btree::pages::Pages;
use crate::execution::draft::{Draft, Held};
use crate::execution::moving::mark_key;
use crate::execution::program::Program;
use crate::interface::database::TRASH;
use crate::interface::operation::Outcome;
use crate::pages::head::node::Node;
use crate::pages::head::{journal_key, parse_head};

/// The maximum number of pages that one sweep frees, so that it delays other requests only briefly.
const MAX_FREED_PAGES: usize = 256;
/// The number of pages that one entry can own: a long name and a long value.
const MAX_PAGES_OF_ENTRY: usize = 2;

/// Frees some pages of the trash record with this key, and leaves the other pages in new trash records. Does nothing if
/// the record is missing, or [marked](crate::execution::moving). It also runs on a full disk.
#[derive(Debug, Clone)]
pub struct Sweep(pub Vec<u8>);

/// A sweep as JSON. The keys of trash records are text.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Json {
    sweep: String,
}

impl Sweep {
    /// Decodes the JSON that members exchange; `None` for another program.
    #[must_use]
    pub fn from_json(json: &RawValue) -> Option<Self> {
        serde_json::from_str(json.get()).ok().map(|Json { sweep }| Self(sweep.into_bytes()))
    }

    /// The inverse of [`from_json`](Self::from_json).
    pub(crate) fn to_json(&self) -> Box<RawValue> {
        let json = Json { sweep: String::from_utf8_lossy(&self.0).into_owned() };
        to_raw_value(&json).expect("a string can be serialized")
    }

    fn sweep(&self, draft: &mut Draft<'_>) -> Result<()> {
        let record = if self.0.starts_with(TRASH) { draft.get(&self.0)? } else { None };
        let Some(record) = record else { return Ok(()) };
        let mut head = parse_head(&record.value)?;
        if draft.peek(&mark_key(head.id))?.is_some() {
            return Ok(());
        }
        draft.put_head(self.0.clone(), None)?;
        for number in head.journal.by_ref().take(MAX_FREED_PAGES) {
            draft.put_head(journal_key(head.id, number), None)?;
        }
        if let Some((key, rest)) = head.journal_trash() {
            draft.put_head(key, Some(Held::new(rest, None)))?;
        }
        let mut pages = Pages::of_trash(draft, &head);
        // The nodes on the path to the next entry. Their own pages are already freed.
        let mut path: Vec<Node> = head.roots.map(Arc::unwrap_or_clone).into();
        let mut freed = 0;
        while let Some(node) = path.last_mut().filter(|_| freed + MAX_PAGES_OF_ENTRY <= MAX_FREED_PAGES) {
            let Some(index) = node.len().checked_sub(1).filter(|_| node.first_page().is_some()) else {
                path.pop();
                continue;
            };
            let last = node.split_off(index);
            if !last.is_leaf() {
                let (page, child) = pages.child(&last, 0)?;
                pages.write_node(page, None)?;
                path.push(Arc::unwrap_or_clone(child));
            }
            last.entry(0).item_pages().try_for_each(|page| pages.free_item(page))?;
            freed += last.entry(0).owned_pages().count();
        }
        path.into_iter().try_for_each(|node| pages.trash(node))
    }
}

impl Program for Sweep {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        Some(vec![Cow::Borrowed(&self.0)])
    }

    fn is_read_only(&self) -> bool {
        false
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        draft.may_use_reserve(true);
        draft.atomically(|draft| self.sweep(draft)).map(|()| Outcome::Done)
    }
}
