//! Tests how recovery maps a checkpoint's slots to segments, and how it assigns slots to segments that the checkpoint
//! does not list. A slot is the small number by which an index entry refers to a segment.

use std::sync::Arc;

use super::put_empty;
use crate::engine::KvsEngine;
use crate::interface::operation::Mutation;
use crate::kvs::KvStore;
use crate::kvs::checkpoint::writer::Writer;
use crate::kvs::checkpoint::{CHECKPOINT_NAME, Covered, Unusable, read};
use crate::kvs::index::{HashKey, Index};
use crate::kvs::location::{Location, MAX_SLOTS};
use crate::kvs::record;
use crate::log::format::frame;
use crate::log::format::header::header_line;
use crate::log::format::manifest::{Holds, Manifest, Sealed, SegmentEntry};
use crate::log::format::{FORMAT_VERSION, MAX_FILE_BYTES, MAX_NUMBER, name_of};
use crate::log::recovery::test_manifest;
use crate::options::Options;
use crate::storage::{MemoryStorage, Storage, write_all_at};

const LOG: &str = "00112233445566778899aabbccddeeff";

fn put(storage: &MemoryStorage, name: &str, bytes: &[u8]) {
    write_all_at(storage.create(name).unwrap().as_ref(), bytes, 0).unwrap();
}

/// Writes a segment with one record, which sets `key` to the value `key`. Returns the record's offset and the file's
/// length.
fn segment(storage: &MemoryStorage, id: u64, sequence: u64, key: &str) -> (u64, u64) {
    let mut bytes = header_line(LOG, id);
    let offset = bytes.len() as u64;
    let set = Mutation::Set { key: key.into(), value: key.into() };
    frame::append_line(&mut bytes, sequence, sequence - 1, &record::encode(&set));
    put(storage, &name_of(id), &bytes);
    (offset, bytes.len() as u64)
}

/// Builds a directory whose checkpoint assigns `slot` to segment 2. Segment 1 is newer than the checkpoint.
fn storage_with_slot(slot: u32) -> MemoryStorage {
    let storage = MemoryStorage::new();
    segment(&storage, 1, 2, "new");
    let (offset, bytes) = segment(&storage, 2, 1, "old");
    let sealed = Some(Sealed { bytes, records: 1, first: 1, last: 1, compacted_at: Some(1) });
    let manifest = Manifest {
        flush: None,
        version: FORMAT_VERSION,
        log: LOG.into(),
        holds: Holds::Records,
        generation: 9,
        durable: 2,
        sealed_through: 1,
        segments: vec![SegmentEntry { id: 1, sealed: None }, SegmentEntry { id: 2, sealed }],
    };
    manifest.write(&storage).unwrap();
    let index = Index::new(HashKey([7; 16]));
    let hash = index.hash(b"old");
    index.lock(hash).insert(hash, Location::new(slot, offset, false, bytes - offset));
    let file = storage.create(CHECKPOINT_NAME).unwrap();
    let mut writer = Writer::begin(file.as_ref(), 1, LOG, index.hash_key());
    index.for_each_shard(|shard| {
        writer.block(&shard.entries_from(0).collect::<Vec<_>>()).unwrap();
    });
    writer.finish(vec![Covered { slot, id: 2, sealed_bytes: Some(bytes), ..Covered::default() }]).unwrap();
    storage
}

#[test]
fn a_new_segment_does_not_take_a_checkpointed_slot() {
    let storage = storage_with_slot(0);
    let unusable = read(&storage, &test_manifest(&storage)).err();
    assert!(unusable.is_none(), "the checkpoint must be usable for this test: {unusable:?}");
    let store = KvStore::open_storage(Arc::new(storage), Options::default()).unwrap();
    for key in ["old", "new"] {
        assert_eq!(store.get(key).unwrap(), Some(key.into()));
    }
}

