//! Prefetches the data of several keys into the CPU cache before they are looked up: first the index slots of all keys,
//! then their records. In this way, the cache misses of many keys overlap. A compaction prefetches only the index
//! slots, because it has read the records already.
//!
//! Invariant: prefetching never changes a result. If the data changes before a key is looked up, the lookup is only
//! slower.

use super::batch;
use super::index::{Index, KeyHash};
use super::read::{Lookup, Reader};
use super::record::Elements;
use crate::log::format::frame;
use crate::prefetch::{self, LINE_BYTES};

/// How many keys are prefetched together. With more keys, the prefetched data would not fit into the L1 cache.
pub(super) const KEYS: usize = 32;
/// How many bytes of a long record are prefetched. The CPU's hardware prefetcher loads the rest.
const RECORD_BYTES: usize = 512;
/// How much of a batch's line is prefetched, in bytes. The index does not store the line's length. This size nearly
/// always covers the whole line. A reader needs the whole line to verify its checksum, even for one mutation.
pub(super) const BATCH_BYTES: usize = batch::LINE_BYTES + 256;

/// Prefetches everything that looking up these keys needs.
pub(super) fn prefetch(reader: &Reader, keys: &[&[u8]]) {
    for keys in keys.chunks(KEYS) {
        for hash in &hash_and_prefetch(&reader.index, keys)[..keys.len()] {
            look_up_and_prefetch(reader, *hash);
        }
    }
}

/// Hashes at most [`KEYS`] keys and prefetches their index slots. A single key is not prefetched, because that
/// would save no time.
pub(super) fn hash_and_prefetch(index: &Index, keys: &[&[u8]]) -> [KeyHash; KEYS] {
    let mut hashes = [KeyHash::at(0, 0); KEYS];
    for (hash, key) in hashes.iter_mut().zip(keys) {
        *hash = index.hash(key);
        if keys.len() > 1 {
            index.prefetch(*hash);
        }
    }
    hashes
}

/// Searches the index for a hash. Prefetches the first candidate record if its segment file is memory-mapped.
pub(super) fn look_up_and_prefetch(reader: &Reader, hash: KeyHash) -> Lookup {
    let lookup = reader.look_up(hash);
    if let Some(place) = lookup.candidates.iter().next()
        && let Some(file) = lookup.view.segment(place.slot()).mapped()
    {
        let offset = usize::try_from(place.offset()).expect("an offset into memory");
        let length = place.line_bytes_at_most().map_or(BATCH_BYTES, |bytes| bytes.min(RECORD_BYTES));
        // Align the start to a cache line. Otherwise, stepping by whole cache lines would often skip the record's last
        // cache line.
        prefetch::elements(file, offset - offset % LINE_BYTES..offset + length);
    }
    lookup
}

/// Prefetches an index slot for each of the next log lines, using the line's first key. Returns the total size of these
/// lines in bytes. The lines are not verified here, but later, when they are read.
pub(super) fn prefetch_lines(index: &Index, lines: &[u8]) -> u64 {
    let mut rest = lines;
    for _ in 0..KEYS {
        let Some((line, behind)) = frame::announced_bytes(rest).and_then(|count| rest.split_at_checked(count)) else {
            break;
        };
        let first = Elements::of(&line[frame::PREFIX_BYTES..line.len() - 1]).next();
        if let Some(Ok(key)) = first.and_then(|first| Some(first.ok()?.key.to_bytes())) {
            index.prefetch(index.hash(&key));
        }
        rest = behind;
    }
    (lines.len() - rest.len()) as u64
}

#[cfg(test)]
mod tests {
    use crate::storage::MemoryStorage;
    use crate::sync::Arc;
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
