//! Tests the monitoring with a real Prometheus outside of the cluster. The tests start Prometheus as a local process,
//! with a copy of the cluster's credentials in a temporary directory. Prometheus uses deploy/monitoring/prometheus.yaml
//! and the shipped rules to scrape the pods of a store and of the operator. Debian's Prometheus does not support
//! Kubernetes service discovery, so it reads the pods from a file with the same labels. `make up MONITORING=1` starts
//! the same setup.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{ListParams, Patch, PatchParams};
use kvs_e2e::cluster::OPERATOR_NAMESPACE;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::process::Program;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::Store;
use kvs_e2e::{Failure, NotYet, repository, until};
use kvs_monitoring::ask::{self, Asked};
use kvs_monitoring::metrics;
use kvs_monitoring::prometheus::{Api, Error, Prometheus, Series};
use kvs_monitoring::rules::rule_file;
use kvs_protocol::{Request, Verb};
use serde_json::json;
use serde_yaml::Value;

/// How long to wait for every query to return a result. Includes a margin for a busy machine.
const RESULT_LIMIT: Duration = Duration::from_secs(120);
/// The time limit for the responses in one round of requests.
const ROUND_LIMIT: Duration = Duration::from_secs(20);
/// The file from which Prometheus reads the pods.
const PODS: &str = "pods.json";
/// The prefix of the labels from service discovery.
const META: &str = "__meta_kubernetes_";
/// The interval between scrapes, and between evaluations of the rules.
const INTERVAL: &str = "1s";
/// The range for the rates in the dashboards.
const RANGE: &str = "1m";
/// The size of a value in bytes, and the number of sets in a round. Each round writes half a megabyte. Most of that
/// data becomes reclaimable at once, which gives compaction work to do.
const VALUE_BYTES: usize = 8_192;
const SETS: usize = 64;

/// Alerts that cover all stores and backups in the cluster. This test ignores them, because other tests may trigger
/// them.
const CLUSTER_WIDE_ALERTS: [&str; 4] =
    ["KvsStoreNotReady", "KvsBackupFailed", "KvsOperatorReconcileErrors", "KvsOperatorStoresFailing"];

/// The number of members. Some queries have a result only for a replicated store.
const SERVERS: usize = 3;

/// Under load, every query in the dashboards and documents returns data. Every series that an alert uses also has data.
/// The scrape targets have the labels that the alerts need.
pub(super) async fn every_query_has_data(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    let pool = "threadPool: {strategy: sharedQueue, size: 2}";
    let disk = "storage: {size: 256Mi}, engineConfig: {compactionThreshold: 64Ki}";
    // Only a store with `shards`, `queues` and `archive` has their metrics.
    crate::backup::create_backup_pvc(&namespace).await?;
    let archive = "archive: {target: {persistentVolumeClaim: {claimName: backups}}}";
    store.apply(&format!("{{replicas: {SERVERS}, shards: 1, queues: [events], {archive}, {disk}, {pool}}}")).await?;
    store.ready().await?;
    store.client(["redis", "XGROUP", "CREATE", "events", "mail", "0", "MKSTREAM"]).succeed().await?;

    let directory = tempfile::tempdir().map_err(Failure::io("creating a directory for Prometheus"))?;
    let configuration = prepare(&namespace, directory.path())?;
    let pods = [pods(&namespace, &namespace.name).await?, pods(&namespace, OPERATOR_NAMESPACE).await?].concat();
    let text = serde_json::Value::from(pods).to_string();
    fs::write(directory.path().join(PODS), text).map_err(Failure::io("writing the pods"))?;
    let path = directory.path().to_owned();
    let prometheus = blocking(move || Prometheus::start_with(&path, &configuration)).await?;
    let api = prometheus.api;

    let mut round = 0;
    let results: Asked = until("every query has a result", RESULT_LIMIT, async || {
        round += 1;
        generate_load(&store, round).await?;
        let mut results = blocking(move || ask::everything(&api, 1, RANGE)).await?;
        // This cluster has no standby, and shards exclude `redeliver`. The same test in kvs-monitoring has both.
        let absent = ["alert KvsStandbyLate", "alert KvsJobsAbandoned"];
        results.silent.retain(|query| !absent.iter().any(|alert| query.starts_with(alert)));
        if results.silent.is_empty() { Ok(results) } else { Err(NotYet(format!("\n{}", results.silent.join("\n")))) }
    })
    .await?;
    assert!(results.questions > 100, "{results:?}");
    for query in documented_queries()? {
        until(format!("the documented query {query} has a result"), RESULT_LIMIT, async || {
            let owned_query = query.clone();
            let result = blocking(move || api.query(&owned_query)).await?;
            if result.is_empty() { Err(NotYet("no series".to_owned())) } else { Ok(()) }
        })
        .await?;
    }

    // Poll, because a late scrape briefly removes a target and may raise an alert.
    let labels = |series: &Series| ["job", "namespace", "kvsstore", "pod"].map(|name| series.label(name).to_owned());
    let server = ["kvs-server", &namespace.name, "orders", &store.pod_name()].map(str::to_owned);
    until("the servers and both operators are scraped, and nothing else", RESULT_LIMIT, async || {
        let found = blocking(move || api.query("up == 1")).await?;
        let targets: Vec<[String; 4]> = found.iter().map(labels).collect();
        let operators =
            targets.iter().filter(|[job, namespace, _, _]| job == "kvs-operator" && namespace == OPERATOR_NAMESPACE);
        let is_complete = targets.contains(&server) && operators.count() == 2 && targets.len() == 2 + SERVERS;
        if is_complete { Ok(()) } else { Err(NotYet(format!("{targets:?}"))) }
    })
    .await?;
    until("exactly one operator is the leader", RESULT_LIMIT, async || {
        let leaders = blocking(move || api.query("sum(kvs_operator_leader)")).await?;
        let is_one = leaders.iter().flat_map(|series| &series.points).any(|(_, value)| *value == 1.0);
        if is_one { Ok(()) } else { Err(NotYet(format!("{leaders:?}"))) }
    })
    .await?;
    until("no alert fires without a fault", RESULT_LIMIT, async || {
        let mut firing = blocking(move || api.firing()).await?;
        firing.retain(|alert| !CLUSTER_WIDE_ALERTS.contains(&alert.label("alertname")));
        if firing.is_empty() { Ok(()) } else { Err(NotYet(format!("{firing:?}"))) }
    })
    .await
}

