//! Tests pod overrides, rollouts, and the optional objects of a store. One test installs and deletes the CRDs of
//! Prometheus Operator and cert-manager, which affects the whole cluster.

use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::{Api, ResourceExt as _};
use kvs_e2e::cluster::{Helm, chart};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Program;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};
use tokio::time::{Duration, sleep};

use super::access::{self, wait_for_reason};

/// How long a test checks that an idle operator writes nothing.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(2);
/// Overrides that the API server normalizes or extends with defaults. A naive comparison would report the pod as
/// changed at every reconcile.
const OVERRIDES: &str = "scheduling: {nodeSelector: {kubernetes.io/os: linux}, tolerations: [{key: dedicated, operator: Exists}, {key: '', operator: Exists}], \
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}]}, \
    service: {port: 4443}, networkPolicy: {clients: [{namespaceSelector: {}, podSelector: {matchLabels: {app: shop}}}, {ipBlock: {cidr: 10.0.0.0/8, except: []}}, {podSelector: {matchLabels: {}}}]}, \
    podTemplate: {metadata: {labels: {team: shop}}, spec: {hostNetwork: false, volumes: [{name: scratch, emptyDir: {medium: '', sizeLimit: 1024Mi}}, \
    {name: about, projected: {sources: [{downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}]}}], \
    containers: [{name: kvs-server, ports: [{name: extra, containerPort: 9999, protocol: TCP, hostPort: 0}], env: [{name: TZ, value: UTC}, {name: NOTHING, value: ''}], volumeMounts: [{name: scratch, mountPath: /tmp, readOnly: false}, {name: about, mountPath: /about}]}]}}";

/// The pod matches the spec, and the operator writes nothing more. A paused rollout keeps the pod. With OnDelete, the
/// status asks the user to delete the pod. The NetworkPolicy is deleted when it is disabled. Overriding a field that
/// the operator manages changes nothing, and the error names the field's path.
pub(super) async fn are_applied_or_rejected(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply(&format!("{{{OVERRIDES}}}")).await?;
    let ready = store.ready().await?;
    assert_eq!(ready.data["status"]["endpoints"]["client"], format!("orders.{}.svc:4443", namespace.name));
    let pod = store.pod().await?;
    assert_eq!(pod.labels().get("team").map(String::as_str), Some("shop"));
    let container = &pod.spec.as_ref().map(|spec| spec.containers[0].clone()).unwrap_or_default();
    assert!(container.env.iter().flatten().any(|variable| variable.name == "TZ"), "{container:?}");
    store.set("order/1", "kept").await?;
    check_no_writes(&store).await?;

    let uid = pod.uid().unwrap_or_default();
    store.apply(&format!("{{{OVERRIDES}, threadPool: {{strategy: rayon}}, update: {{rollout: Paused}}}}")).await?;
    wait_for_reason(&store, "Ready", "RolloutPaused").await?;
    check_no_writes(&store).await?;
    assert_eq!(store.pod().await?.uid().as_deref(), Some(uid.as_str()), "a paused rollout keeps the pod");
    store.apply(&format!("{{{OVERRIDES}, threadPool: {{strategy: rayon}}}}")).await?;
    store.replacement_pod(&uid).await?;
    store.ready().await?;
    assert_eq!(store.server_status().await?["pool"], "rayon");
    assert_eq!(store.get("order/1").await?, "kept");

    let uid = store.pod().await?.uid().unwrap_or_default();
    store.apply(&format!("{{{OVERRIDES}, threadPool: {{strategy: naive}}, update: {{strategy: OnDelete}}}}")).await?;
    wait_for_reason(&store, "Ready", "WaitingForDeletion").await?;
    let message = condition(&store.read().await?, "Progressing")["message"].to_string();
    assert!(message.contains("spec.update.strategy"), "{message}");
    assert_eq!(store.pod().await?.uid().as_deref(), Some(uid.as_str()), "with OnDelete, the operator keeps the pod");
    namespace.kubectl(["delete", "pod", &store.pod_name()]).succeed().await?;
    store.ready().await?;
    assert_eq!(store.server_status().await?["pool"], "naive");

    let policies = Api::<NetworkPolicy>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    let read = async || policies.get_opt("orders").await.map_err(Failure::kubernetes("reading the NetworkPolicy"));
    assert!(read().await?.is_some(), "the NetworkPolicy exists by default");
    store.apply("{networkPolicy: {mode: Disabled}, update: {rollout: Paused}}").await?;
    until("the NetworkPolicy is gone", READY_LIMIT, async || match read().await? {
        None => Ok(()),
        Some(_) => Err(NotYet("the NetworkPolicy still exists".into())),
    })
    .await?;

    store.apply("{podTemplate: {spec: {containers: [{name: kvs-server, command: [sh]}]}}}").await?;
    wait_for_reason(&store, "SpecAccepted", "SpecRefused").await?;
    let message = condition(&store.read().await?, "SpecAccepted")["message"].to_string();
    assert!(message.contains("spec.podTemplate.spec.containers[kvs-server].command"), "{message}");
    assert_eq!(store.get("order/1").await?, "kept", "the store still serves requests");
    Ok(())
}

