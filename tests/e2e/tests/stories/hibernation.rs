//! Tests hibernated and paused stores.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Service;
use kube::api::DynamicObject;
use kube::{Api, ResourceExt as _};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};

use super::doctor::plugin;

/// Hibernation deletes the pod and keeps the volume, Services and configuration. After the change back to Running, the
/// store has the same data.
pub(super) async fn store_resumes_with_its_data(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let (pvc, identity) = (store.pvc().await?.uid(), store.server_status().await?["storeId"].clone());

    store.apply("{desiredState: Hibernated}").await?;
    wait_for_condition(&store, "Ready", "False", "Hibernated").await?;
    let pod = store.pods().get_opt("orders-0").await.map_err(Failure::kubernetes("reading the pod"))?;
    assert!(pod.is_none(), "a hibernated store must have no pod");
    assert_eq!(store.pvc().await?.uid(), pvc, "the PVC must be kept");
    let services = Api::<Service>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    services.get("orders").await.map_err(Failure::kubernetes("reading the Service of a hibernated store"))?;
    let object = store.read().await?;
    for (name, status) in [("Available", "False"), ("Progressing", "False"), ("Degraded", "False")] {
        assert_eq!(condition(&object, name)["status"], status, "{name}");
    }

    store.apply("{}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    assert_eq!(store.server_status().await?["storeId"], identity, "the store must keep its id");
    Ok(())
}

/// The operator writes nothing to a paused store and reports the pending changes. When the pause ends, the operator
/// applies all of them.
pub(super) async fn paused_store_is_only_observed(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    plugin(&store, "pause", &["orders"]).limit(READY_LIMIT).succeed().await?;
    wait_for_condition(&store, "Paused", "True", "ReconcilePolicyPaused").await?;
    let audit = &namespace.cluster.audit;
    let begin = audit.wait_until_quiet(&namespace.name).await?;

    let sets = Api::<StatefulSet>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    namespace.kubectl(["delete", "service", "orders"]).succeed().await?;
    namespace
        .kubectl(["annotate", "statefulset", "orders", "kvs.aryavarth.io/applied-hash=x", "--overwrite"])
        .succeed()
        .await?;
    store.apply("{reconcilePolicy: Paused, threadPool: {strategy: rayon, size: 2}}").await?;
    until("the condition lists the pending changes", READY_LIMIT, async || {
        let paused = condition(&store.read().await?, "Paused");
        let message = paused["message"].as_str().unwrap_or_default();
        let expected = ["ConfigMap orders-config", "Service orders", "StatefulSet orders"];
        if expected.iter().all(|part| message.contains(part)) { Ok(()) } else { Err(NotYet(paused.to_string())) }
    })
    .await?;
    audit.wait_until_quiet(&namespace.name).await?;
    let writes = audit.operator_writes(&namespace.name, begin)?;
    let others: Vec<&String> = writes.iter().filter(|write| !is_status_or_event(write)).collect();
    assert!(others.is_empty(), "a paused operator wrote {others:?}");
    let object = store.read().await?;
    assert_eq!(condition(&object, "Ready")["reason"], "Paused");
    assert_eq!(condition(&object, "Available")["status"], "True", "the store must stay available");

    let before = store.pod().await?.uid().unwrap_or_default();
    plugin(&store, "unpause", &["orders"]).limit(READY_LIMIT).succeed().await?;
    store.replacement_pod(&before).await?;
    store.ready().await?;
    assert_eq!(store.server_status().await?["pool"], "rayon");
    let set = sets.get("orders").await.map_err(Failure::kubernetes("reading the StatefulSet"))?;
    assert_ne!(set.annotations().get("kvs.aryavarth.io/applied-hash").map(String::as_str), Some("x"));
    Ok(())
}

fn is_status_or_event(write: &str) -> bool {
    write.starts_with("patch kvsstores/status ") || write.split(' ').nth(1) == Some("events")
}

/// Waits until a condition has this status and reason for the current spec.
async fn wait_for_condition(store: &Store, name: &str, status: &str, reason: &str) -> Result<DynamicObject, Failure> {
    until(format!("{name} is {status} because of {reason}"), READY_LIMIT, async || {
        let object = store.read().await?;
        let found = condition(&object, name);
        let is_current = found["observedGeneration"].as_i64() == object.metadata.generation;
        if is_current && found["status"] == status && found["reason"] == reason {
            return Ok(object);
        }
        Err(NotYet(found.to_string()))
    })
    .await
}
