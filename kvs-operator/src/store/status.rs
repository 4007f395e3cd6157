//! Builds the status of a store, and the events for its changes.
//!
//! Invariants: this module is pure. The status changes only if the state of the store changes. Conditions are
//! derived from the observed objects, never from the text of the previous status.

mod access;
mod certificate;
mod changes;
mod progress;
mod rollout;
mod stall;
mod storage;
mod warning;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_protocol::config::CLIENT_PORT;
use kvs_protocol::kubernetes::in_place::Restore;
use kvs_resources::image::image_tag;
use kvs_resources::reasons;

pub use changes::change_events;

use progress::{Progress, STANDBY, Stage, WAITING_FOR_DELETION};
use rollout::Rollout;
use stall::Stall;
use warning::Warnings;

use super::apply::{NameConflict, Outcome, Owner};
use super::archive::Restorable;
use super::build::{is_change_refused, server_image};
use super::evidence::Evidence;
use super::hold::Hold;
use super::observe::Observed;
use super::part::Part;
use super::restore::{BootstrapSource, has_restore_container};
use super::shards::Summary;
use super::validate::{ValidStore, ValidationError};
use super::{hand_over, in_place, old_release, restore_if_empty, volumes};
use crate::crd::{
    ConditionType, Endpoints, KvsStore, KvsStoreSpec, KvsStoreStatus, Member, StorageStatus, find_condition,
};
use crate::diagnosis::{VOLUME_FULL, explain, is_ready};
use crate::names;
use crate::problem::{Effect, PodFailure, Problem};
use crate::quantity::{Amount, capacity};
use crate::runtime::condition::{ConditionValue, Conditions, Trigger};
use crate::runtime::reporter::Event;

/// The input for building a status: what one reconcile read and wrote.
#[derive(Clone, Copy)]
pub struct StatusInput<'a> {
    /// The store.
    pub store: &'a KvsStore,
    /// Whether its spec is valid.
    pub validation: Result<&'a ValidStore, &'a [ValidationError]>,
    /// The store's objects, as they are after the reconcile's writes.
    pub observed: &'a Observed,
    /// The result of the writes.
    pub outcome: &'a Outcome,
    /// Whether the cluster's CRD is older than the operator, so that the API server drops a part of the status.
    pub is_crd_outdated: bool,
    /// The current time, in whole seconds.
    pub now: Timestamp,
}

/// A new status with its events.
#[derive(Debug)]
pub struct Report {
    /// The new status.
    pub status: KvsStoreStatus,
    /// The events that report changes in the status.
    pub events: Vec<Event>,
    /// Whether the operator or Kubernetes is changing the store.
    pub is_progressing: bool,
}

/// The results of reconciling the optional features of a store. The default describes a store without them.
#[derive(Default)]
pub struct Features {
    pub(super) shards: Summary,
    pub(super) parts: Vec<Part>,
    /// The time up to which a standby has applied the archive.
    pub(super) followed_until: Option<String>,
    pub(super) restorable: Restorable,
    /// The restore in place that a user has requested.
    pub(super) restore: Option<Restore>,
}

