//! Tests stores with shards.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures::try_join;
use kube::ResourceExt as _;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};
use serde_json::json;

use crate::access::{issue, secret};
use crate::backup::{back_up_orders, create_backup_pvc, wait_for_backup_reason};
use crate::doctor::{json_of, plugin};
use crate::incidents::store_with_one_key;

/// A generated token, one certificate for all shards, and a NetworkPolicy that does not list the backup's pod.
const ACCESS: &str = "auth: {mode: Token, generateToken: true}, tls: {mode: Server, secretName: tls}, \
    networkPolicy: {clients: [{podSelector: {matchLabels: {app: shop}}}]}";
/// The number of keys before the store gets shards.
const OLD_KEYS: u32 = 200;
/// The time limit for a change of the number of shards, including the restore or the start of their pods.
const MOVE_LIMIT: Duration = Duration::from_secs(240);

/// A store with data gets `shards: 1`. It then sends cluster clients to its Service, and the doctor names the requests
/// across slots.
pub(super) async fn one_shard(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let pod = store.pod().await?.metadata.uid.unwrap_or_default();
    store.apply("{shards: 1}").await?;
    store.replacement_pod(&pod).await?;
    store.ready().await?;
    let nodes = store.client(["redis", "CLUSTER", "NODES"]).succeed().await?;
    assert!(nodes.contains(&format!(" orders.{}.svc:4000@", namespace.name)), "{nodes}");
    assert_eq!(store.client(["redis", "EXISTS", "order/1", "missing"]).succeed().await?.trim(), "1");
    let report = json_of(&plugin(&store, "doctor", &["orders", "--output=json"]).succeed().await?)?;
    assert_eq!(report["crossSlotRequests"], json!({"exists": 1}), "{report}");
    Ok(())
}

/// A store with data, a generated token and TLS goes to three, two and one shards while a client writes. No write
/// fails, and no pod restarts. The backup of three shards is restored into a store with two.
pub(super) async fn grows_shrinks_and_is_restored(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    create_backup_pvc(&namespace).await?;
    let (ca, chain, key) = issue("*", &namespace.name)?;
    secret(&namespace, "tls", &[("tls.crt", &chain), ("tls.key", &key), ("ca.crt", &ca)]).await?;
    store.apply(&format!("{{{ACCESS}}}")).await?;
    store.ready().await?;
    let old: Vec<String> = (0..OLD_KEYS).map(|number| format!("old/{number}")).collect();
    store.client(["redis", "MSET"]).args(old.iter().flat_map(|key| [key, key])).succeed().await?;
    settle(&store, 1).await?;
    let pod = store.pod().await?.uid();

    let is_finished = Cell::new(false);
    let writes = async {
        let mut written = old.clone();
        while !is_finished.get() {
            let key = format!("new/{}", written.len());
            store.set(&key, &key).await?;
            written.push(key);
        }
        Ok::<_, Failure>(written)
    };
    let changes = async {
        assert_eq!(settle(&store, 3).await?, [5462, 5461, 5461]);
        plugin(&store, "doctor", &["orders"]).succeed().await?;
        back_up_orders(&namespace, "three", "").await?;
        wait_for_backup_reason(&namespace, "three", "Complete").await?;
        assert_eq!(settle(&store, 2).await?, [8192, 8192, 0]);
        assert_eq!(settle(&store, 1).await?, [16384, 0, 0]);
        is_finished.set(true);
        Ok(())
    };
    let (written, ()) = try_join!(writes, changes)?;
    assert_eq!(keys(&store).await?, written.into_iter().collect());
    assert_eq!(store.pod().await?.uid(), pod, "a change of the number must restart no pod");

    try_join!(retire(&store), restore(&namespace, &old)).map(drop)
}

/// With `whenDeleted: Delete`, a shard that is deleted by mistake returns with its data. Its PVC goes with the store.
pub(super) async fn deleted_shard_returns(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{shards: 2, storage: {size: 64Mi, retentionPolicy: {whenDeleted: Delete}}}").await?;
    assert_eq!(settle(&store, 2).await?, [8192, 8192]);
    let written: BTreeSet<String> = (0..10).map(|number| format!("key/{number}")).collect();
    for key in &written {
        store.set(key, key).await?;
    }
    let claim = || namespace.kubectl(["get", "pvc", "data-orders-s1-0", "--output=jsonpath={.metadata.uid}"]).succeed();
    let before = claim().await?;
    namespace.kubectl(["delete", "kvsstore/orders-s1", "--cascade=foreground"]).limit(READY_LIMIT).succeed().await?;
    until("the shard has returned", READY_LIMIT, async || Ok(namespace.store("orders-s1").ready().await?)).await?;
    assert_eq!(claim().await?, before, "the shard must keep its PVC");
    assert_eq!(until("all keys are readable", READY_LIMIT, async || Ok(keys(&store).await?)).await?, written);

    namespace.kubectl(["delete", "kvsstore/orders"]).succeed().await?;
    until("the PVCs of both shards are deleted", READY_LIMIT, async || {
        let left = namespace.kubectl(["get", "pvc", "--output=name"]).succeed().await?;
        if left.is_empty() { Ok(()) } else { Err(NotYet(left)) }
    })
    .await
}

