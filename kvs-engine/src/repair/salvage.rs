//! `Salvage` reads the segment files of a damaged store. It finds the newest intact record of each key, and the keys
//! that are still legible in damaged bytes.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::loss::{KeyLoss, Loss, Then};
use crate::error::{Error, Result};
use crate::execution::draft::Held;
use crate::execution::flushes::is_record;
use crate::interface::database::{PAGES, is_internal, name_of};
use crate::interface::kind::Kind;
use crate::kvs::backup::is_of_group;
use crate::kvs::record::{self, Part, Text};
use crate::kvs::verify::{Finding, FindingKind};
use crate::log::format::header::{is_of_another, log_of};
use crate::log::format::manifest::Manifest;
use crate::log::format::{MAX_FILE_BYTES, absence, frame, group, id_of};
use crate::log::recovery::scan::{self, Scan, Verdict};
use crate::log::segments::used::read_used;
use crate::pages::head::parse_hex;
use crate::storage::{Storage, StorageFile, read_exact_at};

/// The maximum number of keys that one [`Loss`] lists. If more keys are affected, `Loss::others` is set.
const MAX_KEYS_OF_A_LOSS: usize = 1_000;

/// The location of a key's newest intact record.
#[derive(Debug, Clone, Copy)]
struct Location {
    sequence: u64,
    /// The index of the file in `files`.
    file: usize,
    offset: u64,
    bytes: usize,
    removed: bool,
    kind: Kind,
}

/// All intact records of a store.
#[derive(Default)]
pub(super) struct Salvage {
    files: Vec<String>,
    keys: HashMap<Vec<u8>, Location>,
    /// The values that are newer than the files.
    newer: HashMap<Vec<u8>, Held>,
    pub(super) records: u64,
    /// The size of the segments that were read, without their preallocated space.
    pub(super) log_bytes: u64,
    /// The sequences of all intact records.
    sequences: BTreeSet<u64>,
    /// The key of each collection that has pages, by the id in the keys of its pages.
    pub(super) owners: HashMap<u128, Vec<u8>>,
}

/// Reads every segment that the manifest lists. If `all` is true, reads every segment in the directory instead.
/// Skips segments whose log ID differs from the manifest's. `take` gets the name and the bytes of each one.
///
/// # Errors
/// [`Error::WrongFolder`] if there are segments of two logs and no manifest to choose between them; I/O errors.
pub(super) fn read_segments(
    storage: &dyn Storage,
    names: &[String],
    manifest: Option<&Manifest>,
    all: bool,
    mut take: impl FnMut(&str, &[u8]),
) -> Result<()> {
    let is_read =
        |name: &&String| id_of(name).is_some_and(|id| all || manifest.is_some_and(|manifest| manifest.lists(id)));
    let mut durable = manifest.map_or(0, |manifest| manifest.durable);
    for name in names.iter().filter(|name| is_unsealed(name, manifest)) {
        let bytes = read_file(storage, name)?;
        durable = durable.max(scan_of(&bytes).map_or(0, |scan| scan.durable));
    }
    let mut first: Option<(String, &String)> = None;
    for name in names.iter().filter(is_read) {
        let bytes = read_file(storage, name)?;
        if manifest.is_some_and(|manifest| is_of_another(&bytes, &manifest.log)) {
            continue;
        }
        if let Some(log) = log_of(&bytes) {
            let (known, other) = first.get_or_insert_with(|| (log.clone(), name));
            if *known != log {
                let reason = format!(
                    "has no valid manifest, and {other} and {name} belong to different logs; \
                         move away the files that do not belong to this store, and repair again"
                );
                return Err(Error::WrongFolder { folder: storage.path(""), reason });
            }
        }
        let end = if is_unsealed(name, manifest) { torn_from(&bytes, durable) } else { bytes.len() };
        take(name, &bytes[..end]);
    }
    Ok(())
}

