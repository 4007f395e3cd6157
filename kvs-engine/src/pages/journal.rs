//! Defines `Journal`, the patches of one collection. A page is its *image*, which the store has under the page's key,
//! plus its *chain*: the patches in the journal from the page's last beginning on. FORMAT.md describes the records.
//!
//! Invariants:
//! * a chain begins with the checksum of its image, so it is never applied to another one;
//! * patches without a beginning in the journal are void. So a record can go once the chains that begin in it have new
//!   images.

mod diff;

use std::collections::VecDeque;
use std::ops::Range;

pub(crate) use self::diff::diff;
use crate::pages::head::entry::{Item, Parser, write_number};
use crate::pages::head::page_map::PageMap;
use crate::pages::head::{hex_digits, parse_hex};

/// What a record costs beside its text, in the log and in memory.
const RECORD_BYTES: usize = 128;

/// The patches of one page.
#[derive(Debug, Clone)]
pub(crate) struct Chain {
    /// The number of the record in which it begins.
    record: u64,
    /// The CRC-32C of the entries of the image.
    checksum: u32,
    patches: Vec<u8>,
}

impl Chain {
    pub(crate) fn bytes(&self) -> usize {
        self.patches.len()
    }

    /// Turns an image into the current text of its page. Returns `None` if the chain does not belong to the image.
    pub(crate) fn apply(&self, text: &mut Vec<u8>) -> Option<()> {
        let start = text.iter().position(|byte| *byte == b'[')? + 1;
        (crc32c::crc32c(text[start..].strip_suffix(b"]")?) == self.checksum).then_some(())?;
        let mut parser = Parser(&self.patches);
        while !parser.0.is_empty() {
            let (removed, added) = parse_patch(&mut parser)?;
            let removed = start + removed.start..start + removed.end;
            text.get(removed.clone())?;
            text.splice(removed, added.iter().copied());
        }
        Some(())
    }
}

#[derive(Debug)]
struct Record {
    bytes: usize,
    /// The pages that have a beginning in it.
    pages: Box<[u64]>,
}

/// The records of a journal, and the chains that they add up to.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    first: u64,
    records: VecDeque<Record>,
    chains: PageMap<Chain>,
    bytes: usize,
}

impl Journal {
    /// An empty journal, whose next record gets this number.
    pub(crate) fn starting_at(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    /// The numbers of the records.
    pub(crate) fn numbers(&self) -> Range<u64> {
        self.first..self.first + self.records.len() as u64
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn chain(&self, page: u64) -> Option<&Chain> {
        self.chains.get(&page)
    }

    /// The pages that have a chain, in no order.
    pub(crate) fn pages(&self) -> impl ExactSizeIterator<Item = u64> {
        self.chains.keys().copied()
    }

    /// The size of each record from the oldest on, and the pages that need a new image before it can go.
    pub(crate) fn oldest(&self) -> impl Iterator<Item = (usize, Vec<u64>)> {
        self.records.iter().zip(self.first..).map(|(record, number)| {
            let begins_here = |page: &u64| self.chain(*page).is_some_and(|chain| chain.record == number);
            (record.bytes, record.pages.iter().copied().filter(begins_here).collect())
        })
    }

    /// Adds the next record. Returns `None` if its text is damaged.
    pub(crate) fn push(&mut self, text: &[u8]) -> Option<()> {
        let (mut parser, record, mut pages) = (Parser(text), self.numbers().end, Vec::new());
        while !parser.0.is_empty() {
            let page = parser.number()?;
            if parser.skip(b'#') {
                let checksum = parse_hex(parser.0.split_off(..8)?)?.try_into().ok()?;
                self.chains.insert(page, Chain { record, checksum, patches: Vec::new() });
                pages.push(page);
            }
            let start = parser.0;
            while !parser.skip(b';') {
                parse_patch(&mut parser)?;
            }
            match &start[..start.len() - parser.0.len() - 1] {
                [] => drop(self.chains.remove(&page)),
                patches => self.chains.get_mut(&page).into_iter().for_each(|chain| chain.patches.extend(patches)),
            }
        }
        let bytes = text.len() + RECORD_BYTES;
        self.bytes += bytes;
        self.records.push_back(Record { bytes, pages: pages.into() });
        Some(())
    }

    /// Forgets the records below this number, and the chains that begin in them.
    pub(crate) fn retire_below(&mut self, number: u64) {
        while self.first < number
            && let Some(Record { bytes, pages }) = self.records.pop_front()
        {
            for page in pages {
                if self.chain(page).is_some_and(|chain| chain.record == self.first) {
                    self.chains.remove(&page);
                }
            }
            (self.first, self.bytes) = (self.first + 1, self.bytes - bytes);
        }
    }
}

/// Appends the part of a record for one page. With the entries of its `image`, the part begins a chain. Without
/// `patches`, it ends one.
pub(crate) fn write_part(page: u64, image: Option<&[u8]>, patches: &[u8], record: &mut Vec<u8>) {
    write_number(page, record);
    if let Some(entries) = image {
        record.push(b'#');
        record.extend(hex_digits(crc32c::crc32c(entries)));
    }
    record.extend_from_slice(patches);
    record.push(b';');
}

/// Appends the patch that replaces `removed` bytes at an offset in the entries of a node.
pub(crate) fn write_patch(offset: usize, removed: usize, added: &[u8], patches: &mut Vec<u8>) {
    for number in [offset, removed] {
        patches.push(b',');
        write_number(number as u64, patches);
    }
    patches.push(b',');
    Item::Inline(added).write(patches);
}

#[inline]
fn parse_patch<'a>(parser: &mut Parser<'a>) -> Option<(Range<usize>, &'a [u8])> {
    let mut number = || parser.skip(b',').then(|| parser.number())?;
    let (offset, removed, length) = (number()?, number()?, number()?);
    Some((offset.try_into().ok()?..(offset + removed).try_into().ok()?, parser.item(length)?.inline()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_of(journal: &Journal, page: u64, image: &str) -> Option<String> {
        let mut text = image.into();
        journal.chain(page).map_or(Some(()), |chain| chain.apply(&mut text)).map(|()| String::from_utf8(text).unwrap())
    }

    /// The example of FORMAT.md.
    #[test]
    fn a_chain_lasts_from_its_beginning_until_it_is_ended_or_retired() {
        let (image, mut first) = ("0[1:a;1:b;]", Vec::new());
        write_part(7, Some(b"1:a;1:b;"), b",8,0,4:1:c;", &mut first);
        assert_eq!(String::from_utf8_lossy(&first), "7#053825fc,8,0,4:1:c;;");
        let loaded = |records: &[&[u8]]| {
            let mut journal = Journal::default();
            records.iter().for_each(|record| journal.push(record).unwrap());
            journal
        };
        let mut journal = loaded(&[&first, b"7,0,4,0:;"]);
        assert_eq!(text_of(&journal, 7, image).unwrap(), "0[1:b;1:c;]");
        assert_eq!(text_of(&journal, 7, "0[1:a;1:x;]"), None);
        journal.retire_below(1);
        for journal in [journal, loaded(&[b"7,0,4,0:;"]), loaded(&[&first, b"7;"])] {
            assert_eq!(text_of(&journal, 7, image).unwrap(), image);
        }
    }
}
