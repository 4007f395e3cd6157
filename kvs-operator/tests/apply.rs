//! Tests the operator's writes for a store, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::sync::Arc;

use kvs_operator::problem::Problem;
use kvs_operator::runtime::cluster::Cluster;
use kvs_operator::store::apply::{Change, How, Outcome, Owner};
use kvs_operator::store::observe::{KnownKinds, Observed};
use kvs_operator::store::secrets::Secrets;
use kvs_operator::telemetry::metrics::Metrics;
use serde_json::{Value, json};
use support::api_server::ApiServer;
use support::decisions::apply;
use support::{store_with, valid};

const CONFIG: &str = "/api/v1/namespaces/shop/configmaps/orders-config";
const SERVICE: &str = "/api/v1/namespaces/shop/services/orders";
const POLICY: &str = "/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/orders";
const SET: &str = "/apis/apps/v1/namespaces/shop/statefulsets/orders";

struct Fixture {
    server: Arc<ApiServer>,
    cluster: Cluster,
    observed: Observed,
}

impl Fixture {
    fn new() -> Self {
        let (server, client) = ApiServer::start();
        let cluster = Cluster { client, metrics: Arc::new(Metrics::new().unwrap()), pod_name: None };
        Self { server, cluster, observed: Observed::default() }
    }

    /// A fixture in which a store with this spec is already applied.
    async fn applied(spec: &str) -> Self {
        let mut fixture = Self::new();
        let outcome = fixture.apply(spec).await;
        assert!(outcome.failure.is_none(), "{outcome:?}");
        fixture.server.calls();
        fixture
    }

    async fn apply(&mut self, spec: &str) -> Outcome {
        self.observed.stateful_set = self.server.get(SET).map(|set| serde_json::from_value(set).unwrap());
        let applied = apply(&self.cluster, &valid(&store_with(spec)), &self.observed).await;
        self.observed = applied.objects;
        applied.outcome
    }

    /// Applies `spec`, and returns the writes that the API server received.
    async fn writes(&mut self, spec: &str) -> Vec<String> {
        let outcome = self.apply(spec).await;
        assert!(outcome.failure.is_none(), "{outcome:?}");
        self.server.writes()
    }
}

fn changes(outcome: &Outcome, wanted: How) -> Vec<String> {
    let changed = |change: &&Change| matches!(change, Change::Object { how, .. } if *how == wanted);
    outcome.changes.iter().filter(changed).map(ToString::to_string).collect()
}

#[tokio::test]
async fn the_first_apply_writes_six_objects_and_the_second_writes_nothing() {
    let mut fixture = Fixture::new();
    let outcome = fixture.apply("{}").await;
    assert_eq!(changes(&outcome, How::Created).len(), 6);
    let calls = fixture.server.writes();
    assert_eq!(
        calls,
        [
            "apply serviceaccounts/orders-server",
            "apply services/orders-peers",
            "apply services/orders",
            "apply networkpolicies/orders",
            "apply configmaps/orders-config",
            "apply statefulsets/orders",
        ]
    );
    assert!(fixture.observed.stateful_set.is_some(), "the status needs the applied StatefulSet");
    let again = fixture.apply("{}").await;
    assert!(again.changes.is_empty() && again.failure.is_none(), "{again:?}");
    assert_eq!(fixture.server.writes(), [""; 0]);
}

/// The response to an apply may have a StatefulSet status that is newer than the observed pods. With that status, the
/// store would become Ready while its members are listed as not ready. The next reconcile would then rewrite the status
/// of an idle store.
#[tokio::test]
async fn an_apply_keeps_the_stateful_set_status_that_was_read_before_the_pods() {
    for spec in ["{}", "{threadPool: {strategy: rayon}}"] {
        let mut fixture = Fixture::applied("{}").await;
        fixture.server.edit(SET, |set| set["status"] = json!({"replicas": 1, "readyReplicas": 0}));
        fixture.observed.stateful_set = serde_json::from_value(fixture.server.get(SET).unwrap()).unwrap();
        fixture.server.edit(SET, |set| set["status"]["readyReplicas"] = json!(1));
        let applied = apply(&fixture.cluster, &valid(&store_with(spec)), &fixture.observed).await;
        let observed = json!(applied.objects.stateful_set);
        assert_eq!(observed["status"]["readyReplicas"], 0, "{spec}");
        assert_eq!(observed["spec"], fixture.server.get(SET).unwrap()["spec"], "{spec}");
    }
}

