//! Cuts off the node of the archiver, and then deploys and follows the advice of the conditions.

use std::time::{Duration, Instant, UNIX_EPOCH};

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{Failure, NotYet, until};
use serde_json::{Value, json};

use crate::doctor::plugin;
use crate::going_back::archived;
use crate::incidents::wait_until_degraded;

/// Shorter than the default toleration of 300 s.
const RESUME_LIMIT: Duration = Duration::from_secs(200);
const ARCHIVER: &str = "--selector=kvs.aryavarth.io/archiver=orders";
const TAINT: &str = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";

pub(super) async fn archive_resumes(namespace: Namespace) -> TestResult {
    let (_bucket, store) = archived(&namespace, json!({"replicas": 3})).await?;
    let node = separate_from_operator(&namespace).await?;
    namespace.cluster.link("cut", &node).succeed().await?;
    let result = Box::pin(live_without(&store, &node)).await;
    namespace.cluster.link("heal", &node).succeed().await?;
    // The node lacks the taint if the test has failed early.
    let _ = namespace.kubectl(["taint", "nodes", &node, &format!("{TAINT}-")]).succeed().await;
    namespace.kubectl(["uncordon", &node]).succeed().await?;
    namespace
        .kubectl(["wait", "--for=condition=Ready", "node", &node, "--timeout=120s"])
        .limit(READY_LIMIT)
        .succeed()
        .await?;
    result
}

/// Cordons the node of the archiver, and moves the operator away from it. Returns the node.
async fn separate_from_operator(namespace: &Namespace) -> Result<String, Failure> {
    let node =
        namespace.kubectl(["get", "pods", ARCHIVER, "--output=jsonpath={.items[0].spec.nodeName}"]).succeed().await?;
    namespace.kubectl(["drain", &node, "--pod-selector=kvs.aryavarth.io/operator"]).succeed().await?;
    Ok(node)
}

async fn live_without(store: &Store, node: &str) -> TestResult {
    let (namespace, began) = (&store.namespace, Instant::now());
    archive_reaches_the_present(store).await?;
    eprintln!("    the archive has resumed {} s after the loss of its node", began.elapsed().as_secs());

    let deploy = r#"{"spec":{"resources":{"limits":{"memory":"1Gi"}}}}"#;
    namespace.kubectl(["patch", "kvsstore/orders", "--type=merge", "--patch", deploy]).succeed().await?;
    until("a changed archiver runs beside the terminating one", RESUME_LIMIT, async || {
        let columns =
            "--output=jsonpath={range .items[*]}{.spec.containers[0].resources.limits.memory}={.status.phase} {end}";
        let pods = namespace.kubectl(["get", "pods", ARCHIVER, columns]).succeed().await?;
        if pods.contains("1Gi=Running") { Ok(()) } else { Err(NotYet(pods)) }
    })
    .await?;

    let on_node = format!("--field-selector=spec.nodeName={node}");
    let ordinal = r"--output=jsonpath={.items[*].metadata.labels.apps\.kubernetes\.io/pod-index}";
    let member = namespace.kubectl(["get", "pods", &on_node, ordinal]).succeed().await?;
    namespace.kubectl(["taint", "nodes", node, TAINT]).succeed().await?;
    wait_until_degraded(store, "Unschedulable").await?;
    plugin(store, "replace-volumes", &["orders", "--member", member.trim(), "--yes"])
        .limit(RESUME_LIMIT)
        .succeed()
        .await?;
    store.ready().await?;
    archive_reaches_the_present(store).await
}

/// Writes until the archive has the present time, without a gap.
async fn archive_reaches_the_present(store: &Store) -> TestResult {
    let now_ms = UNIX_EPOCH.elapsed().ok().map(|time| time.as_secs() * 1000 + 1000);
    until("the archive has the present", RESUME_LIMIT, async || {
        store.set("order", "new").await?;
        let status = store.client(["--output", "json", "status"]).succeed().await?;
        let archive = serde_json::from_str::<Value>(&status).unwrap_or_default()["info"]["archive"].take();
        if archive["rangeMs"][1].as_u64() > now_ms && archive["gaps"] == 0 { Ok(()) } else { Err(NotYet(status)) }
    })
    .await
}
