//! Tests that readers can still use a segment while a compaction deletes or reuses files.

use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::engine::KvsEngine;
use crate::kvs::KvStore;
use crate::log::segments::segment::Segment;
use crate::options::Options;
use crate::storage::read_all;
use crate::system::sync::Arc;

const KEYS: u32 = 200;

/// Compacts only on request.
fn options() -> Options {
    Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn value(number: u32, round: u32) -> String {
    format!("value {round} of {number} {}", "x".repeat(60))
}

fn fill(store: &KvStore, keys: impl Iterator<Item = u32>, round: u32) {
    keys.for_each(|number| store.set(format!("key-{number}"), value(number, round)).unwrap());
}

/// A sealed segment that the test keeps open, with a copy of its bytes.
struct Held {
    segment: Arc<Segment>,
    bytes: Vec<u8>,
}

/// Memory-maps all sealed segments, as readers do.
fn hold(store: &KvStore) -> Vec<Held> {
    let mut segments = store.core().reader.log.segments.all();
    segments.retain(|segment| segment.sealed.get().is_some());
    let held = |segment: Arc<Segment>| Held { bytes: segment.mapped().unwrap().to_vec(), segment };
    segments.into_iter().map(held).collect()
}

#[test]
fn the_map_of_the_active_segment_ends_with_the_last_record_and_survives_the_sealing() {
    let dir = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(dir.path(), options()).unwrap();
    let first = store.core().reader.log.segments.all().into_iter().min_by_key(|segment| segment.id).unwrap();
    for number in 0..KEYS {
        fill(&store, number..number + 1, 0);
        assert_eq!(store.get(format!("key-{number}")).unwrap().unwrap(), value(number, 0).into_bytes());
        let mapped = first.mapped().unwrap();
        assert!(mapped.ends_with(b"}}\n") && mapped.len() as u64 == first.header_bytes + first.record_bytes());
    }
    store.compact().unwrap();
    assert_eq!(first.mapped().unwrap(), read_all(first.file.as_ref(), first.sealed.get().unwrap().bytes).unwrap());
}

#[test]
fn a_file_with_readers_is_not_reused() {
    let dir = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(dir.path(), options()).unwrap();
    fill(&store, 0..KEYS, 0);
    // Segments are sealed in the background, so a busy machine needs more writes for them.
    let refill = |_| {
        fill(&store, 0..KEYS, 0);
        hold(&store)
    };
    let held =
        std::iter::once(hold(&store)).chain((0..100).map(refill)).find(|held| held.len() > 3).unwrap_or_default();
    assert!(held.len() > 3, "the compaction must need several steps");
    for round in 1..4 {
        fill(&store, (0..KEYS).step_by(2), round);
        store.compact().unwrap();
        for Held { segment, bytes } in &held {
            // Check the length first: reading the mapping of a truncated file raises SIGBUS.
            let length = segment.file.length().unwrap();
            assert_eq!(length, bytes.len() as u64, "round {round}: the file of {segment:?} was cut or grew");
            let read = read_all(segment.file.as_ref(), length).unwrap();
            assert!(read == *bytes, "round {round}: the file of {segment:?} was written again");
            assert!(segment.mapped().unwrap() == bytes, "round {round}: the mapping of {segment:?} shows other bytes");
        }
    }
}

/// Returns the name, inode number and open file of each segment. Keeping the file open prevents the reuse of its inode
/// number.
fn files(dir: &Path) -> Vec<(OsString, u64, File)> {
    let names = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let segments = names.filter(|path| path.extension().is_some_and(|end| end == "log"));
    let open = |path: PathBuf| {
        let file = File::open(&path).unwrap();
        (path.into_os_string(), file.metadata().unwrap().ino(), file)
    };
    segments.map(open).collect()
}

#[test]
fn a_file_without_readers_is_reused() {
    let dir = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(dir.path(), options()).unwrap();
    fill(&store, 0..KEYS, 0);
    let mut again = 0;
    for round in 1..4 {
        // Overwrite only half of the keys, so that the compactions have live records to copy.
        fill(&store, (0..KEYS).step_by(2), round);
        drop(hold(&store));
        let before = files(dir.path());
        store.compact().unwrap();
        let was_another = |(name, number, _): &&(_, _, _)| {
            before.iter().any(|(old_name, old_number, _)| old_number == number && old_name != name)
        };
        again += files(dir.path()).iter().filter(was_another).count();
        for number in 0..KEYS {
            let wanted = value(number, if number % 2 == 0 { round } else { 0 });
            assert_eq!(store.get(format!("key-{number}")).unwrap().unwrap(), wanted.into_bytes(), "round {round}");
        }
    }
    assert!(again > 0, "no compaction reused a file that had been mapped");
}
