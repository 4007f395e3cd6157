//! Builds the index from the log, when a store is opened or copied.
//!
//! Several threads read the records, in any order. The replay changes only the index, and the byte counts and
//! first expiries of the segments; it changes no file of the store.
//!
//! Invariants:
//! * the record with the highest sequence determines the state of a key;
//! * removals stay in the index as tombstones until the whole log is read, because a thread may read a key's older
//!   value after the key's removal;
//! * the keys of a line have different hashes. If two of them collide, the caller must repeat the replay with another
//!   hash key.

use std::convert::Infallible;

use super::checkpoint::Start;
use super::index::{Index, KeyHash, shards_of};
use super::location::Location;
use super::read::{check_collision, read_line_at};
use super::record;
use super::summaries::Summaries;
use crate::error::{Error, Result};
use crate::log::format::frame::{self, Line};
use crate::log::recovery::checkpoint_state::CheckpointState;
use crate::log::segments::segment::Segment;
use crate::log::segments::table::SegmentTable;
use crate::storage::Storage;
use crate::system::parallel;
use crate::system::sync::Arc;
use crate::system::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// An index that is being built.
pub(super) struct Replay<'a> {
    index: &'a Index,
    storage: &'a dyn Storage,
    known: &'a CheckpointState,
    findings: &'a Findings,
}

/// What a replay has seen so far, besides the entries of the index.
#[derive(Default)]
pub(super) struct Findings {
    /// Only a replay of the whole log has them.
    summaries: Option<Summaries>,
    /// Whether the index has tombstones, which must be removed at the end.
    tombstones: AtomicBool,
    replayed_bytes: AtomicU64,
    collided: AtomicBool,
}

impl Findings {
    pub(super) fn new(summaries: Option<Summaries>) -> Self {
        Self { summaries, ..Self::default() }
    }

    /// Whether a line has two keys with the same hash. In that case, the replay must be repeated with another hash key.
    pub(super) fn collided(&self) -> bool {
        self.collided.load(Ordering::Relaxed)
    }

    pub(super) fn into_summaries(self) -> Option<Summaries> {
        self.summaries
    }
}

impl<'a> Replay<'a> {
    pub(super) const fn new(start: &'a Start, storage: &'a dyn Storage, findings: &'a Findings) -> Self {
        Self { index: &start.index, storage, known: &start.known, findings }
    }

