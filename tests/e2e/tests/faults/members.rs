//! Kills the operator after each of its writes while a store with real pods gains, replaces and loses members.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::Verdict;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{NotYet, until};
use serde_json::json;

use crate::crash::{assert_killed_often, kill_at};
use crate::fixture::Fixture;

const KEYS: u32 = 5;

/// Scales a store to three members, replaces its pods, and restores its backup into a second store with three members.
/// Then scales the first store back to one member. The store keeps its data and its id.
pub(super) async fn scaling_survives_crashes(namespace: Namespace) -> TestResult {
    let fixture = Fixture::new(&namespace, "members").await?;
    fixture.allow_pods().await?;
    let on_start = kill_at(&fixture, 1, Verdict::KillAfter);
    // Does not use `fixture.store`, because its volume can't be mounted.
    let orders = &fixture.store.namespace.store("real");
    let steps = async {
        orders.apply("{}").await?;
        orders.ready().await?;
        for number in 0..KEYS {
            orders.set(&format!("order/{number}"), "kept").await?;
        }
        let id = orders.server_status().await?["storeId"].clone();
        orders.apply("{replicas: 3}").await?;
        check_members(orders, 3).await?;
        orders.apply("{replicas: 3, threadPool: {strategy: rayon}}").await?;
        check_members(orders, 3).await?;
        back_up(orders).await?;
        let copy = orders.namespace.store("copy");
        copy.apply("{replicas: 3, bootstrap: {backupRef: {name: monday}}}").await?;
        check_members(&copy, 3).await?;
        orders.apply("{threadPool: {strategy: rayon}}").await?;
        check_members(orders, 1).await?;
        assert_eq!(orders.server_status().await?["storeId"], id);
        Ok(())
    };
    fixture.with_operator(on_start, steps).await?;
    assert_killed_often(&fixture, "members");
    fixture.tear_down().await
}

/// Waits until the store has `count` members and one leader, then checks the store's keys.
async fn check_members(store: &Store, count: usize) -> TestResult {
    until(format!("{} has {count} members", store.name), READY_LIMIT, async || {
        let status = store.ready().await?.data["status"].clone();
        let members = status["members"].as_array().cloned().unwrap_or_default();
        let leaders = members.iter().filter(|member| member["role"] == "Leader").count();
        let is_complete =
            members.len() == count && members.iter().all(|member| member["ready"] == true) && leaders == 1;
        if is_complete { Ok(()) } else { Err(NotYet(status.to_string())) }
    })
    .await?;
    assert_eq!(store.client(["count"]).succeed().await?.trim(), KEYS.to_string());
    Ok(())
}

/// Creates a backup of the store, named `monday`.
async fn back_up(store: &Store) -> TestResult {
    let pvc = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}},
    });
    store.namespace.apply(pvc.to_string()).await?;
    let backup = json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": "monday"},
        "spec": {"storeRef": {"name": store.name}, "target": {"persistentVolumeClaim": {"claimName": "backups"}}},
    });
    store.namespace.apply(backup.to_string()).await?;
    let wait = ["wait", "kvsbackup/monday", "--for=condition=Complete", "--timeout=120s"];
    store.namespace.kubectl(wait).limit(READY_LIMIT).succeed().await.map(drop)
}
