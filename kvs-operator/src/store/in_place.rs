//! Follows a restore in place, which `kubectl kvs restore --in-place` runs: stops the store while its data is replaced,
//! reports when the restore needs a user, and records its end in the status. The request is an annotation and not a
//! field of the spec, so a GitOps tool neither reverts nor repeats it.
//!
//! Invariant: the operator never writes the annotation, and never touches the Jobs.

use std::borrow::Cow;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use kvs_protocol::kubernetes::in_place::{ANNOTATION, CONTAINER, Plan, Restore, State, Step};
use kvs_resources::reasons;
use serde_json::json;

use super::evidence::{CAUSE_DEADLINE, PROGRESS_DEADLINE};
use super::observe::Observer;
use super::part::{Part, RETRY};
use crate::crd::{ConditionType, DesiredState, KvsStore, RestoreInPlace, find_condition};
use crate::diagnosis::{explain, is_on_silent_node};
use crate::error::Error;
use crate::names;
use crate::problem::Problem;
use crate::runtime::reporter::Event;

/// The latest restore of a store.
pub(super) fn of(store: &KvsStore) -> Option<Restore> {
    let noted = noted(store).map(|noted| (noted.plan.as_str(), noted.state.as_str()));
    let is_hibernated = store.spec.desired_state == DesiredState::Hibernated;
    Restore::of(store.annotations().get(ANNOTATION).map(String::as_str), noted, is_hibernated)
}

fn noted(store: &KvsStore) -> Option<&RestoreInPlace> {
    store.status.as_ref()?.restore_in_place.as_ref()
}

/// The store as the reconcile sees it: hibernated and annotated while its data is replaced.
pub(super) fn apply_to<'a>(store: &'a KvsStore, restore: Option<&Restore>) -> Cow<'a, KvsStore> {
    let mut store = Cow::Borrowed(store);
    if let Some(restore) = restore.filter(|restore| restore.stops_store()) {
        store.to_mut().spec.desired_state = DesiredState::Hibernated;
        store.to_mut().annotations_mut().insert(ANNOTATION.to_owned(), json!(restore.plan).to_string());
    }
    store
}

/// Why no member of the store may run; `None` if the store follows its spec.
pub(super) fn stop_message(store: &KvsStore) -> Option<String> {
    let next = next(store, &of(store).filter(Restore::stops_store)?.plan);
    Some(format!("The store is stopped while its data is replaced. If the command was interrupted, {next}"))
}

fn next(store: &KvsStore, plan: &Plan) -> String {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let cancel =
        plan.can_cancel().then(|| format!("; to cancel it, delete its Jobs and remove the annotation {ANNOTATION}"));
    format!(
        "finish the restore with kubectl kvs restore {name} --namespace {namespace} --continue{}",
        cancel.unwrap_or_default()
    )
}

/// The record for the status, and an event if the restore has just ended. `serves` is whether the store takes requests.
pub(super) fn status(store: &KvsStore, mut restore: Restore, serves: bool) -> (RestoreInPlace, Option<Event>) {
    if serves && restore.plan.step == Step::Start {
        restore.state = State::Finished;
    }
    let record = RestoreInPlace { plan: json!(restore.plan).to_string(), state: restore.state.to_string() };
    let event = match restore.state {
        _ if noted(store) == Some(&record) => None,
        State::Finished => Some(Event::normal("RestoreFinished", restore.summary())),
        State::Cancelled => Some(Event::warning("RestoreCancelled", restore.summary())),
        State::Unfinished | State::AnnotationLost => None,
    };
    (record, event)
}

