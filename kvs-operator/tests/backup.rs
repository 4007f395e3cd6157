//! Tests the plan and the status of backups and schedules at each stage of a backup. `KVS_FIX=1` rewrites the expected
//! Jobs in tests/golden-jobs. The target is always usable here; reconcile_backups.rs tests the other targets.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fs;
use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::events::EventType;
use kvs_operator::backup::plan::{Observed, PodResult, Prerequisites, Step, plan};
use kvs_operator::backup::report::Report;
use kvs_operator::backup::schedule;
use kvs_operator::backup::status;
use kvs_operator::crd::{KvsBackup, KvsBackupSchedule, KvsStore, KvsStoreStatus, Restored};
use kvs_operator::store::secrets::{Certificate, Secrets};
use kvs_operator::store::validate::validate;
use kvs_protocol::backup_record::BackupReport;
use serde_json::json;

const SECURED: &str = "{auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}, tls: {mode: Mutual, secretName: orders-tls}, service: {port: 4443}, imagePullSecrets: [{name: registry}], scheduling: {nodeSelector: {disk: fast}, tolerations: [{key: dedicated, operator: Exists}]}}";

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

pub(crate) fn now() -> Timestamp {
    at("2026-12-01T02:00:30Z")
}

pub(crate) fn backup(spec: &str) -> KvsBackup {
    let yaml = format!(
        "apiVersion: kvs.aryavarth.io/v1alpha1\nkind: KvsBackup\nmetadata: {{name: monday, namespace: shop, uid: 99999999-8888-7777-6666-555555555555, generation: 1}}\nspec: {spec}"
    );
    serde_yaml::from_str(&yaml).unwrap()
}

pub(crate) fn monday() -> KvsBackup {
    backup("{storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}}")
}

/// A store that serves requests.
pub(crate) fn serving(spec: &str) -> KvsStore {
    let mut store = support::store_with(spec);
    store.status = Some(
        serde_json::from_value(json!({"conditions": [{
            "type": "Available", "status": "True", "reason": "Serving", "message": "", "lastTransitionTime": "2026-12-01T00:00:00Z",
        }]}))
        .unwrap(),
    );
    store
}

pub(crate) fn prerequisites(store: KvsStore) -> Prerequisites {
    let validation = validate(&store, &support::golden_settings());
    Prerequisites { store: Some((store, validation)), target_problem: None, secrets: Secrets::default() }
}

pub(crate) fn observed(prerequisites: Prerequisites) -> Observed {
    Observed { prerequisites: Some(prerequisites), ..Observed::default() }
}

fn decide(
    schedule: &KvsBackupSchedule,
    backups: &[KvsBackup],
    stores: &[Arc<KvsStore>],
    now: Timestamp,
) -> schedule::Plan {
    schedule::plan(schedule, schedule::Observed { backups, stores, target_problem: None }, now)
}

/// Builds the Job for `backup`, and sets its status to `status`.
fn job(backup: &KvsBackup, status: serde_json::Value) -> Job {
    let Step::Start(mut job) = plan(backup, &observed(prerequisites(serving("{}")))) else {
        panic!("expected Step::Start")
    };
    job.metadata.creation_timestamp = serde_json::from_value(json!("2026-12-01T02:00:01Z")).unwrap();
    job.metadata.uid = Some("j".into());
    job.status = Some(serde_json::from_value(status).unwrap());
    *job
}

fn ended(kind: &str) -> serde_json::Value {
    json!({"conditions": [{"type": kind, "status": "True", "reason": "BackoffLimitExceeded"}]})
}

/// The report that `kvs-client backup` prints for a backup in `directory`.
fn report_of(directory: &str) -> Report {
    let (files, bytes, last_sequence, sha256) = (3, 4096, 17, "ab".repeat(32));
    let backup = BackupReport { folder: format!("/backups/orders/{directory}"), files, bytes, last_sequence, sha256 };
    Report { backup, store_id: Some("1111".into()), made_at: None, kept: Vec::new() }
}

fn report() -> PodResult {
    PodResult::Report(report_of("monday-99999999"))
}

/// Returns the reason of the `Complete` condition, and whether the `Failed` condition is true.
fn state_of(backup: &KvsBackup, observed: &Observed) -> (String, bool) {
    let step = plan(backup, observed);
    let (status, _) = status::report(backup, observed, &step, now());
    let complete = status.conditions.iter().find(|condition| condition.type_ == "Complete").unwrap();
    (complete.reason.clone(), status.says("Failed"))
}

