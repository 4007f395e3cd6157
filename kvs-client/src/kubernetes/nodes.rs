//! Finds out whether the node of a pod works. Without the permission to read nodes, only the pod is examined.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::ListParams;
use serde_json::Value;

use super::logs;
use crate::cluster::Permission;
use crate::connection::api_server::{Cluster, json, name_of};

/// A node that works responds within this time.
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);
const GET_NODE: Permission = Permission { verb: "get", resource: "nodes", group: "", is_cluster_wide: true };

/// Names the node of a pod if that node is not ready.
pub(super) async fn silence(cluster: &Cluster, pod: &Value) -> Option<String> {
    let name = pod["spec"]["nodeName"].as_str()?;
    is_silent(pod, &read(cluster, name).await).then(|| format!("node {name} is not ready"))
}

/// Why a pod, once it has stopped, could not start again in its place.
pub(super) async fn obstacle(cluster: &Cluster, pod: &Value) -> Option<String> {
    let Some(name) = pod["spec"]["nodeName"].as_str() else {
        let cause = condition(pod, "PodScheduled")["message"].as_str().unwrap_or("it is not scheduled yet");
        return Some(format!("its pod has no node ({cause})"));
    };
    let node = read(cluster, name).await;
    if is_silent(pod, &node) {
        return Some(format!("node {name} is not ready"));
    }
    if let Some(taint) = repelling_taint(&node, pod) {
        return Some(format!("node {name} takes no new pods, because it has the taint {}", taint["key"].as_str()?));
    }
    (!responds(cluster, pod).await).then(|| format!("node {name} does not respond"))
}

/// Says so if each node has a taint that repels a pod. Returns `None` if the nodes can't be listed.
pub(super) async fn without_node(cluster: &Cluster, pod: &Value) -> Option<String> {
    let permission = Permission { verb: "list", ..GET_NODE };
    let nodes = cluster.call(permission, Api::<Node>::all(cluster.client.clone()).list(&ListParams::default())).await;
    let nodes = json(nodes.ok()?.items);
    let taints: Option<Vec<&Value>> = items(&nodes).map(|node| repelling_taint(node, pod)).collect();
    Some(format!(
        "each node has a taint that the store does not tolerate, such as {}",
        taints?.last()?["key"].as_str()?
    ))
}

fn repelling_taint<'a>(node: &'a Value, pod: &Value) -> Option<&'a Value> {
    let is_tolerated = |taint| items(&pod["spec"]["tolerations"]).any(|toleration| tolerates(toleration, taint));
    let repels = |taint: &Value| taint["effect"] == "NoSchedule" || taint["effect"] == "NoExecute";
    items(&node["spec"]["taints"]).find(|taint| repels(taint) && !is_tolerated(*taint))
}

/// Whether the node of a pod responds. Kubernetes marks a lost node as not ready only after about 40 s, but it passes a
/// request for a log to the node at once. A node also responds for a container that has not started.
async fn responds(cluster: &Cluster, pod: &Value) -> bool {
    let response = tokio::time::timeout(RESPONSE_LIMIT, logs::read(cluster, name_of(pod), false, 1)).await;
    response.is_ok_and(|log| !log.is_err_and(|error| error.may_be_temporary()))
}

/// Null if the node can't be read.
async fn read(cluster: &Cluster, name: &str) -> Value {
    cluster.call(GET_NODE, Api::<Node>::all(cluster.client.clone()).get(name)).await.map(json).unwrap_or_default()
}

fn is_silent(pod: &Value, node: &Value) -> bool {
    if let Some(status) = condition(node, "Ready")["status"].as_str() {
        return status != "True";
    }
    // The node controller marks the pod as not ready, while the node's last report about the containers stays.
    let ready = condition(pod, "Ready");
    ready["status"] == "False"
        && ready["reason"] != "ReadinessGatesNotReady"
        && condition(pod, "ContainersReady")["status"] == "True"
}

fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let covers = |field: &str| toleration[field].is_null() || toleration[field] == taint[field];
    covers("key") && covers("effect") && (toleration["operator"] == "Exists" || toleration["value"] == taint["value"])
}

fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    items(&object["status"]["conditions"]).find(|condition| condition["type"] == name).unwrap_or(&Value::Null)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn two_of_the_three_effects_repel_a_pod_without_a_toleration() {
        let tolerant = json!({"spec": {"tolerations": [{"key": "team", "operator": "Exists"}]}});
        for (effect, repels) in [("NoSchedule", true), ("NoExecute", true), ("PreferNoSchedule", false)] {
            let node = json!({"spec": {"taints": [{"key": "team", "effect": effect}]}});
            assert_eq!(repelling_taint(&node, &json!({})).is_some(), repels, "{effect}");
            assert_eq!(repelling_taint(&node, &tolerant), None);
        }
    }
}
