//! Reads and writes the file `MANIFEST`, which lists the log's segments with a summary of each sealed segment.
//!
//! The file is one framed line, whose sequence is the manifest's generation. Each change replaces the whole file: write
//! `MANIFEST.new`, fsync it, rename it, fsync the directory. A crash at any point leaves the old or the new manifest.
//! On a full disk, `Manifest::write` deletes the ballast file to make room.
//!
//! Invariants: an unlisted segment is not part of the log; a segment that is listed must exist; a segment's file is
//! deleted only after a manifest that does not list the segment is durable.

use std::io;

use serde::{Deserialize, Serialize};

use super::file::{json_line, read_single_line};
use super::{
    BACKUP_NAME, FLUSH_VERSION, FORMAT_VERSION, MAX_FILE_BYTES, MAX_NUMBER, NEWEST_VERSION, OLDEST_VERSION, id_of,
};
use crate::error::{Error, Result};
use crate::log::ballast;
use crate::storage::{Storage, is_not_regular_file, read_all, remove_if_exists, write_all_at};

/// The manifest's name in the directory.
pub(crate) const MANIFEST_NAME: &str = "MANIFEST";
pub(crate) const NEW_MANIFEST_NAME: &str = "MANIFEST.new";
/// The length of a log ID. The length is fixed, because every segment begins with the ID and must still have room for
/// records.
const LOG_DIGITS: usize = 32;

/// The list of segments, and the state of the log when it was written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Manifest {
    /// The format version.
    pub(crate) version: u32,
    /// Set exactly while the version is [`FLUSH_VERSION`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) flush: Option<FlushMark>,
    /// The log ID: 32 hexadecimal digits that every segment repeats.
    pub(crate) log: String,
    /// The kind of payloads in the log. The field is omitted from the JSON if the log belongs to a store.
    #[serde(default, skip_serializing_if = "Holds::is_records")]
    pub(crate) holds: Holds,
    /// Increases by one with each manifest.
    pub(crate) generation: u64,
    /// Every sequence up to this one was durable when the manifest was written.
    pub(crate) durable: u64,
    /// The last sequence in the sealed segments, not counting the outputs of compactions. The first unsealed segment
    /// starts at `sealed_through + 1`.
    pub(crate) sealed_through: u64,
    /// All segments by ascending number, unsealed ones last.
    pub(crate) segments: Vec<SegmentEntry>,
}

/// Says that the log may have the records of flushes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FlushMark {
    /// The format version that all other records need.
    pub(crate) version: u32,
    /// Only records after this sequence count. An older program may have stored one, and has served its keys since.
    pub(crate) after: u64,
}

/// The kind of payloads in a log. Prevents opening a store as a standalone log, and vice versa.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Holds {
    /// Mutations of a store.
    #[default]
    Records,
    /// Payloads of a standalone log ([`FramedLog`](crate::log::FramedLog)), defined by its user.
    Entries,
}

impl Holds {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_records(&self) -> bool {
        *self == Self::Records
    }
}

/// One segment in the manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SegmentEntry {
    /// The number in the file's name.
    pub(crate) id: u64,
    /// The segment's contents, once it is sealed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sealed: Option<Sealed>,
}

/// The contents of a sealed segment, which takes no more appends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Sealed {
    /// The length of the file in bytes, including the header line.
    pub(crate) bytes: u64,
    /// The number of lines in the segment, without the header line.
    pub(crate) records: u64,
    /// The lowest sequence in the segment; 0 if the segment has no records.
    pub(crate) first: u64,
    /// The highest sequence in the segment; 0 if the segment has no records.
    pub(crate) last: u64,
    /// Set only for the output of a compaction. The compaction dropped every value that was overwritten or removed by a
    /// mutation up to this sequence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) compacted_at: Option<u64>,
}

impl Sealed {
    /// Adds a line with `sequence` and a length of `bytes` to the summary.
    pub(crate) fn add(&mut self, sequence: u64, bytes: u64) {
        self.bytes += bytes;
        self.records += 1;
        self.first = if self.first == 0 { sequence } else { self.first.min(sequence) };
        self.last = self.last.max(sequence);
    }

    /// Whether the segment may contain a value that the removal record at `sequence` made obsolete. If so, a compaction
    /// must keep that removal record, or the value would reappear.
    pub(crate) fn may_hold_older(&self, sequence: u64) -> bool {
        self.first <= sequence && self.compacted_at.is_none_or(|at| at < sequence)
    }
}

