//! Reads a page of a scan: goes through the index in the order of hashes, and reads the record of each entry. A scan
//! can also write: it removes the expired keys that it finds.
//!
//! Invariants:
//! * a key has one hash, and one index entry as long as the key exists. So a scan finds every key at most once;
//! * a key that exists during the whole scan is found exactly once, even if its record moves or its shard grows;
//! * entries with the same hash are on the same page;
//! * if a page omits an expired key, the page waits until the key's removal is durable, as `update.rs` explains.

use std::borrow::Cow;
use std::ops::Range;

use super::cold::request_if_cold;
use super::index::{Index, KeyHash, SHARDS, shards_of, spaces_of};
use super::location::Location;
use super::mutate::Writer;
use super::paged::find_joined;
use super::read::{Reader, part_with_hash};
use super::record::Text;
use super::response::wait_until_visible;
use crate::error::Result;
use crate::execution::draft::{KeyPage, check_listed, collect_listed};
use crate::execution::flushes::Flushes;
use crate::interface::kind::Kind;
use crate::interface::limits::MAX_PAGE_KEYS;
use crate::interface::scan::{Cursor, Entry, PageBuilder, Scan, TypedPage};
use crate::log::segments::table::View;
use crate::system::sync::atomic::Ordering;

/// How many entries of a shard are copied at once under the shard's lock. The copy takes a few microseconds.
const SLICE_ENTRIES: usize = 256;
/// A short page copies only about as many entries as it needs, but at least this many.
const MIN_SLICE_ENTRIES: usize = 16;
/// Each record counts as `1 + size / COUNTED_BYTES` records towards a page's limit of `MAX_PAGE_RECORDS`. So a page
/// ends after reading about 20 MB, even if the records are long. The size matters because a scan reads every record
/// completely, even if its key does not match.
const COUNTED_BYTES: u64 = 1024;
/// A page ends after this many reads of the disk, which take a quarter of a second on a network volume. They run one
/// after the other, so that a scan leaves most of the disk's rate to other requests.
const MAX_COLD_RECORDS: usize = 256;
/// Until a page meets a cold record, it checks only one of this many. A check takes as long as a cached read.
const COLD_SAMPLE: usize = 8;

/// Reads one page from the index's spaces with these numbers. Without `remove_expired`, it has expired and hidden keys too. With
/// `strings`, it shows a paged string as a string, and otherwise as the list that is stored.
pub(super) fn scan(
    reader: &Reader,
    remove_expired: Option<&dyn Fn(Vec<Vec<u8>>)>,
    strings: Option<&Writer>,
    scan: &Scan,
    spaces: Range<usize>,
) -> Result<TypedPage> {
    let mut expired = Vec::new();
    let flushes = remove_expired.and_then(|_| reader.flushes.if_running());
    let (page, mut sequence) =
        read_page(reader, strings, flushes.as_deref(), scan, spaces, remove_expired.map(|_| &mut expired))?;
    if let Some(remove_expired) = remove_expired.filter(|_| !expired.is_empty()) {
        remove_expired(expired);
        sequence = reader.log.commit.appended_sequence();
    }
    wait_until_visible(&reader.log, sequence).map(|()| page)
}

/// Implements [`Source::page_of_keys`](crate::Source::page_of_keys), and waits for nothing. A cursor of another index
/// begins the scan again, because scripts keep their cursors across restarts.
pub(super) fn page_of_keys(reader: &Reader, database: u8, cursor: u64, count: usize) -> Result<KeyPage> {
    let is_own = |cursor: &Cursor| cursor.position_in(reader.index.fingerprint(), SHARDS).is_ok();
    let after = Some(Cursor::from_number(cursor)).filter(|after| cursor != 0 && is_own(after));
    let scan = Scan { after, max_keys: count.min(MAX_PAGE_KEYS), values: false, ..Scan::default() };
    let (page, _) =
        read_page(reader, None, reader.flushes.if_running().as_deref(), &scan, spaces_of(Some(database)), None)?;
    let next = page.next.as_ref().and_then(Cursor::to_number).unwrap_or(0);
    Ok((page.into_keys().collect(), next))
}

