//! Prefetches the data of several keys into the CPU cache before they are looked up: first the index slots of all keys,
//! then their records. In this way, the cache misses of many keys overlap. A compaction prefetches only the index
//! slots, because it has read the records already.
//!
//! Invariant: prefetching never changes a result. If the data changes before a key is looked up, the lookup is only
//! slower.

use super::index::{Index, KeyHash, PREFETCHED_KEYS};
use super::location::Location;
use super::read::Reader;
use super::record::Elements;
use crate::log::format::frame;
use crate::log::segments::table::View;
use crate::system::prefetch::{self, Span};

/// How many bytes of a long record are prefetched. The CPU's hardware prefetcher loads the rest.
const RECORD_BYTES: usize = 512;
/// How much of a batch's line is prefetched, in bytes. The index does not store the line's length. This size nearly
/// always covers the whole line. A reader needs the whole line to verify its checksum, even for one mutation.
pub(super) const BATCH_BYTES: usize = 896;

/// Prefetches everything that looking up these keys needs.
pub(super) fn prefetch(reader: &Reader, keys: &[&[u8]]) {
    for keys in keys.chunks(PREFETCHED_KEYS) {
        hash_and_prefetch(reader, keys);
    }
}

/// Hashes at most [`PREFETCHED_KEYS`] keys, and prefetches their index slots and records. A single key is not
/// prefetched, because that would save no time.
pub(super) fn hash_and_prefetch(reader: &Reader, keys: &[&[u8]]) -> [KeyHash; PREFETCHED_KEYS] {
    let mut all_hashes = [KeyHash::at(0, 0); PREFETCHED_KEYS];
    all_hashes.iter_mut().zip(keys).for_each(|(hash, key)| *hash = reader.index.hash(key));
    if let hashes @ [_, _, ..] = &all_hashes[..keys.len()] {
        reader.index.prefetch(hashes.iter().copied());
        let (view, mut records) = (reader.log.segments.view(), [Span::default(); PREFETCHED_KEYS]);
        for (record, hash) in records.iter_mut().zip(hashes) {
            let place = reader.index.lock(*hash).candidates(*hash).next();
            *record = place.and_then(|place| span_of(&view, place)).unwrap_or_default();
        }
        prefetch::prefetch(&records[..keys.len()]);
    }
    all_hashes
}

/// The start of a record, if its segment is in the view and is memory-mapped.
fn span_of(view: &View, place: Location) -> Option<Span> {
    let offset = usize::try_from(place.offset()).ok()?;
    let length = place.line_bytes_at_most().map_or(BATCH_BYTES, |bytes| bytes.min(RECORD_BYTES));
    Some(Span::of(view.get(place.slot())?.mapped()?, offset..offset + length))
}

/// Prefetches an index slot for each of the next log lines, using the line's first key. Returns the total size of these
/// lines in bytes. The lines are not verified here, but later, when they are read.
pub(super) fn prefetch_lines(index: &Index, lines: &[u8]) -> u64 {
    let mut rest = lines;
    let next_line = || rest.split_off(..frame::announced_bytes(rest)?);
    let hash_of = |line: &[u8]| {
        let first = Elements::of(&line[frame::PREFIX_BYTES..line.len() - 1]).next()?.ok()?;
        Some(index.hash(&first.key.to_bytes().ok()?))
    };
    index.prefetch(std::iter::from_fn(next_line).take(PREFETCHED_KEYS).filter_map(hash_of));
    (lines.len() - rest.len()) as u64
}

#[cfg(test)]
mod tests {
    use crate::backend::Backend as _;
    use crate::engine_calls::EngineCalls as _;
    use crate::storage::MemoryStorage;
    use crate::system::sync::Arc;
    use crate::{KvStore, KvsEngine, Mutation, Options};

    #[test]
    fn prefetching_changes_no_value() {
        let options = Options { segment_bytes: 4 * 1024, ..Options::default() };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        let keys: Vec<String> = (0..300).map(|number| format!("key {number}")).collect();
        // Cover three cases: long values in sealed segments, batches, and records in the active segment.
        for (number, key) in keys.iter().enumerate().skip(1) {
            match number % 3 {
                0 => store.set(key.as_str(), "x".repeat(number * 10)).unwrap(),
                1 => store.set(key.as_str(), "y").unwrap(),
                _ => store.write_batch(vec![Mutation::Set { key: key.clone().into(), value: b"z".to_vec() }]).unwrap(),
            }
        }
        let asked: Vec<&[u8]> = keys.iter().map(String::as_bytes).collect();
        store.prefetch(&asked);
        store.prefetch(&[]);
        for (number, key) in keys.iter().enumerate() {
            let value = store.get(key.as_str()).unwrap();
            let expected = match number % 3 {
                _ if number == 0 => None,
                0 => Some("x".repeat(number * 10).into_bytes()),
                1 => Some(b"y".to_vec()),
                _ => Some(b"z".to_vec()),
            };
            assert_eq!(value, expected, "{key}");
        }
    }
}