#[test]
fn jobs_match_their_golden_files() {
    let many = "{storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups, path: shop/nightly}}, replaces: [sunday-00000000]}";
    let bucket = "{storeRef: {name: orders}, target: {objectStorage: {bucket: shop, endpoint: 'https://s3.example', region: eu-west-1, credentialsSecretRef: {name: keys}, caSecretRef: {name: ca, key: root.pem}}}}";
    let labelled = "{resources: {limits: {cpu: '1'}}, commonMetadata: {labels: {team: shop}, annotations: {owner: shop}}, podTemplate: {metadata: {labels: {tier: data}, annotations: {inject: 'false'}}}}";
    for (file, backup, store) in [
        ("open.yaml", monday(), "{}"),
        ("secured.yaml", backup(many), SECURED),
        ("bucket.yaml", backup(bucket), labelled),
    ] {
        let mut prerequisites = prerequisites(serving(store));
        if store == SECURED {
            prerequisites.secrets = Secrets {
                token: Some(Ok(kvs_operator::store::secrets::TokenVersion::default())),
                certificate: Some(Ok(certificate(true))),
            };
        }
        let Step::Start(job) = plan(&backup, &observed(prerequisites)) else { panic!("{file}: it starts") };
        let text = serde_yaml::to_string(&job).unwrap();
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden-jobs").join(file);
        if std::env::var_os("KVS_FIX").is_some() {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, &text).unwrap();
        }
        assert_eq!(
            fs::read_to_string(&path).unwrap_or_default(),
            text,
            "review the difference, then run deploy/generate"
        );
    }
}

fn certificate(has_authorities: bool) -> Certificate {
    Certificate {
        not_before: at("2026-01-01T00:00:00Z"),
        not_after: at("2027-01-01T00:00:00Z"),
        names_service: true,
        has_authorities,
    }
}

#[test]
fn without_a_ca_the_job_trusts_the_stores_certificate_and_gets_no_private_key() {
    let no_ca = Prerequisites {
        secrets: Secrets { token: None, certificate: Some(Ok(certificate(false))) },
        ..prerequisites(serving("{tls: {mode: Server, secretName: orders-tls}}"))
    };
    let Step::Start(job) = plan(&monday(), &observed(no_ca)) else { panic!("it starts") };
    let job = json!(job).to_string();
    assert!(
        job.contains("--tls-ca=/etc/kvs-tls/tls.crt") && !job.contains("ca.crt") && !job.contains("tls.key"),
        "{job}"
    );
}

#[test]
fn a_job_with_an_identity_runs_as_its_service_account_and_reports_a_path_in_the_bucket() {
    let backup = backup("{storeRef: {name: orders}, target: {objectStorage: {bucket: shop, serviceAccountName: s3}}}");
    let pod = job(&backup, json!({})).spec.unwrap().template.spec.unwrap();
    assert_eq!((pod.service_account_name.as_deref(), pod.automount_service_account_token), (Some("s3"), Some(false)));
    assert!(!json!(pod).to_string().contains("AWS_"));
    let mut found = report_of("");
    found.backup.folder = "s3://shop/orders/monday-11111111".into();
    assert_eq!(found.path(&backup), "orders/monday-11111111");
}

#[test]
fn each_missing_prerequisite_has_its_own_reason() {
    let monday = monday();
    let hibernated = prerequisites(serving("{desiredState: Hibernated}"));
    for (prerequisites, reason, names, is_final) in [
        (Prerequisites::default(), "StoreMissing", &["KvsStore orders"][..], false),
        (hibernated, "StoreHibernated", &["KvsStore orders"], false),
        (prerequisites(serving("{image: 'a b'}")), "StoreRefused", &["SpecAccepted"], false),
        (prerequisites(support::store_with("{}")), "StoreNotAvailable", &["KvsStore orders"], false),
        (prerequisites(serving("{engine: sled}")), "EngineHasNoBackup", &["sled"], true),
    ] {
        let observed = observed(prerequisites);
        let step = plan(&monday, &observed);
        assert!(matches!((&step, is_final), (Step::Wait(_), false) | (Step::Refuse(_), true)), "{reason}: {step:?}");
        let (status, event) = status::report(&monday, &observed, &step, now());
        assert_eq!(status.conditions[0].reason, reason);
        let message = &status.conditions[0].message;
        assert!(names.iter().all(|name| message.contains(name)), "{message}");
        assert_eq!(status.is_final(), is_final, "{reason}");
        assert!(event.unwrap().severity == EventType::Warning, "{reason}");
        let again = KvsBackup { status: Some(status.clone()), ..monday.clone() };
        let (second, event) = status::report(&again, &observed, &plan(&again, &observed), at("2026-12-01T03:00:00Z"));
        if !is_final {
            assert_eq!((second, event), (status, None), "{reason}: the status is unchanged");
        }
    }
}

