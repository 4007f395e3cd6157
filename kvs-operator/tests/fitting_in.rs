//! Tests the fields with which a store fits the policies and tools of a cluster.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::sync::LazyLock;

use crate::support;

use kvs_operator::crd::{KvsStore, definitions_yaml};
use kvs_operator::store::build::{ManagedKind, Manifest};
use kvs_operator::store::observe::{KnownKinds, Observed};
use kvs_operator::store::validate::validate;
use serde::Deserialize as _;
use serde_json::{Value, json};
use support::{decisions, settings, stateful_set, store_with, valid};

fn manifests(spec: &str) -> Vec<Manifest> {
    let kinds = KnownKinds { certificates: true, pod_monitors: true };
    decisions::build(&valid(&store_with(spec)), &Observed { kinds, ..Observed::default() })
}

fn pod(store: &KvsStore) -> Value {
    json!(stateful_set(&valid(store), &Observed::default()))["spec"]["template"]["spec"].take()
}

fn refused_fields(spec: &str) -> Vec<String> {
    validate(&store_with(spec), &settings()).unwrap_err().into_iter().map(|error| error.field).collect()
}

/// The schema of a kind.
fn schema(kind: &str) -> Value {
    static ALL: LazyLock<Vec<Value>> = LazyLock::new(|| {
        let text = definitions_yaml();
        serde_yaml::Deserializer::from_str(&text).map(|document| Value::deserialize(document).unwrap()).collect()
    });
    let crd = ALL.iter().find(|crd| crd["spec"]["names"]["kind"] == kind).unwrap();
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone()
}

#[test]
fn common_metadata_reaches_every_object_and_template() {
    let manifests = manifests(
        "{replicas: 3, tls: {mode: Server, issuerRef: {name: i}}, service: {annotations: {a: b}}, monitoring: {labels: {a: b}}, \
         commonMetadata: {labels: {team: shop}, annotations: {owner: night}}}",
    );
    assert_eq!(manifests.len(), 9);
    let spec = |kind| &manifests.iter().find(|manifest| manifest.kind == kind).unwrap().body["spec"];
    let set = spec(ManagedKind::StatefulSet);
    let templates = [
        &set["template"]["metadata"],
        &set["volumeClaimTemplates"][0]["metadata"],
        &spec(ManagedKind::Certificate)["secretTemplate"],
    ];
    for metadata in manifests.iter().map(|manifest| &manifest.body["metadata"]).chain(templates) {
        assert!(metadata["labels"]["team"] == "shop" && metadata["annotations"]["owner"] == "night", "{metadata}");
    }
    assert_eq!(set["selector"]["matchLabels"].get("team"), None, "a selector is immutable");
    let own = "{commonMetadata: {labels: {app.kubernetes.io/instance: x}}}";
    assert_eq!(refused_fields(own), ["spec.commonMetadata.labels.app.kubernetes.io/instance"]);
}

#[test]
fn a_platform_can_assign_the_user_and_the_groups() {
    let pod = pod(&store_with("{replicas: 3, userIds: Platform}"));
    assert!(!pod.to_string().contains("65532") && pod["securityContext"]["runAsNonRoot"] == true, "{pod}");
    assert_eq!(pod["volumes"][1]["secret"]["defaultMode"], 0o444, "the pod may have no fsGroup");
}

#[test]
fn limits_reach_the_server_unless_it_would_refuse_them() {
    let config = valid(&store_with("{maxValueBytes: 8Mi, limits: {connections: 7, outputBytes: 65536}}")).config;
    let limits = config.limits.unwrap();
    assert_eq!(
        (config.max_value_bytes, limits.connections, limits.output_bytes),
        (Some(8 << 20), Some(7), Some(65536))
    );
    let fields = refused_fields("{maxValueBytes: 8Mi, limits: {inFlightBytes: 16Mi, idleDeadlineMs: 5}}");
    assert_eq!(fields, ["spec.limits.inFlightBytes", "spec.limits.idleDeadlineMs"]);
}

