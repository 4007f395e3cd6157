//! `BackupWriter` copies or hard-links the files of an open store into a backup directory.
//!
//! The invariants of [`crate::backup`] apply. In addition, no mutex is held while files are read, linked or copied.

use std::collections::BTreeMap;

use super::Backup;
use crate::error::{Error, Result};
use crate::kvs::backup_list::{Contents, FileEntry};
use crate::kvs::verify::Report;
use crate::kvs::verify::online::read_checked;
use crate::log::Log;
use crate::log::commit::Waiter;
use crate::log::format::manifest::{MANIFEST_NAME, Manifest, Sealed, SegmentEntry};
use crate::log::format::{BACKUP_NAME, name_of};
use crate::log::segments::holds::Hold;
use crate::log::segments::snapshot::{Part, Snapshot};
use crate::storage::directory::{check_empty, lock_to_write};
use crate::storage::{Storage, StorageFile, read_all, write_all_at};
use crate::system::progress::Progress;

/// How the segments reach the target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transfer {
    Copy,
    /// Sealed segments become hard links where that is possible.
    Link,
}

/// Copies the log and the files named in `also` into `target`. The caller holds the lock of the log's directory.
pub(crate) fn back_up<W: Waiter>(
    log: &Log<W>,
    target: &dyn Storage,
    also: &[&str],
    transfer: Transfer,
) -> Result<Backup> {
    let _lock = lock_to_write(target)?;
    check_empty(target)?;
    BackupWriter { log, target, transfer, files: Vec::new(), backup: Backup::default() }.run(also)
}

/// A backup in progress.
struct BackupWriter<'a, W> {
    log: &'a Log<W>,
    target: &'a dyn Storage,
    transfer: Transfer,
    files: Vec<FileEntry>,
    backup: Backup,
}

impl<W: Waiter> BackupWriter<'_, W> {
    /// Flushes the log, then writes the segments, the files in `also`, `BACKUP` and the manifest, in that order.
    fn run(mut self, also: &[&str]) -> Result<Backup> {
        let log = self.log;
        log.commit.flush()?;
        let Snapshot { manifest, parts, last_sequence } = Snapshot::of(&log.segments, log.commit.visible_sequence());
        let manifest = manifest_of_copy(manifest, self.put_segments(parts)?, last_sequence);
        let last_sequence = manifest.durable;
        // Make the segments' names durable before creating any other file: a directory without segments would open as
        // an empty store.
        self.sync_names()?;
        for name in also {
            self.put_other(name)?;
        }
        self.files.push(FileEntry::of(MANIFEST_NAME, &manifest.to_line()));
        let (files, bytes) = (self.files.len() as u64, self.files.iter().map(|entry| entry.bytes).sum());
        let listed = Contents::new(last_sequence, std::mem::take(&mut self.files)).write(self.target);
        listed.map_err(|error| self.failed(BACKUP_NAME, error))?;
        self.sync_names()?;
        let done = manifest.stage(self.target).and_then(|()| Manifest::commit(self.target));
        done.map_err(|error| self.failed(MANIFEST_NAME, error))?;
        Ok(Backup { last_sequence, files, bytes, ..self.backup })
    }

    /// Adds the segments that have records, and returns their entries for the manifest.
    fn put_segments(&mut self, parts: Vec<Part>) -> Result<Vec<SegmentEntry>> {
        // Do not link the segment with the newest record: either the source or a store opened from the backup may
        // append to it.
        let newest = parts.iter().rev().find(|part| part.end > part.segment.header_bytes && !is_compacted(part));
        let newest = newest.map(|part| part.segment.id);
        let mut left: BTreeMap<_, _> = parts.iter().map(|part| (part.segment.id, (part.sealed, part.end))).collect();
        let progress = Progress::new("writing the backup", parts.iter().map(|part| part.end).sum());
        let hold = self.log.segments.holds.hold(parts.into_iter().map(|part| part.segment));
        let mut segments = Vec::with_capacity(left.len());
        loop {
            // Stranded segments go first, because that frees their space.
            let stranded = hold.stranded(&self.log.segments.view()).keys().find_map(|id| left.remove_entry(id));
            let Some((id, (sealed, end))) = stranded.or_else(|| left.pop_first()) else { break };
            let may_link = self.transfer == Transfer::Link && sealed.is_some() && newest != Some(id);
            let sealed = self.put_segment(Part { segment: hold.segment(id)?, sealed, end }, &hold, may_link)?;
            segments.extend((sealed.records > 0).then_some(SegmentEntry { id, sealed: Some(sealed) }));
            progress.add(end);
        }
        segments.sort_by_key(|entry| entry.id);
        self.files.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(segments)
    }

    fn failed(&self, name: &str, error: std::io::Error) -> Error {
        Error::io(format!("writing {} in the backup", self.target.path(name).display()), error)
    }

    fn sync_names(&self) -> Result<()> {
        self.target.sync_folder().map_err(|error| self.failed("the directory", error))
    }

    /// Verifies a segment and adds it to the backup, unless it has no records. Returns the segment's manifest entry.
    fn put_segment(&mut self, part: Part, hold: &Hold, may_link: bool) -> Result<Sealed> {
        let name = name_of(part.segment.id);
        let mut report = Report::default();
        let (bytes, sealed) = read_checked(&*self.log.storage, self.log.segments.log(), &part, &mut report)?;
        report.check("")?;
        hold.release(part.segment.id);
        if sealed.records == 0 {
            return Ok(sealed);
        }
        self.backup.records += sealed.records;
        self.files.push(FileEntry::of(&name, &bytes));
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
            // Only a directory can take a reflink. Any other target may stall, and must not keep the file meanwhile.
            let source = Some(part).filter(|part| part.sealed.is_some() && self.target.descriptor().is_some());
            self.put(&name, &bytes, source.as_ref().map(|part| part.segment.file.as_ref()))?;
        }
        Ok(sealed)
    }

    /// Copies a file that does not belong to the engine, such as `identity.json`. Skips a missing file.
    fn put_other(&mut self, name: &str) -> Result<()> {
        let Some(bytes) = read_if_exists(&*self.log.storage, name)? else { return Ok(()) };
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

/// The manifest of a copy with these sealed segments, which has all records up to `last_sequence`.
pub(super) fn manifest_of_copy(source: Manifest, segments: Vec<SegmentEntry>, last_sequence: u64) -> Manifest {
    let last = segments.iter().filter_map(|entry| Some(entry.sealed?.last)).fold(last_sequence, u64::max);
    Manifest { generation: source.generation + 1, durable: last, sealed_through: last, segments, ..source }
}

pub(super) fn read_if_exists(storage: &dyn Storage, name: &str) -> Result<Option<Vec<u8>>> {
    match storage.open_to_read(name).and_then(|file| read_all(file.as_ref(), file.length()?)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| Error::io(format!("reading {}", storage.path(name).display()), error)),
    }
}

fn is_compacted(part: &Part) -> bool {
    part.sealed.is_some_and(|sealed| sealed.compacted_at.is_some())
}
