//! Measures how long each store has been in its current state, for the deadlines of a store that makes no progress.
//! The times are kept only in memory, because the status of a store must not change with time alone.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kube::runtime::reflector::ObjectRef;

use crate::crd::KvsStore;

/// The times of all stores.
#[derive(Default)]
pub(super) struct Stopwatch {
    /// Never locked across an await.
    laps: Mutex<HashMap<ObjectRef<KvsStore>, Lap>>,
}

/// The time that a store has spent in one state.
struct Lap {
    state_hash: u64,
    start: Instant,
    /// The time in this state before `start`.
    before: Duration,
}

impl Stopwatch {
    /// How long `store` has been in `state`. At the first call for a store, the result is `head_start`.
    pub(super) fn time_in(&self, store: ObjectRef<KvsStore>, state: impl Hash, head_start: Duration) -> Duration {
        let mut hasher = DefaultHasher::new();
        state.hash(&mut hasher);
        let (state_hash, start) = (hasher.finish(), Instant::now());
        let mut laps = self.laps();
        let lap = laps.entry(store).or_insert(Lap { state_hash, start, before: head_start });
        if lap.state_hash != state_hash {
            *lap = Lap { state_hash, start, before: Duration::ZERO };
        }
        lap.before + start.saturating_duration_since(lap.start)
    }

    /// Forgets the stores for which `exists` is false.
    pub(super) fn retain(&self, exists: impl Fn(&ObjectRef<KvsStore>) -> bool) {
        self.laps().retain(|store, _| exists(store));
    }

    fn laps(&self) -> MutexGuard<'_, HashMap<ObjectRef<KvsStore>, Lap>> {
        // The map is consistent between any two calls, so it is usable after a panic in another thread.
        self.laps.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_starts_again_with_each_new_state() {
        let (stopwatch, hour) = (Stopwatch::default(), Duration::from_secs(3600));
        let time = |store: &str, state: u8, head_start| stopwatch.time_in(ObjectRef::new(store), state, head_start);
        assert_eq!(time("orders", 1, hour), hour);
        assert_eq!(time("carts", 1, Duration::ZERO), Duration::ZERO);
        assert!(time("orders", 1, Duration::ZERO) >= hour);
        assert_eq!(time("orders", 2, hour), Duration::ZERO);
    }
}
