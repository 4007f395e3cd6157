//! Chooses the pod that is replaced next, when a store with several pods gets a new pod template. This module is pure;
//! `apply.rs` deletes the chosen pod.
//!
//! Invariants:
//! * A failing pod whose server does not vote is replaced first, without further checks, because the new template may
//!   fix it.
//! * Any other pod is replaced only if the members' own reports show that the group can spare it, or is down anyway.
//!   That no pod is ready proves neither, because a short loss of the leader makes all members unready.
//! * A serving member is replaced only after the pods with the new template have passed their probation, so a bad
//!   template stops at one pod.
//! * An outdated pod that has not passed its own probation goes first, so a second change reaches the same pod.
//! * A healthy leader is replaced last, so that writes pause only once, for the few milliseconds of the leadership
//!   transfer.

#[cfg(test)]
mod tests;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kvs_protocol::status::Cause;

use super::fallback::Fallback;
use super::group::{Group, View, is_replicated, pod_at};
use super::hold::Hold;
use super::members::is_leaving;
use super::observe::Observed;
use super::probation::Probation;
use super::restore::awaits_members;
use super::validate::ValidStore;
use crate::crd::{MemberRole, RolloutMode, UpdateStrategy};
use crate::diagnosis::{explain, has_never_run, has_started, is_on_silent_node, is_ready};
use crate::names::REVISION;
use crate::problem::Effect;

/// The next pod to delete, so that Kubernetes recreates it with the new template; `None` if no pod may be deleted yet.
/// For a store with one pod, the result is always `None`, because Kubernetes replaces that pod itself.
#[must_use]
pub fn next_restart<'a>(store: &ValidStore, observed: &'a Observed) -> Option<&'a Pod> {
    let evidence = &observed.evidence;
    let update = store.spec.update;
    let is_ours = (update.strategy, update.rollout) == (UpdateStrategy::LeaderLast, RolloutMode::Active);
    if store.members == 1 || !is_ours || !store.is_running() || evidence.missing_secret.is_some() {
        return None;
    }
    if observed.stateful_set.as_ref().is_some_and(Fallback::is_used_by) {
        return None;
    }

    // A pod on a silent node can't stop. Deleting it would not help, and waiting for it would delay other repairs.
    let reachable = || observed.pods.iter().filter(|pod| !is_on_silent_node(pod));
    if reachable().any(|pod| pod.metadata.deletion_timestamp.is_some()) {
        return None;
    }

    let probation = evidence.probation(store);
    let members = Members { store, observed, probation, revision: update_revision(observed)? };
    let outdated = || reachable().filter(|pod| members.is_outdated(pod));
    let is_down = |pod: &&Pod| has_fault(pod) && !members.votes(pod);
    let is_spare = |pod: &&Pod| !is_ready(pod) && members.majority_serves() && members.may_give_template(pod);
    // During a scale-down, a member that leaves the group stays unready after its restart. Restart the remaining
    // members first, so that they can serve clients while the removed members leave.
    let order = |pod: &&Pod| {
        let is_healthy = probation.failure_of(pod).is_none();
        let is_leader = members.role(pod) == Some(MemberRole::Leader);
        (members.leaves(pod), is_healthy, is_leader, probation.is_passed_by(pod), is_ready(pod), pod.name_any())
    };
    outdated()
        .find(is_down)
        .or_else(|| outdated().find(is_spare))
        .or_else(|| outdated().min_by_key(order).filter(|pod| members.may_lose_one() && members.may_give_template(pod)))
}

/// Whether a pod will not become ready by itself.
fn has_fault(pod: &Pod) -> bool {
    has_never_run(pod)
        || awaits_members(pod)
        || explain(pod, None).is_some_and(|problem| problem.effect != Effect::Waits)
}

/// The revision of the StatefulSet's template; `None` until the StatefulSet controller has processed that template.
fn update_revision(observed: &Observed) -> Option<&String> {
    let set = observed.stateful_set.as_ref()?;
    let status = set.status.as_ref().filter(|status| set.metadata.generation <= status.observed_generation)?;
    status.update_revision.as_ref()
}

/// Whether all pods have the StatefulSet's template.
pub(super) fn is_rolled_out(observed: &Observed) -> bool {
    let revision = update_revision(observed);
    revision.is_some() && observed.pods.iter().all(|pod| pod.labels().get(REVISION) == revision)
}

