//! Tests that the operator restores each managed field that was changed or removed, and recreates deleted objects.
//!
//! The long version of a test runs under `make torture-operator`; every other run uses the short version.

use std::time::{Duration, Instant};

use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt as _};
use kvs_e2e::kubelet::{Kubelet, NO_NODE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fixture::{CLASS, Fixture, kind, managed_kinds};
use crate::is_torture;

/// The time limit for a repair.
const LIMIT: Duration = Duration::from_secs(30);
/// The maximum duration of a repair. Only the long version checks it, because the short version shares its machine with
/// other tests.
const REPAIR_LIMIT: Duration = Duration::from_secs(2);
/// The short version tests only one in `SAMPLE` field changes.
const SAMPLE: usize = 5;
/// The polling interval for a repair.
const POLL: Duration = Duration::from_millis(10);
/// The key of the label and of the annotation that another user adds to each object.
const FOREIGN_KEY: &str = "example.com/theirs";

/// The operator restores each changed field, and keeps the fields that another user added.
pub(super) async fn every_field(namespace: Namespace) -> TestResult {
    let fixture = Fixture::new(&namespace, "repairs").await?;
    let work = async {
        fixture.store.apply(&format!("{{storage: {{size: 64Mi, storageClassName: {CLASS}}}, service: {{annotations: {{example.com/a: b}}}}, threadPool: {{strategy: rayon, size: 2}}}}")).await?;
        // PVCs and pods belong to the StatefulSet.
        let is_applied = |kind: &ApiResource| !matches!(kind.kind.as_str(), "PersistentVolumeClaim" | "Pod");
        let kinds: Vec<ApiResource> = managed_kinds().into_iter().filter(is_applied).collect();
        check_repairs(&fixture, &kinds, 5).await
    };
    fixture.with_operator(|| {}, work).await?;
    assert_eq!(fixture.exits.get(), 0, "the operator must not exit");
    fixture.tear_down().await
}

/// Like `every_field`, for the optional Certificate and PodMonitor. This test must run alone, because it installs their
/// CRDs, which every operator in the cluster detects. The final cleanup deletes these CRDs together with the operator's
/// own CRDs.
pub(super) async fn every_field_of_optional_kinds(namespace: Namespace) -> TestResult {
    let kinds = [
        kind("cert-manager.io", "Certificate", "certificates"),
        kind("monitoring.coreos.com", "PodMonitor", "podmonitors"),
    ];
    for ApiResource { group, kind, plural, .. } in &kinds {
        let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        let crd = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{plural}.{group}"), "labels": {"app.kubernetes.io/part-of": "aryavarth-kvs"}},
            "spec": {
                "group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": any}}],
            },
        });
        namespace.apply(crd.to_string()).await?;
    }
    namespace.kubectl(["wait", "--for=condition=Established", "customresourcedefinitions", "--all"]).succeed().await?;

    let fixture = Fixture::new(&namespace, "optional-kinds").await?;
    fixture.allow_pods().await?;
    let _kubelet = Kubelet::start(namespace.cluster.client.clone(), &fixture.store.namespace.name);
    let work = async {
        fixture.store.apply(&format!("{{{NO_NODE}}}")).await?;
        let issued = "{tls: {mode: Server, issuerRef: {name: authority}}, monitoring: {podMonitor: Disabled}}";
        fixture.store.namespace.store("issued").apply(issued).await?;
        fixture.store.ready().await?;
        check_repairs(&fixture, &kinds, 2).await
    };
    fixture.with_operator(|| {}, work).await?;
    assert_eq!(fixture.exits.get(), 0, "the operator must not exit");
    fixture.tear_down().await
}

