//! `CheckpointState` describes which records of a log a checkpoint covers, so that recovery can skip them. A checkpoint
//! is a saved copy of a store's index, and covers the records that the copy already reflects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::log::format::manifest::Sealed;
use crate::log::segments::segment::Segment;
use crate::system::sync::atomic::Ordering;

/// The part of a log that a checkpoint covers.
#[derive(Debug, Default)]
pub(crate) struct CheckpointState {
    /// Every record up to this sequence is covered, and was durable.
    pub(crate) sequence: u64,
    /// The segments that existed at the checkpoint, by number. A record in any other segment is not covered, even if
    /// its sequence is low, because a compaction may have moved it there after the checkpoint.
    pub(crate) segments: BTreeMap<u64, Covered>,
    /// The highest segment number in the checkpoint, deleted segments included. A new segment must get a higher number.
    /// Otherwise, it could reuse the number of a deleted segment and inherit that segment's checkpoint entries.
    pub(crate) highest_segment: u64,
}

/// The checkpoint file's entry for one covered segment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Covered {
    /// The slot by which the checkpoint refers to the segment.
    pub(crate) slot: u32,
    pub(crate) id: u64,
    /// The segment's length in bytes; `None` if the segment was not sealed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sealed_bytes: Option<u64>,
    /// The size in bytes of the removal records that a compaction could not drop.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) kept_bytes: u64,
    /// When the segment must be searched for expired keys; `None` if none of its keys expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_expiry: Option<u64>,
    /// Whether it may have the head of a list or of a sorted set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_queues: bool,
}

impl Covered {
    /// The entry for a segment as it is now.
    pub(crate) fn of(segment: &Segment) -> Self {
        Self {
            slot: segment.slot(),
            id: segment.id,
            sealed_bytes: segment.sealed.get().map(|sealed| sealed.bytes),
            kept_bytes: segment.kept_bytes(),
            first_expiry: Some(segment.first_expiry.load(Ordering::Acquire)).filter(|at| *at < u64::MAX),
            has_queues: segment.has_queues.load(Ordering::Acquire),
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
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
