//! Reads and writes byte ranges of a [paged string](crate::pages::head::paged_string).
//!
//! Invariants:
//! * the part with the rank `n` covers the bytes from `n * PART_BYTES` on, and omits its trailing zeros;
//! * a part has a page of its own, unless it is empty. So the nodes and the head hold no bytes of the string.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::Draft;
use super::btree::Tree;
use super::btree::order::Order;
use super::btree::pages::Pages;
use crate::error::Result;
use crate::pages::head::Head;
use crate::pages::head::entry::{Entry, Item};
use crate::pages::head::paged_string::{PART_BYTES, count_parts};

/// A part that consists of zeros.
const ZEROS: Item<'static> = Item::Inline(&[]);
/// A page that takes longer has probably come from the disk. Asking the kernel beforehand would double the cost of a
/// cached page.
const COLD_READ_TIME: Duration = Duration::from_micros(80);

/// The bytes in a range, which must lie within the string.
pub(super) fn read(draft: &mut Draft<'_>, key: &[u8], head: &Head, range: Range<usize>) -> Result<Vec<u8>> {
    debug_assert!(Some(range.end) <= head.string_length, "the range lies within the string");
    let mut pages = Pages::open(draft, key, head)?;
    let ranks = ranks_of(&range);
    let parts = list(&mut pages, head, ranks.clone())?;

    let mut bytes = Vec::with_capacity(range.len());
    let mut may_read_ahead = parts.len() > 1;
    for (index, rank) in ranks.enumerate() {
        let wanted = within_part(&range, rank);
        let end = bytes.len() + wanted.len();
        if let Item::Long { length, page, .. } = parts[index] {
            let began = may_read_ahead.then(Instant::now);
            let part = pages.load_long(length, page)?;
            if began.is_some_and(|began| began.elapsed() >= COLD_READ_TIME) {
                may_read_ahead = false;
                read_ahead(&pages, &parts[index + 1..]);
            }
            bytes.extend_from_slice(part.text().get(wanted.start..wanted.end.min(part.bytes())).unwrap_or_default());
        }
        bytes.resize(end, 0);
    }
    Ok(bytes)
}

/// Gives a string other bytes, without reading its old ones. The caller stores the head.
///
/// The changes include every page of the new string, so one entry of a group's log has the whole value.
pub(super) fn replace(draft: &mut Draft<'_>, key: &[u8], head: &mut Head, bytes: &[u8]) -> Result<()> {
    let mut pages = Pages::open(draft, key, head)?;
    // A node that stays the same would not be among the changes.
    if head.has_nodes() || !head.journal.is_empty() {
        pages.dispose(head);
    }
    let mut tree = Tree { pages: &mut pages, root: &mut head.roots[0], order: Order::Position };
    tree.remove(count_parts(bytes.len())..u64::MAX)?;

    head.string_length = Some(0);
    write(draft, key, head, 0, bytes)
}

/// Overwrites the bytes from an offset on, and pads the string with zeros up to there. The caller stores the head.
pub(super) fn write(draft: &mut Draft<'_>, key: &[u8], head: &mut Head, offset: usize, bytes: &[u8]) -> Result<()> {
    let patch = Patch { range: offset..offset + bytes.len(), bytes };
    let old_length = head.string_length.unwrap_or(0);
    let mut pages = Pages::open(draft, key, head)?;
    let mut tree = Tree { pages: &mut pages, root: &mut head.roots[0], order: Order::Position };
    let old_parts = tree.root.count();

    for rank in ranks_of(&patch.range).take_while(|rank| *rank < old_parts) {
        let element = tree.element(rank)?;
        let old = element.entry().name;
        let old_bytes = within_part(&(0..old_length), rank);
        let is_covered = patch.covers(old_bytes, rank);
        let part = patch.apply(if is_covered { Vec::new() } else { tree.pages.load(old)?.into_owned() }, rank);
        let new = store(tree.pages, old.and_then(Item::owned_page), part)?;
        if old != Some(new) {
            tree.replace(rank, Entry::element(b"", new, None))?;
        }
    }

    tree.insert_all(old_parts, old_parts..count_parts(patch.range.end), |pages, rank, leaf| {
        leaf.push(Entry::element(b"", store(pages, None, patch.apply(Vec::new(), rank))?, None));
        Ok(())
    })?;

    head.string_length = head.string_length.max(Some(patch.range.end));
    pages.update(head);
    Ok(())
}

/// New bytes, and their place in the string.
struct Patch<'a> {
    range: Range<usize>,
    bytes: &'a [u8],
}

impl Patch<'_> {
    /// Whether the patch overwrites all of these bytes of a part.
    fn covers(&self, bytes: Range<usize>, rank: u64) -> bool {
        let place = within_part(&self.range, rank);
        place.start <= bytes.start && bytes.end <= place.end
    }

    /// The new content of a part.
    fn apply(&self, mut part: Vec<u8>, rank: u64) -> Vec<u8> {
        let place = within_part(&self.range, rank);
        if !place.is_empty() {
            let skipped = start_of(rank).saturating_sub(self.range.start);
            overwrite(&mut part, place.start, &self.bytes[skipped..][..place.len()]);
        }

        part.truncate(part.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
        part
    }
}

/// Overwrites a value from an offset on, and pads it with zeros up to there.
pub(super) fn overwrite(value: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    value.resize(value.len().max(offset), 0);
    let (within, beyond) = bytes.split_at(bytes.len().min(value.len() - offset));
    value[offset..][..within.len()].copy_from_slice(within);
    value.extend_from_slice(beyond);
}

/// The parts with these ranks.
fn list(pages: &mut Pages<'_, '_>, head: &Head, ranks: Range<u64>) -> Result<Vec<Item<'static>>> {
    let mut parts = Vec::new();
    let mut tree = Tree { pages, root: &mut head.roots[0].clone(), order: Order::Position };
    tree.visit(ranks, &mut |pages, entry| {
        parts.push(match entry.name {
            Some(Item::Long { length, page, is_owner }) => Item::Long { length, page, is_owner },
            Some(Item::Inline([])) => ZEROS,
            _ => return Err(pages.damaged("a part of the string is damaged")),
        });
        Ok(true)
    })?;
    Ok(parts)
}

/// Writes a part to its old page or to a new one. The tree frees the page of a part that has become empty.
fn store(pages: &mut Pages<'_, '_>, old_page: Option<u64>, part: Vec<u8>) -> Result<Item<'static>> {
    if part.is_empty() {
        return Ok(ZEROS);
    }
    let page = old_page.unwrap_or_else(|| pages.allocate());
    pages.store_in(page, part)
}

fn read_ahead(pages: &Pages<'_, '_>, parts: &[Item<'_>]) {
    let keys: Vec<_> = parts.iter().filter_map(|part| part.owned_page()).map(|page| pages.key(page)).collect();
    (pages.draft.trees.cache().read_ahead)(&keys);
}

/// The ranks of the parts that a range of bytes touches.
fn ranks_of(range: &Range<usize>) -> Range<u64> {
    if range.is_empty() { 0..0 } else { (range.start / PART_BYTES) as u64..count_parts(range.end) }
}

/// The bytes of a range that lie in a part, counted from the start of that part.
fn within_part(range: &Range<usize>, rank: u64) -> Range<usize> {
    let relative = |offset: usize| offset.saturating_sub(start_of(rank)).min(PART_BYTES);
    relative(range.start)..relative(range.end)
}

fn start_of(rank: u64) -> usize {
    usize::try_from(rank).expect("a string fits into memory") * PART_BYTES
}
