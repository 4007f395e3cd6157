//! Runs `status`, which prints the state of a store as the operator reports it, and suggests the next command.
//!
//! Invariant: a member or a store is shown as ready only if its pods agree, because a stopped operator leaves its last
//! status behind.

use kvs_resources::crd::{ConditionType, MemberRole};
use kvs_resources::{names, reasons};
use serde_json::{Value, json};

use super::doctor::from_status;
use super::{in_place, shards, standby};
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, Condition, StoreObject, is_pod_ready, name_of};
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};

/// Reads the store and prints its status. This needs only the permission `get` on the store.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, output: Output) -> Result<(), Error> {
    print(&compare_with_pods(cluster, cluster.store(&id.name).await?).await?, id, output)
}

/// Prints the status of each store in the namespace. This needs the permission `list` on stores.
pub(super) async fn run_all(cluster: &Cluster, output: Output) -> Result<(), Error> {
    let (stores, namespace) = (cluster.stores().await?, &cluster.namespace);
    if stores.is_empty() {
        print_info(&format!("the namespace {namespace} has no KvsStores; --namespace names another one"));
    }

    for store in stores {
        let id = StoreName { namespace: namespace.clone(), name: store.name().to_owned() };
        print(&compare_with_pods(cluster, store).await?, &id, output)?;
    }
    Ok(())
}

/// Corrects the status of a store by its pods, if the user may list them.
async fn compare_with_pods(cluster: &Cluster, store: StoreObject) -> Result<StoreObject, Error> {
    let selector = match store.spec.shards {
        Some(2..) => format!("{}={}", names::SHARD_OF, store.name()),
        _ => store.selector(),
    };
    match cluster.pods(&selector).await {
        Ok(pods) => Ok(corrected(store, &pods)),
        Err(error @ ClusterError::Forbidden { .. }) => {
            print_info(&format!("the status is not compared with the pods, and may be outdated: {error}"));
            Ok(store)
        }
        Err(error) => Err(error.into()),
    }
}

/// The store without the claims of its status that `pods` contradict.
fn corrected(store: StoreObject, pods: &[Value]) -> StoreObject {
    let mut lost = pods_reported_ready(&store);
    lost.retain(|name| !pods.iter().any(|pod| name_of(pod) == name && is_pod_ready(pod)));
    if lost.is_empty() {
        return store;
    }

    let mut object = store.json().clone();
    for member in object["status"]["members"].as_array_mut().into_iter().flatten() {
        if lost.iter().any(|name| member["name"] == *name) {
            member["ready"] = false.into();
        }
    }

    let message = format!(
        "the operator has not reported that these pods are not ready: {} (is kvs-operator running?)",
        lost.join(", ")
    );
    for condition in object["status"]["conditions"].as_array_mut().into_iter().flatten() {
        let is_about_pods = condition["type"] == "Ready" || condition["type"] == "Available";
        if is_about_pods && condition["status"] == "True" {
            condition["status"] = "Unknown".into();
            condition["reason"] = "StatusOutdated".into();
            condition["message"] = message.clone().into();
        }
    }
    StoreObject::new(object)
}

/// The pods that are ready by the status. In a ready store, each further shard has as many as shard 0.
fn pods_reported_ready(store: &StoreObject) -> Vec<String> {
    let members = store.status.members.iter().filter(|member| member.ready);
    let mut pods: Vec<String> = members.map(|member| member.name.clone()).collect();

    let count = pods.len();
    let shards = store.spec.shards.filter(|_| store.ready().is_ok()).unwrap_or(1);
    for shard in (1..shards).map(|number| names::shard(store.name(), number)) {
        pods.extend((0..names::MOST_MEMBERS).take(count).map(|ordinal| names::member(&shard, ordinal)));
    }
    pods
}

fn print(store: &StoreObject, id: &StoreName, output: Output) -> Result<(), Error> {
    let ready = store.ready().is_ok();
    let object =
        json!({"store": id.to_string(), "ready": ready, "next": next(store, id), "status": store.json()["status"]});
    output.report(&text(store, id), &object)
}

/// The next command to type, in one line.
fn next(store: &StoreObject, id: &StoreName) -> String {
    let needs_action = store.condition(reasons::ARCHIVING).is_some_and(|found| !found.holds)
        || store.has_reason(reasons::ARCHIVING, reasons::STORE_REPLACED)
        || store.has_reason(ConditionType::StorageResized, reasons::GROWTH_REFUSED);
    if store.ready().is_ok() && !needs_action || standby::keeps_up(store) {
        return "nothing".to_owned();
    }
    from_status(store, id).into_iter().next().map_or_else(|| id.plugin("doctor"), |cause| cause.next)
}

