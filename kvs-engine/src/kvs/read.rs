//! `Reader` looks up keys and reads their records. It reads a queued record from the write buffer, and a written record
//! from its segment file. Every read of a record verifies its checksum. A hot key has a
//! [resident](super::index::Resident) instead.
//!
//! Invariant: if the index points at the record of another key, the read fails. It never reports the key as missing.

use std::borrow::Cow;
use std::cell::Cell;

use super::index::{Index, KeyHash, Shard};
use super::location::Location;
use super::record::{self, Elements, Part, RecordError, Text};
use super::response::StoreLog;
use crate::error::Result;
use crate::execution::draft::{Content, Held};
use crate::execution::flushes::{CurrentFlushes, FLUSHED_AT};
use crate::interface::kind::Kind;
use crate::log::format::frame::{self, Line};
use crate::log::segments::table::View;
use crate::pages::head::paged_string::MAX_ROOT_BYTES;
use crate::storage::{StorageFile, read_exact_at};
use crate::system::clock::Clock;
use crate::system::prefetch::prefetch;
use crate::system::sync::atomic::Ordering;
use crate::system::sync::{Arc, MutexGuard};

/// How many bytes the first read of a batch's line requests. The index does not store the line's length. This size
/// nearly always covers the whole line, and is small enough for a fast allocation.
const BATCH_READ_BYTES: usize = 1000;
/// The largest buffer that a thread keeps for its next lookup, in bytes: nearly every record is shorter.
const MAX_SPARE_BYTES: usize = 64 * 1024;
/// An upper bound for the line of a paged string's head without its key, in bytes.
const MAX_PAGED_HEAD_BYTES: usize = MAX_ROOT_BYTES + 256;

thread_local! {
    /// The buffer of this thread's last lookup, reused to save an allocation.
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// The locations of all records that may belong to a key, as of one index lookup. A key nearly always has at most one
/// candidate, and that case needs no allocation.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    first: Option<Location>,
    more: Vec<Location>,
}

impl Candidates {
    fn of(shard: &Shard, hash: KeyHash) -> Self {
        let mut places = shard.candidates(hash);
        Self { first: places.next(), more: places.collect() }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Location> + '_ {
        self.first.into_iter().chain(self.more.iter().copied())
    }

    /// Whether the index still has the same candidates.
    pub(super) fn are_unchanged_in(&self, shard: &Shard, hash: KeyHash) -> bool {
        shard.candidates(hash).eq(self.iter())
    }
}

/// The index entries of a hash at one moment.
pub(super) struct Lookup {
    pub(super) candidates: Candidates,
    /// The sequence of the last removal in the shard.
    pub(super) removed_at: u64,
    /// The number of writes that the shard has had.
    pub(super) writes: u64,
    /// Keeps the segments of the candidates open.
    pub(super) view: View,
}

/// What the index has for a key.
pub(super) enum Indexed {
    Resident(Found),
    Records(Lookup),
}

/// The result of looking up a key and reading its record.
pub(super) struct Found {
    pub(super) hash: KeyHash,
    /// All candidates at the time of the lookup. Comparing them with the index detects later changes.
    pub(super) candidates: Candidates,
    /// The location of the key's record, if it has one.
    pub(super) place: Option<Location>,
    /// The record's type, expiry time and, if requested, its value. This field is set even if the record has expired.
    /// A key that a flush hides has expired at [`FLUSHED_AT`].
    pub(super) content: Option<Content>,
    /// See [`Lookup::writes`]; `None` if the content is that of a resident.
    pub(super) writes: Option<u64>,
    /// The result may be returned to the client once all records up to this sequence are durable. For an existing key,
    /// this is the sequence of its record, or of the flush that hides it. For a missing key, this is the sequence of the last removal in the key's
    /// shard. That removal may have removed this key, and a crash could still undo the removal.
    pub(super) sequence: u64,
}

impl Found {
    pub(super) const fn is_resident(&self) -> bool {
        self.writes.is_none()
    }

    /// Whether the key's record is the head of a collection or of a paged string, even an expired one.
    pub(super) fn is_head(&self) -> bool {
        self.content.as_ref().is_some_and(|content| content.kind != Kind::String)
    }

