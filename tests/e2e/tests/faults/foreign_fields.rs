//! Tests that the operator removes conflicting fields that a user adds to its objects. Examples are an extra label in a
//! selector, or a second type of volume, probe or strategy. Server-side apply alone would keep such a field, and the
//! API server may reject the resulting object.
//!
//! Invariants: the operator restores the object. A restored field is removed when the store no longer needs it.

use std::time::Duration;

use kube::Api;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::condition;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::{Value, json};

use crate::fixture::{Fixture, managed_kinds, touch};

/// The time limit for a repair.
const LIMIT: Duration = Duration::from_secs(30);
/// A spec with many kinds of fields in the pod template.
const SPEC: &str = "{update: {strategy: OnDelete}, imagePullSecrets: [{name: registry}], podTemplate: {spec: {\
    volumes: [{name: more, emptyDir: {}}], containers: [{name: kvs-server, env: [{name: A, value: b}], volumeMounts: [{name: more, mountPath: /more}]}]}}}";

/// Specs to apply in order. Each spec removes the fields that the previous spec set.
const CHANGES: [&str; 6] = [
    "{service: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerSourceRanges: [10.0.0.0/8]}, tls: {mode: Disabled}, update: {strategy: OnDelete}}",
    "{service: {type: NodePort, port: 4443}, tls: {mode: Disabled}, podTemplate: {spec: {volumes: [{name: more, configMap: {name: more, optional: true}}]}}}",
    "{podTemplate: {spec: {volumes: [{name: more, secret: {secretName: more, optional: true}}]}}, resources: {limits: {memory: 1Gi}}}",
    "{podTemplate: {spec: {volumes: [{name: more, emptyDir: {}}]}}, resources: {limits: {memory: 512Mi}}}",
    "{service: {type: LoadBalancer}, tls: {mode: Disabled}, update: {rollout: Paused, strategy: OnDelete}}",
    "{}",
];

/// The operator removes each added field completely.
pub(super) async fn are_removed(namespace: Namespace) -> TestResult {
    let fixture = Fixture::new(&namespace, "foreign-fields").await?;
    fixture.with_operator(|| {}, add_foreign_fields(&fixture)).await?;
    assert_eq!(fixture.exits.get(), 0, "the operator must not exit");
    fixture.tear_down().await
}

async fn add_foreign_fields(fixture: &Fixture) -> TestResult {
    fixture.store.apply(SPEC).await?;
    wait_until_accepted(fixture).await?;
    let container = "/spec/template/spec/containers/0";
    let changes = [
        ("Service", "/spec/selector/version".to_owned(), json!("2")),
        ("NetworkPolicy", "/spec/podSelector/matchLabels/version".to_owned(), json!("2")),
        (
            "StatefulSet",
            "/spec/updateStrategy".to_owned(),
            json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}),
        ),
        ("StatefulSet", format!("{container}/livenessProbe"), json!({"exec": {"command": ["true"]}})),
        ("StatefulSet", "/spec/template/spec/volumes/0".to_owned(), json!({"name": "config", "emptyDir": {}})),
        ("StatefulSet", "/spec/template/spec/volumes/1".to_owned(), json!({"name": "more", "hostPath": {"path": "/"}})),
        ("StatefulSet", "/spec/template/spec/imagePullSecrets/0/name".to_owned(), json!("other")),
        ("StatefulSet", format!("{container}/name"), json!("other")),
    ];
    for (kind, pointer, value) in changes {
        change_and_wait_for_repair(fixture, kind, &pointer, value).await?;
    }

    fixture.store.apply("{}").await?;
    wait_until_accepted(fixture).await?;
    let set = read(&api(fixture, "StatefulSet")).await?;
    let pod = &set["spec"]["template"]["spec"];
    let server = &pod["containers"][0];
    assert_eq!(server["env"][0]["name"], "KVS_HAS_DATA");
    let remaining = [&server["env"][1], &server["volumeMounts"][2], &pod["imagePullSecrets"], &pod["volumes"][1]];
    assert!(
        remaining.iter().all(|remaining| remaining.is_null()),
        "fields that the spec no longer needs must be removed: {remaining:?}"
    );
    check_foreign_condition_is_kept(fixture).await?;
    // When a spec drops a field, the operator must also remove the related defaults that the API server added.
    for spec in CHANGES {
        fixture.store.apply(spec).await?;
        wait_until_accepted(fixture).await?;
    }

    // The server's own variables are merged by name, so only those of a sidecar reach the API server twice.
    let duplicate = "{podTemplate: {spec: {containers: [\
        {name: sidecar, image: sidecar, env: [{name: A, value: a}, {name: A, value: b}]}]}}}";
    fixture.store.apply(duplicate).await?;
    until("the condition has the API server's error about duplicate entries", LIMIT, async || {
        let accepted = condition(&fixture.store.read().await?, "SpecAccepted");
        let is_reported = accepted["message"].as_str().is_some_and(|message| message.contains("duplicate entries"));
        if accepted["reason"] == "RefusedByApiServer" && is_reported {
            Ok(())
        } else {
            Err(NotYet(accepted.to_string()))
        }
    })
    .await
}

