//! Tests backups on a real volume, and stores that are restored from them. The tests list and damage backup files from
//! the host, through `/proc`.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use kube::api::{DynamicObject, ListParams};
use kube::{Api, ResourceExt as _};
use kvs_e2e::cluster::{kvs_backup_schedules, kvs_backups};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};
use serde_json::json;

use super::access;
use super::doctor::{json_of, plugin};

/// The time limit for a backup, including the creation of a volume and the start of a pod from an existing image.
pub(super) const BACKUP_LIMIT: Duration = Duration::from_secs(120);
/// How long to wait for a schedule's second backup. The backup may start up to two minutes later, and must then finish.
const SCHEDULE_LIMIT: Duration = Duration::from_secs(300);
/// How long a test checks, at its end, that the operator writes nothing.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(3);
/// Mounts the backups' volume in the store's pod as well, so that a test can damage a backup.
const BACKUP_VOLUME_MOUNT: &str = "podTemplate: {spec: {volumes: [{name: look, persistentVolumeClaim: {claimName: backups}}], \
    containers: [{name: kvs-server, volumeMounts: [{name: look, mountPath: /look}]}]}}";
/// The number of keys in the store.
const KEYS: u32 = 20;

/// A backup reports any missing prerequisite, and starts as soon as all prerequisites exist. A new store can be
/// restored from the backup, and does not depend on the backup afterwards. A recreated KvsBackup makes a new backup,
/// and a store can also be restored from the directory alone. A damaged backup is refused, and the error names the
/// backup. The test creates backups and restores both with kubectl-kvs and with manifests.
pub(super) async fn backup_is_restored(namespace: Namespace) -> TestResult {
    let orders = namespace.store("orders");
    back_up_orders(&namespace, "early", "").await?;
    wait_for_backup_reason(&namespace, "early", "StoreMissing").await?;
    create_backup_pvc(&namespace).await?;
    orders.apply(&format!("{{{BACKUP_VOLUME_MOUNT}}}")).await?;
    orders.ready().await?;
    wait_for_backup_reason(&namespace, "early", "Complete").await?;
    corrupt_backup(&orders, "early").await?;
    // A restore copies the pod template, and the kubelet of 1.34 can't mount one claim twice in a pod.
    let pod = orders.pod().await?.uid().unwrap_or_default();
    orders.apply("{}").await?;
    orders.replacement_pod(&pod).await?;
    orders.ready().await?;
    for number in 1..=KEYS {
        orders.set(&format!("order/{number}"), &format!("value <{number}>")).await?;
    }
    let backup = plugin(&orders, "backup", &["orders", "--claim", "backups", "--name", "full"]);
    let result = json_of(&backup.args(["--output=json"]).limit(BACKUP_LIMIT).succeed().await?)?;
    assert_eq!(result["done"], true, "{result}");
    let full = wait_for_backup_reason(&namespace, "full", "Complete").await?;
    let status = &full.data["status"];
    assert!(status["sizeBytes"].as_i64().is_some_and(|bytes| bytes > 0), "{status}");
    assert!(status["sequence"].as_i64().is_some_and(|sequence| sequence >= i64::from(KEYS)), "{status}");
    assert!(status["sha256"].as_str().is_some_and(|checksum| checksum.len() == 64), "{status}");
    assert_eq!(status["keys"], KEYS, "{status}");
    orders.set("order/1", "changed since").await?;

    let copy = namespace.store("copy");
    plugin(&copy, "restore", &["copy", "--from", "full"]).limit(BACKUP_LIMIT).succeed().await?;
    let ready = copy.ready().await?;
    assert_eq!(ready.data["status"]["restored"]["sha256"], status["sha256"]);
    for number in 1..=KEYS {
        assert_eq!(copy.get(&format!("order/{number}")).await?, format!("value <{number}>"));
    }
    assert_ne!(
        copy.server_status().await?["storeId"],
        orders.server_status().await?["storeId"],
        "the restored store must have its own id"
    );
    // The restored store no longer needs the backup, even if its pod is recreated.
    copy.set("order/1", "kept").await?;
    let pod = copy.pod().await?.uid().unwrap_or_default();
    namespace.kubectl(["delete", "kvsbackup", "full"]).succeed().await?;
    namespace.kubectl(["delete", "pod", &copy.pod_name()]).succeed().await?;
    copy.replacement_pod(&pod).await?;
    copy.ready().await?;
    assert_eq!(copy.get("order/1").await?, "kept", "writes after the restore must be kept");

    // A reused name gets a new backup, and leaves the earlier one as it is.
    back_up_orders(&namespace, "full", "").await?;
    let again = wait_for_backup_reason(&namespace, "full", "Complete").await?;
    assert_ne!(again.data["status"]["sha256"], status["sha256"]);
    let direct = namespace.store("direct");
    let directory = json!({"persistentVolumeClaim": {"claimName": "backups", "path": status["path"]}});
    direct.apply(&format!("{{bootstrap: {directory}}}")).await?;
    direct.ready().await?;
    // A manifest in Git has no bootstrap.
    let pod = direct.pod().await?.uid();
    direct.apply("{}").await?;
    assert!(direct.ready().await?.data["spec"]["bootstrap"].is_null());
    assert_eq!(direct.pod().await?.uid(), pod, "removing bootstrap must restart no pod");
    assert_eq!(direct.get("order/1").await?, "value <1>");

    let broken = namespace.store("broken");
    broken.apply("{bootstrap: {backupRef: {name: early}}}").await?;
    until("the condition reports the damaged backup", READY_LIMIT, async || {
        let degraded = condition(&broken.read().await?, "Degraded");
        let names_file = degraded["message"].as_str().is_some_and(|message| message.contains("early"));
        if degraded["reason"] == "BackupDamaged" && names_file { Ok(()) } else { Err(NotYet(degraded.to_string())) }
    })
    .await?;
    let events = namespace.kubectl(["get", "events", "--output", "jsonpath={.items[*].reason}"]).succeed().await?;
    assert!(events.contains("BackupDamaged"), "{events}");
    broken.client(["--timeout", "5", "get", "order/1"]).fail().await?;

    let tree = namespace.store("tree");
    tree.apply("{engine: sled}").await?;
    tree.ready().await?;
    create_backup(&namespace, "tree", "of-sled", "").await?;
    let refused = wait_for_backup_reason(&namespace, "of-sled", "EngineHasNoBackup").await?;
    assert_eq!(condition(&refused, "Failed")["status"], "True");
    Ok(())
}