    /// Whether the key has a record that has expired, or whose fields all have.
    pub(super) fn is_expired(&self, clock: &Clock) -> bool {
        // Read the clock only for keys that expire.
        self.content.as_ref().and_then(Content::ends_at).is_some_and(|at| at <= clock.now())
    }
}

/// Read access to the keys of a store. Clones read the same store.
#[derive(Clone)]
pub(super) struct Reader {
    pub(super) index: Arc<Index>,
    pub(super) log: Arc<StoreLog>,
    pub(super) clock: Clock,
    pub(super) flushes: Arc<CurrentFlushes>,
}

impl Reader {
    /// Searches the index for a hash. Reads no record.
    pub(super) fn look_up(&self, hash: KeyHash) -> Lookup {
        self.look_up_in(&self.lock(hash), hash)
    }

    /// Like [`look_up`](Self::look_up), unless the key has a resident with what the caller wants.
    #[inline]
    pub(super) fn look_up_key(&self, hash: KeyHash, key: &[u8], wants_value: bool) -> Indexed {
        let mut shard = self.lock(hash);
        if let Some(resident) = shard.residents.get(hash.bits, key, wants_value) {
            let (content, sequence) = (Some(resident.content.clone()), resident.sequence);
            let candidates = Candidates::of(&shard, hash);
            // Only the records tell which of several candidates belongs to the key.
            if let Some(place) = candidates.first.filter(|_| candidates.more.is_empty()) {
                return Indexed::Resident(Found {
                    hash,
                    candidates,
                    place: Some(place),
                    content,
                    writes: None,
                    sequence,
                });
            }
        }
        Indexed::Records(self.look_up_in(&shard, hash))
    }

