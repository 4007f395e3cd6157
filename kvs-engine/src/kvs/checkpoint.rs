//! Reads the file `CHECKPOINT`, which is a copy of the index on disk. Opening a store reads the checkpoint and the
//! newest part of the log, instead of the whole log. This file only reads, on up to four threads; `checkpointer.rs`
//! writes the checkpoint.
//!
//! ```text
//! line    {"checkpoint":{"version":5,"log":"…","hash_key":"…"}} in the log's frame, sequence S of the first part
//! part    all entries of the index
//! part    a delta: the entries that changed since the previous part; more deltas may follow
//!
//! and each part is
//! block   256 times, one for each shard: its entries, hash and location (`block.rs`)
//! line    {"space":{"number":1}} and 256 more blocks, for each further space of the index that is in use
//! line    {"covered":{"entries":…,"segments":[{"slot":0,"id":1,"sealed_bytes":…,"first_expiry":…}]}}, sequence S
//! ```
//!
//! A checkpoint consists of parts. The first part has the whole index, and each later part is a delta. For every hash
//! that changed, a delta has all current index entries of that hash, or a tombstone if the hash has no entries left.
//! The last part's sequence S and segment list apply to the whole checkpoint.
//!
//! To build a delta, the checkpointer searches the whole index for new entries. That search can't find removed entries,
//! so each shard records their hashes, at 4 bytes per hash. A new checkpoint replaces the file after 32 deltas, or when
//! the deltas reach half the size of the first part.
//!
//! The shards are copied one after another while writes continue, so the copy is not a snapshot. Recovery can still use
//! the copy, because:
//! * a part includes every mutation up to its sequence S, and the log is fsynced before the part's last line is
//!   written;
//! * recovery replays everything that the checkpoint lacks: records with a sequence above S, segments that the
//!   checkpoint does not list, and segments whose first sequence is above S;
//! * recovery drops an index entry whose segment was deleted. The drop is safe: either the record was obsolete, or a
//!   compaction moved the record to a segment that recovery replays;
//! * removed keys do not come back: a compaction keeps a removal as long as any segment can hold an older value of its
//!   key.
//!
//! So an older checkpoint of the same log is still valid, even if its last deltas are missing. If a delta is incomplete
//! or damaged, recovery truncates the file before that delta and replays more of the log. If the first part is damaged
//! or belongs to another log, recovery deletes the file and reads the whole log.
//!
//! Version 4, which says nothing about the keys of a segment, and version 3, which has no deltas either, are also readable.

mod block;
pub(super) mod checkpointer;
mod delta;
mod lines;
mod reader;
pub(super) mod scheduler;
mod writer;

use std::collections::BTreeSet;
use std::io;

use super::index::{HashKey, Index, SHARDS, Shard};
use super::location::MAX_SLOTS;
use crate::log::format::manifest::Manifest;
use crate::log::recovery::checkpoint_state::CheckpointState;
use crate::storage::Storage;
use crate::system::parallel;
pub(super) use delta::LastCheckpoint;
pub(crate) use lines::Unusable;
use lines::{Covered, INVALID_LINE, Payload};
use reader::Reader;
pub(super) use writer::write_at_rest;

/// The checkpoint's name in the directory.
pub(crate) const CHECKPOINT_NAME: &str = "CHECKPOINT";
/// The name of a new checkpoint while it is written.
pub(crate) const NEW_CHECKPOINT_NAME: &str = "CHECKPOINT.new";
/// A log of fewer bytes needs no checkpoint, because its replay takes only a few milliseconds.
pub(super) const MIN_LOG_BYTES: u64 = 1024 * 1024;
/// The version that this program writes.
const VERSION: u32 = 5;
/// The first version that says which segments have expiring keys and queues.
const CONTENTS_VERSION: u32 = 5;
/// The oldest version that this program can read.
const OLDEST_VERSION: u32 = 3;

/// The index and the metadata from the checkpoint. Recovery starts with this state and replays the newer records.
pub(crate) struct Start {
    pub(super) index: Index,
    pub(crate) known: CheckpointState,
    /// The sizes of the checkpoint file. An incomplete delta is not counted. Without a checkpoint, the sizes are zero.
    pub(super) last: LastCheckpoint,
    /// The size in bytes of an incomplete delta at the end of the file.
    pub(crate) torn_bytes: u64,
}

impl Start {
    /// An empty index, for a store without a usable checkpoint.
    pub(super) fn empty() -> Self {
        Self {
            index: Index::new(HashKey::random()),
            known: CheckpointState::default(),
            last: LastCheckpoint::default(),
            torn_bytes: 0,
        }
    }
}

