//! Defines the results of a verification. A `Finding` has a location and a remedy, and a `Report` lists all findings.

use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::{Serialize, Serializer};

use crate::error::{Error, Result};
use crate::interface::database::name_of;
use crate::interface::kind::Kind;

/// The maximum number of findings in a report. Damage beyond this limit is counted but not listed, to limit memory.
pub const MAX_FINDINGS: usize = 10_000;

/// The result of a verification.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// All findings, in the order of the files.
    pub findings: Vec<Finding>,
    /// Number of damage findings that `findings` omits because of [`MAX_FINDINGS`].
    pub further_damage: u64,
    /// Number of files that were read completely.
    pub files: u64,
    /// Total size of the files that were read completely, in bytes.
    pub bytes: u64,
    /// Number of intact records.
    pub records: u64,
    /// The highest sequence of an intact record.
    pub last_sequence: u64,
}

impl Report {
    /// Whether all acknowledged data is intact.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.further_damage == 0 && !self.findings.iter().any(|finding| finding.kind.is_damage())
    }

    pub(crate) fn add(&mut self, finding: Finding) {
        if self.findings.len() < MAX_FINDINGS {
            self.findings.push(finding);
        } else if finding.kind.is_damage() {
            self.further_damage += 1;
        }
    }

    /// Turns [`Error::Corruption`] into a finding of this kind, and returns `None` in that case. Other errors are
    /// returned unchanged.
    pub(crate) fn catch<T>(&mut self, kind: FindingKind, result: Result<T>) -> Result<Option<T>> {
        let Err(Error::Corruption { file, reason, .. }) = result else { return result.map(Some) };
        self.add(Finding::of(kind, file, reason));
        Ok(None)
    }

    /// Adds a `DamagedHeader` finding for a segment file.
    pub(crate) fn add_damaged_header(&mut self, file: &Path) {
        self.add(Finding::of(FindingKind::DamagedHeader, file, "the first line is not the header of this segment"));
    }

    /// Returns the first finding as an error, if there is one. The error's reason begins with `before`.
    pub(crate) fn check(&self, before: &str) -> Result<()> {
        let Some(Finding { file, offset, sequence, reason, .. }) = self.findings.first() else { return Ok(()) };
        let (file, reason) = (file.clone(), format!("{before}{reason}"));
        Err(Error::Corruption { file, offset: *offset, sequence: *sequence, reason })
    }

    /// Counts an intact record.
    pub(crate) fn count(&mut self, sequence: u64) {
        self.records += 1;
        self.last_sequence = self.last_sequence.max(sequence);
    }

    /// Counts a file that was read.
    pub(crate) fn count_file(&mut self, bytes: u64) {
        self.files += 1;
        self.bytes += bytes;
    }
}

/// The kind of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum FindingKind {
    /// There are segments, but no manifest.
    MissingManifest,
    /// The manifest is damaged, or does not belong to the files in the directory.
    DamagedManifest,
    /// A listed file is missing, empty, or replaced by the file of another log.
    MissingFile,
    /// The first line of a segment is not its header.
    DamagedHeader,
    /// A file is longer or shorter than the manifest says.
    WrongLength,
    /// An acknowledged record is damaged.
    DamagedRecord,
    /// Durable records are missing.
    MissingRecords,
    /// The checkpoint is damaged. No data is lost, because recovery reads the log instead.
    DamagedCheckpoint,
    /// A file of a backup, or the list of its files, is damaged.
    DamagedBackup,
    /// The end of a write that a crash interrupted. It was never acknowledged, and the next open cuts it off.
    TornTail,
    /// An orphaned file from a crash. The next open deletes it.
    LeftOver,
    /// The ballast file has a non-zero byte or is unreadable. That file contains no data.
    NotZero,
    /// An unknown file, which was not read.
    UnknownFile,
    /// A page of a collection is missing, or does not fit into the collection.
    BrokenCollection,
    /// Pages belong to no collection, and will never be freed.
    LeakedPages,
}

impl FindingKind {
    /// Whether data is damaged. Other findings are for information only.
    #[must_use]
    pub const fn is_damage(self) -> bool {
        !matches!(self, Self::TornTail | Self::LeftOver | Self::NotZero | Self::UnknownFile | Self::LeakedPages)
    }

    /// The recommended action for the user.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::TornTail => "nothing to do: the next start removes it, and it has no acknowledged data",
            Self::LeftOver => "nothing to do: the next start deletes it",
            Self::NotZero => "nothing to do: the file contains no data",
            Self::UnknownFile => "nothing to do: it does not belong to the engine",
            Self::LeakedPages => "they only take space; `repair --to DIR` makes a copy without them",
            Self::DamagedCheckpoint => {
                "no data is lost: the next start reads the log instead and writes a new checkpoint; check the disk"
            }
            Self::DamagedBackup => "do not restore this backup; take a new backup of the store",
            _ => {
                "restore a backup; without one, see what `repair --dry-run` can save, and keep this directory as it is"
            }
        }
    }
}

/// One finding of a verification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The kind of finding.
    pub kind: FindingKind,
    /// The affected file.
    #[serde(serialize_with = "as_text")]
    pub file: PathBuf,
    /// The offset in the file, in bytes.
    pub offset: u64,
    /// The number of affected bytes; 0 if unknown.
    pub bytes: u64,
    /// The sequence of the affected record, or the sequence that was expected at `offset`; 0 if not applicable.
    pub sequence: u64,
    /// A description of the problem.
    pub reason: String,
}

impl Finding {
    /// A finding for a whole file.
    pub(crate) fn of(kind: FindingKind, file: impl Into<PathBuf>, reason: impl Into<String>) -> Self {
        Self { kind, file: file.into(), offset: 0, bytes: 0, sequence: 0, reason: reason.into() }
    }

    /// A finding for the collection with the stored key `key`.
    pub(crate) fn of_broken_collection(directory: &Path, key: &[u8], kind: Kind, reason: &str) -> Self {
        let reason = format!("the {} {:?} is broken: {reason}", kind.name(), name_of(key));
        Self::of(FindingKind::BrokenCollection, directory, reason)
    }

    /// Narrows the finding to these bytes of the file, and to the record with this sequence.
    pub(crate) fn at(self, bytes: Range<usize>, sequence: u64) -> Self {
        Self { offset: bytes.start as u64, bytes: bytes.len() as u64, sequence, ..self }
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let word = if self.kind.is_damage() { "damaged" } else { "note" };
        write!(formatter, "{word}: {} at byte {}", self.file.display(), self.offset)?;
        if self.sequence > 0 {
            write!(formatter, " (sequence {})", self.sequence)?;
        }
        write!(formatter, ": {}; {}", self.reason, self.kind.remedy())
    }
}

/// Serializes a path as text; bytes that are not UTF-8 are replaced.
fn as_text<S: Serializer>(path: &Path, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    serializer.serialize_str(&path.to_string_lossy())
}