/// A store with a token and TLS is backed up and restored with its own Secrets.
pub(super) async fn secured_store_is_backed_up(namespace: Namespace) -> TestResult {
    create_backup_pvc(&namespace).await?;
    let orders = namespace.store("orders");
    let secured = "auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}, tls: {mode: Mutual, secretName: orders-tls}";
    access::secret(&namespace, "orders-token", &[("token", "token-of-this-test")]).await?;
    access::certificate(&namespace, "orders").await?;
    let clients = "networkPolicy: {clients: [{podSelector: {matchLabels: {app: shop}}}]}";
    orders.apply(&format!("{{{secured}, {clients}}}")).await?;
    orders.ready().await?;
    orders.set("order/1", "kept").await?;
    back_up_orders(&namespace, "monday", "").await?;
    wait_for_backup_reason(&namespace, "monday", "Complete").await?;

    let copy = namespace.store("copy");
    copy.apply("{bootstrap: {backupRef: {name: monday}}}").await?;
    copy.ready().await?;
    assert_eq!(copy.get("order/1").await?, "kept");
    let since = namespace.cluster.audit.wait_until_quiet(&namespace.name).await?;
    tokio::time::sleep(OBSERVATION_PERIOD).await;
    let writes = namespace.cluster.audit.operator_writes(&namespace.name, since)?;
    assert!(writes.is_empty(), "a complete backup must cause no writes: {writes:?}");
    Ok(())
}

