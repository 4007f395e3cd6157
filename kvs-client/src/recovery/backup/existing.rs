//! Verifies a backup that already exists, and removes old backups.
//!
//! Invariants: a backup is reported only if all its files match their checksums. A directory is removed only if it is a
//! backup and has the same parent directory as the new backup.

use std::io::{self, BufRead as _, BufReader};

use kvs_objects::Location;
use kvs_objects::shards::{LIST_NAME, PartList, parse_checksums};
use kvs_protocol::backup_record::{BackupReport, CHECKSUMS_SUFFIX, Checksums, MAX_CHECKSUMS_BYTES};
use ring::digest::{Context, SHA256, digest};
use serde::Serialize;

use super::{bucket, directory, job};
use crate::error::{Error, cannot_read, cannot_write};
use crate::transfer::files::is_plain_name;

/// The size of the read buffer for computing checksums, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The size of the first three fields of a backup's file list (the file `BACKUP`), in bytes.
const LIST_HEAD_BYTES: u64 = 34;

/// A complete backup, with details that only the operator needs.
#[derive(Debug, Serialize)]
pub(super) struct CompletedBackup {
    #[serde(flatten)]
    pub(super) report: BackupReport,
    /// The id of the store that was backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) store_id: Option<String>,
    /// The shards that have a part in the backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) shards: Vec<u32>,
    /// The number of keys in the store when the backup ended; `None` for a backup that existed before this run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) keys: Option<u64>,
    /// The time at which the backup was made, if it existed before this run.
    #[serde(skip_serializing_if = "Option::is_none")]
    made_at: Option<String>,
    /// The backups that `--remove` names but that were kept, for one of two reasons:
    /// * The backup may belong to another store.
    /// * This run made no new backup, and only reported the backup of an earlier KvsBackup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) kept: Vec<String>,
}

impl CompletedBackup {
    pub(super) fn new(report: BackupReport, location: &Location) -> Result<Self, Error> {
        let shards = parts_of(location)?.map(|list| list.shards()).unwrap_or_default();
        Ok(Self {
            store_id: job::origin(location)?.store_id,
            report,
            shards,
            keys: None,
            made_at: None,
            kept: Vec::new(),
        })
    }

    /// Verifies and reports a backup that exists already.
    pub(super) fn existing(location: &Location) -> Result<Self, Error> {
        let checksums = reading(&location.with_suffix(CHECKSUMS_SUFFIX), Location::info)?;
        let made_at = checksums.and_then(|file| job::time_text(file.modified));
        Ok(Self { made_at, ..Self::new(report(location)?, location)? })
    }
}

/// Whether the name of a backup is taken. The remains of an interrupted backup do not count.
pub(super) fn exists(location: &Location) -> Result<bool, Error> {
    match location {
        Location::Local(path) => Ok(path.exists()),
        Location::Remote(object) => reading(location, |_| bucket::exists(object)),
    }
}

/// Verifies an existing backup and returns its report. The last sequence number is read from the backup's file list.
pub(super) fn report(location: &Location) -> Result<BackupReport, Error> {
    let path = location.with_suffix(CHECKSUMS_SUFFIX);
    let text = reading(&path, |path| path.read(MAX_CHECKSUMS_BYTES))?;
    let parts = parts_of(location)?;
    let parse = if parts.is_some() { parse_checksums } else { Checksums::parse };
    let checksums = parse(&String::from_utf8_lossy(&text))
        .map_err(|line| Error::Data(format!("{path}: line {line} is not a checksum")))?;
    let (mut bytes, mut last_sequence) = (0, 0);
    for (name, wanted) in &checksums.0 {
        let file = location.join(name);
        let (checksum, length) = reading(&file, checksum_of)?;
        if checksum != *wanted {
            return Err(Error::Data(format!("{file} is damaged: it has SHA-256 {checksum}, expected {wanted}")));
        }
        bytes += length;
        if name == LIST_NAME {
            last_sequence = parts.as_ref().map_or_else(|| reading(&file, sequence_of), |list| Ok(list.last))?;
        }
    }
    Ok(BackupReport {
        folder: location.to_string(),
        files: checksums.0.len() as u64,
        bytes,
        last_sequence,
        sha256: hex::encode(digest(&SHA256, &text)),
    })
}