/// The intact lines of a file, each with its offset.
pub(super) fn intact_lines(bytes: &[u8]) -> impl Iterator<Item = (usize, frame::Line<'_>)> {
    let mut offset = 0;
    std::iter::from_fn(move || {
        let start = scan::next_line(bytes, offset)?;
        let line = frame::read_line(&bytes[start..]).expect("a line was found here");
        offset = start + line.bytes();
        Some((start, line))
    })
}

impl Salvage {
    /// Adds every intact record of a file, and skips the damage between records.
    pub(super) fn take(&mut self, name: &str, bytes: &[u8]) {
        let file = self.files.len();
        self.files.push(name.to_owned());
        self.log_bytes += bytes.len() as u64;
        for (start, line) in intact_lines(bytes) {
            if line.sequence == 0 || group::announced(line.payload).is_some() {
                self.sequences.insert(line.sequence);
                continue;
            }
            let Ok((parts, _)) = record::parts(line.payload) else { continue };
            self.records += 1;
            self.sequences.insert(line.sequence);
            for Part { key, element } in parts {
                let removed = element.value.is_none();
                let place = Location {
                    sequence: line.sequence,
                    file,
                    offset: start as u64,
                    bytes: line.bytes(),
                    removed,
                    kind: element.kind,
                };
                match self.keys.get_mut(&*key) {
                    Some(known) if known.sequence > line.sequence => {}
                    Some(known) => *known = place,
                    None => drop(self.keys.insert(key.into_owned(), place)),
                }
            }
        }
    }

    /// Changes a key after all files were taken. `sequence` must exceed those of the files.
    pub(super) fn change(&mut self, key: Vec<u8>, held: Option<Held>, sequence: u64) {
        let (removed, kind) = (held.is_none(), held.as_ref().map_or(Kind::String, |held| held.kind));
        self.keys.insert(key.clone(), Location { sequence, file: 0, offset: 0, bytes: 0, removed, kind });
        self.newer.extend(held.map(|held| (key, held)));
    }

