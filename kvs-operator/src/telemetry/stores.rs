//! Counts the stores by state, for the metrics. The operator must export these counts, because a store exports no
//! metrics while it has no running pod.
//!
//! Invariants: each store is counted once. A store that a user has paused or hibernated does not count as a problem.
//! Outages are timed per store, so that short outages of many stores do not look like one long outage.

use std::collections::HashMap;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::reflector::Store;

use crate::crd::{ConditionType, DesiredState, KvsStore, RolloutMode, UpdateStrategy, find_condition};

/// The state of a store, reduced to what alerts need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreState {
    /// All members are ready and match the spec.
    Ready,
    /// The store serves requests but does not match its spec.
    Degraded,
    /// The store does not serve requests.
    NotReady,
    /// The store serves requests, and has pending changes that a user has paused.
    Paused,
    /// No member is running, because the store is hibernated or a standby.
    Hibernated,
}

impl StoreState {
    /// All states, in the order of the documentation.
    pub const ALL: [Self; 5] = [Self::Ready, Self::Degraded, Self::NotReady, Self::Paused, Self::Hibernated];

    /// The value of the label `state`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Degraded => "degraded",
            Self::NotReady => "not_ready",
            Self::Paused => "paused",
            Self::Hibernated => "hibernated",
        }
    }

    /// The state of a store.
    #[must_use]
    pub fn of(store: &KvsStore) -> Self {
        let update = store.spec.update;
        let holds_rollout = update.rollout == RolloutMode::Paused || update.strategy == UpdateStrategy::OnDelete;
        let is_old = store.status.as_ref().is_some_and(|status| status.updated_replicas < status.ready_replicas);
        if !store.has(ConditionType::Available) {
            let is_stopped = store.spec.desired_state == DesiredState::Hibernated || store.is_standby();
            if is_stopped { Self::Hibernated } else { Self::NotReady }
        } else if store.has(ConditionType::Paused) || (holds_rollout && is_old) {
            Self::Paused
        } else if store.has(ConditionType::Ready) {
            Self::Ready
        } else {
            Self::Degraded
        }
    }
}

/// Counts the stores in a cache, and remembers how long each one has been unavailable.
pub(crate) struct StoreCollector {
    stores: Store<KvsStore>,
    /// When a scrape first found each store unavailable, keyed by namespace, name and uid. There is at most one entry
    /// for each store.
    not_ready: HashMap<[String; 3], Timestamp>,
}

/// The maximum number of unavailable stores that get their own series. The longest outages have priority.
pub(crate) const MOST_NAMED: usize = 20;

/// The result of counting the stores for one scrape.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StoreCounts {
    /// The number of stores by state.
    pub states: [(StoreState, usize); 5],
    /// The current outages, longest first. Each entry holds the duration and the store's namespace and name. At most
    /// [`MOST_NAMED`] entries.
    pub not_ready: Vec<(Duration, [String; 2])>,
}

impl StoreCollector {
    /// Creates a collector for this cache.
    #[must_use]
    pub(crate) fn new(stores: Store<KvsStore>) -> Self {
        Self { stores, not_ready: HashMap::new() }
    }

    /// Counts all stores in the cache by their last status.
    pub(crate) fn count(&mut self, now: Timestamp) -> StoreCounts {
        let stores = self.stores.state();
        let with = |state| stores.iter().filter(move |store| StoreState::of(store) == state);
        let states = StoreState::ALL.map(|state| (state, with(state).count()));
        let mut not_ready = HashMap::new();
        let mut waiting = Vec::new();
        for store in with(StoreState::NotReady) {
            let (namespace, name) = (store.namespace().unwrap_or_default(), store.name_any());
            let key = [namespace.clone(), name.clone(), store.uid().unwrap_or_default()];
            let seen = self.not_ready.get(&key).copied().unwrap_or(now);
            // The outage starts at the later of two times:
            // * The last transition of Available. This handles a store that recovered and failed again between two
            //   scrapes.
            // * The first scrape that found the store unavailable. This excludes any time that the store was
            //   hibernated.
            let available = find_condition(store.conditions(), ConditionType::Available);
            let since = available.map_or(seen, |available| available.last_transition_time.0.max(seen));
            // If the clock was set back, the duration is 0.
            waiting.push((Duration::try_from(now.duration_since(since)).unwrap_or_default(), [namespace, name]));
            not_ready.insert(key, seen);
        }
        self.not_ready = not_ready;
        waiting.sort_unstable_by(|one, other| other.cmp(one));
        waiting.truncate(MOST_NAMED);
        StoreCounts { states, not_ready: waiting }
    }

