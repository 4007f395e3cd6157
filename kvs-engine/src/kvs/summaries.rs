//! `Summaries` keeps the sequence, the expiry and a fingerprint of the key of each indexed record, in a temporary file.
//!
//! The index has none of these. So when a replay meets a key again, it would have to read the earlier record, which costs
//! a read of the disk for each overwritten key of a large store. The summaries are small enough for the page cache, and
//! unlike memory of the process, the kernel can take their pages back.
//!
//! Invariants:
//! * the file has no name, so it never outlives the replay;
//! * a missing summary costs only time, because the replay then reads the record;
//! * two keys count as equal if the 40 bits of the index and the 64 bits of the fingerprint are. Both hashes are secret.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::os::unix::fs::FileExt as _;

use rustix::fs::{Mode, OFlags, openat};

use super::index::KeyHash;
use super::read::{Found, Lookup, Reader};
use super::record::{self, Part};
use crate::error::Result;
use crate::execution::draft::Held;
use crate::log::format::group;
use crate::log::lines::Lines;
use crate::log::recovery::reader::VISIT_RECORDS;
use crate::log::segments::segment::Segment;
use crate::storage::Storage;
use crate::system::sync::{Lock as _, Mutex};

/// A log of up to this size stays in the page cache, so it needs no summaries.
const CACHED_BYTES: u64 = 4 * 1024 * 1024;

/// What a restore has learned about the records that it has copied. It saves reads when a log is applied to them.
pub struct Summaries {
    file: File,
    max_bytes: u64,
    hasher: RandomState,
    /// The lock is held across writes of the file, and never with another lock.
    blocks: Mutex<Blocks>,
}

/// The summary of one mutation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Summary {
    /// The offset of its line.
    pub(super) offset: u64,
    fingerprint: u64,
    pub(super) sequence: u64,
    /// When the key ends; `u64::MAX` if it never does.
    pub(super) ends_at: u64,
}

/// A [`Summary`] in the file.
type Stored = [[u8; 8]; 4];

#[derive(Default)]
struct Blocks {
    /// By the number of the segment and the offset of its first record: where each block is in the file.
    places: BTreeMap<(u64, u64), Block>,
    end: u64,
    /// The segments that were read for their summaries, because a lookup has missed one.
    searched: BTreeSet<u64>,
}

#[derive(Clone, Copy)]
struct Block {
    position: u64,
    summaries: usize,
    checksum: u32,
}

impl Summary {
    fn to_stored(self) -> Stored {
        [self.offset, self.fingerprint, self.sequence, self.ends_at].map(u64::to_le_bytes)
    }

    fn from_stored(stored: Stored) -> Self {
        let [offset, fingerprint, sequence, ends_at] = stored.map(u64::from_le_bytes);
        Self { offset, fingerprint, sequence, ends_at }
    }
}

impl Summaries {
    /// Creates the file for a log of `log_bytes`, of which `unwritten_bytes` still need their space in the directory. The
    /// file takes at most half of the rest. `None` if the log needs no summaries, or if the file can't be created.
    pub(super) fn create(storage: &dyn Storage, log_bytes: u64, unwritten_bytes: u64) -> Option<Self> {
        if log_bytes <= CACHED_BYTES {
            return None;
        }
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        let file = openat(storage.descriptor()?, ".", flags, Mode::RUSR | Mode::WUSR).ok()?;
        let volume = rustix::fs::fstatvfs(&file).ok()?;
        let max_bytes = volume.f_bavail.saturating_mul(volume.f_frsize).saturating_sub(unwritten_bytes) / 2;
        Some(Self { file: file.into(), max_bytes, hasher: RandomState::new(), blocks: Mutex::default() })
    }

    /// Summarizes a mutation of the line at `offset`.
    pub(super) fn summarize(&self, offset: u64, sequence: u64, part: &Part<'_>) -> Summary {
        let ends_at = part.element.ends_at().unwrap_or(u64::MAX);
        Summary { offset, fingerprint: self.fingerprint(&part.key), sequence, ends_at }
    }

    /// Adds the summaries of consecutive lines of a segment.
    pub(super) fn add(&self, segment: u64, summaries: &[Summary]) {
        let Some(first) = summaries.first() else { return };
        let stored: Vec<Stored> = summaries.iter().map(|summary| summary.to_stored()).collect();
        let bytes = stored.as_flattened().as_flattened();
        let mut blocks = self.blocks.locked();
        let block = Block { position: blocks.end, summaries: stored.len(), checksum: crc32c::crc32c(bytes) };
        blocks.end += bytes.len() as u64;
        if blocks.end <= self.max_bytes && self.file.write_all_at(bytes, block.position).is_ok() {
            blocks.places.insert((segment, first.offset), block);
        }
    }

