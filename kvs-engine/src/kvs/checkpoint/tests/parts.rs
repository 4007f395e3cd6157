//! Tests that recovery uses a checkpoint's deltas up to the first incomplete delta.

use crate::kvs::checkpoint::writer::Writer;
use crate::kvs::checkpoint::{CHECKPOINT_NAME, Covered, read};
use crate::kvs::index::{HashKey, Index};
use crate::kvs::location::Location;
use crate::log::recovery::test_manifest;
use crate::storage::{MemoryStorage, Storage};

const KEYS: [&[u8]; 3] = [b"stays", b"changes", b"goes"];

fn place(offset: u64) -> Location {
    Location::new(0, offset, false, 50)
}

fn covered(slot: u32, id: u64) -> Covered {
    Covered { slot, id, sealed_bytes: Some(9), ..Covered::default() }
}

#[test]
fn a_torn_or_damaged_delta_is_ignored() {
    let storage = MemoryStorage::new();
    let mut stored = test_manifest(&storage);
    stored.list_unsealed(&[1]);
    let index = Index::new(HashKey([7; 16]));
    for (key, offset) in KEYS.into_iter().zip([100, 200, 300]) {
        let hash = index.hash(key);
        index.lock(hash).insert(hash, place(offset));
    }
    let file = storage.create(CHECKPOINT_NAME).unwrap();
    let mut writer = Writer::begin(file.as_ref(), 3, &stored.log, index.hash_key());
    index.for_each_shard(|shard| {
        shard.take_removed();
        writer.block(&shard.entries_from(0).collect::<Vec<_>>()).unwrap();
    });
    let first_bytes = writer.finish(vec![covered(0, 1), covered(1, 9)]).unwrap();
    let [_, changes, goes] = KEYS.map(|key| index.hash(key));
    assert!(index.lock(changes).replace(changes, place(200), place(400)));
    assert!(index.lock(goes).remove(goes, place(300)));
    let mut writer = Writer::append_at(first_bytes, file.as_ref(), 5);
    index.for_each_shard(|shard| {
        let removed = shard.take_removed().unwrap();
        writer.block(&shard.delta(removed, |place| place.offset() >= 400)).unwrap();
    });
    let bytes = writer.finish(vec![covered(0, 1)]).unwrap();

    // Returns the checkpoint's sequence, and the record offsets that the checkpoint stores for each key.
    let says = || {
        let start = read(&storage, &stored).unwrap();
        assert_eq!(start.known.highest_segment, 9, "the number is not assigned again");
        assert_eq!((start.last.full_bytes, start.last.bytes + start.torn_bytes), (first_bytes, file.length().unwrap()));
        let offsets = KEYS.map(|key| {
            let hash = start.index.hash(key);
            let shard = start.index.lock(hash);
            shard.candidates(hash).map(Location::offset).collect::<Vec<_>>()
        });
        (start.known.sequence, offsets)
    };
    let old = (3, [vec![100], vec![200], vec![300]]);
    assert_eq!(says(), (5, [vec![100], vec![400], vec![]]));
    // Each iteration reads the whole checkpoint, so the short version of the test tries only every 23rd position.
    let step = if std::env::var("KVS_TORTURE").is_ok_and(|value| value == "full") { 1 } else { 23 };
    for bit in (first_bytes * 8..bytes * 8).step_by(step) {
        storage.flip_bit(CHECKPOINT_NAME, bit);
        assert_eq!(says(), old, "bit {bit}");
        storage.flip_bit(CHECKPOINT_NAME, bit);
    }
    for cut in (first_bytes..bytes).rev().step_by(step) {
        file.set_length(cut).unwrap();
        assert_eq!(says(), old, "cut to {cut} bytes");
    }
}