/// If another program adds a condition to the status, the operator must keep it and must not warn of an outdated CRD.
async fn check_foreign_condition_is_kept(fixture: &Fixture) -> TestResult {
    let foreign = json!({"status": {"conditions": [{
        "type": "Synced", "status": "True", "reason": "Synced", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
    }]}, "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsStore"});
    let namespace = &fixture.store.namespace;
    let stores = Api::<DynamicObject>::namespaced_with(
        namespace.cluster.client.clone(),
        &namespace.name,
        &kvs_e2e::cluster::kvs_stores(),
    );
    let applied =
        stores.patch_status(&fixture.store.name, &PatchParams::apply("another"), &Patch::Apply(&foreign)).await;
    applied.map_err(Failure::kubernetes("adding a condition"))?;
    touch(&fixture.store, "beside").await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let store = fixture.store.read().await?;
    assert_eq!(condition(&store, "Synced")["status"], "True");
    assert_eq!(condition(&store, "ConfigurationWarning")["reason"], "NoWarning");
    Ok(())
}

/// Sets a field of an object and waits until the whole object is restored.
async fn change_and_wait_for_repair(fixture: &Fixture, kind: &str, pointer: &str, value: Value) -> TestResult {
    let api = api(fixture, kind);
    let before = read(&api).await?;
    let mut changed = before.clone();
    // Clear the resource version to avoid a conflict, because a controller may write the object's status in the
    // meantime.
    changed["metadata"]["resourceVersion"] = Value::Null;
    let (parent, field) = pointer.rsplit_once('/').unwrap_or_default();
    match changed.pointer_mut(parent) {
        Some(Value::Array(items)) => items[field.parse::<usize>().unwrap_or_default()] = value,
        Some(parent) => parent[field] = value,
        None => return Err(Failure::Unexpected(format!("{kind} has no {parent}"))),
    }
    let changed: DynamicObject =
        serde_json::from_value(changed).map_err(|error| Failure::Unexpected(error.to_string()))?;
    let replaced = api.replace(&fixture.store.name, &PostParams::default(), &changed).await;
    replaced.map_err(Failure::kubernetes(format!("changing {pointer} of the {kind}")))?;
    until(format!("{pointer} of the {kind} is restored"), LIMIT, async || {
        let now = read(&api).await?;
        if now["spec"] == before["spec"] { Ok(()) } else { Err(NotYet(now["spec"].to_string())) }
    })
    .await
}

/// Waits until the operator has created the store's objects and the API server has accepted all of them.
async fn wait_until_accepted(fixture: &Fixture) -> TestResult {
    until("the API server accepts every managed resource", LIMIT, async || {
        let store = fixture.store.read().await?;
        let accepted = condition(&store, "SpecAccepted");
        let is_current = accepted["observedGeneration"].as_i64() == store.metadata.generation;
        if accepted["status"] == "True" && is_current { Ok(()) } else { Err(NotYet(accepted.to_string())) }
    })
    .await
}

/// The API for one kind of managed resource in the store's namespace.
fn api(fixture: &Fixture, kind: &str) -> Api<DynamicObject> {
    let found: Vec<ApiResource> = managed_kinds().into_iter().filter(|found| found.kind == kind).collect();
    let namespace = &fixture.store.namespace;
    Api::namespaced_with(namespace.cluster.client.clone(), &namespace.name, &found[0])
}

async fn read(api: &Api<DynamicObject>) -> Result<Value, Failure> {
    let object = api.get("orders").await.map_err(Failure::kubernetes("reading a managed resource"))?;
    serde_json::to_value(object).map_err(|error| Failure::Unexpected(error.to_string()))
}
