//! Tests upgrades, rollbacks and reinstallations of the operator's chart with Helm 3 and Helm 4. Each test starts from
//! the previous chart version. Before installing that version, the test deletes the operator and the CRDs, and with
//! them all stores in the cluster.
//!
//! Invariant: no Helm operation on the operator or its CRDs affects a store's pod, volume or data.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, ResourceExt as _};
use kvs_e2e::cluster::{CRD_NAME, Helm, OPERATOR_NAMESPACE, OPERATOR_RELEASE, chart};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Program;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::Store;
use kvs_e2e::{Failure, repository};
use kvs_operator::crd::definitions_yaml;
use serde::Deserialize as _;

use crate::incidents::wait_until_degraded;

/// The time limit of a Helm command, which waits for the operator's pods.
const HELM_LIMIT: Duration = Duration::from_secs(170);
/// The time limit for deleting the CRDs with all stores.
const DELETION_LIMIT: Duration = Duration::from_secs(120);
/// The chart before the upgrade.
const PREVIOUS: &str = "tests/fixtures/previous/kvs-operator-0.10.0.tgz";

/// Runs `upgrade_roll_back_and_adopt` with Helm 3.
pub(super) async fn with_helm_3(namespace: Namespace) -> TestResult {
    upgrade_roll_back_and_adopt(&namespace, Helm::Three).await
}

/// Runs `upgrade_roll_back_and_adopt` with Helm 4.
pub(super) async fn with_helm_4(namespace: Namespace) -> TestResult {
    upgrade_roll_back_and_adopt(&namespace, Helm::Four).await
}