/// Returns a page, and the sequence that must be durable before a client sees it. With `expired`, the expired keys go
/// there instead of into the page. The page lacks the keys that `flushes` hide.
pub(super) fn read_page(
    reader: &Reader,
    strings: Option<&Writer>,
    flushes: Option<&Flushes>,
    scan: &Scan,
    spaces: Range<usize>,
    mut expired: Option<&mut Vec<Vec<u8>>>,
) -> Result<(TypedPage, u64)> {
    // A cursor counts the shards from here, so that it is short enough for a number in a scan of one space.
    let first_shard = spaces.start * SHARDS;
    let (skipped_shards, mut bits) = begin_of(&reader.index, scan, spaces.len() * SHARDS)?;
    let shards = reader.index.spaces().filter(|space| spaces.contains(space)).flat_map(shards_of);
    let mut shards = shards.filter(|shard| *shard >= first_shard + skipped_shards).peekable();
    let (mut page, mut buffer, mut entries) = (PageBuilder::new(scan), Vec::new(), Vec::new());
    // The highest sequence among the page's records and the removals in the scanned shards.
    let mut sequence = flushes.map_or(0, Flushes::last_sequence);
    let (mut records, mut cold_records) = (0, 0);
    let next = 'page: loop {
        let Some(&shard) = shards.peek() else { break None };
        let locked = reader.index.lock_shard(shard);
        let (slice, next_bits) = locked.slice(bits, page.room().clamp(MIN_SLICE_ENTRIES, SLICE_ENTRIES));
        // Get the view (a snapshot of the segment table) under the shard's lock. A segment is removed only after the
        // index stops referring to it, so the view has the segment of every entry in the slice.
        let view = reader.log.segments.view();
        sequence = sequence.max(locked.removed_at);
        drop(locked);
        for group in slice.chunk_by(|(one, _), (next, _)| one == next) {
            let hash = KeyHash::at(shard, group[0].0);
            if cold_records >= MAX_COLD_RECORDS {
                break 'page Some(hash);
            }
            let may_be_wanted =
                |place| may_have_type(scan, place, &view) && !is_surely_hidden(flushes, hash, place, &view);
            for (_, place) in group.iter().filter(|(_, place)| may_be_wanted(*place)) {
                if cold_records > 0 || records % COLD_SAMPLE == 0 {
                    cold_records += usize::from(request_if_cold(view.segment(place.slot()), *place));
                }
                records += 1;
                let mut read =
                    read_entry(reader, hash, *place, &view, scan, &mut buffer)?.filter(|it| it.is_visible(flushes));
                if let Some(writer) = strings
                    && let Some(head) = read.take_if(|scanned| scanned.is_paged)
                {
                    read = as_string(writer, head, scan, &mut sequence)?;
                }
                let Some(Scanned { sequence: written, entry, kind, ends_at, .. }) = read else { continue };
                sequence = sequence.max(written);
                match expired.as_mut().filter(|_| ends_at.is_some_and(|at| at <= reader.clock.now())) {
                    Some(expired) => expired.push(entry.key),
                    None => entries.push((entry, kind)),
                }
            }
            if !page.push_group(count_of(group), &mut entries) {
                break 'page Some(hash);
            }
        }
        shards.next_if(|_| next_bits.is_none());
        bits = next_bits.unwrap_or(0);
    };
    let next = next.map(|hash| (u16::try_from(hash.shard - first_shard).expect("a few thousand shards"), hash.bits));
    Ok((page.finish(next.map(|(shard, bits)| Cursor::at_hash(reader.index.fingerprint(), shard, bits))), sequence))
}

