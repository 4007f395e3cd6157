//! `Snapshot` captures the segments of the log at one moment, for a backup or a verification.
//!
//! Invariants:
//! * a snapshot has every record that was appended before the snapshot was taken. It may have later records too, but
//!   without gaps. The order of steps ensures this: flush the log, read the manifest, then read the end offsets of the
//!   unsealed segments from last to first;
//! * a segment in the snapshot stays readable, even after a compaction has unlinked the file.

use super::SegmentManager;
use super::segment::Segment;
use crate::log::format::manifest::{Manifest, Sealed, SegmentEntry};
use crate::system::sync::atomic::Ordering;
use crate::system::sync::{Arc, Lock as _};

/// The segments of a log at one moment.
pub(crate) struct Snapshot {
    /// The manifest at that moment; it lists the segments of `parts`.
    pub(crate) manifest: Manifest,
    /// The segments, sorted by their number.
    pub(crate) parts: Vec<Part>,
    /// The snapshot includes every record up to this sequence.
    pub(crate) last_sequence: u64,
}

/// One segment of a snapshot.
pub(crate) struct Part {
    pub(crate) segment: Arc<Segment>,
    /// The segment's entry in the manifest, if it was sealed.
    pub(crate) sealed: Option<Sealed>,
    /// The offset at which the segment's records end. In an unsealed segment, only visible records count.
    pub(crate) end: u64,
}

impl Snapshot {
    /// Takes a snapshot. All records up to `last_sequence` must be visible.
    pub(crate) fn of(log: &SegmentManager, last_sequence: u64) -> Self {
        // Hold the lock until the segments' ends are read. Otherwise, the snapshot could have a record that needs a
        // higher format version than its manifest has.
        let locked = log.manifest.locked();
        let (manifest, segments) = (locked.clone(), log.all());
        let part = |&SegmentEntry { id, sealed }: &SegmentEntry| {
            let segment = segments.iter().find(|segment| segment.id == id).expect("the table has all listed segments");
            let end = sealed.map_or_else(|| segment.written.load(Ordering::Acquire), |sealed| sealed.bytes);
            Part { segment: Arc::clone(segment), sealed, end }
        };
        let mut parts: Vec<Part> = manifest.segments.iter().rev().map(part).collect();
        drop(locked);
        parts.reverse();
        // A compaction may have finished between the flush and the read of the manifest. Its output then claims that
        // all removals up to some sequence, at most `manifest.durable`, are applied (`compacted_at`). So a store that
        // is opened from the backup must assign sequences above `manifest.durable`. Otherwise, a new removal could
        // count as applied and be dropped, while an older value of the key still exists.
        Self { last_sequence: last_sequence.max(manifest.durable), manifest, parts }
    }
}