#[test]
fn empty_values_and_numbers_mean_what_they_mean_in_kubernetes() {
    let empty = "{image: '', auth: {}, tls: {}, limits: {}, commonMetadata: {}, scheduling: {priorityClassName: ''}}";
    assert_eq!(manifests(empty), manifests("{}"));
    let numbers = "{storage: {size: 1073741824, storageClassName: ''}, resources: {requests: {cpu: 0.5}}}";
    let set = manifests(numbers).pop().unwrap().body["spec"].take();
    let claim = &set["volumeClaimTemplates"][0]["spec"];
    assert!(claim["resources"]["requests"]["storage"] == "1073741824" && claim["storageClassName"] == "", "{claim}");
    assert_eq!(set["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"], "0.5");
}

#[test]
fn a_moved_store_keeps_its_identity_and_looks_its_members_up_in_its_own_namespace() {
    let command = |spec: &str| pod(&store_with(spec))["containers"][0]["command"].to_string();
    let moved = "{replicas: 3, storage: {movedFromNamespace: old}}";
    assert_eq!(valid(&store_with(moved)).config.store.as_deref(), Some("old/orders"));
    assert!(command(moved).contains("orders-2.orders-peers.old.svc:4001"), "{}", command(moved));
    assert!(command(moved).contains(r#""--replication-domain","orders-peers""#), "{}", command(moved));
    assert_eq!(command("{replicas: 3, storage: {movedFromNamespace: shop}}"), command("{replicas: 3}"));
}

#[test]
fn only_the_longest_names_are_looked_up_in_their_short_form() {
    for (length, is_short) in [(48, true), (47, false)] {
        let mut store = store_with("{replicas: 3}");
        (store.metadata.name, store.metadata.namespace) = (Some("a".repeat(length)), Some("b".repeat(63)));
        assert_eq!(pod(&store).to_string().contains("KVS_REPLICATION_DOMAIN"), is_short, "{length}");
    }
}

#[test]
fn the_options_of_the_client_service_reach_only_that_service() {
    let manifests = manifests(
        "{service: {type: LoadBalancer, loadBalancerClass: a.example/b, nodePort: 30400, ipFamilyPolicy: PreferDualStack, \
         labels: {edge: public}}}",
    );
    let options = |name: &str| {
        let is_it = |manifest: &&Manifest| manifest.kind == ManagedKind::Service && manifest.name == name;
        let Manifest { body, .. } = manifests.iter().find(is_it).unwrap();
        let spec = &body["spec"];
        json!([
            spec["loadBalancerClass"],
            spec["ports"][0]["nodePort"],
            spec["ipFamilyPolicy"],
            body["metadata"]["labels"]["edge"]
        ])
    };
    assert_eq!(options("orders"), json!(["a.example/b", 30400, "PreferDualStack", "public"]));
    assert_eq!(options("orders-peers"), json!([null, null, null, null]));
}

/// kstatus, with which Helm and Flux wait, compares this field with the generation, which starts at 1.
#[test]
fn a_store_that_the_operator_has_not_seen_is_not_current() {
    assert_eq!(schema("KvsStore")["properties"]["status"]["default"], json!({"observedGeneration": 0}));
}

#[test]
fn each_reference_for_kustomize_is_a_field_of_a_crd() {
    let references: Value = serde_yaml::from_str(include_str!("../../deploy/kustomize/references.yaml")).unwrap();
    let fields =
        references["nameReference"].as_array().unwrap().iter().flat_map(|to| to["fieldSpecs"].as_array().unwrap());
    // The schema does not list the fields of a pod.
    let fields: Vec<_> =
        fields.filter(|field| !field["path"].as_str().unwrap().starts_with("spec/podTemplate/")).collect();
    assert!(fields.len() >= 10, "the references are missing");
    for field in fields {
        let root = schema(field["kind"].as_str().unwrap());
        let steps = field["path"].as_str().unwrap().split('/');
        let found = steps.fold(&root, |schema, name| &schema.get("items").unwrap_or(schema)["properties"][name]);
        assert_eq!(found["type"], "string", "{field}");
    }
}
