//! Tests the Helm charts kvs-operator and kvs-store. `operator_installs` also installs the operator and the admission
//! policy that the other tests use.

use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kvs_e2e::Failure;
use kvs_e2e::cluster::{CRD_NAME, Helm, OPERATOR_NAMESPACE, OPERATOR_RELEASE, chart};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;

use super::restricted;

/// The time limit of `helm test`, which creates pods and, for the operator's chart, a store.
const HELM_TEST_LIMIT: Duration = Duration::from_secs(150);

/// The operator's chart installs into a namespace that admits only restricted pods. Its containers have a read-only
/// root file system, and mount a service account token only if they use it. After the installation, the CRDs are
/// established and the operator is ready.
pub(super) async fn operator_installs(namespace: Namespace) -> TestResult {
    let cluster = &namespace.cluster;
    restricted::install_admission_policy(&namespace).await?;
    cluster.install_operator(Helm::Four).await?;

    let crds = Api::<CustomResourceDefinition>::all(cluster.client.clone());
    let crd = crds.get(CRD_NAME).await.map_err(Failure::kubernetes("reading the CRD"))?;
    let conditions = crd.status.and_then(|status| status.conditions).unwrap_or_default();
    let established = conditions.iter().find(|condition| condition.type_ == "Established");
    assert!(established.is_some_and(|condition| condition.status == "True"), "{conditions:?}");

    let deployments = Api::<Deployment>::namespaced(cluster.client.clone(), OPERATOR_NAMESPACE);
    let deployment = deployments.get(OPERATOR_RELEASE).await.map_err(Failure::kubernetes("reading the operator"))?;
    assert_eq!(deployment.status.and_then(|status| status.ready_replicas), Some(2), "Helm must wait for both replicas");

    // The chart's aggregated ClusterRoles extend the built-in roles `view` and `edit` with the permissions checked
    // here.
    for role in ["view", "edit"] {
        let (clusterrole, group) = (format!("--clusterrole={role}"), format!("--group={role}"));
        namespace.kubectl(["create", "rolebinding", role, &clusterrole, &group]).succeed().await?;
    }
    for (role, action, expected) in [
        ("view", "list kvsstores.kvs.aryavarth.io", "yes"),
        ("view", "create kvsbackups.kvs.aryavarth.io", "no"),
        ("edit", "create kvsbackups.kvs.aryavarth.io", "yes"),
        ("edit", "patch kvsstores.kvs.aryavarth.io --subresource=scale", "yes"),
    ] {
        let group = format!("--as-group={role}");
        let can_i = namespace.kubectl(["auth", "can-i", "--as=somebody", &group]).args(action.split(' ')).run().await?;
        assert!(can_i.stdout.starts_with(expected), "{role}, {action}: {}{}", can_i.stdout, can_i.stderr);
    }
    Ok(())
}

/// `helm test` of the operator's chart creates a store, waits until it is Ready, and deletes it with its data.
pub(super) async fn operator_passes_its_test(namespace: Namespace) -> TestResult {
    let helm = namespace.cluster.helm(Helm::Four, OPERATOR_NAMESPACE);
    let output = helm.args(["test", OPERATOR_RELEASE, "--timeout", "140s"]).limit(HELM_TEST_LIMIT).succeed().await?;
    assert!(output.contains("Phase:") && output.contains("Succeeded"), "{output}");
    let stores = namespace.cluster.stores(OPERATOR_NAMESPACE).list(&kube::api::ListParams::default()).await;
    let remaining = stores.map_err(Failure::kubernetes("listing stores"))?.items;
    assert!(remaining.is_empty(), "the test left {remaining:?}");
    Ok(())
}

/// A release of the chart kvs-store creates a store that passes `helm test`. Uninstalling the release keeps the data.
pub(super) async fn store_passes_its_test(namespace: Namespace) -> TestResult {
    let helm = |arguments: &[&str]| namespace.cluster.helm(Helm::Four, &namespace.name).args(arguments);
    let values = ["--set=engine=sled", "--set=threadPool.strategy=rayon", "--set=storage.size=64Mi"];
    helm(&["install", "orders"]).args([chart("kvs-store")]).args(values).succeed().await?;
    let store = namespace.store("orders");
    store.ready().await?;
    let output = helm(&["test", "orders", "--timeout", "140s"]).limit(HELM_TEST_LIMIT).succeed().await?;
    assert!(output.contains("Phase:") && output.contains("Succeeded"), "{output}");
    let status = store.server_status().await?;
    assert_eq!(
        (&status["engine"], &status["pool"]),
        (&"sled".into(), &"rayon".into()),
        "the chart's values must reach the server"
    );

    helm(&["uninstall", "orders", "--wait"]).succeed().await?;
    let pvc = store.pvc().await?;
    assert_eq!(pvc.metadata.deletion_timestamp, None, "uninstalling the chart must keep the data");
    Ok(())
}