    /// The summary of the line at `offset` of a segment, if it shows that the line has this key.
    pub(super) fn get(&self, segment: u64, offset: u64, key: &[u8]) -> Option<Summary> {
        let block = *self.blocks.locked().places.range((segment, 0)..=(segment, offset)).next_back()?.1;
        let fingerprint = self.fingerprint(key);
        self.read(block).find(|summary| summary.offset == offset && summary.fingerprint == fingerprint)
    }

    /// The intact summaries of a segment, in the order of their lines.
    pub(super) fn of_segment(&self, segment: u64) -> Vec<Summary> {
        let all_offsets = (segment, 0)..=(segment, u64::MAX);
        let blocks: Vec<Block> = self.blocks.locked().places.range(all_offsets).map(|(_, block)| *block).collect();
        blocks.into_iter().flat_map(|block| self.read(block)).collect()
    }

    /// Like [`Reader::find`], without a read of the record; `None` unless a summary shows that the store has the key.
    /// The content has only the expiry.
    pub(super) fn find(&self, reader: &Reader, hash: KeyHash, key: &[u8]) -> Option<Found> {
        let Lookup { candidates, writes, view, .. } = reader.look_up(hash);
        let (place, summary) = candidates.iter().find_map(|place| {
            let segment = view.segment(place.slot());
            let get = || self.get(segment.id, place.offset(), key);
            get().or_else(|| self.search_once(reader, segment).then(get)?).map(|summary| (place, summary))
        })?;
        let content = Held::new(Vec::new(), Some(summary.ends_at).filter(|at| *at < u64::MAX)).into();
        let (place, content, writes) = (Some(place), Some(content), Some(writes));
        Some(Found { hash, candidates, place, content, writes, sequence: summary.sequence })
    }

    /// Summarizes a segment that was sealed after the copy. Returns whether it has new summaries.
    fn search_once(&self, reader: &Reader, segment: &Segment) -> bool {
        let mut blocks = self.blocks.locked();
        if segment.sealed.get().is_none() || blocks.end > self.max_bytes || !blocks.searched.insert(segment.id) {
            return false;
        }
        // The last segment of the copy may have got further records.
        blocks.places.extract_if((segment.id, 0)..=(segment.id, u64::MAX), |_, _| true).for_each(drop);
        drop(blocks);
        self.search(reader, segment).is_ok()
    }

    fn search(&self, reader: &Reader, segment: &Segment) -> Result<()> {
        let mut block = Vec::new();
        Lines::all(&reader.log, segment).walk(|offset, line| {
            if group::announced(line.payload).is_some() {
                return Ok(());
            }
            let (parts, _) = record::parts(line.payload)
                .map_err(|error| segment.corruption(&*reader.log.storage, offset, line.sequence, error.to_string()))?;
            block.extend(parts.iter().map(|part| self.summarize(offset, line.sequence, part)));
            if block.len() >= VISIT_RECORDS {
                self.add(segment.id, &block);
                block.clear();
            }
            Ok(())
        })?;
        self.add(segment.id, &block);
        Ok(())
    }

    /// The summaries of a block; none if it is damaged.
    fn read(&self, block: Block) -> impl Iterator<Item = Summary> + use<> {
        let mut stored = vec![Stored::default(); block.summaries];
        let bytes = stored.as_flattened_mut().as_flattened_mut();
        if self.file.read_exact_at(bytes, block.position).is_err() || crc32c::crc32c(bytes) != block.checksum {
            stored.clear();
        }
        stored.into_iter().map(Summary::from_stored)
    }

    fn fingerprint(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::RealStorage;

    #[test]
    fn only_an_intact_summary_of_the_same_key_and_place_counts() {
        let directory = tempfile::tempdir().unwrap();
        let summaries = Summaries::create(&RealStorage::existing(directory.path()).unwrap(), u64::MAX, 0).unwrap();
        let summary = |(offset, key, sequence): (u64, &[u8], u64)| Summary {
            offset,
            fingerprint: summaries.fingerprint(key),
            sequence,
            ends_at: 9,
        };
        let added = [(100, &b"a"[..], 7), (200, b"b", 8), (200, b"a", 8)].map(summary);
        summaries.add(1, &added);
        let sequence = |segment, offset, key| summaries.get(segment, offset, key).map(|summary| summary.sequence);
        assert_eq!([sequence(1, 100, b"a"), sequence(1, 200, b"a")], [Some(7), Some(8)]);
        assert_eq!([sequence(1, 100, b"b"), sequence(1, 300, b"a"), sequence(2, 100, b"a")], [None; 3]);
        assert_eq!(summaries.of_segment(1), added);

        summaries.file.write_all_at(&[9], 16).unwrap();
        assert_eq!((sequence(1, 100, b"a"), summaries.of_segment(1)), (None, Vec::new()));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