/// Reports why a restore that has stopped the store needs a user. `has_members` is whether any shard still has a pod.
pub(super) async fn reconcile(
    observer: &Observer,
    store: &KvsStore,
    restore: Option<&Restore>,
    has_members: bool,
) -> Result<Part, Error> {
    let Some(restore) = restore.filter(|restore| restore.stops_store()) else { return Ok(Part::default()) };
    let labels = format!("app.kubernetes.io/name=kvs-{CONTAINER},{}={}", names::STORE, store.name_any());
    let pods = observer.cluster.objects::<Pod>(&store.namespace().unwrap_or_default()).list(&labels).await?;
    let suspicion = Suspicion::find(store, restore, &pods, has_members);
    // A new operator process must not clear the condition.
    let degraded = find_condition(store.conditions(), ConditionType::Degraded);
    let is_reported = degraded
        .is_some_and(|found| [reasons::RESTORE_INTERRUPTED, reasons::RESTORE_STUCK].contains(&found.reason.as_str()));
    let head_start = if is_reported { PROGRESS_DEADLINE } else { Duration::ZERO };
    let state = (json!(restore.plan).to_string(), suspicion.as_ref().map(|it| (it.reason, it.deadline)));
    let waited = observer.poller.restore_stopwatch().time_in(ObjectRef::from_obj(store), state, head_start);
    let confirmed = suspicion.filter(|it| waited >= it.deadline);
    let fault =
        confirmed.map(|it| Problem::degrades(it.reason, format!("{}; {}", it.cause, next(store, &restore.plan))));
    Ok(Part { condition: None, fault, next_reconcile: Some(RETRY) })
}

/// A state that is a fault if it lasts for `deadline`.
struct Suspicion {
    reason: &'static str,
    cause: String,
    deadline: Duration,
}

impl Suspicion {
    fn find(store: &KvsStore, restore: &Restore, pods: &[Pod], has_members: bool) -> Option<Self> {
        if let Some(problem) = &restore.plan.problem {
            return Some(Self { reason: reasons::RESTORE_STUCK, cause: problem.clone(), deadline: Duration::ZERO });
        }
        if restore.state == State::AnnotationLost {
            let cause = format!("{}, so the members stay stopped", restore.summary());
            return Some(Self { reason: reasons::RESTORE_ANNOTATION_LOST, cause, deadline: Duration::ZERO });
        }
        let is_current = |pod: &&Pod| pod.name_any().contains(&restore.plan.id) && !has_ended(pod);
        let mut active = pods.iter().filter(is_current).peekable();
        if active.peek().is_none() && !has_members {
            let cause = "the store is stopped for a restore in place, but no Job of that restore is running".to_owned();
            return Some(Self { reason: reasons::RESTORE_INTERRUPTED, cause, deadline: CAUSE_DEADLINE });
        }
        active.filter_map(|pod| Self::of_pod(store, &restore.plan, pod)).min_by_key(|found| found.deadline)
    }

    fn of_pod(store: &KvsStore, plan: &Plan, pod: &Pod) -> Option<Self> {
        let (spec, name) = (pod.spec.as_ref()?, pod.name_any());
        let (cause, deadline, may_lack_node) = match explain(pod, None) {
            Some(problem) => (problem.message, CAUSE_DEADLINE, spec.node_name.is_none() || is_on_silent_node(pod)),
            None if phase(pod) == Some("Pending") => (format!("pod {name} does not start"), PROGRESS_DEADLINE, true),
            None => return None,
        };
        let claims = spec.volumes.iter().flatten().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        let member = claims.rev().find_map(|claim| claim.claim_name.strip_prefix("data-"))?;
        let way_out = plan.way_out(member, &store.namespace().unwrap_or_default(), store.spec.replicas > 1);
        let advice = if may_lack_node { way_out } else { format!("see kubectl describe pod {name}") };
        let cause = format!("the restore can't work on the volume of {member}: {cause}; {advice}");
        Some(Self { reason: reasons::RESTORE_STUCK, cause, deadline })
    }
}

fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

/// Whether the work of a pod is over. A sidecar may still run.
fn has_ended(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let state = containers.find(|container| container.name == CONTAINER).and_then(|own| own.state.as_ref());
    matches!(phase(pod), Some("Succeeded" | "Failed")) || state.is_some_and(|state| state.terminated.is_some())
}
