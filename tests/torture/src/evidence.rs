//! Determines what a process was doing when it was killed, from the files that it left.
//!
//! Invariant: nothing is derived from timing. A segment file that is missing from the manifest was being created or
//! deleted. If an unlisted file ends with zeros, it is a newly prepared segment. If it ends with a record, it is the
//! input or output of a compaction. FORMAT.md describes these files.

use std::io;
use std::path::Path;

use serde_json::Value;

/// The size of the prefix before a log line's payload, in bytes.
const PREFIX_BYTES: usize = 40;

/// The operations that were in progress.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Evidence {
    /// A compaction was in progress: the manifest does not list its output yet, or its input files still exist.
    pub compaction: bool,
    /// A segment was being prepared, or a full segment was not sealed yet.
    pub rotation: bool,
    /// A manifest was being written.
    pub manifest: bool,
    /// A checkpoint of the index was being written.
    pub checkpoint: bool,
}

impl Evidence {
    /// Examines a data directory that no process has open.
    ///
    /// # Errors
    /// If the directory can't be read.
    pub fn of(directory: &Path) -> io::Result<Self> {
        let mut evidence = Self::default();
        let Ok(manifest) = std::fs::read(directory.join("MANIFEST")) else { return Ok(evidence) };
        let manifest: Value = serde_json::from_slice(manifest.get(PREFIX_BYTES..).unwrap_or_default())?;
        let listed = manifest["manifest"]["segments"].as_array().cloned().unwrap_or_default();
        let mut unsealed_with_records = 0;
        for entry in std::fs::read_dir(directory)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            evidence.manifest |= name == "MANIFEST.new";
            evidence.checkpoint |= name == "CHECKPOINT.new";
            let Some(id) = name.strip_suffix(".log").and_then(|digits| digits.parse::<u64>().ok()) else { continue };
            let bytes = std::fs::read(directory.join(&name))?;
            let ends_in_zeros = bytes.last().is_none_or(|last| *last == 0);
            let records = bytes.split(|byte| *byte == b'\n').count().saturating_sub(2);
            match listed.iter().find(|segment| segment["id"] == id) {
                None if ends_in_zeros => evidence.rotation = true,
                None => evidence.compaction = true,
                Some(segment) if segment["sealed"].is_null() && records > 0 => unsealed_with_records += 1,
                Some(_) => {}
            }
        }
        evidence.rotation |= unsealed_with_records > 1;
        Ok(evidence)
    }
}
