//! Tests drained and disconnected nodes. This affects all pods on the node, so `make torture-operator` runs these tests
//! alone.

use std::time::Duration;

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{Store, condition};
use kvs_e2e::{Failure, NotYet, until};

use super::incidents::{store_with_one_key, wait_until_degraded, wait_until_healthy};

/// How long to wait for Kubernetes to report a node as unreachable. By default, Kubernetes takes 50 s.
const UNREACHABLE_LIMIT: Duration = Duration::from_secs(180);

/// The store does not block the drain. The member's volume ties it to the drained node, so the status reports
/// `Unschedulable`. The member recovers when the node is uncordoned.
pub(super) async fn drained(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let node = node(&store).await?;
    // The drain affects only the pods with this label, because other pods do not matter here.
    let selector = "--pod-selector=kvs.aryavarth.io/drained=true";
    let label = ["label", "pod", &store.pod_name(), "kvs.aryavarth.io/drained=true"];
    namespace.kubectl(label).succeed().await?;
    let drain = ["drain", &node, selector, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=50s"];
    let result = async {
        namespace.kubectl(drain).succeed().await?;
        let message = wait_until_degraded(&store, "Unschedulable").await?;
        assert!(message.contains(&store.pod_name()), "{message}");
        Ok(())
    }
    .await;
    namespace.kubectl(["uncordon", &node]).succeed().await?;
    result?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await
}

/// The store's status names the disconnected node, both before and after Kubernetes evicts the pod. The member recovers
/// when the node reconnects.
pub(super) async fn cut_off(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    let toleration = |key: &str| {
        format!("{{key: node.kubernetes.io/{key}, operator: Exists, effect: NoExecute, tolerationSeconds: 15}}")
    };
    let tolerations = format!("{}, {}", toleration("unreachable"), toleration("not-ready"));
    store.apply(&format!("{{scheduling: {{tolerations: [{tolerations}]}}}}")).await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let node = node(&store).await?;
    let pod = store.pod().await?.metadata.uid.unwrap_or_default();

    namespace.cluster.link("cut", &node).succeed().await?;
    let result = async {
        wait_for_node_reason(&store, "NodeSilent", &node).await?;
        wait_for_node_reason(&store, "NodeLost", &node).await?;
        let available = condition(&store.read().await?, "Available");
        assert_eq!(
            available["status"], "False",
            "the store must be unavailable, because its volume can't move: {available}"
        );
        Ok(())
    }
    .await;
    namespace.cluster.link("heal", &node).succeed().await?;
    result?;
    store.replacement_pod(&pod).await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await
}

async fn node(store: &Store) -> Result<String, Failure> {
    let node = store.pod().await?.spec.and_then(|spec| spec.node_name);
    node.ok_or_else(|| Failure::Unexpected("the pod is not scheduled".into()))
}

/// Waits until `Degraded` has this reason and names the node. Kubernetes may take long to detect the failure.
async fn wait_for_node_reason(store: &Store, reason: &str, node: &str) -> TestResult {
    until(format!("Degraded has the reason {reason}"), UNREACHABLE_LIMIT, async || {
        let degraded = condition(&store.read().await?, "Degraded");
        let names_node = degraded["message"].as_str().is_some_and(|message| message.contains(node));
        if degraded["reason"] == reason && names_node { Ok(()) } else { Err(NotYet(degraded.to_string())) }
    })
    .await?;
    wait_until_degraded(store, reason).await.map(drop)
}