#[test]
fn the_status_of_a_backup_follows_its_job() {
    let monday = monday();
    let look = |status, pod_result| Observed { job: Some(job(&monday, status)), pod_result, ..Observed::default() };
    let failed = || Some(PodResult::Failed("cannot connect".into()));
    assert_eq!(state_of(&monday, &look(json!({}), None)), ("Running".into(), false));
    assert_eq!(state_of(&monday, &look(json!({}), failed())), ("Retrying".into(), false));
    assert_eq!(
        state_of(&monday, &look(json!({}), Some(PodResult::Waiting("no node".into())))),
        ("PodWaiting".into(), false)
    );
    assert_eq!(
        state_of(&monday, &look(json!({"active": 1}), Some(report()))),
        ("Complete".into(), false),
        "a sidecar runs"
    );
    assert_eq!(state_of(&monday, &look(ended("Complete"), None)), ("ReportMissing".into(), false));
    assert_eq!(state_of(&monday, &look(ended("Failed"), failed())), ("BackupFailed".into(), true));
    assert_eq!(state_of(&monday, &look(ended("Failed"), None)), ("BackupFailed".into(), true));

    let whole = look(ended("Complete"), Some(report()));
    let (status, event) = status::report(&monday, &whole, &plan(&monday, &whole), now());
    assert!(status.says("Complete") && !status.says("Failed"));
    let event = event.unwrap();
    assert!(event.severity == EventType::Normal && event.note.contains("orders/monday-99999999"), "{event:?}");
    assert_eq!(status.path.as_deref(), Some("orders/monday-99999999"));
    assert_eq!((status.size_bytes, status.sequence, status.store_id.as_deref()), (Some(4096), Some(17), Some("1111")));
    assert_eq!(status.started_at.as_deref(), Some("2026-12-01T02:00:01Z"));
    assert_eq!(status.completed_at.as_deref(), Some("2026-12-01T02:00:30Z"));

    // A final status never changes, even if the Job is deleted.
    let done = KvsBackup { status: Some(status.clone()), ..monday };
    let gone = observed(Prerequisites::default());
    assert!(matches!(plan(&done, &gone), Step::Nothing));
    assert_eq!(status::report(&done, &gone, &Step::Nothing, now()), (status, None));
}

#[test]
fn a_backup_that_an_earlier_kvs_backup_made_is_reported_and_not_overwritten() {
    let monday = monday();
    let made_at = "2026-10-01T02:00:07Z".parse().ok();
    let pod_result = Some(PodResult::Report(Report { made_at, ..report_of("monday-11111111") }));
    let found = Observed { job: Some(job(&monday, ended("Complete"))), pod_result, ..Observed::default() };
    let (status, event) = status::report(&monday, &found, &plan(&monday, &found), now());
    assert!(status.says("Complete"), "a store can be restored from the backup");
    assert_eq!((status.conditions[0].reason.as_str(), event.unwrap().severity), ("BackupFound", EventType::Warning));
    for words in ["orders/monday-11111111", "4096 bytes", "2026-10-01T02:00:07Z", "storeId 1111", "not overwritten"] {
        assert!(status.conditions[0].message.contains(words), "{}", status.conditions[0].message);
    }
    assert_eq!(status.path.as_deref(), Some("orders/monday-11111111"));
    assert_eq!(status.completed_at.as_deref(), Some("2026-10-01T02:00:07Z"));
    let elsewhere = Report { made_at, ..report_of("../../etc") };
    assert_eq!(elsewhere.path(&monday), "orders/monday-99999999", "a pod can't point at another directory");
}

