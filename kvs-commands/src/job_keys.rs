//! `JobKeys` tells whether the store keeps jobs in a key such as `{mail}:held` or `{mail}:abandoned`. Only then does
//! that key follow the rights of its queue. Otherwise, it may be another team's own key.

use std::collections::HashMap;
use std::fmt;
use std::sync::{OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use kvs_protocol::queues::{queue_of_abandoned, queue_of_held};

/// A key counts for this long after its last job, so that a client which has listed it finds it missing, not forbidden.
const LINGER_TIME: Duration = Duration::from_secs(60);

type IsQueue = Box<dyn Fn(u8, &[u8]) -> bool + Send + Sync>;

/// The keys in which one server keeps jobs.
#[derive(Default)]
pub struct JobKeys {
    is_queue: OnceLock<IsQueue>,
    /// The database and the name of each key that has had jobs, and when it last had some.
    used: RwLock<HashMap<(u8, Vec<u8>), Instant>>,
}

impl JobKeys {
    /// Sets the queues whose keys count even without a job. Only the first call has an effect.
    pub fn set_queues(&self, is_queue: impl Fn(u8, &[u8]) -> bool + Send + Sync + 'static) {
        self.is_queue.get_or_init(|| Box::new(is_queue));
    }

    /// Records the keys that have jobs now, each with its database.
    pub fn set_used(&self, keys: impl Iterator<Item = (u8, Vec<u8>)>, now: Instant) {
        let mut used = self.used.write().unwrap_or_else(PoisonError::into_inner);
        used.retain(|_, at| now.duration_since(*at) < LINGER_TIME);
        used.extend(keys.map(|key| (key, now)));
    }

    /// The queue whose jobs the store keeps in this key.
    pub(crate) fn queue_of<'a>(&self, database: u8, key: &'a [u8]) -> Option<&'a [u8]> {
        let queue = queue_of_held(key).or_else(|| queue_of_abandoned(key))?;
        let is_used =
            || self.used.read().unwrap_or_else(PoisonError::into_inner).contains_key(&(database, key.to_vec()));
        (self.is_queue.get().is_some_and(|is_queue| is_queue(database, queue)) || is_used()).then_some(queue)
    }
}

/// A server has only one.
impl PartialEq for JobKeys {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for JobKeys {}

impl fmt::Debug for JobKeys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("JobKeys").finish_non_exhaustive()
    }
}
