//! Tests `kubectl kvs doctor` with real faults, and the plugin's other commands with a real store. The tests fill and
//! damage a store's volume through `/proc`, and kill its server. `reports_operator_faults` temporarily stops the shared
//! operator and edits the CRD, so it must run alone.

use std::fs;
use std::io::Write as _;
use std::time::{Duration, Instant};

use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Program;
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{Failure, NotYet, until};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};

use crate::{access, corruption};

/// The time limit for each diagnosis, as documented in docs/reference/kubectl-kvs.md.
const PROMISED_LIMIT: Duration = Duration::from_secs(5);
/// The size of a value in bytes. `MAX_VALUES` such values are enough to fill the preallocated segments.
const VALUE_BYTES: usize = 1_000_000;
const MAX_VALUES: u32 = 100;
const TOKEN: &str = "canary-of-a-real-token";

/// Creates several stores at once, each with a different mistake in its spec. The doctor must diagnose each mistake.
pub(super) async fn reports_spec_faults(namespace: Namespace) -> TestResult {
    let expired = expired_certificate(&namespace.name)?;
    access::secret(&namespace, "ended-tls", &[("tls.crt", expired.0.as_str()), ("tls.key", expired.1.as_str())])
        .await?;
    let faults = [
        ("secretless", "{auth: {mode: Token, tokenSecretRef: {name: none, key: token}}}", "SecretMissing"),
        ("classless", "{storage: {size: 64Mi, storageClassName: no-such-class}}", "StorageClassMissing"),
        ("imageless", "{image: 'localhost/aryavarth/kvs-server:no-such-version'}", "ImageMissing"),
        ("nodeless", "{scheduling: {nodeSelector: {kvs.aryavarth.io/no-such: node}}}", "Unschedulable"),
        ("ended", "{tls: {mode: Server, secretName: ended-tls}}", "CertificateExpired"),
        ("asleep", "{desiredState: Hibernated}", "Hibernated"),
        ("paused", "{reconcilePolicy: Paused}", "Paused"),
    ];
    for (name, spec, _) in faults {
        namespace.store(name).apply(spec).await?;
    }
    for (name, _, cause) in faults {
        wait_for_first_finding(&namespace.store(name), cause).await?;
    }
    Ok(())
}

/// Faults of a running store: first its volume is full, then its log is damaged. A Job repairs the damage.
pub(super) async fn reports_volume_faults(namespace: Namespace) -> TestResult {
    access::secret(&namespace, "orders-token", &[("token", TOKEN)]).await?;
    let store = namespace.store("orders");
    // The repair keeps the damaged directory, so the volume must have space for two copies of the data.
    let spec = "{storage: {size: 128Mi}, auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}}";
    store.apply(spec).await?;
    store.ready().await?;
    let healthy = doctor(&store).await?;
    assert_eq!(healthy["ok"], true, "{healthy}");
    for number in 1..=20 {
        store.set(&format!("order/{number}"), &format!("value <{number}>")).await?;
    }

    let process = ServerProcess::of(&store.pod().await?)?;
    let filler = process.root().join("var/lib/kvs/filler");
    fill(&store, &filler).await?;
    wait_for_first_finding(&store, "VolumeFull").await?;
    fs::remove_file(&filler).map_err(Failure::io("removing the filler"))?;

    let directory = process.root().join(corruption::DATA_DIRECTORY);
    corruption::flip_a_bit(&directory, b"value <3>")?;
    process.kill()?;
    wait_for_first_finding(&store, "LogCorrupted").await?;
    let logs = plugin(&store, "logs", &["orders"]).succeed().await?;
    assert!(logs.contains("==> orders-0") && !logs.contains(TOKEN), "{logs}");
    report_without_secrets(&store).await?;

    let refused = plugin(&store, "repair", &["orders"]).fail().await?;
    assert!(refused.status.code() == Some(8) && refused.stderr.contains("kubectl kvs hibernate orders"), "{refused:?}");
    plugin(&store, "hibernate", &["orders"]).limit(READY_LIMIT).succeed().await?;
    let plan = plugin(&store, "repair", &["orders", "--output=json"]).limit(READY_LIMIT).fail().await?;
    assert_eq!(plan.status.code(), Some(7), "{}", plan.stderr);
    let plan = json_of(&plan.stdout)?;
    assert!(plan["changed"] == false && plan["plan"]["losses"].to_string().contains("order/3"), "{plan}");
    let done = plugin(&store, "repair", &["orders", "--yes", "--output=json"]).limit(READY_LIMIT).succeed().await?;
    assert!(json_of(&done)?["repaired"]["keys"].as_u64() >= Some(19), "{done}");
    plugin(&store, "resume", &["orders"]).limit(READY_LIMIT).succeed().await?;
    assert_eq!(store.get("order/4").await?, "value <4>");
    assert_eq!(store.get("order/3").await?, "Key not found", "the damaged value must be missing");
    let status = json_of(&plugin(&store, "status", &["orders", "--output=json"]).succeed().await?)?;
    assert!(status["ready"] == true && status["next"] == "nothing", "{status}");
    Ok(())
}

