//! `ChangedQueues` collects the queues that have changed since their last measurement. It takes the keys with a library's
//! usual name or with a name of `redeliver`, and those whose jobs were held, so that no setting has to list them.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use kvs_commands::holds::{Queue, has_waiting_jobs, usual_name};
use kvs_engine::Kind;
use kvs_engine::database::{split, stored_key};

use crate::settings::queues::{OTHER_QUEUES, Queues, covers};

/// At most this many queues with jobs are measured. Each costs a read in every second.
pub(crate) const MAX_QUEUES: usize = 1024;

#[derive(Default)]
pub(crate) struct ChangedQueues {
    /// The setting `redeliver`.
    names: OnceLock<Queues>,
    /// The stored keys of the other queues whose jobs were held since the start of this server.
    recognized: RwLock<BTreeSet<Vec<u8>>>,
    /// The stored keys. The lock is never held during I/O.
    keys: Mutex<BTreeSet<Vec<u8>>>,
}

impl ChangedQueues {
    pub(crate) fn set_names(&self, names: Queues) {
        self.names.get_or_init(|| names);
    }

    /// The name that stands for a queue in the metrics; `None` for any other key.
    pub(crate) fn name_of(&self, stored_key: &[u8]) -> Option<&str> {
        let (database, key) = split(stored_key);
        let named = self.names.get().into_iter().flatten().find(|name| covers(name, database, key));
        named.map(|(_, name)| name.as_str()).or_else(|| usual_name(key)).or_else(|| {
            let recognized = self.recognized.read().unwrap_or_else(PoisonError::into_inner);
            recognized.contains(stored_key).then_some(OTHER_QUEUES)
        })
    }

    /// Records a queue that has had a hold.
    pub(crate) fn recognize(&self, queue: &Queue) {
        let key = stored_key(queue.database, &queue.name);
        if self.name_of(&key).is_some() {
            return;
        }
        let mut recognized = self.recognized.write().unwrap_or_else(PoisonError::into_inner);
        if recognized.len() < MAX_QUEUES {
            recognized.insert(key.to_vec());
        }
        drop(recognized);
        // Its measurement shows whether it has another type.
        self.record(&key, Kind::List);
    }

    /// Records a key of any name.
    pub(crate) fn record(&self, stored_key: &[u8], kind: Kind) {
        if self.name_of(stored_key).is_none() {
            return;
        }
        let mut keys = self.keys();
        if keys.len() < MAX_QUEUES && !keys.contains(stored_key) && has_waiting_jobs(split(stored_key).1, kind) {
            keys.insert(stored_key.to_vec());
        }
    }

    pub(crate) fn take(&self) -> BTreeSet<Vec<u8>> {
        std::mem::take(&mut self.keys())
    }

    fn keys(&self) -> MutexGuard<'_, BTreeSet<Vec<u8>>> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
