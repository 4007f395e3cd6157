//! Counts the requests of reconciles, with an API server in memory. The read of the KvsStore itself comes on top.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use kube::api::DynamicObject;
use kube::runtime::watcher::Event;
use kvs_resources::names;
use serde_json::{Value, from_value, json};

use crate::reconcile::{Fixture, PODS, SET, STORE, condition};

const SERVICE: &str = "/api/v1/namespaces/shop/services/orders";
const LIVE_READS: [&str; 3] = ["GET statefulsets", "GET pods", "GET persistentvolumeclaims"];
const WATCHED_KINDS: [&str; 5] = ["ServiceAccount", "Service", "NetworkPolicy", "PodDisruptionBudget", "ConfigMap"];

impl Fixture {
    fn note(&self, kind: &str, event: Event<DynamicObject>) -> bool {
        self.reconciler.observer.memory.checked.note(kind, &event)
    }

    /// Lets all watches list their objects again.
    fn watch(&self) {
        for kind in WATCHED_KINDS {
            self.note(kind, Event::Init);
            for object in self.server.objects().into_iter().filter(|object| object["kind"] == kind) {
                self.note(kind, Event::InitApply(from_value(object).unwrap()));
            }
        }
    }

    async fn requests(&self) -> Vec<String> {
        self.server.requests();
        self.reconcile().await.unwrap();
        self.server.requests()
    }

    async fn watched(spec: &str) -> Self {
        let fixture = Self::ready(spec).await;
        fixture.watch();
        fixture
    }

    fn port(&self) -> Value {
        self.server.get(SERVICE).unwrap()["spec"]["ports"][0]["port"].take()
    }

    fn edit_port(&self) {
        self.server.edit(SERVICE, |service| service["spec"]["ports"][0]["port"] = json!(4100));
    }
}

#[tokio::test]
async fn an_unchanged_reconcile_only_reads_the_stateful_set_the_pods_the_pvcs_and_the_secrets() {
    for spec in ["{}", "{networkPolicy: {mode: Disabled}}"] {
        assert_eq!(Fixture::watched(spec).await.requests().await, LIVE_READS, "{spec}");
    }

    let group = Fixture::watched("{replicas: 3}").await;
    for name in ["data-orders-0", "data-orders-1", "data-orders-2"] {
        let metadata = json!({"name": name, "labels": {names::STORE: "orders"}, "annotations": {names::MEMBERS: "3"}});
        group
            .server
            .put(&format!("/api/v1/namespaces/shop/persistentvolumeclaims/{name}"), json!({"metadata": metadata}));
    }
    group.reconcile().await.unwrap();
    assert_eq!(group.requests().await, [&LIVE_READS[..], &["GET secrets", "GET deployments"]].concat());

    let archived = Fixture::watched("{archive: {target: {persistentVolumeClaim: {claimName: backups}}}}").await;
    let requests = archived.requests().await;
    assert!(requests.iter().all(|request| request.starts_with("GET")), "{requests:?}");
}

#[tokio::test]
async fn the_default_token_adds_one_read() {
    let fixture = Fixture::new("{auth: {mode: Token, generateToken: true}}");
    let secret = json!({"metadata": {"name": "orders-token"}, "data": {"token": "dG9rZW4="}});
    fixture.server.put("/api/v1/namespaces/shop/secrets/orders-token", secret);
    fixture.reconcile().await.unwrap();
    fixture.start_pods();
    fixture.reconcile().await.unwrap();

    fixture.watch();
    assert_eq!(fixture.requests().await, [&["GET secrets"], &LIVE_READS[..]].concat());
}

#[tokio::test]
async fn a_changed_spec_reads_and_writes_only_the_changed_object() {
    let fixture = Fixture::watched("{}").await;
    fixture.change("service", json!({"annotations": {"a": "1"}}));
    assert_eq!(fixture.requests().await[3..], ["GET services", "PATCH services", "POST events", "PATCH kvsstores"]);
    assert_eq!(fixture.requests().await[3..], ["GET services"], "the watch is late");

    let needs_reconcile =
        || fixture.note("Service", Event::Apply(from_value(fixture.server.get(SERVICE).unwrap()).unwrap()));
    assert!(!needs_reconcile(), "the event is that of the operator's write");
    assert_eq!(fixture.requests().await, LIVE_READS);

    fixture.edit_port();
    assert!(needs_reconcile());
}

#[tokio::test]
async fn an_edited_or_deleted_object_is_repaired_when_the_watch_reports_it() {
    let fixture = Fixture::watched("{}").await;
    fixture.edit_port();
    fixture.watch();
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.port(), 4000);

    fixture.watch();
    fixture.note("Service", Event::Delete(from_value(fixture.server.get(SERVICE).unwrap()).unwrap()));
    fixture.server.remove(SERVICE);
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.port(), 4000);

    fixture.server.edit(SET, |set| {
        set["metadata"]["generation"] = json!(1);
        set["spec"]["replicas"] = json!(0);
    });
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.server.get(SET).unwrap()["spec"]["replicas"], 1, "the StatefulSet needs no watch");
}

#[tokio::test]
async fn objects_that_the_watch_lacks_are_read() {
    let fixture = Fixture::watched("{}").await;
    fixture.note("Service", Event::Init);
    assert_eq!(fixture.requests().await[3..], ["GET services", "GET services"]);

    let owner = json!({"apiVersion": "v1", "kind": "Other", "name": "other", "uid": "other", "controller": true});
    fixture.server.edit(SERVICE, |service| service["metadata"]["ownerReferences"] = json!([owner]));
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.reason("Degraded"), "NameTaken");
}

#[tokio::test]
async fn a_pending_or_failed_change_is_not_remembered() {
    let fixture = Fixture::watched("{}").await;
    fixture.change("reconcilePolicy", json!("Paused"));
    fixture.edit_port();
    fixture.watch();
    for _ in 0..2 {
        fixture.reconcile().await.unwrap();
        assert!(condition(&fixture.server, STORE, "Paused").to_string().contains("Pending changes: Service orders;"));
    }

    fixture.change("reconcilePolicy", json!("Managed"));
    fixture.server.refuse(|call| (call.verb == "apply" && call.object == "services/orders").then_some(403));
    fixture.reconcile().await.unwrap_err();
    fixture.server.refuse(|_| None);
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.port(), 4000);
}

#[tokio::test]
async fn the_events_of_a_waiting_pod_are_not_listed_by_each_reconcile() {
    let fixture = Fixture::new("{}");
    fixture.reconcile().await.unwrap();
    let pod = json!({"metadata": {"name": "orders-0", "uid": "a"}, "spec": {"containers": [], "nodeName": "node1"}});
    fixture.server.put(&format!("{PODS}/orders-0"), pod);
    let event =
        json!({"metadata": {}, "involvedObject": {}, "type": "Warning", "reason": "FailedMount", "message": "no"});
    fixture.server.put("/api/v1/namespaces/shop/events/a", event);

    // An earlier process has waited for the deadline.
    fixture.server.edit(STORE, |store| {
        for condition in store["status"]["conditions"].as_array_mut().unwrap() {
            condition["reason"] = json!("ContainerNotStarted");
        }
    });
    let fixture = fixture.with_new_operator();
    for lists in [1, 0] {
        assert_eq!(fixture.requests().await.iter().filter(|request| *request == "GET events").count(), lists);
        assert!(condition(&fixture.server, STORE, "Degraded").to_string().contains("FailedMount"));
    }
}
