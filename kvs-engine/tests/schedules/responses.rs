//! Checks that each acknowledged write is already durable when its result is delivered.
//!
//! Invariants: each write returns one result, and a write succeeds only after its record is durable.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_engine::{
    Backend as _, Complete, Completion, Error, KvStore, KvsEngine, Operation, Outcome, Result, Run, Work,
};
use shuttle::sync::{Condvar, Mutex};

use crate::disk::Disk;

/// The results of submitted writes. Each write uses the value that it writes as its completion token.
pub(crate) struct Responses {
    disk: Disk,
    given: Mutex<BTreeMap<u64, Result<Outcome>>>,
    arrived: Condvar,
}

impl Responses {
    pub(crate) fn new(disk: &Disk) -> Arc<Self> {
        Arc::new(Self { disk: disk.clone(), given: Mutex::default(), arrived: Condvar::new() })
    }

    /// Submits a write with a unique value.
    pub(crate) fn submit(self: &Arc<Self>, store: &KvStore, key: &str, value: u64) {
        let completion = Completion::new(Arc::clone(self) as Arc<dyn Complete>, value);
        store.submit(Operation::Set { key: key.into(), value: value.to_string().into() }, completion);
    }

    /// Enqueues a write with a unique value, so that the store can commit it together with other writes.
    pub(crate) fn enqueue(self: &Arc<Self>, store: &KvStore, key: &str, value: u64) {
        let completion = Completion::new(Arc::clone(self) as Arc<dyn Complete>, value);
        store.begin(Run::now(
            Work::Operation(Operation::Set { key: key.into(), value: value.to_string().into() }),
            completion,
        ));
    }

    /// Blocks until `count` writes have returned.
    pub(crate) fn wait_for(&self, count: usize) {
        let mut given = self.given.lock().unwrap();
        while given.len() < count {
            given = self.arrived.wait(given).unwrap();
        }
    }

    /// Whether the write of `value` has returned.
    pub(crate) fn has_returned(&self, value: u64) -> bool {
        self.given.lock().unwrap().contains_key(&value)
    }

    /// The result of the write of `value`. Panics if that write has not returned.
    pub(crate) fn of(&self, value: u64) -> Result<Outcome> {
        self.given.lock().unwrap().get(&value).unwrap_or_else(|| panic!("write {value} never returned")).clone()
    }
}

impl Complete for Responses {
    fn complete(&self, value: u64, result: Result<Outcome>) {
        if result.is_ok() {
            assert!(is_durable(&self.disk, value), "write {value} was acknowledged before it was durable");
        }
        let twice = self.given.lock().unwrap().insert(value, result).is_some();
        assert!(!twice, "write {value} returned twice");
        self.arrived.notify_all();
    }
}

/// Writes a unique value and waits for the result. Asserts that an acknowledged value is durable.
pub(crate) fn set(store: &KvStore, disk: &Disk, key: &str, value: u64) -> Result<()> {
    store.set(key, value.to_string()).inspect(|()| {
        assert!(is_durable(disk, value), "write {value} was acknowledged before it was durable");
    })
}

/// Reads a key, and asserts that the returned value is durable.
pub(crate) fn get(store: &KvStore, disk: &Disk, key: &str) -> Option<u64> {
    let bytes = store.get(key).expect("nothing is damaged")?;
    let value = String::from_utf8(bytes).unwrap().parse().unwrap();
    assert!(is_durable(disk, value), "value {value} was shown before it was durable");
    Some(value)
}

/// Whether the value has become durable, either in an appended record or in a compacted record.
fn is_durable(disk: &Disk, value: u64) -> bool {
    disk.was_durable(&format!(r#""value":"{value}"}}"#)) || disk.is_durable(&format!(r#"","{value}"]"#))
}

/// The value that `key` would have after a power loss at this moment.
pub(crate) fn get_after_power_loss(disk: &Disk, key: &str) -> Option<u64> {
    let disk = disk.after_power_loss();
    let store = crate::open(&disk);
    let value = get(&store, &disk, key);
    store.close().unwrap();
    value
}

/// Whether a result says that the store is closed; panics for other errors.
pub(crate) fn is_closed(result: &Result<impl Sized>) -> bool {
    match result {
        Ok(_) => false,
        Err(Error::Closed) => true,
        Err(error) => panic!("a closing store returned: {error}"),
    }
}