/// All stored keys of a database, even those that have expired or are not durable, but no hidden ones. Unlike a scan, it
/// takes no key lock.
pub(super) fn list_keys(reader: &Reader, database: u8) -> Result<Vec<Vec<u8>>> {
    let flushes = reader.flushes.get();
    let flushes = Some(&*flushes).filter(|flushes| flushes.is_running_in(Some(database)));
    if flushes.is_none() {
        check_listed(usize::try_from(reader.index.entries_in(database.into())).unwrap_or(usize::MAX))?;
    }
    let scan = &Scan { values: false, ..Scan::default() };
    let shards = reader.index.spaces().filter(|space| *space == usize::from(database)).flat_map(shards_of);
    collect_listed(shards.flat_map(|shard| {
        let (locked, mut places, mut next_bits) = (reader.index.lock_shard(shard), Vec::new(), Some(0));
        while let Some(bits) = next_bits {
            let (slice, next) = locked.slice(bits, SLICE_ENTRIES);
            places.extend(slice);
            next_bits = next;
        }
        let (view, mut buffer) = (reader.log.segments.view(), Vec::new());
        places.into_iter().filter_map(move |(bits, place)| {
            let hash = KeyHash::at(shard, bits);
            if is_surely_hidden(flushes, hash, place, &view) {
                return None;
            }
            let read = read_entry(reader, hash, place, &view, scan, &mut buffer);
            read.map(|found| found.filter(|it| it.is_visible(flushes)).map(|it| it.entry.key)).transpose()
        })
    }))
}

/// Whether an entry may have a type that the scan wants, as far as that is known without reading its record.
fn may_have_type(scan: &Scan, place: Location, view: &View) -> bool {
    !scan.only_queues || view.segment(place.slot()).has_queues.load(Ordering::Acquire)
}

/// Whether a flush hides an entry, as far as that is known without reading its record: its whole database was flushed
/// after the last record of its segment.
fn is_surely_hidden(flushes: Option<&Flushes>, hash: KeyHash, place: Location, view: &View) -> bool {
    let running = flushes.and_then(|flushes| flushes.of_database(u8::try_from(hash.space()).ok()?));
    running.is_some_and(|running| {
        let sealed = view.segment(place.slot()).sealed.get();
        running.flush.prefix.is_empty() && sealed.is_some_and(|sealed| sealed.last < running.sequence)
    })
}

/// The shard and the hash at which a page begins, in a scan of `shards` shards.
fn begin_of(index: &Index, scan: &Scan, shards: usize) -> Result<(usize, u32)> {
    scan.checked()?.map_or(Ok((0, 0)), |cursor| cursor.position_in(index.fingerprint(), shards))
}

/// A record that a scan has read.
struct Scanned {
    sequence: u64,
    entry: Entry,
    kind: Kind,
    /// When the key or the last of its fields expires.
    ends_at: Option<u64>,
    is_paged: bool,
}

impl Scanned {
    fn is_visible(&self, flushes: Option<&Flushes>) -> bool {
        flushes.is_none_or(|flushes| flushes.hiding(&self.entry.key, self.sequence).is_none())
    }
}

/// The head of a paged string as clients see it. For its value, the key is read again, and may have changed. That raises
/// `sequence`.
fn as_string(writer: &Writer, head: Scanned, scan: &Scan, sequence: &mut u64) -> Result<Option<Scanned>> {
    if !scan.values {
        return Ok(Some(Scanned { kind: Kind::String, ..head }));
    }
    let (held, written) = find_joined(writer, &head.entry.key)?;
    *sequence = written.max(*sequence);
    let Some(held) = held else { return Ok(None) };

    let ends_at = held.ends_at();
    let value = (held.kind == Kind::String).then_some(held.value);
    let entry = Entry { key: head.entry.key, value, expires_at: held.expires_at };
    Ok(Some(Scanned { entry, kind: held.kind, ends_at, ..head }))
}

