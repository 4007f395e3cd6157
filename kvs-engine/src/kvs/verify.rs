//! Verifies a store by reading and checking every byte of its files. It never changes a file.
//!
//! Invariants:
//! * if corruption prevents a store from opening, [`verify`] reports damage;
//! * it also reports damage that recovery does not detect, in records that a checkpoint covers or in an unused
//!   checkpoint;
//! * it continues after the first damage, so that one report shows all damage;
//! * if all records are intact, it also checks the trees of all collections and paged strings.
//!
//! The report also has notes for torn tails and orphaned files. These are not damage, and recovery removes them.

pub(super) mod collections;
mod finding;
pub(crate) mod online;
mod owners;
mod segments;

use std::io;
use std::path::Path;

pub use finding::{Finding, FindingKind, MAX_FINDINGS, Report};

use crate::error::{Error, Result};
use crate::kvs::backup_list::Contents;
use crate::kvs::checkpoint::{self, CHECKPOINT_NAME, NEW_CHECKPOINT_NAME, Unusable};
use crate::kvs::directory::{lock_store, no_store};
use crate::log::ballast;
use crate::log::format::manifest::{Holds, MANIFEST_NAME, Manifest, NEW_MANIFEST_NAME, needs_manifest};
use crate::log::format::{BACKUP_NAME, COLLECTIONS_VERSION, id_of};
use crate::log::recovery::orphans::{self, Orphan};
use crate::storage::directory::{existing, sorted_names};
use crate::storage::{Storage, read_exact_at};

/// A ballast file is read in chunks of this many bytes, which limits the memory that the check needs.
const CHUNK_BYTES: usize = 1024 * 1024;
/// Files that the verification expects but does not read: the lock file, and three files that the server writes.
const KNOWN_NAMES: [&str; 5] = ["LOCK", "identity.json", "restored.json", "last-failure.json", "notifications.json"];

/// Verifies the store in a directory that no process has opened. The directory is locked meanwhile, and no file is
/// created or changed.
///
/// # Errors
/// [`Error::Locked`], [`Error::WrongFolder`] if the directory has no store of this engine and version, and I/O errors.
/// Damage is returned in the report, not as an error.
pub fn verify(dir: impl AsRef<Path>) -> Result<Report> {
    verify_storage(&existing(dir.as_ref())?)
}

/// As [`verify`], for any [`Storage`].
///
/// # Errors
/// As [`verify`].
pub fn verify_storage(storage: &dyn Storage) -> Result<Report> {
    lock_and_check(storage, Holds::Records)
}

/// As [`verify`], for the directory of a [`FramedLog`](crate::log::FramedLog).
///
/// # Errors
/// As [`verify`].
pub fn verify_log(dir: &Path) -> Result<Report> {
    lock_and_check(&existing(dir)?, Holds::Entries)
}

fn lock_and_check(storage: &dyn Storage, holds: Holds) -> Result<Report> {
    let _lock = lock_store(storage)?;
    let names = sorted_names(storage)?;
    let (mut report, manifest) = check_directory(storage, &names, holds)?;
    if manifest.is_some_and(|manifest| manifest.version >= COLLECTIONS_VERSION) {
        if report.is_sound() {
            collections::check_closed(storage, &names, &mut report)?;
        } else {
            owners::name_in(storage, &names, &mut report);
        }
    }
    Ok(report)
}

/// As [`verify_storage`], without the collections, for a caller that has locked the directory. Also returns the
/// manifest if it exists, is intact, and belongs to these files.
pub(crate) fn check_directory(
    storage: &dyn Storage,
    names: &[String],
    holds: Holds,
) -> Result<(Report, Option<Manifest>)> {
    let mut report = Report::default();
    let mut manifest = read_manifest(storage, names, holds, &mut report)?;
    if let Some(found) = &mut manifest {
        let durable = found.durable;
        // As in recovery, every record that the checkpoint covers was durable.
        found.durable = durable.max(checkpoint::read(storage, found).map_or(0, |start| start.known.sequence));
        segments::check_segments(storage, found, &mut report)?;
        if let Some(reason) = unlisted_data(storage, names, found, report.last_sequence.max(durable))? {
            // The manifest does not match this directory, so discard the findings that were based on it.
            (manifest, report) = (None, Report::default());
            report.add(Finding::of(FindingKind::DamagedManifest, storage.path(MANIFEST_NAME), reason));
        }
    }
    if manifest.is_none() {
        segments::check_without_manifest(storage, names, holds, &mut report)?;
    }
    check_other_files(storage, names, manifest.as_ref(), &mut report)?;
    check_backup(storage, &mut report)?;
    Ok((report, manifest))
}