/// Builds the status and its events.
#[must_use]
pub fn report(input: &StatusInput<'_>, features: &Features) -> Report {
    let Features { shards, parts, followed_until, restorable, restore } = features;
    let StatusInput { store, validation, observed, outcome, .. } = *input;
    let valid = validation.ok();

    let is_former_leaving = outcome.waits_for_former_store();
    // Ignore the pods and PVCs of a deleted store that had the same name.
    let nothing = Observed::default();
    let own = if is_former_leaving { &nothing } else { observed };
    let held: Vec<String> = match valid {
        Some(valid) if valid.is_paused() => outcome.changes.iter().map(ToString::to_string).collect(),
        _ => Vec::new(),
    };
    let rollout = match is_former_leaving {
        true => Rollout { is_running: true, ..Rollout::default() },
        false => Rollout::count(store, valid.filter(|_| held.is_empty()), observed),
    };

    let (Conditions { list: conditions, mut events, .. }, is_progressing) =
        conditions(input, own, shards, parts, rollout, &held);

    let holds = |kind| find_condition(&conditions, kind).is_some_and(|found| found.status == "True");
    let serves = holds(ConditionType::Ready) || holds(ConditionType::Available) && observed.reports.is_serving;
    let (restore_in_place, event) = restore.clone().map(|restore| in_place::status(store, restore, serves)).unzip();
    events.extend(event.flatten());

    let warnings = warnings(input, shards).and_then(|warnings| warnings.list());
    let previous_tls = store.status.as_ref().and_then(|status| status.tls.clone());
    let live_image = own.stateful_set.as_ref().and_then(server_image);
    let image = live_image.or_else(|| valid.map(|valid| valid.image.as_str()));
    let status = KvsStoreStatus {
        observed_generation: store.metadata.generation,
        conditions,
        warnings,
        replicas: Some(rollout.existing),
        ready_replicas: Some(rollout.ready),
        updated_replicas: Some(rollout.updated),
        selector: Some(names::selector(&store.name_any())),
        version: image.and_then(image_tag).map(str::to_owned),
        image: image.map(str::to_owned),
        endpoints: Some(endpoints(store)),
        tls: valid.map_or(previous_tls, |valid| certificate::status(valid, &observed.secrets)),
        storage: Some(storage_status(valid.map_or(&store.spec, |valid| &valid.spec), observed)),
        restored: observed.source.restored(observed.stateful_set.as_ref(), &observed.pods),
        followed_until: followed_until.clone(),
        restorable_from: restorable.from.map(|time| time.to_string()),
        restorable_until: restorable.until.map(|time| time.to_string()),
        restore_in_place,
        members: members(store, valid.map_or(names::MOST_MEMBERS, |valid| valid.members), observed),
        shards: valid.map_or_else(|| store.status.as_ref()?.shards.clone(), |_| shards.status.clone()),
    };
    Report { status, events, is_progressing }
}

