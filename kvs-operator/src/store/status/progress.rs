//! Builds the condition Progressing, which describes what the operator or Kubernetes is doing. This module is pure.

use kube::ResourceExt;
use kvs_resources::advice::SET_ASIDE;
use kvs_resources::reasons;

use super::rollout::Rollout;
use crate::crd::{KvsStore, RolloutMode, UpdateStrategy};
use crate::diagnosis::WAITING_FOR_MEMBERS;
use crate::names::REVISION;
use crate::problem::{Effect, Problem};
use crate::quantity::capacity;
use crate::runtime::condition::ConditionValue;
use crate::store::hold::Hold;
use crate::store::in_place;
use crate::store::members::former_claims;
use crate::store::observe::Observed;
use crate::store::part::Part;
use crate::store::shards::Summary;

/// The condition reason while outdated pods wait for a user to delete them.
pub(super) const WAITING_FOR_DELETION: &str = "WaitingForDeletion";

/// The condition reason of a standby that keeps up.
pub(super) const STANDBY: &str = "Standby";

/// The current activity of a store's members.
pub(super) struct Progress {
    pub(super) stage: Stage,
    pub(super) reason: &'static str,
    pub(super) message: String,
    /// Whether to record an event for this activity.
    pub(super) has_event: bool,
}

/// The kind of activity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Everything matches the spec.
    Stable,
    /// No change is in progress, because the spec or a problem prevents it.
    Idle,
    /// The pods exist, but not all of them are ready yet.
    Starting,
    /// A change is in progress. This stage is reported even if the store has a problem, because the change may fix the
    /// problem.
    Changing,
}

impl Progress {
    fn new(stage: Stage, reason: &'static str, message: impl Into<String>) -> Self {
        Self { stage, reason, message: message.into(), has_event: false }
    }

    fn with_event(self) -> Self {
        Self { has_event: true, ..self }
    }

    /// Once the store's own members are stable, reports the shard that is not ready.
    pub(super) fn or_waiting(self, shards: &Summary) -> Self {
        let waiting = shards.waiting.as_ref().filter(|_| self.stage == Stage::Stable);
        waiting.map_or(self, |why| Self::new(Stage::Starting, "WaitingForShards", why))
    }

    /// The pod of a standby that keeps up stays in its init container, which is as the spec requires.
    pub(super) fn or_following(self, parts: &[Part]) -> Self {
        let mut conditions = parts.iter().filter_map(|part| part.condition.as_ref());
        match conditions.find(|(name, value)| *name == reasons::FOLLOWING && value.is_true()) {
            Some((_, value)) if self.stage == Stage::Starting => {
                Self::new(Stage::Idle, STANDBY, &value.message).with_event()
            }
            _ => self,
        }
    }

    /// Adds the pod that a rollout waits for, unless the rollout waits for a user anyway.
    pub(super) fn with_hold(self, hold: Option<Hold<'_>>) -> Self {
        match hold {
            Some(hold)
                if matches!(self.stage, Stage::Starting | Stage::Changing) && self.reason != WAITING_FOR_DELETION =>
            {
                Self { stage: Stage::Changing, message: format!("{}; {}", self.message, hold.message()), ..self }
            }
            _ => self,
        }
    }

    /// If nothing else is in progress, reports the slots that move.
    pub(super) fn or_moving(self, shards: &Summary) -> Self {
        let moving = shards.moving.as_ref().filter(|_| self.stage == Stage::Stable);
        moving.map_or(self, |progress| Self::new(Stage::Changing, reasons::MOVING_SLOTS, progress))
    }

    pub(super) fn condition(&self) -> ConditionValue {
        match self.stage {
            Stage::Stable | Stage::Idle => ConditionValue::no(self.reason, self.message.clone()),
            Stage::Starting | Stage::Changing => ConditionValue::yes(self.reason, self.message.clone()),
        }
    }
}

/// The progress to report while Kubernetes removes the objects of a deleted store with the same name.
pub(super) fn awaiting_old_store_deletion(store: &KvsStore) -> Progress {
    let message = format!(
        "Kubernetes is deleting the objects of a deleted store with this name; if this takes long, a finalizer blocks one of them, \
         usually the Service of a load balancer: see kubectl describe service {}",
        store.name_any()
    );
    Progress::new(Stage::Changing, "FormerStoreLeaving", message)
}

/// Chooses what the Progressing condition reports: the activity of the members, a volume expansion, or `Stopped`
/// because of an invalid spec or a `fault`. `expansion` is the message to show while a volume is being expanded.
pub(super) fn decide(
    members: Progress,
    is_accepted: bool,
    fault: Option<&Problem>,
    expansion: Option<&str>,
) -> Progress {
    let stopped = |message: String| Progress::new(Stage::Idle, "Stopped", message);
    if !is_accepted {
        return stopped("Correct the spec first".to_owned());
    }
    let is_blocked = fault.is_some_and(|fault| fault.effect == Effect::Blocks);
    match (fault, expansion) {
        _ if matches!(members.stage, Stage::Changing | Stage::Idle) && !is_blocked => members,
        // A full volume that is being expanded needs no manual action.
        (_, Some(expansion)) if !is_blocked && (fault.is_some() || members.stage == Stage::Stable) => {
            Progress::new(Stage::Changing, "GrowingStorage", expansion)
        }
        (Some(fault), _) => stopped(format!("Manual action required: {}", fault.reason)),
        (None, _) => members,
    }
}

