//! Tests every engine and every thread pool strategy in deploy/examples. The client connects from outside the cluster,
//! once with `--store` and once through `kubectl port-forward`.

use std::path::PathBuf;
use std::time::Duration;

use futures::future::try_join_all;
use kvs_e2e::forward::PortForward;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Program;
use kvs_e2e::repository;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::Store;
use kvs_protocol::config::CLIENT_PORT;
use kvs_protocol::names::{EngineName, PoolStrategy};
use tokio::time::sleep;

/// How long to wait for the operator to reconcile a changed store. A reconcile normally takes much less time.
const RECONCILE_DELAY: Duration = Duration::from_secs(3);

/// Each example can be applied unchanged, becomes Ready and serves requests.
pub(super) async fn every_engine_and_strategy(namespace: Namespace) -> TestResult {
    let engines = EngineName::ALL.iter().map(|engine| format!("engine-{}", engine.as_str()));
    let strategies = PoolStrategy::ALL.iter().map(|strategy| format!("strategy-{}", kebab_case(strategy.as_str())));
    let names: Vec<String> = engines.chain(strategies).collect();
    try_join_all(names.iter().map(|name| serves(&namespace, name))).await?;

    let table = namespace.kubectl(["get", "kvsstores"]).succeed().await?;
    let rows: Vec<&str> = table.lines().skip(1).collect();
    assert_eq!(rows.len(), names.len(), "{table}");
    assert!(
        rows.iter().all(|row| row.contains("AllMembersReady")),
        "`kubectl get` must show the state of each store:\n{table}"
    );

    let quiet_since = namespace.cluster.audit.wait_until_quiet(&namespace.name).await?;
    namespace.kubectl(["annotate", "kvsstores", "--all", "example.com/touched=once"]).succeed().await?;
    sleep(RECONCILE_DELAY).await;
    let writes = namespace.cluster.audit.operator_writes(&namespace.name, quiet_since)?;
    assert!(writes.is_empty(), "healthy stores were written to: {writes:?}");
    Ok(())
}

async fn serves(namespace: &Namespace, name: &str) -> TestResult {
    let file = example(name);
    namespace.kubectl(["apply", "--filename", &file.display().to_string()]).succeed().await?;
    let store = namespace.store(name);
    let object = store.ready().await?;

    let spec = &object.data["spec"];
    let status = store.server_status().await?;
    assert_eq!(status["engine"], spec["engine"], "{name}: the server must use the engine of the spec");
    assert_eq!(status["pool"], spec["threadPool"]["strategy"], "{name}");
    assert_eq!(status["store"], store.full_name(), "{name}: the volume must record its store");

    through_its_own_port_forward(&store).await?;
    through_kubectl_port_forward(&store).await
}

async fn through_its_own_port_forward(store: &Store) -> TestResult {
    check_commands(|arguments| store.client(arguments.iter().copied())).await
}

async fn through_kubectl_port_forward(store: &Store) -> TestResult {
    let secret = format!("secret/{}-token", store.name);
    let token =
        store.namespace.kubectl(["get", &secret, "--template={{.data.token | base64decode}}"]).succeed().await?;

    let forward = PortForward::start(&store.namespace, &format!("service/{}", store.name), CLIENT_PORT).await?;
    let url = format!("redis://:{token}@{}", forward.address);
    check_commands(|arguments| store.namespace.cluster.kvs_client().env_var("KVS_ADDR", &url).args(arguments)).await
}

/// Checks the output and the exit codes of set, get and rm.
async fn check_commands(client: impl Fn(&[&str]) -> Program) -> TestResult {
    assert_eq!(client(&["set", "colour", "blau \u{1f499}"]).succeed().await?, "");
    assert_eq!(client(&["get", "colour"]).succeed().await?, "blau \u{1f499}\n");
    assert_eq!(client(&["set", "colour", "rot"]).succeed().await?, "");
    assert_eq!(client(&["get", "colour"]).succeed().await?, "rot\n");
    assert_eq!(client(&["rm", "colour"]).succeed().await?, "");
    assert_eq!(client(&["get", "colour"]).succeed().await?, "Key not found\n");
    let refused = client(&["rm", "colour"]).fail().await?;
    assert_eq!((refused.stdout.as_str(), refused.stderr.as_str()), ("", "Key not found\n"));
    Ok(())
}

fn example(name: &str) -> PathBuf {
    repository().join("deploy/examples").join(format!("{name}.yaml"))
}

/// Converts `sharedQueue` to `shared-queue`.
fn kebab_case(name: &str) -> String {
    let mut kebab = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            kebab.push('-');
        }
        kebab.push(letter.to_ascii_lowercase());
    }
    kebab
}
