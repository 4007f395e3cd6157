//! Reads the manifest of a log that is opened, or creates one for a new log. Deletes orphaned files.
//!
//! Invariants: a new log is never created in a directory that may have lost its manifest; a file is never deleted while
//! a crash could restore a manifest that lists it.

use std::hash::{BuildHasher, RandomState};

use super::orphans::{self, Orphan};
use crate::error::{Error, Result};
use crate::log::format::manifest::{Holds, MANIFEST_NAME, Manifest, NEW_MANIFEST_NAME, needs_manifest};
use crate::log::format::{BACKUP_NAME, FORMAT_VERSION, MAX_NUMBER, id_of};
use crate::log::segments::ballast;
use crate::storage::Storage;

/// A directory's manifest as it was read from disk. The checkpoint is validated against it before the log is opened.
pub(crate) struct StoredManifest {
    pub(super) manifest: Manifest,
}

impl StoredManifest {
    /// Reads the manifest of a store's directory; creates a new log without segments if the directory is empty.
    ///
    /// # Errors
    /// [`Error::Corruption`], [`Error::WrongFolder`], and I/O errors.
    pub(crate) fn read(storage: &dyn Storage) -> Result<Self> {
        read_or_create(storage, Holds::Records).map(Self::of)
    }

    /// Wraps a manifest that was read before.
    pub(crate) fn of(manifest: Manifest) -> Self {
        Self { manifest }
    }

    /// The log ID: 32 hexadecimal digits, unique to this log.
    pub(crate) fn log(&self) -> &str {
        &self.manifest.log
    }

    /// A lower bound for the number of records after a sequence.
    pub(crate) fn records_after(&self, sequence: u64) -> u64 {
        self.manifest.durable.max(self.manifest.sealed_through).saturating_sub(sequence)
    }

    /// Lists these segments as unsealed.
    #[cfg(test)]
    pub(crate) fn manifest_for_tests(&mut self, ids: &[u64]) {
        use crate::log::format::manifest::SegmentEntry;
        self.manifest.segments = ids.iter().map(|id| SegmentEntry { id: *id, sealed: None }).collect();
    }

    /// Whether a segment is part of the log.
    pub(crate) fn lists(&self, id: u64) -> bool {
        self.manifest.lists(id)
    }

    /// Whether all records of a listed segment come after a sequence.
    pub(crate) fn begins_after(&self, id: u64, sequence: u64) -> bool {
        let before = self.manifest.sealed(id).map_or(self.manifest.sealed_through, |sealed| sealed.first - 1);
        before >= sequence
    }

    /// Whether the segment with this number can still be the one that the checkpoint refers to. `sealed_bytes` is its
    /// length according to the checkpoint.
    ///
    /// A segment number can be reused after newer checkpoints have dropped it. If the new segment received appends, the
    /// reuse is harmless: its records are newer than the checkpoint, so recovery reads them anyway. If the new segment
    /// is the output of a compaction, its length differs from `sealed_bytes`, which reveals the reuse.
    pub(crate) fn matches_checkpoint(&self, id: u64, sealed_bytes: Option<u64>) -> bool {
        self.manifest
            .sealed(id)
            .is_none_or(|sealed| sealed.compacted_at.is_none() || sealed_bytes == Some(sealed.bytes))
    }
}

/// Reads the manifest of a log with this kind of payloads; creates a log without segments if the directory is new.
pub(crate) fn read_or_create(storage: &dyn Storage, holds: Holds) -> Result<Manifest> {
    if let Some(manifest) = Manifest::read(storage)? {
        manifest.check_holds(holds, storage)?;
        return Ok(manifest);
    }
    let names = storage.list().map_err(|error| Error::io("listing the directory", error))?;
    if let Some(name) = names.iter().find(|name| needs_manifest(name)) {
        let reason =
            format!("the manifest is missing, but {name} exists; if that file is not from this store, move it away");
        return Err(Error::corrupt(storage.path(MANIFEST_NAME), reason));
    }
    if ["conf", "db"].iter().all(|name| names.iter().any(|found| found == name)) {
        let reason = "holds data of the sled engine; open it with --engine sled, or choose another --data-dir";
        return Err(Error::WrongFolder { folder: storage.path(""), reason: reason.to_owned() });
    }
    // The hasher's keys come from the random source of the operating system.
    let log = format!("{:016x}{:016x}", RandomState::new().hash_one(1), RandomState::new().hash_one(2));
    let manifest = Manifest { version: FORMAT_VERSION, log, holds, generation: 1, ..Manifest::default() };
    manifest.write(storage)?;
    Ok(manifest)
}

/// Deletes files that the manifest does not list. Fails without deleting if such a file proves that the manifest is
/// outdated or from another store. Returns a number above those of all existing segments of this log. `last` is the
/// last sequence in the listed segments.
pub(super) fn remove_orphans(storage: &dyn Storage, manifest: &Manifest, last: u64) -> Result<u64> {
    let failed = |error| Error::io("deleting files that a crash left over", error);
    let mut highest = manifest.segments.iter().map(|entry| entry.id).max().unwrap_or(0);
    let mut garbage = Vec::new();
    for name in storage.list().map_err(failed)? {
        match id_of(&name).filter(|id| !manifest.lists(*id)) {
            Some(id) => match orphans::classify(storage, manifest, id, last)? {
                Orphan::Deletable => {
                    // Ignore very high numbers, which only a user can have given to a file. Numbering new segments from
                    // there would soon reach the limit.
                    highest = if id <= MAX_NUMBER / 2 { highest.max(id) } else { highest };
                    garbage.push(name);
                }
                Orphan::Foreign => tracing::warn!(
                    segment = id,
                    "ignoring a file that has the name of a segment but does not belong to this log"
                ),
                Orphan::Data(reason) => {
                    let file = storage.path(MANIFEST_NAME);
                    return Err(Error::Corruption { file, offset: 0, sequence: last + 1, reason });
                }
            },
            // Once a backup is opened as a store, its `BACKUP` file is obsolete.
            None if [NEW_MANIFEST_NAME, BACKUP_NAME, ballast::OLD_NAME].contains(&name.as_str()) => garbage.push(name),
            None => {}
        }
    }
    if !garbage.is_empty() {
        // The name of the current manifest may not be durable yet, and the previous manifest lists these files.
        storage.sync_folder().map_err(failed)?;
    }
    garbage.iter().try_for_each(|name| storage.remove(name)).map_err(failed)?;
    Ok(highest + 1)
}