/// Whether a change of the pod template is under way. A pod that is only missing or being deleted does not count as
/// updated either.
fn has_other_template(observed: &Observed) -> bool {
    let status = observed.stateful_set.as_ref().and_then(|set| set.status.as_ref());
    let Some(wanted) = status.and_then(|status| status.update_revision.as_ref()) else { return true };
    let is_other = |revision: Option<&String>| revision.is_some_and(|revision| revision != wanted);
    observed.pods.iter().any(|pod| is_other(pod.labels().get(REVISION)))
}

/// The activity of the members, ignoring problems that need manual action. `held` contains the pending changes of a
/// paused store, and `cause` is the reason why a member is not ready.
pub(super) fn of_members(
    store: &KvsStore,
    observed: &Observed,
    rollout: Rollout,
    held: &[String],
    cause: Option<&Problem>,
    ready_summary: &str,
) -> Progress {
    use Stage::{Changing, Idle, Stable, Starting};
    let update = store.spec.update;
    if !held.is_empty() {
        return Progress::new(Idle, "Paused", format!("Paused with pending changes: {}", held.join(", ")));
    }
    if let Some(message) = in_place::stop_message(store) {
        return Progress::new(Idle, reasons::RESTORING_IN_PLACE, message).with_event();
    }
    if rollout.is_hibernated() {
        let message = "No member runs; the data is kept. Set desiredState: Running to resume";
        return Progress::new(Idle, reasons::HIBERNATED, message).with_event();
    }
    if !rollout.is_running {
        return Progress::new(Changing, "Hibernating", "The members are stopping; their data is kept").with_event();
    }
    let missing = observed.secrets.problems().find(|problem| problem.effect == Effect::Waits);
    if let Some(Problem { reason, message, .. }) = missing.or(observed.source.problem()) {
        return Progress::new(Changing, reason, message.clone());
    }
    if rollout.existing == 0 {
        // If a quota or a policy rejects the pod, the rejection appears only in the StatefulSet's events.
        let hint = observed.stateful_set.as_ref().map(ResourceExt::name_any);
        let hint = hint
            .map_or_else(String::new, |name| format!("; if this takes long, see kubectl describe statefulset {name}"));
        return match observed.claims.iter().any(|claim| capacity(claim).is_some()) {
            true => {
                Progress::new(Changing, "Resuming", format!("The members are starting on their existing volumes{hint}"))
                    .with_event()
            }
            false => Progress::new(Changing, "Creating", format!("The members are being created{hint}")),
        };
    }
    if !rollout.is_generation_observed {
        let message = "The StatefulSet controller has not processed the last change yet";
        return Progress::new(Changing, "RollingUpdate", message);
    }
    // The number of members changes in steps: see members.rs.
    if rollout.wanted > store.spec.replicas {
        let message =
            format!("Removing {} of the members; their volumes are kept", rollout.wanted - store.spec.replicas);
        return Progress::new(Changing, "ChangingMembers", message);
    }
    if rollout.updated < rollout.wanted && has_other_template(observed) {
        let count = format!("{}/{} members run the new pod template", rollout.updated, rollout.wanted);
        return match (update.rollout, update.strategy) {
            (RolloutMode::Paused, _) => {
                let message = "The members run an older pod template until spec.update.rollout is Active";
                Progress::new(Idle, "RolloutPaused", message)
            }
            (RolloutMode::Active, UpdateStrategy::OnDelete) => {
                let message = format!("{count}; spec.update.strategy is OnDelete: delete the other pods");
                Progress::new(Changing, WAITING_FOR_DELETION, message)
            }
            (RolloutMode::Active, _) => Progress::new(Changing, "RollingUpdate", count),
        };
    }
    if !rollout.is_complete() {
        let reason =
            cause.filter(|cause| cause.effect == Effect::Waits).map_or(WAITING_FOR_MEMBERS, |cause| cause.reason);
        return Progress::new(Starting, reason, ready_summary);
    }
    if rollout.wanted < store.spec.replicas {
        let former: Vec<String> = former_claims(&store.name_any(), observed).map(ResourceExt::name_any).collect();
        let message = match former.as_slice() {
            [] => "The other members start when the first one has the data and the rollout is active".to_owned(),
            claims => format!(
                "No member is added, because these PVCs may have the only copy of a former store's data: {}; to add \
                 members, set their volumes aside; to continue with their data instead, set this store's own volume \
                 aside, and create the store again: see {SET_ASIDE}",
                claims.join(", ")
            ),
        };
        return Progress::new(Changing, "ChangingMembers", message);
    }
    Progress::new(Stable, "Stable", "Everything matches the spec")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::fixture::World;

    #[test]
    fn a_missing_pod_is_no_rolling_update() {
        for (revision, reason) in [("new", WAITING_FOR_MEMBERS), ("old", "RollingUpdate")] {
            let World { store, valid, mut observed, .. } = World::new(&["new", revision, "new"], Some(0));
            observed.pods.pop();
            let rollout =
                Rollout { existing: 2, ready: 2, updated: 2, ..Rollout::count(&store, Some(&valid), &observed) };
            assert_eq!(of_members(&store, &observed, rollout, &[], None, "").reason, reason);
        }
    }
}
