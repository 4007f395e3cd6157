//! `WrittenHolds` collects the queues whose hash of holds has changed. An import or a restore writes such a hash without
//! the index of holds, and no server would find its jobs otherwise.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_commands::holds::Queue;
use kvs_engine::database::split;
use kvs_protocol::queues::queue_of_held;

/// At most this many queues wait for the next pass over the holds. Those of ordinary pops are in the index anyway.
pub(crate) const MAX_QUEUES: usize = 4096;

/// The lock is never held during I/O.
#[derive(Default)]
pub(crate) struct WrittenHolds(Mutex<BTreeSet<Queue>>);

impl WrittenHolds {
    /// Records the change of any hash.
    #[inline]
    pub(super) fn record(&self, stored_key: &[u8]) {
        let (database, key) = split(stored_key);
        let Some(name) = queue_of_held(key) else { return };

        let mut queues = self.queues();
        if queues.len() < MAX_QUEUES {
            queues.insert(Queue { database, name: name.to_vec() });
        }
    }

    pub(crate) fn take(&self) -> BTreeSet<Queue> {
        std::mem::take(&mut self.queues())
    }

    fn queues(&self) -> MutexGuard<'_, BTreeSet<Queue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
