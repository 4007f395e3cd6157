//! Tests the status and events of a store in each situation.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use k8s_openapi::api::apps::v1::StatefulSetStatus;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::runtime::events::EventType;
use kvs_operator::crd::{DesiredState, KvsStore, KvsStoreStatus, ReconcilePolicy};
use kvs_operator::error::Error;
use kvs_operator::store::apply::{Change, How, NameConflict, Outcome, Owner};
use kvs_operator::store::build::ManagedKind;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::restore::BootstrapSource;
use kvs_operator::store::secrets::{Certificate, Secrets};
use kvs_operator::store::status::{Report, StatusInput, change_events};
use kvs_operator::store::validate::validate;
use kvs_operator::store::volumes::VolumeExpansion;
use kvs_operator::telemetry::stores::StoreState;
use support::{decisions, settings, store_with};

/// Builds the status of a store with these existing objects.
fn reported(store: &KvsStore, observed: &Observed, outcome: &Outcome, second: i64) -> Report {
    let validation = validate(store, &settings());
    decisions::report(&StatusInput {
        store,
        observed,
        validation: validation.as_ref().map_err(Vec::as_slice),
        outcome,
        is_crd_outdated: false,
        now: Timestamp::from_second(second).unwrap(),
    })
}

/// A cluster with an applied store whose StatefulSet reports these numbers of pods.
fn scaled(wanted: i32, existing: i32, ready: i32, updated: i32) -> Observed {
    let mut set = support::stateful_set(&support::valid(&store_with("{}")), &Observed::default());
    set.metadata.generation = Some(1);
    set.spec.as_mut().unwrap().replicas = Some(wanted);
    set.status = Some(StatefulSetStatus {
        observed_generation: Some(1),
        replicas: existing,
        ready_replicas: Some(ready),
        updated_replicas: Some(updated),
        ..StatefulSetStatus::default()
    });
    Observed { stateful_set: Some(set), ..Observed::default() }
}

fn cluster(ready: i32, updated: i32) -> Observed {
    scaled(1, 1, ready, updated)
}

fn changed(kind: ManagedKind, how: How) -> Outcome {
    Outcome { changes: vec![Change::Object { kind, name: "orders".into(), how }], ..Outcome::default() }
}

fn condition<'a>(status: &'a KvsStoreStatus, name: &str) -> (&'a str, &'a str, i64) {
    let found = status.conditions.iter().find(|condition| condition.type_ == name).unwrap();
    (&found.status, &found.reason, found.last_transition_time.0.as_second())
}

fn message<'a>(status: &'a KvsStoreStatus, name: &str) -> &'a str {
    &status.conditions.iter().find(|condition| condition.type_ == name).unwrap().message
}

fn events(report: &Report) -> Vec<(EventType, &str)> {
    report.events.iter().map(|event| (event.severity, event.reason.as_str())).collect()
}

fn pod(rest: &str) -> Pod {
    serde_yaml::from_str(&format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: orders-0}}\n{rest}")).unwrap()
}

fn ready_pod() -> Pod {
    pod("status: {conditions: [{type: Ready, status: 'True'}]}")
}

/// A pod whose server is not ready.
fn with_server(restarts: u8, state: &str) -> Pod {
    let server =
        format!("name: kvs-server, image: i, imageID: '', ready: false, restartCount: {restarts}, state: {state}");
    pod(&format!("status: {{containerStatuses: [{{{server}}}]}}"))
}

fn claim(capacity: &str, metadata: &str) -> PersistentVolumeClaim {
    let yaml = format!(
        "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: data-orders-0{metadata}}}\nspec: {{storageClassName: fast, volumeName: v}}\nstatus: {{capacity: {{storage: {capacity}}}}}"
    );
    serde_yaml::from_str(&yaml).unwrap()
}

/// The error that the API server returns when it rejects a write with the HTTP status `code`.
fn api_error(code: u16) -> Error {
    let response = serde_json::json!({"status": "Failure", "message": format!("webhook at port {code}"), "code": code});
    let source = kube::Error::Api(serde_json::from_value(response).unwrap());
    Error::Api { action: "applying ConfigMap shop/orders-config".into(), source: Box::new(source) }
}

fn failed(code: u16) -> Outcome {
    Outcome { failure: Some(api_error(code)), ..Outcome::default() }
}

