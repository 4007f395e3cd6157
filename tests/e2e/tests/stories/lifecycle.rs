//! Tests less common combinations of settings during the life of a store.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::DeleteParams;
use kube::{Api, ResourceExt as _};
use kvs_e2e::kubelet::NO_NODE;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::READY_LIMIT;
use kvs_e2e::{Failure, NotYet, until};

use super::access::wait_for_reason;

/// A volume with the policy Delete can be expanded, keeps its data, and is deleted with its store.
pub(super) async fn volume_with_delete_policy_expands(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    let spec = |size: &str| format!("{{storage: {{size: {size}, retentionPolicy: {{whenDeleted: Delete}}}}}}");
    store.apply(&spec("64Mi")).await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let (pod, pvc) = (store.pod().await?.uid(), store.pvc().await?.uid());

    store.apply(&spec("96Mi")).await?;
    until("the PVC requests the new size and is owned by the StatefulSet", READY_LIMIT, async || {
        let now = store.pvc().await?;
        let requests = now.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.clone()).unwrap_or_default();
        let size = requests.get("storage").map(|size| size.0.clone());
        let is_owned = now.owner_references().iter().any(|owner| owner.kind == "StatefulSet");
        if size.as_deref() == Some("96Mi") && is_owned { Ok(()) } else { Err(NotYet(format!("{size:?}, {is_owned}"))) }
    })
    .await?;
    assert_eq!(
        (store.pod().await?.uid(), store.pvc().await?.uid()),
        (pod, pvc),
        "the pod and the PVC must not be recreated"
    );
    assert_eq!(store.get("order/1").await?, "kept");

    let stores = namespace.cluster.stores(&namespace.name);
    stores.delete("orders", &DeleteParams::default()).await.map_err(Failure::kubernetes("deleting the store"))?;
    let pvcs = Api::<PersistentVolumeClaim>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    until("the PVC is deleted with its store", READY_LIMIT, async || {
        let remaining = pvcs.get_opt(&store.pvc_name()).await.map_err(Failure::kubernetes("reading the PVC"))?;
        if remaining.is_none() { Ok(()) } else { Err(NotYet("the PVC still exists".into())) }
    })
    .await
}

/// While a rollout is paused, a recreated pod keeps the old template. However, a store that is hibernated during the
/// pause resumes with the new configuration.
pub(super) async fn hibernates_during_paused_rollout(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let changed = "update: {rollout: Paused}, threadPool: {strategy: rayon}";
    store.apply(&format!("{{{changed}}}")).await?;
    wait_for_reason(&store, "Ready", "RolloutPaused").await?;
    let (pod, pool) = (store.pod().await?.uid().unwrap_or_default(), store.server_status().await?["pool"].clone());
    namespace.kubectl(["delete", "pod", &store.pod_name()]).succeed().await?;
    store.replacement_pod(&pod).await?;
    wait_for_reason(&store, "Available", "Serving").await?;
    assert_eq!(store.server_status().await?["pool"], pool, "the recreated pod must have the old template");
    store.apply(&format!("{{{changed}, desiredState: Hibernated}}")).await?;
    wait_for_reason(&store, "Ready", "Hibernated").await?;
    store.apply(&format!("{{{changed}}}")).await?;
    store.ready().await?;
    assert_eq!(store.server_status().await?["pool"], "rayon", "the resumed store must have the new configuration");
    assert_eq!(store.get("order/1").await?, "kept");
    Ok(())
}

/// An unschedulable pod is reported, and recovers as soon as a node accepts it.
pub(super) async fn unschedulable_pod_is_reported(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply(&format!("{{{NO_NODE}}}")).await?;
    wait_for_reason(&store, "Degraded", "Unschedulable").await?;
    store.apply("{}").await?;
    store.ready().await.map(drop)
}
