//! Tests fields that a user adds next to the operator's fields, such as another label in a selector, or another kind of
//! volume, probe or strategy. A server-side apply alone keeps such a field, and the API server may reject the resulting
//! object.
//!
//! Invariants: the operator restores the object. A restored field is removed when the store no longer needs it.

use std::time::Duration;

use kube::Api;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::Told;
use kvs_e2e::store::condition;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::{Value, json};

use crate::ground::{Ground, child_kinds, touch};

/// The time limit for a repair.
const LIMIT: Duration = Duration::from_secs(30);
/// A spec with many kinds of fields in the pod template.
const SHAPE: &str = "{update: {strategy: OnDelete}, imagePullSecrets: [{name: registry}], podTemplate: {spec: {\
    volumes: [{name: more, emptyDir: {}}], containers: [{name: kvs-server, env: [{name: A, value: b}], volumeMounts: [{name: more, mountPath: /more}]}]}}}";

/// Successive specs, each of which removes what the previous one had set.
const CHANGES: [&str; 6] = [
    "{service: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerSourceRanges: [10.0.0.0/8]}, update: {strategy: OnDelete}}",
    "{service: {type: NodePort, port: 4443}, podTemplate: {spec: {volumes: [{name: more, configMap: {name: more, optional: true}}]}}}",
    "{podTemplate: {spec: {volumes: [{name: more, secret: {secretName: more, optional: true}}]}}, resources: {limits: {memory: 1Gi}}}",
    "{podTemplate: {spec: {volumes: [{name: more, emptyDir: {}}]}}, resources: {limits: {memory: 512Mi}}}",
    "{service: {type: LoadBalancer}, update: {rollout: Paused, strategy: OnDelete}}",
    "{}",
];

/// The operator removes each added field completely.
pub(super) async fn taken_away(namespace: Namespace) -> Told {
    let ground = Ground::new(&namespace, "beside").await?;
    ground.with_operator(|| {}, interfere(&ground)).await?;
    assert_eq!(ground.ends.get(), 0, "the operator never exited");
    ground.leave().await
}

async fn interfere(ground: &Ground) -> Told {
    ground.store.apply(SHAPE).await?;
    accepted(ground).await?;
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
    for (kind, place, value) in changes {
        restored(ground, kind, &place, value).await?;
    }

    ground.store.apply("{}").await?;
    accepted(ground).await?;
    let set = read(&api(ground, "StatefulSet")).await?;
    let pod = &set["spec"]["template"]["spec"];
    let server = &pod["containers"][0];
    let left = [&server["env"], &server["volumeMounts"][2], &pod["imagePullSecrets"], &pod["volumes"][1]];
    assert!(left.iter().all(|left| left.is_null()), "no restored field remains: {left:?}");
    others_conditions_are_theirs(ground).await?;
    // The operator's own fields are removed together with the defaults that the API server added.
    for spec in CHANGES {
        ground.store.apply(spec).await?;
        accepted(ground).await?;
    }

    let twice =
        "{podTemplate: {spec: {containers: [{name: kvs-server, env: [{name: A, value: a}, {name: A, value: b}]}]}}}";
    ground.store.apply(twice).await?;
    until("the condition has the API server's error about duplicate entries", LIMIT, async || {
        let accepted = condition(&ground.store.read().await?, "SpecAccepted");
        let is_told = accepted["message"].as_str().is_some_and(|message| message.contains("duplicate entries"));
        if accepted["status"] == "False" && is_told { Ok(()) } else { Err(NotYet(accepted.to_string())) }
    })
    .await
}

/// A condition that another program adds to the status must not be mistaken for a sign of an older CRD.
async fn others_conditions_are_theirs(ground: &Ground) -> Told {
    let theirs = json!({"status": {"conditions": [{
        "type": "Synced", "status": "True", "reason": "Synced", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
    }]}, "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsStore"});
    let namespace = &ground.store.namespace;
    let stores = Api::<DynamicObject>::namespaced_with(
        namespace.cluster.client.clone(),
        &namespace.name,
        &kvs_e2e::cluster::kvs_stores(),
    );
    let applied = stores.patch_status(&ground.store.name, &PatchParams::apply("another"), &Patch::Apply(&theirs)).await;
    applied.map_err(Failure::kubernetes("adding a condition"))?;
    touch(&ground.store, "beside").await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let store = ground.store.read().await?;
    assert_eq!(condition(&store, "Synced")["status"], "True");
    assert_eq!(condition(&store, "ConfigurationWarning")["reason"], "NoWarning");
    Ok(())
}

/// Sets a field of an object and waits until the whole object is restored.
async fn restored(ground: &Ground, kind: &str, place: &str, value: Value) -> Told {
    let api = api(ground, kind);
    let before = read(&api).await?;
    let mut changed = before.clone();
    // The object's controller may write its status in the meantime.
    changed["metadata"]["resourceVersion"] = Value::Null;
    let (parent, field) = place.rsplit_once('/').unwrap_or_default();
    match changed.pointer_mut(parent) {
        Some(Value::Array(items)) => items[field.parse::<usize>().unwrap_or_default()] = value,
        Some(parent) => parent[field] = value,
        None => return Err(Failure::Unexpected(format!("{kind} has no {parent}"))),
    }
    let changed: DynamicObject =
        serde_json::from_value(changed).map_err(|error| Failure::Unexpected(error.to_string()))?;
    let replaced = api.replace(&ground.store.name, &PostParams::default(), &changed).await;
    replaced.map_err(Failure::kubernetes(format!("changing {place} of the {kind}")))?;
    until(format!("{place} of the {kind} is restored"), LIMIT, async || {
        let now = read(&api).await?;
        if now["spec"] == before["spec"] { Ok(()) } else { Err(NotYet(now["spec"].to_string())) }
    })
    .await
}

/// Waits until the operator has created the store's objects and the API server has accepted all of them.
async fn accepted(ground: &Ground) -> Told {
    until("the API server accepts every managed resource", LIMIT, async || {
        let store = ground.store.read().await?;
        let accepted = condition(&store, "SpecAccepted");
        let is_current = accepted["observedGeneration"].as_i64() == store.metadata.generation;
        if accepted["status"] == "True" && is_current { Ok(()) } else { Err(NotYet(accepted.to_string())) }
    })
    .await
}

/// The objects of a kind that have the store's name.
fn api(ground: &Ground, kind: &str) -> Api<DynamicObject> {
    let found: Vec<ApiResource> = child_kinds().into_iter().filter(|found| found.kind == kind).collect();
    let namespace = &ground.store.namespace;
    Api::namespaced_with(namespace.cluster.client.clone(), &namespace.name, &found[0])
}

async fn read(api: &Api<DynamicObject>) -> Result<Value, Failure> {
    let object = api.get("orders").await.map_err(Failure::kubernetes("reading a managed resource"))?;
    serde_json::to_value(object).map_err(|error| Failure::Unexpected(error.to_string()))
}
