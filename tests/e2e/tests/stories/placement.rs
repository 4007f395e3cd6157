//! Tests on which nodes the members of a store run, and how many of them a drain may evict.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};
use serde_json::json;

use super::access::wait_for_reason;
use super::group::{members, wait_for_voters};
use super::group_faults::diagnosed;

const ZONE: &str = "topology.kubernetes.io/zone";

/// With five members, a second eviction is refused. A deleted PodDisruptionBudget returns.
pub(super) async fn evictions_are_limited(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{replicas: 5}").await?;
    wait_for_voters(&store, 5).await?;
    namespace.kubectl(["delete", "poddisruptionbudget", "orders"]).succeed().await?;
    until("the budget allows one eviction", READY_LIMIT, async || {
        let budget = ["get", "poddisruptionbudget", "orders", "--output=jsonpath={.status.disruptionsAllowed}"];
        let allowed = namespace.kubectl(budget).succeed().await?;
        if allowed == "1" { Ok(()) } else { Err(NotYet(allowed)) }
    })
    .await?;
    let evict = |pod: &str| {
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction", namespace.name);
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        namespace.kubectl(["create", "--raw", &path, "--filename=-"]).input(eviction.to_string())
    };
    // The finalizer keeps the evicted member away until the second eviction has been refused.
    let finalizers = |list: &str| format!(r#"{{"metadata": {{"finalizers": {list}}}}}"#);
    let patch = async |list| {
        namespace.kubectl(["patch", "pod/orders-0", "--type=merge", "--patch", &finalizers(list)]).succeed().await
    };
    patch(r#"["example.com/hold"]"#).await?;
    let evictions = (evict("orders-0").succeed().await, evict("orders-1").run().await);
    patch("null").await?;
    let (_, second) = (evictions.0?, evictions.1?);
    assert!(second.stderr.contains("disruption budget"), "{}", second.stderr);
    Ok(())
}

/// The nodes are in the zones a, a and b. The test labels the nodes, so it must run alone.
pub(super) async fn members_are_spread(namespace: Namespace) -> TestResult {
    namespace.kubectl(["label", "nodes", "node1", "node2", &format!("{ZONE}=a")]).succeed().await?;
    namespace.kubectl(["label", "nodes", "node3", &format!("{ZONE}=b")]).succeed().await?;
    let result = spread_over_two_zones(&namespace).await;
    namespace.kubectl(["label", "nodes", "--all", &format!("{ZONE}-")]).succeed().await?;
    result
}

async fn spread_over_two_zones(namespace: &Namespace) -> TestResult {
    let [preferred, crowded, required] = ["preferred", "crowded", "required"].map(|name| namespace.store(name));
    preferred.apply("{replicas: 3}").await?;
    crowded.apply(&format!("{{replicas: 3, scheduling: {{nodeSelector: {{{ZONE}: a}}}}}}")).await?;
    required.apply(&format!("{{replicas: 3, scheduling: {{spread: Required, nodeSelector: {{{ZONE}: a}}}}}}")).await?;

    preferred.ready().await?;
    assert_eq!(nodes(&preferred).await?, ["node1", "node2", "node3"]);
    let warning = condition(&preferred.read().await?, "ConfigurationWarning");
    assert_eq!(warning["reason"], "MajorityInOneZone", "{warning}");

    crowded.ready().await?;
    wait_for_reason(&crowded, "ConfigurationWarning", "MajorityOnOneNode").await?;

    diagnosed(&required, "Unschedulable").await?;
    until("two members have different nodes", READY_LIMIT, async || {
        let nodes = nodes(&required).await?;
        if nodes == ["node1", "node2"] { Ok(()) } else { Err(NotYet(nodes.join(" "))) }
    })
    .await
}

/// The nodes of the scheduled members, sorted.
async fn nodes(store: &Store) -> Result<Vec<String>, Failure> {
    let members = members(store).await?;
    let mut nodes: Vec<String> =
        members.iter().filter_map(|member| Some(member["node"].as_str()?.to_owned())).collect();
    nodes.sort();
    Ok(nodes)
}
