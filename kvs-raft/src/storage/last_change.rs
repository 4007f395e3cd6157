//! Defines `LastChange`, the last applied entry that has changed a key. A stopping member compares it with the report of
//! the archiver.

use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::Clock;

#[derive(Default)]
pub(crate) struct LastChange {
    index: AtomicU64,
    at_ms: AtomicU64,
}

impl LastChange {
    pub(crate) fn record(&self, index: u64, at: u64, clock: &Clock) {
        // An archive has the times of the wall clock. Those of entries are ahead after that clock was set back.
        self.at_ms.store(at.min(clock.machine_time()), Ordering::Release);
        self.index.store(index, Ordering::Release);
    }

    /// The index of the entry and its time of the wall clock; `None` if no key was ever changed.
    pub(crate) fn get(&self) -> Option<(u64, u64)> {
        let index = self.index.load(Ordering::Acquire);
        (index > 0).then(|| (index, self.at_ms.load(Ordering::Acquire)))
    }
}