    #[inline]
    fn lock(&self, hash: KeyHash) -> MutexGuard<'_, Shard> {
        let shard = self.index.lock(hash);
        // A shard stores hashes and locations in two arrays. Prefetching both arrays costs one memory latency instead
        // of two.
        prefetch(&shard.slots_near(hash));
        shard
    }

    #[inline]
    fn look_up_in(&self, shard: &Shard, hash: KeyHash) -> Lookup {
        // Get the view (a snapshot of the segment table) under the shard's lock. A segment is removed only after the
        // index stops referring to it, so the view has the segment of every candidate.
        let view = self.log.segments.view();
        let (removed_at, writes) = (shard.removed_at, shard.residents.writes());
        Lookup { candidates: Candidates::of(shard, hash), removed_at, writes, view }
    }

    /// An upper bound for the size of a key's value, in bytes: a record is at least as long as its value.
    pub(super) fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        let hash = self.index.hash(key);
        let most = self.index.lock(hash).candidates(hash).map(Location::charge_bytes).max();
        most.map_or(0, |bytes| usize::try_from(bytes).expect("a record fits into memory"))
    }

    /// Whether the record of a key is short enough to be the head of a paged string. Reads only the index.
    pub(super) fn may_be_paged(&self, key: &[u8]) -> bool {
        // JSON needs up to six bytes for each byte of the key.
        self.log.segments.may_have_paged_strings()
            && (1..=MAX_PAGED_HEAD_BYTES + 6 * key.len()).contains(&self.value_bytes_at_most(key))
    }

    /// The head of a paged string; `None` for other keys, and for a record that can't be read.
    pub(super) fn paged_head(&self, key: &[u8]) -> Option<Content> {
        self.find(self.index.hash(key), key, false).ok()?.content.filter(Content::is_paged)
    }

    /// Reads the candidate records of a key one after another. The caller must not hold the shard's lock, because this
    /// may read from the disk. Stops at the first record for which `read` returns `Some`, and returns the record's
    /// location with that result. `buffer` holds one record, and can be reused for several searches.
    ///
    /// # Errors
    /// `Corruption` if a candidate's record is damaged or replaced by another one, and I/O errors.
    pub(super) fn search<T>(
        &self,
        key: &[u8],
        candidates: &Candidates,
        view: &View,
        buffer: &mut Vec<u8>,
        mut read: impl FnMut(&Line<'_>) -> std::result::Result<Option<T>, RecordError>,
    ) -> Result<Option<(Location, T)>> {
        for place in candidates.iter() {
            let found = self.with_line(view, place, buffer, |line| match read(&line)? {
                None => check_collision(&self.index, key, line.payload).map(|()| None),
                found => Ok(found),
            })?;
            if let Some(found) = found {
                return Ok(Some((place, found)));
            }
        }
        Ok(None)
    }

    /// Looks up a key, with its value if `wants_value` is set. If the key has a stray entry (see `index.rs`), the result
    /// has the hash of that entry.
    ///
    /// # Errors
    /// As [`search`](Self::search).
    #[inline]
    pub(super) fn find(&self, hash: KeyHash, key: &[u8], wants_value: bool) -> Result<Found> {
        if self.flushes.is_running() {
            return self.find_during_flush(hash, key, wants_value);
        }
        self.find_stored(hash, key, wants_value)
    }

    #[cold]
    fn find_during_flush(&self, hash: KeyHash, key: &[u8], wants_value: bool) -> Result<Found> {
        let flushes = self.flushes.get();
        let mut found = self.find_stored(hash, key, wants_value)?;
        if let Some(content) = &mut found.content
            && let Some(running) = flushes.hiding(key, found.sequence)
        {
            content.expires_at = Some(FLUSHED_AT);
            found.sequence = running.sequence;
        }
        Ok(found)
    }

    #[inline]
    fn find_stored(&self, hash: KeyHash, key: &[u8], wants_value: bool) -> Result<Found> {
        match hash.stray() {
            None => self.find_at(hash, key, wants_value),
            Some(stray) => find_at_either(hash, stray, &|hash| self.find_at(hash, key, wants_value)),
        }
    }

    /// Like [`find`](Self::find), but always reads the record, and ignores flushes. A resident would hide its damage.
    pub(super) fn read_record(&self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        let hash = self.index.hash(key);
        let read_at = |hash| self.read_candidates(self.look_up(hash), hash, key, wants_value);
        let found = hash.stray().map_or_else(|| read_at(hash), |stray| find_at_either(hash, stray, &read_at))?;
        Ok(found.content.map(Content::into_held))
    }

    fn find_at(&self, hash: KeyHash, key: &[u8], wants_value: bool) -> Result<Found> {
        match self.look_up_key(hash, key, wants_value) {
            Indexed::Resident(found) => Ok(found),
            Indexed::Records(lookup) => self.read_candidates(lookup, hash, key, wants_value),
        }
    }

    #[inline]
    fn read_candidates(&self, lookup: Lookup, hash: KeyHash, key: &[u8], wants_value: bool) -> Result<Found> {
        let Lookup { candidates, removed_at, writes, view } = lookup;
        let mut buffer = SPARE.take();
        let found = self.search(key, &candidates, &view, &mut buffer, |line| {
            let Some(element) = record::last_element(line.payload, key)? else { return Ok(None) };
            let needs_value = wants_value || element.field_times().is_some() || element.is_paged();
            let value = element.value.filter(|_| needs_value).map(Text::to_bytes).transpose()?;
            let held = Held::of_kind(element.kind, value.map(Cow::into_owned).unwrap_or_default(), element.expires_at);
            Ok(Some((line.sequence, held.into())))
        })?;
        if buffer.capacity() <= MAX_SPARE_BYTES {
            SPARE.set(buffer);
        }
        let (place, sequence, content) = match found {
            Some((place, (sequence, content))) => (Some(place), sequence, Some(content)),
            None => (None, removed_at, None),
        };
        Ok(Found { hash, candidates, place, content, writes: Some(writes), sequence })
    }

    /// The value and expiry of a key, unless it has expired.
    pub(super) fn unexpired(&self, key: &[u8]) -> Result<Option<Held>> {
        let found = self.find(self.index.hash(key), key, true)?;
        let is_expired = found.is_expired(&self.clock);
        Ok(found.content.filter(|_| !is_expired).map(Content::into_held))
    }

    /// Reads the line at a location, verifies the line and passes it to `parse`. The line is read into `buffer`, unless
    /// it is still in the log's write buffer.
    ///
    /// # Errors
    /// `Corruption` if the line is damaged or `parse` fails, `Poisoned` if the line was never written
    /// to the file, and I/O errors.
    pub(super) fn with_line<T>(
        &self,
        view: &View,
        location: Location,
        buffer: &mut Vec<u8>,
        parse: impl FnOnce(Line<'_>) -> std::result::Result<T, RecordError>,
    ) -> Result<T> {
        let (segment, offset) = (view.segment(location.slot()), location.offset());
        let corrupt = |sequence, reason: &str| segment.corruption(self.log.storage.as_ref(), offset, sequence, reason);
        let parsed = |bytes: &[u8]| {
            let line = frame::read_line(bytes).map_err(|defect| corrupt(0, defect.reason()))?;
            parse(line).map_err(|error| corrupt(line.sequence, &error.to_string()))
        };
        if let Some(bytes) = self.log.commit.unwritten_bytes(segment, offset, 0) {
            return parsed(&bytes);
        }
        let end = segment.written.load(Ordering::Acquire);
        if offset >= end
            && let Some(error) = self.log.commit.poisoned()
        {
            return Err(error);
        }
        match segment.mapped() {
            Some(file) => copy_line(file, location, buffer),
            None => read_line_at(segment.file.as_ref(), location, end, buffer)
                .map_err(|error| segment.read_failed(self.log.storage.as_ref(), offset, error))?,
        }
        parsed(buffer)
    }
}

/// Looks up a key at its hash, and then at that of its stray entry.
#[inline(never)]
fn find_at_either(hash: KeyHash, stray: KeyHash, find_at: &dyn Fn(KeyHash) -> Result<Found>) -> Result<Found> {
    let found = find_at(hash)?;
    if found.place.is_some() {
        return Ok(found);
    }
    let stray = find_at(stray)?;
    Ok(if stray.place.is_some() { stray } else { Found { sequence: found.sequence.max(stray.sequence), ..found } })
}

/// Checks for a hash collision when the index has returned a record that does not contain `key`. The index entry is
/// correct only if the record contains another key with the same hash.
///
/// # Errors
/// [`RecordError::Misplaced`] if the record has no such key, or the reason why the payload is not a record.
pub(super) fn check_collision(index: &Index, key: &[u8], payload: &[u8]) -> std::result::Result<(), RecordError> {
    part_with_hash(index, payload, index.hash(key)).map(drop)
}

/// The mutation of a record that an index entry refers to. The keys of a line have different hashes, so `hash` selects
/// at most one of them. The value of a single set is not searched.
///
/// # Errors
/// As [`check_collision`].
pub(super) fn part_with_hash<'a>(
    index: &Index,
    payload: &'a [u8],
    hash: KeyHash,
) -> std::result::Result<Part<'a>, RecordError> {
    let mut last = None;
    for element in Elements::of(payload) {
        let element = element?;
        let key = element.key.to_bytes()?;
        if index.has_hash(&key, hash) {
            last = Some(Part { key, element });
        }
    }
    last.ok_or(RecordError::Misplaced)
}

