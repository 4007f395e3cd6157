//! `BusyKeys`: the keys that have writes in progress. A read of such a key goes through the log, behind these writes, so that
//! a client that sends several requests at once reads its own writes.

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::Operation;

/// Keys share this many counters by their hash. A read of an idle key that shares one with a busy key only takes longer.
const COUNTERS: u16 = 4096;
/// The counter of operations with several keys, which hold back every read.
const WIDE: usize = COUNTERS as usize;

/// Added to a counter for each write. Its upper half counts all writes, and its lower half those in progress.
const ONE_WRITE: u64 = (1 << 32) + 1;

/// Counts writes. Its copies share the counters.
#[derive(Debug, Clone)]
pub(crate) struct BusyKeys(Arc<[AtomicU64]>);

impl Default for BusyKeys {
    fn default() -> Self {
        Self((0..=WIDE).map(|_| AtomicU64::new(0)).collect())
    }
}

impl BusyKeys {
    /// Counts an operation until the result is dropped.
    pub(crate) fn begin(&self, operation: &Operation) -> Write {
        let counter = match operation {
            Operation::Set { key, .. }
            | Operation::SetIf { key, .. }
            | Operation::Remove { key }
            | Operation::Take { key }
            | Operation::Update { key, .. }
            | Operation::Get { key } => counter_of(key),
            Operation::Batch(_) | Operation::Transaction { .. } => WIDE,
        };
        self.0[counter].fetch_add(ONE_WRITE, Ordering::AcqRel);
        Write { keys: self.clone(), counter }
    }

    /// A number that changes with each write of this key; `None` while one is in progress.
    pub(crate) fn writes_so_far(&self, key: &[u8]) -> Option<u64> {
        let [own, wide] = [counter_of(key), WIDE].map(|counter| self.0[counter].load(Ordering::Acquire));
        ((own | wide) & u64::from(u32::MAX) == 0).then_some(own.wrapping_add(wide))
    }
}

/// A write in progress.
#[derive(Debug)]
pub(crate) struct Write {
    keys: BusyKeys,
    counter: usize,
}

impl Drop for Write {
    fn drop(&mut self) {
        self.keys.0[self.counter].fetch_sub(1, Ordering::AcqRel);
    }
}

fn counter_of(key: &[u8]) -> usize {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    usize::try_from(hasher.finish() % u64::from(COUNTERS)).expect("it is below the number of counters")
}
