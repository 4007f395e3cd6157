//! Tests complete reconciles of a store, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::sync::{Arc, Mutex};

use kvs_operator::crd::KvsStore;
use kvs_operator::error::Error;
use kvs_operator::runtime::cluster::Cluster;
use kvs_operator::runtime::reconciler::Reconcile as _;
use kvs_operator::store::StoreReconciler;
use kvs_operator::store::member_poller::MemberPoller;
use kvs_operator::store::observe::Observer;
use kvs_operator::telemetry::metrics::Metrics;
use serde_json::{Value, json};
use support::api_server::ApiServer;
use support::store_with;
use tokio::sync::watch;

pub(crate) const STORE: &str = "/apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsstores/orders";
pub(crate) const SET: &str = "/apis/apps/v1/namespaces/shop/statefulsets/orders";
pub(crate) const PODS: &str = "/api/v1/namespaces/shop/pods";
const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-0";

pub(crate) fn reconciler(client: kube::Client) -> StoreReconciler {
    let cluster = Cluster { client, metrics: Arc::new(Metrics::new().unwrap()), pod_name: None };
    let absent = || watch::channel(Some(false)).1;
    StoreReconciler {
        settings: support::settings(),
        observer: Observer {
            cluster: cluster.clone(),
            poller: Arc::new(MemberPoller::new().0),
            memory: Arc::default(),
            certificates: absent(),
            pod_monitors: absent(),
        },
        cluster: cluster.clone(),
        with_partial_status: Mutex::default(),
    }
}

/// A condition of the object at `path`.
pub(crate) fn condition(server: &ApiServer, path: &str, name: &str) -> Value {
    let object = server.get(path).unwrap();
    object["status"]["conditions"].as_array().unwrap().iter().find(|found| found["type"] == name).unwrap().clone()
}

/// A cluster with one store.
pub(crate) struct Fixture {
    pub(crate) server: Arc<ApiServer>,
    pub(crate) reconciler: StoreReconciler,
}

impl Fixture {
    pub(crate) fn new(spec: &str) -> Self {
        let (server, client) = ApiServer::start();
        server.put(STORE, json!(store_with(spec)));
        Self { server, reconciler: reconciler(client) }
    }

    /// Three members during a rollout to the revision `new`. Two are ready with the revision `old`. The pod
    /// `orders-2` has `revision`, and can't pull its image. The pods have no address, so they are not polled.
    async fn with_failing_pod(revision: &str) -> Self {
        let fixture = Self::new("{replicas: 3}");
        fixture.reconcile().await.unwrap();
        fixture.server.edit(SET, |set| set["status"] = json!({"replicas": 3, "updateRevision": "new"}));

        let ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        let container = json!({"name": "kvs-server", "state": {"waiting": {"reason": "ImagePullBackOff"}}});
        let failing = json!({"phase": "Pending", "containerStatuses": [container]});
        for (name, revision, status) in
            [("orders-0", "old", &ready), ("orders-1", "old", &ready), ("orders-2", revision, &failing)]
        {
            let metadata = json!({"name": name, "labels": {"controller-revision-hash": revision}});
            let pod = json!({"metadata": metadata, "spec": fixture.template()["spec"], "status": status});
            fixture.server.put(&format!("{PODS}/{name}"), pod);
        }
        fixture
    }

    /// Stores the Secret that the first reconcile created. The API server in memory only records such a call.
    pub(crate) fn store_members_secret(&self) {
        for call in self.server.calls().into_iter().filter(|call| call.object == "shop/secrets") {
            let path = format!("/api/v1/namespaces/shop/secrets/{}", call.body["metadata"]["name"].as_str().unwrap());
            self.server.put(&path, call.body);
        }
    }

    pub(crate) fn template(&self) -> Value {
        self.server.get(SET).unwrap()["spec"]["template"].take()
    }

    fn has_pod(&self, name: &str) -> bool {
        self.server.get(&format!("{PODS}/{name}")).is_some()
    }

    /// The same cluster with an operator that has just started.
    pub(crate) fn with_new_operator(self) -> Self {
        Self { reconciler: reconciler(self.reconciler.cluster.client.clone()), ..self }
    }

    /// Changes a field of the spec, as a user does.
    pub(crate) fn change(&self, field: &str, value: Value) {
        self.server.edit(STORE, |store| {
            store["spec"][field] = value;
            store["metadata"]["generation"] = json!(store["metadata"]["generation"].as_i64().unwrap() + 1);
        });
    }