    /// The saved keys, with the internal ones.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.keys.iter().filter(|(_, place)| !place.removed).map(|(key, _)| key)
    }

    pub(super) fn live_keys(&self) -> u64 {
        self.keys().filter(|key| !is_internal(key) && !is_of_group(key)).count() as u64
    }

    /// The keys of the saved collections, beginning with the one that was written last.
    pub(super) fn collections_from_newest(&self) -> Vec<&Vec<u8>> {
        let mut heads: Vec<_> =
            self.keys.iter().filter(|(_, place)| !place.removed && place.kind != Kind::String).collect();
        heads.sort_unstable_by_key(|(key, place)| (Reverse(place.sequence), *key));
        heads.into_iter().map(|(key, _)| key).collect()
    }

    /// Treats a key as removed.
    pub(super) fn drop_key(&mut self, key: &[u8]) {
        if let Some(place) = self.keys.get_mut(key) {
            place.removed = true;
        }
    }

    /// The sequence of a key's newest intact record.
    pub(super) fn sequence_of(&self, key: &[u8]) -> Option<u64> {
        self.keys.get(key).map(|place| place.sequence)
    }

    /// Treats the chosen keys as removed at a sequence, unless they were written later.
    pub(super) fn drop_older(&mut self, sequence: u64, is_chosen: impl Fn(&[u8]) -> bool) {
        for (_, place) in self.keys.iter_mut().filter(|(key, place)| place.sequence < sequence && is_chosen(key)) {
            *place = Location { sequence, removed: true, ..*place };
        }
    }

    /// Passes every saved key to `show`, with the internal ones.
    pub(super) fn entries(
        &self,
        storage: &dyn Storage,
        show: &mut dyn FnMut(Vec<u8>, Held) -> Result<()>,
    ) -> Result<()> {
        // Sort by location, so that each file is opened once and its reads are sequential.
        let mut places: Vec<_> = self.keys.iter().collect();
        places.sort_unstable_by_key(|(_, place)| (place.file, place.offset));
        let mut source = self.source(storage);
        for (key, _) in places {
            if let Some(held) = source(key, true)? {
                show(key.clone(), held)?;
            }
        }
        Ok(())
    }

    /// A [`Source`](crate::Source) of the saved keys. It keeps one file open.
    pub(super) fn source(&self, storage: &dyn Storage) -> impl FnMut(&[u8], bool) -> Result<Option<Held>> {
        let mut open: Option<(usize, Arc<dyn StorageFile>)> = None;
        move |key, _| {
            let Some(place) = self.keys.get(key).filter(|place| !place.removed) else { return Ok(None) };
            if let Some(held) = self.newer.get(key) {
                return Ok(Some(held.clone()));
            }
            let name = &self.files[place.file];
            let failed = |error| Error::io(format!("reading {}", storage.path(name).display()), error);
            let file = match open.take() {
                Some((number, file)) if number == place.file => file,
                _ => storage.open_to_read(name).map_err(failed)?,
            };
            let mut bytes = vec![0; place.bytes];
            read_exact_at(file.as_ref(), &mut bytes, place.offset).map_err(failed)?;
            open = Some((place.file, file));
            let damaged = |reason: &str| Error::Corruption {
                file: storage.path(name),
                offset: place.offset,
                sequence: place.sequence,
                reason: reason.to_owned(),
            };
            let line = frame::read_line(&bytes).map_err(|defect| damaged(defect.reason()))?;
            let element = record::last_element(line.payload, key).map_err(|error| damaged(&error.to_string()))?;
            let element = element.ok_or_else(|| damaged("the record changed while it was read"))?;
            let value = element.value.map(Text::to_bytes).transpose();
            let value = value.map_err(|error| damaged(&error.to_string()))?.map(Cow::into_owned);
            Ok(value.map(|value| Held::of_kind(element.kind, value, element.expires_at)))
        }
    }

    /// Determines which records and keys a finding affects.
    pub(super) fn loss_of(&self, storage: &dyn Storage, manifest: Option<&Manifest>, finding: Finding) -> Result<Loss> {
        let name = finding.file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let id = id_of(&name);
        let sealed = manifest.zip(id).and_then(|(manifest, id)| manifest.sealed(id));
        let bytes = match finding.kind {
            FindingKind::DamagedRecord if id.is_some() => {
                let all = read_file(storage, &name)?;
                let start = usize::try_from(finding.offset).unwrap_or(usize::MAX).min(all.len());
                let end = start.saturating_add(usize::try_from(finding.bytes).unwrap_or(usize::MAX)).min(all.len());
                all[start..end].to_vec()
            }
            _ => Vec::new(),
        };
        let (first_sequence, last_sequence) = self.missing_at(finding.sequence);
        let has_records = match finding.kind {
            FindingKind::DamagedHeader => false,
            // Only a file that is too short has lost records. A file that is too long has extra bytes, which do not
            // count as a loss.
            FindingKind::WrongLength => finding.sequence > 0 && finding.bytes > 0,
            _ => true,
        };
        let found = keys_in(&bytes);
        // A segment that a compaction wrote has gaps in its sequences, so the sequences in the damaged range are
        // unknown. In that case, use the segment's highest sequence as an upper bound.
        let highest = if last_sequence > 0 { last_sequence } else { sealed.map_or(0, |sealed| sealed.last) };
        let keys = found.iter().map(|(key, removed)| self.key_loss(key, *removed, highest)).collect::<Vec<_>>();
        // Count the missing sequences, starting at `finding.sequence`. Stop at the segment's last sequence.
        let last_here = sealed.map_or(last_sequence, |sealed| last_sequence.min(sealed.last));
        let records = last_here.saturating_sub(finding.sequence) + 1;
        // If the finding has no sequence, the number of lost records is unknown. In that case, trust the key count only
        // if the lines' length fields add up to the size of the damaged range.
        let count = count_keys(&bytes).filter(|_| finding.sequence > 0 || are_lines(&bytes));
        let are_all_read = count.is_some_and(|count| count.max(records) <= keys.len() as u64);
        // The keys that a lost flush has hidden come back.
        let is_lost_flush = |((key, was_removal), loss): (&(Vec<u8>, bool), &KeyLoss)| {
            is_record(key) && !was_removal && loss.then != Then::NothingIsLost
        };
        let others = has_records && !are_all_read || found.iter().zip(&keys).any(is_lost_flush);
        Ok(Loss { finding, first_sequence, last_sequence, keys, others })
    }

    /// The first and last number of the run of missing sequences that contains `sequence`.
    fn missing_at(&self, sequence: u64) -> (u64, u64) {
        if sequence == 0 || self.sequences.contains(&sequence) {
            return (0, 0);
        }
        let before = self.sequences.range(..sequence).next_back().map_or(1, |below| below + 1);
        let after = self.sequences.range(sequence..).next().map_or(sequence, |above| above - 1);
        (before, after)
    }

    /// The effect of a damaged record on its key. `highest` is an upper bound for the record's sequence; 0 if unknown.
    fn key_loss(&self, key: &[u8], was_removal: bool, highest: u64) -> KeyLoss {
        let then = match self.keys.get(key) {
            Some(place) if highest > 0 && place.sequence > highest => Then::NothingIsLost,
            Some(place) if place.removed => Then::Missing,
            Some(_) if was_removal => Then::RemovedKeyComesBack,
            Some(_) => Then::OlderValue,
            None => Then::Missing,
        };
        let Some(owner) = self.owner_of(key) else { return KeyLoss { key: name_of(key), was_removal, then } };
        // Users know only the key of a collection, so a page is reported under that key.
        let is_saved = |key: &[u8]| self.keys.get(key).is_some_and(|place| !place.removed);
        let then = match then {
            Then::NothingIsLost => Then::NothingIsLost,
            _ if !is_saved(owner) => Then::Missing,
            _ if is_saved(key) => Then::OlderValue,
            _ => Then::NothingIsLost,
        };
        KeyLoss { key: name_of(owner), was_removal: false, then }
    }

    /// The key of the collection that a page belongs to.
    fn owner_of(&self, page: &[u8]) -> Option<&Vec<u8>> {
        self.owners.get(&parse_hex(page.strip_prefix(PAGES)?.split(|byte| *byte == b'/').next()?)?)
    }
}

