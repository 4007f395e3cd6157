//! Measures the operator with a thousand stores.
//!
//! The pods are simulated, so the test measures only the operator, the API server and Kubernetes' controllers. They all
//! run on one machine, which should be otherwise idle. The test prints all figures. It fails if the operator uses too
//! much memory or writes to idle stores. A missed time target is only reported.

use std::fs;
use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Resource};
use kvs_e2e::audit::{Position, Write};
use kvs_e2e::kubelet::{Kubelet, NO_NODE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::operator_process::OperatorProcess;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{Store, condition};
use kvs_e2e::{Failure, NotYet, until};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::sleep;

use crate::fixture::{Fixture, versions};
use crate::idle::trigger_reconciles;

/// The timeout of each wait. It is long because Kubernetes' controllers make only 20 API calls a second, and each
/// store's pod needs about eight calls.
const LIMIT: Duration = Duration::from_secs(1200);
/// The time target for creating all managed objects, measured from `kubectl apply`.
const RESOURCES_LIMIT: Duration = Duration::from_secs(60);
/// The name of the quota that blocks PVCs until all other objects exist.
const NO_VOLUMES: &str = "no-volumes";
/// The p99 target for the reaction time, from a change of a store to the operator's first write.
const P99_LIMIT: Duration = Duration::from_millis(100);
/// The number of reconciles that are triggered before the idle period.
const TRIGGERED_RECONCILES: usize = 100;
/// The duration of the idle period.
const IDLE: Duration = Duration::from_secs(600);
/// The number of store changes whose reaction time is measured.
const CHANGES: usize = 200;
/// The pause between two measured changes.
const PAUSE: Duration = Duration::from_millis(50);
/// The operator counts as idle after this long without a write.
const QUIET_PERIOD: Duration = Duration::from_secs(5);
/// The limit for the operator's peak memory with a thousand stores, in KiB.
pub(crate) const MAX_KIB: u64 = 64 * 1024;
/// The limit for the operator's memory with a thousand idle stores, in KiB. The executable takes 15 MiB, and the caches
/// for 9,000 objects take 25 MiB. The rest is memory that the allocator retains.
const MAX_STEADY_KIB: u64 = 52 * 1024;

/// Creates the stores, measures the reaction time to changes, checks the memory, and checks that an idle operator
/// writes nothing.
pub(super) async fn thousand_stores(namespace: Namespace) -> TestResult {
    let count: usize = std::env::var("KVS_STORES").ok().and_then(|text| text.parse().ok()).unwrap_or(1000);
    let fixture = Fixture::new(&namespace, "scale").await?;
    let mut operator = fixture.operator_without_proxy()?;
    let address = operator.admin_address().await?;
    let stores = fixture.store.namespace.cluster.stores(&fixture.store.namespace.name);
    let begin = namespace.cluster.audit.end()?;
    let no_volumes = ["create", "quota", NO_VOLUMES, "--hard=persistentvolumeclaims=0"];
    fixture.store.namespace.kubectl(no_volumes).succeed().await?;
    create(&fixture, count).await?;
    // Volumes and pods were blocked during the measurement above. Otherwise, Kubernetes' controllers, its scheduler and
    // the simulated kubelet would have used a third of the machine.
    fixture.store.namespace.kubectl(["delete", "quota", NO_VOLUMES]).succeed().await?;
    fixture.allow_pods().await?;
    let _kubelet = Kubelet::start(namespace.cluster.client.clone(), &fixture.store.namespace.name);
    until("every store is Ready", LIMIT, async || {
        let list = stores.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing the stores"))?;
        let ready = list.iter().filter(|store| condition(store, "Ready")["status"] == "True").count();
        if ready == count { Ok(()) } else { Err(NotYet(format!("{ready} of {count}"))) }
    })
    .await?;
    wait_until_quiet(&fixture).await?;
    let writes = operator_writes(&fixture, begin)?.len();
    eprintln!("    {writes} writes, {:.1} per store", writes as f64 / count as f64);

    let mut latencies = Vec::new();
    for change in 0..CHANGES.min(count) {
        let store = format!("s{}", change * 7 % count);
        let (before, at) = (namespace.cluster.audit.end()?, Timestamp::now());
        let patch =
            Patch::Merge(json!({"spec": {"service": {"annotations": {"example.com/change": change.to_string()}}}}));
        let patched = stores.patch(&store, &PatchParams::default(), &patch).await;
        patched.map_err(Failure::kubernetes("changing a store"))?;
        let first = until(format!("a write for {store}"), LIMIT, async || {
            let end = format!(" {store}");
            let first = operator_writes(&fixture, before)?.into_iter().find(|write| write.action.ends_with(&end));
            first.map(|first| first.at).ok_or_else(|| NotYet("none".into()))
        });
        let received: Timestamp =
            first.await?.parse().map_err(|error| Failure::Unexpected(format!("invalid timestamp: {error}")))?;
        latencies.push(Duration::try_from(received.duration_since(at)).unwrap_or_default());
        sleep(PAUSE).await;
    }
    latencies.sort();
    let at = |percentile: usize| latencies[(latencies.len() - 1) * percentile / 100].as_millis();
    let verdict = met(at(99) <= P99_LIMIT.as_millis());
    eprintln!(
        "    from a change to the first write: p50 {} ms, p99 {} ms, worst {} ms; 100 ms: {verdict}",
        at(50),
        at(99),
        at(100)
    );

    wait_until_quiet(&fixture).await?;
    let few: Vec<Store> = (0..count.min(TRIGGERED_RECONCILES))
        .map(|number| fixture.store.namespace.store(&format!("s{number}")))
        .collect();
    let idle_since = namespace.cluster.audit.end()?;
    trigger_reconciles(&few, address).await?;
    let before = (versions(&fixture.store.namespace).await?, cpu_ticks(&operator)?);
    sleep(IDLE).await;
    let writes = operator_writes(&fixture, idle_since)?.len();
    let ticks = cpu_ticks(&operator)?.saturating_sub(before.1);
    let (peak, steady) = (kib(&operator, "VmHWM:")?, kib(&operator, "VmRSS:")?);
    eprintln!(
        "    {} s idle: {writes} writes, {ticks} ticks of 10 ms; memory {:.1} MiB, at its peak {:.1} MiB",
        IDLE.as_secs(),
        steady as f64 / 1024.0,
        peak as f64 / 1024.0
    );
    assert_eq!(writes, 0, "healthy stores must cause no writes");
    assert!(versions(&fixture.store.namespace).await? == before.0, "no resourceVersion may change");
    assert_eq!(operator.exit_status()?, None, "the operator must not exit");
    assert!(peak <= MAX_KIB, "{peak} KiB for {count} stores");
    assert!(steady <= MAX_STEADY_KIB, "{steady} KiB for {count} idle stores");
    fixture.tear_down().await
}

/// Creates `count` stores (`s0`, `s1` and so on) with one apply. Waits until all their objects exist, and prints the
/// duration. Their pods are not scheduled, and no volumes are created.
pub(crate) async fn create(fixture: &Fixture, count: usize) -> TestResult {
    let namespace = &fixture.store.namespace;
    let spec = format!("{{storage: {{size: 64Mi}}, {NO_NODE}}}");
    let manifests: Result<Vec<String>, Failure> =
        (0..count).map(|number| namespace.store(&format!("s{number}")).manifest(&spec)).collect();
    let kubectl =
        namespace.kubectl(["apply", "--server-side", "--filename", "-"]).input(manifests?.join("\n---\n")).limit(LIMIT);
    let begin = Instant::now();
    kubectl.succeed().await?;
    let created = begin.elapsed();
    let (client, name) = (&namespace.cluster.client, &namespace.name);
    until("every store has its managed resources", LIMIT, async || {
        let all = (
            count_objects::<StatefulSet>(client, name).await?,
            count_objects::<ConfigMap>(client, name).await?,
            count_objects::<ServiceAccount>(client, name).await?,
            count_objects::<Service>(client, name).await?,
        );
        if all == (count, count, count, 2 * count) { Ok(()) } else { Err(NotYet(format!("{all:?}"))) }
    })
    .await?;
    let resources_created = begin.elapsed();
    eprintln!(
        "    {count} stores were created in {:.1} s, their {} managed resources existed after {:.1} s; 60 s: {}",
        created.as_secs_f32(),
        5 * count,
        resources_created.as_secs_f32(),
        met(resources_created <= RESOURCES_LIMIT)
    );
    Ok(())
}

/// Formats whether a time limit was met. A slow machine does not fail the test.
const fn met(is_met: bool) -> &'static str {
    if is_met { "met" } else { "NOT met" }
}

