//! Tests the guarantees of the `kvs` engine after failures: crashes, damage, failing calls, and a full disk. The main
//! invariant is that the store contains all acknowledged writes and no other data.

mod closing;
mod compaction;
mod crashes;
mod directory;
mod full_disk;
use crate::support;
mod sync;

use std::sync::Arc;

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Error, KvStore, KvsEngine as _, Mutation, Options};
use kvs_testing::EngineCalls as _;
use support::{Model, Random};

/// Options with small segments, so that a short test rotates segments, compacts and writes checkpoints.
fn options() -> Options {
    let (segment_bytes, checkpoint_bytes) = (8 * 1024, 4 * 1024);
    Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes: 8 * 1024, ..Options::default() }
}

fn open(storage: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    KvStore::open_storage(Arc::new(storage.clone()), options())
}

/// Applies one random operation to the store. Returns the updated model, or the operation's error.
fn step(store: &KvStore, random: &mut Random, model: &Model) -> kvs_engine::Result<Model> {
    let mut next = model.clone();
    let key = format!("key-{}", random.below(20));
    match random.below(10) {
        0..=5 => {
            let value = format!("value-{}-{}", random.number(), "x".repeat(random.index(256)));
            store.set(key.as_str(), value.as_str())?;
            next.insert(key, value);
        }
        6 | 7 => match store.remove(key.as_str()) {
            Ok(()) => drop(next.remove(&key).expect("the model has the removed key")),
            Err(Error::KeyNotFound) => assert!(!model.contains_key(&key), "{key} is in the model"),
            Err(error) => return Err(error),
        },
        8 => {
            let other = format!("key-{}", random.below(20));
            let value = format!("batch-{}", random.number());
            store.write_batch(vec![
                Mutation::Set { key: key.clone().into(), value: value.clone().into() },
                Mutation::Remove { key: other.clone().into() },
            ])?;
            next.insert(key, value);
            next.remove(&other);
        }
        _ => match random.below(8) {
            0 => store.compact()?,
            _ => assert_eq!(store.get(key.as_str())?, model.get(&key).map(|value| value.clone().into_bytes())),
        },
    }
    Ok(next)
}

/// Reads every key that the tests use, and returns the existing keys with their values.
fn contents(store: &KvStore) -> Model {
    let text = |bytes| String::from_utf8(bytes).expect("the tests write text");
    (0..20)
        .map(|number| format!("key-{number}"))
        .filter_map(|key| store.get(key.as_str()).expect("readable").map(|value| (key, text(value))))
        .collect()
}

/// The names of the log files.
fn segments(storage: &MemoryStorage) -> Vec<String> {
    let mut names: Vec<_> =
        storage.list().expect("the directory is in memory").into_iter().filter(|name| name.ends_with(".log")).collect();
    names.sort();
    names
}
