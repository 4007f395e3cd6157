//! Tests the pod template of a store, and the objects that belong to its pods.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kvs_operator::crd::DisruptionBudget;
use kvs_operator::store::build::{ManagedKind, server_image};
use kvs_operator::store::observe::Observed;
use kvs_operator::store::validate::{Settings, ValidStore, validate};
use serde::de::DeserializeOwned;
use support::{decisions, stateful_set, store_with, valid};

/// The store's managed resource of this kind, if it has one.
fn object<K: DeserializeOwned>(store: &ValidStore, kind: ManagedKind) -> Option<K> {
    let manifest = decisions::build(store, &Observed::default()).into_iter().find(|manifest| manifest.kind == kind)?;
    Some(serde_json::from_value(manifest.body).unwrap())
}

#[test]
fn manifests_are_built_for_one_to_nine_members() {
    for members in 1..=9_u8 {
        let mut store = valid(&store_with("{}"));
        store.members = members;
        let spec = stateful_set(&store, &Observed::default()).spec.unwrap();
        assert_eq!(spec.replicas, Some(i32::from(members)));
        assert_eq!(spec.pod_management_policy.as_deref(), Some("Parallel"));
        let strategy = spec.update_strategy.unwrap().type_.unwrap();
        assert_eq!(strategy, if members == 1 { "RollingUpdate" } else { "OnDelete" });
        let budget = object::<PodDisruptionBudget>(&store, ManagedKind::PodDisruptionBudget);
        let least = budget.and_then(|budget| budget.spec?.min_available);
        let all_but_one = (members > 1).then(|| IntOrString::Int(i32::from(members) - 1));
        assert_eq!(least, all_but_one, "{members} members");
        store.spec.disruption.budget = DisruptionBudget::Disabled;
        assert!(object::<PodDisruptionBudget>(&store, ManagedKind::PodDisruptionBudget).is_none());
    }
}

#[test]
fn hibernation_changes_only_the_replica_count() {
    let sets = ["Running", "Hibernated"].map(|state| {
        let store = valid(&store_with(&format!("{{desiredState: {state}}}")));
        let mut spec = stateful_set(&store, &Observed::default()).spec.unwrap();
        (spec.replicas.take(), spec)
    });
    assert_eq!((sets[0].0, sets[1].0), (Some(1), Some(0)));
    assert_eq!(sets[0].1, sets[1].1);
}

#[test]
fn changing_the_log_level_restarts_no_pod() {
    let hash = |spec: &str, live| {
        let observed = Observed { stateful_set: live, ..Observed::default() };
        let set = stateful_set(&valid(&store_with(spec)), &observed);
        let annotations = set.spec.as_ref().unwrap().template.metadata.clone().unwrap().annotations.unwrap();
        (annotations["kvs.aryavarth.io/config-hash"].clone(), Some(set))
    };
    for (from, to) in [("{}", "{logging: {level: debug}}"), ("{logging: {level: debug}}", "{}")] {
        let (before, live) = hash(from, None);
        assert_eq!(hash(to, live.clone()).0, before, "{from} to {to}");
        assert_ne!(hash("{logging: {format: text}}", live).0, before, "a new format needs a restart");
    }
}

/// Builds the StatefulSet for `spec`, using `image` as the operator's default server image.
fn with_default_image(image: &str, spec: &str, live: Option<&StatefulSet>, pods: Vec<Pod>) -> StatefulSet {
    let store = validate(&store_with(spec), &Settings { server_image: image.into() }).unwrap();
    stateful_set(&store, &Observed { stateful_set: live.cloned(), pods, ..Observed::default() })
}

#[test]
fn a_new_default_image_is_applied_at_the_next_restart() {
    // The old image has no tag, so its pull policy differs from that of the new image.
    let (old, new) = ("kvs", "kvs:2");
    for (before, after, expected) in [
        ("{}", "{}", old),
        ("{}", "{storage: {size: 2Gi}, update: {rollout: Paused}, logging: {level: debug}}", old),
        ("{}", "{desiredState: Hibernated}", old),
        ("{}", "{threadPool: {strategy: rayon}}", new),
        ("{scheduling: {priorityClassName: high}}", "{}", new),
        ("{desiredState: Hibernated}", "{}", new),
        ("{}", "{image: 'mine:1'}", "mine:1"),
        ("{image: 'mine:1'}", "{image: 'mine:1', threadPool: {strategy: rayon}}", "mine:1"),
        ("{image: 'mine:1'}", "{}", new),
    ] {
        let live = with_default_image(old, before, None, Vec::new());
        let set = with_default_image(new, after, Some(&live), Vec::new());
        assert_eq!(server_image(&set), Some(expected), "{before} to {after}");
        let template = |set: &StatefulSet| set.spec.as_ref().unwrap().template.clone();
        assert_eq!(template(&set) == template(&live), expected == old, "{before} to {after}");
        assert_eq!(
            with_default_image("kvs:3", after, Some(&set), Vec::new()) == set,
            after != "{desiredState: Hibernated}"
        );
    }
}

