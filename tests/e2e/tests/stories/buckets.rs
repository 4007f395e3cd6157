//! Tests backups in the bucket of a real S3 server, and stores that are restored from them.

use std::fs;
use std::rc::Rc;

use kube::ResourceExt as _;
use kvs_e2e::Failure;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use serde_json::{Value, json};

use crate::access::{self, wait_for_reason};
use crate::backup::{BACKUP_LIMIT, wait_for_backup_reason};
use crate::doctor::{json_of, plugin};
use crate::group::{wait_for_voters, with_three_members};
use crate::incidents::{store_with_one_key, wait_until_degraded};
use crate::s3_server::{KEY_ID, S3Server};

/// The namespace of a store with three members is deleted. The store returns from its manifests and the bucket alone,
/// with its data on every member. Afterwards no pod refers to the bucket's Secret.
pub(super) async fn namespace_is_rebuilt(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "https").await?;
    server.create_secret(&namespace).await?;
    let orders = with_three_members(&namespace).await?;
    back_up(&namespace, "monday", &server.object_storage(), &[]).await?;
    wait_for_backup_reason(&namespace, "monday", "Complete").await?;

    namespace.kubectl(["delete", "namespace", &namespace.name]).limit(BACKUP_LIMIT).succeed().await?;
    Namespace::create(Rc::clone(&namespace.cluster), namespace.name.clone()).await?;
    server.create_secret(&namespace).await?;
    let bootstrap = json!({"objectStorage": server.object_storage(), "newest": true});
    orders.apply(&json!({"replicas": 3, "bootstrap": bootstrap}).to_string()).await?;
    let listed = plugin(&orders, "backups", &server.flags()).args(["--output=json"]).succeed().await?;
    assert!(json_of(&listed)?["path"].as_str().is_some_and(|path| path.starts_with("orders/monday-")), "{listed}");
    wait_for_voters(&orders, 3).await?;
    assert_eq!(orders.get("order").await?, "kept");
    let pods =
        namespace.kubectl(["get", "pods", "orders-0", "orders-1", "orders-2", "--output=json"]).succeed().await?;
    assert!(!pods.contains("s3-keys") && !pods.contains("kvs-restore"), "{pods}");
    for member in 0..3 {
        let status = format!("/api/v1/namespaces/{}/pods/orders-{member}:9090/proxy/status", namespace.name);
        let status = json_of(&namespace.kubectl(["get", "--raw", &status]).succeed().await?)?;
        assert_eq!(status["keys"], 1, "{status}");
    }
    Ok(())
}

/// Each failure of a bucket is the reason of a condition, and costs no older backup. A restored store needs neither the
/// bucket nor its Secret.
pub(super) async fn failures_are_named(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "https").await?;
    let orders = store_with_one_key(&namespace).await?;
    back_up(&namespace, "first", &server.object_storage(), &[]).await?;
    wait_for_backup_reason(&namespace, "first", "SecretMissing").await?;
    server.create_secret(&namespace).await?;
    let first = wait_for_backup_reason(&namespace, "first", "Complete").await?;
    let path = first.data["status"]["path"].as_str().unwrap_or_default();
    let (older, checksums) = ([path.trim_start_matches("orders/")], server.file(&format!("{path}.sha256")));

    let wrong_keys = [("AWS_ACCESS_KEY_ID", KEY_ID), ("AWS_SECRET_ACCESS_KEY", "wrong")];
    access::secret(&namespace, "wrong-keys", &wrong_keys).await?;
    let with = |field: &str, value: Value| {
        let mut storage = server.object_storage();
        storage[field] = value;
        storage
    };
    let faults = [
        ("AccessDenied", with("credentialsSecretRef", json!({"name": "wrong-keys"}))),
        ("BucketNotFound", with("bucket", json!("another"))),
        ("CertificateUntrusted", with("caSecretRef", Value::Null)),
        ("Unreachable", with("endpoint", json!("http://127.0.0.1:9"))),
    ];
    for (reason, storage) in &faults {
        back_up(&namespace, &reason.to_lowercase(), storage, &older).await?;
    }
    let copy = namespace.store("copy");
    copy.apply(&json!({"bootstrap": {"objectStorage": faults[0].1, "newest": true}}).to_string()).await?;
    for (reason, _) in &faults {
        wait_for_backup_reason(&namespace, &reason.to_lowercase(), reason).await?;
        namespace.kubectl(["delete", "kvsbackup", &reason.to_lowercase()]).succeed().await?;
    }
    wait_until_degraded(&copy, "AccessDenied").await?;
    assert!(checksums.exists(), "a failed backup must not delete an older one");

    orders.set("order/1", "newer").await?;
    back_up(&namespace, "second", &server.object_storage(), &older).await?;
    wait_for_backup_reason(&namespace, "second", "Complete").await?;
    assert!(!checksums.exists(), "a complete backup must delete the one that it replaces");

    namespace.kubectl(["delete", "secret", "s3-keys"]).succeed().await?;
    let restored = namespace.store("restored");
    restored.apply("{bootstrap: {backupRef: {name: second}}}").await?;
    wait_for_reason(&restored, "Degraded", "SecretMissing").await?;
    server.create_secret(&namespace).await?;
    restored.ready().await?;
    drop(server);
    let pod = restored.pod().await?.uid().unwrap_or_default();
    namespace.kubectl(["delete", "secret/s3-keys", "kvsbackup/second", "pod/restored-0"]).succeed().await?;
    restored.replacement_pod(&pod).await?;
    restored.ready().await?;
    assert_eq!(restored.get("order/1").await?, "newer");
    Ok(())
}