/// Compares a backup's files with their entries in `BACKUP`. Skips files whose damage was already reported.
fn check_backup(storage: &dyn Storage, report: &mut Report) -> Result<()> {
    let Some((contents, bytes)) = report.catch(FindingKind::DamagedBackup, Contents::read(storage))?.flatten() else {
        return Ok(());
    };
    report.count_file(bytes);
    for entry in &contents.files {
        let path = storage.path(&entry.name);
        if !report.findings.iter().any(|found| found.kind.is_damage() && found.file == path) {
            report.catch(FindingKind::DamagedBackup, entry.read(storage, |_, _| Ok(())))?;
        }
    }
    Ok(())
}

/// Reads the manifest; `None` if it is missing or damaged.
pub(crate) fn read_manifest(
    storage: &dyn Storage,
    names: &[String],
    holds: Holds,
    report: &mut Report,
) -> Result<Option<Manifest>> {
    let Some(manifest) = report.catch(FindingKind::DamagedManifest, Manifest::read(storage))? else { return Ok(None) };
    if let Some(manifest) = &manifest {
        manifest.check_holds(holds, storage)?;
        let length = storage.open_to_read(MANIFEST_NAME).and_then(|file| file.length());
        report.count_file(length.map_err(|error| Error::io("reading the manifest", error))?);
    } else if names.iter().any(|name| needs_manifest(name)) {
        let reason = "the manifest is missing, but there are files of a store";
        report.add(Finding::of(FindingKind::MissingManifest, storage.path(MANIFEST_NAME), reason));
    } else {
        return Err(no_store(storage));
    }
    Ok(manifest)
}

/// Checks, as recovery does, whether an unlisted segment proves that the manifest is outdated or from another store. If
/// so, returns the reason. `last` is the last sequence in the listed segments.
fn unlisted_data(storage: &dyn Storage, names: &[String], manifest: &Manifest, last: u64) -> Result<Option<String>> {
    for id in names.iter().filter_map(|name| id_of(name)).filter(|id| !manifest.lists(*id)) {
        if let Orphan::Data(reason) = orphans::classify(storage, manifest, id, last)? {
            return Ok(Some(reason));
        }
    }
    Ok(None)
}

/// Checks every file other than the segments in the manifest, and reports the files that recovery would delete.
fn check_other_files(
    storage: &dyn Storage,
    names: &[String],
    manifest: Option<&Manifest>,
    report: &mut Report,
) -> Result<()> {
    for name in names {
        let found = |kind, reason: &str| Finding::of(kind, storage.path(name), reason);
        match id_of(name) {
            Some(id) => {
                let Some(manifest) = manifest.filter(|manifest| !manifest.lists(id)) else { continue };
                let reason = "a crash left this file, which the manifest does not list";
                report.add(match orphans::classify(storage, manifest, id, u64::MAX)? {
                    Orphan::Foreign => found(FindingKind::UnknownFile, "this file does not belong to the log"),
                    Orphan::Deletable | Orphan::Data(_) => found(FindingKind::LeftOver, reason),
                });
            }
            None if name == CHECKPOINT_NAME => {
                let Some(manifest) = manifest else { continue };
                let failed = |error| Error::io(format!("reading {}", storage.path(name).display()), error);
                check_checkpoint(storage, manifest, report).map_err(failed)?;
            }
            None if name == NEW_CHECKPOINT_NAME => {
                report.add(found(FindingKind::LeftOver, "an incomplete checkpoint, left by a crash"));
            }
            None if name == NEW_MANIFEST_NAME => {
                report.add(found(FindingKind::LeftOver, "an incomplete manifest, left by a crash"));
            }
            None if ballast::has_name(name) => match first_not_zero(storage, name, report) {
                Ok(None) => {}
                Ok(Some(offset)) => {
                    let found = found(FindingKind::NotZero, "a byte of the ballast file is not zero");
                    report.add(Finding { offset, ..found });
                }
                Err(error) => {
                    report.add(found(FindingKind::NotZero, &format!("the ballast file can't be read: {error}")));
                }
            },
            None if name == MANIFEST_NAME || name == BACKUP_NAME || KNOWN_NAMES.contains(&name.as_str()) => {}
            None => report.add(found(FindingKind::UnknownFile, "not a file of this engine")),
        }
    }
    Ok(())
}