/// Changes the managed fields of each object of these kinds, then deletes the object, and times each repair. There must
/// be at least `minimum` objects.
async fn check_repairs(fixture: &Fixture, kinds: &[ApiResource], minimum: usize) -> TestResult {
    let resources = settled_resources(fixture, kinds, minimum).await?;
    let mut times = Vec::new();
    let (mut refused, mut number) = (0, 0);
    for (kind, name) in &resources {
        let api = api(fixture, kind);
        let added = api.patch(name, &PatchParams::apply("another"), &Patch::Apply(foreign_additions(kind))).await;
        let live = added.map_err(Failure::kubernetes(format!("adding to {name}")))?;
        let expected = stable_fields(&live);
        for field in owned_fields(&live).into_iter().filter(|field| !is_identity(field)) {
            for change in [Change::Altered, Change::Removed] {
                number += 1;
                if !is_torture() && number % SAMPLE != 0 {
                    continue;
                }
                match time_repair(&api, &expected, &field, change).await? {
                    Some(time) => times.push((time, format!("{} {name} {field} {change:?}", kind.kind))),
                    None => refused += 1,
                }
            }
        }
        times.push((time_recreation(&api, name).await?, format!("{} {name} deleted", kind.kind)));
    }
    times.sort();
    let [.., (slowest, slowest_change)] = times.as_slice() else {
        return Err(Failure::Unexpected("no field was changed".into()));
    };
    let p99 = times[(times.len() - 1) * 99 / 100].0;
    eprintln!(
        "    {} repairs of {} managed resources: p50 {} ms, p99 {} ms, slowest {} ms ({slowest_change}); {refused} changes that the API server refused or that changed nothing",
        times.len(),
        resources.len(),
        times[times.len() / 2].0.as_millis(),
        p99.as_millis(),
        slowest.as_millis(),
    );
    assert!(*slowest <= REPAIR_LIMIT || !is_torture(), "{slowest_change} took {slowest:?}");
    let minimum = if is_torture() { 15 * resources.len() } else { 20 };
    assert!(times.len() >= minimum, "too few fields were changed: {times:?}");
    Ok(())
}

/// The change of a field.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Change {
    Altered,
    Removed,
}

/// The additions of another user: a label and an annotation on each object, a port in a Service, a container in the
/// StatefulSet.
fn foreign_additions(kind: &ApiResource) -> Value {
    let mut additions = json!({
        "apiVersion": kind.api_version, "kind": kind.kind,
        "metadata": {"labels": {FOREIGN_KEY: "1"}, "annotations": {FOREIGN_KEY: "1"}},
    });
    match kind.kind.as_str() {
        "Service" => additions["spec"]["ports"] = json!([{"name": "theirs", "port": 9, "protocol": "TCP"}]),
        "StatefulSet" => {
            additions["spec"]["template"]["spec"]["containers"] =
                json!([{"name": "theirs", "image": "localhost/theirs:1"}]);
        }
        _ => {}
    }
    additions
}

/// Waits until the operator has finished its work, and returns the objects that it applied.
async fn settled_resources(
    fixture: &Fixture,
    kinds: &[ApiResource],
    minimum: usize,
) -> Result<Vec<(ApiResource, String)>, Failure> {
    let mut last = 0;
    until("the store has its managed resources", LIMIT, async || {
        sleep(Duration::from_secs(1)).await;
        let mut found = Vec::new();
        for kind in kinds {
            let managed = ListParams::default().labels("app.kubernetes.io/managed-by=kvs-operator");
            let list =
                api(fixture, kind).list(&managed).await.map_err(Failure::kubernetes("listing managed resources"))?;
            found.extend(list.iter().map(|object| (kind.clone(), object.name_any())));
        }
        let before = std::mem::replace(&mut last, fixture.proxy.writes().len());
        if found.len() >= minimum && before == last {
            Ok(found)
        } else {
            Err(NotYet(format!("{} managed resources", found.len())))
        }
    })
    .await
}

fn api(fixture: &Fixture, kind: &ApiResource) -> Api<DynamicObject> {
    let namespace = &fixture.store.namespace;
    Api::namespaced_with(namespace.cluster.client.clone(), &namespace.name, kind)
}

/// Changes a field and waits until the whole object is restored, including another user's additions. Returns `None` if
/// the API server rejected the change, or if the change had no effect.
async fn time_repair(
    api: &Api<DynamicObject>,
    expected: &Value,
    pointer: &str,
    change: Change,
) -> Result<Option<Duration>, Failure> {
    let name = expected["metadata"]["name"].as_str().unwrap_or_default();
    let read = async || api.get(name).await.map_err(Failure::kubernetes(format!("reading {name}")));
    let Some(broken) = edited(json(&read().await?), pointer, change) else { return Ok(None) };
    let at = Instant::now();
    let changed = match api.replace(name, &PostParams::default(), &broken).await {
        Ok(changed) => stable_fields(&changed),
        // Skip this change: the API server rejected it, or another controller wrote the object in the meantime.
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 409 | 422) => return Ok(None),
        Err(error) => return Err(Failure::kubernetes(format!("changing {pointer} of {name}"))(error)),
    };
    // Nothing to repair: the API server restored a default, or normalized the new value to the old one.
    if changed == *expected {
        return Ok(None);
    }
    loop {
        let now = stable_fields(&read().await?);
        if now == *expected {
            return Ok(Some(at.elapsed()));
        }
        if at.elapsed() > LIMIT {
            return Err(Failure::Unexpected(format!(
                "{name} was not restored after {pointer} {change:?}: it is {now} and was {expected}"
            )));
        }
        sleep(POLL).await;
    }
}

