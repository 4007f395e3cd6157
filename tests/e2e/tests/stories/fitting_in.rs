//! Tests that a store fits a cluster with quotas, policies and tools, where only an API server, a kubelet or Helm can
//! show it.

use kvs_e2e::cluster::{Helm, chart};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, repository, until};
use serde_json::{Value, json};

use super::incidents::wait_until_degraded;

/// The kinds of a store's objects whose labels follow the spec.
const KINDS: &str = "services,configmaps,serviceaccounts,networkpolicies,statefulsets,pods,persistentvolumeclaims";

/// A store from the chart, with values as people write them, starts under a quota and with a certificate without its
/// CA. Helm can wait for the store, test it and hibernate it.
pub(super) async fn helm_waits_tests_and_hibernates(namespace: Namespace) -> TestResult {
    let key = rcgen::KeyPair::generate().expect("the system has random numbers");
    let ca = rcgen::CertifiedIssuer::self_signed(rcgen::CertificateParams::default(), key).expect("it is valid");
    let key = rcgen::KeyPair::generate().expect("the system has random numbers");
    let names = rcgen::CertificateParams::new([format!("orders.{}.svc", namespace.name)]).expect("it is a DNS name");
    let (chain, key) = (names.signed_by(&key, &ca).expect("it is valid").pem(), key.serialize_pem());
    super::access::secret(&namespace, "orders-tls", &[("tls.crt", &chain), ("tls.key", &key)]).await?;
    namespace.kubectl(["create", "quota", "cpu", "--hard=limits.cpu=4"]).succeed().await?;

    let values = json!({
        "image": "", "auth": {"mode": "None"}, "tls": {"mode": "Server", "secretName": "orders-tls"}, "maxValueBytes": "1Ki",
        "storage": {"size": 67_108_864, "storageClassName": ""}, "resources": {"requests": {"cpu": 0.05}, "limits": {"cpu": 0.5}},
        "service": {"type": "NodePort", "nodePort": 30_040}, "commonMetadata": {"labels": {"team": "shop"}},
    });
    let helm =
        |arguments: &[&str]| namespace.cluster.helm(Helm::Four, &namespace.name).args(arguments).limit(READY_LIMIT);
    let install = helm(&["install", "orders", "--wait", "--values=-"]).args([chart("kvs-store")]);
    install.input(values.to_string()).succeed().await?;
    let store = namespace.store("orders");
    assert_eq!(condition(&store.read().await?, "Ready")["status"], "True", "Helm must wait for the store");
    helm(&["test", "orders"]).succeed().await?;
    store.set("order/1", "kept").await?;
    let refused = store.client(["set", "large", &"x".repeat(2000)]).fail().await?;
    assert!(refused.stderr.contains("1024"), "{}", refused.stderr);
    let port = namespace.kubectl(["get", "service", "orders", "--output=jsonpath={.spec.ports[0].nodePort}"]);
    assert_eq!(port.succeed().await?, "30040");
    let labelled = async || namespace.kubectl(["get", KINDS, "--selector=team=shop", "--output=name"]).succeed().await;
    assert_eq!(labelled().await?.lines().count(), 8, "two Services, and one object of each other kind");

    let hibernation = [
        "--set=desiredState=Hibernated",
        "--set=commonMetadata.labels.team=night",
        "--set=storage.storageClassName=local",
    ];
    let upgrade = helm(&["upgrade", "orders", "--wait", "--reuse-values"]).args([chart("kvs-store")]);
    upgrade.args(hibernation).succeed().await?;
    assert_eq!(condition(&store.read().await?, "Ready")["reason"], "Hibernated");
    assert_eq!(labelled().await?, "");
    helm(&["test", "orders"]).succeed().await.map(drop)
}

