//! The lists of a base name the newest line of each key in their segments, also if it is a removal.
//!
//! Invariants: a list counts only if the base has each of its segments, with the same SHA-256. No segment counts twice.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use kvs_protocol::backup_record::Checksums;
use serde::{Deserialize, Serialize};

use super::file_keys::{FileKeys, Line, memory_of};
use super::forms::{Key, keys_of_record};
use super::list::{Found, KeyList, LIST_MEMORY_BYTES, part_of};
use super::names::Subject;
use super::ranges::KeyRanges;
use crate::archive::layout::{Directory, READ_AHEAD_BYTES, TimelineId, at_once, batches};

/// Lines that are closer than this are fetched with one request.
const MAX_GAP_BYTES: u64 = 64 * 1024;

/// The name of a segment, and its SHA-256.
type CoveredSegment = (String, String);

/// The sequence of a line, the position of its segment in the header, its offset and its length. The greatest is the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Place(u64, u32, u32, u32);

/// A line of a base that a list has named. Its content is not verified.
#[derive(Debug)]
pub struct ListedLine<'a> {
    /// The name of its file.
    pub segment: &'a str,
    /// The sequence that it must have.
    pub sequence: u64,
    /// The line with its newline.
    pub bytes: &'a [u8],
}

/// Makes the lists of a base from its files.
pub struct BaseLister {
    timeline: TimelineId,
    from: u64,
    /// The number of the next list.
    part: u64,
    segments: Vec<CoveredSegment>,
    keys: BTreeMap<Key, Place>,
    memory: usize,
    /// The file that is arriving.
    file: FileKeys<Place>,
}

impl Place {
    fn of_line(Line { offset, bytes }: Line<'_>) -> Option<(Vec<Key>, Self)> {
        let (sequence, keys) = keys_of_record(bytes)?;
        Some((keys, Self(sequence, 0, offset.try_into().ok()?, (bytes.len() + 1).try_into().ok()?)))
    }

    const fn segment(self) -> usize {
        self.1 as usize
    }

    fn range(self) -> Range<u64> {
        let Self(_, _, offset, length) = self;
        offset.into()..u64::from(offset) + u64::from(length)
    }
}

impl BaseLister {
    /// Begins the lists of the base with the entries up to `from`.
    #[must_use]
    pub fn new(timeline: TimelineId, from: u64) -> Self {
        let file = FileKeys::new(Place::of_line);
        Self { timeline, from, part: 0, segments: Vec::new(), keys: BTreeMap::new(), memory: 0, file }
    }

    /// Takes the next bytes of a file.
    pub fn write(&mut self, bytes: &[u8]) {
        self.file.write(bytes);
    }

    /// Ends a file. Returns a list if that file has filled it. The files besides the segments have no known form.
    pub fn end_file(&mut self, name: &str, sha256: &str) -> Option<KeyList> {
        let keys = std::mem::replace(&mut self.file, FileKeys::new(Place::of_line)).finish()?;
        let segment = u32::try_from(self.segments.len()).ok()?;
        self.segments.push((name.to_owned(), sha256.to_owned()));
        for (key, Place(sequence, _, offset, length)) in keys {
            let place = Place(sequence, segment, offset, length);
            self.memory += memory_of(&key);
            self.keys.entry(key).and_modify(|known| *known = place.max(*known)).or_insert(place);
        }
        if self.memory >= LIST_MEMORY_BYTES { self.end_list() } else { None }
    }

    /// The list of the files since the last one; `None` if there were none.
    pub fn end_list(&mut self) -> Option<KeyList> {
        let segments = Some(std::mem::take(&mut self.segments)).filter(|segments| !segments.is_empty())?;
        let subject = Subject::Base { from: self.from, part: self.part };
        (self.part, self.memory) = (self.part + 1, 0);
        Some(KeyList::new(self.timeline, subject, segments, std::mem::take(&mut self.keys)))
    }
}

impl Directory {
    /// Passes the lines of a base that its lists name for these keys to `take`. Returns the segments that these lists
    /// cover. `checksums` are those of the base.
    pub fn read_listed_lines(
        &self,
        from: u64,
        checksums: &Checksums,
        keys: &KeyRanges,
        take: &mut dyn FnMut(ListedLine<'_>) -> io::Result<()>,
    ) -> io::Result<BTreeSet<String>> {
        let mut covered = BTreeSet::new();
        let is_of_base = |subject| matches!(subject, Subject::Base { from: own, .. } if own == from);
        self.search_key_lists(is_of_base, keys, |Found { files, lines }: Found<CoveredSegment, Place>| {
            let counts =
                |(name, sha256): &CoveredSegment| checksums.0.get(name) == Some(sha256) && !covered.contains(name);
            if !files.iter().all(counts) || lines.iter().any(|(_, place)| place.segment() >= files.len()) {
                return Ok(());
            }
            self.read_lines(from, &files, lines.into_iter().map(|(_, place)| place).collect(), take)?;
            covered.extend(files.into_iter().map(|(name, _)| name));
            Ok(())
        })?;
        Ok(covered)
    }

    fn read_lines(
        &self,
        from: u64,
        segments: &[CoveredSegment],
        mut places: Vec<Place>,
        take: &mut dyn FnMut(ListedLine<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        places.sort_unstable_by_key(|place| (place.segment(), place.range().start));
        // The line of a batch has several keys.
        places.dedup();
        let are_close = |one: &Place, next: &Place| {
            let gap = next.range().start.checked_sub(one.range().end);
            one.segment() == next.segment() && gap.is_some_and(|gap| gap < MAX_GAP_BYTES)
        };
        let requests: Vec<&[Place]> = places.chunk_by(are_close).collect();
        let name_of = |places: &[Place]| segments[places[0].segment()].0.as_str();
        let range_of = |places: &[Place]| places[0].range().start..places[places.len() - 1].range().end;

        for requests in batches(&requests, READ_AHEAD_BYTES, |places| range_of(places).end - range_of(places).start) {
            let read = at_once(requests, |places| self.base(from).join(name_of(places)).read_range(range_of(places)))?;
            for (places, bytes) in requests.iter().zip(read) {
                for place @ Place(sequence, ..) in *places {
                    let bytes = part_of(&bytes, range_of(places).start, &place.range());
                    take(ListedLine { segment: name_of(places), sequence: *sequence, bytes })?;
                }
            }
        }
        Ok(())
    }
}