/// Applies `change` to the field at `pointer`. Returns `None` if the result is not a valid object.
pub(crate) fn edited(mut object: Value, pointer: &str, change: Change) -> Option<DynamicObject> {
    match change {
        Change::Altered => {
            let field = object.pointer_mut(pointer)?;
            *field = altered(field);
        }
        Change::Removed => {
            let (parent, key) = pointer.rsplit_once('/')?;
            let key = key.replace("~1", "/").replace("~0", "~");
            match object.pointer_mut(parent)? {
                Value::Object(fields) => drop(fields.remove(&key)),
                Value::Array(items) => drop(items.remove(key.parse().ok()?)),
                _ => return None,
            }
        }
    }
    serde_json::from_value(object).ok()
}

/// Deletes an object and waits until it is recreated.
async fn time_recreation(api: &Api<DynamicObject>, name: &str) -> Result<Duration, Failure> {
    let uid = api.get(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?.uid();
    let at = Instant::now();
    api.delete(name, &DeleteParams::default()).await.map_err(Failure::kubernetes(format!("deleting {name}")))?;
    until(format!("{name} is recreated"), LIMIT, async || {
        let now = api.get_opt(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
        match now {
            Some(now) if now.uid() != uid => Ok(()),
            now => Err(NotYet(format!("{:?}", now.map(|object| object.metadata.deletion_timestamp)))),
        }
    })
    .await?;
    Ok(at.elapsed())
}

fn json(object: &DynamicObject) -> Value {
    serde_json::to_value(object).unwrap_or_default()
}

/// Returns the object as JSON, with its status and volatile metadata cleared.
fn stable_fields(object: &DynamicObject) -> Value {
    let mut stable_fields = json(object);
    stable_fields["status"] = Value::Null;
    for field in ["resourceVersion", "managedFields", "generation"] {
        stable_fields["metadata"][field] = Value::Null;
    }

    // An apply can't order its container among those of other managers: the API server appends one that it adds again.
    if let Some(Value::Array(containers)) = stable_fields.pointer_mut("/spec/template/spec/containers") {
        containers.sort_by_key(|container| container["name"].to_string());
    }
    stable_fields
}

/// Whether a field identifies the owner of an object. Tests leave these fields alone, because Kubernetes deletes an
/// object whose owner does not exist.
pub(crate) fn is_identity(pointer: &str) -> bool {
    pointer.starts_with("/metadata/ownerReferences/")
        && ["/uid", "/name", "/kind", "/apiVersion"].iter().any(|end| pointer.ends_with(end))
}

/// Returns a value that differs from `value` but has the same JSON type.
fn altered(value: &Value) -> Value {
    match value {
        Value::String(text) => Value::from(format!("{text}9")),
        Value::Bool(flag) => Value::from(!flag),
        Value::Number(number) => Value::from(number.as_i64().unwrap_or(0) + 1),
        _ => Value::Null,
    }
}

/// JSON pointers to the fields that the operator manages, according to the object's `managedFields`.
pub(crate) fn owned_fields(live: &DynamicObject) -> Vec<String> {
    let object = json(live);
    let entries = object["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
    let managed = entries.iter().filter(|entry| entry["manager"] == "kvs-operator" && entry["operation"] == "Apply");
    let mut found = Vec::new();
    for entry in managed {
        collect(&entry["fieldsV1"], &object, "", &mut found);
    }
    found
}

/// Walks the `managedFields` tree `owned` together with the object `live`. In that tree, `f:name` is a field, `k:{...}`
/// is a list entry identified by its keys, and `v:` is a value.
fn collect(owned: &Value, live: &Value, pointer: &str, found: &mut Vec<String>) {
    let Some(owned) = owned.as_object() else { return };
    let is_leaf = owned.keys().all(|key| !key.starts_with("f:") && !key.starts_with("k:"));
    if is_leaf && !pointer.is_empty() {
        found.push(pointer.to_owned());
        return;
    }
    for (key, below) in owned {
        if let Some(name) = key.strip_prefix("f:") {
            let step = format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"));
            collect(below, &live[name], &step, found);
        } else if let Some(keys) = key.strip_prefix("k:").and_then(|text| serde_json::from_str::<Value>(text).ok()) {
            let matches = |entry: &Value| {
                keys.as_object().is_some_and(|keys| keys.iter().all(|(name, value)| entry.get(name) == Some(value)))
            };
            let index = live.as_array().and_then(|entries| entries.iter().position(matches));
            if let Some(index) = index {
                collect(below, &live[index], &format!("{pointer}/{index}"), found);
            }
        }
    }
}
