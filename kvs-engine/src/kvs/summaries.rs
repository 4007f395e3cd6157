//! `Summaries` keeps the sequence and a fingerprint of the key of each replayed record, in a temporary file.
//!
//! The index has neither. So when a replay meets a key again, it would have to read the earlier record, which costs a
//! read of the disk for each overwritten key of a large store. The summaries are small enough for the page cache, and
//! unlike memory of the process, the kernel can take their pages back.
//!
//! Invariants:
//! * the file has no name, so it never outlives the replay;
//! * a missing summary costs only time, because the replay then reads the record;
//! * two keys count as equal if the 40 bits of the index and the 64 bits of the fingerprint are. Both hashes are secret.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::os::unix::fs::FileExt as _;

use rustix::fs::{Mode, OFlags, openat};

use super::location::Location;
use crate::storage::Storage;
use crate::system::sync::{Lock as _, Mutex};

/// The offset of a record's line, the fingerprint of its key, and its sequence.
type Summary = [[u8; 8]; 3];

pub(super) struct Summaries {
    file: File,
    max_bytes: u64,
    hasher: RandomState,
    /// The lock is held across writes of the file, and never with another lock.
    blocks: Mutex<Blocks>,
}

#[derive(Default)]
struct Blocks {
    /// By the slot and the offset of its first record: where each block is in the file.
    places: BTreeMap<(u32, u64), Block>,
    end: u64,
}

#[derive(Clone, Copy)]
struct Block {
    position: u64,
    summaries: usize,
    checksum: u32,
}

impl Summaries {
    /// Creates the file in a store's directory; `None` if that is not possible. It takes at most half of the free space.
    pub(super) fn create(storage: &dyn Storage) -> Option<Self> {
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        let file = openat(storage.descriptor()?, ".", flags, Mode::RUSR | Mode::WUSR).ok()?;
        let volume = rustix::fs::fstatvfs(&file).ok()?;
        let max_bytes = volume.f_bavail.saturating_mul(volume.f_frsize) / 2;
        Some(Self { file: file.into(), max_bytes, hasher: RandomState::new(), blocks: Mutex::default() })
    }

    /// Adds consecutive records of a segment, each as its offset, key and sequence.
    pub(super) fn add<'a>(&self, slot: u32, records: impl Iterator<Item = (u64, &'a [u8], u64)>) {
        let summarize = |(offset, key, sequence)| [offset, self.fingerprint(key), sequence].map(u64::to_le_bytes);
        let summaries: Vec<Summary> = records.map(summarize).collect();
        let Some([first_offset, ..]) = summaries.first() else { return };
        let bytes = summaries.as_flattened().as_flattened();
        let mut blocks = self.blocks.locked();
        let block = Block { position: blocks.end, summaries: summaries.len(), checksum: crc32c::crc32c(bytes) };
        blocks.end += bytes.len() as u64;
        if blocks.end <= self.max_bytes && self.file.write_all_at(bytes, block.position).is_ok() {
            blocks.places.insert((slot, u64::from_le_bytes(*first_offset)), block);
        }
    }

    /// The sequence of the record at `place`, if its summary shows that it has this key.
    pub(super) fn sequence_of(&self, place: Location, key: &[u8]) -> Option<u64> {
        let earlier = (place.slot(), 0)..=(place.slot(), place.offset());
        let block = *self.blocks.locked().places.range(earlier).next_back()?.1;
        let mut summaries = vec![Summary::default(); block.summaries];
        let bytes = summaries.as_flattened_mut().as_flattened_mut();
        self.file.read_exact_at(bytes, block.position).ok()?;
        if crc32c::crc32c(bytes) != block.checksum {
            return None;
        }
        let wanted = [place.offset(), self.fingerprint(key)].map(u64::to_le_bytes);
        summaries.iter().find(|summary| summary[..2] == wanted).map(|summary| u64::from_le_bytes(summary[2]))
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
        let summaries = Summaries::create(&RealStorage::existing(directory.path()).unwrap()).unwrap();
        summaries.add(1, [(100, &b"a"[..], 7), (200, b"b", 8), (200, b"a", 8)].into_iter());
        let sequence = |slot, offset, key| summaries.sequence_of(Location::new(slot, offset, false, 1), key);
        assert_eq!([sequence(1, 100, b"a"), sequence(1, 200, b"a")], [Some(7), Some(8)]);
        assert_eq!([sequence(1, 100, b"b"), sequence(1, 300, b"a"), sequence(2, 100, b"a")], [None; 3]);
        summaries.file.write_all_at(&[9], 16).unwrap();
        assert_eq!(sequence(1, 100, b"a"), None);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