#[tokio::test]
async fn a_stateful_set_that_is_deleted_during_a_reconcile_does_not_return_with_its_old_pvc_template() {
    let spec = "{storage: {storageClassName: new}, threadPool: {strategy: rayon}}";
    let mut before = Fixture::applied("{storage: {storageClassName: old}}").await;
    before.apply(spec).await;
    let write = before.server.calls().pop().unwrap();
    assert_eq!(write.body["metadata"]["uid"], SET, "the API server creates no object with a uid");

    let mut after = Fixture::new();
    apply(&after.cluster, &valid(&store_with(spec)), &before.observed).await;
    after.apply(spec).await;
    assert_eq!(after.server.get(SET).unwrap()["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"], "new");
}

#[tokio::test]
async fn manual_changes_are_reverted() {
    let mut fixture = Fixture::applied("{}").await;
    fixture.server.edit(SERVICE, |service| service["spec"]["ports"][0]["port"] = json!(4100));
    let outcome = fixture.apply("{}").await;
    assert_eq!(changes(&outcome, How::Restored), ["Service orders"]);
    assert_eq!(fixture.server.writes(), ["apply services/orders"]);
    assert_eq!(fixture.server.get(SERVICE).unwrap()["spec"]["ports"][0]["port"], 4000);
    fixture.server.edit(SERVICE, |service| service["metadata"]["labels"]["theirs"] = json!("1"));
    assert_eq!(fixture.writes("{}").await, [""; 0], "additions by users are kept");
}

#[tokio::test]
async fn fields_of_other_managers_are_taken_over_before_a_repair() {
    let mut fixture = Fixture::applied("{}").await;
    let entry = |manager: &str, operation: &str, fields: Value| json!({"manager": manager, "operation": operation, "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": fields});
    let port = |number: u16| format!("k:{{\"port\":{number},\"protocol\":\"TCP\"}}");
    let status = json!({"subresource": "status", "manager": "cloud", "operation": "Update"});
    let ports = |number: u16| json!({"f:spec": {"f:ports": {port(number): {"f:port": {}}}}});
    fixture.server.edit(SERVICE, |service| {
        let mut edited = ports(4100);
        edited["f:metadata"] = json!({"f:annotations": {"f:theirs": {}}});
        service["spec"]["ports"][0]["port"] = json!(4100);
        service["metadata"]["managedFields"] =
            json!([entry("kvs-operator", "Apply", ports(4000)), entry("kubectl-edit", "Update", edited), status]);
    });
    fixture.apply("{}").await;
    let calls = fixture.server.calls();
    let merge = calls.iter().find(|call| call.verb == "merge").unwrap();
    let mut expected = ports(4000);
    expected["f:spec"]["f:ports"][port(4100)] = json!({"f:port": {}});
    let managed = &merge.body["metadata"]["managedFields"];
    assert_eq!(managed[0]["manager"], "cloud", "the status belongs to its controller");
    assert_eq!((&managed[1]["manager"], &managed[1]["fieldsV1"]), (&json!("kvs-operator"), &expected));
}

#[tokio::test]
async fn a_repair_fails_if_the_object_changes_after_it_was_read() {
    let mut fixture = Fixture::applied("{}").await;
    fixture.server.edit(SERVICE, |service| {
        service["metadata"]["resourceVersion"] = json!("7");
        service["spec"]["ports"][0]["port"] = json!(4100);
    });
    fixture.server.refuse(|call| {
        let is_outdated = call.verb == "apply" && call.body["metadata"]["resourceVersion"] == "7";
        is_outdated.then_some(409)
    });
    let outcome = fixture.apply("{}").await;
    assert!(outcome.failure.is_some_and(|failure| failure.is_conflict()), "the next reconcile reads the change");
}

