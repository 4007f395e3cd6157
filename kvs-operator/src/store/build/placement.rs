//! Builds the scheduling rules that keep the members of a store on different nodes and in different zones. This module
//! is pure.
//!
//! Invariant: the rules do not depend on the number of members, because a change would restart the last member of a
//! group that is scaled down.

use k8s_openapi::api::core::v1::{Affinity, PodAffinityTerm, TopologySpreadConstraint, WeightedPodAffinityTerm};

use crate::crd::Spread;
use crate::names;
use crate::store::shards;
use crate::store::validate::ValidStore;

/// The node labels across which members are spread if possible, with their weights. A shared node weighs more than a
/// shared zone.
const PREFERENCES: [(&str, i32); 2] = [("kubernetes.io/hostname", 100), (names::ZONE, 50)];

/// The weight of a node without other shards. It is lower, because a shared node costs them only throughput.
const SHARDS_PREFERENCE: (&str, i32) = ("kubernetes.io/hostname", 20);

/// The user's constraints, and the constraint for `spec.scheduling.spread`. Kubernetes rejects two constraints with
/// the same `topologyKey` and `whenUnsatisfiable`, so a user's constraint with the same two values replaces ours.
pub(super) fn constraints(store: &ValidStore) -> Option<Vec<TopologySpreadConstraint>> {
    let scheduling = &store.spec.scheduling;
    let is_required = scheduling.spread == Spread::Required;
    let ours = is_spread(store).then(|| TopologySpreadConstraint {
        max_skew: 1,
        topology_key: scheduling.topology_key.clone(),
        when_unsatisfiable: if is_required { "DoNotSchedule" } else { "ScheduleAnyway" }.to_owned(),
        label_selector: Some(names::pod_selector(&store.name)),
        // With fewer domains than `minDomains`, the scheduler counts the emptiest domain as empty. With more, one
        // domain is always empty. Either way, a skew of 1 allows only one member in each domain.
        min_domains: is_required.then_some(i32::from(names::MOST_MEMBERS)),
        ..TopologySpreadConstraint::default()
    });
    let given = scheduling.topology_spread_constraints.clone().unwrap_or_default();
    let is_replaced = |ours: &TopologySpreadConstraint| {
        given.iter().any(|given| {
            (&given.topology_key, &given.when_unsatisfiable) == (&ours.topology_key, &ours.when_unsatisfiable)
        })
    };
    let all: Vec<_> = ours.filter(|ours| !is_replaced(ours)).into_iter().chain(given.iter().cloned()).collect();
    (!all.is_empty()).then_some(all)
}

/// The user's affinity, and a preference for other nodes and zones. A second spread constraint can't express that
/// preference: the scheduler gives no score to a node that lacks the label of any constraint, so the members of a
/// cluster without zones would not be spread at all.
pub(super) fn affinity(store: &ValidStore) -> Option<Affinity> {
    if !is_spread(store) {
        return store.affinity.clone();
    }
    let mut affinity = store.affinity.clone().unwrap_or_default();
    let avoided = affinity.pod_anti_affinity.get_or_insert_default();
    let terms = avoided.preferred_during_scheduling_ignored_during_execution.get_or_insert_default();
    let of_members = PREFERENCES.map(|preference| (preference, names::pod_selector(&store.name)));
    let of_shards = shards::pod_selector(store).map(|selector| (SHARDS_PREFERENCE, selector));
    terms.extend(of_members.into_iter().chain(of_shards).map(|((label, weight), pods)| WeightedPodAffinityTerm {
        weight,
        pod_affinity_term: PodAffinityTerm {
            topology_key: label.to_owned(),
            label_selector: Some(pods),
            ..PodAffinityTerm::default()
        },
    }));
    Some(affinity)
}

fn is_spread(store: &ValidStore) -> bool {
    store.spec.scheduling.spread != Spread::Disabled
        && (store.members > 1 || store.group.is_some() || store.spec.has_shards())
}