/// Reads the line at a location into `buffer`, without verifying it. The buffer may get extra bytes after the line.
/// `end` is the offset up to which the file is written.
///
/// # Errors
/// I/O errors.
pub(super) fn read_line_at(
    file: &dyn StorageFile,
    location: Location,
    end: u64,
    buffer: &mut Vec<u8>,
) -> std::io::Result<()> {
    let available = usize::try_from(end.saturating_sub(location.offset())).unwrap_or(usize::MAX);
    let known = location.line_bytes_at_most();
    buffer.resize(known.unwrap_or(BATCH_READ_BYTES).min(available), 0);
    read_exact_at(file, buffer, location.offset())?;
    // The line's length field is not verified yet, so never read beyond the end of the file.
    let announced = frame::announced_bytes(buffer).unwrap_or(0).min(available);
    if known.is_some() || announced <= buffer.len() {
        return Ok(());
    }
    buffer.resize(announced, 0);
    read_exact_at(file, buffer, location.offset())
}

/// Copies the line at a location from a memory-mapped file into `buffer`, without verifying it. The buffer may get
/// extra bytes after the line.
fn copy_line(file: &[u8], location: Location, buffer: &mut Vec<u8>) {
    let offset = usize::try_from(location.offset()).expect("an offset into memory");
    let rest = file.get(offset..).unwrap_or_default();
    let known = location.line_bytes_at_most().or_else(|| frame::announced_bytes(rest));
    buffer.clear();
    buffer.extend_from_slice(&rest[..known.unwrap_or(0).min(rest.len())]);
}