#[tokio::test]
async fn a_paused_store_lists_pending_changes_without_writing() {
    let mut fixture = Fixture::applied("{}").await;
    let outcome = fixture
        .apply("{reconcilePolicy: Paused, threadPool: {strategy: rayon}, networkPolicy: {mode: Disabled}}")
        .await;
    let waiting: Vec<String> = outcome.changes.iter().map(ToString::to_string).collect();
    assert_eq!(waiting, ["ConfigMap orders-config", "StatefulSet orders", "NetworkPolicy orders"]);
    assert_eq!(fixture.server.writes(), [""; 0]);
}

#[tokio::test]
async fn a_rejected_config_map_blocks_the_stateful_set_but_a_rejected_service_does_not() {
    let mut fixture = Fixture::new();
    fixture.server.refuse(|call| call.object.starts_with("configmaps").then_some(403));
    let outcome = fixture.apply("{}").await;
    assert_eq!(changes(&outcome, How::Created).len(), 4);
    let failure = outcome.failure.unwrap();
    assert!(failure.is_refusal() && !failure.is_invalid());
    assert!(failure.to_string().starts_with("applying ConfigMap shop/orders-config: "), "{failure}");
    fixture.server.refuse(|call| call.object.starts_with("services").then_some(403));
    let outcome = fixture.apply("{service: {port: 6379}}").await;
    assert!(outcome.failure.unwrap().is_refusal() && fixture.server.get(SET).is_some());
}

#[tokio::test]
async fn the_configuration_of_the_live_template_stays_if_the_stateful_set_is_rejected() {
    let mut fixture = Fixture::applied("{}").await;
    let before = fixture.server.get(CONFIG).unwrap()["data"].take();
    fixture.server.refuse(|call| call.object.starts_with("statefulsets").then_some(422));
    let outcome = fixture.apply("{threadPool: {strategy: rayon}}").await;
    assert!(outcome.failure.unwrap().is_invalid());

    let (key, text) = before.as_object().unwrap().iter().next().unwrap();
    assert_eq!(fixture.server.get(CONFIG).unwrap()["data"][key], *text);
}

#[tokio::test]
async fn an_object_that_the_store_no_longer_needs_is_deleted_by_its_uid() {
    let mut fixture = Fixture::applied("{}").await;
    let outcome = fixture.apply("{networkPolicy: {mode: Disabled}}").await;
    assert_eq!(changes(&outcome, How::Removed), ["NetworkPolicy orders"]);
    let delete = fixture.server.calls().into_iter().find(|call| call.verb == "delete").unwrap();
    assert_eq!(delete.body["preconditions"]["uid"], POLICY);
    assert_eq!(fixture.writes("{networkPolicy: {mode: Disabled}}").await, [""; 0]);
}

#[tokio::test]
async fn objects_of_other_owners_are_not_changed() {
    let mut fixture = Fixture::new();
    fixture.server.put(POLICY, json!({"metadata": {"name": "orders"}}));
    let outcome = fixture.apply("{}").await;
    assert!(
        !outcome.conflicts[0].blocks() && fixture.server.get(SET).is_some(),
        "a store works without a NetworkPolicy"
    );
    assert_eq!(fixture.server.get(POLICY).unwrap(), json!({"metadata": {"name": "orders"}}));

    for (kind, uid, owner) in [("KvsStore", "former", Owner::FormerStore), ("Deployment", "d", Owner::Other)] {
        let mut fixture = Fixture::new();
        let reference = json!({"apiVersion": "v1", "kind": kind, "name": "orders", "uid": uid, "controller": true});
        fixture.server.put(SERVICE, json!({"metadata": {"name": "orders", "ownerReferences": [reference]}}));
        let outcome = fixture.apply("{}").await;
        assert_eq!((outcome.conflicts[0].owner, outcome.conflicts[0].blocks()), (owner, true));
        assert_eq!(fixture.server.writes(), [""; 0], "the Service does not belong to the store");
    }
}

#[tokio::test]
async fn an_orphaned_service_is_adopted_only_by_its_own_store() {
    const PEERS: &str = "/api/v1/namespaces/shop/services/orders-peers";
    let mut fixture = Fixture::applied("{}").await;
    fixture.server.edit(PEERS, |service| service["metadata"]["ownerReferences"] = json!([]));
    let mut other = store_with("{}");
    (other.metadata.name, other.metadata.uid) = (Some("orders-peers".into()), Some("other".into()));
    let outcome = apply(&fixture.cluster, &valid(&other), &Observed::default()).await.outcome;
    assert_eq!(outcome.conflicts.iter().map(|conflict| conflict.name.as_str()).collect::<Vec<_>>(), ["orders-peers"]);
    assert_eq!(fixture.server.writes(), [""; 0]);
    assert_eq!(fixture.writes("{}").await, ["apply services/orders-peers"]);
}

