//! Tests the restore of a new store from a backup: no pod starts without the backup, one pod restores it, and later
//! pods don't need the backup.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kvs_operator::crd::{KvsBackup, Restored};
use kvs_operator::problem::Effect;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::restore::BootstrapSource;
use serde_json::json;
use support::{stateful_set, store_with, valid};

const SPEC: &str = "{bootstrap: {backupRef: {name: monday}}}";
const SET_UID: &str = "99999999-0000-0000-0000-000000000001";

fn source() -> Restored {
    Restored {
        backup: "monday".into(),
        sha256: "ab".repeat(32),
        claim_name: "backups".into(),
        path: "orders/monday-99999999".into(),
        ..Restored::default()
    }
}

fn backup(condition: &str) -> KvsBackup {
    let status = if condition.is_empty() {
        json!({})
    } else {
        json!({
            "conditions": [{"type": condition, "status": "True", "reason": "x", "message": "", "lastTransitionTime": "2026-12-01T00:00:00Z"}],
            "path": "orders/monday-99999999", "sha256": "ab".repeat(32),
        })
    };
    serde_json::from_value(json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": "monday"},
        "spec": {"storeRef": {"name": "orders"}, "target": {"persistentVolumeClaim": {"claimName": "backups"}}},
        "status": status,
    }))
    .unwrap()
}

/// The pod spec that the operator builds for the store spec `spec`.
fn pod_spec(observed: &Observed, spec: &str) -> PodSpec {
    stateful_set(&valid(&store_with(spec)), observed).spec.unwrap().template.spec.unwrap()
}

fn restores(spec: &PodSpec) -> bool {
    let named = |name: &str| spec.volumes.iter().flatten().any(|volume| volume.name == name);
    let container = spec.init_containers.iter().flatten().any(|container| container.name == "kvs-restore");
    assert_eq!(container, named("kvs-backups"), "the init container and its volume are added together");
    container
}

/// A pod in `phase` that has the applied template. Its first init container exited with `code`, or is still running if
/// `code` is `None`.
fn pod(observed: &Observed, phase: &str, code: Option<i32>) -> Pod {
    let template = observed.stateful_set.as_ref().unwrap().spec.clone().unwrap().template;
    let state = code.map_or(json!({"running": {}}), |code| json!({"terminated": {"exitCode": code}}));
    let status = json!({"phase": phase, "initContainerStatuses": [
        {"name": "kvs-restore", "image": "i", "imageID": "", "ready": code == Some(0), "restartCount": 0, "state": state},
    ]});
    let mut metadata = template.metadata.unwrap();
    let owner =
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "orders", "uid": SET_UID, "controller": true});
    metadata.owner_references = Some(vec![serde_json::from_value(owner).unwrap()]);
    Pod { metadata, spec: template.spec, status: serde_json::from_value(status).unwrap() }
}

/// A cluster in which the restore has begun: the StatefulSet was applied while the backup existed.
fn begun() -> Observed {
    let new = Observed { source: BootstrapSource::Backup(source()), ..Observed::default() };
    let mut set = stateful_set(&valid(&store_with(SPEC)), &new);
    set.metadata.uid = Some(SET_UID.into());
    Observed { stateful_set: Some(set), ..new }
}

#[test]
fn the_backups_status_matters_only_before_the_restore() {
    let judge = |backup: Option<&KvsBackup>| BootstrapSource::of_backup("monday", None, backup);
    let reason =
        |source: BootstrapSource| source.problem().map(|problem| (problem.reason, problem.effect == Effect::Blocks));
    assert_eq!(judge(Some(&backup("Complete"))), BootstrapSource::Backup(source()));
    assert_eq!(reason(judge(None)), Some(("BackupMissing", true)));
    assert_eq!(reason(judge(Some(&backup("Failed")))), Some(("BackupFailed", true)));
    assert_eq!(reason(judge(Some(&backup("")))), Some(("WaitingForBackup", false)));
    assert_eq!(
        BootstrapSource::of_backup("monday", Some(&source()), None),
        BootstrapSource::Restored(source()),
        "the KvsBackup is not needed after the restore"
    );
    assert!(
        BootstrapSource::of_backup("tuesday", Some(&source()), None).problem().is_some(),
        "the status names another backup"
    );
}

#[test]
fn the_init_container_restores_the_backup_with_its_checksum() {
    let fresh = Observed { source: BootstrapSource::Backup(source()), ..Observed::default() };
    let spec = pod_spec(&fresh, SPEC);
    assert!(restores(&spec));
    let container = &spec.init_containers.as_ref().unwrap()[0];
    let command = container.command.as_ref().unwrap().join(" ");
    assert_eq!(
        command,
        format!(
            "/kvs-server restore --from /backups/orders/monday-99999999 --sha256 {} --data-dir /var/lib/kvs/data --engine kvs --store shop/orders --termination-log /dev/termination-log",
            "ab".repeat(32)
        )
    );
    let mounts = container.volume_mounts.as_ref().unwrap();
    assert!(mounts.iter().any(|mount| mount.name == "kvs-backups" && mount.read_only == Some(true)));
    let security = container.security_context.as_ref().unwrap();
    assert_eq!((security.read_only_root_filesystem, security.allow_privilege_escalation), (Some(true), Some(false)));
}