/// Upgrades the release from the previous chart to the current one, which changes the CRDs. Rolls the release back and
/// upgrades it again. Then uninstalls the release, which must keep the CRDs, the store, its pod and its volume. Finally
/// installs the chart twice: over the leftover CRDs, and over CRDs that kubectl applied.
async fn upgrade_roll_back_and_adopt(namespace: &Namespace, helm_version: Helm) -> TestResult {
    let cluster = &namespace.cluster;
    let helm = |arguments: &[&str]| cluster.helm(helm_version, OPERATOR_NAMESPACE).args(arguments).limit(HELM_LIMIT);
    uninstall_operator_and_crds(namespace, helm_version).await?;

    // This release uses an image that does not exist, because only the previous chart matters here.
    // `tests/faults/upgrade.rs` covers the previous operator itself.
    let none = ["--set=image.repository=none", "--set=image.pullPolicy=Never"];
    let previous = repository().join(PREVIOUS);
    helm(&["install", OPERATOR_RELEASE]).args([&previous]).args(none).succeed().await?;
    let previous_fields = installed_fields(namespace).await?;
    let definitions = definitions_yaml();
    let of_store = serde_yaml::Deserializer::from_str(&definitions).next().expect("the first CRD is that of KvsStore");
    let current_fields = fields(CustomResourceDefinition::deserialize(of_store).expect("it is a CRD"));

    upgrade(helm(&["upgrade", OPERATOR_RELEASE])).await?;
    assert_eq!(installed_fields(namespace).await?, current_fields, "an upgrade must update the CRD");
    let store = namespace.store("orders");
    store.apply("{threadPool: {strategy: inline}, update: {rollout: Active}}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let pod = store.pod().await?.uid();

    helm(&["rollback", OPERATOR_RELEASE, "1"]).succeed().await?;
    assert_eq!(installed_fields(namespace).await?, previous_fields, "a rollback must restore the previous CRD");
    check_untouched(&store, pod.as_deref()).await?;
    upgrade(helm(&["upgrade", OPERATOR_RELEASE])).await?;
    assert_eq!(installed_fields(namespace).await?, current_fields, "a second upgrade must update the CRD again");
    store.ready().await?;
    check_untouched(&store, pod.as_deref()).await?;

    // Changing the default server image restarts no pod: a pod gets the new image at its next restart. If the pod can't
    // pull that image, correcting the default fixes the pod at once.
    upgrade(helm(&["upgrade", OPERATOR_RELEASE, "--set=serverImage.tag=none"])).await?;
    // Helm 3 does not wait until the operator's old pods are deleted, and one of them may still be the leader.
    let rollout = ["rollout", "status", "deployment", OPERATOR_RELEASE, "--timeout=150s"];
    cluster.kubectl(OPERATOR_NAMESPACE).args(rollout).limit(HELM_LIMIT).succeed().await?;
    check_untouched(&store, pod.as_deref()).await?;
    namespace.kubectl(["rollout", "restart", "statefulset/orders"]).succeed().await?;
    wait_until_degraded(&store, "ImagePullFailed").await?;
    upgrade(helm(&["upgrade", OPERATOR_RELEASE])).await?;
    store.ready().await?;
    let pod = store.pod().await?.uid();

    let uninstall = || helm(&["uninstall", OPERATOR_RELEASE, "--wait", "--timeout=120s"]);
    uninstall().succeed().await?;
    check_untouched(&store, pod.as_deref()).await?;
    // The next installation adopts the remaining CRDs without any flag. This needs no pods.
    let reinstall = helm(&["install", OPERATOR_RELEASE, "--set=replicas=0"]).args([chart("kvs-operator")]);
    reinstall.succeed().await?;
    uninstall().succeed().await?;
    check_untouched(&store, pod.as_deref()).await?;

    // Remove Helm's metadata from the CRDs, as if kubectl had created them.
    let kubectl = || cluster.kubectl("default");
    kubectl().args(["annotate", "crd"]).args(CRD_SELECTOR).args(OWNER_ANNOTATIONS).succeed().await?;
    kubectl().args(["label", "crd"]).args(CRD_SELECTOR).args(["app.kubernetes.io/managed-by-"]).succeed().await?;
    let crds = repository().join("deploy/crds.yaml");
    let apply = kubectl().args(["apply", "--server-side", "--force-conflicts", "--filename"]);
    apply.args([&crds]).succeed().await?;
    let refused = helm(&["install", OPERATOR_RELEASE]).args([chart("kvs-operator")]).fail().await?;
    assert!(refused.stderr.contains("invalid ownership metadata"), "{}", refused.stderr);
    let conflicts = if helm_version == Helm::Four { "--force-conflicts" } else { "--take-ownership" };
    let install = helm(&["install", OPERATOR_RELEASE]).args([chart("kvs-operator")]);
    install.args(["--take-ownership", conflicts, "--wait", "--timeout=150s"]).succeed().await?;
    store.ready().await?;
    check_untouched(&store, pod.as_deref()).await?;

    // The new operator manages the store and adopts its objects.
    store.apply("{threadPool: {strategy: rayon}}").await?;
    store.replacement_pod(pod.as_deref().unwrap_or_default()).await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    Ok(())
}

/// Selects our CRDs.
const CRD_SELECTOR: [&str; 2] = ["--selector", "app.kubernetes.io/part-of=aryavarth-kvs"];
/// Arguments for `kubectl annotate` that remove Helm's annotations from an object.
const OWNER_ANNOTATIONS: [&str; 3] =
    ["meta.helm.sh/release-name-", "meta.helm.sh/release-namespace-", "helm.sh/resource-policy-"];

/// Upgrades to the current chart and waits for the operator.
async fn upgrade(helm: Program) -> TestResult {
    // Reset the values, because those of the previous release name an image that does not exist.
    helm.args([chart("kvs-operator")]).args(["--reset-values", "--wait", "--timeout=150s"]).succeed().await.map(drop)
}

/// Deletes the operator and the CRDs, with all stores.
pub(super) async fn uninstall_operator_and_crds(namespace: &Namespace, helm_version: Helm) -> TestResult {
    let cluster = &namespace.cluster;
    let helm = cluster.helm(helm_version, OPERATOR_NAMESPACE).limit(HELM_LIMIT);
    helm.args(["uninstall", OPERATOR_RELEASE, "--ignore-not-found", "--wait", "--timeout=120s"]).succeed().await?;
    // Waits until the CRDs, and so all stores, are deleted.
    let delete = cluster.kubectl("default").args(["delete", "crd", "--ignore-not-found"]).args(CRD_SELECTOR);
    delete.limit(DELETION_LIMIT).succeed().await.map(drop)
}

async fn installed_fields(namespace: &Namespace) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let crds = Api::<CustomResourceDefinition>::all(namespace.cluster.client.clone());
    crds.get(CRD_NAME).await.map(fields).map_err(Failure::kubernetes("reading the CRD"))
}

/// The fields of the spec with their descriptions, by which the CRDs of two releases differ.
fn fields(mut crd: CustomResourceDefinition) -> BTreeMap<String, Option<String>> {
    let schema = crd.spec.versions.remove(0).schema.and_then(|schema| schema.open_api_v3_schema);
    let spec = schema.and_then(|schema| schema.properties?.remove("spec")?.properties).expect("the CRD has a spec");
    spec.into_iter().map(|(name, field)| (name, field.description)).collect()
}

/// Checks that the store's pod was neither replaced nor restarted, and that its data and PVC still exist.
async fn check_untouched(store: &Store, uid: Option<&str>) -> TestResult {
    let pod = store.pod().await?;
    assert_eq!(pod.uid().as_deref(), uid, "the pod was replaced");
    let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let restarts: i32 = containers.map(|container| container.restart_count).sum();
    assert_eq!(restarts, 0, "the pod restarted");
    assert_eq!(store.pvc().await?.metadata.deletion_timestamp, None);
    assert_eq!(store.get("order/1").await?, "kept");
    Ok(())
}