#[test]
fn a_store_and_its_bootstrap_backup_do_not_deadlock() {
    let mut monday = monday();
    monday.metadata.creation_timestamp = serde_json::from_value(json!("2026-12-01T00:00:00Z")).unwrap();
    let started = |spec: &str| match plan(&monday, &observed(prerequisites(support::store_with(spec)))) {
        Step::Start(job) => job.spec.unwrap().template.spec.unwrap(),
        step => panic!("{spec}: {step:?}"),
    };
    // The Job only searches for an existing backup, so it does not need the store's Secrets.
    for spec in [
        "{bootstrap: {backupRef: {name: monday}}}",
        "{bootstrap: {backupRef: {name: monday}}, auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}}",
    ] {
        let pod = started(spec);
        let variables: Vec<_> =
            pod.containers[0].env.iter().flatten().map(|one| (one.name.as_str(), one.value.as_deref())).collect();
        let before = ("KVS_BACKUP_REPORT_EXISTING", Some("true"));
        assert_eq!(
            variables,
            [before, ("KVS_BACKUP_OF_STORE", Some("shop/orders")), ("KVS_BACKUP_EXISTING_ONLY", Some("true"))]
        );
        assert_eq!(pod.volumes.unwrap().len(), 1);
    }
    // If the Job finds no backup, the KvsBackup does not fail, and the search is repeated.
    let Step::Start(mut search) =
        plan(&monday, &observed(prerequisites(support::store_with("{bootstrap: {backupRef: {name: monday}}}"))))
    else {
        panic!("it starts")
    };
    search.status = Some(serde_json::from_value(ended("Failed")).unwrap());
    let pod_result = Some(PodResult::Failed("/backups/orders holds no backup of this name".into()));
    let found_nothing = Observed { job: Some(*search), pod_result, ..Observed::default() };
    assert_eq!(state_of(&monday, &found_nothing), ("BackupNotFound".into(), false));
    let other = support::store_with("{bootstrap: {backupRef: {name: sunday}}}");
    assert!(
        matches!(plan(&monday, &observed(prerequisites(other))), Step::Wait(problem) if problem.reason == "StoreNotAvailable")
    );
}

#[test]
fn a_job_without_a_pod_is_reported_after_a_minute() {
    let monday = monday();
    let look = |status, now| {
        let observed = Observed { job: Some(job(&monday, status)), ..Observed::default() };
        let (status, event) = status::report(&monday, &observed, &plan(&monday, &observed), at(now));
        let complete = &status.conditions[0];
        (
            complete.reason.clone(),
            complete.message.contains("kubectl describe job monday-backup"),
            event.unwrap().severity,
        )
    };
    let told = ("PodWaiting".to_owned(), true, EventType::Warning);
    let runs = ("Running".to_owned(), false, EventType::Normal);
    assert_eq!(look(json!({}), "2026-12-01T02:01:00Z"), runs);
    assert_eq!(look(json!({}), "2026-12-01T02:01:01Z"), told);
    assert_eq!(look(json!({"active": 0, "ready": 0}), "2026-12-01T02:01:01Z"), told);
    assert_eq!(look(json!({"active": 1}), "2026-12-01T02:01:01Z"), runs);
    assert_eq!(look(json!({"active": 0, "failed": 1}), "2026-12-01T02:01:01Z"), runs, "between two attempts");
}

#[test]
fn a_job_of_another_owner_is_a_name_conflict() {
    let monday = monday();
    let look = |job: Job| Observed { job: Some(job), ..Observed::default() };
    let mut other = job(&monday, json!({}));
    assert!(matches!(plan(&monday, &look(other.clone())), Step::Nothing));
    other.metadata.owner_references.as_mut().unwrap()[0].uid = "another".into();
    assert!(matches!(plan(&monday, &look(other)), Step::Wait(problem) if problem.reason == "NameTaken"));
}

pub(crate) fn nightly(spec: &str) -> KvsBackupSchedule {
    let yaml = format!(
        "apiVersion: kvs.aryavarth.io/v1alpha1\nkind: KvsBackupSchedule\nmetadata: {{name: nightly, namespace: shop, creationTimestamp: '2026-11-28T12:00:00Z', generation: 1}}\nspec: {{storeRef: {{name: orders}}, target: {{persistentVolumeClaim: {{claimName: backups}}}}, schedule: 0 2 * * *, {spec}}}"
    );
    serde_yaml::from_str(&yaml).unwrap()
}

/// Builds the nightly backup for `day` in November 2026. `end` is its result, such as `Complete` or `Failed`.
fn of_day(day: u8, end: &str) -> KvsBackup {
    let mut backup = monday();
    backup.metadata.name = Some(format!("nightly-202611{day:02}0200"));
    backup.metadata.uid = Some(format!("{day:08}-0000"));
    let scheduled_at = format!("2026-11-{day:02}T02:00:00Z");
    backup.metadata.annotations = Some([("kvs.aryavarth.io/scheduled-at".to_owned(), scheduled_at.clone())].into());
    let condition =
        json!({"type": end, "status": "True", "reason": end, "message": "", "lastTransitionTime": scheduled_at});
    backup.status = Some(
        serde_json::from_value(json!({
            "conditions": [condition], "completedAt": format!("2026-11-{day:02}T02:00:09Z"),
            "path": format!("orders/nightly-202611{day:02}0200-{day:08}"),
        }))
        .unwrap(),
    );
    if end == "Running" {
        let status = backup.status.as_mut().unwrap();
        (status.conditions[0].status, status.completed_at) = ("False".into(), None);
    }
    backup
}