/// Describes the status of a store as text.
pub(super) fn text(store: &StoreObject, id: &StoreName) -> String {
    let status = &store.status;
    let summary = match store.ready() {
        Ok(ready) => format!("Ready, {}", ready.message),
        Err(why) => format!("not Ready, {why}"),
    };
    let storage = status.storage.as_ref();
    let requested = shown(storage.map(|storage| &storage.requested));
    let capacity = shown(storage.and_then(|storage| storage.capacity.as_ref()));
    let class = shown(storage.and_then(|storage| storage.storage_class_name.as_ref()));
    let mut lines = vec![
        format!("{id}: {summary}"),
        format!("version  {} ({})", shown(status.version.as_ref()), shown(status.image.as_ref())),
        format!("clients  {}", shown(status.endpoints.as_ref().map(|endpoints| &endpoints.client))),
        format!("storage  {requested} requested, {capacity} provisioned, class {class}"),
    ];
    let bootstrap = status.restored.as_ref().map(|restored| {
        let path = restored.newest_path.as_ref().unwrap_or(&restored.path);
        match &restored.point {
            Some(point) => format!("restored from the archive in {path}, to {point}"),
            None => format!("restored from the backup {path}"),
        }
    });
    lines.extend(in_place::latest(store).map(|restore| restore.summary()).or(bootstrap));
    lines.extend(standby::line(store));
    lines.extend(shards::lines(store));
    for member in &status.members {
        let ready = if member.ready { "ready" } else { "not ready" };
        // The group keeps the role of a dead member. Only a learner is not ready because of its role.
        let role = member.role.filter(|role| member.ready || *role == MemberRole::Learner);
        let role = role.map(|role| format!(" {role:?}").to_lowercase()).unwrap_or_default();
        let [node, pvc, size] =
            [&member.node, &member.volume_claim, &member.volume_capacity].map(|it| shown(it.as_ref()));
        lines.push(format!("member   {} {ready}{role} on {node}, volume {pvc} ({size})", member.name));
    }
    for condition in &status.conditions {
        let known = Condition::new(condition, store.metadata.generation);
        let age = if known.is_current { "" } else { " (of an older spec)" };
        lines.push(format!("{:<21}{:<8}{}{age}", condition.type_, condition.status, known.summary()));
    }
    for warning in store.warnings() {
        lines.push(format!("warning  {}: {}", warning.reason, warning.message));
    }
    lines.push(format!("next: {}", next(store, id)));
    // The status can contain untrusted text, because other programs can write to it.
    escape::join(&lines)
}

fn shown(field: Option<&String>) -> &str {
    field.map_or("-", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_shows_the_role_of_a_member_unless_it_is_down() {
        for (ready, role, expected) in [
            (true, "Leader", "orders-0 ready leader on node1"),
            (false, "Follower", "orders-0 not ready on node1"),
            (false, "Learner", "orders-0 not ready learner on node1"),
        ] {
            let member = json!({"name": "orders-0", "ready": ready, "role": role, "node": "node1"});
            let store = StoreObject::new(json!({"status": {"members": [member]}}));
            let text = text(&store, &"shop/orders".parse().unwrap());
            assert!(text.contains(expected), "{text}");
        }
    }

    #[test]
    fn status_does_not_repeat_a_ready_that_the_pods_contradict() {
        let ready = json!({"type": "Ready", "status": "True", "reason": "AllMembersReady", "message": "1/1", "observedGeneration": 1});
        let store = StoreObject::example(json!({
            "metadata": {"name": "orders", "generation": 1},
            "spec": {"shards": 2},
            "status": {"members": [{"name": "orders-0", "ready": true}], "conditions": [ready]},
        }));
        let pod = |name, ready| json!({"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": ready}]}});
        let shown = |pods: &[Value]| text(&corrected(store.clone(), pods), &"shop/orders".parse().unwrap());
        assert!(shown(&[pod("orders-0", "True"), pod("orders-s1-0", "True")]).starts_with("shop/orders: Ready"));

        let unready = shown(&[pod("orders-0", "False"), pod("orders-s1-0", "True")]);
        let parts =
            ["shop/orders: not Ready, StatusOutdated", "member   orders-0 not ready", "next: kubectl kvs doctor"];
        assert!(parts.iter().all(|part| unready.contains(part)), "{unready}");
        assert!(shown(&[pod("orders-0", "True")]).contains("are not ready: orders-s1-0 ("));
    }

    #[test]
    fn status_text_escapes_control_characters() {
        let store = json!({"metadata": {"generation": 2}, "status": {
            "version": "0.1.0", "image": "registry/kvs-server:0.1.0",
            "endpoints": {"client": "orders.shop.svc:4000", "peers": "orders-peers"},
            "storage": {"requested": "64Mi", "capacity": "64Mi", "storageClassName": "fast"},
            "members": [{"name": "orders-0", "ready": true, "node": "node1", "volumeClaim": "data-orders-0"}],
            "conditions": [
                {"type": "Ready", "status": "True", "reason": "AllMembersReady", "message": "1/1 members ready",
                 "observedGeneration": 2},
                {"type": "Degraded", "status": "False", "reason": "AsExpected", "message": "all\u{1b}[2J well",
                 "observedGeneration": 1},
            ],
        }});
        assert_eq!(
            text(&StoreObject::example(store), &"shop/orders".parse().unwrap()),
            "shop/orders: Ready, 1/1 members ready\n\
             version  0.1.0 (registry/kvs-server:0.1.0)\n\
             clients  orders.shop.svc:4000\n\
             storage  64Mi requested, 64Mi provisioned, class fast\n\
             member   orders-0 ready on node1, volume data-orders-0 (-)\n\
             Ready                True    AllMembersReady: 1/1 members ready\n\
             Degraded             False   AsExpected: all\\u{1b}[2J well (of an older spec)\n\
             next: nothing"
        );
        assert!(text(&StoreObject::new(json!({})), &"shop/orders".parse().unwrap()).contains("kvs-operator"));
    }
}