/// Checks that no file in the store's diagnostic report contains the store's token.
async fn report_without_secrets(store: &Store) -> TestResult {
    let directory = tempfile::tempdir().map_err(Failure::io("creating a directory"))?;
    let to = directory.path().join("report");
    plugin(store, "report", &["orders", "--to", &to.display().to_string()]).succeed().await?;
    let mut names = Vec::new();
    for entry in fs::read_dir(&to).map_err(Failure::io("reading the report"))?.flatten() {
        let text = fs::read_to_string(entry.path()).map_err(Failure::io("reading the report"))?;
        assert!(!text.contains(TOKEN), "{} contains the token", entry.path().display());
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    let expected = ["store.yaml", "pods.yaml", "log-orders-0-before.txt", "definition.yaml", "versions.txt"];
    assert!(expected.iter().all(|name| names.iter().any(|found| found == name)), "{names:?}");
    assert!(
        names.iter().any(|name| name.starts_with("operator-")),
        "the report must contain the operator's log: {names:?}"
    );
    Ok(())
}

/// Fills a store's volume: first the free space, then the preallocated segments.
pub(super) async fn fill(store: &Store, filler: &std::path::Path) -> TestResult {
    let mut file = fs::File::create(filler).map_err(Failure::io("creating the filler file"))?;
    let block = vec![0x5a; 1024 * 1024];
    while file.write_all(&block).is_ok() {}
    // A few blocks may still be free, so fill them in small steps.
    while file.write_all(&block[..512]).is_ok() {}
    let value = "x".repeat(VALUE_BYTES);
    for number in 0..MAX_VALUES {
        let set = store.client(["--timeout", "5", "set", &format!("filler/{number}"), "-"]).input(value.clone());
        // Look for `no_space` specifically, because on a busy machine a set may also fail for other reasons.
        if set.run().await?.stderr.contains("no_space") {
            return Ok(());
        }
    }
    Err(Failure::Unexpected(format!("a full volume accepted {MAX_VALUES} values")))
}

/// Waits until `cause` is the doctor's first finding. The doctor must respond within `PROMISED_LIMIT` and suggest a
/// command.
pub(super) async fn wait_for_first_finding(store: &Store, cause: &str) -> TestResult {
    until(format!("the doctor's first finding for {} is {cause}", store.name), READY_LIMIT, async || {
        let begin = Instant::now();
        let report = doctor(store).await?;
        let took = begin.elapsed();
        let first = &report["findings"][0];
        // With administrator permissions, the doctor must run every check. It skips some checks while a server is
        // starting or stopping, so keep polling until none is skipped.
        if first["cause"] != cause || report["notLookedAt"] != json!([]) {
            return Err(NotYet(report.to_string()));
        }
        if took > PROMISED_LIMIT {
            return Err(NotYet(format!("the doctor took {took:?}")));
        }
        assert!(first["next"].as_str().is_some_and(|next| next.contains("kubectl ")), "{first}");
        assert!(first["evidence"].as_str().is_some_and(|evidence| !evidence.is_empty()), "{first}");
        Ok(())
    })
    .await
}

/// The doctor's result as JSON.
async fn doctor(store: &Store) -> Result<Value, Failure> {
    let output = plugin(store, "doctor", &[&store.name, "--output", "json"]).run().await?;
    let report = serde_json::from_str::<Value>(&output.stdout);
    let report = report.map_err(|_| {
        Failure::Unexpected(format!("the doctor's output is not JSON: {}{}", output.stdout, output.stderr))
    })?;
    let expected = if report["ok"] == true { 0 } else { 8 };
    assert_eq!(output.status.code(), Some(expected), "{report}");
    Ok(report)
}

/// Parses the output of a command with `--output=json`.
pub(super) fn json_of(output: &str) -> Result<Value, Failure> {
    serde_json::from_str(output)
        .map_err(|error| Failure::Unexpected(format!("the output is not JSON: {error}: {output}")))
}

/// A command of `kubectl kvs`.
pub(super) fn plugin(store: &Store, verb: &str, arguments: &[&str]) -> Program {
    let cluster = &store.namespace.cluster;
    let program = cluster.kvs_client().args(["kubectl", verb]).args(arguments);
    program
        .args(["--namespace", &store.namespace.name])
        .args([std::path::Path::new("--kubeconfig"), &cluster.settings.kubeconfig])
}

/// An expired certificate and its key, as PEM.
fn expired_certificate(namespace: &str) -> Result<(String, String), Failure> {
    let failed = |error: rcgen::Error| Failure::Unexpected(format!("creating a certificate: {error}"));
    let key = KeyPair::generate().map_err(failed)?;
    let mut params = CertificateParams::new(vec![format!("ended.{namespace}.svc")]).map_err(failed)?;
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2021, 1, 1));
    let certificate = params.self_signed(&key).map_err(failed)?;
    Ok((certificate.pem(), key.serialize_pem()))
}

