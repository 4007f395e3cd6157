//! Tests each kind of pod that uses a bucket with Azurite, the emulator of Azure Blob Storage. Like the S3 server, it
//! listens only on the link to the test cluster.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::repository;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::READY_LIMIT;
use serde_json::json;

use crate::access;
use crate::backup::BACKUP_LIMIT;
use crate::doctor::plugin;
use crate::going_back::wait_until_archiving;
use crate::s3_server::{address_for_pods, beside_the_cluster};

const KEY: &str = "KeyOfTheTest";

/// A backup, a bootstrap from it, an archive, and a restore in place from the archive.
pub(super) async fn holds_backups_and_archives(namespace: Namespace) -> TestResult {
    let (host, port) = address_for_pods(&namespace).await?;
    let mut azurite = beside_the_cluster(&namespace, repository())
        .env_var("NODE_PATH", namespace.cluster.settings.tools.join("clients/azurite/node_modules"))
        .args(["node", "tests/clients/azurite/start.js", &host, &port.to_string(), KEY])
        .limit(READY_LIMIT)
        .start()?;
    azurite.next_line().await?;
    access::secret(&namespace, "keys", &[("AZURE_STORAGE_ACCOUNT_KEY", KEY)]).await?;
    let endpoint = format!("http://{host}:{port}/shop");
    let storage = json!({
        "provider": "Azure", "storageAccount": "shop", "bucket": "backups", "endpoint": endpoint,
        "credentialsSecretRef": {"name": "keys"},
    });
    let (store, copy) = (namespace.store("orders"), namespace.store("copy"));
    let spec = json!({"storage": {"size": "256Mi"}, "archive": {"target": {"objectStorage": storage}}});
    store.apply(&spec.to_string()).await?;
    store.ready().await?;
    wait_until_archiving(&store).await?;
    store.set("order", "monday").await?;
    let flags =
        ["--provider=Azure", "--storage-account=shop", "--bucket=backups", "--secret=keys", "--endpoint", &endpoint];
    plugin(&store, "backup", &["orders", "--name=monday"]).args(flags).limit(BACKUP_LIMIT).succeed().await?;
    copy.apply("{bootstrap: {backupRef: {name: monday}}}").await?;
    store.set("order", "tuesday").await?;
    store.client(["redis", "FLUSHALL"]).succeed().await?;
    let restore = plugin(&store, "restore", &["orders", "--in-place", "--until=before-flush", "--yes"]);
    restore.limit(2 * BACKUP_LIMIT).succeed().await?;
    copy.ready().await?;
    assert_eq!([copy.get("order").await?, store.get("order").await?], ["monday", "tuesday"]);
    Ok(())
}