/// Reads the whole checkpoint. An outdated checkpoint is not reported as damaged.
fn check_checkpoint(storage: &dyn Storage, manifest: &Manifest, report: &mut Report) -> io::Result<()> {
    let found = |kind, reason| Finding::of(kind, storage.path(CHECKPOINT_NAME), reason);
    match checkpoint::read(storage, manifest) {
        // At the end of the checkpoint, a torn delta and a damaged delta are indistinguishable.
        Ok(start) if start.torn_bytes > 0 => {
            report.add(found(FindingKind::TornTail, "the last delta of the checkpoint is incomplete"))
        }
        Ok(_) => {}
        Err(Unusable::Missing) => return Ok(()),
        Err(Unusable::OtherLog) => report.add(found(FindingKind::DamagedCheckpoint, "it belongs to another log")),
        Err(Unusable::Damaged(reason)) => report.add(found(FindingKind::DamagedCheckpoint, reason)),
        Err(Unusable::Io(error)) => return Err(error),
    }
    report.count_file(storage.open_to_read(CHECKPOINT_NAME)?.length()?);
    Ok(())
}

/// The offset of the first non-zero byte in a file.
fn first_not_zero(storage: &dyn Storage, name: &str, report: &mut Report) -> io::Result<Option<u64>> {
    let file = storage.open_to_read(name)?;
    let length = file.length()?;
    report.count_file(length);
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut offset = 0;
    while offset < length {
        let count = usize::try_from(length - offset).unwrap_or(usize::MAX).min(CHUNK_BYTES);
        read_exact_at(file.as_ref(), &mut chunk[..count], offset)?;
        if let Some(position) = chunk[..count].iter().position(|byte| *byte != 0) {
            return Ok(Some(offset + position as u64));
        }
        offset += count as u64;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::log::format::frame;
    use crate::log::format::manifest::Sealed;

    fn found(kind: FindingKind) -> Finding {
        let (file, reason) = (PathBuf::new(), String::new());
        Finding { kind, file, offset: 0, bytes: 0, sequence: 0, reason }
    }

    #[test]
    fn damage_is_counted_when_the_findings_list_is_full() {
        let mut report = Report::default();
        (0..=MAX_FINDINGS).for_each(|_| report.add(found(FindingKind::LeftOver)));
        assert!(report.is_sound());
        report.add(found(FindingKind::DamagedRecord));
        assert!(!report.is_sound());
    }

    /// The damaged record also makes the segment's totals differ from the manifest. That difference must not count as a
    /// second finding.
    #[test]
    fn damaged_record_beyond_the_findings_limit_is_counted_once() {
        let mut bytes = Vec::new();
        (1..=2).for_each(|sequence| frame::append_line(&mut bytes, sequence, 0, br#"["k","v"]"#));
        bytes[0] ^= 1;
        let sealed = Sealed { bytes: bytes.len() as u64, records: 2, first: 1, last: 2, compacted_at: None };
        let mut report = Report::default();
        (0..MAX_FINDINGS).for_each(|_| report.add(found(FindingKind::LeftOver)));
        segments::check_sealed(Path::new("00000001.log"), &bytes, 0, sealed, Holds::Records, &mut report);
        assert_eq!((report.findings.len(), report.further_damage), (MAX_FINDINGS, 1));
    }
}
