//! Reads the manifest when a log is opened, or creates the manifest for a new log. Also deletes the files that an open
//! log does not need: segment files that `orphans.rs` classifies as deletable, `MANIFEST.new`, `BACKUP` and
//! `RESERVE.removals`.
//!
//! Invariants: a new log is never created in a directory that may have lost its manifest; a file is never deleted while
//! a crash could restore a manifest that lists it.

use super::orphans::{self, Orphan};
use crate::error::{Error, Result};
use crate::log::ballast;
use crate::log::format::manifest::{Holds, MANIFEST_NAME, Manifest, NEW_MANIFEST_NAME, needs_manifest};
use crate::log::format::{BACKUP_NAME, FORMAT_VERSION, MAX_NUMBER, id_of};
use crate::storage::Storage;
use crate::system::random::random_id;

/// Reads the manifest and checks that its payload kind is `holds`. In a new directory, creates a log without segments.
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
    let log = format!("{:016x}{:016x}", random_id(), random_id());
    let manifest = Manifest { version: FORMAT_VERSION, log, holds, generation: 1, ..Manifest::default() };
    manifest.write(storage)?;
    Ok(manifest)
}

/// Deletes the orphaned and obsolete files of this log. If an unlisted segment file proves that the manifest is
/// outdated or from another store, fails and deletes nothing. Returns a number above all existing segment numbers of
/// this log. `last` is the last sequence in the listed segments.
pub(super) fn remove_orphans(storage: &dyn Storage, manifest: &Manifest, last: u64) -> Result<u64> {
    let failed = |error| Error::io("deleting orphaned files", error);
    let mut highest = manifest.segments.iter().map(|entry| entry.id).max().unwrap_or(0);
    let mut deletable = Vec::new();
    for name in storage.list().map_err(failed)? {
        match id_of(&name).filter(|id| !manifest.lists(*id)) {
            Some(id) => match orphans::classify(storage, manifest, id, last)? {
                Orphan::Deletable => {
                    // Ignore very high numbers, which can only come from a file that a user named. If new segments were
                    // numbered from there, they would soon reach `MAX_NUMBER`.
                    highest = if id <= MAX_NUMBER / 2 { highest.max(id) } else { highest };
                    deletable.push(name);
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
            None if [NEW_MANIFEST_NAME, BACKUP_NAME, ballast::OLD_NAME].contains(&name.as_str()) => {
                deletable.push(name)
            }
            None => {}
        }
    }
    if !deletable.is_empty() {
        // Fsync the directory first. Otherwise, a crash could restore the previous manifest, which may list these
        // files.
        storage.sync_folder().map_err(failed)?;
    }
    deletable.iter().try_for_each(|name| storage.remove(name)).map_err(failed)?;
    Ok(highest + 1)
}