/// Builds the conditions and their events, and returns whether Progressing is True. `own` holds the observed objects,
/// except those of a deleted store with the same name. `held` lists the pending changes of a paused store.
fn conditions<'a>(
    input: &StatusInput<'a>,
    own: &Observed,
    shards: &Summary,
    parts: &[Part],
    rollout: Rollout,
    held: &[String],
) -> (Conditions<'a>, bool) {
    let StatusInput { store, validation, observed, outcome, now, .. } = *input;
    let (valid, is_former_leaving) = (validation.ok(), outcome.waits_for_former_store());
    // A store is hibernated only when all its shards have stopped.
    let rollout =
        Rollout { existing: rollout.existing.max(i32::from(shards.has_pods && !rollout.is_running)), ..rollout };
    let hold = valid.and_then(|valid| Hold::find(valid, own));
    let hold = hold.filter(|hold| hold.has_outdated_pods || shards.has_outdated);
    let cause = cause_in_pods(store, own, hold).or_else(|| restore_if_empty::waiting(store, own));
    let accepted = accepted(validation, outcome);
    let (resized, is_expanding) = match valid {
        Some(valid) => storage::resized(&valid.spec.storage.size, &observed.claims, outcome.growth_failure.as_ref()),
        None => (needs_correction(), false),
    };
    let ready_summary = describe_ready(rollout, cause.as_ref());
    let work = progress::of_members(store, observed, rollout, held, cause.as_ref(), &ready_summary);
    let pending = pending(input, rollout, &work).filter(|_| !hold.is_some_and(Hold::needs_only_time));
    let fault = fault(input, own, cause.as_ref(), pending);
    let fault = parts.iter().find_map(|part| part.fault.clone()).or(fault);
    let fault = fault.or_else(|| shards.fault.clone());
    let work = work.or_waiting(shards).or_following(parts).with_hold(hold);
    let is_ready = accepted.is_true() && fault.is_none() && work.stage == Stage::Stable && !is_former_leaving;
    let expansion = is_expanding.then_some(resized.message.as_str());
    let progress = if is_former_leaving {
        progress::awaiting_old_store_deletion(store)
    } else {
        progress::decide(work, accepted.is_true(), fault.as_ref(), expansion).or_moving(shards)
    };
    let ready = match &fault {
        _ if is_ready => {
            let others =
                if shards.status.as_ref().is_some_and(|status| status.active > 1) { " in each shard" } else { "" };
            let message = format!("{}/{} members are ready{others}", rollout.ready, rollout.wanted);
            let event = Event::normal("Ready", format!("{message}; clients connect to {}", endpoints(store).client));
            ConditionValue::yes("AllMembersReady", message).with_event(Trigger::Changed, event)
        }
        _ if !accepted.is_true() => ConditionValue::no(accepted.reason, accepted.message.clone()),
        Some(fault) => ConditionValue::because_of(fault),
        None if [reasons::HIBERNATED, STANDBY].contains(&progress.reason) && store.is_ready_when_hibernated() => {
            ConditionValue::yes(progress.reason, progress.message.clone()).inform(Trigger::Changed)
        }
        None if progress.has_event => {
            ConditionValue::no(progress.reason, progress.message.clone()).inform(Trigger::Changed)
        }
        None => ConditionValue::no(progress.reason, progress.message.clone()),
    };

    let mut conditions = Conditions::new(store.conditions(), store.metadata.generation, now);
    let ready_summary = match &shards.waiting {
        Some(waiting) => format!("in shard 0, {ready_summary}; {waiting}"),
        None => ready_summary,
    };
    let available = match in_place::stop_message(store) {
        Some(_) => {
            ConditionValue::no(reasons::RESTORING_IN_PLACE, "The members are stopped while the data is replaced")
        }
        None => available(rollout, own.reports.is_serving, &own.evidence, ready_summary),
    };
    let outage =
        shards.outage.as_ref().filter(|_| available.is_true()).map(|why| ConditionValue::no("NotServing", why));
    conditions.set(ConditionType::Available.as_str(), outage.unwrap_or(available));
    conditions.set(ConditionType::Progressing.as_str(), progress.condition());
    conditions.set(ConditionType::Degraded.as_str(), degraded(fault));
    conditions.set(ConditionType::SpecAccepted.as_str(), accepted);
    let resized = shards.not_resized.clone().filter(|_| resized.is_true()).unwrap_or(resized);
    conditions.set(ConditionType::StorageResized.as_str(), resized);
    let warnings = warnings(input, shards);
    let warning = warnings.as_ref().map_or_else(needs_correction, Warnings::condition);
    conditions.set(ConditionType::ConfigurationWarning.as_str(), warning);
    conditions.events.extend(warnings.iter().flat_map(|warnings| warnings.events(store)));
    conditions.set(ConditionType::Paused.as_str(), paused(valid, held));
    if let Some(tls_ready) = valid.and_then(|valid| certificate::condition(valid, &observed.secrets, now)) {
        conditions.set(ConditionType::TlsReady.as_str(), tls_ready);
    }
    parts.iter().filter_map(|part| part.condition.clone()).for_each(|(name, value)| conditions.set(name, value));
    // When Ready becomes False, record an event only if no other event reports the cause. A node may report a server's
    // exit some time after the pod became unready. The late report changes only the message of Ready, so after an exit
    // a new message also triggers an event.
    let needs_event = conditions.events.is_empty() && !progress.has_event && !is_ready;
    let has_exit = cause.is_some_and(|cause| cause.pod_failure == Some(PodFailure::ServerExit))
        && progress.stage == Stage::Starting;
    let trigger = if has_exit { Trigger::FlippedOrNewMessage } else { Trigger::Flipped };
    conditions.set(ConditionType::Ready.as_str(), if needs_event { ready.inform(trigger) } else { ready });
    // Move Ready to the front of the list.
    conditions.list.rotate_right(1);
    (conditions, progress.condition().is_true())
}

