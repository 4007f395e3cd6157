//! `Extract` makes a store that has only some keys of a backup. The caller passes the lines that an index of the backup
//! names, and the extract searches the segments that this index does not cover.
//!
//! Invariants:
//! * each record keeps its sequence, so the newest one of a key counts, and a flush hides the same keys;
//! * the directory can't be opened before the extract is finished.

use std::collections::BTreeSet;

use super::create::manifest_of_copy;
use super::files::{BackupFiles, Check};
use super::incoming::Incoming;
use super::restore::Restored;
use crate::error::{Error, Result};
use crate::kvs::record;
use crate::log::format::frame::{self, Line};
use crate::log::format::header::header_line;
use crate::log::format::manifest::{MANIFEST_NAME, Sealed, SegmentEntry};
use crate::log::format::{group, name_of};
use crate::storage::Storage;
use crate::storage::directory::{check_empty, lock_to_write};
use crate::system::progress::Progress;

/// A segment of the extract ends when it has this size.
const SEGMENT_BYTES: usize = 8 << 20;

/// A store that is being filled with some keys of a backup.
pub struct Extract<'a> {
    from: &'a dyn Storage,
    files: BackupFiles<'a>,
    output: Output<'a>,
    _lock: Box<dyn Send + Sync>,
}

/// The segments of the extract.
struct Output<'a> {
    incoming: Incoming<&'a dyn Storage>,
    is_wanted: &'a dyn Fn(&[u8]) -> bool,
    log: String,
    written: Vec<SegmentEntry>,
    /// The next segment, and the summary of its lines.
    content: Vec<u8>,
    lines: Sealed,
}

impl<'a> Extract<'a> {
    /// Begins an extract of the stored keys that `is_wanted` accepts, in an empty directory.
    ///
    /// # Errors
    /// As [`restore`](super::restore()), and those of `check`.
    pub fn begin(
        from: &'a dyn Storage,
        to: &'a dyn Storage,
        check: Check<'a>,
        is_wanted: &'a dyn Fn(&[u8]) -> bool,
    ) -> Result<Self> {
        let lock = lock_to_write(to)?;
        check_empty(to)?;
        let files = BackupFiles::open(from, check)?;
        let output = Output {
            incoming: Incoming::new(to, 0),
            is_wanted,
            log: files.manifest.log.clone(),
            written: Vec::new(),
            content: Vec::new(),
            lines: Sealed::default(),
        };
        Ok(Self { from, files, output, _lock: lock })
    }

    /// Adds a line of a segment, which must not have been added before.
    ///
    /// # Errors
    /// [`Error::Corruption`] unless these bytes are one intact record with this sequence, and I/O errors.
    pub fn add_line(&mut self, segment: &str, bytes: &[u8], sequence: u64) -> Result<()> {
        let corrupt = |reason: &str| Error::corrupt(self.from.path(segment), reason);
        let line = frame::read_line(bytes).map_err(|defect| corrupt(defect.reason()))?;
        if (line.sequence, line.bytes()) != (sequence, bytes.len()) {
            return Err(corrupt("a line is not the listed one"));
        }
        self.output.add(line, &corrupt)
    }

    /// Searches all segments but the `covered` ones, whose lines were added, and completes the store.
    ///
    /// # Errors
    /// As [`begin`](Self::begin).
    pub fn finish(self, covered: &BTreeSet<String>) -> Result<Restored> {
        let Self { from, files, mut output, _lock } = self;
        let uncovered: Vec<_> = files.segments().filter(|entry| !covered.contains(&entry.name)).collect();
        let progress = Progress::new("searching the backup", uncovered.iter().map(|entry| entry.bytes).sum());
        files.read_each(&uncovered, |name, content| {
            output.search(content, &|reason| Error::corrupt(from.path(name), reason))?;
            progress.add(content.len() as u64);
            Ok(())
        })?;
        output.end_segment()?;

        let Output { mut incoming, written, .. } = output;
        files.read_each(&Vec::from_iter(files.others()), |name, content| incoming.add(name, content))?;
        let manifest = manifest_of_copy(files.manifest.clone(), written, files.manifest.durable);
        incoming.add(MANIFEST_NAME, &manifest.to_line())?;
        incoming.finish()?;
        let count = manifest.segments.len() + files.others().count() + 1;
        Ok(Restored::of(&manifest, count, manifest.sealed_bytes()))
    }
}

impl Output<'_> {
    /// Adds the wanted records of a whole segment.
    fn search(&mut self, mut rest: &[u8], corrupt: &dyn Fn(&str) -> Error) -> Result<()> {
        while !rest.is_empty() {
            let line = frame::read_line(rest).map_err(|defect| corrupt(defect.reason()))?;
            let is_header = line.sequence == 0;
            if !is_header && group::announced(line.payload).is_none() {
                self.add(line, corrupt)?;
            }
            rest = &rest[line.bytes()..];
        }
        Ok(())
    }

    /// Adds the mutations of a record that concern wanted keys.
    fn add(&mut self, line: Line<'_>, corrupt: &dyn Fn(&str) -> Error) -> Result<()> {
        let (parts, _) = record::parts(line.payload).map_err(|error| corrupt(&error.to_string()))?;
        let wanted = parts.iter().filter(|part| (self.is_wanted)(&part.key));
        let wanted: Vec<&[u8]> = wanted.map(|part| part.element.json).collect();
        if wanted.is_empty() {
            return Ok(());
        }

        if self.content.is_empty() {
            self.content = header_line(&self.log, self.next_id());
        }
        frame::append_line(&mut self.content, line.sequence, 0, &record::join(&wanted));
        self.lines.add(line.sequence, 0);
        if self.content.len() >= SEGMENT_BYTES { self.end_segment() } else { Ok(()) }
    }

    fn end_segment(&mut self) -> Result<()> {
        let (id, content) = (self.next_id(), std::mem::take(&mut self.content));
        if content.is_empty() {
            return Ok(());
        }
        // Like the output of a compaction, the segment has gaps in its sequences. But it may have any obsolete value.
        let sealed = Sealed { bytes: content.len() as u64, compacted_at: Some(0), ..std::mem::take(&mut self.lines) };
        self.written.push(SegmentEntry { id, sealed: Some(sealed) });
        self.incoming.add(&name_of(id), &content)
    }

    const fn next_id(&self) -> u64 {
        self.written.len() as u64 + 1
    }
}