#[test]
fn several_missed_times_create_one_backup() {
    let mut schedule = nightly("keep: {last: 3}");
    let first = decide(&schedule, &[], &[], now());
    let made = first.create.unwrap();
    assert_eq!(made.name_any(), "nightly-202612010200", "three nights passed, one backup is made");
    assert_eq!(made.spec.replaces, Vec::<String>::new());
    assert_eq!(made.labels().get("kvs.aryavarth.io/store").map(String::as_str), Some("orders"));
    assert_eq!(
        made.labels().get("app.kubernetes.io/instance"),
        None,
        "Argo CD would prune the backup as a part of the application orders"
    );
    assert_eq!(first.status.last_schedule_time.as_deref(), Some("2026-12-01T02:00:00Z"));
    assert_eq!(first.status.active.as_deref(), Some("nightly-202612010200"));
    assert_eq!(first.next, Some(at("2026-12-02T02:00:00Z")));

    // The operator died after creating the backup and before writing the status.
    let again = decide(&schedule, &[*made.clone()], &[], now());
    assert!(again.create.is_none(), "one at a time");
    assert_eq!(again.status.last_schedule_time, first.status.last_schedule_time);
    // The status was written, but a user deleted the backup.
    schedule.status = Some(first.status);
    assert!(decide(&schedule, &[], &[], now()).create.is_none());
    // If nothing changes, nothing is written.
    let quiet = decide(&schedule, &[*made], &[], now());
    assert_eq!(Some(&quiet.status), schedule.status.as_ref());
    assert!(quiet.events.is_empty() && quiet.delete.is_empty());
}

#[test]
fn a_backup_whose_report_is_missing_does_not_block_the_next() {
    let mut lost = of_day(30, "Running");
    let schedule = nightly("keep: {last: 2}");
    let made = |backup: &KvsBackup| decide(&schedule, std::slice::from_ref(backup), &[], now());
    assert!(made(&lost).create.is_none(), "one at a time");
    let observed = Observed { job: Some(job(&lost, ended("Complete"))), ..Observed::default() };
    lost.status = Some(status::report(&lost, &observed, &Step::Nothing, now()).0);
    let plan = made(&lost);
    assert_eq!(plan.create.unwrap().name_any(), "nightly-202612010200");
    assert!(plan.delete.is_empty(), "a recreated Job finds the data");
    assert_eq!(decide(&schedule, &[lost], &[], at("2026-11-30T03:00:00Z")).status.active, None);
}

#[test]
fn a_manual_backup_that_never_starts_fails_after_a_day() {
    let mut monday = monday();
    monday.metadata.creation_timestamp = serde_json::from_value(json!("2026-11-30T02:00:00Z")).unwrap();
    let nothing = observed(Prerequisites::default());
    let look = |backup: &KvsBackup, observed: &Observed, now: &str| {
        let (status, event) = status::report(backup, observed, &plan(backup, observed), at(now));
        (status.says("Failed"), event.unwrap())
    };
    assert_eq!(look(&monday, &nothing, "2026-12-01T01:59:59Z").1.reason, "StoreMissing");
    let (is_failed, event) = look(&monday, &nothing, "2026-12-01T02:00:00Z");
    assert!(is_failed && event.reason == "NeverBegan" && event.severity == EventType::Warning, "{event:?}");
    assert!(event.note.contains("StoreMissing") && event.note.contains("KvsStore orders"), "{}", event.note);
    // A backup also fails if an unrelated Job has the name that the backup's Job needs for 24 hours.
    let mut other = job(&monday, json!({}));
    other.metadata.owner_references.as_mut().unwrap()[0].uid = "another".into();
    let taken = Observed { job: Some(other), ..Observed::default() };
    assert!(!look(&monday, &taken, "2026-12-01T01:00:00Z").0);
    assert!(look(&monday, &taken, "2026-12-01T02:00:00Z").0);

    let mut begun = monday.clone();
    begun.status = Some(serde_json::from_value(json!({"startedAt": "2026-11-30T02:00:01Z"})).unwrap());
    assert!(!look(&begun, &nothing, "2026-12-09T02:00:00Z").0, "the data may exist");
    monday.labels_mut().insert("kvs.aryavarth.io/backup-schedule".into(), "nightly".into());
    assert!(!look(&monday, &nothing, "2026-12-09T02:00:00Z").0, "a scheduled backup waits without a limit");
}