#[test]
fn the_restore_is_recorded_when_the_init_container_succeeds() {
    let observed = begun();
    let set = observed.stateful_set.as_ref();
    for (code, expected) in [(None, None), (Some(65), None), (Some(0), Some(source()))] {
        assert_eq!(observed.source.restored(set, &[pod(&observed, "Pending", code)]), expected, "{code:?}");
    }
    let done = [pod(&observed, "Running", Some(0))];
    let other = BootstrapSource::Backup(Restored { sha256: "cd".repeat(32), ..source() });
    assert_eq!(other.restored(set, &done), None, "the pod restored another backup");
    let mut successor = set.unwrap().clone();
    successor.metadata.uid = Some("another".into());
    for set in [Some(&successor), None] {
        assert_eq!(observed.source.restored(set, &done), None, "the pod belongs to a deleted store");
    }
}

#[test]
fn a_started_restore_continues_if_the_kvs_backup_is_deleted_or_recreated() {
    let store = store_with(SPEC);
    let uid = store.metadata.uid.as_deref().unwrap();
    let live = begun();
    let set = live.stateful_set.as_ref();
    for backup in [None, Some(backup("")), Some(backup("Failed"))] {
        let checked = || BootstrapSource::of_backup("monday", None, backup.as_ref());
        let found = checked().or_in_progress("monday", uid, set);
        assert_eq!(found, BootstrapSource::Backup(source()));
        let restoring = Observed { source: found, pods: vec![pod(&live, "Pending", None)], ..begun() };
        assert!(restores(&pod_spec(&restoring, SPEC)), "the pod continues");
        let done = [pod(&live, "Pending", Some(0))];
        assert_eq!(restoring.source.restored(set, &done), Some(source()), "the restore completes later");
        // The backup's problem is still reported if the StatefulSet is missing, belongs to another store, or does not
        // restore a backup.
        assert!(checked().or_in_progress("monday", uid, None).problem().is_some());
        assert!(checked().or_in_progress("monday", "another store", set).problem().is_some());
        let empty = stateful_set(&valid(&store_with("{}")), &Observed::default());
        assert!(checked().or_in_progress("monday", uid, Some(&empty)).problem().is_some());
    }
}

#[test]
fn removing_the_init_container_restarts_no_pod() {
    let done = |pods: Vec<Pod>| Observed { source: BootstrapSource::Restored(source()), pods, ..begun() };
    let running = || vec![pod(&begun(), "Running", Some(0))];
    assert!(restores(&pod_spec(&done(running()), SPEC)), "a pod runs on this template");
    let starting = vec![pod(&begun(), "Pending", Some(0))];
    assert!(restores(&pod_spec(&done(starting), SPEC)), "the restore is done and the server is about to start");
    // If no pod has finished the init container, the operator removes the container from the template. A new pod must
    // not depend on the backup's volume.
    for pods in [vec![], vec![pod(&begun(), "Pending", None)], vec![pod(&begun(), "Running", Some(78))]] {
        assert!(!restores(&pod_spec(&done(pods), SPEC)));
    }
    // The init container is removed together with a change that restarts the pod anyway.
    let changed = "{bootstrap: {backupRef: {name: monday}}, resources: {limits: {memory: 1Gi}}}";
    assert!(!restores(&pod_spec(&done(running()), changed)));
}

#[test]
fn a_store_is_restored_from_a_directory_without_a_kvs_backup() {
    let spec = "{bootstrap: {persistentVolumeClaim: {claimName: backups, path: orders/monday-11111111}}}";
    let bootstrap = store_with(spec).spec.bootstrap.unwrap();
    let found = BootstrapSource::of_location("orders", &bootstrap, None);
    let mut live = Observed { source: found.clone(), ..Observed::default() };
    let mut set = stateful_set(&valid(&store_with(spec)), &live);
    set.metadata.uid = Some(SET_UID.into());
    let pod_spec = set.spec.as_ref().unwrap().template.spec.as_ref().unwrap();
    assert!(restores(pod_spec));
    let command = pod_spec.init_containers.as_ref().unwrap()[0].command.as_ref().unwrap().join(" ");
    assert!(command.starts_with("/kvs-server restore --from /backups/orders/monday-11111111 --data-dir "), "{command}");

    live.stateful_set = Some(set);
    let set = live.stateful_set.as_ref();
    assert_eq!(found.restored(set, &[pod(&live, "Pending", None)]), None);
    let restored = found.restored(set, &[pod(&live, "Running", Some(0))]).unwrap();
    let expected = json!({"claimName": "backups", "path": "orders/monday-11111111"});
    assert_eq!(serde_json::to_value(&restored).unwrap(), expected);
    assert_eq!(
        BootstrapSource::of_location("orders", &bootstrap, Some(&restored)),
        BootstrapSource::Restored(restored)
    );
}