/// Faults that only the doctor can detect: the operator is not running, a new store is not managed, and the CRD lacks a
/// field. At the end everything is restored.
pub(super) async fn reports_operator_faults(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    let cluster = &namespace.cluster;
    let operator = |arguments: &[&str]| {
        let kubectl = cluster.kubectl(kvs_e2e::cluster::OPERATOR_NAMESPACE);
        kubectl.args(arguments).limit(READY_LIMIT)
    };
    let deployment = format!("deployment/{}", kvs_e2e::cluster::OPERATOR_RELEASE);
    operator(&["scale", &deployment, "--replicas=0"]).succeed().await?;
    let crd = kvs_e2e::cluster::CRD_NAME;
    let original = operator(&["get", "customresourcedefinition", crd, "--output", "json"]).succeed().await?;
    let patch = |operations: &Value| {
        operator(&["patch", "customresourcedefinition", crd, "--type=json", "--patch", &operations.to_string()])
    };
    let path = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/monitoring";

    let outcome = async {
        wait_for_first_finding(&store, "OperatorDown").await?;
        namespace.kubectl(["scale", "statefulset/orders", "--replicas=0"]).succeed().await?;
        namespace.kubectl(["wait", "--for=delete", "pod/orders-0"]).limit(READY_LIMIT).succeed().await?;
        let status = plugin(&store, "status", &["orders"]).succeed().await?;
        assert!(status.contains("orders: not Ready, StatusOutdated"), "{status}");

        let orphan = namespace.store("orphan");
        orphan.apply("{}").await?;
        wait_for_first_finding(&orphan, "OperatorDown").await?;

        patch(&json!([{"op": "remove", "path": path}])).succeed().await?;
        wait_for_first_finding(&orphan, "DefinitionTooOld").await
    }
    .await;
    let crd: Value = serde_json::from_str(&original)
        .map_err(|error| Failure::Unexpected(format!("the CRD is not JSON: {error}")))?;
    let field = crd.pointer(path).cloned().unwrap_or_default();
    patch(&json!([{"op": "add", "path": path, "value": field}])).succeed().await?;
    operator(&["scale", &deployment, "--replicas=2"]).succeed().await?;
    operator(&["rollout", "status", &deployment, "--timeout=90s"]).succeed().await?;
    outcome?;
    store.ready().await.map(drop)
}