/// Why a pod is not ready, or stops the rollout. A failing pod is reported in preference to a pod that is only waiting.
fn cause_in_pods(store: &KvsStore, own: &Observed, hold: Option<Hold<'_>>) -> Option<Problem> {
    let cause = |pod: &Pod| {
        let stop = hold.and_then(|hold| hold.problem_of(pod));
        let problem = stop.or_else(|| explain(pod, claim_of(pod, &own.claims)))?;
        Some(volumes::with_advice(problem, pod, own))
    };

    let pods = own.pods.iter().filter(|pod| !has_restored_shard(store, own, pod));
    pods.filter_map(cause).min_by_key(|cause| cause.effect == Effect::Waits)
}

/// The warnings of the store and of its shards; `None` if the spec is invalid.
fn warnings(input: &StatusInput<'_>, shards: &Summary) -> Option<Warnings> {
    let StatusInput { validation, observed, outcome, is_crd_outdated, .. } = *input;
    let own = Warnings::find(validation.ok()?, observed, outcome, is_crd_outdated);
    Some(own.and(&shards.warnings))
}

/// Describes the work that must be done by a deadline; `None` if there is no such work. The store may wait without a
/// deadline for a user to delete pods, for a backup or a certificate, and for its restore, which takes any time.
fn pending<'a>(input: &StatusInput<'_>, rollout: Rollout, work: &'a Progress) -> Option<&'a str> {
    let Observed { source, secrets, pods, .. } = input.observed;
    let is_restoring = matches!(source, BootstrapSource::Backup(_)) && pods.iter().any(runs_init_container);
    let waits =
        is_restoring || source.problem().is_some() || secrets.problems().any(|problem| problem.effect == Effect::Waits);
    let is_working = matches!(work.stage, Stage::Starting | Stage::Changing) && work.reason != WAITING_FOR_DELETION;
    (!waits && (is_working || rollout.ready < rollout.wanted)).then_some(&work.message)
}

/// Whether a pod has restored the data of a shard and waits for its replacement. Its server has no group yet, and so
/// refuses that data.
fn has_restored_shard(store: &KvsStore, observed: &Observed, pod: &Pod) -> bool {
    let is_restored = || observed.source.restored(observed.stateful_set.as_ref(), &observed.pods).is_some();
    store.spec.has_shards() && has_restore_container(pod) && is_restored()
}

fn runs_init_container(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|status| status.init_container_statuses.iter().flatten());
    containers.any(|container| container.state.as_ref().is_some_and(|state| state.running.is_some()))
}