    /// Adds a batch of records from one segment to the index.
    pub(super) fn visit(
        &self,
        table: &SegmentTable,
        segment: &Arc<Segment>,
        records: &[(u64, Line<'_>)],
    ) -> Result<()> {
        let mut read = Vec::with_capacity(records.len());
        for (offset, line) in records {
            let (parts, is_batch) = record::parts(line.payload)
                .map_err(|error| segment.corruption(self.storage, *offset, line.sequence, error.to_string()))?;
            let hashes: Vec<KeyHash> = parts.iter().map(|part| self.index.hash(&part.key)).collect();
            read.push((*offset, line.sequence, parts, is_batch, hashes));
        }
        let all_parts = || {
            read.iter().flat_map(|(offset, sequence, parts, ..)| parts.iter().map(|part| (*offset, part, *sequence)))
        };
        if let Some(summaries) = &self.findings.summaries {
            let block = all_parts().map(|(offset, part, sequence)| summaries.summarize(offset, sequence, part));
            summaries.add(segment.id, &Vec::from_iter(block));
        }
        if let Some(at) = all_parts().filter_map(|(_, part, _)| part.element.first_expiry()).min() {
            segment.first_expiry.fetch_min(at, Ordering::Relaxed);
        }
        if all_parts().any(|(_, part, _)| part.element.is_queue()) {
            segment.has_queues.store(true, Ordering::Relaxed);
        }
        // Prefetch the slots of all records, so that the memory latency is paid only once.
        self.index.prefetch(read.iter().flat_map(|(.., hashes)| hashes).copied());
        for (offset, sequence, parts, is_batch, mut hashes) in read {
            let sets = parts.iter().filter(|part| part.sets()).count();
            // The line's overhead is divided among its sets. If the line has no sets, it is divided among its removals.
            let sharing = is_batch.then_some(if sets > 0 { sets } else { parts.len() });
            for (part, hash) in parts.iter().zip(&hashes) {
                let bytes = record::counted_bytes(part.element.json.len(), sharing);
                let place = if part.sets() {
                    Location::new(segment.slot(), offset, is_batch, bytes)
                } else {
                    segment.kept_bytes.fetch_add(bytes, Ordering::Relaxed);
                    self.findings.tombstones.store(true, Ordering::Relaxed);
                    Location::tombstone(segment.slot(), offset, is_batch)
                };
                self.move_stray(table, *hash, &part.key)?;
                self.take(table, *hash, &part.key, place, sequence)?;
            }
            hashes.iter_mut().for_each(|hash| *hash = hash.in_first_space());
            hashes.sort_unstable();
            if hashes.windows(2).any(|pair| pair[0] == pair[1]) {
                self.findings.collided.store(true, Ordering::Relaxed);
            }
        }
        let bytes: usize = records.iter().map(|(_, line)| line.bytes()).sum();
        self.findings.replayed_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Moves the stray entry of a key (see `index.rs`), if the checkpoint has one, to the key's own space.
    fn move_stray(&self, table: &SegmentTable, hash: KeyHash, key: &[u8]) -> Result<()> {
        let Some(stray) = hash.stray() else { return Ok(()) };
        let candidates: Vec<Location> = self.index.lock(stray).candidates(stray).collect();
        for place in candidates {
            if let Some(sequence) = self.sequence_for_key(table.segment(place.slot()), place, key)?
                && self.index.lock(stray).remove(stray, place)
            {
                self.take(table, hash, key, place, sequence)?;
            }
        }
        Ok(())
    }

    /// Points the index entry of `key` at `place`, unless the index has a newer record of the key.
    fn take(&self, table: &SegmentTable, hash: KeyHash, key: &[u8], place: Location, sequence: u64) -> Result<()> {
        // Entries with the same hash that belong to other keys.
        let mut others: Vec<Location> = Vec::new();
        loop {
            let mut shard = self.index.lock(hash);
            let Some(old) = shard.candidates(hash).find(|old| !others.contains(old)) else {
                shard.insert(hash, place);
                return Ok(());
            };
            // Do not hold the shard's lock during the lookup, because the lookup may read from the disk.
            drop(shard);
            match self.sequence_for_key(table.segment(old.slot()), old, key)? {
                None => others.push(old),
                Some(newer) if newer > sequence => return Ok(()),
                Some(_) if self.index.lock(hash).replace(hash, old, place) => return Ok(()),
                // Another thread has just replaced the entry: try again.
                Some(_) => {}
            }
        }
    }

    /// The sequence of an indexed record; `None` if the record has no mutation of the key.
    fn sequence_for_key(&self, segment: &Segment, place: Location, key: &[u8]) -> Result<Option<u64>> {
        if let Some(summaries) = &self.findings.summaries
            && let Some(summary) = summaries.get(segment.id, place.offset(), key)
        {
            return Ok(Some(summary.sequence));
        }
        let corrupt = |reason: &str| segment.corruption(self.storage, place.offset(), 0, reason);
        let mut buffer = Vec::new();
        read_line_at(segment.file.as_ref(), place, segment.capacity, &mut buffer)
            .map_err(|error| Error::io("reading a record for a second time", error))?;
        let line = frame::read_line(&buffer).map_err(|defect| corrupt(defect.reason()))?;
        let has_key = match record::has_key(line.payload, key) {
            Ok(false) => check_collision(self.index, key, line.payload).map(|()| false),
            has_key => has_key,
        };
        Ok(has_key.map_err(|error| corrupt(&error.to_string()))?.then_some(line.sequence))
    }

    /// Removes the tombstones from the index, and sets `live_bytes` and `kept_bytes` of every segment. Returns the
    /// number of replayed bytes.
    pub(super) fn finish(&self, segments: &[Arc<Segment>]) -> u64 {
        let slots = segments.iter().map(|segment| segment.slot() as usize + 1).max().unwrap_or(0);
        let shards: Vec<usize> = self.index.spaces().flat_map(shards_of).collect();
        let Ok(()) = parallel::share(shards.len(), parallel::threads(), |numbers| {
            let mut live_bytes = vec![0; slots];
            for number in numbers {
                let mut shard = self.index.lock_shard(shards[number]);
                if self.findings.tombstones.load(Ordering::Relaxed) {
                    shard.retain(|place| !place.is_tombstone());
                }
                for (_, place) in shard.entries_from(0) {
                    if let Some(bytes) = live_bytes.get_mut(place.slot() as usize) {
                        *bytes += place.charge_bytes();
                    }
                }
            }
            for segment in segments {
                segment.live_bytes.fetch_add(live_bytes[segment.slot() as usize], Ordering::Relaxed);
            }
            Ok::<(), Infallible>(())
        });
        for segment in segments {
            // `visit` has added all removals to `kept_bytes`. But that total must count only the removals that a
            // compaction kept, so it is zero unless the segment is the output of a compaction.
            let compacted = segment.sealed.get().is_some_and(|sealed| sealed.compacted_at.is_some());
            let covered_bytes = self.known.segments.get(&segment.id).map_or(0, |covered| covered.kept_bytes);
            let kept_bytes = if compacted { segment.kept_bytes() + covered_bytes } else { 0 };
            segment.kept_bytes.store(kept_bytes, Ordering::Relaxed);
        }
        self.findings.replayed_bytes.load(Ordering::Relaxed)
    }
}