/// The operator's writes since this position of the audit log.
fn operator_writes(fixture: &Fixture, since: Position) -> Result<Vec<Write>, Failure> {
    let namespace = &fixture.store.namespace;
    namespace.cluster.audit.writes_of_program("kvs-operator", &namespace.name, since)
}

/// Waits until there are no further writes.
async fn wait_until_quiet(fixture: &Fixture) -> Result<(), Failure> {
    until("the operator stops writing", LIMIT, async || {
        let before = fixture.store.namespace.cluster.audit.end()?;
        sleep(QUIET_PERIOD).await;
        let new_writes = operator_writes(fixture, before)?.len();
        if new_writes == 0 { Ok(()) } else { Err(NotYet(format!("{new_writes} writes"))) }
    })
    .await
}

/// The number of objects of a kind that the operator created.
async fn count_objects<K>(client: &kube::Client, namespace: &str) -> Result<usize, NotYet>
where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned,
{
    let api = Api::<K>::namespaced(client.clone(), namespace);
    let managed = ListParams::default().labels("app.kubernetes.io/managed-by=kvs-operator");
    let list = api.list_metadata(&managed).await.map_err(Failure::kubernetes("counting managed resources"))?;
    Ok(list.items.len())
}

/// Reads a memory figure of the operator from `/proc`, in KiB. `field` is `VmRSS:` for the current value or `VmHWM:`
/// for the peak.
pub(crate) fn kib(operator: &OperatorProcess, field: &str) -> Result<u64, Failure> {
    let status = read(operator, "status")?;
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let number = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    number.ok_or_else(|| Failure::Unexpected(format!("no {field} in {status}")))
}

/// The CPU time of the process, in hundredths of a second.
fn cpu_ticks(operator: &OperatorProcess) -> Result<u64, Failure> {
    let stat = read(operator, "stat")?;
    // The process name can contain any character, but ends with the last parenthesis. User and system time are the
    // fields 14 and 15.
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2);
    Ok(fields.filter_map(|field| field.parse::<u64>().ok()).sum())
}

fn read(operator: &OperatorProcess, file: &str) -> Result<String, Failure> {
    let id = operator.id().ok_or_else(|| Failure::Unexpected("the operator has exited".into()))?;
    fs::read_to_string(format!("/proc/{id}/{file}")).map_err(Failure::io("reading the operator's files in /proc"))
}
