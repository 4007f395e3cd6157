//! Tests that the operator repairs managed resources that a user damaged, and stops writing once they are repaired.

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use kube::{Api, ResourceExt as _};
use kvs_e2e::audit::Position;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, is_ready};
use kvs_e2e::{Failure, NotYet, until};
use tokio::time::sleep;

/// The time limit for a repair, which takes milliseconds if the operator is idle.
const REPAIR_LIMIT: Duration = Duration::from_secs(60);
/// How long the test checks that the operator writes nothing to a healthy store.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(20);

/// A deleted Service and changed objects are restored, additions by the user are kept, and a healthy store causes no
/// writes.
pub(super) async fn managed_resources_are_repaired(namespace: Namespace) -> TestResult {
    let begin = namespace.cluster.audit.end()?;
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;

    deleted_service_is_recreated(&store).await?;
    edited_configuration_is_restored(&store).await?;
    scaled_set_is_restored(&store).await?;
    store.ready().await?;
    renumbered_set_is_restored(&store).await?;
    replaced_image_is_restored(&store).await?;

    wait_for_restored_revision(&store).await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    check_no_writes(&store, begin).await
}

async fn deleted_service_is_recreated(store: &Store) -> TestResult {
    let services = Api::<Service>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    let before = services.get("orders").await.map_err(Failure::kubernetes("reading the Service"))?.uid();
    store.namespace.kubectl(["delete", "service", "orders"]).succeed().await?;
    until("the deleted Service is recreated", REPAIR_LIMIT, async || {
        let service = services.get("orders").await.map_err(Failure::kubernetes("reading the Service"))?;
        if service.uid() != before { Ok(()) } else { Err(NotYet("the old Service still exists".into())) }
    })
    .await?;
    // A user adds a label and changes the port at the same time. The label is kept, and the port is restored.
    store.namespace.kubectl(["label", "service", "orders", "team=shop"]).succeed().await?;
    let port = r#"[{"op": "replace", "path": "/spec/ports/0/port", "value": 4444}]"#;
    store.namespace.kubectl(["patch", "service", "orders", "--type=json", "--patch", port]).succeed().await?;
    until("the Service's port is restored", REPAIR_LIMIT, async || {
        let service = services.get("orders").await.map_err(Failure::kubernetes("reading the Service"))?;
        let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
        let ports: Vec<i32> = ports.map(|port| port.port).collect();
        if ports != [4000] {
            return Err(NotYet(format!("ports {ports:?}")));
        }
        assert_eq!(service.labels().get("team").map(String::as_str), Some("shop"), "additions by users must be kept");
        Ok(())
    })
    .await
}

async fn edited_configuration_is_restored(store: &Store) -> TestResult {
    let maps = Api::<ConfigMap>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    let read = async || maps.get("orders-config").await.map_err(Failure::kubernetes("reading the ConfigMap"));
    let before = read().await?.data;
    let file = before.iter().flatten().map(|(name, _)| name.clone()).next().unwrap_or_default();
    let patch = serde_json::json!({"data": {file: "engine: broken"}}).to_string();
    store.namespace.kubectl(["patch", "configmap", "orders-config", "--patch", &patch]).succeed().await?;
    until("the ConfigMap's text is restored", REPAIR_LIMIT, async || {
        let now = read().await?.data;
        if now == before { Ok(()) } else { Err(NotYet(format!("{now:?}"))) }
    })
    .await
}

async fn scaled_set_is_restored(store: &Store) -> TestResult {
    store.namespace.kubectl(["scale", "statefulset", "orders", "--replicas=0"]).succeed().await?;
    until("the StatefulSet has one replica again", REPAIR_LIMIT, async || {
        let replicas = stateful_set(store).await?.spec.and_then(|spec| spec.replicas);
        if replicas == Some(1) { Ok(()) } else { Err(NotYet(format!("replicas {replicas:?}"))) }
    })
    .await
}

