//! Computes the delay before a failed reconcile is retried, with exponential back-off and jitter.
//!
//! Invariants: an object that keeps failing is retried at least every five minutes, and does not delay other objects. A
//! change of the object triggers a reconcile at once.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::{Resource, ResourceExt};

use crate::error::Error;
use crate::telemetry::metrics::Metrics;

/// The delay after the first failure.
const FIRST: Duration = Duration::from_secs(1);
/// The first delay after a conflict. It is short, because a conflict resolves when the next attempt reads the changed
/// object.
const FIRST_AFTER_CONFLICT: Duration = Duration::from_millis(50);
/// The maximum delay.
const LONGEST: Duration = Duration::from_secs(300);

/// Identifies an object by its kind, namespace and name.
type Key = (String, String, String);

/// Counts the consecutive failures of each object.
pub(crate) struct Backoff {
    /// The number of consecutive failures of each object. Never locked across an await.
    failures: Mutex<HashMap<Key, u32>>,
    metrics: Arc<Metrics>,
}

impl Backoff {
    /// Creates a `Backoff` with no recorded failures.
    #[must_use]
    pub(crate) fn new(metrics: Arc<Metrics>) -> Self {
        Self { failures: Mutex::default(), metrics }
    }

    /// Counts a failure and returns the delay before the next attempt.
    #[must_use]
    pub(crate) fn failed<K: Resource<DynamicType = ()>>(&self, object: &K, error: &Error) -> Duration {
        let first = if error.is_conflict() { FIRST_AFTER_CONFLICT } else { FIRST };
        let mut failures = self.map();
        let count = failures.entry(key_of(object)).or_insert(0);
        *count = count.saturating_add(1);
        let wait = jittered(exponential(first, *count));
        self.metrics.objects_in_backoff.set(i64::try_from(failures.len()).unwrap_or(i64::MAX));
        wait
    }

    /// The number of consecutive failures of an object.
    #[must_use]
    pub(crate) fn failures<K: Resource<DynamicType = ()>>(&self, object: &K) -> u32 {
        self.map().get(&key_of(object)).copied().unwrap_or(0)
    }

    /// Resets an object's failure count after a successful reconcile.
    pub(crate) fn reset<K: Resource<DynamicType = ()>>(&self, object: &K) {
        self.reset_name::<K>(&object.namespace().unwrap_or_default(), &object.name_any());
    }

    /// Resets the failure count of the object `name`, for example after the object was deleted.
    pub(crate) fn reset_name<K: Resource<DynamicType = ()>>(&self, namespace: &str, name: &str) {
        let mut failures = self.map();
        failures.remove(&(K::kind(&()).into_owned(), namespace.to_owned(), name.to_owned()));
        self.metrics.objects_in_backoff.set(i64::try_from(failures.len()).unwrap_or(i64::MAX));
    }

    fn map(&self) -> MutexGuard<'_, HashMap<Key, u32>> {
        // Ignore lock poisoning. A panic in another thread can't leave the map inconsistent.
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key_of<K: Resource<DynamicType = ()>>(object: &K) -> Key {
    (K::kind(&()).into_owned(), object.namespace().unwrap_or_default(), object.name_any())
}

/// The delay after `failures` consecutive failures, before jitter: `first * 2^(failures - 1)`, capped at `LONGEST`.
fn exponential(first: Duration, failures: u32) -> Duration {
    let doublings = failures.saturating_sub(1).min(16);
    first.saturating_mul(1 << doublings).min(LONGEST)
}

/// A random duration between `time / 2` and `time`, so that objects that failed together are not retried together.
#[must_use]
pub(crate) fn jittered(time: Duration) -> Duration {
    time.saturating_mul(fastrand::u32(500..1000)) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::{KvsBackup, KvsStore, KvsStoreSpec};

    fn timed_out() -> Error {
        Error::TimedOut { action: "applying".into() }
    }

    #[test]
    fn the_delay_doubles_up_to_five_minutes_and_resets_after_a_success() {
        let backoff = Backoff::new(Arc::new(Metrics::new().unwrap()));
        let store = KvsStore::new("orders", KvsStoreSpec::default());
        for expected_seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
            let wait = backoff.failed(&store, &timed_out());
            let longest = Duration::from_secs(expected_seconds);
            assert!(wait <= longest && wait >= longest / 2, "{wait:?} for {longest:?}");
        }
        backoff.reset_name::<KvsBackup>("", "orders");
        let waiting = backoff.metrics.objects_in_backoff.get();
        assert_eq!((waiting, backoff.failures(&store)), (1, 11), "a backup with this name has its own count");
        backoff.reset(&store);
        assert_eq!(backoff.failures(&store), 0);
        assert!(backoff.failed(&store, &timed_out()) <= FIRST);
        backoff.reset_name::<KvsStore>("", "orders");
        assert_eq!(backoff.metrics.objects_in_backoff.get(), 0);
    }

    #[test]
    fn the_maximum_failure_count_does_not_overflow() {
        assert_eq!(exponential(FIRST, u32::MAX), LONGEST);
    }
}