#[test]
fn conditions_follow_creation_readiness_and_a_rollout() {
    let quiet = Outcome::default();
    let mut store = store_with("{}");
    let mut young = scaled(1, 0, 0, 0);
    young.stateful_set.as_mut().unwrap().status = None;
    let first = reported(&store, &young, &quiet, 100);
    assert_eq!(condition(&first.status, "Ready"), ("False", "Creating", 100));
    assert_eq!(condition(&first.status, "SpecAccepted"), ("True", "Accepted", 100));
    assert_eq!(condition(&first.status, "Available"), ("False", "NotServing", 100));
    assert_eq!(events(&first), []);

    store.status = Some(first.status);
    let second = reported(&store, &cluster(1, 1), &quiet, 110);
    assert_eq!(second.status.conditions[0].type_, "Ready", "Ready is the first condition");
    assert_eq!(condition(&second.status, "Ready"), ("True", "AllMembersReady", 110));
    assert_eq!(condition(&second.status, "SpecAccepted"), ("True", "Accepted", 100), "the transition time is kept");
    assert_eq!(second.status.endpoints.as_ref().unwrap().client, "orders.shop.svc:4000");
    assert_eq!(second.status.version.as_deref(), Some(env!("CARGO_PKG_VERSION")));
    assert_eq!(events(&second), [(EventType::Normal, "Ready")]);

    store.status = Some(second.status.clone());
    let third = reported(&store, &cluster(1, 1), &quiet, 999);
    assert_eq!((third.status, third.events.len()), (second.status, 0), "nothing happened, so nothing changes");

    let rolling = reported(&store, &cluster(0, 0), &quiet, 120);
    assert_eq!(condition(&rolling.status, "Ready"), ("False", "RollingUpdate", 120));
    assert_eq!(condition(&rolling.status, "Progressing"), ("True", "RollingUpdate", 120));
    assert_eq!(condition(&rolling.status, "Degraded").0, "False");
    assert!(rolling.is_progressing && !second.is_progressing);
}

#[test]
fn an_invalid_spec_is_reported_and_the_store_stays_available() {
    let mut store = store_with("{}");
    store.status = Some(reported(&store, &cluster(1, 1), &Outcome::default(), 1).status);
    store.spec.replicas = 2;
    store.metadata.generation = Some(2);
    let refused = reported(&store, &cluster(1, 1), &Outcome::default(), 2);
    assert_eq!(condition(&refused.status, "SpecAccepted"), ("False", "SpecRefused", 2));
    assert_eq!(condition(&refused.status, "Ready"), ("False", "SpecRefused", 2));
    assert_eq!(condition(&refused.status, "Available"), ("True", "Serving", 1));
    assert_eq!(refused.status.observed_generation, Some(2));
    assert_eq!(events(&refused), [(EventType::Warning, "SpecRefused")]);
    assert!(refused.events[0].note.contains("spec.replicas"));
}

#[test]
fn each_kind_of_change_creates_one_event() {
    let reasons = |observed: &Observed, outcome: &Outcome| {
        let events = change_events(observed, outcome);
        events.into_iter().map(|event| event.reason).collect::<Vec<_>>()
    };
    let mut outcome = changed(ManagedKind::StatefulSet, How::Created);
    outcome.changes.extend(changed(ManagedKind::Service, How::Created).changes);
    assert_eq!(reasons(&cluster(0, 0), &outcome), ["Created"]);
    let adopted = Observed { claims: vec![claim("1Gi", "")], ..cluster(0, 0) };
    assert_eq!(reasons(&adopted, &outcome), ["Created", "VolumeAdopted"]);
    assert_eq!(reasons(&adopted, &changed(ManagedKind::Service, How::Restored)), ["Repaired"]);
    let quantity = |size: &str| k8s_openapi::apimachinery::pkg::api::resource::Quantity(size.into());
    let growth = VolumeExpansion { claim: "data-orders-0".into(), from: quantity("1Gi"), to: quantity("2Gi") };
    assert_eq!(
        reasons(&adopted, &Outcome { changes: vec![Change::Expansion(growth)], ..Outcome::default() }),
        ["VolumeGrowing"]
    );
}