/// Checks that the operator resets the StatefulSet's first ordinal to 0. A pod with another ordinal would mount another
/// volume, which does not contain the data.
async fn renumbered_set_is_restored(store: &Store) -> TestResult {
    let patch = r#"{"spec": {"ordinals": {"start": 1}}}"#;
    store.namespace.kubectl(["patch", "statefulset", "orders", "--type=merge", "--patch", patch]).succeed().await?;
    until("the StatefulSet's ordinals start at 0 again", REPAIR_LIMIT, async || {
        let ordinals = stateful_set(store).await?.spec.and_then(|spec| spec.ordinals);
        let start = ordinals.and_then(|ordinals| ordinals.start);
        if start == Some(0) { Ok(()) } else { Err(NotYet(format!("start {start:?}"))) }
    })
    .await?;
    store.ready().await.map(drop)
}

async fn replaced_image_is_restored(store: &Store) -> TestResult {
    let image = async || -> Result<Option<String>, Failure> {
        let template = stateful_set(store).await?.spec.map(|spec| spec.template);
        let containers = template.and_then(|template| template.spec).map(|pod| pod.containers).unwrap_or_default();
        Ok(containers.into_iter().find_map(|container| container.image))
    };
    let before = image().await?;
    let broken = ["set", "image", "statefulset/orders", "kvs-server=localhost/nothing:1"];
    store.namespace.kubectl(broken).succeed().await?;
    until("the StatefulSet's image is restored", REPAIR_LIMIT, async || {
        let now = image().await?;
        if now == before { Ok(()) } else { Err(NotYet(format!("image {now:?}"))) }
    })
    .await
}

/// Waits until the pod is ready and has the restored revision. The StatefulSet's controller may first create a pod from
/// the damaged spec, and then replace that pod.
async fn wait_for_restored_revision(store: &Store) -> TestResult {
    until("the pod has the revision of the restored StatefulSet", READY_LIMIT, async || {
        let set = stateful_set(store).await?;
        let pod = store.pod().await?;
        let status = set.status.unwrap_or_default();
        let is_observed = status.observed_generation == set.metadata.generation;
        let is_newest = status.update_revision.as_ref() == pod.labels().get("controller-revision-hash");
        if is_observed && is_newest && is_ready(&pod) { Ok(()) } else { Err(NotYet(format!("{status:?}"))) }
    })
    .await
}

/// Checks that the operator writes nothing for `OBSERVATION_PERIOD`, and that a reconcile reads no managed resource
/// but the StatefulSet. First checks that the audit log contains the
/// operator's earlier writes, so that a broken log can't pass the test.
async fn check_no_writes(store: &Store, test_start: Position) -> TestResult {
    let audit = &store.namespace.cluster.audit;
    let writes = |since| audit.operator_writes(&store.namespace.name, since);
    let begin = audit.wait_until_quiet(&store.namespace.name).await?;
    let earlier = writes(test_start)?;
    for expected in ["patch statefulsets orders", "patch services orders", "patch kvsstores/status orders"] {
        assert!(earlier.iter().any(|write| write == expected), "the log lacks '{expected}': {earlier:?}");
    }
    store.namespace.kubectl(["annotate", "kvsstore/orders", "example.com/reconcile=now"]).succeed().await?;
    sleep(OBSERVATION_PERIOD).await;
    let later = writes(begin)?;
    assert!(later.is_empty(), "a healthy store was written to: {later:?}");

    let live_reads =
        ["get kvsstores orders", "get statefulsets orders", "list pods ", "get persistentvolumeclaims data-orders-0"];
    until("the annotation has caused a reconcile", REPAIR_LIMIT, async || {
        let requests = audit.operator_requests(begin)?.into_iter().filter(|it| it.namespace == store.namespace.name);
        let actions: Vec<String> =
            requests.map(|request| request.action).filter(|it| !it.starts_with("get secrets")).collect();
        assert!(actions.iter().all(|action| live_reads.contains(&action.as_str())), "{actions:?}");
        if actions.len() >= live_reads.len() { Ok(()) } else { Err(NotYet(format!("{actions:?}"))) }
    })
    .await
}

async fn stateful_set(store: &Store) -> Result<StatefulSet, Failure> {
    let sets = Api::<StatefulSet>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    sets.get(&store.name).await.map_err(Failure::kubernetes("reading the StatefulSet"))
}