/// Reads the checkpoint of a directory.
///
/// # Errors
/// The reason why there is no usable checkpoint.
pub(crate) fn read(storage: &dyn Storage, manifest: &Manifest) -> Result<Start, Unusable> {
    let file = match storage.open_to_read(CHECKPOINT_NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(Unusable::Missing),
        opened => opened?,
    };
    let file_bytes = file.length()?;
    // Start readahead: the first pass reads only the block headers, and without readahead it would wait for the disk at
    // each header.
    file.begin_reading();
    let mut reader = Reader { file: file.as_ref(), offset: 0, bytes: file_bytes };
    let (sequence, Payload::Checkpoint { version, log, hash_key }) = reader.line()? else { return Err(INVALID_LINE) };
    if !(OLDEST_VERSION..=VERSION).contains(&version) {
        return Err(Unusable::Damaged("it has an unsupported version"));
    }
    if log != manifest.log {
        return Err(Unusable::OtherLog);
    }
    let hash_key = u128::from_str_radix(&hash_key, 16).map_err(|_| Unusable::Damaged("its hash key is invalid"))?;
    let whole = reader.part()?;
    if whole.sequence != sequence {
        return Err(Unusable::Damaged("its first and last lines have different sequences"));
    }
    let full_bytes = reader.offset;
    let (mut parts, mut bytes) = (vec![whole], full_bytes);
    while bytes < file_bytes {
        match reader.part().and_then(|part| part.check(file.as_ref()).map(|()| part)) {
            Ok(part) => parts.push(part),
            Err(error @ Unusable::Io(_)) => return Err(error),
            // This part is incomplete, so use only the parts before it.
            Err(_) => break,
        }
        bytes = reader.offset;
    }
    let index = Index::new(HashKey(hash_key.to_be_bytes()));
    let last = LastCheckpoint { full_bytes, bytes, ..LastCheckpoint::default() };
    let mut start = Start { index, last, torn_bytes: file_bytes - bytes, ..Start::empty() };
    let newest = parts.last().expect("the list has at least the first part");
    start.known.sequence = newest.sequence;
    // Take the highest segment number from all parts, so that no new segment reuses a listed number. The older parts
    // count too, because recovery falls back to them if a crash damages the newest part.
    let known = parts.iter().flat_map(|part| &part.segments);
    start.known.highest_segment = known.map(|known| known.id).max().unwrap_or(0);
    // For each slot, whether its segment still exists. Every entry needs this lookup, so use a vector, which is fast.
    let mut alive = vec![false; MAX_SLOTS as usize];
    // Skip a segment that is missing from the manifest. Also skip a segment whose records are all newer than the
    // checkpoint: when the checkpoint was written, its number belonged to an empty or a deleted segment.
    let is_known = |known: &&Covered| manifest.lists(known.id) && !manifest.begins_after(known.id, newest.sequence);
    for covered @ Covered { slot, id, sealed_bytes, .. } in newest.segments.iter().filter(is_known).copied() {
        if !manifest.matches_checkpoint(id, sealed_bytes) {
            return Err(Unusable::Damaged("it refers to an earlier segment with a reused number"));
        }
        let is_alive = alive.get_mut(slot as usize).ok_or(Unusable::Damaged("a segment has an invalid slot"))?;
        if std::mem::replace(is_alive, true) {
            return Err(Unusable::Damaged("two segments have the same slot"));
        }
        // An older checkpoint makes each search read each segment. A clock that stands at 0, as in a restore, starts no
        // search for expired keys.
        let unknown = Covered { first_expiry: Some(1), has_queues: true, ..covered };
        if start.known.segments.insert(id, if version < CONTENTS_VERSION { unknown } else { covered }).is_some() {
            return Err(Unusable::Damaged("a segment has two slots"));
        }
    }
    // Every record after the checkpoint may add a key. Reserve room for these keys, but enlarge each shard's table by
    // at most one eighth.
    let more = usize::try_from(manifest.records_after(newest.sequence)).unwrap_or(usize::MAX) / SHARDS;
    let spaces: BTreeSet<usize> = parts.iter().flat_map(|part| part.blocks.keys().copied()).collect();
    let spaces = Vec::from_iter(spaces);
    // The thread that builds a shard also reads its blocks. Reading all blocks first would need 50 % more memory than
    // the index.
    parallel::share(spaces.len() * SHARDS, parallel::threads(), |numbers| {
        let mut buffer = Vec::new();
        for (space, shard) in numbers.map(|number| (spaces[number / SHARDS], number % SHARDS)) {
            let blocks = parts.iter().filter_map(|part| part.blocks.get(&space));
            let entries = blocks.map(|blocks| blocks[shard].entries(file.as_ref(), &mut buffer));
            let mut entries = delta::merge(entries.collect::<Result<_, Unusable>>()?);
            entries.retain(|(_, place)| !place.is_tombstone() && alive[place.slot() as usize]);
            let more = more.min(entries.len() / 8);
            *start.index.lock_shard(space * SHARDS + shard) = Shard::from_sorted(entries.into_iter(), more);
        }
        Ok::<(), Unusable>(())
    })?;
    Ok(start)
}

