//! Tests that the store distinguishes two keys with the same hash.
//!
//! With a random hash key, one pair of keys in 10^12 collides. So the tests set a fixed hash key (`SECRET`) through a
//! checkpoint, and use two keys that collide under it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proptest::prelude::*;

use super::put_empty;
use crate::backend::Backend as _;
use crate::engine_calls::EngineCalls as _;
use crate::kvs::index::HashKey;
use crate::kvs::record;
use crate::log::recovery::test_manifest;
use crate::log::space::Purpose;
use crate::storage::MemoryStorage;
use crate::{Condition, KvStore, KvsEngine, Mutation, Options, Scan};

/// With this hash key, both `KEYS` have the same hash.
const SECRET: HashKey = HashKey([0; 16]);
const KEYS: [&str; 2] = ["key-1827710", "key-2292433"];

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// Opens a store that compacts only on request, and writes a checkpoint at every clean shutdown.
fn open(storage: &MemoryStorage) -> KvStore {
    let (segment_bytes, checkpoint_bytes, compaction_threshold_bytes) = (4 * 1024, 1, u64::MAX);
    let options = Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes, ..Options::default() };
    KvStore::open_storage(Arc::new(storage.clone()), options).unwrap()
}

/// Writes an empty checkpoint, so that the store next opens with the hash key [`SECRET`] and replays the whole log.
fn put_secret(storage: &MemoryStorage) {
    let stored = test_manifest(storage);
    put_empty(storage, 0, &stored.log, SECRET, Vec::new());
}

#[derive(Debug, Clone)]
enum Step {
    SetIf(&'static str, Condition),
    Remove(&'static str),
    Take(&'static str),
    /// A batch that sets (`true`) or removes (`false`) each of the two `KEYS`. Between them, it sets a third key.
    Batch([bool; 2]),
    Compact,
    /// Writes to the store until another full checkpoint or delta has been written.
    Checkpoint,
    /// Reopens the store. `true`: after a clean shutdown, from the checkpoint. `false`: after a crash, with an empty
    /// checkpoint, so that recovery replays the whole log.
    Reopen(bool),
    /// Opens the store again after a crash, with the existing checkpoint.
    Kill,
}

fn step() -> impl Strategy<Value = Step> {
    let key = || proptest::sample::select(KEYS.to_vec());
    let condition = proptest::sample::select(vec![Condition::Always, Condition::Missing, Condition::Present]);
    prop_oneof![
        4 => (key(), condition).prop_map(|(key, condition)| Step::SetIf(key, condition)),
        2 => key().prop_map(Step::Remove),
        1 => key().prop_map(Step::Take),
        2 => any::<[bool; 2]>().prop_map(Step::Batch),
        1 => Just(Step::Compact),
        2 => Just(Step::Checkpoint),
        2 => any::<bool>().prop_map(Step::Reopen),
        1 => Just(Step::Kill),
    ]
}

/// Applies a step to the store and to the model, and compares the results.
fn take(store: &KvStore, model: &mut Model, step: &Step, value: Vec<u8>) {
    match *step {
        Step::SetIf(key, condition) => {
            let stored = store.set_if(key, value.clone(), condition).unwrap();
            assert_eq!(stored, condition.holds(model.contains_key(key.as_bytes())));
            if stored {
                model.insert(key.into(), value);
            }
        }
        Step::Remove(key) => assert_eq!(store.remove(key).is_ok(), model.remove(key.as_bytes()).is_some()),
        Step::Take(key) => assert_eq!(store.take(key).unwrap(), model.remove(key.as_bytes())),
        Step::Batch(sets) => {
            let mut changes: Vec<_> = KEYS.into_iter().zip(sets.map(|sets| sets.then(|| value.clone()))).collect();
            changes.insert(1, ("between", Some(value)));
            let mutation = |(key, value): (&str, Option<Vec<u8>>)| match value {
                Some(value) => Mutation::Set { key: key.into(), value },
                None => Mutation::Remove { key: key.into() },
            };
            store.write_batch(changes.iter().cloned().map(mutation).collect()).unwrap();
            for (key, value) in changes {
                match value {
                    Some(value) => drop(model.insert(key.into(), value)),
                    None => drop(model.remove(key.as_bytes())),
                }
            }
        }
        Step::Compact => store.compact().unwrap(),
        Step::Checkpoint => {
            let (before, filler) = (store.stats().checkpoints, "x".repeat(2_000));
            let deadline = Instant::now() + Duration::from_secs(60);
            while store.stats().checkpoints == before {
                assert!(Instant::now() < deadline, "no part of a checkpoint was written");
                store.set("filler", filler.as_str()).unwrap();
                std::thread::sleep(Duration::from_millis(1));
            }
            model.insert("filler".into(), filler.into_bytes());
        }
        Step::Reopen(_) | Step::Kill => {}
    }
}

/// Applies all steps, and compares the store with the model after each step.
fn run_steps(steps: &[Step]) {
    let mut disk = MemoryStorage::new();
    put_secret(&disk);
    let mut store = open(&disk);
    let mut model = Model::new();
    for (number, step) in steps.iter().enumerate() {
        take(&store, &mut model, step, format!("value {number}").into_bytes());
        if let Step::Reopen(_) | Step::Kill = step {
            if let Step::Reopen(true) = step {
                store.close().unwrap();
            }
            disk = disk.after_kill();
            if let Step::Reopen(false) = step {
                put_secret(&disk);
            }
            store = open(&disk);
        }
        assert_eq!(store.core().reader.index.hash_key(), SECRET, "with another secret, the hashes differ");
        for key in KEYS {
            assert_eq!(store.get(key).unwrap().as_ref(), model.get(key.as_bytes()), "{key}");
        }
        let mut shown = Vec::new();
        store.show_values(&KEYS.map(str::as_bytes), &mut |value| {
            shown.push(value.map(<[u8]>::to_vec));
            true
        });
        assert_eq!(shown, KEYS.map(|key| model.get(key.as_bytes()).cloned()));
        let pages = store.entries_of(Scan { max_keys: 1, ..Scan::default() });
        let mut found: Vec<_> =
            pages.map(|entry| entry.unwrap()).map(|entry| (entry.key, entry.value.unwrap())).collect();
        found.sort();
        assert_eq!(found, Vec::from_iter(model.clone()), "each once");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn colliding_keys_stay_distinct(steps in proptest::collection::vec(step(), 1..20)) {
        run_steps(&steps);
    }
}

/// Under the store's random hash key, the two `KEYS` have different hashes, so an older version wrote both into one line.
/// Under `SECRET`, one index entry would refer to both keys. So recovery must choose another hash key.
#[test]
fn a_collision_within_a_line_replaces_the_hash_key() {
    let disk = MemoryStorage::new();
    let store = open(&disk);
    let set = |key: &str| record::encode(&Mutation::Set { key: key.into(), value: key.into() });
    let commit = &store.core().reader.log.commit;
    commit.append(&record::join(&KEYS.map(set)), Purpose::Grow, |_| None).unwrap();
    commit.flush().unwrap();
    let disk = disk.after_kill();
    put_secret(&disk);
    let store = open(&disk);
    assert_ne!(store.core().reader.index.hash_key(), SECRET);
    store.remove(KEYS[0]).unwrap();
    assert_eq!(store.get(KEYS[1]).unwrap(), Some(KEYS[1].into()));
    assert_eq!(store.count(None).unwrap(), 1);
}