/// The most urgent problem that a user must resolve. A PVC that is being deleted has the highest priority, because its
/// data is lost as soon as its pod stops.
fn fault(input: &StatusInput<'_>, own: &Observed, cause: Option<&Problem>, pending: Option<&str>) -> Option<Problem> {
    let StatusInput { validation, observed, outcome, now, .. } = input;
    let valid = validation.ok();
    let deleted = own
        .claims
        .iter()
        .find_map(|claim| volumes::replaceable(claim, own).or_else(|| volumes::deleted(claim, &own.pods)));
    let stall = valid.map(|store| Stall { store, observed: own });
    // A write of this reconcile is progress, which the evidence does not show yet.
    let has_written = !outcome.changes.is_empty() && !valid.is_some_and(ValidStore::is_paused);
    let taken = outcome.conflicts.iter().find(|conflict| conflict.blocks() && conflict.owner == Owner::Other);
    let taken = taken.map(|NameConflict { kind, name, .. }| {
        let message = format!(
            "{kind} {name} already exists and is not managed by this store; delete it, or create the store under another name"
        );
        Problem::blocks("NameTaken", message)
    });
    let failed = outcome.failure.as_ref().filter(|error| !error.is_invalid()).map(|error| {
        Problem::blocks(if error.is_refusal() { "ApplyRefused" } else { reasons::APPLY_FAILED }, error.stable_message())
    });
    // A hibernated store needs no Secret.
    let is_running = valid.is_some_and(ValidStore::is_running);
    let secrets: Vec<&Problem> =
        observed.secrets.problems().filter(|problem| problem.effect != Effect::Waits).collect();
    let blocking = secrets.iter().find(|problem| is_running && problem.effect == Effect::Blocks);
    let source = observed.source.problem().filter(|problem| problem.effect == Effect::Blocks);
    let certificate = observed.secrets.certificate.as_ref().and_then(|certificate| certificate.as_ref().ok());
    let old_certificate = || certificate::problem(valid?, certificate?, *now);
    let unusable = || secrets.first().map(|problem| Problem::degrades(problem.reason, problem.message.clone()));
    deleted
        .or(taken)
        .or(failed)
        .or_else(|| blocking.copied().or(source).cloned())
        .or_else(|| own.evidence.missing_secret.clone())
        .or_else(|| stall?.lost_majority())
        .or_else(|| cause.filter(|cause| cause.effect != Effect::Waits).cloned())
        .or_else(|| full_volume(own, valid))
        .or_else(|| stall?.find(pending.filter(|_| !has_written), *now))
        .or_else(|| refused_change(valid?, own))
        // Problems with Secrets and certificate validity come last, because running servers keep working.
        .or_else(unusable)
        .or_else(old_certificate)
}

fn refused_change(store: &ValidStore, observed: &Observed) -> Option<Problem> {
    let release = old_release::of_group(store, observed).filter(|_| store.is_running())?;
    let message = format!("a change is not applied: {}", old_release::advice(store, &release));
    is_change_refused(store, observed).then(|| Problem::degrades(reasons::IMAGE_TOO_OLD, message))
}

fn full_volume(observed: &Observed, store: Option<&ValidStore>) -> Option<Problem> {
    let pod = observed.pods.iter().find(|pod| observed.reports.full_volumes.contains(&pod.name_any()))?;
    let claim = claim_of(pod, &observed.claims);
    let size = claim.and_then(capacity).map_or("all", |size| size.0.as_str());
    let message = format!(
        "{}: the volume is full ({size} of PVC {}): writes fail, reads and deletions work; {}",
        pod.name_any(),
        claim.map(ResourceExt::name_any).unwrap_or_default(),
        storage::advice_when_full(store, pod, claim)
    );
    Some(Problem::degrades(VOLUME_FULL, message))
}

fn degraded(fault: Option<Problem>) -> ConditionValue {
    match fault {
        None => ConditionValue::no("AsExpected", "No problems detected"),
        Some(Problem { reason, message, .. }) => ConditionValue::yes(reason, message).warn(),
    }
}

fn accepted(validation: Result<&ValidStore, &[ValidationError]>, outcome: &Outcome) -> ConditionValue {
    match (validation, outcome.failure.as_ref().filter(|error| error.is_invalid())) {
        (Err(errors), _) => {
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            ConditionValue::no("SpecRefused", errors.join("; ")).warn()
        }
        (Ok(_), Some(error)) => ConditionValue::no("RefusedByApiServer", error.to_string()).warn(),
        (Ok(_), None) => ConditionValue::yes("Accepted", "The spec is valid"),
    }
}

fn needs_correction() -> ConditionValue {
    ConditionValue::unknown("SpecRefused", "Correct the spec first")
}