#[tokio::test]
async fn a_pvc_follows_the_common_metadata_and_keeps_other_keys() {
    const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-0";
    let first = "{commonMetadata: {labels: {team: shop, tier: gold}, annotations: {note: a}}}";
    let mut fixture = Fixture::applied(first).await;
    let template = |fixture: &Fixture| fixture.server.get(SET).unwrap()["spec"]["volumeClaimTemplates"][0].clone();
    let (created, mut claim) = (template(&fixture), template(&fixture));
    claim["metadata"]["name"] = json!("data-orders-0");
    claim["metadata"]["labels"]["theirs"] = json!("kept");
    fixture.observed.claims = vec![serde_json::from_value(claim.clone()).unwrap()];
    fixture.server.put(CLAIM, claim);

    fixture.writes("{commonMetadata: {labels: {team: night}}}").await;
    let labels = fixture.server.get(CLAIM).unwrap()["metadata"]["labels"].take();
    assert_eq!([&labels["team"], &labels["tier"], &labels["theirs"]], [&json!("night"), &Value::Null, &json!("kept")]);
    fixture.writes("{}").await;
    let metadata = fixture.server.get(CLAIM).unwrap()["metadata"].take();
    assert_eq!((&metadata["labels"]["team"], &metadata["annotations"]), (&Value::Null, &json!({})));
    assert_eq!(template(&fixture), created, "the template is immutable");
    assert_eq!(fixture.writes("{}").await, [""; 0]);
}

#[tokio::test]
async fn an_unusable_secret_blocks_the_creation_and_replacement_of_pods() {
    let mut fixture = Fixture::new();
    let missing = || Secrets { token: Some(Err(Problem::blocks("SecretMissing", "no"))), certificate: None };
    fixture.observed.secrets = missing();
    fixture.apply("{}").await;
    assert!(fixture.server.get(SET).is_none() && fixture.server.get(SERVICE).is_some());

    let mut fixture = Fixture::applied("{}").await;
    fixture.observed.secrets = missing();
    assert_eq!(fixture.writes("{threadPool: {strategy: rayon}}").await, [""; 0]);
    let hibernated = "{desiredState: Hibernated}";
    assert_eq!(fixture.writes(hibernated).await, ["apply statefulsets/orders"], "a hibernated store needs no Secret");
    fixture.observed.secrets = Secrets::default();
    let both = ["apply configmaps/orders-config", "apply statefulsets/orders"];
    assert_eq!(fixture.writes("{threadPool: {strategy: rayon}}").await, both);
}

#[tokio::test]
async fn a_paused_rollout_keeps_pods_and_their_configuration() {
    let mut fixture = Fixture::applied("{}").await;
    let paused = "{threadPool: {strategy: rayon}, update: {rollout: Paused}}";
    assert_eq!(fixture.writes(paused).await, ["apply statefulsets/orders"]);
    let set = fixture.observed.stateful_set.clone().unwrap().spec.unwrap();
    let partition = set.update_strategy.unwrap().rolling_update.unwrap().partition;
    assert_eq!(partition, Some(1), "the partition is above every ordinal");
    assert_eq!(fixture.writes(paused).await, [""; 0]);
    let both = ["apply configmaps/orders-config", "apply statefulsets/orders"];
    assert_eq!(fixture.writes("{threadPool: {strategy: rayon}}").await, both);
}

#[tokio::test]
async fn a_certificate_is_created_only_if_cert_manager_is_installed() {
    let issued = "{tls: {mode: Server, issuerRef: {name: shop-ca}}}";
    for certificates in [false, true] {
        let mut fixture = Fixture::new();
        fixture.observed.kinds = KnownKinds { certificates, pod_monitors: false };
        let writes = fixture.writes(issued).await;
        assert_eq!(writes.contains(&"apply certificates/orders".to_owned()), certificates);
    }
}