/// Reads the record of an index entry; `None` unless its key has the scan's prefix.
fn read_entry(
    reader: &Reader,
    hash: KeyHash,
    place: Location,
    view: &View,
    scan: &Scan,
    buffer: &mut Vec<u8>,
) -> Result<Option<Scanned>> {
    reader.with_line(view, place, buffer, |line| {
        let part = part_with_hash(&reader.index, line.payload, hash)?;
        if !part.sets() || !part.key.starts_with(&scan.prefix) {
            return Ok(None);
        }
        let kind = part.element.kind;
        let value =
            part.element.value.filter(|_| scan.values && kind == Kind::String).map(Text::to_bytes).transpose()?;
        let expires_at = part.element.expires_at;
        let entry = Entry { key: part.key.into_owned(), value: value.map(Cow::into_owned), expires_at };
        let is_paged = part.element.is_paged();
        Ok(Some(Scanned { sequence: line.sequence, entry, kind, ends_at: part.element.ends_at(), is_paged }))
    })
}

/// Returns how much the records in `group`, which share one hash, count towards `MAX_PAGE_RECORDS`. A short record
/// counts as one record, and a long record as several.
fn count_of(group: &[(u32, Location)]) -> usize {
    let bytes: u64 = group.iter().map(|(_, place)| place.charge_bytes()).sum();
    group.len() + usize::try_from(bytes / COUNTED_BYTES).expect("records fit into memory")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine_calls::EngineCalls as _;
    use crate::interface::limits::{MAX_BATCH_OPERATIONS, MAX_PAGE_RECORDS};
    use crate::storage::MemoryStorage;
    use crate::system::sync::Arc;
    use crate::{KvStore, KvsEngine as _, Mutation, Options};

    /// This test needs a large store. The matching keys must come after more records than one page may read, and a
    /// shard must have more entries than one slice.
    #[test]
    fn a_scan_resumes_across_page_and_slice_boundaries() {
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), Options::default()).unwrap();
        let is_last = |key: &String| store.core().reader.index.hash(key.as_bytes()).shard == SHARDS - 1;
        let names = (0..).map(|number| format!("wanted-{number}")).filter(is_last);
        let mut wanted: Vec<String> = names.take(2 * SLICE_ENTRIES + 1).collect();
        let others = (0..MAX_PAGE_RECORDS + 1_000).map(|number| format!("other-{number}"));
        let keys: Vec<String> = others.chain(wanted.iter().cloned()).collect();
        for keys in keys.chunks(MAX_BATCH_OPERATIONS) {
            let set = |key: &String| Mutation::Set { key: key.as_str().into(), value: vec![b'x'; 100] };
            store.write_batch(keys.iter().map(set).collect()).unwrap();
        }
        let max_keys = SLICE_ENTRIES * 3 / 2;
        let mut scan = Scan { prefix: b"wanted-".to_vec(), max_keys, values: false, ..Scan::default() };
        let first = store.scan(&scan).unwrap();
        assert!(first.entries.is_empty() && first.next.is_some(), "a page reads a limited number of records");
        scan.after = first.next;
        let pages = store.entries_of(scan);
        let mut found: Vec<String> = pages.map(|entry| String::from_utf8(entry.unwrap().key).unwrap()).collect();
        found.sort();
        wanted.sort();
        assert_eq!(found, wanted, "each once");
    }

    #[test]
    fn long_records_end_a_page_early() {
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), Options::default()).unwrap();
        for number in 0..100 {
            store.set(format!("other-{number}"), vec![b'x'; 256 * 1024]).unwrap();
        }
        store.set("wanted-1", "v").unwrap();
        let mut scan = Scan { prefix: b"wanted-".to_vec(), ..Scan::default() };
        let first = store.scan(&scan).unwrap();
        assert!(first.next.is_some(), "a page read 25 MB");
        scan.after = first.next;
        let rest = store.entries_of(scan).filter(Result::is_ok).count();
        assert_eq!(first.entries.len() + rest, 1, "the next page finds the wanted key");
    }
}
