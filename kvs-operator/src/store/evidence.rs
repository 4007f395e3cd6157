//! Defines `Evidence`, which a reconcile needs to judge a store that is not whole: each member's own view of the group,
//! the events of pods that don't start, whether the members' Secret exists, and how long nothing has changed.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use k8s_openapi::jiff::Timestamp;

use super::eviction::Eviction;
use super::fallback::Fallback;
use super::group::View;
use super::probation::Probation;
use super::validate::ValidStore;
use crate::diagnosis::is_ready;
use crate::problem::Problem;

/// A group that has had no leader for this long is down, and not just in an election.
pub(super) const ELECTION_DEADLINE: Duration = Duration::from_secs(10);
/// A store without progress for this long is degraded if a member or an event names a cause.
pub(super) const CAUSE_DEADLINE: Duration = Duration::from_secs(20);
/// A store without progress for this long is degraded even without a known cause.
pub(super) const PROGRESS_DEADLINE: Duration = Duration::from_secs(180);
/// Replaces `PROGRESS_DEADLINE` for `archive.restoreIfEmpty`, whose restore first waits 180 s.
pub(super) const RESTORE_DEADLINE: Duration = Duration::from_secs(360);
/// The times without progress at which a store is reconciled again. No watch reports a deadline or an event.
const CHECKS: [Duration; 5] =
    [ELECTION_DEADLINE, CAUSE_DEADLINE, Duration::from_secs(60), PROGRESS_DEADLINE, RESTORE_DEADLINE];

/// The evidence about one store.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The view of each member that responds, ready or not, by the name of its pod.
    pub(super) views: BTreeMap<String, View>,
    /// The pods of a replicated store whose server responds, but is still opening its data.
    pub(super) opening: Vec<String>,
    /// The last event of each pod that has not started, if that event is a warning. The entry with the store's name
    /// says why its StatefulSet can't create a pod.
    pub(super) warnings: BTreeMap<String, String>,
    /// Set if the members' Secret was deleted.
    pub(super) missing_secret: Option<Problem>,
    /// Whether all pods exist and are ready, and all members have a leader and reach each other.
    pub(super) is_whole: bool,
    /// The time since the store last made progress: its spec changed, a pod was created, started or deleted, its group
    /// gained or lost its leader, the store became or stopped being whole, or its rollout began or ended a wait.
    pub(super) unchanged_for: Duration,
    /// The evictions of pods with the new template.
    pub(super) evictions: Vec<Eviction>,
    /// Set while a pod fails with the new template.
    pub(super) fallback: Option<Fallback>,
    /// The last template of a deleted StatefulSet whose pods keep running with it.
    pub(super) template_of_orphans: Option<PodTemplateSpec>,
    /// The namespace of the operator's pod.
    pub(super) operator_namespace: Option<String>,
    /// The labels of the PodMonitor of a store without `monitoring.labels`, in the form `a=b,c=d`.
    pub(super) monitor_labels: String,
    /// The time at which the objects were observed.
    pub(super) now: Timestamp,
}

impl Evidence {
    /// The evidence that follows from the objects and the members' views, without a further request.
    #[must_use]
    pub fn new(valid: &ValidStore, set: Option<&StatefulSet>, pods: &[Pod], views: BTreeMap<String, View>) -> Self {
        let counted = set.and_then(|set| set.status.as_ref()?.ready_replicas).unwrap_or(0);
        let ready = pods.iter().filter(|pod| is_ready(pod)).count();
        let is_whole = (ready, counted) == (valid.members.into(), valid.members.into())
            && views.values().all(|view| view.has_leader() && view.unreachable.is_empty());
        Self { views, is_whole, now: Timestamp::now(), ..Self::default() }
    }

    /// The test that the store's pods must pass at the time of the evidence.
    pub(super) fn probation(&self, store: &ValidStore) -> Probation<'_> {
        Probation::new(store, &self.evictions, self.now)
    }

    /// Whether any member reports a leader.
    pub(super) fn has_leader(&self) -> bool {
        self.views.values().any(View::has_leader)
    }

    /// Whether the members that respond have had no leader for longer than an election takes.
    pub(super) fn is_leaderless(&self) -> bool {
        !self.views.is_empty() && !self.has_leader() && self.unchanged_for >= ELECTION_DEADLINE
    }

    /// The time until the next deadline; `None` if all have passed.
    pub(super) fn until_next_check(&self) -> Option<Duration> {
        CHECKS.into_iter().find_map(|check| check.checked_sub(self.unchanged_for))
    }
}
