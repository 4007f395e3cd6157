//! Finds files that another program removed, replaced or truncated while the log has them open. Changes no file.
//!
//! Invariant: a file that the log itself deletes is never reported. An open log removes a file from the durable
//! manifest before deleting the file, and never reuses a segment number. So this module checks the files first and the
//! manifest afterwards. If the manifest still lists a missing file, another program deleted that file.

use std::path::PathBuf;

use super::SegmentManager;
use super::segment::Segment;
use crate::log::format::manifest::MANIFEST_NAME;
use crate::log::format::name_of;
use crate::storage::{Storage, length_by_name};
use crate::system::sync::Lock as _;
use crate::system::sync::atomic::Ordering;

/// Checks the files that the next open needs, and returns those that are missing, replaced or truncated. Skips a file
/// if checking it fails with an I/O error.
pub(crate) fn missing_files(segments: &SegmentManager, is_active: impl Fn(u64) -> bool) -> Vec<PathBuf> {
    let storage = segments.storage.as_ref();
    let mut missing = segments.all();
    missing.retain(|segment| !is_in_place(storage, segment, &is_active));
    let manifest = segments.manifest.locked();
    let listed = missing.iter().filter(|segment| manifest.lists(segment.id));
    let mut paths: Vec<_> = listed.map(|segment| segment.path(storage)).collect();
    if !manifest.is_current(storage) {
        paths.push(storage.path(MANIFEST_NAME));
    }
    paths
}

fn is_in_place(storage: &dyn Storage, segment: &Segment, is_active: impl Fn(u64) -> bool) -> bool {
    // Read `written` before the length, so that an intact file is never shorter than `visible`.
    let visible = segment.written.load(Ordering::Acquire);
    match length_by_name(storage, &name_of(segment.id), segment.file.as_ref()) {
        Ok(Some(length)) => {
            // The log itself truncates a segment only after its last append. If an active segment is too short, another
            // program has cut off its preallocated space.
            let lacks_zeros = || length < segment.capacity && segment.sealed.get().is_none() && is_active(segment.id);
            if length < visible || lacks_zeros() {
                segment.truncated.store(true, Ordering::Relaxed);
            }
            // Never reset `truncated`, because the next write hides the truncation. That write extends the file again,
            // with zeros in place of the lost records.
            !segment.truncated.load(Ordering::Relaxed)
        }
        Ok(None) => false,
        Err(_) => true,
    }
}