/// A cluster in which the restore of a backup in this bucket has begun.
fn begun_from_bucket(storage: serde_json::Value) -> (Restored, Observed) {
    let source =
        Restored { claim_name: String::new(), object_storage: serde_json::from_value(storage).unwrap(), ..source() };
    let new = Observed { source: BootstrapSource::Backup(source.clone()), ..Observed::default() };
    let mut set = stateful_set(&valid(&store_with(SPEC)), &new);
    set.metadata.uid = Some(SET_UID.into());
    (source, Observed { stateful_set: Some(set), ..new })
}

#[test]
fn only_the_init_container_gets_the_secrets_of_a_bucket_and_it_starts_without_them() {
    let (source, live) = begun_from_bucket(
        json!({"bucket": "shop", "credentialsSecretRef": {"name": "keys"}, "caSecretRef": {"name": "ca", "key": "pem"}}),
    );
    let spec = json!(pod_spec(&live, SPEC));
    let restore = &spec["initContainers"][0];
    assert_eq!(restore["command"][3], "s3://shop/orders/monday-99999999");
    let key = json!({"secretKeyRef": {"name": "keys", "key": "AWS_SECRET_ACCESS_KEY", "optional": true}});
    assert!(restore["env"].as_array().unwrap().iter().any(|variable| variable["valueFrom"] == key), "{restore}");
    assert_eq!(spec["volumes"].as_array().unwrap().last().unwrap()["secret"]["optional"], true);
    assert_eq!(spec["containers"], json!(pod_spec(&Observed::default(), "{}").containers));

    let uid = store_with(SPEC).metadata.uid.unwrap();
    let deleted = BootstrapSource::of_backup("monday", None, None);
    assert_eq!(deleted.or_in_progress("monday", &uid, live.stateful_set.as_ref()), BootstrapSource::Backup(source));
}

#[test]
fn each_provider_gets_its_url_and_its_keys_or_identity() {
    let azure = json!({"provider": "Azure", "storageAccount": "firm", "bucket": "shop", "serviceAccountName": "a"});
    let google = json!({"provider": "Google", "bucket": "shop", "credentialsSecretRef": {"name": "keys"}});
    let of_azure = ["az://shop/", r#"identity/use":"true""#, r#"identity/skip-containers":"kvs-server""#];
    for (storage, parts) in [(azure, &of_azure[..]), (google, &["gs://shop/", r#""key":"GOOGLE_SERVICE_ACCOUNT_KEY""#])]
    {
        let set = json!(begun_from_bucket(storage).1.stateful_set).to_string();
        assert!(parts.iter().all(|part| set.contains(part)) && !set.contains("AWS_"), "{set}");
    }
}

#[test]
fn the_server_does_not_keep_the_identity_of_a_bucket() {
    let (source, live) = begun_from_bucket(json!({"bucket": "shop", "serviceAccountName": "s3"}));
    let restoring = pod(&live, "Running", Some(0));
    assert_eq!(restoring.spec.as_ref().unwrap().service_account_name.as_deref(), Some("s3"));
    assert_eq!(restoring.metadata.annotations.as_ref().unwrap()["eks.amazonaws.com/skip-containers"], "kvs-server");
    let done = Observed { source: BootstrapSource::Restored(source), pods: vec![restoring], ..live };
    let spec = pod_spec(&done, SPEC);
    assert_eq!((spec.service_account_name.as_deref(), spec.init_containers), (Some("orders-server"), None));
}

#[test]
fn the_status_names_the_backup_that_was_chosen_as_the_newest() {
    let spec = "{bootstrap: {newest: true, fromStore: prod/orders, persistentVolumeClaim: {claimName: backups, path: orders}}}";
    let source =
        Restored { claim_name: "backups".into(), path: "orders".into(), newest: Some(true), ..Restored::default() };
    let mut observed = Observed { source: BootstrapSource::Backup(source), ..Observed::default() };
    let mut set = stateful_set(&valid(&store_with(spec)), &observed);
    set.metadata.uid = Some(SET_UID.into());
    observed.stateful_set = Some(set);
    let mut done = json!(pod(&observed, "Running", Some(0)));
    let command = done["spec"]["initContainers"][0]["command"].to_string();
    assert!(command.contains(r#""--newest","--from-store","prod/orders""#), "{command}");
    done["status"]["initContainerStatuses"][0]["state"]["terminated"]["message"] = r#"{"backup":"monday"}"#.into();
    let restored = observed.source.restored(observed.stateful_set.as_ref(), &[serde_json::from_value(done).unwrap()]);
    assert_eq!(restored.unwrap().newest_path.as_deref(), Some("orders/monday"));
}
