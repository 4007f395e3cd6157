//! Writes and deletes backups in a bucket. Objects can't be renamed, so a backup is written under its final name NAME,
//! and its checksum file NAME.sha256 completes it. While a backup is written or deleted, the empty object NAME.partial
//! exists. It distinguishes the remains of an interrupted run from a user's objects.
//!
//! Invariant: NAME.sha256 exists only while NAME has exactly the files that it lists.
//!
//! | killed after                      | leaves                                                                |
//! |-----------------------------------|-----------------------------------------------------------------------|
//! | NAME.partial or a file is written | remains, which the next backup of NAME replaces, or `--remove` deletes |
//! | NAME.sha256 is written            | the backup; NAME.partial is ignored                                   |
//! | `--remove` deletes NAME.sha256    | remains, which the next run with `--remove NAME` deletes              |

use std::collections::BTreeMap;
use std::io;

use kvs_objects::shards::with_files_of_parts;
use kvs_objects::{Entry, Location, Object, Upload};
use kvs_protocol::backup_record::CHECKSUMS_SUFFIX;

use super::sink::Sink;
use crate::error::{Error, cannot_write};

/// The suffix of the object that marks a backup as incomplete.
const PARTIAL_SUFFIX: &str = ".partial";

/// The objects that belong to the name of a backup.
struct Found {
    inside: Vec<Entry>,
    /// Whether an object has the name itself.
    is_file: bool,
    has_checksums: bool,
    is_marked_partial: bool,
}

impl Found {
    fn at(backup: &Object) -> io::Result<Self> {
        let (parent, name) = backup.key.rsplit_once('/').unwrap_or(("", &backup.key));
        let beside = backup.bucket.list(parent)?;
        let has =
            |suffix| beside.iter().any(|entry| entry.file.is_some() && entry.name.strip_prefix(name) == Some(suffix));
        Ok(Self {
            inside: entries_of(backup)?,
            is_file: has(""),
            has_checksums: has(CHECKSUMS_SUFFIX),
            is_marked_partial: has(PARTIAL_SUFFIX),
        })
    }
}

/// The entries of a backup and of its parts.
fn entries_of(backup: &Object) -> io::Result<Vec<Entry>> {
    with_files_of_parts(&Location::Remote(backup.clone()), backup.bucket.list(&backup.key)?)
}

/// Whether the name is taken by anything other than the remains of an interrupted run.
pub(super) fn exists(backup: &Object) -> io::Result<bool> {
    let Found { inside, is_file, has_checksums, is_marked_partial } = Found::at(backup)?;
    let are_remains = is_marked_partial && !has_checksums && inside.iter().all(|entry| entry.file.is_some());
    Ok(is_file || !inside.is_empty() && !are_remains)
}

/// Deletes a backup or its remains.
pub(super) fn remove(backup: &Object) -> io::Result<()> {
    let Found { inside, has_checksums, .. } = Found::at(backup)?;
    if has_checksums || !inside.is_empty() {
        mark_partial(backup, has_checksums)?;
        backup.bucket.delete(&inside.iter().map(|entry| backup.key_of(&entry.name)).collect::<Vec<_>>())?;
    }
    delete_beside(backup, PARTIAL_SUFFIX)
}

fn mark_partial(backup: &Object, has_checksums: bool) -> io::Result<()> {
    backup.bucket.put(&format!("{}{PARTIAL_SUFFIX}", backup.key), Vec::new())?;
    if has_checksums { delete_beside(backup, CHECKSUMS_SUFFIX) } else { Ok(()) }
}

fn delete_beside(backup: &Object, suffix: &str) -> io::Result<()> {
    backup.bucket.delete(&[format!("{}{suffix}", backup.key)])
}

/// A backup in progress in a bucket.
pub(super) struct PartialObjects {
    backup: Object,
    upload: Box<dyn Upload>,
    /// The name and the size of each file, in the order of arrival.
    files: Vec<(String, u64)>,
    /// Whether the checksum file was sent. The service may have stored it even if the request failed.
    may_be_complete: bool,
}

impl PartialObjects {
    /// Marks the backup as incomplete. This also tests the permission to write before the server starts its work.
    pub(super) fn begin(backup: &Object) -> Result<Self, Error> {
        let marked = Found::at(backup).and_then(|found| mark_partial(backup, found.has_checksums));
        marked.map_err(|error| cannot_write(backup.to_string(), &error))?;
        Ok(Self { backup: backup.clone(), upload: backup.bucket.upload(), files: Vec::new(), may_be_complete: false })
    }

    fn failed(&self, error: &io::Error) -> Error {
        cannot_write(self.backup.to_string(), error)
    }

    /// Deletes the files of an interrupted run that this run has not overwritten. Returns whether the remaining files
    /// are those of this run.
    fn remove_stale_files(&self) -> io::Result<bool> {
        let stored = entries_of(&self.backup)?.into_iter();
        let mut stored: BTreeMap<String, u64> =
            stored.filter_map(|entry| Some((entry.name, entry.file?.bytes))).collect();
        if !self.files.iter().all(|(name, bytes)| stored.remove(name) == Some(*bytes)) {
            return Ok(false);
        }
        self.backup.bucket.delete(&stored.keys().map(|name| self.backup.key_of(name)).collect::<Vec<_>>())?;
        Ok(true)
    }
}

impl Sink for PartialObjects {
    fn file(&mut self, name: &str) -> Result<(), Error> {
        self.files.push((name.to_owned(), 0));
        self.upload.begin(&self.backup.key_of(name)).map_err(|error| self.failed(&error))
    }

    fn data(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if let Some((_, size)) = self.files.last_mut() {
            *size += bytes.len() as u64;
        }
        self.upload.write(bytes).map_err(|error| self.failed(&error))
    }

    fn commit(&mut self, checksums: &str) -> Result<(), Error> {
        let stored = self.upload.finish().and_then(|()| self.remove_stale_files());
        if !stored.map_err(|error| self.failed(&error))? {
            return Err(Error::Data(format!(
                "another program changed {} during the backup; make the backup again, with a name of its own",
                self.backup
            )));
        }
        self.may_be_complete = true;
        let key = format!("{}{CHECKSUMS_SUFFIX}", self.backup.key);
        self.backup.bucket.put(&key, checksums.into()).map_err(|error| self.failed(&error))?;
        // The backup is complete, even if its key lacks the permission to delete.
        let _ = delete_beside(&self.backup, PARTIAL_SUFFIX);
        Ok(())
    }

    fn discard(&mut self) {
        let Object { bucket, key, .. } = &self.backup;
        if !self.may_be_complete && self.upload.abort().is_ok() && bucket.list(key).is_ok_and(|left| left.is_empty()) {
            let _ = delete_beside(&self.backup, PARTIAL_SUFFIX);
        }
    }
}