#[test]
fn an_old_backup_is_deleted_only_when_a_newer_one_is_complete() {
    let schedule = nightly("keep: {last: 2}");
    let mut backups =
        vec![of_day(27, "Complete"), of_day(28, "Complete"), of_day(29, "Failed"), of_day(30, "Complete")];
    let plan = decide(&schedule, &backups, &[], now());
    let new = *plan.create.unwrap();
    assert_eq!(new.spec.replaces, ["nightly-202611280200-00000028", "nightly-202611270200-00000027"]);
    // The plan deletes only the failed backup, which a newer complete backup supersedes. It does not delete the backups
    // in `spec.replaces` yet.
    assert_eq!(plan.delete, [("nightly-202611290200".to_owned(), "00000029-0000".to_owned())]);

    for (end, gone) in
        [("Running", vec![]), ("Failed", vec![]), ("Complete", vec!["nightly-202611280200", "nightly-202611270200"])]
    {
        let mut night = KvsBackup { metadata: new.metadata.clone(), ..of_day(30, end) };
        night.spec = new.spec.clone();
        let mut all = backups.clone();
        all.retain(|backup| !backup.name_any().contains("1129"));
        all.push(night);
        let plan = decide(&schedule, &all, &[], now());
        let deleted: Vec<&str> = plan.delete.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(deleted, gone, "{end}");
    }

    // After the schedule's target changes, new backups don't replace the backups on the previous volume.
    backups[0].spec.target.persistent_volume_claim.claim_name = "former".into();
    assert_eq!(
        decide(&schedule, &backups, &[], now()).create.unwrap().spec.replaces,
        ["nightly-202611280200-00000028"]
    );
}

/// Returns the backup with this `storeId` in its status.
fn of_store(mut backup: KvsBackup, store_id: &str) -> KvsBackup {
    backup.status.as_mut().unwrap().store_id = Some(store_id.into());
    backup
}

#[test]
fn backups_of_a_lost_store_are_neither_counted_nor_removed() {
    let mut schedule = nightly("keep: {last: 2}");
    let mut backups = vec![of_store(of_day(25, "Complete"), "old"), of_store(of_day(26, "Complete"), "old")];
    let replaced = |plan: &schedule::Plan| plan.status.conditions[1].status == "True";
    let healthy = decide(&schedule, &backups, &[], at("2026-11-26T03:00:00Z"));
    assert!(!replaced(&healthy));

    // The store was recreated without its data. The new store's first backup lists an old backup in `spec.replaces`.
    // The Job keeps the old backup, because its `storeId` differs.
    backups.push(of_store(of_day(27, "Complete"), "new"));
    let first = &mut backups[2];
    first.spec.replaces = vec!["nightly-202611250200-00000025".into()];
    first.status.as_mut().unwrap().kept = first.spec.replaces.clone();
    let plan = decide(&schedule, &backups, &[], at("2026-11-27T03:00:00Z"));
    assert!(replaced(&plan) && plan.delete.is_empty(), "{:?}", plan.delete);
    let message = &plan.status.conditions[1].message;
    assert!(message.contains("2 backups") && message.contains("nightly-202611260200"), "{message}");
    let told = |plan: &schedule::Plan| plan.events.iter().any(|event| event.reason == "StoreReplaced");
    assert!(told(&plan));
    schedule.status = Some(plan.status);
    assert!(!told(&decide(&schedule, &backups, &[], at("2026-11-27T03:00:01Z"))), "once");

    // Later backups of the new store replace each other. The backups of the old store are kept.
    backups.extend([28, 30].map(|day| of_store(of_day(day, "Complete"), "new")));
    let plan = decide(&schedule, &backups, &[], now());
    let removed = ["nightly-202611280200-00000028", "nightly-202611270200-00000027"];
    assert_eq!(plan.create.unwrap().spec.replaces, removed);
}

