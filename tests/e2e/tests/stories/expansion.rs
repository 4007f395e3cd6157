//! Tests the expansion of a running store's volume. One test creates and deletes a StorageClass.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::Api;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};

/// What the user must do after increasing the volume size in the spec.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// Nothing: the file system was expanded while the server was running.
    Nothing,
    /// Delete the pod. The KvsStore recommends this if the kernel can't expand a mounted file system.
    DeleteThePod,
}

/// The volume grows and keeps its data. If the kernel can't expand a mounted file system, the test deletes the pod, as
/// the KvsStore recommends.
pub(super) async fn volume_is_expanded(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{storage: {size: 64Mi}}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let before = store.pod().await?.uid().unwrap_or_default();
    let set = stateful_set(&store).await?.uid();

    store.apply("{storage: {size: 96Mi}}").await?;
    let next = until("the volume has its new size, or the condition says what to do", READY_LIMIT, async || {
        let object = store.read().await?;
        if is_expanded(&object) {
            return Ok(Next::Nothing);
        }
        let resized = condition(&object, "StorageResized");
        if resized["reason"] == "FileSystemResizePending" {
            Ok(Next::DeleteThePod)
        } else {
            Err(NotYet(resized.to_string()))
        }
    })
    .await?;
    match next {
        Next::Nothing => {
            assert_eq!(store.pod().await?.uid().as_ref(), Some(&before), "the expansion must not replace the pod")
        }
        Next::DeleteThePod => {
            assert_eq!(condition(&store.read().await?, "Available")["status"], "True", "the store must stay available");
            namespace.kubectl(["delete", "pod", &store.pod_name()]).succeed().await?;
            store.replacement_pod(&before).await?;
        }
    }
    let capacity = expanded_capacity(&store).await?;
    assert_eq!(capacity.as_deref(), Some("96Mi"), "the PVC must have the new capacity");
    assert_eq!(store.get("order/1").await?, "kept");
    assert_eq!(stateful_set(&store).await?.uid(), set, "the StatefulSet must not be recreated");
    Ok(())
}

/// A volume that is almost full grows without a change of the spec, and not beyond the limit.
pub(super) async fn volume_grows_by_itself(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{storage: {size: 64Mi, growUpTo: 72Mi}}").await?;
    store.ready().await?;
    let (mut client, value) = (store.connect().await?, "v".repeat(1 << 20));
    // The volume is full before the loop ends, unless it grows meanwhile.
    for number in 0..56 {
        if client.set(format!("order/{number}"), value.clone()).await.is_err() {
            break;
        }
    }
    until("the PVC requests the limit", READY_LIMIT, async || {
        let requests = store.pvc().await?.spec.and_then(|spec| spec.resources?.requests).unwrap_or_default();
        let status = store.read().await?.data["status"]["storage"].clone();
        let has_grown = requests.get("storage").is_some_and(|size| size.0 == "72Mi") && status["requested"] == "72Mi";
        if has_grown { Ok(()) } else { Err(NotYet(format!("{requests:?}, {status}"))) }
    })
    .await
}

/// If the storage class does not allow expansion, the store keeps serving, and the KvsStore says what to change.
pub(super) async fn unsupported_by_storage_class(namespace: Namespace) -> TestResult {
    let classes = Api::<StorageClass>::all(namespace.cluster.client.clone());
    let default_class =
        classes.get("local").await.map_err(Failure::kubernetes("reading the cluster's storage class"))?;
    let name = format!("fixed-{}", namespace.name);
    let manifest = serde_json::json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
        "provisioner": default_class.provisioner, "volumeBindingMode": "WaitForFirstConsumer", "reclaimPolicy": "Delete",
    });
    namespace.apply(manifest.to_string()).await?;
    let result = check_expansion_is_refused(&namespace.store("orders"), &name).await;
    classes
        .delete(&name, &kube::api::DeleteParams::default())
        .await
        .map_err(Failure::kubernetes("deleting the storage class"))?;
    result
}

async fn check_expansion_is_refused(store: &Store, class: &str) -> TestResult {
    store.apply(&format!("{{storage: {{size: 64Mi, storageClassName: {class}}}}}")).await?;
    store.ready().await?;
    let (pod, set) = (store.pod().await?.uid(), stateful_set(store).await?.uid());
    store.apply(&format!("{{storage: {{size: 96Mi, storageClassName: {class}}}}}")).await?;
    until("the condition says what to do", READY_LIMIT, async || {
        let resized = condition(&store.read().await?, "StorageResized");
        let advises = resized["message"].as_str().is_some_and(|message| message.contains("allowVolumeExpansion"));
        let is_refused = resized["status"] == "False" && resized["reason"] == "GrowthRefused";
        if is_refused && advises { Ok(()) } else { Err(NotYet(resized.to_string())) }
    })
    .await?;
    store.ready().await?;
    assert_eq!(
        (store.pod().await?.uid(), stateful_set(store).await?.uid()),
        (pod, set),
        "the pod and the StatefulSet must not be recreated"
    );
    store.apply(&format!("{{storage: {{size: 64Mi, storageClassName: {class}}}}}")).await?;
    let resized = condition(&store.ready().await?, "StorageResized");
    assert_eq!(resized["status"], "True", "the growth can be taken back: {resized}");
    Ok(())
}

async fn stateful_set(store: &Store) -> Result<StatefulSet, Failure> {
    let sets = Api::<StatefulSet>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    sets.get(&store.name).await.map_err(Failure::kubernetes("reading the StatefulSet"))
}

async fn expanded_capacity(store: &Store) -> Result<Option<String>, Failure> {
    until("the KvsStore reports the new size", READY_LIMIT, async || {
        let object = store.read().await?;
        if is_expanded(&object) { Ok(()) } else { Err(NotYet(condition(&object, "StorageResized").to_string())) }
    })
    .await?;
    let capacity = store.pvc().await?.status.and_then(|status| status.capacity).unwrap_or_default();
    Ok(capacity.get("storage").map(|quantity| quantity.0.clone()))
}

fn is_expanded(store: &DynamicObject) -> bool {
    let capacity = store.data.pointer("/status/storage/capacity");
    condition(store, "StorageResized")["status"] == "True" && capacity.is_some_and(|capacity| capacity == "96Mi")
}