#[test]
fn a_corrupt_log_degrades_the_store_and_is_reported_once() {
    let mut store = store_with("{}");
    let end = "{terminated: {exitCode: 1, message: 'corruption: 1.log: corruption at byte 7 (sequence 3)'}}";
    let observed = Observed { pods: vec![with_server(1, end)], ..cluster(0, 1) };
    let broken = reported(&store, &observed, &Outcome::default(), 5);
    assert_eq!(condition(&broken.status, "Degraded"), ("True", "LogCorrupted", 5));
    assert_eq!(condition(&broken.status, "Ready"), ("False", "LogCorrupted", 5));
    assert_eq!(condition(&broken.status, "Progressing").0, "False");
    assert_eq!(events(&broken), [(EventType::Warning, "LogCorrupted")]);
    let note = &broken.events[0].note;
    assert!(note.contains("orders-0") && note.contains("1.log: corruption at byte 7 (sequence 3)"), "{note}");
    store.status = Some(broken.status);
    assert!(reported(&store, &observed, &Outcome::default(), 6).events.is_empty());
}

#[test]
fn a_waiting_member_does_not_hide_the_fault_of_another_member() {
    let restarted = with_server(1, "{terminated: {exitCode: 137}}");
    let mut corrupt = with_server(1, "{terminated: {exitCode: 1, message: 'corruption: 1.log'}}");
    corrupt.metadata.name = Some("orders-1".into());
    let observed = Observed { pods: vec![restarted, corrupt], ..scaled(3, 2, 0, 2) };
    let status = reported(&store_with("{replicas: 3}"), &observed, &Outcome::default(), 1).status;
    assert_eq!(condition(&status, "Degraded"), ("True", "LogCorrupted", 1));
    assert!(message(&status, "Degraded").contains("orders-1"), "{status:?}");
}

#[test]
fn a_single_kill_is_reported_with_its_signal_without_degrading_the_store() {
    let quiet = Outcome::default();
    let mut store = store_with("{}");
    store.status = Some(reported(&store, &cluster(1, 1), &quiet, 1).status);
    let killed = "{terminated: {exitCode: 137, reason: Error}}";
    let observed = Observed { pods: vec![with_server(1, killed)], ..cluster(0, 1) };
    let killed = reported(&store, &observed, &quiet, 2);
    assert_eq!(condition(&killed.status, "Degraded").0, "False");
    assert_eq!(events(&killed), [(EventType::Normal, "WaitingForMembers")]);
    let note = killed.events[0].note.as_str();
    assert!(["0/1", "orders-0", "signal 9"].iter().all(|part| note.contains(part)), "{note}");
    assert_eq!([message(&killed.status, "Ready"), message(&killed.status, "Available")], [note; 2]);
    // A node may report that the pod is not ready before it reports why.
    let silent = Observed { pods: vec![with_server(0, "{running: {}}")], ..cluster(0, 1) };
    store.status = Some(reported(&store, &silent, &quiet, 2).status);
    assert!(!message(store.status.as_ref().unwrap(), "Ready").contains("orders-0"), "no cause is known yet");
    let known = reported(&store, &observed, &quiet, 3);
    assert_eq!(known.events.iter().map(|event| &event.note[..]).collect::<Vec<_>>(), [note]);
    store.status = Some(known.status);
    assert!(reported(&store, &observed, &quiet, 4).events.is_empty());
}

#[test]
fn scheduling_and_readiness_gates_are_reported_without_degrading_the_store() {
    let store = store_with("{}");
    let scheduling = "spec: {containers: [], schedulingGates: [{name: example.com/gate}]}\nstatus: {conditions: [{type: PodScheduled, status: 'False', reason: SchedulingGated, message: blocked}]}";
    let readiness = "status: {conditions: [{type: ContainersReady, status: 'True'}, {type: Ready, status: 'False', reason: ReadinessGatesNotReady, message: example.com/gate is not True}]}";
    for (reason, rest) in [("SchedulingGated", scheduling), ("ReadinessGatesNotReady", readiness)] {
        let observed = Observed { pods: vec![pod(rest)], ..cluster(0, 1) };
        let actual = reported(&store, &observed, &Outcome::default(), 1).status;
        assert_eq!(condition(&actual, "Ready"), ("False", reason, 1));
        assert_eq!(condition(&actual, "Degraded").0, "False");
        let message = message(&actual, "Ready");
        assert!(message.contains("orders-0") && message.contains("example.com/gate"), "{message}");
    }
}