#[test]
fn the_last_backup_before_a_flush_is_kept_even_if_the_store_fills_again() {
    let with_keys = |(day, keys)| {
        let mut backup = of_day(day, "Complete");
        backup.status.as_mut().unwrap().keys = Some(keys);
        backup
    };
    let mut schedule = nightly("keep: {last: 2}");
    let plan = |schedule: &KvsBackupSchedule, days: &[(u8, i64)]| {
        decide(schedule, &days.iter().copied().map(with_keys).collect::<Vec<_>>(), &[], now())
    };
    let steady = plan(&schedule, &[(26, 5000), (27, 3000)]);
    assert_eq!(steady.create.unwrap().spec.replaces, ["nightly-202611260200-00000026"]);

    let flushed = plan(&schedule, &[(26, 5000), (27, 12)]);
    assert_eq!(flushed.create.unwrap().spec.replaces, [""; 0]);
    assert!(flushed.events.iter().any(|event| event.reason == "KeysLost"));
    schedule.status = Some(flushed.status);
    schedule.status.as_mut().unwrap().last_schedule_time = None;

    let refilled = plan(&schedule, &[(26, 5000), (27, 4000), (28, 6000)]);
    assert_eq!(refilled.create.unwrap().spec.replaces, ["nightly-202611270200-00000027"]);
    assert_eq!(refilled.status.kept_before_loss.unwrap(), ["nightly-202611260200"]);
    assert_eq!(plan(&schedule, &[(28, 4000), (29, 6000)]).status.kept_before_loss, None, "a user has deleted it");
}

#[test]
fn a_backup_without_a_store_id_counts_until_its_job_finds_another_store() {
    let schedule = nightly("keep: {last: 2}");
    let mut backups = vec![of_day(27, "Complete"), of_day(28, "Complete"), of_store(of_day(30, "Complete"), "new")];
    let replaces = |backups: &[KvsBackup]| {
        let plan = decide(&schedule, backups, &[], now());
        (plan.create.unwrap().spec.replaces, plan.status.conditions[1].status.clone())
    };
    let [newer, oldest] = ["nightly-202611280200-00000028", "nightly-202611270200-00000027"].map(str::to_owned);
    assert_eq!(replaces(&backups), (vec![newer.clone(), oldest.clone()], "False".into()));
    backups[2].status.as_mut().unwrap().kept = vec![oldest];
    assert_eq!(replaces(&backups), (vec![newer], "True".into()));
}

#[test]
fn the_job_of_a_schedule_removes_only_backups_of_the_same_store() {
    let made = decide(&nightly(""), &[], &[], now()).create.unwrap();
    let variables = |backup: &KvsBackup| {
        let job = job(backup, json!({}));
        let container = job.spec.unwrap().template.spec.unwrap().containers.remove(0);
        container.env.into_iter().flatten().map(|variable| variable.name).collect::<Vec<_>>()
    };
    assert_eq!(variables(&made), ["KVS_BACKUP_REMOVE_SAME_STORE", "KVS_BACKUP_OF_STORE"]);
    assert_eq!(
        variables(&monday()),
        ["KVS_BACKUP_REPORT_EXISTING", "KVS_BACKUP_OF_STORE"],
        "backups that a user names are removed"
    );
}

#[test]
fn a_bootstrap_backup_is_kept_until_it_is_restored() {
    let schedule = nightly("keep: {last: 2}");
    let backups = [of_day(27, "Complete"), of_day(28, "Complete"), of_day(30, "Complete")];
    let begins_with =
        |day: u8| support::store_with(&format!("{{bootstrap: {{backupRef: {{name: nightly-202611{day:02}0200}}}}}}"));
    let replaced = |store: KvsStore| {
        let new = decide(&schedule, &backups, &[Arc::new(store)], now()).create.unwrap();
        new.spec.replaces
    };
    let [newer, oldest] = ["nightly-202611280200-00000028", "nightly-202611270200-00000027"];
    assert_eq!(replaced(begins_with(27)), [newer]);
    assert_eq!(replaced(begins_with(30)), [oldest], "two others are kept");
    let mut elsewhere = begins_with(27);
    elsewhere.metadata.namespace = Some("another".into());
    assert_eq!(replaced(elsewhere), [newer, oldest]);
    let mut restored = begins_with(27);
    restored.status = Some(KvsStoreStatus { restored: Some(Restored::default()), ..KvsStoreStatus::default() });
    assert_eq!(replaced(restored), [newer, oldest]);
}

