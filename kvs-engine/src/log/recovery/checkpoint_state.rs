//! `CheckpointState` describes which records of a log a checkpoint covers, so that recovery can skip them.

use std::collections::BTreeMap;

use crate::log::format::manifest::Sealed;

/// The part of a log that a checkpoint covers.
#[derive(Debug, Default)]
pub(crate) struct CheckpointState {
    /// Every record up to this sequence is covered, and was durable.
    pub(crate) sequence: u64,
    /// The segments that existed at the checkpoint, by number. Records in any other segment are not covered, whatever
    /// their sequence: a compaction may have moved them there.
    pub(crate) segments: BTreeMap<u64, CoveredSegment>,
    /// The highest segment number in the checkpoint, deleted segments included. A new segment must get a higher number,
    /// or the checkpoint's entries for the old segment would apply to the new one.
    pub(crate) highest_segment: u64,
}

/// A segment that a checkpoint covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CoveredSegment {
    /// The slot by which the checkpoint refers to it.
    pub(crate) slot: u32,
    /// Its length if it was sealed; `None` if it was not.
    pub(crate) sealed_bytes: Option<u64>,
}

impl CheckpointState {
    /// Whether a sealed segment is covered completely, so that it need not be read.
    pub(super) fn covers_segment(&self, id: u64, sealed: Sealed) -> bool {
        self.segments.get(&id).is_some_and(|known| known.sealed_bytes == Some(sealed.bytes))
    }

    /// Whether a record is covered.
    pub(super) fn covers_record(&self, id: u64, sequence: u64) -> bool {
        sequence <= self.sequence && self.segments.contains_key(&id)
    }
}