fn paused(valid: Option<&ValidStore>, held: &[String]) -> ConditionValue {
    let Some(valid) = valid else { return needs_correction() };
    if !valid.is_paused() {
        let event = Event::normal(reasons::MANAGED, "The operator manages the store again");
        return ConditionValue::no(reasons::MANAGED, "The operator manages the store")
            .with_event(Trigger::Flipped, event);
    }
    let message = match held {
        [] => "No pending changes".to_owned(),
        held => format!("Pending changes: {}; set reconcilePolicy: Managed to apply them", held.join(", ")),
    };
    let event = Event::normal("Paused", "The operator only updates the status, because reconcilePolicy is Paused");
    ConditionValue::yes("ReconcilePolicyPaused", message).with_event(Trigger::Changed, event)
}

fn available(rollout: Rollout, is_serving: bool, evidence: &Evidence, ready_summary: String) -> ConditionValue {
    if rollout.is_hibernated() {
        return ConditionValue::no(reasons::HIBERNATED, "No member runs, because spec.desiredState is Hibernated");
    }
    if !rollout.is_running {
        return ConditionValue::no("Hibernating", "The members are stopping, because spec.desiredState is Hibernated");
    }
    // If no member responds to the operator's polls, the store counts as available when a majority is ready.
    if rollout.ready > 0 && (is_serving || rollout.ready * 2 > rollout.wanted && !evidence.is_leaderless()) {
        let sealed = hand_over::sealed(evidence);
        sealed.as_ref().map_or_else(|| ConditionValue::yes("Serving", ready_summary), ConditionValue::because_of)
    } else {
        ConditionValue::no("NotServing", ready_summary)
    }
}

/// The number of ready members, and the reason why the others are not ready.
fn describe_ready(rollout: Rollout, cause: Option<&Problem>) -> String {
    let Rollout { ready, wanted, .. } = rollout;
    let cause = cause.filter(|_| ready < wanted).map_or_else(String::new, |cause| format!("; {}", cause.message));
    format!("{ready}/{wanted} members are ready{cause}")
}

fn endpoints(store: &KvsStore) -> Endpoints {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let port = store.spec.service.port.unwrap_or(i32::from(CLIENT_PORT));
    Endpoints {
        client: format!("{name}.{namespace}.svc:{port}"),
        peers: format!("{}.{namespace}.svc", names::peers_service(&name)),
    }
}

fn storage_status(spec: &KvsStoreSpec, observed: &Observed) -> StorageStatus {
    let capacities = observed.claims.iter().filter_map(capacity);
    StorageStatus {
        requested: spec.storage.size.clone(),
        capacity: capacities.min_by_key(|size| Amount::parse(&size.0).ok()).map(|size| size.0.clone()),
        storage_class_name: observed.claims.first().and_then(|claim| claim.spec.as_ref()?.storage_class_name.clone()),
    }
}

/// Lists the members that have a pod or a PVC. Only the first `count` members are considered, because removed members
/// leave their PVCs behind.
fn members(store: &KvsStore, count: u8, observed: &Observed) -> Vec<Member> {
    let name = store.name_any();
    let member = |ordinal: u8| {
        let pod = observed.pods.iter().find(|pod| pod.name_any() == names::member(&name, ordinal));
        let claim = observed.claims.iter().find(|claim| claim.name_any() == names::claim(&name, ordinal));
        (pod.is_some() || claim.is_some()).then(|| Member {
            name: names::member(&name, ordinal),
            ready: pod.is_some_and(is_ready),
            role: observed.reports.group.as_ref().and_then(|group| group.role(&names::member(&name, ordinal))),
            node: pod.and_then(|pod| pod.spec.as_ref()?.node_name.clone()),
            volume_claim: claim.map(ResourceExt::name_any),
            volume_capacity: claim.and_then(capacity).map(|size| size.0.clone()),
        })
    };
    (0..count).filter_map(member).collect()
}

/// The PVC that holds the data of `pod`.
fn claim_of<'a>(pod: &Pod, claims: &'a [PersistentVolumeClaim]) -> Option<&'a PersistentVolumeClaim> {
    claims.iter().find(|claim| claim.name_any() == names::claim_of_member(&pod.name_any()))
}
