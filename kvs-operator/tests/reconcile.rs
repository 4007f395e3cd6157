//! Tests complete reconciles of a store, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::sync::{Arc, Mutex};

use kvs_operator::crd::KvsStore;
use kvs_operator::runtime::cluster::Cluster;
use kvs_operator::runtime::reconciler::Reconcile as _;
use kvs_operator::store::StoreReconciler;
use kvs_operator::store::member_poller::MemberPoller;
use kvs_operator::store::observe::Observer;
use kvs_operator::telemetry::metrics::Metrics;
use serde_json::json;
use support::api_server::ApiServer;
use support::store_with;
use tokio::sync::watch;

pub(crate) const STORE: &str = "/apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsstores/orders";
pub(crate) const SET: &str = "/apis/apps/v1/namespaces/shop/statefulsets/orders";
const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-0";
/// The maximum number of requests in a reconcile that changes nothing: four reads for the store's pods and data, and a
/// read and a dry run for each object.
const MAX_REQUESTS: usize = 16;

pub(crate) fn reconciler(client: kube::Client) -> StoreReconciler {
    let cluster = Cluster { client, metrics: Arc::new(Metrics::new().unwrap()), pod_name: None };
    let absent = || watch::channel(Some(false)).1;
    StoreReconciler {
        settings: support::settings(),
        observer: Observer {
            cluster: cluster.clone(),
            poller: Arc::new(MemberPoller::new().0),
            certificates: absent(),
            pod_monitors: absent(),
        },
        cluster: cluster.clone(),
        with_partial_status: Mutex::default(),
    }
}

#[tokio::test]
async fn reconciling_an_unchanged_store_writes_nothing() {
    let (server, client) = ApiServer::start();
    let reconciler = reconciler(client);
    server.put(STORE, json!(store_with("{storage: {size: 1Gi}}")));
    let reconcile = async || {
        let store: KvsStore = serde_json::from_value(server.get(STORE).unwrap()).unwrap();
        reconciler.reconcile(&store, 0).await.unwrap();
        server.writes()
    };
    let created = reconcile().await;
    assert_eq!(created.iter().filter(|write| write.starts_with("apply")).count(), 7, "six objects, one status");
    assert_eq!(reconcile().await, [""; 0]);

    let status = json!({"observedGeneration": 1, "replicas": 1, "readyReplicas": 1, "updatedReplicas": 1});
    server.edit(SET, |set| {
        set["metadata"]["generation"] = json!(1);
        set["status"] = status;
    });
    let claim = json!({
        "metadata": {"name": "data-orders-0", "labels": {"app.kubernetes.io/managed-by": "kvs-operator"}},
        "spec": {"volumeName": "v", "storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}},
        "status": {"capacity": {"storage": "1Gi"}},
    });
    server.put(CLAIM, claim);
    assert_eq!(reconcile().await, ["apply orders/status", "create shop/events"], "it is Ready");
    server.requests();
    assert_eq!(reconcile().await, [""; 0]);
    let requests = server.requests();
    assert!(requests <= MAX_REQUESTS, "{requests} requests");

    let restarted_at = |set: &mut serde_json::Value| {
        set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"].take()
    };
    server.edit(SET, |set| {
        set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = json!("noon");
    });
    assert_eq!(reconcile().await, ["apply statefulsets/orders", "create shop/events"], "the restart is recorded");
    assert_eq!(reconcile().await, [""; 0]);
    server.edit(STORE, |store| store["spec"]["threadPool"] = json!({"strategy": "rayon"}));
    assert!(reconcile().await.iter().any(|write| write.contains("statefulsets")));
    assert_eq!(restarted_at(&mut server.get(SET).unwrap()), "noon", "the pods do not restart a second time");
    reconcile().await;

    server.edit(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    let grown = reconcile().await;
    assert!(grown.contains(&"merge persistentvolumeclaims/data-orders-0".to_owned()), "{grown:?}");
    assert!(!grown.iter().any(|write| write.contains("statefulsets")), "{grown:?}");
    assert_eq!(reconcile().await, [""; 0], "the expansion waits for the CSI driver");
}