#[test]
fn a_full_volume_is_reported_until_it_has_free_space() {
    let quiet = Outcome::default();
    let mut store = store_with("{storage: {size: 64Mi}}");
    let healthy = Observed { pods: vec![ready_pod()], claims: vec![claim("64Mi", "")], ..cluster(1, 1) };
    let mut full = healthy.clone();
    full.reports.full_volumes = vec!["orders-0".into()];
    store.status = Some(reported(&store, &healthy, &quiet, 1).status);

    let actual = reported(&store, &full, &quiet, 2);
    assert_eq!(condition(&actual.status, "Degraded"), ("True", "VolumeFull", 2));
    assert_eq!(condition(&actual.status, "Ready"), ("False", "VolumeFull", 2));
    assert_eq!(condition(&actual.status, "Available"), ("True", "Serving", 1), "reads still work");
    assert_eq!(condition(&actual.status, "Progressing").1, "Stopped");
    assert_eq!(events(&actual), [(EventType::Warning, "VolumeFull")]);
    let note = &actual.events[0].note;
    assert!(["64Mi", "data-orders-0", "spec.storage.size"].iter().all(|name| note.contains(name)), "{note}");
    store.status = Some(actual.status);
    assert!(reported(&store, &full, &quiet, 3).events.is_empty());

    store.spec.storage.size = "96Mi".into();
    let growing = reported(&store, &full, &quiet, 5);
    assert_eq!(condition(&growing.status, "Progressing"), ("True", "GrowingStorage", 5));
    assert_eq!(condition(&growing.status, "Degraded"), ("True", "VolumeFull", 2), "writes still fail");
    store.status = Some(growing.status);

    (full.claims, full.reports.full_volumes) = (vec![claim("96Mi", "")], Vec::new());
    let grown = reported(&store, &full, &quiet, 6);
    assert_eq!(condition(&grown.status, "Degraded"), ("False", "AsExpected", 6));
    assert_eq!(events(&grown), [(EventType::Normal, "VolumeGrown"), (EventType::Normal, "Ready")]);
}

#[test]
fn a_refused_expansion_names_the_setting_of_the_storage_class() {
    let resized = |code| {
        let outcome = Outcome { growth_failure: Some(api_error(code)), ..Outcome::default() };
        let status = reported(&store_with("{}"), &cluster(1, 1), &outcome, 1).status;
        let has_advice = message(&status, "StorageResized").contains("allowVolumeExpansion");
        (condition(&status, "StorageResized").1.to_owned(), has_advice)
    };
    assert_eq!(resized(403), ("GrowthRefused".into(), true));
    assert_eq!(resized(503), ("Growing".into(), false));
}

#[test]
fn the_most_urgent_problem_is_reported() {
    let mut store = store_with("{tls: {mode: Server, secretName: c}}");
    let second = |second| Timestamp::from_second(second).unwrap();
    let expired =
        Certificate { not_before: second(0), not_after: second(1), names_service: true, has_authorities: true };
    let secrets = Secrets { token: None, certificate: Some(Ok(expired)) };
    let mut observed = Observed { pods: vec![ready_pod()], secrets, ..cluster(1, 1) };
    let mut actual = |observed: &Observed, outcome: &Outcome| {
        let report = reported(&store, observed, outcome, 2);
        let warnings = report.events.iter().filter(|event| event.severity == EventType::Warning);
        let warnings: Vec<String> = warnings.map(|event| event.reason.clone()).collect();
        assert_eq!(warnings, [condition(&report.status, "Degraded").1], "each problem gets an event when it starts");
        store.status = Some(report.status);
        warnings.concat()
    };
    assert_eq!(actual(&observed, &Outcome::default()), "CertificateExpired");
    observed.reports.full_volumes = vec!["orders-0".into()];
    assert_eq!(actual(&observed, &Outcome::default()), "VolumeFull");
    observed.claims = vec![claim("1Gi", ", deletionTimestamp: '2026-01-01T00:00:00Z'")];
    assert_eq!(actual(&observed, &Outcome::default()), "VolumeClaimDeleted");
    observed.claims.clear();
    assert_eq!(actual(&observed, &failed(403)), "ApplyRefused");
}

