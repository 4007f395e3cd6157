//! Tests complete reconciles of a store with shards, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::sync::Arc;

use k8s_openapi::ByteString;
use kvs_operator::crd::KvsStore;
use kvs_operator::runtime::reconciler::Reconcile as _;
use kvs_operator::store::StoreReconciler;
use kvs_operator::store::validate::validate;
use kvs_protocol::config::{ServerConfig, ShardsConfig};
use serde_json::{Value, json};

use crate::reconcile::{SET, STORE, reconciler};
use crate::support::api_server::ApiServer;
use crate::support::{settings, store_with};

const CONFIG: &str = "/api/v1/namespaces/shop/configmaps/orders-config";

struct Orders {
    server: Arc<ApiServer>,
    reconciler: StoreReconciler,
}

impl Orders {
    fn new(spec: &str) -> Self {
        let (server, client) = ApiServer::start();
        server.put(STORE, json!(store_with(spec)));
        Self { server, reconciler: reconciler(client) }
    }

    /// Reconciles with this number of shards, and returns the names of the KvsStores that were created.
    async fn reconcile(&self, shards: u8) -> Vec<String> {
        self.server.edit(STORE, |store| store["spec"]["shards"] = shards.into());
        self.reconciler.reconcile(&serde_json::from_value(self.server.get(STORE).unwrap()).unwrap(), 0).await.unwrap();
        let created = self.server.calls().into_iter().filter(|call| call.object == "shop/kvsstores");
        let store = |shard: Value| {
            let name = shard["metadata"]["name"].as_str().unwrap().to_owned();
            self.server.put(&STORE.replace("orders", &name), shard);
            name
        };
        created.map(|call| store(call.body)).collect()
    }

    fn settings(&self, file: &str) -> Option<ShardsConfig> {
        let data = self.server.get(CONFIG).unwrap()["data"].take();
        let (_, text) = data.as_object().unwrap().iter().find(|(key, _)| key.ends_with(file))?;
        serde_yaml::from_str::<ServerConfig>(text.as_str().unwrap()).unwrap().shards
    }

    /// The number of shards that the servers get.
    fn count(&self) -> Option<u32> {
        self.settings("shard.yaml")?.count
    }

    fn degraded(&self) -> String {
        let conditions = self.server.get(STORE).unwrap()["status"]["conditions"].take();
        let found = conditions.as_array().unwrap().iter().find(|found| found["type"] == "Degraded").unwrap();
        format!("{}: {}", found["reason"].as_str().unwrap(), found["message"].as_str().unwrap())
    }

    fn has_certificate(&self, stores: &[&str]) {
        let names: Vec<String> = stores.iter().map(|store| format!("{store}.shop.svc")).collect();
        let made = rcgen::generate_simple_self_signed(names).unwrap();
        let [certificate, key] = [made.cert.pem(), made.signing_key.serialize_pem()].map(|pem| ByteString(pem.into()));
        let secret = json!({"metadata": {"name": "tls"}, "data": {"tls.crt": certificate, "tls.key": key}});
        self.server.put("/api/v1/namespaces/shop/secrets/tls", secret);
    }
}

#[tokio::test]
async fn another_number_changes_the_configuration_but_not_the_pods() {
    let orders = Orders::new("{replicas: 3, service: {port: 6379}}");
    assert_eq!(orders.reconcile(1).await, [""; 0]);
    let template = || orders.server.get(SET).unwrap()["spec"]["template"].take();
    let before = template();
    assert_eq!(orders.reconcile(3).await, ["orders-s1", "orders-s2"]);
    let members = [0, 1, 2].map(|ordinal| format!("orders-s2-{ordinal}.orders-s2-peers.shop.svc:4001")).join("+");
    let groups = || orders.settings("shard.yaml").unwrap().groups.unwrap().0;
    assert_eq!((orders.count(), &groups()[2]), (Some(3), &format!("orders-s2.shop.svc:6379={members}")));

    assert_eq!(orders.reconcile(2).await, [""; 0]);
    assert_eq!((orders.count(), groups().len()), (Some(2), 3), "the last shard may have slots");
    assert_eq!(template(), before);
}

#[tokio::test]
async fn the_count_stays_until_the_certificate_has_the_new_names() {
    let orders = Orders::new("{tls: {mode: Server, secretName: tls}}");
    orders.has_certificate(&["orders", "orders-s1"]);
    orders.reconcile(2).await;
    orders.reconcile(3).await;
    let degraded = orders.degraded();
    assert!(
        degraded.starts_with("NameNotInCertificate") && degraded.contains("lacks orders-s2.shop.svc,"),
        "{degraded}"
    );
    assert_eq!(orders.count(), Some(2));
    orders.has_certificate(&["orders", "orders-s1", "orders-s2"]);
    orders.reconcile(3).await;
    assert_eq!((orders.count(), orders.degraded().starts_with("AsExpected")), (Some(3), true));
}

#[tokio::test]
async fn a_store_with_the_name_of_a_shard_is_left_alone() {
    let orders = Orders::new("{}");
    let (path, other) = (format!("{STORE}-s1"), json!(store_with("{}")));
    orders.server.put(&path, other.clone());
    orders.reconcile(2).await;
    assert!(orders.degraded().starts_with("NameTaken: KvsStore orders-s1"));
    assert_eq!(orders.server.get(&path), Some(other));
    assert_eq!((orders.count(), orders.settings("shard.yaml").unwrap().groups.unwrap().0.len()), (Some(1), 1));
}

#[test]
fn shards_are_kept_while_others_run() {
    let fields =
        |store| validate(&store, &settings()).unwrap_err().into_iter().map(|error| error.field).collect::<Vec<_>>();
    let mut store = store_with("{}");
    store.status = serde_json::from_value(json!({"shards": {"count": 1, "active": 2}})).unwrap();
    assert_eq!(fields(store), ["spec.shards"]);
}

#[tokio::test]
async fn a_stored_keep_with_the_unit_m_allows_new_shards() {
    let orders = Orders::new("{shards: 1, archive: {keep: 3m, target: {persistentVolumeClaim: {claimName: archive}}}}");
    orders.reconcile(1).await;
    let created = orders.reconcile(2).await;
    let shard = orders.server.get(&STORE.replace("orders", &created[0])).unwrap();
    let shard: KvsStore = serde_json::from_value(shard).unwrap();
    assert!(shard.spec.archive.is_some());
    shard.validate_cel().unwrap();
}