/// Encodes arbitrary entries as the block of a shard, so that fuzz tests can build checkpoints that this program would
/// never write.
#[cfg(fuzzing)]
pub(crate) fn block_of(entries: &[(u32, u64)]) -> Vec<u8> {
    let entry = |(hash, bits): &(u32, u64)| Some((*hash, super::location::Location::from_bits(*bits)?));
    block::encode(&entries.iter().filter_map(entry).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    mod collisions;
    mod parts;
    mod slots;
    mod strays;

    use super::writer::Writer;
    use super::*;
    use crate::kvs::location::Location;
    use crate::log::recovery::test_manifest;
    use crate::storage::{MemoryStorage, read_exact_at};

    /// Replaces the checkpoint by one without entries.
    fn put_empty(storage: &MemoryStorage, sequence: u64, log: &str, hash_key: HashKey, segments: Vec<Covered>) {
        let _ = storage.remove(CHECKPOINT_NAME);
        let file = storage.create(CHECKPOINT_NAME).unwrap();
        let mut writer = Writer::begin(file.as_ref(), sequence, log, hash_key);
        for _ in 0..SHARDS {
            writer.block(&[]).unwrap();
        }
        writer.finish(segments).unwrap();
    }

    /// Builds a checkpoint of 300 keys in two segments, and a manifest that lists only the first segment.
    fn example() -> (MemoryStorage, Manifest, Vec<u8>) {
        let storage = MemoryStorage::new();
        let stored = test_manifest(&storage);
        let index = Index::new(HashKey([7; 16]));
        for number in 0..300_u64 {
            let hash = index.hash(&number.to_le_bytes());
            let slot = u32::try_from(number % 2).unwrap();
            index.lock(hash).insert(hash, Location::new(slot, 100 + number, false, 50));
        }
        let file = storage.create(CHECKPOINT_NAME).unwrap();
        let mut writer = Writer::begin(file.as_ref(), 300, &stored.log, index.hash_key());
        index.for_each_shard(|shard| {
            writer.block(&shard.entries_from(0).collect::<Vec<_>>()).unwrap();
        });
        let covered = |slot, id| Covered { slot, id, sealed_bytes: Some(9), ..Covered::default() };
        let bytes = writer.finish(vec![covered(0, 1), covered(1, 2)]).unwrap();
        let mut content = vec![0; usize::try_from(bytes).unwrap()];
        read_exact_at(file.as_ref(), &mut content, 0).unwrap();
        (storage, stored, content)
    }

    #[test]
    fn entries_of_deleted_segments_are_dropped() {
        let (storage, mut stored, _) = example();
        stored.list_unsealed(&[1, 2]);
        let start = read(&storage, &stored).unwrap();
        assert_eq!((start.index.size().0, start.known.sequence), (300, 300));
        assert_eq!(start.index.hash(b"key"), Index::new(HashKey([7; 16])).hash(b"key"));
        stored.list_unsealed(&[1]);
        assert_eq!(read(&storage, &stored).unwrap().index.size().0, 150);
        assert!(matches!(read(&MemoryStorage::new(), &stored), Err(Unusable::Missing)));
    }

    #[test]
    fn any_bit_flip_or_truncation_makes_a_checkpoint_unusable() {
        let (storage, stored, content) = example();
        for bit in (0..content.len() as u64 * 8).step_by(kvs_testing::sized(7, 1, 1)) {
            storage.flip_bit(CHECKPOINT_NAME, bit);
            assert!(read(&storage, &stored).is_err(), "bit {bit} was not noticed");
            storage.flip_bit(CHECKPOINT_NAME, bit);
        }
        assert!(read(&storage, &stored).is_ok());
        let file = storage.open(CHECKPOINT_NAME).unwrap();
        for bytes in (0..content.len() as u64).rev().step_by(7) {
            file.set_length(bytes).unwrap();
            assert!(read(&storage, &stored).is_err(), "cut to {bytes} bytes");
        }
    }
}