#[test]
fn a_rollout_that_may_fix_a_problem_is_reported_as_progressing() {
    let quiet = Outcome::default();
    let store = store_with("{}");
    let progress = |ready, updated, pod: Pod, outcome: &Outcome| {
        let observed = Observed { pods: vec![pod], ..cluster(ready, updated) };
        let status = reported(&store, &observed, outcome, 1).status;
        (condition(&status, "Ready").1.to_owned(), condition(&status, "Progressing").1.to_owned())
    };
    let owned = |(reason, progress): (&str, &str)| (reason.to_owned(), progress.to_owned());
    let stuck = || with_server(0, "{waiting: {reason: ImagePullBackOff}}");
    assert_eq!(progress(0, 0, stuck(), &quiet), owned(("ImagePullFailed", "RollingUpdate")), "to another image");
    assert_eq!(progress(0, 1, stuck(), &quiet), owned(("ImagePullFailed", "Stopped")), "to this image");
    assert_eq!(progress(0, 0, ready_pod(), &failed(503)), owned(("ApplyFailed", "Stopped")));
}

#[test]
fn a_persistent_write_failure_is_reported_once_with_a_stable_message() {
    let mut store = store_with("{}");
    let first = reported(&store, &cluster(1, 1), &failed(500), 1);
    assert_eq!(condition(&first.status, "Degraded"), ("True", "ApplyFailed", 1));
    assert_eq!(condition(&first.status, "Available").0, "True");
    let note = &first.events.iter().find(|event| event.severity == EventType::Warning).unwrap().note;
    assert!(note.contains("ConfigMap shop/orders-config") && note.contains("webhook"), "{note}");
    store.status = Some(first.status.clone());
    let second = reported(&store, &cluster(1, 1), &failed(504), 9);
    assert_eq!((second.status, second.events.len()), (first.status, 0), "another response to the same write");
}

#[test]
fn a_name_conflict_degrades_the_store_unless_a_deleted_store_causes_it() {
    let taken = |owner| {
        let conflict = NameConflict { kind: ManagedKind::Service, name: "orders".into(), owner };
        Outcome { conflicts: vec![conflict], ..Outcome::default() }
    };
    let store = store_with("{}");
    let blocked = reported(&store, &Observed::default(), &taken(Owner::Other), 1);
    assert_eq!(condition(&blocked.status, "Degraded"), ("True", "NameTaken", 1));
    assert!(blocked.events[0].note.contains("Service orders"));
    let former = Observed { pods: vec![ready_pod()], ..cluster(1, 1) };
    let waiting = reported(&store, &former, &taken(Owner::FormerStore), 1).status;
    assert_eq!(condition(&waiting, "Ready"), ("False", "FormerStoreLeaving", 1));
    assert_eq!(condition(&waiting, "Available"), ("False", "NotServing", 1));
    assert_eq!(waiting.replicas, Some(0), "the pods belong to the former store");
}

#[test]
fn each_step_of_hibernating_and_resuming_creates_one_event() {
    let quiet = Outcome::default();
    let normal = |reason| vec![(EventType::Normal, reason)];
    let with_data = |observed: Observed| Observed { claims: vec![claim("1Gi", "")], ..observed };
    let mut store = store_with("{}");
    store.status = Some(reported(&store, &cluster(1, 1), &quiet, 1).status);

    store.spec.desired_state = DesiredState::Hibernated;
    let stopping = reported(&store, &with_data(scaled(0, 1, 1, 1)), &quiet, 2);
    assert_eq!(condition(&stopping.status, "Ready"), ("False", "Hibernating", 2));
    assert_eq!(condition(&stopping.status, "Progressing").0, "True");
    assert_eq!(events(&stopping), normal("Hibernating"));
    store.status = Some(stopping.status);
    let hibernated = reported(&store, &with_data(scaled(0, 0, 0, 0)), &quiet, 3);
    assert_eq!(condition(&hibernated.status, "Ready"), ("False", "Hibernated", 2));
    assert_eq!(condition(&hibernated.status, "Available"), ("False", "Hibernated", 2));
    assert_eq!(condition(&hibernated.status, "Progressing").0, "False");
    assert_eq!(condition(&hibernated.status, "Degraded").0, "False", "a requested state is not a problem");
    assert_eq!(events(&hibernated), normal("Hibernated"));
    store.status = Some(hibernated.status.clone());
    for observed in [scaled(0, 0, 0, 0), Observed::default()] {
        let still = reported(&store, &with_data(observed), &quiet, 4);
        assert_eq!((&still.status.conditions, still.events.len()), (&hibernated.status.conditions, 0));
    }

    store.spec.desired_state = DesiredState::Running;
    let resuming = reported(&store, &with_data(scaled(1, 0, 0, 0)), &quiet, 5);
    assert_eq!(condition(&resuming.status, "Ready"), ("False", "Resuming", 2));
    assert_eq!(events(&resuming), normal("Resuming"));
    store.status = Some(resuming.status);
    assert_eq!(events(&reported(&store, &with_data(cluster(1, 1)), &quiet, 6)), normal("Ready"));
}