    /// The namespace and name of each standby, and the time of its last entry in seconds; 0 if it has none.
    pub(super) fn standbys(&self) -> impl Iterator<Item = ([String; 2], i64)> {
        self.stores.state().into_iter().filter(|store| store.is_standby()).map(|store| {
            let until = store.status.as_ref().and_then(|status| status.followed_until.as_ref()?.parse().ok());
            ([store.namespace().unwrap_or_default(), store.name_any()], until.map_or(0, Timestamp::as_second))
        })
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
    use k8s_openapi::jiff::Timestamp;
    use kube::runtime::reflector;
    use kube::runtime::watcher::Event;

    use super::*;
    use crate::crd::KvsStoreStatus;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// The types of the conditions that are True.
    type Conditions<'a> = &'a [&'a str];

    const UP: [&str; 2] = ["Available", "Ready"];
    const DOWN: [&str; 0] = [];

    fn store(name: &str, conditions: Conditions<'_>) -> KvsStore {
        store_with("{}", name, conditions)
    }

    fn store_with(spec: &str, name: &str, conditions: Conditions<'_>) -> KvsStore {
        let mut store = KvsStore::new(name, serde_yaml::from_str(spec).unwrap());
        let condition = |name: &str| Condition {
            type_: name.into(),
            status: if conditions.contains(&name) { "True" } else { "False" }.into(),
            reason: "Any".into(),
            message: String::new(),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        let conditions = ["Ready", "Available", "Paused"].map(condition).to_vec();
        let (ready, updated) = (Some(1), Some(0));
        store.status = Some(KvsStoreStatus {
            conditions,
            ready_replicas: ready,
            updated_replicas: updated,
            ..KvsStoreStatus::default()
        });
        store
    }

    #[test]
    fn the_state_follows_from_the_spec_and_the_conditions() {
        for (spec, conditions, expected) in [
            ("{}", vec!["Available", "Ready"], StoreState::Ready),
            ("{}", vec![], StoreState::NotReady),
            ("{}", vec!["Available"], StoreState::Degraded),
            ("{}", vec!["Available", "Paused"], StoreState::Paused),
            ("{update: {rollout: Paused}}", vec!["Available"], StoreState::Paused),
            ("{update: {strategy: OnDelete}}", vec!["Available"], StoreState::Paused),
            ("{}", vec!["Paused"], StoreState::NotReady),
            ("{desiredState: Hibernated}", vec![], StoreState::Hibernated),
        ] {
            assert_eq!(StoreState::of(&store_with(spec, "orders", &conditions)), expected, "{spec} {conditions:?}");
        }
    }

    #[test]
    fn each_store_is_counted_once_until_it_is_deleted() {
        let (reader, mut writer) = reflector::store();
        let mut collector = StoreCollector::new(reader);
        let mut count_after = |event| {
            writer.apply_watcher_event(&event);
            collector.count(at(0)).states.map(|(_, count)| count)
        };
        assert_eq!(count_after(Event::Apply(store("orders", &[]))), [0, 0, 1, 0, 0]);
        assert_eq!(count_after(Event::Apply(store("carts", &UP))), [1, 0, 1, 0, 0]);
        assert_eq!(count_after(Event::Apply(store("orders", &UP))), [2, 0, 0, 0, 0]);
        assert_eq!(count_after(Event::Delete(store("orders", &UP))), [1, 0, 0, 0, 0]);
    }

    #[test]
    fn outages_are_timed_separately_for_each_store() {
        let (reader, mut writer) = reflector::store();
        let mut collector = StoreCollector::new(reader);
        let mut count_after = |second, stores: &[(&str, Conditions<'_>)]| {
            for (name, conditions) in stores {
                writer.apply_watcher_event(&Event::Apply(store(name, conditions)));
            }
            let waiting = collector.count(at(second)).not_ready.into_iter();
            waiting.map(|(time, [_, name])| format!("{name} {}", time.as_secs())).collect::<Vec<_>>()
        };
        assert_eq!(count_after(0, &[("a", &DOWN), ("b", &UP)]), ["a 0"]);
        assert_eq!(count_after(60, &[]), ["a 60"]);
        assert_eq!(count_after(100, &[("a", &UP), ("b", &DOWN)]), ["b 0"], "another store is unavailable");
        assert_eq!(count_after(160, &[("a", &DOWN), ("b", &UP)]), ["a 0"], "a second outage of the first store");
        assert_eq!(count_after(300, &[("b", &DOWN)]), ["a 140", "b 0"], "the longest outage comes first");
        assert_eq!(count_after(400, &[("a", &UP), ("b", &UP)]), [""; 0]);
        assert_eq!(count_after(500, &[("c", &DOWN)]), ["c 0"], "a new store");
        assert_eq!(count_after(560, &[]), ["c 60"]);
        assert_eq!(count_after(550, &[]), ["c 50"], "the clock was set back");
    }

    #[test]
    fn the_number_of_outage_series_is_limited() {
        let (reader, mut writer) = reflector::store();
        let mut collector = StoreCollector::new(reader);
        for number in 0..=MOST_NAMED {
            writer.apply_watcher_event(&Event::Apply(store(&format!("store-{number}"), &DOWN)));
        }
        let StoreCounts { states, not_ready } = collector.count(at(0));
        assert_eq!((states[2].1, not_ready.len()), (MOST_NAMED + 1, MOST_NAMED));
    }

    #[test]
    fn a_recovery_between_two_scrapes_resets_the_outage_time() {
        let (reader, mut writer) = reflector::store();
        let mut collector = StoreCollector::new(reader);
        writer.apply_watcher_event(&Event::Apply(store("orders", &DOWN)));
        assert_eq!(collector.count(at(1_000)).not_ready[0].0.as_secs(), 0);
        let mut again = store("orders", &DOWN);
        for condition in again.status.iter_mut().flat_map(|status| &mut status.conditions) {
            condition.last_transition_time = Time(at(1_025));
        }
        writer.apply_watcher_event(&Event::Apply(again));
        assert_eq!(collector.count(at(1_030)).not_ready[0].0.as_secs(), 5);
    }
}