#[test]
fn a_rollout_restart_applies_the_new_default_image_once() {
    let mut live = with_default_image("kvs:1", "{}", None, Vec::new());
    let template = live.spec.as_mut().unwrap().template.metadata.as_mut().unwrap();
    template.annotations.as_mut().unwrap().insert("kubectl.kubernetes.io/restartedAt".into(), "noon".into());
    let mut set = with_default_image("kvs:2", "{}", Some(&live), Vec::new());
    assert_eq!(server_image(&set), Some("kvs:2"));
    set.spec.as_mut().unwrap().template.metadata = live.spec.unwrap().template.metadata;
    assert_eq!(server_image(&with_default_image("kvs:3", "{}", Some(&set), Vec::new())), Some("kvs:2"));
}

#[test]
fn a_corrected_default_image_replaces_one_that_no_node_can_pull() {
    let live = with_default_image("kvs:1", "{}", None, Vec::new());
    for (reason, expected) in [("ImagePullBackOff", "kvs:2"), ("ContainerCreating", "kvs:1")] {
        let waiting = serde_json::json!({"name": "kvs-server", "image": "kvs:1", "imageID": "", "ready": false,
            "restartCount": 0, "state": {"waiting": {"reason": reason}}});
        let pod = serde_json::json!({"metadata": {"name": "orders-0"}, "status": {"containerStatuses": [waiting]}});
        let set = with_default_image("kvs:2", "{}", Some(&live), vec![serde_json::from_value(pod).unwrap()]);
        assert_eq!(server_image(&set), Some(expected), "{reason}");
    }
}

#[test]
fn the_network_policy_admits_the_namespace_listed_clients_or_everyone() {
    let from = |spec: &str| {
        let policy = object::<NetworkPolicy>(&valid(&store_with(spec)), ManagedKind::NetworkPolicy).unwrap();
        let rules = policy.spec.unwrap().ingress.unwrap();
        let ports: Vec<_> = rules.iter().map(|rule| rule.ports.clone().unwrap()[0].port.clone().unwrap()).collect();
        assert_eq!(ports, [4000, 4001, 9090].map(IntOrString::Int), "{spec}");
        let members = rules[1].from.as_ref().unwrap();
        let selected = members[0].pod_selector.as_ref().unwrap().match_labels.as_ref().unwrap();
        assert_eq!((members.len(), selected["app.kubernetes.io/instance"].as_str()), (1, "orders"), "{spec}");
        assert_eq!(rules[2].from, None, "health checks come from the node, metrics from anywhere");
        serde_json::to_value(&rules[0].from).unwrap()
    };
    assert_eq!(from("{}"), serde_json::json!([{"podSelector": {}}]));
    assert_eq!(from("{networkPolicy: {clients: []}}"), serde_json::json!([{"podSelector": {}}]));
    assert_eq!(from("{service: {type: LoadBalancer}}"), serde_json::Value::Null, "anyone");
    let listed = "{service: {type: LoadBalancer}, networkPolicy: {clients: [{namespaceSelector: {}}]}}";
    let backups = serde_json::json!({"matchLabels": {
        "app.kubernetes.io/component": "backup", "app.kubernetes.io/instance": "orders", "app.kubernetes.io/name": "kvs-store",
    }});
    let expected = serde_json::json!([{"namespaceSelector": {}}, {"podSelector": backups}]);
    assert_eq!(from(listed), expected, "the backup pods are allowed too");
}

#[test]
fn spread_constraints_follow_the_scheduling_spec() {
    let constraints = |spec: &str| {
        let mut wanted = valid(&store_with(spec));
        wanted.members = 3;
        let pod = stateful_set(&wanted, &Observed::default()).spec.unwrap().template.spec.unwrap();
        let all = pod.topology_spread_constraints.unwrap_or_default();
        all.into_iter().map(|one| (one.max_skew, one.topology_key, one.when_unsatisfiable)).collect::<Vec<_>>()
    };
    let host = "kubernetes.io/hostname".to_owned();
    assert_eq!(constraints("{}"), [(1, host.clone(), "ScheduleAnyway".to_owned())]);
    let zones = constraints("{scheduling: {spread: Required, topologyKey: zone}}");
    assert_eq!(zones, [(1, "zone".to_owned(), "DoNotSchedule".to_owned())]);
    assert!(constraints("{scheduling: {spread: Disabled}}").is_empty());
    let own = "{scheduling: {topologySpreadConstraints: [{maxSkew: 3, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}]}}";
    assert_eq!(constraints(own), [(3, host, "ScheduleAnyway".to_owned())], "a pod can't have both");
}