#[test]
fn a_bootstrap_backup_still_supersedes_the_backups_that_it_replaced() {
    let schedule = nightly("keep: {last: 1}");
    let mut newest = of_day(30, "Complete");
    newest.spec.replaces = vec!["nightly-202611280200-00000028".into()];
    let store = support::store_with("{bootstrap: {backupRef: {name: nightly-202611300200}}}");
    let plan = decide(&schedule, &[of_day(28, "Complete"), newest], &[Arc::new(store)], at("2026-11-30T03:00:00Z"));
    let deleted: Vec<&str> = plan.delete.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(deleted, ["nightly-202611280200"], "its data was removed, so no store may be restored from it");
    assert!(plan.create.is_none(), "the backup for that time exists, although no status names it");
    assert_eq!(plan.status.last_successful_time.as_deref(), Some("2026-11-30T02:00:09Z"));
}

#[test]
fn a_suspended_or_invalid_schedule_creates_no_backup_and_reports_the_reason() {
    for (spec, reason) in [
        ("suspend: true", "Suspended"),
        ("timeZone: Europe/Atlantis", "ScheduleRefused"),
        ("timeZone: Asia/Kolkata", "Scheduled"),
    ] {
        let plan = decide(&nightly(spec), &[], &[], now());
        assert_eq!(plan.status.conditions[0].reason, reason);
        assert_eq!(plan.create.is_some(), reason == "Scheduled", "{spec}");
    }
    let mut never = nightly("");
    never.spec.schedule = "0 0 30 2 *".into();
    let plan = decide(&never, &[], &[], now());
    assert!(plan.status.conditions[0].message.contains("spec.schedule"), "{:?}", plan.status.conditions);
    assert_eq!(plan.next, None);
}

#[test]
fn a_schedule_that_makes_no_backups_is_not_healthy() {
    let healthy = |spec: &str, store: Option<&str>, backups: &[KvsBackup]| {
        let stores: Vec<_> = store.into_iter().map(|spec| Arc::new(serving(spec))).collect();
        let conditions = decide(&nightly(spec), backups, &stores, at("2026-11-30T03:00:00Z")).status.conditions;
        let healthy = conditions.into_iter().find(|condition| condition.type_ == "Healthy").unwrap();
        assert_eq!(healthy.status == "True", healthy.reason == "AsExpected");
        (healthy.reason, healthy.message)
    };
    let ended = |day, observed: Observed| {
        let backup = KvsBackup { status: None, ..of_day(day, "Complete") };
        KvsBackup { status: Some(status::report(&backup, &observed, &plan(&backup, &observed), now()).0), ..backup }
    };
    let waiting = ended(30, observed(prerequisites(serving("{desiredState: Hibernated}"))));
    let failed = ended(29, observed(prerequisites(serving("{engine: sled}"))));
    assert_eq!(healthy("", Some("{}"), &[]).0, "AsExpected");
    assert_eq!(healthy("", None, &[]).0, "StoreMissing");
    assert_eq!(healthy("", Some("{engine: sled}"), &[]).0, "EngineHasNoBackup");
    assert_eq!(healthy("suspend: true", Some("{}"), &[]).0, "Suspended");
    let (reason, message) = healthy("", Some("{}"), &[waiting]);
    assert!(reason == "BackupDelayed" && message.contains("StoreHibernated"), "{message}");
    assert_eq!(healthy("", Some("{}"), std::slice::from_ref(&failed)).0, "BackupFailed");
    assert_eq!(healthy("", Some("{}"), &[failed, of_day(30, "Complete")]).0, "AsExpected");
}

#[test]
fn a_schedule_replaces_only_backups_in_its_own_bucket_and_labels_its_backups() {
    let target =
        |storage: &str| serde_yaml::from_str(&format!("objectStorage: {{serviceAccountName: s3, {storage}}}")).unwrap();
    let mut schedule = nightly("keep: {last: 1}");
    schedule.spec.target = target("bucket: shop");
    let mut backups = [26, 27, 28, 29, 30].map(|day| of_day(day, "Complete"));
    let buckets = ["bucket: shop", "bucket: other", "bucket: shop, path: a", "bucket: shop, endpoint: 'http://a'"];
    for (backup, storage) in backups.iter_mut().zip(buckets) {
        backup.spec.target = target(storage);
    }
    let store = Arc::new(serving("{commonMetadata: {labels: {team: shop}}}"));
    let new = decide(&schedule, &backups, &[store], now()).create.unwrap();
    assert_eq!(new.spec.replaces, ["nightly-202611260200-00000026"]);
    assert_eq!(new.labels()["team"], "shop");
    assert_eq!(json!(new.spec.target), json!({"objectStorage": {"bucket": "shop", "serviceAccountName": "s3"}}));
}
