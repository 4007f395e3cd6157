//! Kills the operator after each of its writes while a store with real pods gains, replaces and loses members.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::Verdict;
use kvs_e2e::runner::Told;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{NotYet, until};
use serde_json::json;

use crate::crash::{kill_at, was_killed};
use crate::ground::Ground;

const KEYS: u32 = 5;

/// Scales a store to three members, replaces its pods, restores its backup into another store with three members, and
/// scales it back to one member. The store keeps its data and its id.
pub(super) async fn come_and_go(namespace: Namespace) -> Told {
    let ground = Ground::new(&namespace, "members").await?;
    ground.allow_pods().await?;
    let begins = kill_at(&ground, 1, Verdict::KillAfter);
    // Does not use `ground.store`, because its volume can't be mounted.
    let orders = &ground.store.namespace.store("real");
    let life = async {
        orders.apply("{}").await?;
        orders.ready().await?;
        for number in 0..KEYS {
            orders.set(&format!("order/{number}"), "kept").await?;
        }
        let id = orders.server_status().await?["storeId"].clone();
        orders.apply("{replicas: 3}").await?;
        is_whole(orders, 3).await?;
        orders.apply("{replicas: 3, threadPool: {strategy: rayon}}").await?;
        is_whole(orders, 3).await?;
        back_up(orders).await?;
        let copy = orders.namespace.store("copy");
        copy.apply("{replicas: 3, bootstrap: {backupRef: {name: monday}}}").await?;
        is_whole(&copy, 3).await?;
        orders.apply("{threadPool: {strategy: rayon}}").await?;
        is_whole(orders, 1).await?;
        assert_eq!(orders.server_status().await?["storeId"], id);
        Ok(())
    };
    ground.with_operator(begins, life).await?;
    was_killed(&ground, "members");
    ground.leave().await
}

/// Waits until the store has this number of members and one leader, and checks its keys.
async fn is_whole(store: &Store, count: usize) -> Told {
    until(format!("{} has {count} members", store.name), READY_LIMIT, async || {
        let status = store.ready().await?.data["status"].clone();
        let members = status["members"].as_array().cloned().unwrap_or_default();
        let leaders = members.iter().filter(|member| member["role"] == "Leader").count();
        let is_whole = members.len() == count && members.iter().all(|member| member["ready"] == true) && leaders == 1;
        if is_whole { Ok(()) } else { Err(NotYet(status.to_string())) }
    })
    .await?;
    assert_eq!(store.client(["count"]).succeed().await?.trim(), KEYS.to_string());
    Ok(())
}

/// Makes the backup `monday` of the store.
async fn back_up(store: &Store) -> Told {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}},
    });
    store.namespace.apply(claim.to_string()).await?;
    let backup = json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": "monday"},
        "spec": {"storeRef": {"name": store.name}, "target": {"persistentVolumeClaim": {"claimName": "backups"}}},
    });
    store.namespace.apply(backup.to_string()).await?;
    let condition_is = ["wait", "kvsbackup/monday", "--for=condition=Complete", "--timeout=120s"];
    store.namespace.kubectl(condition_is).limit(READY_LIMIT).succeed().await.map(drop)
}