/// Reads at most `MAX_FILE_BYTES` of a segment file, and omits most trailing zeros. Returns no bytes for a dangling
/// symbolic link.
fn read_file(storage: &dyn Storage, name: &str) -> Result<Vec<u8>> {
    let read = storage.open_to_read(name).and_then(|file| read_used(file.as_ref(), file.length()?.min(MAX_FILE_BYTES)));
    match read {
        Err(error) if absence(&error).is_some() => Ok(Vec::new()),
        read => read.map_err(|error| Error::io(format!("reading {}", storage.path(name).display()), error)),
    }
}

/// Whether a file is an unsealed segment.
fn is_unsealed(name: &str, manifest: Option<&Manifest>) -> bool {
    manifest.zip(id_of(name)).is_some_and(|(manifest, id)| manifest.lists(id) && manifest.sealed(id).is_none())
}

/// Scans the lines after the header of a segment; `None` if the header is damaged.
fn scan_of(bytes: &[u8]) -> Option<Scan> {
    Some(scan::scan(bytes, frame::read_line(bytes).ok()?.bytes(), None))
}

/// The offset at which the torn, unacknowledged tail of an unsealed segment begins. If the segment has no torn tail,
/// returns the end of the file. `durable` is the highest sequence that any segment marks as durable.
fn torn_from(bytes: &[u8], durable: u64) -> usize {
    match scan_of(bytes).and_then(|scan| scan.verdict(bytes, false, durable)) {
        Some(Verdict::Torn { offset, .. }) => offset,
        Some(Verdict::Corrupt(_)) | None => bytes.len(),
    }
}