/// A schedule creates a backup. The next backup replaces the first one, and the first backup's data is deleted.
pub(super) async fn schedule_creates_and_replaces(namespace: Namespace) -> TestResult {
    create_backup_pvc(&namespace).await?;
    let orders = namespace.store("orders");
    orders.apply(&format!("{{{BACKUP_VOLUME_MOUNT}}}")).await?;
    orders.ready().await?;
    orders.set("order/1", "kept").await?;
    let schedule = json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackupSchedule", "metadata": {"name": "often"},
        "spec": {
            "storeRef": {"name": "orders"}, "target": {"persistentVolumeClaim": {"claimName": "backups"}},
            "schedule": "* * * * *", "timeZone": "Asia/Kolkata", "keep": {"last": 1},
        },
    });
    namespace.apply(schedule.to_string()).await?;
    let backups = objects(&namespace, &kvs_backups());
    let mut first = None;
    until("the second backup has replaced the first", SCHEDULE_LIMIT, async || {
        let list = backups.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing backups"))?;
        let complete = list.iter().filter(|backup| condition(backup, "Complete")["status"] == "True");
        let names: Vec<String> = complete.map(|backup| backup.name_any()).collect();
        if first.is_none() {
            first = names.first().cloned();
        }
        match &first {
            Some(first) if !names.is_empty() && !list.iter().any(|backup| backup.name_any() == *first) => Ok(()),
            _ => Err(NotYet(format!("complete: {names:?}"))),
        }
    })
    .await?;
    let suspend = ["patch", "kvsbackupschedule", "often", "--type=merge", "--patch", "{\"spec\": {\"suspend\": true}}"];
    namespace.kubectl(suspend).succeed().await?;
    let schedules = objects(&namespace, &kvs_backup_schedules());
    until("the schedule is suspended and has no active backup", READY_LIMIT, async || {
        let schedule = schedules.get("often").await.map_err(Failure::kubernetes("reading the schedule"))?;
        let status = &schedule.data["status"];
        let is_idle = condition(&schedule, "Scheduled")["reason"] == "Suspended" && status["active"].is_null();
        if is_idle && status["lastSuccessfulTime"].is_string() { Ok(()) } else { Err(NotYet(status.to_string())) }
    })
    .await?;
    let backup_names = backup_names(&orders).await?;
    let first = first.unwrap_or_default();
    assert!(
        !backup_names.is_empty() && !backup_names.iter().any(|name| name.starts_with(&first)),
        "{first}: {backup_names:?}"
    );
    Ok(())
}

/// Creates a PVC for backups.
pub(super) async fn create_backup_pvc(namespace: &Namespace) -> TestResult {
    let pvc = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}},
    });
    namespace.apply(pvc.to_string()).await
}

/// Creates a KvsBackup of the store `orders`.
pub(super) async fn back_up_orders(namespace: &Namespace, name: &str, more: &str) -> TestResult {
    create_backup(namespace, "orders", name, more).await
}

async fn create_backup(namespace: &Namespace, store: &str, name: &str, more: &str) -> TestResult {
    let backup = format!(
        "{{apiVersion: kvs.aryavarth.io/v1alpha1, kind: KvsBackup, metadata: {{name: {name}}}, \
         spec: {{storeRef: {{name: {store}}}, target: {{persistentVolumeClaim: {{claimName: backups}}}}{more}}}}}"
    );
    namespace.apply(backup).await
}

/// Waits until a backup's condition has this reason.
pub(super) async fn wait_for_backup_reason(
    namespace: &Namespace,
    name: &str,
    reason: &str,
) -> Result<DynamicObject, Failure> {
    let backups = objects(namespace, &kvs_backups());
    until(format!("KvsBackup {name} has the reason {reason}"), BACKUP_LIMIT, async || {
        let backup = backups.get(name).await.map_err(Failure::kubernetes(format!("reading KvsBackup {name}")))?;
        let complete = condition(&backup, "Complete");
        if complete["reason"] == reason { Ok(backup) } else { Err(NotYet(complete.to_string())) }
    })
    .await
}

fn objects(namespace: &Namespace, kind: &kube::api::ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(namespace.cluster.client.clone(), &namespace.name, kind)
}

/// The directory that holds the store's backups. The path reaches into the pod's file system through `/proc`.
async fn backups_directory(store: &Store) -> Result<PathBuf, Failure> {
    Ok(ServerProcess::of(&store.pod().await?)?.root().join("look/orders"))
}

async fn backup_names(store: &Store) -> Result<Vec<String>, Failure> {
    let entries = fs::read_dir(backups_directory(store).await?).map_err(Failure::io("listing the backups"))?;
    let names = entries.filter_map(|entry| Some(entry.ok()?.file_name().to_string_lossy().into_owned()));
    Ok(names.collect())
}

/// Flips a bit in the largest file of a backup.
async fn corrupt_backup(store: &Store, backup: &str) -> TestResult {
    let directory = backups_directory(store).await?;
    let name =
        backup_names(store).await?.into_iter().find(|name| name.starts_with(backup) && !name.ends_with(".sha256"));
    let name = name.ok_or_else(|| Failure::Unexpected(format!("found no directory of the backup {backup}")))?;
    let files = fs::read_dir(directory.join(name)).map_err(Failure::io("listing a backup"))?;
    let files = files.filter_map(|file| Some((file.as_ref().ok()?.metadata().ok()?.len(), file.ok()?.path())));
    let (_, file) = files.max().ok_or_else(|| Failure::Unexpected("the backup is empty".into()))?;
    let mut bytes = fs::read(&file).map_err(Failure::io("reading a file of the backup"))?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).map_err(Failure::io("damaging a file of the backup"))
}
