//! Tests how a store measures the use of the reserve of its volume.

use kvs_engine::{KvStore, Mutation, Options};
use kvs_testing::EngineCalls as _;

use crate::volume::Volume;

/// If the copies counted as growth, a full volume would refuse its workers during each compaction.
#[test]
fn the_copies_of_a_compaction_use_none_of_the_reserve() {
    let options = Options { segment_bytes: 8 << 20, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(Volume::new(60 << 20, 0), options).unwrap();
    let set = |number: u32| Mutation::Set { key: number.to_string().into_bytes(), value: vec![b'v'; 10] };
    for first in (0..200_000).step_by(100) {
        store.write_batch((first..first + 100).map(set).collect()).unwrap();
    }
    for _ in 0..4 {
        store.write_batch(vec![set(0)]).unwrap();
        std::thread::scope(|scope| {
            let compaction = scope.spawn(|| store.compact().unwrap());
            while !compaction.is_finished() {
                assert_eq!(store.used_quarters(), Some(0));
            }
        });
    }
}