/// Patterns for finding keys in damaged bytes, as `(bytes before the key, bytes after the key, is a removal)`.
/// Compactions write set records in a short form, which appears either after a line's prefix or inside a batch. In a
/// set record with a type or an expiry time, the key follows a comma.
const AROUND_KEYS: [(&[u8], &[u8], bool); 9] = [
    (br#"{"set":{"key":""#, b"", false),
    (br#"{"set":{"key64":""#, b"", false),
    (br#","key":""#, b"", false),
    (br#","key64":""#, b"", false),
    (br#" [""#, br#",""#, false),
    (br#"[[""#, br#",""#, false),
    (br#",[""#, br#",""#, false),
    (br#"{"rm":{"key":""#, b"", true),
    (br#"{"rm":{"key64":""#, b"", true),
];

/// Counts the keys in damaged bytes; `None` if the lines are too damaged for that.
fn count_keys(bytes: &[u8]) -> Option<u64> {
    // A valid line never contains 0x00 or 0xff. Either byte suggests a sector that reads as all zeros or all ones. Such
    // a sector has lost its newlines and keys, so the keys can't be counted.
    if memchr::memchr2(0, 0xff, bytes).is_some() {
        return None;
    }
    bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(count_keys_of_line).sum()
}

/// Whether `bytes` consists of whole lines, according to the lines' length fields.
fn are_lines(mut bytes: &[u8]) -> bool {
    while let Some(count) = frame::announced_bytes(bytes).filter(|count| *count <= bytes.len()) {
        bytes = &bytes[count..];
    }
    bytes.is_empty()
}

/// Counts the keys in a damaged line. The keys of a batch can be counted only if its JSON structure is intact.
fn count_keys_of_line(line: &[u8]) -> Option<u64> {
    let Some(start) = memchr::memmem::find(line, record::BEFORE_BATCH) else { return Some(1) };
    record::parts(&line[start..]).ok().map(|(parts, _)| parts.len() as u64)
}

/// The keys that are still legible in damaged bytes, as `(key, was a removal)`.
fn keys_in(bytes: &[u8]) -> Vec<(Vec<u8>, bool)> {
    let mut found = Vec::new();
    for (before, after, removed) in AROUND_KEYS {
        for place in memchr::memmem::find_iter(bytes, before) {
            let text = Text::first(&bytes[place + before.len()..], before.ends_with(br#"64":""#));
            let Some((text, _)) = text.filter(|(_, rest)| rest.starts_with(after)) else { continue };
            // Decode the key as JSON even without escapes, to reject damaged bytes that are not a valid string.
            let text = if let Text::Plain(raw) = text { Text::Escaped(raw) } else { text };
            found.extend(text.to_bytes().ok().map(|key| (key.into_owned(), removed)));
            if found.len() == MAX_KEYS_OF_A_LOSS {
                return found;
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::storage::{Fault, FaultKind, FaultyStorage, RealStorage};

    #[test]
    fn oversized_file_is_not_loaded_whole() {
        const NAME: &str = "00000001.log";
        let dir = tempfile::tempdir().unwrap();
        let storage = RealStorage::create(dir.path()).unwrap();
        storage.create(NAME).unwrap().set_length(1 << 40).unwrap();
        // Inject the failure after the calls that open the file and read its length, so that the test can measure the
        // memory allocated for the read.
        let fault = Fault { call: 2, kind: FaultKind::Errno(5), for_ever: true };
        let faulty = FaultyStorage::with_reads(Arc::new(storage), Some(fault));
        assert!(read_file(&faulty, NAME).is_err());
        assert_eq!(faulty.failed(), ["read 00000001.log"]);
    }
}