fn parts_of(location: &Location) -> Result<Option<PartList>, Error> {
    reading(&location.join(LIST_NAME), |_| PartList::of(location))
}

/// Refuses a name for `--remove` that is not that of another directory beside the backup `new`.
pub(super) fn check_name(new: &Location, name: &str) -> Result<(), Error> {
    if !is_plain_name(name) || new.name() == name {
        return Err(Error::Usage(format!("--remove {name}: expected the name of another directory beside the backup")));
    }
    Ok(())
}

/// Deletes the backup `name` and its checksum file from the parent directory of the backup `new`. A missing backup is
/// not an error.
pub(super) fn remove(new: &Location, name: &str) -> Result<(), Error> {
    check_name(new, name)?;
    refuse_other_files(new, name)?;
    let old = new.parent().join(name);
    match &old {
        Location::Local(path) => directory::remove(path),
        Location::Remote(object) => bucket::remove(object).map_err(|error| cannot_write(old.shown(), &error)),
    }
}

/// Fails if `name` exists beside the backup `new`, and is not a backup.
pub(super) fn refuse_other_files(new: &Location, name: &str) -> Result<(), Error> {
    let old = new.parent().join(name);
    if exists(&old)? && !is_backup(&old)? {
        return Err(Error::Data(format!("--remove {name}: {old} is not a backup, and was not changed")));
    }
    Ok(())
}

/// Whether a location is a directory with a file list or a checksum file.
fn is_backup(location: &Location) -> Result<bool, Error> {
    let is_file = |file: &Location| reading(file, Location::info).map(|info| info.is_some());
    Ok(!is_file(location)?
        && (is_file(&location.join(LIST_NAME))? || is_file(&location.with_suffix(CHECKSUMS_SUFFIX))?))
}

/// Whether the backup `name` exists beside the backup `new` and may belong to another store. A backup may belong to
/// another store if its store id differs from `store_id`, or if either id is missing.
pub(super) fn is_of_another_store(new: &Location, name: &str, store_id: Option<&str>) -> Result<bool, Error> {
    let old = new.parent().join(name);
    Ok(exists(&old)? && (store_id.is_none() || job::origin(&old)?.store_id.as_deref() != store_id))
}

/// Calls `read`, and adds the location to its error.
fn reading<T>(location: &Location, read: impl FnOnce(&Location) -> io::Result<T>) -> Result<T, Error> {
    read(location).map_err(|error| cannot_read(location.shown(), &error))
}

/// The SHA-256 and the size of a file.
fn checksum_of(file: &Location) -> io::Result<(String, u64)> {
    let file = file.open()?;
    let mut content = BufReader::with_capacity(CHUNK_BYTES, file.content);
    let mut context = Context::new(&SHA256);
    while !content.fill_buf()?.is_empty() {
        context.update(content.buffer());
        content.consume(content.buffer().len());
    }
    Ok((hex::encode(context.finish()), file.bytes))
}

/// Reads the sequence number from a backup's file list. The number is the third field of the first line, in hexadecimal
/// digits (see FORMAT.md).
fn sequence_of(list: &Location) -> io::Result<u64> {
    let head = String::from_utf8_lossy(&list.read(LIST_HEAD_BYTES)?).into_owned();
    let sequence = head.split(' ').nth(2).and_then(|digits| u64::from_str_radix(digits, 16).ok());
    sequence.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "its first line is invalid"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_with_a_checksum_beside_it_is_not_removed() {
        let here = tempfile::tempdir().unwrap();
        let files = ["x.tar", "x.tar.sha256"].map(|name| here.path().join(name));
        files.iter().for_each(|file| fs::write(file, "a user's").unwrap());
        remove(&Location::Local(here.path().join("new")), "x.tar").unwrap_err();
        assert!(files.iter().all(|file| file.exists()));
    }
}
