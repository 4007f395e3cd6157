//! Tests complete reconciles of backups and schedules, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::sync::Arc;

use kube::runtime::reflector;
use kube::runtime::watcher::Event;
use kvs_operator::backup::{BackupReconciler, job};
use kvs_operator::crd::{KvsBackup, KvsBackupSchedule};
use kvs_operator::runtime::reconciler::Reconcile as _;
use serde_json::{Value, json};

use crate::backup::{backup, monday, nightly, serving};
use crate::reconcile::{STORE, condition, reconciler};
use crate::support::api_server::ApiServer;
use crate::support::settings;

const BACKUP: &str = "/apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsbackups/monday";
const SCHEDULE: &str = "/apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsbackupschedules/nightly";
const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/backups";

/// A cluster with a store that serves requests.
struct Fixture {
    server: Arc<ApiServer>,
    reconciler: BackupReconciler,
}

impl Fixture {
    fn new(path: &str, object: Value) -> Self {
        let (server, client) = ApiServer::start();
        server.put(STORE, json!(serving("{}")));
        server.put(path, object);

        let (stores, mut cache) = reflector::store();
        cache.apply_watcher_event(&Event::Apply(serving("{}")));
        let cluster = reconciler(client).cluster;
        Self { server, reconciler: BackupReconciler { cluster, settings: settings(), stores } }
    }

    fn create_claim(&self) {
        self.server.put(CLAIM, json!({"metadata": {"name": "backups"}}));
    }

    /// Returns the condition Complete.
    async fn reconcile_backup(&self) -> Value {
        let backup: KvsBackup = serde_json::from_value(self.server.get(BACKUP).unwrap()).unwrap();
        self.reconciler.reconcile(&backup, 0).await.unwrap();
        condition(&self.server, BACKUP, "Complete")
    }

    /// Returns the condition Healthy.
    async fn reconcile_schedule(&self) -> Value {
        let schedule: KvsBackupSchedule = serde_json::from_value(self.server.get(SCHEDULE).unwrap()).unwrap();
        self.reconciler.reconcile(&schedule, 0).await.unwrap();
        condition(&self.server, SCHEDULE, "Healthy")
    }
}

#[tokio::test]
async fn a_backup_waits_for_its_pvc_and_warns_once() {
    let fixture = Fixture::new(BACKUP, json!(monday()));
    let complete = fixture.reconcile_backup().await;
    assert_eq!(complete["reason"], "ClaimMissing");
    assert!(complete["message"].as_str().unwrap().contains("PersistentVolumeClaim backups"), "{complete}");
    assert_eq!(fixture.server.calls().pop().unwrap().body["type"], "Warning");

    fixture.reconcile_backup().await;
    assert_eq!(fixture.server.writes(), [""; 0]);

    fixture.create_claim();
    assert_eq!(fixture.reconcile_backup().await["reason"], "Running");
    assert_eq!(fixture.server.writes()[0], format!("apply jobs/{}", job::name(&monday())));
}

#[tokio::test]
async fn a_backup_waits_for_the_secret_of_its_bucket() {
    let spec =
        "{storeRef: {name: orders}, target: {objectStorage: {bucket: shop, credentialsSecretRef: {name: keys}}}}";
    let fixture = Fixture::new(BACKUP, json!(backup(spec)));

    let complete = fixture.reconcile_backup().await;
    assert!(complete["message"].as_str().unwrap().contains("Secret keys"), "{complete}");
    assert_eq!(fixture.server.writes(), ["apply monday/status", "create shop/events"]);
}

#[tokio::test]
async fn a_schedule_is_healthy_only_with_its_pvc() {
    let fixture = Fixture::new(SCHEDULE, json!(nightly("")));
    assert_eq!(fixture.reconcile_schedule().await["reason"], "ClaimMissing");

    fixture.create_claim();
    assert_eq!(fixture.reconcile_schedule().await["reason"], "AsExpected");
}
