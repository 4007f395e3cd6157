//! Tests `kubectl kvs rotate-token`, beside clients that keep connecting.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use serde_json::json;

use super::doctor::plugin;
use super::encryption::{client, count};
use super::going_back::{archived, wait_until_archiving};
use super::{PAGE_LIMIT, group};

/// The first call is interrupted. No connection fails, with the old token until the revocation, and then with the new one.
pub(super) async fn fails_no_request(namespace: Namespace) -> TestResult {
    let spec = json!({"replicas": 3, "auth": {"mode": "Token", "generateToken": true}});
    let (_server, store) = archived(&namespace, spec).await?;
    group::wait_for_voters(&store, 3).await?;
    let rotate = |flags: &[&str]| plugin(&store, "rotate-token", &["orders"]).args(flags).limit(PAGE_LIMIT);
    let token = || namespace.kubectl(["get", "secret/orders-token", "--output=jsonpath={.data.token}"]).succeed();
    let (old, with_old) = (token().await?, client(&store, "").await?);

    rotate(&["--wait=1"]).fail().await?;
    assert_eq!(token().await?, old, "no member has the new token yet");
    assert!(rotate(&["--revoke", "--yes"]).fail().await?.stderr.contains("no new token yet"));
    rotate(&[]).succeed().await?;
    assert_ne!(token().await?, old);
    assert!(rotate(&[]).succeed().await?.contains("already"));

    let with_new = client(&store, "").await?;
    assert!(rotate(&["--revoke"]).fail().await?.stdout.contains("connections with the old token"));
    let before = count(with_old).await?;
    rotate(&["--revoke", "--yes"]).succeed().await?;
    eprintln!("    {before} and {} connections, none failed", count(with_new).await?);

    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, super::access::decode(&old)?).expect("a temporary file");
    let refused =
        store.client(["get", "order"]).args([std::path::Path::new("--token-file"), file.path()]).fail().await?;
    assert!(refused.stderr.contains("invalid token"), "{}", refused.stderr);
    store.set("order", "archived").await?;
    wait_until_archiving(&store).await
}