#[test]
fn an_out_of_range_slot_makes_a_checkpoint_unusable() {
    let storage = storage_with_slot(MAX_SLOTS - 1);
    assert!(read(&storage, &test_manifest(&storage)).is_ok());
    let storage = storage_with_slot(0);
    let sealed_bytes = storage.open(&name_of(2)).unwrap().length().ok();
    put_empty(
        &storage,
        1,
        LOG,
        HashKey([7; 16]),
        vec![Covered { slot: u32::MAX, id: 2, sealed_bytes, ..Covered::default() }],
    );
    let unusable = read(&storage, &test_manifest(&storage)).err();
    assert!(matches!(unusable, Some(Unusable::Damaged(_))), "{unusable:?}");
}

#[test]
fn a_duplicate_segment_makes_a_checkpoint_unusable() {
    let storage = storage_with_slot(0);
    let bytes = storage.open(&name_of(2)).unwrap().length().unwrap();
    let index = Index::new(HashKey([7; 16]));
    let hash = index.hash(b"new");
    index.lock(hash).insert(hash, Location::new(0, bytes / 2, false, 100));
    let file = storage.create("other").unwrap();
    let mut writer = Writer::begin(file.as_ref(), 1, LOG, index.hash_key());
    index.for_each_shard(|shard| {
        writer.block(&shard.entries_from(0).collect::<Vec<_>>()).unwrap();
    });
    let listed = |slot| Covered { slot, id: 2, sealed_bytes: Some(bytes), ..Covered::default() };
    writer.finish(vec![listed(0), listed(1)]).unwrap();
    storage.rename("other", CHECKPOINT_NAME).unwrap();
    // If recovery accepted this checkpoint, the entry with slot 0 would refer to a segment that does not exist.
    let store = KvStore::open_storage(Arc::new(storage), Options::default()).unwrap();
    assert_eq!(store.get("new").unwrap(), Some("new".into()));
}

/// Simulates restoring an old checkpoint after a compaction has reused one of the checkpoint's segment numbers.
#[test]
fn a_reused_segment_number_makes_a_checkpoint_unusable() {
    for sealed_bytes in [None, Some(7)] {
        let storage = storage_with_slot(0);
        put_empty(
            &storage,
            1,
            LOG,
            HashKey([7; 16]),
            vec![Covered { slot: 0, id: 2, sealed_bytes, ..Covered::default() }],
        );
        let store = KvStore::open_storage(Arc::new(storage), Options::default()).unwrap();
        assert_eq!(store.get("old").unwrap(), Some("old".into()), "{sealed_bytes:?}");
    }
}

/// The checkpoint has valid checksums but out-of-range numbers. The store must ignore the checkpoint, serve requests,
/// and open again afterwards.
#[test]
fn out_of_range_numbers_make_a_checkpoint_unusable() {
    // Use the correct length, because a wrong length would make the checkpoint unusable by itself.
    let sealed_bytes = storage_with_slot(0).open(&name_of(2)).unwrap().length().ok();
    let known = |id, kept_bytes| Covered { slot: 1, id, sealed_bytes, kept_bytes, ..Covered::default() };
    for known in [known(u64::MAX, 0), known(MAX_NUMBER + 1, 0), known(2, u64::MAX), known(2, MAX_FILE_BYTES + 1)] {
        let storage = storage_with_slot(0);
        put_empty(&storage, 1, LOG, HashKey([7; 16]), vec![known]);
        let open = || KvStore::open_storage(Arc::new(storage.clone()), Options::default()).unwrap();
        let store = open();
        store.set("new", "newer").unwrap();
        store.compact().unwrap();
        store.close().unwrap();
        let unusable = read(&storage, &test_manifest(&storage)).err();
        assert!(!matches!(unusable, Some(Unusable::Damaged(_))), "{known:?} is still in the checkpoint: {unusable:?}");
        let store = open();
        assert_eq!(store.get("old").unwrap(), Some("old".into()), "{known:?}");
        assert_eq!(store.get("new").unwrap(), Some("newer".into()), "{known:?}");
    }
}