    /// The reason of a condition of the store.
    pub(crate) fn reason(&self, name: &str) -> Value {
        condition(&self.server, STORE, name)["reason"].take()
    }

    /// Creates ready pods from the live template, with the revision `old`.
    pub(crate) fn start_pods(&self) {
        let count = self.server.get(SET).unwrap()["spec"]["replicas"].as_u64().unwrap();
        for name in (0..count).map(|ordinal| format!("orders-{ordinal}")) {
            let mut pod = self.template();
            pod["metadata"]["name"] = json!(name);
            pod["metadata"]["labels"]["controller-revision-hash"] = json!("old");
            pod["status"] = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
            self.server.put(&format!("{PODS}/{name}"), pod);
        }

        let status = json!({"observedGeneration": 1, "replicas": count, "readyReplicas": count,
                            "updatedReplicas": count, "updateRevision": "old"});
        self.server.edit(SET, |set| set["status"] = status);
    }

    /// A store whose pods are ready.
    pub(crate) async fn ready(spec: &str) -> Self {
        let fixture = Self::new(spec);
        fixture.server.put(&CLAIM.replace("data-orders-0", "backups"), json!({"metadata": {"name": "backups"}}));
        fixture.reconcile().await.unwrap();
        fixture.store_members_secret();
        fixture.start_pods();

        fixture.reconcile().await.unwrap();
        assert_eq!(fixture.reason("Ready"), "AllMembersReady");
        fixture
    }

    pub(crate) async fn reconcile(&self) -> Result<(), Error> {
        self.reconcile_after(0).await
    }

    /// Reconciles after this number of failed reconciles.
    pub(crate) async fn reconcile_after(&self, failures: u32) -> Result<(), Error> {
        let store: KvsStore = serde_json::from_value(self.server.get(STORE).unwrap()).unwrap();
        Box::pin(self.reconciler.reconcile(&store, failures)).await.map(drop)
    }
}

#[tokio::test]
async fn reconciling_an_unchanged_store_writes_nothing() {
    let fixture = Fixture::new("{storage: {size: 1Gi}}");
    let server = &fixture.server;
    let reconcile = async || {
        fixture.reconcile().await.unwrap();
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
    assert_eq!(reconcile().await, [""; 0]);

    let restarted_at = |set: &mut Value| {
        set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"].take()
    };
    server.edit(SET, |set| {
        set["metadata"]["generation"] = json!(2);
        set["status"]["observedGeneration"] = json!(2);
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

#[tokio::test]
async fn a_missing_members_secret_degrades_the_store_and_stops_its_rollout() {
    let fixture = Fixture::with_failing_pod("old").await;
    fixture.reconcile().await.unwrap();
    assert_eq!(condition(&fixture.server, STORE, "Degraded")["reason"], "MembersSecretMissing");
    assert!(fixture.has_pod("orders-2"));

    fixture.store_members_secret();
    fixture.reconcile().await.unwrap();
    assert!(!fixture.has_pod("orders-2"));
}

#[tokio::test]
async fn a_failing_template_is_replaced_by_the_working_one_and_the_status_shows_its_image() {
    let fixture = Fixture::with_failing_pod("new").await;
    fixture.store_members_secret();
    let mut working = fixture.template();
    working["spec"]["containers"][0]["image"] = json!("kvs-server:working");
    let revision = json!({"metadata": {"name": "old"}, "revision": 1, "data": {"spec": {"template": working}}});
    fixture.server.put("/apis/apps/v1/namespaces/shop/controllerrevisions/old", revision);

    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.template(), working);
    assert_eq!(fixture.server.get(STORE).unwrap()["status"]["image"], "kvs-server:working");
    assert!(["orders-0", "orders-1", "orders-2"].iter().all(|name| fixture.has_pod(name)));
}

#[tokio::test]
async fn a_refused_secret_is_reported_and_no_pod_starts() {
    for (spec, has_service) in [("{auth: {mode: Token, generateToken: true}}", true), ("{shards: 1}", false)] {
        let fixture = Fixture::new(spec);
        fixture.server.refuse(|call| (call.object == "shop/secrets").then_some(403));

        assert!(fixture.reconcile().await.unwrap_err().is_refusal(), "{spec}");
        assert_eq!(condition(&fixture.server, STORE, "Degraded")["reason"], "ApplyRefused", "{spec}");
        assert_eq!(fixture.server.get("/api/v1/namespaces/shop/services/orders").is_some(), has_service, "{spec}");
        assert_eq!(fixture.server.get(SET), None, "{spec}");
    }
}
