//! Finds the pod template to fall back to while a new one fails. A rollout stops at its first failing pod, but
//! Kubernetes would give the same template to every pod that it recreates, and a group would lose its majority.
//!
//! Invariants: the failing pod stays, as the evidence. The fallback ends when that pod has passed its probation or is
//! deleted, or when the spec changes. It never changes the list of members.

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use kube::ResourceExt;

use super::group::member_list;
use super::probation::Probation;
use crate::diagnosis::{explain, is_on_silent_node, is_ready};
use crate::error::Error;
use crate::names;
use crate::problem::Effect;
use crate::runtime::cluster::Cluster;

/// The annotation of a StatefulSet that has fallen back. It names the revision that fails.
const FAILED_REVISION: &str = "kvs.aryavarth.io/failed-revision";

/// The template that works, while another one fails.
#[derive(Debug, Clone)]
pub(super) struct Fallback {
    failed: String,
    template: PodTemplateSpec,
}

impl Fallback {
    pub(super) async fn find(
        cluster: &Cluster,
        set: &StatefulSet,
        pods: &[Pod],
        probation: Probation<'_>,
    ) -> Result<Option<Self>, Error> {
        let Some((failed, working)) = revisions(set, pods, probation) else { return Ok(None) };
        let template = template_of_revision(cluster, &set.namespace().unwrap_or_default(), working).await?;
        Ok(template.map(|template| Self { failed: failed.clone(), template }))
    }

    /// Gives `wanted` the template that works, unless the spec has changed since the failure.
    pub(super) fn apply_to(&self, wanted: &mut StatefulSet, live: Option<&StatefulSet>) {
        let hash = |set: &StatefulSet| set.annotations().get(names::TEMPLATE_HASH).cloned();
        let is_same_spec = live.and_then(hash) == hash(wanted);
        let members = |template: &PodTemplateSpec| template.spec.as_ref().and_then(member_list).map(str::to_owned);
        let Some(spec) = wanted.spec.as_mut().filter(|spec| is_same_spec && spec.replicas > Some(1)) else { return };
        if members(&spec.template) == members(&self.template) {
            spec.template = self.template.clone();
            wanted.annotations_mut().insert(FAILED_REVISION.to_owned(), self.failed.clone());
        }
    }

    /// Whether a StatefulSet has fallen back, so that no pod may be replaced.
    pub(super) fn is_used_by(set: &StatefulSet) -> bool {
        set.annotations().contains_key(FAILED_REVISION)
    }
}

/// Reads the pod template of a revision; `None` if the revision is deleted, or the operator may not read it.
pub(super) async fn template_of_revision(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
) -> Result<Option<PodTemplateSpec>, Error> {
    let revision = match cluster.objects::<ControllerRevision>(namespace).get(name).await {
        Err(error) if error.is_refusal() => None,
        revision => revision?,
    };
    // The data of a revision is a patch that replaces the template.
    Ok(revision.and_then(|it| serde_json::from_value(it.data?.0["spec"]["template"].take()).ok()))
}

/// The revision that a StatefulSet rolls out, also while it has fallen back; `None` until its controller has processed
/// the template.
pub(super) fn new_revision(set: &StatefulSet) -> Option<&String> {
    let status = set.status.as_ref().filter(|status| set.metadata.generation <= status.observed_generation);
    set.annotations().get(FAILED_REVISION).or_else(|| status?.update_revision.as_ref())
}

/// The revision that a pod fails with, and the one that other pods work with.
pub(super) fn revisions<'a>(
    set: &'a StatefulSet,
    pods: &'a [Pod],
    probation: Probation<'_>,
) -> Option<(&'a String, &'a String)> {
    let failed = new_revision(set)?;
    let has_begun = Fallback::is_used_by(set);
    let (new, old): (Vec<&Pod>, Vec<&Pod>) = pods.iter().partition(|pod| revision_of(pod) == Some(failed));
    if !shows_failure(&new, has_begun, probation) {
        return None;
    }

    let usable = old.into_iter().filter(|pod| has_begun || is_ready(pod) && probation.failure_of(pod).is_none());
    let working = usable.max_by_key(|pod| (probation.is_passed_by(pod), is_ready(pod)))?;
    Some((failed, revision_of(working)?))
}

/// Whether a pod with one template has had an exit or an eviction, or one of them is down while none has passed.
fn shows_failure(pods: &[&Pod], has_begun: bool, probation: Probation<'_>) -> bool {
    let has_exit = pods.iter().any(|pod| probation.failure_of(pod).is_some());
    let has_worked = pods.iter().any(|pod| probation.is_passed_by(pod));

    has_exit || !has_worked && pods.iter().any(|pod| is_down(pod, has_begun))
}

/// A pod does not show its problem all the time, so it needs none after the fallback has begun.
fn is_down(pod: &Pod, has_begun: bool) -> bool {
    let is_explained = has_begun || explain(pod, None).is_some_and(|problem| problem.effect != Effect::Waits);
    is_explained && pod.metadata.deletion_timestamp.is_none() && !is_on_silent_node(pod)
}

/// The revision of the template that a pod was created from.
pub(super) fn revision_of(pod: &Pod) -> Option<&String> {
    pod.labels().get(names::REVISION)
}