/// A group with the longest name forms in a namespace with the longest name. Its volumes then move to another
/// namespace. The store there refuses them until its spec says that the move is meant.
pub(super) async fn group_moves_to_another_namespace(namespace: Namespace) -> TestResult {
    let (name, cluster) = ("a".repeat(48), &namespace.cluster);
    assert_eq!(namespace.name.len(), 63, "the name of this test must fill that of its namespace");
    let store = namespace.store(&name);
    namespace.kubectl(["create", "quota", "no-pods", "--hard=pods=0"]).succeed().await?;
    store.apply("{replicas: 3}").await?;
    let message = wait_until_degraded(&store, "PodRefused").await?;
    assert!(message.contains("exceeded quota: no-pods"), "{message}");
    namespace.kubectl(["delete", "quota", "no-pods"]).succeed().await?;
    // A change makes the StatefulSet controller try again at once.
    store.apply("{replicas: 3, limits: {connections: 100}}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;

    let target = Namespace::unique(cluster.clone(), "moved").await?;
    move_volumes(&store, &target).await?;
    let moved = target.store(&name);
    moved.apply("{replicas: 3}").await?;
    let message = wait_until_degraded(&moved, "ForeignVolume").await?;
    assert!(message.contains(&format!("spec.storage.movedFromNamespace: {}", namespace.name)), "{message}");
    moved.apply(&format!("{{replicas: 3, storage: {{size: 64Mi, movedFromNamespace: {}}}}}", namespace.name)).await?;
    moved.ready().await?;
    assert_eq!(moved.get("order/1").await?, "kept");
    moved.set("order/2", "new").await?;
    until("the operator sees the leader", READY_LIMIT, async || {
        let members = moved.read().await?.data["status"]["members"].to_string();
        if members.contains("Leader") { Ok(()) } else { Err(NotYet(members)) }
    })
    .await?;
    target.delete().await
}

/// Deletes a store, and binds its volumes to PVCs of the same names in `target`.
async fn move_volumes(store: &Store, target: &Namespace) -> TestResult {
    let source = &store.namespace;
    source.kubectl(["delete", "kvsstore", &store.name, "--cascade=foreground"]).limit(READY_LIMIT).succeed().await?;
    let claims = source.kubectl(["get", "persistentvolumeclaims", "--output=json"]).succeed().await?;
    let claims: Value = serde_json::from_str(&claims).map_err(|error| Failure::Unexpected(error.to_string()))?;
    for claim in claims["items"].as_array().into_iter().flatten() {
        let (metadata, volume) = (&claim["metadata"], claim["spec"]["volumeName"].as_str().unwrap_or_default());
        let owner = json!({"spec": {"claimRef": {"namespace": target.name, "uid": null, "resourceVersion": null}}});
        source
            .kubectl(["patch", "persistentvolume", volume, "--type=merge", "--patch", &owner.to_string()])
            .succeed()
            .await?;
        let members = "kvs.aryavarth.io/members";
        let annotations =
            metadata["annotations"].get(members).map_or_else(|| json!({}), |count| json!({members: count}));
        let metadata = json!({"name": metadata["name"], "labels": metadata["labels"], "annotations": annotations});
        let copy =
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": claim["spec"]});
        target.apply(copy.to_string()).await?;
    }
    Ok(())
}

/// A release with one alias of the chart keeps its store when it gets a second alias. kustomize renames references.
pub(super) async fn aliases_and_prefixes_name_the_right_objects(namespace: Namespace) -> TestResult {
    let script = format!(
        r#"set -e; work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"
        mkdir -p parent/charts; cp -R {chart} parent/charts; cp -R {deploy}/kustomize {deploy}/examples/backup.yaml {deploy}/examples/production.yaml .
        echo '{{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{{name: kvs-store, version: "*", alias: one}},
          {{name: kvs-store, version: "*", alias: two, condition: two.enabled}}]}}' >parent/Chart.yaml
        echo '{{one: {{desiredState: Hibernated}}, two: {{desiredState: Hibernated}}}}' >parent/values.yaml
        helm install app parent --namespace {namespace} --set two.enabled=false >/dev/null
        helm upgrade app parent --namespace {namespace} --set two.enabled=true >/dev/null
        kubectl get kvsstores --namespace {namespace} --output name
        echo '{{namePrefix: blue-, resources: [backup.yaml, production.yaml], components: [kustomize],
          secretGenerator: [{{name: s3-keys, literals: [a=b]}}]}}' >kustomization.yaml
        kubectl kustomize . | grep -A1 -E 'storeRef:|backupRef:|persistentVolumeClaim:|credentialsSecretRef:' | grep -iE 'name:'"#,
        chart = chart("kvs-store").display(),
        deploy = repository().join("deploy").display(),
        namespace = namespace.name
    );
    let output = namespace.cluster.shell(&script).limit(READY_LIMIT).succeed().await?;
    let lines: Vec<&str> = output.lines().collect();
    assert_eq!(lines[..2], ["kvsstore.kvs.aryavarth.io/app", "kvsstore.kvs.aryavarth.io/app-two"]);
    assert!(lines.len() >= 8 && lines[2..].iter().all(|line| line.contains(": blue-")), "{output}");
    Ok(())
}