/// The members of a store during a rollout.
struct Members<'a> {
    store: &'a ValidStore,
    observed: &'a Observed,
    probation: Probation<'a>,
    revision: &'a String,
}

impl Members<'_> {
    /// Whether the group has a leader, and a majority of its voters is ready and confirms that.
    fn majority_serves(&self) -> bool {
        let Some(group) = &self.observed.reports.group else { return false };
        // The founder of a new group is not ready until the others vote, and they may need the new template for that.
        let is_alone = group.voters().count() == 1;
        let serves = |pod: &&Pod| (is_ready(pod) || is_alone) && self.view(pod).is_some_and(View::has_leader);
        let serving: Vec<String> = self.observed.pods.iter().filter(serves).map(ResourceExt::name_any).collect();
        group.voters().filter(|voter| serving.iter().any(|pod| pod == voter)).count() * 2 > group.voters().count()
    }

    /// Whether the server of a pod runs and votes, even if another container keeps the pod unready. If the member has
    /// missed a poll, the leader's report counts.
    fn votes(&self, pod: &Pod) -> bool {
        let is_voter = match self.view(pod) {
            Some(view) => view.has_group() && !view.is_learner(),
            None => self.role(pod) == Some(MemberRole::Follower),
        };
        has_started(pod) && is_voter
    }

    /// Whether a running member may be stopped now.
    fn may_lose_one(&self) -> bool {
        let pods = &self.observed.pods;
        if pods.len() != usize::from(self.store.members) || !pods.iter().all(|pod| self.is_settled(pod)) {
            return false;
        }
        // In a scale-up from one member, only the first member is ready and has the data. The other members wait until
        // the first member restarts with the new template.
        let ready: Vec<&Pod> = pods.iter().filter(|pod| is_ready(pod)).collect();
        let is_growing = matches!(ready[..], [first] if !is_replicated(first));
        // If all members agree that they have no leader, a restart affects no client. The old template may even be the
        // cause of the outage.
        let is_down = self.observed.evidence.is_leaderless()
            && pods.iter().all(|pod| self.view(pod).is_some() || self.leaves(pod));
        self.observed.reports.group.as_ref().map_or(is_growing || is_down, Group::is_complete)
    }

    /// Whether the new template has worked for long enough to replace an outdated pod. If that pod has not passed its
    /// own probation, as after a revert, one pod that has passed with the new template is enough.
    fn may_give_template(&self, outdated: &Pod) -> bool {
        let Self { store, observed, probation, .. } = self;
        let has_worked = observed.pods.iter().any(|pod| !self.is_outdated(pod) && probation.is_passed_by(pod));

        Hold::find(store, observed).is_none() || has_worked && !probation.is_passed_by(outdated)
    }

    /// Whether a pod runs and, if it has the new template, serves.
    fn is_settled(&self, pod: &Pod) -> bool {
        if pod.metadata.deletion_timestamp.is_some() || is_on_silent_node(pod) {
            return false;
        }
        match self.role(pod) {
            // A scale-up may have added a pod that was never scheduled. That pod must not block scaling back down.
            None if self.leaves(pod) => true,
            _ if self.is_outdated(pod) || self.leaves(pod) => has_started(pod),
            role => has_started(pod) && self.reaches_others(pod) && (role.is_none() || is_ready(pod)),
        }
    }

    /// Whether a member reaches the members that respond to the operator. Another secret is no fault of the member: it
    /// has the current one, and the others get it when they restart.
    fn reaches_others(&self, pod: &Pod) -> bool {
        self.view(pod).iter().flat_map(|view| &view.unreachable).all(|unreachable| {
            unreachable.cause == Cause::Secret
                || !self.observed.evidence.views.contains_key(pod_at(&unreachable.address))
        })
    }

    fn is_outdated(&self, pod: &Pod) -> bool {
        pod.labels().get(REVISION) != Some(self.revision)
    }

    fn leaves(&self, pod: &Pod) -> bool {
        is_leaving(self.store, pod)
    }

    fn role(&self, pod: &Pod) -> Option<MemberRole> {
        self.observed.reports.group.as_ref()?.role(&pod.name_any())
    }

    fn view(&self, pod: &Pod) -> Option<&View> {
        self.observed.evidence.views.get(&pod.name_any())
    }
}
