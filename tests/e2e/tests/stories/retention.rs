//! Tests that data outlives its store, and that stores outlive their operator. Two tests uninstall the shared operator,
//! so they must run alone.

use std::time::Duration;

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use kvs_e2e::cluster::{Helm, OPERATOR_NAMESPACE, OPERATOR_RELEASE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::Store;
use kvs_e2e::{Failure, NotYet, repository, until};

use super::access::wait_for_reason;

/// The time limit for deleting the objects of a deleted store.
const DELETION_LIMIT: Duration = Duration::from_secs(90);

/// Deleting a store deletes its pod and keeps its PVC. A new store with the same name uses the data.
pub(super) async fn pvc_is_adopted(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let pvc = store.pvc().await?;
    let identity = store.server_status().await?["storeId"].clone();
    assert!(identity.is_string(), "{identity}");

    namespace.kubectl(["delete", "kvsstore", "orders"]).succeed().await?;
    wait_until_deleted(&store).await?;
    let remaining = store.pvc().await?;
    assert_eq!((remaining.uid(), &remaining.metadata.deletion_timestamp), (pvc.uid(), &None));

    store.apply("{threadPool: {strategy: rayon, size: 2}}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    assert_eq!(store.pvc().await?.uid(), pvc.uid(), "the new store must use the existing PVC");
    assert_eq!(store.server_status().await?["storeId"], identity, "the store must keep its id");
    let events = Api::<Event>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    until("an event reports the adopted volume", DELETION_LIMIT, async || {
        let events = events.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing events"))?;
        let reasons: Vec<String> = events.into_iter().filter_map(|event| event.reason).collect();
        if reasons.iter().any(|reason| reason == "VolumeAdopted") { Ok(()) } else { Err(NotYet(reasons.join(", "))) }
    })
    .await
}

/// A change of the retention policy must also take effect on a hibernated store. Kubernetes alone would not apply it,
/// because it updates a PVC's owner only while the pod exists.
pub(super) async fn hibernated_store_keeps_its_volume(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    let spec = |state: &str, policy: &str| {
        format!("{{desiredState: {state}, storage: {{size: 64Mi, retentionPolicy: {{whenDeleted: {policy}}}}}}}")
    };
    store.apply(&spec("Running", "Delete")).await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    store.apply(&spec("Hibernated", "Delete")).await?;
    wait_for_reason(&store, "Ready", "Hibernated").await?;
    for (policy, owners) in [("Retain", 0), ("Delete", 1), ("Retain", 0)] {
        store.apply(&spec("Hibernated", policy)).await?;
        until(format!("the PVC has {owners} owners"), DELETION_LIMIT, async || {
            let found = store.pvc().await?.owner_references().len();
            if found == owners { Ok(()) } else { Err(NotYet(format!("the PVC has {found} owners"))) }
        })
        .await?;
    }

    namespace.kubectl(["delete", "kvsstore", "orders"]).succeed().await?;
    wait_until_deleted(&store).await?;
    store.apply("{}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    Ok(())
}

/// `helm uninstall` deletes only the operator. The next installation continues to manage the stores.
pub(super) async fn stores_outlive_the_operator(namespace: Namespace) -> TestResult {
    let cluster = &namespace.cluster;
    let store = namespace.store("orders");
    store.apply("{threadPool: {strategy: inline}}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let pod = store.pod().await?;

    let helm = cluster.helm(Helm::Four, OPERATOR_NAMESPACE);
    helm.args(["uninstall", OPERATOR_RELEASE, "--wait", "--timeout", "120s"])
        .limit(DELETION_LIMIT * 2)
        .succeed()
        .await?;
    let deployments = Api::<Deployment>::namespaced(cluster.client.clone(), OPERATOR_NAMESPACE);
    let operator = deployments.get_opt(OPERATOR_RELEASE).await.map_err(Failure::kubernetes("reading the operator"))?;
    assert!(operator.is_none(), "the operator must be deleted");
    store.read().await?;
    assert_eq!(store.pod().await?.uid(), pod.uid(), "the store's pod must be kept");
    assert_eq!(store.get("order/1").await?, "kept");
    store.set("order/2", "set without an operator").await?;

    let audit = &cluster.audit;
    let reinstalled = audit.end()?;
    // Uses Helm 3 this time. The installation adopts the existing CRDs.
    cluster.install_operator(Helm::Three).await?;
    // Create a new store. Once the operator has processed it, the operator has also processed all older stores.
    let witness = namespace.store("witness");
    witness.apply("{}").await?;
    witness.ready().await?;
    store.ready().await?;
    let writes: Vec<String> = audit.operator_writes(&namespace.name, reinstalled)?;
    assert!(
        writes.iter().any(|write| write.ends_with(" witness")),
        "the audit log must have the operator's writes: {writes:?}"
    );
    let touched: Vec<&String> = writes.iter().filter(|write| write.contains(" orders")).collect();
    assert!(touched.is_empty(), "a new operator must write nothing to a healthy store: {touched:?}");
    assert_eq!(store.pod().await?.uid(), pod.uid(), "the pod must not be replaced");

    store.apply("{threadPool: {strategy: naive}}").await?;
    store.replacement_pod(&pod.uid().unwrap_or_default()).await?;
    store.ready().await?;
    assert_eq!(store.server_status().await?["pool"], "naive", "the new operator must manage the old store");
    assert_eq!(store.get("order/1").await?, "kept");
    assert_eq!(store.get("order/2").await?, "set without an operator");
    Ok(())
}

/// The manifests in deploy/ install the same operator without Helm. Deleting that operator keeps the stores.
pub(super) async fn manifests_serve_without_helm(namespace: Namespace) -> TestResult {
    let cluster = &namespace.cluster;
    let helm = cluster.helm(Helm::Four, OPERATOR_NAMESPACE);
    helm.args(["uninstall", OPERATOR_RELEASE, "--ignore-not-found", "--wait"])
        .limit(DELETION_LIMIT * 2)
        .succeed()
        .await?;

    let file = |name: &str| repository().join("deploy").join(name).display().to_string();
    let (crd, operator) = (file("crds.yaml"), file("operator.yaml"));
    let kubectl = || cluster.kubectl("kvs-system").limit(DELETION_LIMIT * 2);
    kubectl().args(["apply", "--server-side", "--filename", &crd, "--filename", &operator]).succeed().await?;
    let rollout = ["rollout", "status", "deployment/kvs-operator", "--timeout=90s"];
    kubectl().args(rollout).succeed().await?;
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;

    kubectl().args(["delete", "--filename", &operator]).succeed().await?;
    store.read().await?;
    assert_eq!(store.get("order/1").await?, "kept", "deleting the operator must keep its stores");
    Ok(())
}

async fn wait_until_deleted(store: &Store) -> TestResult {
    let sets = Api::<StatefulSet>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    until("the managed resources of the deleted store are gone", DELETION_LIMIT, async || {
        let set = sets.get_opt(&store.name).await.map_err(Failure::kubernetes("reading the StatefulSet"))?;
        let pod = store.pods().get_opt(&store.pod_name()).await.map_err(Failure::kubernetes("reading the pod"))?;
        match (set, pod) {
            (None, None) => Ok(()),
            (set, pod) => Err(NotYet(format!("StatefulSet: {}, pod: {}", set.is_some(), pod.is_some()))),
        }
    })
    .await
}
