//! Tests backups in a namespace with a quota and with a policy that adds a sidecar to each pod.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, condition};
use kvs_e2e::{NotYet, until};
use serde_json::json;

use crate::access;
use crate::backup::{back_up_orders, create_backup_pvc, wait_for_backup_reason};
use crate::doctor::plugin;
use crate::incidents::wait_until_degraded;

/// The sidecar, as a CEL expression. It never exits.
const SIDECAR: &str = "[JSONPatch{op: 'add', path: '/spec/containers/-', value: Object.spec.containers{\
    name: 'a-sidecar', image: 'localhost/pause:1', securityContext: Object.spec.containers.securityContext{\
    allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, \
    capabilities: Object.spec.containers.securityContext.capabilities{drop: ['ALL']}}}}]";
/// A pod for dry runs.
const PROBE: &str = "{apiVersion: v1, kind: Pod, metadata: {name: probe}, spec: {automountServiceAccountToken: false, \
    securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}, \
    containers: [{name: probe, image: 'localhost/pause:1', securityContext: {allowPrivilegeEscalation: false, \
    readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}}]}}";

/// A backup names the quota that refuses its pod, and passes a quota that its store passes. Its store has a certificate
/// without a CA. A store with another user id says that it can't read the backup. The finished backup releases its PVC.
pub(super) async fn quota_is_met(namespace: Namespace) -> TestResult {
    create_backup_pvc(&namespace).await?;
    let (chain, key) = access::certificate_and_key("orders", &namespace.name)?;
    access::secret(&namespace, "orders-tls", &[("tls.crt", &chain), ("tls.key", &key)]).await?;
    let orders = namespace.store("orders");
    orders
        .apply("{resources: {requests: {cpu: 10m}, limits: {cpu: '1'}}, tls: {mode: Server, secretName: orders-tls}}")
        .await?;
    orders.ready().await?;
    namespace.kubectl(["create", "quota", "cores", "--hard=limits.cpu=1"]).succeed().await?;
    namespace.kubectl(["wait", "quota/cores", "--for=jsonpath={.status.used.limits\\.cpu}=1"]).succeed().await?;
    back_up_orders(&namespace, "monday", "").await?;
    let waiting = condition(&wait_for_backup_reason(&namespace, "monday", "PodWaiting").await?, "Complete");
    assert!(waiting["message"].as_str().is_some_and(|message| message.contains("exceeded quota: cores")), "{waiting}");
    let more = r#"--patch={"spec": {"hard": {"limits.cpu": "2"}}}"#;
    namespace.kubectl(["patch", "quota", "cores", more]).succeed().await?;
    wait_for_backup_reason(&namespace, "monday", "Complete").await?;
    namespace.kubectl(["delete", "quota", "cores"]).succeed().await?;

    let stranger = namespace.store("stranger");
    let other_user = "podTemplate: {spec: {securityContext: {runAsUser: 1000}}}";
    stranger.apply(&format!("{{bootstrap: {{backupRef: {{name: monday}}}}, {other_user}}}")).await?;
    wait_until_degraded(&stranger, "BackupUnreadable").await?;
    namespace.kubectl(["delete", "kvsstore", "stranger"]).succeed().await?;
    namespace.kubectl(["delete", "pvc", "backups", "--timeout=50s"]).succeed().await.map(drop)
}

/// Beside a sidecar, a failed attempt is retried, a backup completes, and no pod stays behind.
pub(super) async fn sidecar_is_ended(namespace: Namespace) -> TestResult {
    create_backup_pvc(&namespace).await?;
    let orders = namespace.store("orders");
    orders.apply("{}").await?;
    orders.ready().await?;
    namespace.apply(sidecar_policy(&namespace.name)).await?;
    let result = back_up_beside_sidecar(&namespace).await;
    let delete = namespace.kubectl(["delete", "--filename", "-"]).input(sidecar_policy(&namespace.name));
    result.and(delete.succeed().await.map(drop))
}

async fn back_up_beside_sidecar(namespace: &Namespace) -> TestResult {
    until("the policy adds the sidecar", READY_LIMIT, async || {
        let create = namespace.kubectl(["create", "--dry-run=server", "--output=json", "--filename", "-"]);
        let pod = create.input(PROBE).succeed().await?;
        // The name of the namespace ends with these words too.
        if pod.contains("\"a-sidecar\"") { Ok(()) } else { Err(NotYet(pod)) }
    })
    .await?;
    back_up_orders(namespace, "monday", "").await?;
    let monday = wait_for_backup_reason(namespace, "monday", "Complete").await?;
    let path = monday.data["status"]["path"].as_str().unwrap_or_default();
    let listed = plugin(&namespace.store("orders"), "backups", &["orders"]).succeed().await?;
    assert!(listed.contains(path), "{listed}");
    namespace.kubectl(["wait", "job/monday-backup", "--for=delete", "--timeout=50s"]).succeed().await?;

    // The directory of this backup can't be created, because its parent is a file.
    let doomed = json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": "doomed"},
        "spec": {
            "storeRef": {"name": "orders"},
            "target": {"persistentVolumeClaim": {"claimName": "backups", "path": format!("{path}.sha256")}},
        },
    });
    namespace.apply(doomed.to_string()).await?;
    wait_for_backup_reason(namespace, "doomed", "Retrying").await?;
    namespace
        .kubectl(["wait", "job/doomed-backup", "--for=jsonpath={.status.failed}", "--timeout=50s"])
        .succeed()
        .await?;
    namespace.kubectl(["delete", "kvsbackup", "doomed"]).succeed().await?;
    namespace.kubectl(["delete", "pvc", "backups", "--timeout=50s"]).succeed().await.map(drop)
}

/// A policy and its binding, both named after the only namespace to which they apply.
fn sidecar_policy(name: &str) -> String {
    let version = "admissionregistration.k8s.io/v1beta1";
    let object =
        |kind: &str, spec| json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    let pods = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let policy = json!({
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "resourceRules": [pods],
        },
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": SIDECAR}}],
    });
    let binding = object("MutatingAdmissionPolicyBinding", json!({"policyName": name}));
    json!({"apiVersion": "v1", "kind": "List", "items": [object("MutatingAdmissionPolicy", policy), binding]})
        .to_string()
}
