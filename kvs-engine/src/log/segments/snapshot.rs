//! `Snapshot` captures the segments of the log at one moment, so that a backup can copy them.
//!
//! Invariants: a snapshot has every record that was appended before it was taken, and if it has a later record, it also
//! has all records before that one. The order of steps ensures this: flush the log, read the manifest, then read the
//! ends of the unsealed segments from last to first. A segment in the snapshot stays readable, even after a compaction
//! has deleted its name.

use std::time::{Duration, Instant};

use super::SegmentManager;
use super::segment::Segment;
use crate::error::{Error, Result};
use crate::log::format::manifest::{Manifest, Sealed, SegmentEntry};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Lock as _, thread};

/// How long to wait for the segment table to match the manifest. A compaction changes the manifest first and the table
/// shortly after.
const TABLE_WAIT: Duration = Duration::from_secs(10);
const TABLE_POLL: Duration = Duration::from_millis(1);

/// The segments of a log at one moment.
pub(crate) struct Snapshot {
    /// The manifest at that moment; it lists the segments of `parts`.
    pub(crate) manifest: Manifest,
    /// The segments, sorted by their number.
    pub(crate) parts: Vec<Part>,
    /// Every sequence up to this one is included.
    pub(crate) last_sequence: u64,
}

/// One segment of a snapshot.
pub(crate) struct Part {
    pub(crate) segment: Arc<Segment>,
    /// The segment's contents, if it was sealed.
    pub(crate) sealed: Option<Sealed>,
    /// The end of the part that belongs to the snapshot.
    pub(crate) end: u64,
}

impl Part {
    /// The whole segment if `sealed` is set; otherwise, the segment up to its last visible record.
    pub(crate) fn of(segment: Arc<Segment>, sealed: Option<Sealed>) -> Self {
        let end = sealed.map_or_else(|| segment.written.load(Ordering::Acquire), |sealed| sealed.bytes);
        Self { segment, sealed, end }
    }
}

impl Snapshot {
    /// Takes a snapshot. The caller has flushed everything up to `last_sequence`.
    ///
    /// # Errors
    /// [`Error::Io`] if a compaction does not finish its change of the table in time.
    pub(crate) fn of(log: &SegmentManager, last_sequence: u64) -> Result<Self> {
        let deadline = Instant::now() + TABLE_WAIT;
        loop {
            let manifest = log.manifest.locked().clone();
            let segments = log.all();
            let part = |&SegmentEntry { id, sealed }: &SegmentEntry| {
                Some(Part::of(segments.iter().find(|segment| segment.id == id).cloned()?, sealed))
            };
            if let Some(mut parts) = manifest.segments.iter().rev().map(part).collect::<Option<Vec<_>>>() {
                parts.reverse();
                // A compaction may have dropped removals up to `manifest.durable` between the flush and reading the
                // manifest. A store that is opened from the backup must assign higher sequences than that. Otherwise,
                // its compactions could drop a new removal while an older value of the key still exists.
                let last_sequence = last_sequence.max(manifest.durable);
                return Ok(Self { manifest, parts, last_sequence });
            }
            if Instant::now() > deadline {
                let context = "waiting for a segment that the manifest lists and the table does not";
                return Err(Error::io(context, std::io::ErrorKind::TimedOut.into()));
            }
            thread::sleep(TABLE_POLL);
        }
    }
}
