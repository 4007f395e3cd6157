//! Finds the pod with the new template that a rollout waits for, and describes that wait. This module is pure.
//!
//! Invariant: a rollout does not wait for a pod that is outside of the leader's group, or that leaves it. Such a pod
//! may become ready only after the rollout.

#[cfg(test)]
mod tests;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::fallback::{Fallback, new_revision, revision_of};
use super::members::is_leaving;
use super::observed::Observed;
use super::probation::Probation;
use super::validate::ValidStore;
use crate::diagnosis::is_ready;
use crate::problem::Problem;

/// A pod with the new template that has not passed its probation.
#[derive(Clone, Copy)]
pub(super) struct Hold<'a> {
    pod: &'a Pod,
    probation: Probation<'a>,
    /// Whether another pod of the store has an older template.
    pub(super) has_outdated_pods: bool,
}

impl<'a> Hold<'a> {
    /// Prefers a pod that has failed.
    pub(super) fn find(store: &ValidStore, observed: &'a Observed) -> Option<Self> {
        let probation = observed.evidence.probation(store);
        let set = observed.stateful_set.as_ref().filter(|_| store.is_running())?;
        let revision = new_revision(set)?;

        let group = observed.reports.group.as_ref();
        let is_member = |pod: &Pod| group.is_some_and(|group| group.role(&pod.name_any()).is_some());
        let is_awaited = |pod: &&Pod| Fallback::is_used_by(set) || is_member(pod) && !is_leaving(store, pod);
        let is_new = |pod: &&Pod| revision_of(pod) == Some(revision);

        let waiting = observed.pods.iter().filter(is_new).filter(is_awaited).filter(|pod| !probation.is_passed_by(pod));
        let pod = waiting.min_by_key(|pod| probation.failure_of(pod).is_none())?;
        Some(Self { pod, probation, has_outdated_pods: !observed.pods.iter().all(|pod| is_new(&pod)) })
    }

    /// Whether the pod passes without any further event.
    pub(super) fn needs_only_time(self) -> bool {
        is_ready(self.pod)
    }

    /// What the rollout waits for. The text does not change with time alone.
    pub(super) fn message(self) -> String {
        let pod = self.pod.name_any();
        let seconds = self.probation.wait_of(self.pod).as_secs();

        let wait = format!("the rollout continues when {pod} has been ready for {seconds} s");
        match self.probation.failure_of(self.pod) {
            Some(failure) => format!("{failure}; {wait}"),
            None => wait,
        }
    }

    /// The problem of `pod`, if it is the awaited pod and has failed in a way that a user must resolve.
    pub(super) fn problem_of(self, pod: &Pod) -> Option<Problem> {
        let failure = self.probation.failure_of(self.pod).filter(|_| pod.metadata.name == self.pod.metadata.name)?;
        let problem = failure.problem()?;

        let message =
            format!("{}; the rollout has stopped, because {failure}; correct or revert the spec", problem.message);
        Some(Problem { message, ..problem })
    }
}