#[test]
fn members_avoid_each_other_in_addition_to_the_users_affinity() {
    let pod = |scheduling: &str| {
        let store = valid(&store_with(&format!("{{replicas: 3, scheduling: {scheduling}}}")));
        serde_json::json!(stateful_set(&store, &Observed::default()).spec.unwrap().template.spec)
    };
    let avoided = |scheduling: &str| {
        let terms =
            pod(scheduling)["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"].take();
        let terms = terms.as_array().into_iter().flatten();
        terms.map(|term| term["podAffinityTerm"]["topologyKey"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
    };
    let own = "{affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: rack}}]}}}";
    assert_eq!(avoided(own), "rack kubernetes.io/hostname topology.kubernetes.io/zone");
    assert_eq!(avoided("{spread: Disabled}"), "");
    let min_domains = pod("{spread: Required}")["topologySpreadConstraints"][0]["minDomains"].as_u64();
    assert!(min_domains >= Some(5), "with fewer domains, two members could share one");
}

/// The variable that tells a single server whether its store has served.
fn has_data() -> serde_json::Value {
    let key = serde_json::json!({"name": "orders-config", "key": "has-data", "optional": true});
    serde_json::json!({"name": "KVS_HAS_DATA", "valueFrom": {"configMapKeyRef": key}})
}

#[test]
fn the_limits_of_a_request_reach_the_server_as_variables() {
    let set = stateful_set(
        &valid(&store_with(
            "{maxChangeBytes: 32Mi, maxScriptMs: 9000, allowFlush: false, journals: false, notifyKeyspaceEvents: K$, cache: {databases: [1, 2], prefixes: [':1:', $(a)], maxDataBytes: 1Gi, onlyExpiring: true}, queues: [celery, db1=$(a)], redeliver: ['queue:*', $(a)]}",
        )),
        &Observed::default(),
    );
    let variables = serde_json::json!([
        has_data(),
        {"name": "KVS_MAX_CHANGE_BYTES", "value": "33554432"},
        {"name": "KVS_MAX_SCRIPT_MS", "value": "9000"},
        {"name": "KVS_CACHE_MAX_DATA_BYTES", "value": "1073741824"},
        {"name": "KVS_ALLOW_FLUSH", "value": "false"},
        {"name": "KVS_JOURNALS", "value": "false"},
        {"name": "KVS_CACHE_ONLY_EXPIRING", "value": "true"},
        {"name": "KVS_NOTIFY_KEYSPACE_EVENTS", "value": "K$$"},
        {"name": "KVS_CACHE_DATABASES", "value": "1,2"},
        {"name": "KVS_CACHE_PREFIXES", "value": ":1:,$$(a)"},
        {"name": "KVS_QUEUES", "value": "celery,db1=$$(a)"},
        {"name": "KVS_REDELIVER", "value": "queue:*,$$(a)"},
    ]);
    assert_eq!(serde_json::json!(set.spec.unwrap().template)["spec"]["containers"][0]["env"], variables);
}

#[test]
fn only_a_written_rule_for_keys_without_an_expiry_reaches_the_server() {
    let variables = |spec: &str| {
        let set = stateful_set(&valid(&store_with(spec)), &Observed::default());
        serde_json::json!(set.spec.unwrap().template)["spec"]["containers"][0]["env"].take()
    };
    let databases = serde_json::json!({"name": "KVS_CACHE_DATABASES", "value": "1"});
    assert_eq!(variables("{cache: {databases: [1]}}"), serde_json::json!([has_data(), databases]));
    assert_eq!(
        variables("{cache: {databases: [1], onlyExpiring: false}}"),
        serde_json::json!([has_data(), {"name": "KVS_CACHE_ONLY_EXPIRING", "value": "false"}, databases])
    );
}

#[test]
fn the_round_trip_reaches_only_replicated_servers_and_only_as_a_variable() {
    let template = |spec: &str| {
        let set = stateful_set(&valid(&store_with(spec)), &Observed::default());
        serde_json::json!(set.spec.unwrap().template)
    };
    let mut distant = template("{replicas: 3, replication: {roundTripMilliseconds: 200}}");
    let variable = distant["spec"]["containers"][0]["env"].as_array_mut().unwrap().pop().unwrap();
    assert_eq!(variable, serde_json::json!({"name": "KVS_REPLICATION_ROUND_TRIP_MS", "value": "200"}));
    assert_eq!([distant, template("{replicas: 3, replication: {}}")], [(); 2].map(|()| template("{replicas: 3}")));
    assert_eq!(template("{replication: {roundTripMilliseconds: 200}}"), template("{}"));
}