#[test]
fn a_store_scaled_to_zero_is_hibernated_only_if_its_spec_says_so() {
    let taken = scaled(0, 0, 0, 0);
    for held in ["replicas: 2", "reconcilePolicy: Paused"] {
        let held_back = || changed(ManagedKind::StatefulSet, How::Restored);
        let mut down = store_with(&format!("{{{held}}}"));
        down.status = Some(reported(&down, &taken, &held_back(), 1).status);
        let status = down.status.as_ref().unwrap();
        assert_eq!(condition(status, "Available"), ("False", "NotServing", 1), "{held}");
        assert!(message(status, "Available").contains("0/1"), "{held}");
        assert_eq!(StoreState::of(&down), StoreState::NotReady, "{held}: the metrics count an outage");
        let hibernated = store_with(&format!("{{{held}, desiredState: Hibernated}}"));
        let status = reported(&hibernated, &taken, &held_back(), 1).status;
        assert_eq!(condition(&status, "Available"), ("False", "Hibernated", 1), "{held}");
    }
    let waiting = Observed { source: BootstrapSource::of_backup("monday", None, None), ..Observed::default() };
    let store = store_with("{desiredState: Hibernated, bootstrap: {backupRef: {name: monday}}}");
    let status = reported(&store, &waiting, &Outcome::default(), 1).status;
    assert_eq!(condition(&status, "Available"), ("False", "Hibernated", 1), "the store never had a StatefulSet");
}

#[test]
fn long_messages_are_truncated_to_the_api_servers_limit() {
    let long = "\u{fc}".repeat(40_000);
    let store = store_with(&format!("{{podTemplate: {{spec: {{? {long} : 1}}}}}}"));
    let refused = reported(&store, &cluster(1, 1), &Outcome::default(), 1);
    assert_eq!(condition(&refused.status, "SpecAccepted").1, "SpecRefused");
    let longest = refused.status.conditions.iter().map(|condition| condition.message.chars().count()).max();
    assert_eq!(longest, Some(32_768));
}

#[test]
fn a_paused_store_reports_pending_changes_and_stays_available() {
    let quiet = Outcome::default();
    let mut store = store_with("{reconcilePolicy: Paused}");
    let paused = reported(&store, &cluster(1, 1), &quiet, 1);
    assert_eq!(condition(&paused.status, "Paused"), ("True", "ReconcilePolicyPaused", 1));
    assert_eq!(condition(&paused.status, "Ready").0, "True", "nothing is held back");
    assert_eq!(events(&paused)[0], (EventType::Normal, "Paused"));
    store.status = Some(paused.status);

    store.spec.desired_state = DesiredState::Hibernated;
    let held = reported(&store, &cluster(1, 1), &changed(ManagedKind::StatefulSet, How::Updated), 2);
    assert_eq!(condition(&held.status, "Ready"), ("False", "Paused", 2));
    assert_eq!(condition(&held.status, "Available").0, "True", "its pods run");
    let message = message(&held.status, "Paused");
    assert!(message.contains("StatefulSet orders"), "{message}");
    store.status = Some(held.status);

    store.spec.desired_state = DesiredState::Running;
    store.spec.reconcile_policy = ReconcilePolicy::Managed;
    let managed = reported(&store, &cluster(1, 1), &quiet, 3);
    assert_eq!(condition(&managed.status, "Paused"), ("False", "Managed", 3));
    assert_eq!(events(&managed), [(EventType::Normal, "Managed"), (EventType::Normal, "Ready")]);
}

#[test]
fn pods_are_counted_directly_while_the_stateful_set_has_no_status() {
    let mut observed = Observed { pods: vec![ready_pod()], ..cluster(1, 1) };
    observed.stateful_set.as_mut().unwrap().status = None;
    let status = reported(&store_with("{}"), &observed, &Outcome::default(), 2).status;
    assert_eq!(condition(&status, "Available"), ("True", "Serving", 2));
    assert_eq!((status.replicas, status.ready_replicas), (Some(1), Some(1)));
}