/// A drill passes for an intact backup and fails for a damaged one. It leaves nothing behind in both cases.
pub(super) async fn drill_verifies_and_cleans_up(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "https").await?;
    server.create_secret(&namespace).await?;
    let orders = store_with_one_key(&namespace).await?;
    plugin(&orders, "backup", &["orders", "--name", "monday"])
        .args(server.flags())
        .limit(BACKUP_LIMIT)
        .succeed()
        .await?;
    let drill = || plugin(&orders, "drill", &["orders", "--output=json"]).limit(2 * BACKUP_LIMIT);
    let report = json_of(&drill().succeed().await?)?;
    assert_eq!((&report["ok"], &report["keys"]), (&json!(true), &json!(1)), "{report}");

    let list = server.file(&format!("{}/BACKUP", report["backup"]["path"].as_str().unwrap_or_default()));
    let mut bytes = fs::read(&list).map_err(Failure::io("reading an object of the backup"))?;
    bytes[40] ^= 1;
    fs::write(&list, bytes).map_err(Failure::io("damaging an object of the backup"))?;
    let failed = drill().fail().await?;
    assert!(failed.stderr.contains("BackupDamaged"), "{}", failed.stderr);
    let left = namespace.kubectl(["get", "kvsstores,persistentvolumeclaims,jobs", "--output=name"]).succeed().await?;
    assert!(!left.contains("drill-") && !left.contains("kvs-backups-"), "{left}");
    Ok(())
}

/// Two namespaces have a store of one name and one bucket. Each store gets only its own data, unless the user names
/// the other one.
pub(super) async fn stores_of_one_name_share_a_bucket(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "https").await?;
    let staging = Namespace::unique(Rc::clone(&namespace.cluster), "staging").await?;
    let result = check_shared_bucket(&server, &namespace, &staging).await;
    staging.kubectl(["delete", "namespace", &staging.name]).limit(BACKUP_LIMIT).succeed().await?;
    result
}

async fn check_shared_bucket(server: &S3Server, production: &Namespace, staging: &Namespace) -> TestResult {
    for namespace in [production, staging] {
        server.create_secret(namespace).await?;
        store_with_one_key(namespace).await?.set("owner", &namespace.name).await?;
        back_up(namespace, "monday", &server.object_storage(), &[]).await?;
        wait_for_backup_reason(namespace, "monday", "Complete").await?;
    }
    let drill = plugin(&production.store("orders"), "drill", &["orders", "--output=json"]).limit(2 * BACKUP_LIMIT);
    let backup = json_of(&drill.succeed().await?)?["backup"].clone();
    assert_eq!(backup["store"], format!("{}/orders", production.name));

    let mut bootstrap = json!({"objectStorage": server.object_storage(), "newest": true});
    bootstrap["objectStorage"]["path"] = "orders".into();
    let undecided = staging.store("undecided");
    undecided.apply(&json!({"bootstrap": bootstrap}).to_string()).await?;
    wait_for_reason(&undecided, "Degraded", "BackupAmbiguous").await?;

    bootstrap["fromStore"] = backup["store"].clone();
    let copy = staging.store("copy");
    copy.apply(&json!({"bootstrap": bootstrap}).to_string()).await?;
    assert_eq!(copy.ready().await?.data["status"]["restored"]["newestPath"], backup["path"]);
    assert_eq!(copy.get("owner").await?, production.name);
    Ok(())
}

/// Creates a KvsBackup of the store `orders`.
async fn back_up(namespace: &Namespace, name: &str, storage: &Value, replaces: &[&str]) -> TestResult {
    let backup = json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": name},
        "spec": {"storeRef": {"name": "orders"}, "target": {"objectStorage": storage}, "replaces": replaces},
    });
    namespace.apply(backup.to_string()).await
}
