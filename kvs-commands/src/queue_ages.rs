//! `QueueAges` tells how long the oldest job of a queue has waited at least. Jobs have no time of arrival, so it compares
//! consecutive measurements: a job has waited for as long as it has stayed at an end of a queue from which none was taken.
//!
//! Invariant: each member has its own record, and the leader adds its times to the measurements of the others. So a
//! time outlasts a failover and a rolling restart.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// The waiting jobs of one key at one moment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Backlog {
    /// The version and the length of the key. A stream has none, because its fronts alone show a delivery.
    state: Option<(u64, u64)>,
    fronts: Vec<Front>,
}

/// A job that a worker may take next: an end of a list, or the next entry of a consumer group.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Front {
    digest: u64,
    waited: Duration,
}

impl Backlog {
    pub(crate) fn new(state: Option<(u64, u64)>, fronts: impl IntoIterator<Item = impl Hash>) -> Self {
        let front_of = |job| {
            let mut hasher = DefaultHasher::new();
            Hash::hash(&job, &mut hasher);
            Front { digest: hasher.finish(), waited: Duration::ZERO }
        };
        Self { state, fronts: fronts.into_iter().map(front_of).collect() }
    }

    /// Whether a job may have been taken since an earlier measurement. An equal job may then have replaced a front.
    fn may_have_lost_jobs_of(&self, earlier: &Self) -> bool {
        let states = self.state.zip(earlier.state);
        states.is_some_and(|((version, length), (former, former_length))| version != former && length <= former_length)
    }
}

/// The latest measurement of each stored key that has waiting jobs, with its time.
#[derive(Default)]
pub struct QueueAges(Mutex<HashMap<Vec<u8>, (Backlog, Instant)>>);

impl QueueAges {
    /// Records a measurement, and returns how long its oldest job has waited.
    pub fn record(&self, stored_key: &[u8], mut backlog: Backlog, now: Instant) -> Duration {
        self.add_times(stored_key, &mut backlog, now);
        let waited = backlog.fronts.iter().map(|front| front.waited).max();

        match waited {
            Some(_) => self.lock().insert(stored_key.to_vec(), (backlog, now)),
            None => self.lock().remove(stored_key),
        };
        waited.unwrap_or_default()
    }

    /// Forgets a key that is no longer measured, or has no backlog.
    pub fn forget(&self, stored_key: &[u8]) {
        self.lock().remove(stored_key);
    }

    /// Gives the fronts of a new measurement the times for which they have waited.
    pub(crate) fn add_times(&self, stored_key: &[u8], backlog: &mut Backlog, now: Instant) {
        let records = self.lock();
        let Some((earlier, at)) = records.get(stored_key) else { return };
        if backlog.may_have_lost_jobs_of(earlier) {
            return;
        }
        for front in &mut backlog.fronts {
            let same = earlier.fronts.iter().filter(|former| former.digest == front.digest);
            front.waited = same.map(|former| former.waited + now.duration_since(*at)).fold(front.waited, Duration::max);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Vec<u8>, (Backlog, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of each measurement, which follow each other after one second. Each character is a job.
    fn seconds_of(lists: &[(u64, &str)]) -> Vec<u64> {
        let (ages, began) = (QueueAges::default(), Instant::now());
        let measure = |(second, (version, jobs)): (u64, &(u64, &str))| {
            let ends = jobs.chars().next().into_iter().chain(jobs.chars().next_back());
            let backlog = Backlog::new(Some((*version, jobs.len() as u64)), ends);
            ages.record(b"jobs", backlog, began + Duration::from_secs(second)).as_secs()
        };
        (0..).zip(lists).map(measure).collect()
    }

    #[test]
    fn the_time_grows_until_a_job_is_taken() {
        assert_eq!(seconds_of(&[(1, "a"), (1, "a"), (2, "ba"), (3, "cba"), (4, "cb"), (4, "cb")]), [0, 1, 2, 3, 0, 1]);
        assert_eq!(seconds_of(&[(1, "ba"), (2, "dcb"), (3, "fedc"), (0, ""), (3, "fedc")]), [0, 1, 0, 0, 0]);
    }

    #[test]
    fn equal_jobs_that_replace_each_other_have_not_waited() {
        assert_eq!(seconds_of(&[(1, "xx"), (2, "xx"), (3, "xx"), (4, "x")]), [0; 4]);
    }
}