#[test]
fn a_configuration_warning_is_reported_once_and_the_store_stays_ready() {
    let mut store = store_with("{engineConfig: {syncPolicy: {mode: os}}}");
    let warned = reported(&store, &cluster(1, 1), &Outcome::default(), 1);
    assert_eq!(condition(&warned.status, "ConfigurationWarning"), ("True", "SpecMaySurprise", 1));
    assert_eq!(condition(&warned.status, "Ready").0, "True");
    assert!(events(&warned).contains(&(EventType::Warning, "SpecMaySurprise")));
    store.status = Some(warned.status);
    assert!(reported(&store, &cluster(1, 1), &Outcome::default(), 2).events.is_empty());
}

#[test]
fn a_store_that_is_open_to_the_network_without_authentication_has_a_warning() {
    let reason = |spec: &str| {
        let status = reported(&store_with(spec), &cluster(1, 1), &Outcome::default(), 1).status;
        condition(&status, "ConfigurationWarning").1.to_owned()
    };
    for (spec, expected) in [
        ("{service: {type: NodePort}}", "OpenToNetwork"),
        ("{service: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8]}}", "OpenToNetwork"),
        ("{service: {type: NodePort}, tls: {mode: Server, secretName: cert}}", "OpenToNetwork"),
        ("{service: {type: NodePort}, engineConfig: {syncPolicy: {mode: os}}}", "OpenToNetwork"),
        ("{service: {type: NodePort}, tls: {mode: Mutual, secretName: cert}}", "NoWarning"),
        (
            "{service: {type: NodePort}, auth: {mode: Token, tokenSecretRef: {name: auth, key: token}}}",
            "TokenInTheClear",
        ),
        ("{}", "NoWarning"),
    ] {
        assert_eq!(reason(spec), expected, "{spec}");
    }
}

#[test]
fn a_hibernated_store_is_ready_for_the_tools_that_wait_for_it() {
    for (label, field, ready) in [
        (("app.kubernetes.io/managed-by", "Helm"), "", "True"),
        (("kustomize.toolkit.fluxcd.io/name", "shop"), "", "True"),
        (("app.kubernetes.io/managed-by", "Helm"), "readyWhenHibernated: false", "False"),
        (("team", "shop"), "readyWhenHibernated: true", "True"),
    ] {
        let mut store = store_with(&format!("{{desiredState: Hibernated, {field}}}"));
        store.metadata.labels = Some([(label.0.to_owned(), label.1.to_owned())].into());
        let status = |existing| reported(&store, &scaled(0, existing, 0, 0), &Outcome::default(), 1).status;
        assert_eq!(condition(&status(0), "Ready"), (ready, "Hibernated", 1), "{label:?} {field}");
        assert_eq!(condition(&status(1), "Ready"), ("False", "Hibernating", 1));
    }
}

#[test]
fn the_resize_error_of_a_pvc_is_the_cause_until_the_growth_is_taken_back() {
    let mut failed = serde_json::json!(claim("1Gi", ""));
    failed["spec"]["resources"] = serde_json::json!({"requests": {"storage": "9Ti"}});
    failed["status"]["conditions"] =
        serde_json::json!([{"type": "ControllerResizeError", "status": "True", "message": "the pool has 2Ti left"}]);
    let observed = Observed { claims: vec![serde_json::from_value(failed).unwrap()], ..cluster(1, 1) };
    let store = |size: &str| store_with(&format!("{{storage: {{size: {size}}}}}"));
    let status = |size: &str| reported(&store(size), &observed, &Outcome::default(), 1).status;
    assert_eq!(condition(&status("9Ti"), "StorageResized"), ("False", "GrowthRefused", 1));
    assert!(message(&status("9Ti"), "StorageResized").contains("the pool has 2Ti left"));
    assert_eq!(condition(&status("1Gi"), "StorageResized"), ("True", "AsRequested", 1));
    let request = |size: &str| VolumeExpansion::find(&support::valid(&store(size)), &observed.claims[0]);
    assert_eq!(request("1Ti").unwrap().to.0, "1Ti", "the driver gets the smaller request");
    assert_eq!((request("9Ti"), request("1Gi")), (None, None));
}
