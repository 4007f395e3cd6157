//! Explains why a store is not whole after its deadline, from the views of its members and the events of its pods.
//! This module is pure.
//!
//! Invariants: each message ends with the next command. Recovery is advised only if the members themselves report that
//! the data of a majority is gone, because a recovery can lose writes that an unreachable member still has.

#[cfg(test)]
mod tests;

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_protocol::status::{Cause, Unreachable};
use kvs_resources::group::Views;
use kvs_resources::reasons;

use crate::diagnosis::{has_started, is_ready, release_advice};
use crate::names;
use crate::problem::Problem;
use crate::store::evidence::{CAUSE_DEADLINE, PROGRESS_DEADLINE, RESTORE_DEADLINE};
use crate::store::group::pod_at;
use crate::store::members_secret::restart_all;
use crate::store::observe::Observed;
use crate::store::restore::BootstrapSource;
use crate::store::validate::ValidStore;

/// A store that may have stopped making progress.
#[derive(Clone, Copy)]
pub(super) struct Stall<'a> {
    pub(super) store: &'a ValidStore,
    pub(super) observed: &'a Observed,
}

impl Stall<'_> {
    /// Detects a group that can never elect a leader again, because too many of its voters have lost their data.
    pub(super) fn lost_majority(self) -> Option<Problem> {
        if !self.observed.evidence.is_leaderless() {
            return None;
        }
        let views = Views(&self.observed.evidence.views);
        let lost = views.lost_majority()?;
        let (survivor, _) = views.newest()?;
        let message = format!(
            "{} lost their data, so the group can't elect a leader; {survivor} has the newest data that is left; if the old \
             volumes are lost permanently, start a new group from it: {}",
            lost.join(", "),
            self.plugin("recover")
        );
        Some(Problem::degrades(reasons::MAJORITY_LOST, message))
    }

    /// Finds the problem of a store that has missed a deadline. `pending` describes the work that is not done yet, and
    /// is `None` if the store needs no progress.
    pub(super) fn find(self, pending: Option<&str>, now: Timestamp) -> Option<Problem> {
        let waited = self.observed.evidence.unchanged_for;
        if waited < CAUSE_DEADLINE {
            return None;
        }
        let pods = || self.observed.pods.iter();
        let cause = pods()
            .find_map(|pod| not_stopping(pod, now))
            .or_else(|| self.refused_pod())
            .or_else(|| pods().find_map(|pod| self.not_starting(pod)))
            .or_else(|| self.of_group());
        cause.or_else(|| {
            let deadline = self.progress_deadline();
            let pending = pending.filter(|_| waited >= deadline)?;
            let summary = format!("no progress for {} s: {pending}", deadline.as_secs());
            Some(self.with_members(reasons::STALLED, summary, &format!("see {}", self.plugin("logs"))))
        })
    }

    fn progress_deadline(self) -> Duration {
        let is_restoring = matches!(self.observed.source, BootstrapSource::Backup(_));
        if is_restoring && self.store.spec.restores_if_empty() { RESTORE_DEADLINE } else { PROGRESS_DEADLINE }
    }

    fn refused_pod(self) -> Option<Problem> {
        let name = &self.store.name;
        let warning = self.observed.evidence.warnings.get(name)?;
        let message = format!("Kubernetes can't create a pod: {warning}; see kubectl describe statefulset {name}");
        Some(Problem::degrades(reasons::POD_REFUSED, message))
    }

    fn not_starting(self, pod: &Pod) -> Option<Problem> {
        // The pod's own status explains why it has no node.
        pod.spec.as_ref()?.node_name.as_ref()?;
        let name = pod.name_any();
        let warning = self.observed.evidence.warnings.get(&name)?;
        let message = format!("{name}: the node can't start the pod: {warning}; see kubectl describe pod {name}");
        Some(Problem::degrades(reasons::CONTAINER_NOT_STARTED, message))
    }

    /// The problem that the members report. It is expected that they can't reach a server that is still starting, or
    /// that runs alone until its store has grown.
    fn of_group(self) -> Option<Problem> {
        let Self { store, observed } = self;
        let evidence = &observed.evidence;
        let have_started = observed.pods.len() >= usize::from(store.members) && observed.pods.iter().all(has_started);
        let runs_alone = observed.reports.is_serving && !evidence.has_leader();
        if !have_started || !evidence.opening.is_empty() || runs_alone {
            return None;
        }
        let logs = format!("see {}", self.plugin("logs"));
        let unreachable = evidence.views.values().flat_map(|view| &view.unreachable);
        if let Some(cause) = unreachable.map(|unreachable| unreachable.cause).min() {
            let (summary, advice) = match cause {
                Cause::Secret => (
                    "members have different secrets",
                    format!("restart all members at once, with a short outage: {}", restart_all(store)),
                ),
                Cause::Dns => (
                    "members can't resolve each other's names",
                    format!(
                        "check the cluster's DNS, and dnsPolicy and dnsConfig in kubectl edit kvsstore {}",
                        store.name
                    ),
                ),
                Cause::Timeout => (
                    "members get no response from each other",
                    "check the nodes and the network policies: kubectl get nodes,networkpolicies".to_owned(),
                ),
                Cause::TooOld | Cause::Refused | Cause::Other => ("members can't reach each other", logs),
            };
            return Some(self.with_members(reasons::MEMBER_UNREACHABLE, summary.to_owned(), &advice));
        }
        evidence
            .is_leaderless()
            .then(|| self.with_members(reasons::NO_LEADER, "the group has no leader".to_owned(), &logs))
    }

    /// A problem whose message has the summary, the state of each member that is not well, and the advice.
    fn with_members(self, reason: &'static str, summary: String, advice: &str) -> Problem {
        let members = (0..self.store.members).filter_map(|ordinal| {
            let name = names::member(&self.store.name, ordinal);
            let facts = self.facts_of(&name);
            (!facts.is_empty()).then(|| format!("{name}: {}", facts.join(", ")))
        });
        let parts: Vec<String> = [summary].into_iter().chain(members).chain([advice.to_owned()]).collect();
        Problem::degrades(reason, parts.join("; "))
    }

    fn facts_of(self, name: &str) -> Vec<String> {
        let Self { store, observed } = self;
        let evidence = &observed.evidence;
        let Some(pod) = observed.pods.iter().find(|pod| pod.name_any() == name) else {
            return vec!["no pod".to_owned()];
        };
        let Some(view) = evidence.views.get(name) else {
            let fact = match has_started(pod) {
                false => evidence.warnings.get(name).map_or("not started", String::as_str),
                true if evidence.opening.iter().any(|opening| opening == name) => "opening its data",
                true if store.group.is_some() => "no response to the operator at port 9090",
                true if is_ready(pod) => return Vec::new(),
                true => "not ready",
            };
            return vec![fact.to_owned()];
        };
        let state = match view.has_leader() {
            true => (!is_ready(pod)).then_some("catching up"),
            false if !view.has_group() => Some("not in a group"),
            false => Some("no leader"),
        };
        let unreachable = view.unreachable.iter();
        let unreachable = unreachable
            .map(|Unreachable { address, message, .. }| format!("can't reach {} ({message})", pod_at(address)));
        // A member's problem usually repeats the first member that it can't reach.
        let problem = view.problem.clone().filter(|_| view.unreachable.is_empty());
        state.map(str::to_owned).into_iter().chain(unreachable).chain(problem).collect()
    }

    fn plugin(self, command: &str) -> String {
        format!("kubectl kvs {command} {} --namespace {}", self.store.name, self.store.namespace)
    }
}

/// Detects a deleted pod that outlives its grace period. The deletion timestamp is the end of that period.
fn not_stopping(pod: &Pod, now: Timestamp) -> Option<Problem> {
    pod.metadata.deletion_timestamp.as_ref().filter(|end| end.0 < now)?;
    let name = pod.name_any();
    let message = match pod.finalizers() {
        [] => {
            let node = pod.spec.as_ref()?.node_name.as_deref()?;
            format!("{name}: node {node} has not confirmed that the pod has stopped; {}", release_advice(node))
        }
        finalizers => {
            format!("{name}: finalizers keep the pod: {}; see kubectl describe pod {name}", finalizers.join(", "))
        }
    };
    Some(Problem::degrades(reasons::POD_NOT_STOPPING, message))
}
