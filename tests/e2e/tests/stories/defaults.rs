//! Tests stores whose manifests leave everything to the defaults.

use kube::ResourceExt as _;
use kvs_e2e::cluster::{Helm, chart};
use kvs_e2e::forward::PortForward;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{Failure, NotYet, until};
use kvs_protocol::config::CLIENT_PORT;
use serde_json::{Value, json};

use super::incidents::wait_until_degraded;

/// The store `orders` with a small volume and these further fields.
fn manifest(mut spec: Value) -> String {
    spec["storage"] = json!({"size": "64Mi"});
    let metadata = json!({"name": "orders"});
    json!({"apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsStore", "metadata": metadata, "spec": spec})
        .to_string()
}

/// Checks that the store serves `kvs-client --store`, and returns whether it also serves a client without a token.
async fn is_open(store: &Store) -> Result<bool, Failure> {
    store.ready().await?;
    store.set("order/1", "kept").await?;

    let forward = PortForward::start(&store.namespace, "service/orders", CLIENT_PORT).await?;
    let anonymous = store.namespace.cluster.kvs_client().args(["--addr", &forward.address.to_string()]);
    let output = anonymous.args(["get", "order/1", "--output=json"]).run().await?;
    assert!(output.stdout.contains("kept") || output.stderr.contains("unauthenticated"), "{}", output.stderr);
    Ok(output.stdout.contains("kept"))
}

pub(super) async fn token_with_kubectl(namespace: Namespace) -> TestResult {
    token_survives_applies(&namespace, &[]).await
}

pub(super) async fn token_with_server_side_apply(namespace: Namespace) -> TestResult {
    token_survives_applies(&namespace, &["--server-side"]).await
}

/// The token stays through a changed manifest and its revert. Only `mode: None` opens the store.
async fn token_survives_applies(namespace: &Namespace, flags: &[&str]) -> TestResult {
    let apply = |spec| namespace.kubectl(["apply", "--filename=-"]).args(flags).input(manifest(spec)).succeed();
    let store = namespace.store("orders");
    apply(json!({})).await?;
    assert!(!is_open(&store).await?);
    wait_for_warning(&store, "ClientsRefused").await?;

    let pod = store.pod().await?.uid();
    for spec in [json!({}), json!({"logging": {"level": "debug"}}), json!({})] {
        apply(spec).await?;
        assert!(!is_open(&store).await?);
    }
    assert_eq!(store.pod().await?.uid(), pod, "these applies must restart no pod");

    apply(json!({"auth": {"mode": "None"}})).await?;
    store.replacement_pod(&pod.unwrap_or_default()).await?;
    assert!(is_open(&store).await?);
    Ok(())
}

async fn wait_for_warning(store: &Store, reason: &str) -> TestResult {
    until(format!("the store warns of {reason}"), READY_LIMIT, async || {
        let warnings = store.read().await?.data["status"]["warnings"].to_string();
        if warnings.contains(reason) { Ok(()) } else { Err(NotYet(warnings)) }
    })
    .await
}

pub(super) async fn token_with_helm_3(namespace: Namespace) -> TestResult {
    token_survives_releases(&namespace, Helm::Three).await
}

pub(super) async fn token_with_helm_4(namespace: Namespace) -> TestResult {
    token_survives_releases(&namespace, Helm::Four).await
}

/// The token stays through an upgrade and a rollback, and the chart's test has it each time.
async fn token_survives_releases(namespace: &Namespace, version: Helm) -> TestResult {
    let helm = |arguments: &[&str]| namespace.cluster.helm(version, &namespace.name).args(arguments).limit(READY_LIMIT);
    let release = |value: &str| {
        helm(&["upgrade", "--install", "orders", "--set=storage.size=64Mi", "--set", value]).args([chart("kvs-store")])
    };
    let store = namespace.store("orders");

    for step in [release("logging.level=info"), release("logging.level=debug"), helm(&["rollback", "orders", "1"])] {
        step.succeed().await?;
        assert!(!is_open(&store).await?);
        helm(&["test", "orders"]).succeed().await?;
    }

    let pod = store.pod().await?.uid().unwrap_or_default();
    release("auth.mode=None").succeed().await?;
    store.replacement_pod(&pod).await?;
    assert!(is_open(&store).await?);
    helm(&["test", "orders"]).succeed().await.map(drop)
}

/// A single server refuses a new volume until its KvsStore is created again.
pub(super) async fn lost_volume_is_reported(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    namespace.apply(manifest(json!({}))).await?;
    assert!(!is_open(&store).await?);
    let mark = ["wait", "configmap/orders-config", "--for=jsonpath={.data.has-data}=true", "--timeout=60s"];
    namespace.kubectl(mark).limit(READY_LIMIT).succeed().await?;

    namespace.kubectl(["delete", "pvc", "--all", "--wait=false"]).succeed().await?;
    namespace.kubectl(["delete", "pod", "--all"]).succeed().await?;
    let message = wait_until_degraded(&store, "ServerFailed").await?;
    assert!(message.contains("kubectl kvs restore") && message.contains("start empty"), "{message}");

    namespace.kubectl(["delete", "kvsstore", "orders", "--cascade=foreground"]).succeed().await?;
    namespace.apply(manifest(json!({}))).await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "Key not found");
    Ok(())
}
