//! Verifies a backup that already exists on disk, and removes old backups.
//!
//! Invariants: a backup is reported only if all its files match their checksums. A directory is removed only if it is a
//! backup and has the same parent directory as the new backup.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Seek as _};
use std::path::Path;

use kvs_protocol::backup_record::{BackupReport, CHECKSUMS_SUFFIX, Checksums, MAX_CHECKSUMS_BYTES, to_hex};
use ring::digest::{Context, SHA256, digest};
use serde::Serialize;

use super::job::{self, LIST_NAME};
use crate::error::{Error, cannot_read, cannot_write};
use crate::files::{self, fsync, ignore_missing, is_plain_name, parent_of, read_at_most, with_suffix};

/// The size of the read buffer for computing checksums, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The size of the first three fields of a backup's file list (the file `BACKUP`), in bytes.
const LIST_HEAD_BYTES: u64 = 34;
/// The suffix of a backup that is being removed.
const REMOVING_SUFFIX: &str = ".removing";

/// A complete backup, with details that only the operator needs.
#[derive(Debug, Serialize)]
pub(super) struct CompletedBackup {
    #[serde(flatten)]
    pub(super) report: BackupReport,
    /// The id of the store that was backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) store_id: Option<String>,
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
    pub(super) fn new(report: BackupReport, directory: &Path) -> Self {
        Self { store_id: job::store_id(directory), report, made_at: None, kept: Vec::new() }
    }

    /// Verifies and reports a backup that exists already.
    pub(super) fn existing(directory: &Path) -> Result<Self, Error> {
        let made_at = job::made_at(directory).map(|time| time.strftime("%FT%TZ").to_string());
        Ok(Self { made_at, ..Self::new(report(directory)?, directory) })
    }
}

/// Verifies an existing backup and returns its report. The last sequence number is read from the backup's file list.
pub(super) fn report(directory: &Path) -> Result<BackupReport, Error> {
    let path = with_suffix(directory, CHECKSUMS_SUFFIX);
    let text = read_at_most(&path, MAX_CHECKSUMS_BYTES).map_err(|error| cannot_read(&path, &error))?;
    let checksums = Checksums::parse(&String::from_utf8_lossy(&text))
        .map_err(|line| Error::Data(format!("{}: line {line} is not a checksum", path.display())))?;
    let (mut bytes, mut last_sequence) = (0, 0);
    for (name, wanted) in &checksums.0 {
        let file = directory.join(name);
        let (checksum, length) = checksum_of(&file).map_err(|error| cannot_read(&file, &error))?;
        if checksum != *wanted {
            let file = file.display();
            return Err(Error::Data(format!("{file} is damaged: it has SHA-256 {checksum}, expected {wanted}")));
        }
        bytes += length;
        if name == LIST_NAME {
            last_sequence = sequence_of(&file).map_err(|error| cannot_read(&file, &error))?;
        }
    }
    Ok(BackupReport {
        folder: directory.display().to_string(),
        files: checksums.0.len() as u64,
        bytes,
        last_sequence,
        sha256: to_hex(digest(&SHA256, &text).as_ref()),
    })
}

/// Deletes the backup `name` and its checksum file from the parent directory of the backup `new`. The backup is first
/// renamed to NAME.removing, so that a crash can't leave an incomplete backup under its name. A missing backup is not
/// an error.
pub(super) fn remove(new: &Path, name: &str) -> Result<(), Error> {
    if !is_plain_name(name) || new.file_name() == Some(name.as_ref()) {
        return Err(Error::Usage(format!("--remove {name}: expected the name of another directory beside the backup")));
    }
    let old = parent_of(new).join(name);
    let (checksums, removing) = (with_suffix(&old, CHECKSUMS_SUFFIX), with_suffix(&old, REMOVING_SUFFIX));
    if old.exists() {
        // A directory counts as a backup only if it has a file list or a checksum file.
        if !old.is_dir() || !old.join(LIST_NAME).is_file() && !checksums.is_file() {
            let old = old.display();
            return Err(Error::Data(format!("--remove {name}: {old} is not a backup, and was not changed")));
        }
        fs::rename(&old, &removing).map_err(|error| cannot_write(&old, &error))?;
        fsync(parent_of(new)).map_err(|error| cannot_write(&old, &error))?;
    }
    files::remove(&checksums).map_err(|error| cannot_write(&checksums, &error))?;
    ignore_missing(fs::remove_dir_all(&removing)).map_err(|error| cannot_write(&removing, &error))?;
    fsync(parent_of(new)).map_err(|error| cannot_write(&old, &error))
}

/// Whether the backup `name` exists beside the backup `new` and may belong to another store. A backup may belong to
/// another store if its store id differs from `store_id`, or if either id is missing.
pub(super) fn is_of_another_store(new: &Path, name: &str, store_id: Option<&str>) -> bool {
    let old = parent_of(new).join(name);
    let is_same = store_id.is_some() && job::store_id(&old).as_deref() == store_id;
    old.exists() && !is_same
}

/// The SHA-256 and the size of a file.
fn checksum_of(path: &Path) -> io::Result<(String, u64)> {
    let mut file = BufReader::with_capacity(CHUNK_BYTES, File::open(path)?);
    let mut context = Context::new(&SHA256);
    while !file.fill_buf()?.is_empty() {
        context.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Ok((to_hex(context.finish().as_ref()), file.stream_position()?))
}

/// Reads the sequence number from a backup's file list. The number is the third field of the first line, in hexadecimal
/// digits (see FORMAT.md).
fn sequence_of(list: &Path) -> io::Result<u64> {
    let head = String::from_utf8_lossy(&read_at_most(list, LIST_HEAD_BYTES)?).into_owned();
    let sequence = head.split(' ').nth(2).and_then(|digits| u64::from_str_radix(digits, 16).ok());
    sequence.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "its first line is invalid"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_a_checksum_beside_it_is_not_removed() {
        let here = tempfile::tempdir().unwrap();
        let files = ["x.tar", "x.tar.sha256"].map(|name| here.path().join(name));
        files.iter().for_each(|file| fs::write(file, "a user's").unwrap());
        remove(&here.path().join("new"), "x.tar").unwrap_err();
        assert!(files.iter().all(|file| file.exists()));
    }
}
