//! Tracks which keys have writes in progress. A read of such a key goes through the Raft log, behind those writes. A
//! client that pipelines requests therefore reads its own writes.

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::Operation;

/// The number of counters. Each key is mapped to a counter by its hash. If two keys share a counter, a read may go
/// through the log unnecessarily, which is slower but correct.
const COUNTERS: u16 = 4096;
/// The index of the counter for multi-key operations. While such an operation is in progress, every key is busy.
const MULTI_KEY: usize = COUNTERS as usize;

/// The upper 32 bits of a counter count all writes so far, and the lower 32 bits count the operations in progress. Each
/// write adds this amount, which increments both halves.
const ONE_WRITE: u64 = (1 << 32) + 1;

/// Counts writes by key. Clones share the counters.
#[derive(Debug, Clone)]
pub(crate) struct BusyKeys(Arc<[AtomicU64]>);

impl Default for BusyKeys {
    fn default() -> Self {
        Self((0..=MULTI_KEY).map(|_| AtomicU64::new(0)).collect())
    }
}

impl BusyKeys {
    /// Marks an operation as in progress until the returned guard is dropped.
    pub(crate) fn begin(&self, operation: &Operation) -> BusyGuard {
        let counter = match operation {
            Operation::Set { key, .. }
            | Operation::SetIf { key, .. }
            | Operation::Remove { key }
            | Operation::Take { key }
            | Operation::Update { key, .. }
            | Operation::Get { key } => counter_of(key),
            Operation::Batch(_) | Operation::Transaction { .. } => MULTI_KEY,
        };
        // A queued read makes its key busy, but does not count as a write.
        let count = if matches!(operation, Operation::Get { .. }) { 1 } else { ONE_WRITE };
        self.0[counter].fetch_add(count, Ordering::AcqRel);
        BusyGuard { keys: self.clone(), counter }
    }

    /// Whether no operation on this key is in progress.
    pub(crate) fn is_idle(&self, key: &[u8]) -> bool {
        self.counters(key).iter().all(|counter| counter & u64::from(u32::MAX) == 0)
    }

    /// A number that changes with each write of this key.
    pub(crate) fn write_count(&self, key: &[u8]) -> u64 {
        self.counters(key).iter().map(|counter| counter >> 32).sum()
    }

    fn counters(&self, key: &[u8]) -> [u64; 2] {
        [counter_of(key), MULTI_KEY].map(|counter| self.0[counter].load(Ordering::Acquire))
    }
}

/// Keeps the key of an operation busy until this guard is dropped.
#[derive(Debug)]
pub(crate) struct BusyGuard {
    keys: BusyKeys,
    counter: usize,
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.keys.0[self.counter].fetch_sub(1, Ordering::AcqRel);
    }
}

fn counter_of(key: &[u8]) -> usize {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    usize::try_from(hasher.finish() % u64::from(COUNTERS)).expect("the remainder is below COUNTERS")
}
