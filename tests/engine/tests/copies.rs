//! Tests that a slow copy of a store costs neither a write nor the cache.

use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::backup::Outgoing;
use kvs_engine::cache::Cache;
use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::verify::verify_storage;
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine as _, Options, Result};
use kvs_testing::Hooked;

use crate::support::wait_until;
use crate::volume::Volume;

const VOLUME_BYTES: u64 = 1 << 20;
/// These keys fill 60 % of the volume, and 40 segments.
const KEYS: u64 = 600;
const KEYS_OF_SEGMENT: u64 = 15;

fn filled(cache: Option<Cache>) -> (KvStore, Arc<Volume>) {
    let volume = Volume::new(VOLUME_BYTES, 0);
    let options =
        Options { segment_bytes: 16 * 1024, compaction_threshold_bytes: u64::MAX, cache, ..Options::default() };
    let store = KvStore::open_storage(volume.clone(), options).unwrap();
    write(&store, 0..KEYS, b'a');
    (store, volume)
}

fn write(store: &KvStore, keys: Range<u64>, byte: u8) {
    keys.for_each(|key| store.set(key.to_string(), [byte; 1000]).unwrap());
}

/// Overwrites and compacts the keys of a segment.
fn replace(store: &KvStore, segment: u64) {
    write(store, segment * KEYS_OF_SEGMENT..KEYS.min((segment + 1) * KEYS_OF_SEGMENT), b'b');
    store.compact().unwrap();
}

/// Makes a backup whose target calls `meanwhile` with the position of each segment.
fn back_up(store: &KvStore, meanwhile: fn(&KvStore, u64)) -> Result<MemoryStorage> {
    let (target, source, position) = (MemoryStorage::new(), store.clone(), AtomicU64::new(0));
    let slow = Hooked::new(&target, move |call, name| {
        if call == "create" && name.ends_with(".log") {
            meanwhile(&source, position.fetch_add(1, Ordering::SeqCst));
        }
        Ok(())
    });
    store.backup_storage(&*slow, &[]).map(|_| target)
}

fn receive(copy: &Outgoing, meanwhile: impl Fn(u64)) -> Result<MemoryStorage> {
    let target = MemoryStorage::new();
    for (position, (name, bytes)) in copy.files().iter().enumerate() {
        meanwhile(position as u64);
        let mut content = vec![0; usize::try_from(*bytes).unwrap()];
        (0..).step_by(5000).zip(content.chunks_mut(5000)).try_for_each(|(at, chunk)| copy.read(position, at, chunk))?;
        target.create(name).unwrap().write_at(&content, 0).unwrap();
    }
    Ok(target)
}

fn assert_has_all(copy: Result<MemoryStorage>, byte: u8) {
    let copy = copy.unwrap();
    assert!(verify_storage(&copy).unwrap().findings.is_empty());
    let store = KvStore::open_storage(Arc::new(copy), Options { segment_bytes: 4096, ..Options::default() }).unwrap();
    assert!((0..KEYS).all(|key| store.get(key.to_string()).unwrap() == Some(vec![byte; 1000])));
}

#[test]
fn a_backup_first_sends_and_releases_the_segments_that_were_replaced() {
    let from_the_end = |store: &KvStore, position| replace(store, (KEYS / KEYS_OF_SEGMENT).saturating_sub(position));
    assert_has_all(back_up(&filled(None).0, from_the_end), b'a');
}

#[test]
fn the_copy_for_a_member_releases_what_it_has_sent() {
    let (store, _) = filled(None);
    assert_has_all(receive(&store.backup_outgoing(&[]).unwrap(), |position| replace(&store, position)), b'a');
}

#[test]
fn stalled_copies_fail_instead_of_a_write_and_can_be_repeated() {
    let (store, _) = filled(None);
    let outgoing = store.backup_outgoing(&[]).unwrap();
    let backup = back_up(&store, |store, _| (0..KEYS / KEYS_OF_SEGMENT).for_each(|segment| replace(store, segment)));
    for error in [backup, receive(&outgoing, |_| ())].map(|copy| copy.map(drop).unwrap_err()) {
        assert!(matches!(&error, Error::Io { source, .. } if source.kind() == ErrorKind::StorageFull), "{error}");
        assert!(error.to_string().contains("enlarge the volume by 1 MiB"), "{error}");
    }
    assert_has_all(back_up(&store, |_, _| ()), b'b');
}

#[test]
fn a_stalled_copy_does_not_shrink_the_cache() {
    let (store, volume) = filled(Some(Cache { databases: vec![0], ..Cache::default() }));
    write(&store, KEYS..760, b'a');
    wait_until("the cache has its full size", || volume.free_bytes() >= VOLUME_BYTES / 4);
    let (keys, copy) = (store.count(None).unwrap(), store.backup_outgoing(&[]).unwrap());
    write(&store, 760..810, b'a');
    wait_until("the oldest keys are evicted", || store.count(None).unwrap() < keys + 50);
    // An evictor that waits for free space empties the cache in this time.
    std::thread::sleep(std::time::Duration::from_millis(200));
    assert!(store.count(None).unwrap() > keys * 9 / 10);
    receive(&copy, |_| ()).unwrap();
}

#[test]
fn a_volume_that_runs_short_is_compacted_before_a_write_is_refused() {
    let volume = Volume::new(8 << 20, 0);
    let options = Options { segment_bytes: 64 << 10, ..Options::default() };
    let store = KvStore::open_storage(volume.clone(), options).unwrap();
    // A third of the log is then reclaimable, which alone starts no compaction. The reserve is 1 MiB.
    for number in (0..1_000).cycle().take(1_700).take_while(|_| volume.free_bytes() > 1_600 << 10) {
        store.set(number.to_string(), [b'x'; 4_000]).unwrap();
    }
    wait_until("a compaction has run", || store.stats().compactions > 0);
}