/// The documents' code snippets that mention a metric.
fn documented_queries() -> Result<BTreeSet<String>, Failure> {
    let mut queries = BTreeSet::new();
    for path in ["docs/production.md", "docs/runbooks.md", "docs/reference/troubleshooting.md"] {
        queries.extend(Page::read(path)?.inline_code().into_iter().filter(|code| !metrics::named_in(code).is_empty()));
    }
    assert!(queries.len() >= 30, "the documents have only these queries: {queries:?}");
    Ok(queries)
}

/// The time limit of scripts/monitor. That script waits up to a minute for the first scrape of a server.
const SCRIPT_LIMIT: Duration = Duration::from_secs(90);
/// How many ports to try when starting Prometheus.
const MAX_STARTS: u32 = 3;
/// The environment variable that tells a script that another program called it, rather than a user.
const NESTED: (&str, &str) = ("KVS_NESTED", "1");

/// The Prometheus that scripts/monitor started. It is stopped at the end of the test.
struct Monitor {
    tools: PathBuf,
    /// A temporary directory that stands in for the cluster's state directory.
    state: PathBuf,
    port: String,
}

impl Monitor {
    /// Starts scripts/monitor on a free port. If another program takes the port before Prometheus binds it, retries
    /// with a new port.
    async fn start(tools: PathBuf, state: PathBuf) -> Result<(Self, SocketAddr), Failure> {
        let mut monitor = Self { tools, state, port: String::new() };
        let mut starts = 0;
        loop {
            let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
            let addr = free.map_err(Failure::io("finding a free port"))?;
            monitor.port = addr.port().to_string();
            starts += 1;
            match monitor.call("start").await {
                Ok(_) => return Ok((monitor, addr)),
                Err(failure) if starts < MAX_STARTS && failure.to_string().contains("may be taken") => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    async fn call(&self, verb: &str) -> Result<String, Failure> {
        // The Rust toolchains are in the home directory of the user who runs the tests.
        let home = std::env::var_os("HOME").map(PathBuf::from).unwrap_or_default();
        Program::new(&repository().join("scripts/monitor"), &home)
            .args([OsStr::new(verb), self.state.as_os_str(), OsStr::new(&self.port)])
            .env_var("KVS_TOOLS", &self.tools)
            .env_var(NESTED.0, NESTED.1)
            .limit(SCRIPT_LIMIT)
            .succeed()
            .await
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        let mut stop = Command::new(repository().join("scripts/monitor"));
        stop.arg("stop").arg(&self.state).env("KVS_TOOLS", &self.tools).env(NESTED.0, NESTED.1);
        // Ignore errors: after a failure, the test has already reported the reason.
        let _ = stop.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
    }
}

/// Tests the script behind `make up MONITORING=1`, which starts a Prometheus outside of the cluster. That Prometheus
/// must find the store's pod, return data for the three queries that the script prints, follow pod changes, and stop.
pub(super) async fn printed_queries_have_data(namespace: Namespace) -> TestResult {
    let store = namespace.store("quickstart");
    store.apply("{}").await?;
    store.ready().await?;

    let directory = tempfile::tempdir().map_err(Failure::io("creating a directory for Prometheus"))?;
    let settings = &namespace.cluster.settings;
    fs::copy(&settings.kubeconfig, directory.path().join("kubeconfig"))
        .map_err(Failure::io("copying the kubeconfig"))?;
    let tools = fs::canonicalize(&settings.tools).map_err(Failure::io("finding the tools"))?;
    let (monitor, addr) = Monitor::start(tools, directory.path().to_owned()).await?;

    let text = monitor.call("questions").await?;
    assert!(text.contains(&format!("http://{addr} ")), "{text}");
    let queries: Vec<String> = text
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split_once("   "))
        .map(|(query, _)| query.to_owned())
        .collect();
    assert_eq!(queries.len(), 3, "{text}");
    let api = Api::new(addr);
    let mut round = 0;
    until("the three queries have a result", RESULT_LIMIT, async || {
        round += 1;
        generate_load(&store, round).await?;
        for query in &queries {
            let owned_query = query.clone();
            let result = blocking(move || api.query(&owned_query)).await?;
            if !result.iter().any(|series| series.points.iter().any(|(_, value)| value.is_finite() && *value > 0.0)) {
                return Err(NotYet(format!("{query}: {result:?}")));
            }
        }
        Ok(())
    })
    .await?;
    let target = format!("up{{namespace=\"{}\",kvsstore=\"quickstart\"}} == 1", namespace.name);
    until("the store's own pod is scraped", RESULT_LIMIT, async || {
        let owned_query = target.clone();
        let found = blocking(move || api.query(&owned_query)).await?;
        if found.len() == 1 { Ok(()) } else { Err(NotYet(format!("{found:?}"))) }
    })
    .await?;
    // No request has failed, so query a latency rule: the recording rules for errors have no results.
    until("the shipped rules are evaluated", RESULT_LIMIT, async || {
        let recorded = blocking(move || api.query("kvs:requests_slow:ratio_rate5m")).await?;
        if recorded.is_empty() { Err(NotYet("nothing is recorded".to_owned())) } else { Ok(()) }
    })
    .await?;

    let pods = directory.path().join("prometheus").join(PODS);
    fs::remove_file(&pods).map_err(Failure::io("removing the list of pods"))?;
    until("the list of pods is recreated", ROUND_LIMIT, async || {
        if pods.exists() { Ok(()) } else { Err(NotYet(format!("{} does not exist", pods.display()))) }
    })
    .await?;

    monitor.call("stop").await?;
    assert!(blocking(move || api.query("up")).await.is_err(), "Prometheus still responds");
    assert!(!directory.path().join("prometheus").exists(), "the directory of Prometheus still exists");
    Ok(())
}

/// Writes the files that Prometheus needs, and returns its configuration. The configuration is the shipped one with
/// three changes: it uses this cluster's API server, reads the pods from a file, and has short intervals.
fn prepare(namespace: &Namespace, directory: &Path) -> Result<String, Failure> {
    let write = |name: &str, bytes: &[u8]| {
        fs::write(directory.join(name), bytes).map_err(Failure::io(format!("writing {name}")))
    };
    let yaml = |path: &Path| -> Result<Value, Failure> {
        let text = fs::read_to_string(path).map_err(Failure::io(format!("reading {}", path.display())))?;
        serde_yaml::from_str(&text).map_err(|error| Failure::Unexpected(format!("{}: {error}", path.display())))
    };
    let kubeconfig = yaml(&namespace.cluster.settings.kubeconfig)?;
    let (cluster, user) = (&kubeconfig["clusters"][0]["cluster"], &kubeconfig["users"][0]["user"]);
    for (name, text) in [
        ("ca.pem", &cluster["certificate-authority-data"]),
        ("client.pem", &user["client-certificate-data"]),
        ("client-key.pem", &user["client-key-data"]),
    ] {
        let bytes = serde_yaml::from_value::<ByteString>(text.clone());
        write(name, &bytes.map_err(|error| Failure::Unexpected(format!("{name} of the kubeconfig: {error}")))?.0)?;
    }
    write("kvs.rules.yaml", rule_file(1).as_bytes())?;

    let mut configuration = yaml(&repository().join("deploy/monitoring/prometheus.yaml"))?;
    for name in ["scrape_interval", "evaluation_interval"] {
        configuration["global"][name] = INTERVAL.into();
    }
    for job in configuration["scrape_configs"].as_sequence_mut().into_iter().flatten().filter_map(Value::as_mapping_mut)
    {
        let found = job.remove("kubernetes_sd_configs");
        assert_eq!(found.as_ref().map(|configs| &configs[0]["role"]), Some(&Value::from("pod")), "{job:?}");
        job.insert(
            "file_sd_configs".into(),
            serde_yaml::from_str(&format!("[{{files: [{PODS}]}}]")).unwrap_or_default(),
        );
    }
    let text = serde_yaml::to_string(&configuration).map_err(|error| Failure::Unexpected(error.to_string()))?;
    let server = cluster["server"].as_str().unwrap_or_default().trim_start_matches("https://");
    Ok(text.replace("API_SERVER", server))
}

/// One scrape target for each pod port in a namespace. Each target has the service discovery labels (role `pod`) that
/// the relabelling rules need.
async fn pods(namespace: &Namespace, name: &str) -> Result<Vec<serde_json::Value>, Failure> {
    let api = kube::Api::<Pod>::namespaced(namespace.cluster.client.clone(), name);
    let list = api.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing pods"))?;
    let mut targets = Vec::new();
    for pod in list {
        let address = pod.status.as_ref().and_then(|status| status.pod_ip.clone()).unwrap_or_default();
        let phase = pod.status.as_ref().and_then(|status| status.phase.clone()).unwrap_or_default();
        let containers = pod.spec.as_ref().map(|spec| spec.containers.clone()).unwrap_or_default();
        for port in containers.iter().flat_map(|container| container.ports.iter().flatten()) {
            let mut labels: BTreeMap<String, String> = pod
                .labels()
                .iter()
                .map(|(label, value)| {
                    (format!("{META}pod_label_{}", label.replace(['.', '/', '-'], "_")), value.clone())
                })
                .collect();
            labels.insert(format!("{META}namespace"), name.to_owned());
            labels.insert(format!("{META}pod_name"), pod.name_any());
            labels.insert(format!("{META}pod_phase"), phase.clone());
            labels.insert(format!("{META}pod_container_port_name"), port.name.clone().unwrap_or_default());
            targets.push(json!({ "targets": [format!("{address}:{}", port.container_port)], "labels": labels }));
        }
    }
    Ok(targets)
}

/// Reads and overwrites keys, and triggers a reconcile that has nothing to do.
async fn generate_load(store: &Store, round: usize) -> TestResult {
    let value = vec![b'v'; VALUE_BYTES];
    let requests: Vec<Request> = (0..SETS)
        .flat_map(|number| {
            let key = format!("order/{}", number % 8).into_bytes();
            [Verb::Set { key: key.clone(), value: value.clone() }, Verb::Get { key }]
        })
        .map(Request::from)
        .collect();
    let mut client = store.connect().await?;
    let responses = tokio::time::timeout(ROUND_LIMIT, client.pipeline(&requests)).await;
    let responses = responses.map_err(|_elapsed| Failure::Unexpected("no response to the requests".into()))?;
    let responses = responses.map_err(|error| Failure::Unexpected(format!("sending requests: {error}")))?;
    let failed = responses.iter().find(|response| response.body.is_err());
    assert!(failed.is_none(), "{failed:?}");
    let patch = json!({ "metadata": { "annotations": { "kvs.aryavarth.io/test-round": round.to_string() } } });
    let stores = store.namespace.cluster.stores(&store.namespace.name);
    let patched = stores.patch(&store.name, &PatchParams::default(), &Patch::Merge(patch)).await;
    let patched = patched.map_err(Failure::kubernetes("annotating the store"))?;
    assert_eq!(patched.name_any(), store.name);
    Ok(())
}

/// Runs blocking work in another thread, so that other tests continue.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(work).await;
    let done = done.map_err(|error| Failure::Unexpected(format!("querying Prometheus: {error}")))?;
    done.map_err(|error| Failure::Unexpected(format!("Prometheus: {error}")))
}
