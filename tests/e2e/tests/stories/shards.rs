//! Tests a store that serves cluster clients.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use serde_json::json;

use crate::doctor::{json_of, plugin};
use crate::incidents::store_with_one_key;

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
