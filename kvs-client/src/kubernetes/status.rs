//! Runs `status`, which prints the state of a store as the operator reports it, and suggests the next command.

use serde_json::{Value, json};

use super::doctor::from_status;
use super::{in_place, shards, standby};
use crate::cluster::StoreName;
use crate::connection::api_server::{Cluster, Condition, STORE, name_of};
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};

/// Reads the store and prints its status. This needs only the permission `get` on the store.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, output: Output) -> Result<(), Error> {
    print(&cluster.get(STORE, &id.name).await?, id, output)
}

/// Prints the status of each store in the namespace. This needs the permission `list` on stores.
pub(super) async fn run_all(cluster: &Cluster, output: Output) -> Result<(), Error> {
    let (stores, namespace) = (cluster.all(STORE).await?, &cluster.namespace);
    if stores.is_empty() {
        print_info(&format!("the namespace {namespace} has no KvsStores; --namespace names another one"));
    }
    stores.iter().try_for_each(|store| {
        print(store, &StoreName { namespace: namespace.clone(), name: name_of(store).to_owned() }, output)
    })
}

fn print(store: &Value, id: &StoreName, output: Output) -> Result<(), Error> {
    let ready = Condition::ready(store).is_ok();
    let object = json!({"store": id.to_string(), "ready": ready, "next": next(store, id), "status": store["status"]});
    output.report(&text(store, id), &object)
}

/// The next command to type, in one line.
fn next(store: &Value, id: &StoreName) -> String {
    let has_reason = |name, reason: &str| Condition::find(store, name).is_some_and(|found| found.reason == reason);
    let needs_action = Condition::find(store, "Archiving").is_some_and(|found| !found.holds)
        || has_reason("Archiving", "StoreReplaced")
        || has_reason("StorageResized", "GrowthRefused");
    if Condition::ready(store).is_ok() && !needs_action || standby::keeps_up(store) {
        return "nothing".to_owned();
    }
    from_status(store, id).into_iter().next().map_or_else(|| id.plugin("doctor"), |cause| cause.next)
}

/// Describes the status of a store as text.
pub(super) fn text(store: &Value, id: &StoreName) -> String {
    let at = |path: &str| store.pointer(path).and_then(Value::as_str).unwrap_or("-");
    let summary = match Condition::ready(store) {
        Ok(ready) => format!("Ready, {}", ready.message),
        Err(why) => format!("not Ready, {why}"),
    };
    let (requested, capacity) = (at("/status/storage/requested"), at("/status/storage/capacity"));
    let mut lines = vec![
        format!("{id}: {summary}"),
        format!("version  {} ({})", at("/status/version"), at("/status/image")),
        format!("clients  {}", at("/status/endpoints/client")),
        format!(
            "storage  {requested} requested, {capacity} provisioned, class {}",
            at("/status/storage/storageClassName")
        ),
    ];
    let restored = &store["status"]["restored"];
    let backup = restored["newestPath"].as_str().or(restored["path"].as_str());
    let bootstrap = backup.map(|path| match restored["point"].as_str() {
        Some(point) => format!("restored from the archive in {path}, to {point}"),
        None => format!("restored from the backup {path}"),
    });
    lines.extend(in_place::latest(store).map(|restore| restore.summary()).or(bootstrap));
    lines.extend(standby::line(store));
    lines.extend(shards::lines(store));
    for member in store["status"]["members"].as_array().into_iter().flatten() {
        let at = |field: &str| member[field].as_str().unwrap_or("-");
        let ready = if member["ready"] == true { "ready" } else { "not ready" };
        let (node, pvc, size) = (at("node"), at("volumeClaim"), at("volumeCapacity"));
        let role = member["role"].as_str().map_or_else(String::new, |role| format!(" {}", role.to_lowercase()));
        lines.push(format!("member   {} {ready}{role} on {node}, volume {pvc} ({size})", at("name")));
    }
    for condition in store["status"]["conditions"].as_array().into_iter().flatten() {
        let kind = condition["type"].as_str().unwrap_or_default();
        let Some(known) = Condition::find(store, kind) else { continue };
        let age = if known.is_current { "" } else { " (of an older spec)" };
        lines.push(format!("{kind:<21}{:<8}{}{age}", condition["status"].as_str().unwrap_or("-"), known.summary()));
    }
    lines.push(format!("next: {}", next(store, id)));
    // The status can contain untrusted text, because other programs can write to it.
    escape::join(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_shows_the_role_of_a_member() {
        let member = json!({"name": "orders-0", "ready": true, "role": "Leader", "node": "node1"});
        let text = text(&json!({"status": {"members": [member]}}), &"shop/orders".parse().unwrap());
        assert!(text.contains("orders-0 ready leader on node1"), "{text}");
    }

    #[test]
    fn status_text_escapes_control_characters() {
        let store = json!({"metadata": {"generation": 2}, "status": {
            "version": "0.1.0", "image": "registry/kvs-server:0.1.0",
            "endpoints": {"client": "orders.shop.svc:4000"},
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
            text(&store, &"shop/orders".parse().unwrap()),
            "shop/orders: Ready, 1/1 members ready\n\
             version  0.1.0 (registry/kvs-server:0.1.0)\n\
             clients  orders.shop.svc:4000\n\
             storage  64Mi requested, 64Mi provisioned, class fast\n\
             member   orders-0 ready on node1, volume data-orders-0 (-)\n\
             Ready                True    AllMembersReady: 1/1 members ready\n\
             Degraded             False   AsExpected: all\\u{1b}[2J well (of an older spec)\n\
             next: nothing"
        );
        assert!(text(&json!({}), &"shop/orders".parse().unwrap()).contains("kvs-operator"));
    }
}