/// Installs the CRDs of Prometheus Operator and cert-manager while the operator is running. The PodMonitor is then
/// created and deleted as the spec requires. A store that names an issuer requests its certificate, and starts when the
/// certificate exists.
pub(super) async fn kinds_are_discovered(namespace: Namespace) -> TestResult {
    let crds = |arguments: &[&str]| foreign_crds(&namespace, arguments);
    let monitored = namespace.store("monitored");
    let issued = namespace.store("issued");
    monitored.apply("{monitoring: {podMonitor: Enabled, labels: {release: prometheus}}}").await?;
    issued.apply("{tls: {mode: Server, issuerRef: {name: authority}}}").await?;
    wait_for_reason(&monitored, "ConfigurationWarning", "NoPodMonitors").await?;
    wait_for_reason(&issued, "TLSReady", "CertManagerMissing").await?;

    // Label the CRDs, so that the cleanup finds and deletes any that are left over.
    crds(&["create"]).succeed().await?;
    crds(&["label", "app.kubernetes.io/part-of=aryavarth-kvs"]).succeed().await?;
    check_chart_monitors_are_accepted(&namespace).await?;
    wait_for_reason(&issued, "TLSReady", "CertificatePending").await?;
    let certificate_object =
        namespace.kubectl(["get", "certificates.cert-manager.io", "issued", "--output", "json"]).succeed().await?;
    assert!(certificate_object.contains("\"secretName\": \"issued-tls\""), "{certificate_object}");
    // cert-manager is not running, so the test creates the certificate itself.
    access::certificate(&namespace, "issued").await?;
    issued.ready().await?;
    issued.set("order/1", "kept").await?;
    assert_eq!(issued.get("order/1").await?, "kept", "the client finds the Secret that the operator named");

    wait_for_reason(&monitored, "ConfigurationWarning", "NoResources").await?;
    let monitors = ["get", "podmonitors.monitoring.coreos.com", "--selector", "release=prometheus", "--output", "name"];
    assert_eq!(namespace.kubectl(monitors).succeed().await?, "podmonitor.monitoring.coreos.com/monitored\n");
    check_no_writes(&monitored).await?;
    monitored.apply("{monitoring: {podMonitor: Disabled}}").await?;
    until("the PodMonitor is gone", READY_LIMIT, async || {
        let remaining = namespace.kubectl(monitors).succeed().await?;
        if remaining.is_empty() { Ok(()) } else { Err(NotYet(remaining)) }
    })
    .await?;
    issued.apply("{}").await?;
    until("the Certificate is gone", READY_LIMIT, async || {
        let remaining =
            namespace.kubectl(["get", "certificates.cert-manager.io", "--output", "name"]).succeed().await?;
        if remaining.is_empty() { Ok(()) } else { Err(NotYet(remaining)) }
    })
    .await?;
    crds(&["delete", "--wait=false"]).succeed().await.map(drop)
}

/// A command of kubectl for the CRDs of Prometheus Operator and cert-manager.
pub(super) fn foreign_crds(namespace: &Namespace, arguments: &[&str]) -> Program {
    let directory = namespace.cluster.settings.tools.join("definitions");
    namespace.cluster.kubectl("default").args(arguments).args(["--filename"]).args([directory])
}

/// Checks with a dry run that the installed CRDs accept the monitoring objects of the operator's chart.
async fn check_chart_monitors_are_accepted(namespace: &Namespace) -> TestResult {
    for monitor in ["podMonitor", "serviceMonitor"] {
        let helm = namespace.cluster.helm(Helm::Four, &namespace.name).args(["template", "kvs-operator"]);
        let helm = helm.args([chart("kvs-operator")]).args(["--show-only=templates/monitoring.yaml"]);
        let helm = helm.args([format!("--set=monitoring.{monitor}.enabled=true,monitoring.rules.enabled=true")]);
        let objects = helm.succeed().await?;
        let accepted = until("the CRDs accept the chart's objects", READY_LIMIT, async || {
            let apply = namespace.kubectl(["apply", "--dry-run=server", "--filename", "-"]).input(objects.clone());
            apply.succeed().await.map_err(NotYet::from)
        })
        .await?;
        for kind in ["prometheusrule", &monitor.to_lowercase()] {
            assert!(accepted.contains(&format!("{kind}.monitoring.coreos.com/")), "{accepted}");
        }
    }
    Ok(())
}

/// Checks that the operator finishes its work and then writes nothing.
async fn check_no_writes(store: &Store) -> TestResult {
    let audit = &store.namespace.cluster.audit;
    let begin = audit.wait_until_quiet(&store.namespace.name).await?;
    sleep(OBSERVATION_PERIOD).await;
    // Trigger a reconcile, which must find nothing to do.
    let annotation = format!("look={}", access::nonce());
    store.namespace.kubectl(["annotate", "kvsstore", &store.name, "--overwrite", &annotation]).succeed().await?;
    sleep(Duration::from_secs(1)).await;
    let writes = audit.operator_writes(&store.namespace.name, begin)?;
    assert!(writes.is_empty(), "a healthy store was written to: {writes:?}");
    Ok(())
}