/// Whether a file of this name can exist only after a manifest was written. A directory with such a file but no
/// manifest holds a log whose manifest was lost.
pub(crate) fn needs_manifest(name: &str) -> bool {
    id_of(name).is_some() || name == BACKUP_NAME || ballast::has_name(name)
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Payload {
    manifest: Manifest,
}

/// The part of the payload that every format version has.
#[derive(Deserialize)]
struct Versioned {
    manifest: Version,
}

#[derive(Deserialize)]
struct Version {
    version: u32,
}

impl Manifest {
    /// The format version that the log has without flushes.
    pub(crate) fn lasting_version(&self) -> u32 {
        self.flush.map_or(self.version, |mark| mark.version)
    }

    /// Raises the [lasting version](Self::lasting_version) to at least `version`.
    pub(crate) fn raise_version(&mut self, version: u32) {
        let lasting = self.flush.as_mut().map_or(&mut self.version, |mark| &mut mark.version);
        *lasting = version.max(*lasting);
    }

    /// Keeps older programs out while the records of flushes may follow.
    pub(crate) fn mark_flush(&mut self) {
        self.flush.get_or_insert(FlushMark { version: self.version, after: self.durable });
        self.version = FLUSH_VERSION;
    }

    pub(crate) fn unmark_flush(&mut self) {
        self.version = self.lasting_version();
        self.flush = None;
    }

    /// Whether the record of a flush with this sequence hides keys.
    pub(crate) fn counts_flush_at(&self, sequence: u64) -> bool {
        self.flush.is_some_and(|mark| sequence > mark.after)
    }

    /// The total size of the sealed segments.
    pub(crate) fn sealed_bytes(&self) -> u64 {
        self.segments.iter().filter_map(|entry| Some(entry.sealed?.bytes)).sum()
    }

    /// Reads the manifest of the directory; `None` if there is none.
    ///
    /// # Errors
    /// [`Error::Corruption`] if it is damaged, [`Error::WrongFolder`] if another version wrote it.
    pub(crate) fn read(storage: &dyn Storage) -> Result<Option<Self>> {
        Self::read_file(storage, MANIFEST_NAME)
    }

    /// As [`read`](Self::read), for a manifest with another name.
    pub(crate) fn read_file(storage: &dyn Storage, name: &str) -> Result<Option<Self>> {
        let path = storage.path(name);
        let corrupt = |reason: &str| Error::corrupt(&path, reason);
        let file = match storage.open_to_read(name) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) if is_not_regular_file(&error) => return Err(corrupt("MANIFEST is not a regular file")),
            Err(error) => return Err(Error::io(format!("reading {}", path.display()), error)),
        };
        let (sequence, payload) = read_single_line(file.as_ref(), &path)?;
        let invalid = |error: serde_json::Error| corrupt(&error.to_string());
        let version = serde_json::from_slice::<Versioned>(&payload).map_err(invalid)?.manifest.version;
        if !(OLDEST_VERSION..=NEWEST_VERSION).contains(&version) {
            let reason = format!(
                "has format {version}, this program reads formats {OLDEST_VERSION} to {NEWEST_VERSION}; \
                 use the program that wrote it"
            );
            return Err(Error::WrongFolder { folder: path, reason });
        }
        let Payload { manifest } = serde_json::from_slice(&payload).map_err(invalid)?;
        if sequence != manifest.generation {
            return Err(corrupt("generation and sequence differ"));
        }
        if let Some(reason) = manifest.defect() {
            return Err(corrupt(reason));
        }
        Ok(Some(Self { version: version.max(FORMAT_VERSION), ..manifest }))
    }

    /// The manifest as the bytes of its file.
    pub(crate) fn to_line(&self) -> Vec<u8> {
        json_line(self.generation, &Payload { manifest: self.clone() })
    }

    /// Checks that the log holds the kind of payloads given in `holds`.
    ///
    /// # Errors
    /// [`Error::WrongFolder`].
    pub(crate) fn check_holds(&self, holds: Holds, storage: &dyn Storage) -> Result<()> {
        let reason = match (self.holds, holds) {
            (Holds::Entries, Holds::Records) => "holds a standalone log, not a store; choose another --data-dir",
            (Holds::Records, Holds::Entries) => "holds a store; choose another directory for the log",
            (Holds::Records, Holds::Records) | (Holds::Entries, Holds::Entries) => return Ok(()),
        };
        Err(Error::WrongFolder { folder: storage.path(""), reason: reason.to_owned() })
    }

    /// Describes the first invalid field, without reading the segments. Code that increments the generation, sequences
    /// or segment numbers relies on this check to rule out overflow.
    fn defect(&self) -> Option<&'static str> {
        let Self { version, flush, log, holds: _, generation, durable, sealed_through, segments } = self;
        let is_valid = |sealed: Sealed| {
            let Sealed { bytes, records, first, last, compacted_at } = sealed;
            let is_counted = (1..=last).contains(&first) && records > 0 && records <= last - first + 1;
            is_counted && last.max(compacted_at.unwrap_or(0)) <= MAX_NUMBER && bytes <= MAX_FILE_BYTES
        };
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if log.len() != LOG_DIGITS || !log.bytes().all(is_digit) {
            return Some("the log ID is not 32 hexadecimal digits");
        }
        if (*version == FLUSH_VERSION) != flush.is_some_and(|mark| mark.version < FLUSH_VERSION) {
            return Some("the version does not match the mark of flushes");
        }
        if [*generation, *durable, *sealed_through].into_iter().any(|number| number > MAX_NUMBER) {
            return Some("a number is too large");
        }
        if !segments.is_sorted_by(|one, other| one.id < other.id) {
            return Some("the segments are not in the order of their numbers");
        }
        if segments.last().is_some_and(|last| last.id > MAX_NUMBER) {
            return Some("a segment number is too large");
        }
        let mut sealed = segments.iter().filter_map(|entry| entry.sealed);
        (!sealed.all(is_valid)).then_some("the entry of a sealed segment is inconsistent")
    }

    /// Whether a segment is listed.
    pub(crate) fn lists(&self, id: u64) -> bool {
        self.segments.binary_search_by_key(&id, |entry| entry.id).is_ok()
    }

    /// The contents of a segment, if it is listed and sealed.
    pub(crate) fn sealed(&self, id: u64) -> Option<Sealed> {
        let place = self.segments.binary_search_by_key(&id, |entry| entry.id).ok()?;
        self.segments[place].sealed
    }

    /// A lower bound for the number of records after a sequence.
    pub(crate) fn records_after(&self, sequence: u64) -> u64 {
        self.durable.max(self.sealed_through).saturating_sub(sequence)
    }

    /// Whether all records of a listed segment come after a sequence.
    pub(crate) fn begins_after(&self, id: u64, sequence: u64) -> bool {
        let before = self.sealed(id).map_or(self.sealed_through, |sealed| sealed.first - 1);
        before >= sequence
    }

    /// Whether segment `id` can still be the segment that the checkpoint lists under that number. `sealed_bytes` is the
    /// segment's length according to the checkpoint.
    ///
    /// A segment number can be reused once newer checkpoints stop listing it. If the new segment received appends, the
    /// reuse is harmless: its records are newer than the checkpoint, so recovery reads them anyway. If the new segment
    /// is the output of a compaction, its length differs from `sealed_bytes`, which reveals the reuse.
    pub(crate) fn matches_checkpoint(&self, id: u64, sealed_bytes: Option<u64>) -> bool {
        self.sealed(id).is_none_or(|sealed| sealed.compacted_at.is_none() || sealed_bytes == Some(sealed.bytes))
    }

    /// Lists these segments as unsealed.
    #[cfg(test)]
    pub(crate) fn list_unsealed(&mut self, ids: &[u64]) {
        self.segments = ids.iter().map(|id| SegmentEntry { id: *id, sealed: None }).collect();
    }

    /// Marks a segment as sealed.
    pub(crate) fn seal(&mut self, id: u64, sealed: Sealed) {
        for entry in self.segments.iter_mut().filter(|entry| entry.id == id) {
            entry.sealed = Some(sealed);
        }
    }

    /// Writes this manifest durably to `MANIFEST.new`. The old manifest remains the current one.
    ///
    /// # Errors
    /// I/O errors. The old manifest remains the current one.
    pub(crate) fn stage(&self, storage: &dyn Storage) -> io::Result<()> {
        let bytes = self.to_line();
        remove_if_exists(storage, NEW_MANIFEST_NAME)?;
        let file = storage.create(NEW_MANIFEST_NAME)?;
        write_all_at(file.as_ref(), &bytes, 0)?;
        file.sync_data()
    }

    /// Whether the directory's `MANIFEST` file contains this manifest. Compares the contents, because the file has no
    /// fixed inode to check: every manifest update replaces the file. Also returns `true` if the file exists but can't
    /// be read.
    pub(crate) fn is_current(&self, storage: &dyn Storage) -> bool {
        let line = self.to_line();
        let found = storage.open_to_read(MANIFEST_NAME).and_then(|file| {
            let is_as_long = file.length()? == line.len() as u64;
            Ok(is_as_long && read_all(file.as_ref(), line.len() as u64)? == line)
        });
        found.unwrap_or_else(|error| error.kind() != io::ErrorKind::NotFound)
    }

    /// Renames `MANIFEST.new` to `MANIFEST` and makes the rename durable. Also fsyncs the directory before the rename.
    /// Otherwise, a crash could keep the new manifest but lose the directory entry of a listed segment.
    ///
    /// # Errors
    /// I/O errors. After an error, the directory may have the old or the new manifest, and the caller must allow for
    /// both.
    pub(crate) fn commit(storage: &dyn Storage) -> io::Result<()> {
        storage.sync_folder()?;
        storage.rename(NEW_MANIFEST_NAME, MANIFEST_NAME)?;
        storage.sync_folder()
    }

    /// Replaces the directory's manifest by this one, durably. If the disk is full, releases the ballast file to make
    /// room.
    ///
    /// # Errors
    /// I/O errors. After an error, the directory may have the old or the new manifest.
    pub(crate) fn write(&self, storage: &dyn Storage) -> Result<()> {
        ballast::release_if_full(storage, || self.stage(storage))
            .and_then(|()| Self::commit(storage))
            .map_err(|error| Error::io(format!("writing {}", storage.path(MANIFEST_NAME).display()), error))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage};

    fn example() -> Manifest {
        Manifest {
            flush: None,
            version: FORMAT_VERSION,
            log: "00112233445566778899aabbccddeeff".into(),
            holds: Holds::Records,
            generation: 4,
            durable: 17,
            sealed_through: 9,
            segments: vec![
                SegmentEntry {
                    id: 1,
                    sealed: Some(Sealed { bytes: 500, records: 5, first: 1, last: 9, compacted_at: Some(12) }),
                },
                SegmentEntry { id: 2, sealed: None },
            ],
        }
    }

    #[test]
    fn written_manifest_survives_power_loss() {
        let storage = MemoryStorage::new();
        assert_eq!(Manifest::read(&storage).unwrap(), None);
        example().write(&storage).unwrap();
        let next = Manifest { generation: 5, ..example() };
        next.write(&storage).unwrap();
        assert_eq!(Manifest::read(&storage.after_power_loss(|| false)).unwrap(), Some(next));
    }

    /// After a crash, a file system may keep the newer of two directory entries and lose the older one.
    #[test]
    fn segment_name_is_durable_before_the_manifest_that_lists_it() {
        for call in 0..8 {
            let disk = MemoryStorage::new();
            disk.create("00000001.log").unwrap();
            // From this call on, every operation of the disk fails.
            let fault = Fault { call, kind: FaultKind::Errno(5), for_ever: true };
            let written = example().write(&FaultyStorage::new(Arc::new(disk.clone()), Some(fault)));
            let mut is_oldest = true;
            let left = disk.after_power_loss(|| !std::mem::take(&mut is_oldest)).list().unwrap();
            let has = |wanted: &str| left.iter().any(|name| name == wanted);
            assert!(has("00000001.log") || !has(MANIFEST_NAME), "call {call}, {written:?}: {left:?}");
        }
    }

    #[test]
    fn invalid_log_ids_and_numbers_are_corruption() {
        let sealed = |sealed| vec![SegmentEntry { id: 1, sealed: Some(sealed) }];
        let sound = Sealed { bytes: 500, records: 5, first: 1, last: 9, compacted_at: None };
        let entry = |id| SegmentEntry { id, sealed: None };
        let damaged = [
            Manifest { log: "0".repeat(LOG_DIGITS + 1), ..example() },
            Manifest { log: "X".repeat(LOG_DIGITS), ..example() },
            Manifest { generation: u64::MAX, ..example() },
            Manifest { durable: u64::MAX, ..example() },
            Manifest { sealed_through: u64::MAX, ..example() },
            Manifest { segments: vec![entry(u64::MAX)], ..example() },
            Manifest { segments: vec![entry(2), entry(1)], ..example() },
            Manifest { segments: vec![entry(1), entry(1)], ..example() },
            Manifest { segments: sealed(Sealed { first: 0, ..sound }), ..example() },
            Manifest { segments: sealed(Sealed { last: 0, ..sound }), ..example() },
            Manifest { segments: sealed(Sealed { last: u64::MAX, ..sound }), ..example() },
            Manifest { segments: sealed(Sealed { records: 10, ..sound }), ..example() },
            Manifest { segments: sealed(Sealed { bytes: u64::MAX, ..sound }), ..example() },
            Manifest { segments: sealed(Sealed { compacted_at: Some(u64::MAX), ..sound }), ..example() },
        ];
        for manifest in damaged {
            let storage = MemoryStorage::new();
            manifest.write(&storage).unwrap();
            let error = Manifest::read(&storage).expect_err("no version writes such a manifest");
            assert!(matches!(error, Error::Corruption { .. }), "{manifest:?}: {error}");
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let storage = MemoryStorage::new();
        example().write(&storage).unwrap();
        let bits = storage.open(MANIFEST_NAME).unwrap().length().unwrap() * 8;
        for bit in 0..bits {
            storage.flip_bit(MANIFEST_NAME, bit);
            let error = Manifest::read(&storage).expect_err("a damaged manifest must be refused");
            assert!(matches!(error, Error::Corruption { .. }), "bit {bit}: {error}");
            storage.flip_bit(MANIFEST_NAME, bit);
        }
        assert!(Manifest::read(&storage).unwrap().is_some());
    }
}