/// A shard without a backup loses its volume. After a forfeit, the store serves all slots, and has the other keys.
pub(super) async fn lost_shard_is_forfeited(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{shards: 2}").await?;
    settle(&store, 2).await?;
    // The slots of these keys are 3300 and 15495.
    try_join!(store.set("b", "b"), store.set("a", "a"))?;
    namespace.kubectl(["delete", "pvc/data-orders-s1-0", "kvsstore/orders-s1"]).limit(READY_LIMIT).succeed().await?;
    let forfeit = async || Ok(store.client(["forfeit", "--shard=1", "--yes"]).succeed().await?);
    until("the shard gives up its keys", MOVE_LIMIT, forfeit).await?;
    store.ready().await?;
    assert_eq!(keys(&store).await?, ["b".to_owned()].into());
    store.set("a", "a").await
}

/// Sets the number of shards, waits until all slots have moved, and returns the number of slots of each shard.
pub(super) async fn settle(store: &Store, count: u8) -> Result<Vec<u64>, Failure> {
    let patch = json!({"spec": {"shards": count}}).to_string();
    store.namespace.kubectl(["patch", "kvsstore", &store.name, "--type=merge", "--patch", &patch]).succeed().await?;
    let mut polls = 0_u32;
    until(format!("{} has {count} shards", store.full_name()), MOVE_LIMIT, async || {
        // A node updates the configuration file of a pod once a minute, and whenever the pod changes.
        polls += 1;
        if polls % 20 == 5 {
            let annotation = format!("example.com/poll={count}-{polls}");
            store
                .namespace
                .kubectl(["annotate", "--overwrite", "pod", &store.pod_name(), &annotation])
                .succeed()
                .await?;
        }
        let found = store.read().await?;
        let (ready, progress) = (condition(&found, "Ready"), condition(&found, "Progressing"));
        let is_current = ready["observedGeneration"].as_i64() == found.metadata.generation;
        if !is_current || ready["status"] != "True" || progress["status"] != "False" {
            return Err(NotYet(format!("{ready}, {progress}")));
        }
        let shards = found.data["status"]["shards"]["stores"].as_array().into_iter().flatten();
        Ok(shards.filter_map(|shard| shard["slots"].as_u64()).collect())
    })
    .await
}

/// The keys of all shards. Each has its name as its value.
async fn keys(store: &Store) -> Result<BTreeSet<String>, Failure> {
    let mut keys = BTreeSet::new();
    for line in store.client(["export"]).succeed().await?.lines() {
        let record = json_of(line)?;
        assert_eq!(record["key"], record["value"]);
        assert!(keys.insert(record["key"].as_str().unwrap_or_default().to_owned()), "{line} is in two shards");
    }
    Ok(keys)
}

/// The emptied shards are hibernated when their time is over. Only then can `shards` be removed. They are deleted with
/// their store.
async fn retire(store: &Store) -> TestResult {
    let patch =
        |arguments: [&str; 2]| store.namespace.kubectl(["patch", "kvsstore/orders", "--type=merge"]).args(arguments);
    let removal = ["--patch", r#"{"spec": {"shards": null}}"#];
    patch(removal).fail().await?;
    until("the emptied shards are hibernated", READY_LIMIT, async || {
        let shards = &store.read().await?.data["status"]["shards"];
        if shards["active"] != 1 {
            let long_ago = r#"--patch={"status": {"shards": {"emptiedAt": "2026-01-01T00:00:00Z"}}}"#;
            patch(["--subresource=status", long_ago]).succeed().await?;
        }
        let ready = condition(&store.namespace.store("orders-s2").read().await?, "Ready");
        if ready["reason"] == "Hibernated" { Ok(()) } else { Err(NotYet(format!("{shards}, {ready}"))) }
    })
    .await?;
    // The operator can't remove a field that kubectl has set.
    patch(["--subresource=status", r#"--patch={"status": {"shards": {"emptiedAt": null}}}"#]).succeed().await?;
    patch(removal).succeed().await?;
    store.ready().await?;
    assert_eq!(store.get("old/1").await?, "old/1");
    Ok(())
}

/// Restores the newest backup into fewer shards than it has. Then hibernates and deletes all shards through the store.
async fn restore(namespace: &Namespace, old: &[String]) -> TestResult {
    let copy = namespace.store("copy");
    let bootstrap = "bootstrap: {persistentVolumeClaim: {claimName: backups, path: orders}, newest: true}";
    copy.apply(&format!("{{shards: 2, {bootstrap}, {ACCESS}}}")).await?;
    assert_eq!(settle(&copy, 2).await?, [8192, 8192, 0]);
    let restored = keys(&copy).await?;
    assert!(old.iter().all(|key| restored.contains(key)) && restored.len() > old.len(), "{restored:?}");

    plugin(&copy, "hibernate", &["copy-s1"]).fail().await?;
    plugin(&copy, "hibernate", &["copy"]).succeed().await?;
    let pods = namespace.kubectl(["get", "pods", "--selector=kvs.aryavarth.io/shard-of=copy", "--output=name"]);
    assert_eq!(pods.succeed().await?, "");
    namespace.kubectl(["delete", "kvsstore/copy"]).succeed().await?;
    namespace.kubectl(["wait", "--for=delete", "kvsstore/copy-s2", "--timeout=60s"]).succeed().await.map(drop)
}
