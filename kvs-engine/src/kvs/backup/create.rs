//! `BackupWriter` copies or hard-links the files of an open store into a backup directory.
//!
//! The invariants of [`crate::backup`] apply. In addition, no mutex is held while files are read, linked or copied.

use super::Backup;
use crate::directory::{check_empty, lock_to_write};
use crate::error::{Error, Result};
use crate::kvs::backup_list::{Contents, FileEntry};
use crate::kvs::verify::Report;
use crate::kvs::verify::online::read_checked;
use crate::log::Log;
use crate::log::commit::Waiter;
use crate::log::format::manifest::{MANIFEST_NAME, Manifest, Sealed, SegmentEntry};
use crate::log::format::{BACKUP_NAME, name_of};
use crate::log::segments::snapshot::{Part, Snapshot};
use crate::storage::{Storage, StorageFile, read_all, write_all_at};

/// Copies the log and the files named in `also` into `target`. The caller holds the lock of the log's directory.
pub(crate) fn back_up<W: Waiter>(log: &Log<W>, target: &dyn Storage, also: &[&str], links: bool) -> Result<Backup> {
    let _lock = lock_to_write(target)?;
    check_empty(target)?;
    BackupWriter { log, target, links, files: Vec::new(), backup: Backup::default() }.run(also)
}

/// A backup in progress.
struct BackupWriter<'a, W> {
    log: &'a Log<W>,
    target: &'a dyn Storage,
    /// Whether to hard-link sealed segments instead of copying them.
    links: bool,
    files: Vec<FileEntry>,
    backup: Backup,
}

impl<W: Waiter> BackupWriter<'_, W> {
    /// Flushes the log, then writes the segments, the files in `also`, `BACKUP` and the manifest, in that order.
    fn run(mut self, also: &[&str]) -> Result<Backup> {
        let log = self.log;
        log.commit.flush()?;
        let Snapshot { manifest, parts, mut last_sequence } =
            Snapshot::of(&log.segments, log.commit.visible_sequence());
        // Do not link the segment with the newest record: either the source or a store opened from the backup may
        // append to it.
        let newest = parts.iter().rev().find(|part| part.end > part.segment.header_bytes && !is_compacted(part));
        let newest = newest.map(|part| part.segment.id);
        let mut segments = Vec::with_capacity(parts.len());
        for part in &parts {
            let may_link = self.links && part.sealed.is_some() && newest != Some(part.segment.id);
            let sealed = self.put_segment(part, may_link)?;
            if sealed.records > 0 {
                last_sequence = last_sequence.max(sealed.last);
                segments.push(SegmentEntry { id: part.segment.id, sealed: Some(sealed) });
            }
        }
        // Make the segments' names durable before creating any other file: a directory without segments would open as
        // an empty store.
        self.sync_names()?;
        for name in also {
            self.put_other(name)?;
        }
        let generation = manifest.generation + 1;
        let manifest =
            Manifest { generation, durable: last_sequence, sealed_through: last_sequence, segments, ..manifest };
        self.files.push(FileEntry::of(MANIFEST_NAME, &manifest.to_line()));
        let (files, bytes) = (self.files.len() as u64, self.files.iter().map(|entry| entry.bytes).sum());
        let listed = Contents::new(last_sequence, std::mem::take(&mut self.files)).write(self.target);
        listed.map_err(|error| self.failed(BACKUP_NAME, error))?;
        self.sync_names()?;
        let done = manifest.stage(self.target).and_then(|()| Manifest::commit(self.target));
        done.map_err(|error| self.failed(MANIFEST_NAME, error))?;
        Ok(Backup { last_sequence, files, bytes, ..self.backup })
    }

    fn failed(&self, name: &str, error: std::io::Error) -> Error {
        Error::io(format!("writing {} in the backup", self.target.path(name).display()), error)
    }

    fn sync_names(&self) -> Result<()> {
        self.target.sync_folder().map_err(|error| self.failed("the directory", error))
    }

    /// Verifies a segment and adds it to the backup, unless it has no records. Returns the segment's manifest entry.
    fn put_segment(&mut self, part: &Part, may_link: bool) -> Result<Sealed> {
        let name = name_of(part.segment.id);
        let mut report = Report::default();
        let (bytes, sealed) = read_checked(self.log, part, &mut report)?;
        report.check("")?;
        if sealed.records == 0 {
            return Ok(sealed);
        }
        // Mark the segment as shared before linking it, so that the log never reuses its file. If the link fails, for
        // example across file systems or after a compaction has unlinked the file, the segment is copied.
        if may_link {
            part.segment.share();
        }
        // A store that was opened read-only recovers its last segments in memory. Such a segment has no file to link.
        let has_name = may_link && part.segment.file.links().is_ok_and(|links| links > 0);
        if has_name && self.target.link_from(self.log.storage.as_ref(), &name).is_ok() {
            self.backup.linked_files += 1;
        } else {
            self.put(&name, &bytes, part.sealed.map(|_| part.segment.file.as_ref()))?;
        }
        self.backup.records += sealed.records;
        self.files.push(FileEntry::of(&name, &bytes));
        Ok(sealed)
    }

    /// Copies a file that does not belong to the engine, such as `identity.json`. Skips a missing file.
    fn put_other(&mut self, name: &str) -> Result<()> {
        let storage = &self.log.storage;
        let read = storage.open_to_read(name).and_then(|file| read_all(file.as_ref(), file.length()?));
        let bytes = match read {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            read => read.map_err(|error| Error::io(format!("reading {}", storage.path(name).display()), error))?,
        };
        self.files.push(FileEntry::of(name, &bytes));
        self.put(name, &bytes, None)
    }

    /// Writes a file of the backup and fsyncs it. `source` is an immutable file with the same content, if there is one.
    /// If the file system supports reflinks, the new file shares the blocks of `source`.
    fn put(&self, name: &str, bytes: &[u8], source: Option<&dyn StorageFile>) -> Result<()> {
        let written = self.target.create(name).and_then(|file| {
            let source = source.filter(|source| source.length().is_ok_and(|length| length == bytes.len() as u64));
            let reflink = source.zip(file.descriptor()).map(|(source, target)| source.reflink_to(target));
            if !matches!(reflink, Some(Ok(()))) {
                write_all_at(file.as_ref(), bytes, 0)?;
            }
            file.sync_data()
        });
        written.map_err(|error| self.failed(name, error))
    }
}

fn is_compacted(part: &Part) -> bool {
    part.sealed.is_some_and(|sealed| sealed.compacted_at.is_some())
}
