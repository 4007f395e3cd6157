//! Tests stores whose servers are older than the previous release, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::sync::Arc;

use kvs_operator::runtime::reconciler::Reconcile as _;
use kvs_operator::store::build::server_image;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::validate::{Settings, validate};
use serde_json::{Value, from_value, json};

use crate::reconcile::{SET, STORE, condition, reconciler};
use crate::support::api_server::ApiServer;
use crate::support::{settings, stateful_set, store_with, valid};

const CONFIG: &str = "/api/v1/namespaces/shop/configmaps/orders-config";
const ARCHIVER: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-archiver";
const OLD_IMAGE: &str = "kvs-server:0.9.0";

struct OldStore {
    server: Arc<ApiServer>,
    client: kube::Client,
}

impl OldStore {
    /// A ready store of an old operator, whose template and hash the current operator can't build.
    async fn new(spec: &str) -> Self {
        let (server, client) = ApiServer::start();
        server.put(STORE, json!(store_with(spec)));
        server.put("/api/v1/namespaces/shop/persistentvolumeclaims/backups", json!({"metadata": {"name": "backups"}}));
        let store = Self { server, client };
        store.reconcile_with(Settings { server_image: OLD_IMAGE.into() }).await;

        store.server.edit(SET, |set| {
            set["metadata"]["annotations"]["kvs.aryavarth.io/template-hash"] = json!("old");
            set["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(31);
            let pods = &set["spec"]["replicas"];
            set["status"] =
                json!({"observedGeneration": 1, "replicas": pods, "readyReplicas": pods, "updatedReplicas": pods});
        });
        store.server.edit(STORE, |store| store["status"]["conditions"][0]["status"] = json!("True"));
        store
    }

    async fn reconcile_with(&self, settings: Settings) {
        let mut reconciler = reconciler(self.client.clone());
        reconciler.settings = settings;
        Box::pin(reconciler.reconcile(&from_value(self.server.get(STORE).unwrap()).unwrap(), 0)).await.unwrap();
    }

    /// Reconciles twice with the current operator, and returns the pod template.
    async fn template(&self) -> Value {
        for _ in 0..2 {
            self.reconcile_with(settings()).await;
        }
        self.live_template(SET)
    }

    fn live_template(&self, path: &str) -> Value {
        self.server.get(path).unwrap()["spec"]["template"].take()
    }

    fn change(&self, field: &str, value: Value) {
        self.server.edit(STORE, |store| {
            store["spec"][field] = value;
            store["metadata"]["generation"] = json!(store["metadata"]["generation"].as_i64().unwrap() + 1);
        });
    }

    fn reason(&self, name: &str) -> Value {
        condition(&self.server, STORE, name)["reason"].take()
    }

    fn pods(&self) -> Value {
        self.server.get(SET).unwrap()["spec"]["replicas"].take()
    }
}

fn is_current(template: &Value) -> bool {
    template["spec"]["containers"][0]["image"] == settings().server_image
}

#[tokio::test]
async fn an_upgrade_of_the_operator_keeps_the_template_and_warns_only_for_a_group() {
    for (spec, warning) in [("{}", "NoWarning"), ("{shards: 1}", "NoWarning"), ("{replicas: 3}", "ImageTooOld")] {
        let store = OldStore::new(spec).await;
        let before = store.live_template(SET);
        assert_eq!(store.template().await, before, "{spec}");
        assert_eq!([store.reason("ConfigurationWarning"), store.reason("Degraded")], [warning, "AsExpected"], "{spec}");
    }
}

#[tokio::test]
async fn a_change_of_an_old_group_is_reported_and_waits_for_a_hibernation() {
    let changes =
        [("threadPool", json!({"strategy": "rayon"})), ("replicas", json!(5)), ("image", json!("kvs:99.0.0"))];
    for (field, value) in changes {
        let store = OldStore::new("{replicas: 3}").await;
        let before = (store.template().await, store.server.get(CONFIG), json!(3));

        store.change(field, value);
        assert_eq!((store.template().await, store.server.get(CONFIG), store.pods()), before, "{field}");
        let degraded = condition(&store.server, STORE, "Degraded").to_string();
        let parts = ["ImageTooOld", "0.9.0", "kubectl kvs hibernate orders", "versions.md#older-stores"];
        assert!(parts.iter().all(|part| degraded.contains(part)), "{degraded}");

        store.change("desiredState", json!("Hibernated"));
        store.template().await;
        assert_eq!(store.pods(), 0, "{field}");
        store.change("desiredState", json!("Running"));
        assert!(!store.template().await.to_string().contains(OLD_IMAGE), "{field}");
        assert_eq!([store.reason("ConfigurationWarning"), store.reason("Degraded")], ["NoWarning", "AsExpected"]);
    }
}

#[tokio::test]
async fn a_change_from_before_the_upgrade_of_the_operator_is_not_forgotten() {
    let store = OldStore::new("{replicas: 3}").await;
    store.change("threadPool", json!({"strategy": "rayon"}));
    assert!(!is_current(&store.template().await));
    assert_eq!(store.reason("Degraded"), "ImageTooOld");
}

#[tokio::test]
async fn one_member_of_one_shard_skips_releases_with_its_next_restart() {
    for spec in ["{}", "{shards: 1}"] {
        let store = OldStore::new(spec).await;
        store.template().await;
        store.change("storage", json!({"size": "2Gi"}));
        assert!(!is_current(&store.template().await), "{spec}");

        let restart = json!("noon");
        store.server.edit(SET, |set| {
            set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = restart;
        });
        assert!(is_current(&store.template().await), "{spec}");
    }
}

#[tokio::test]
async fn an_old_store_gets_no_shard_of_the_current_release() {
    let store = OldStore::new("{shards: 1}").await;
    let before = store.template().await;
    store.server.calls();

    store.change("shards", json!(2));
    assert_eq!(store.template().await, before);
    assert_eq!(store.reason("Degraded"), "ImageTooOld");
    assert!(!store.server.writes().contains(&"create shop/kvsstores".to_owned()));
}

#[tokio::test]
async fn the_archiver_of_an_old_group_keeps_its_template_until_the_user_changes_it() {
    let target = json!({"persistentVolumeClaim": {"claimName": "backups"}});
    let store = OldStore::new(&json!({"replicas": 3, "archive": {"target": target}}).to_string()).await;
    store.server.edit(ARCHIVER, |it| it["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = Value::Null);
    let archiver = async || {
        store.template().await;
        store.live_template(ARCHIVER)["spec"]["containers"][0].take()
    };
    assert_eq!(archiver().await["readinessProbe"], Value::Null);

    store.change("archive", json!({"target": target, "keep": "36h"}));
    let changed = archiver().await;
    assert!(changed["image"] == OLD_IMAGE && changed.to_string().contains("--keep=36h"), "{changed}");

    store.change("service", json!({"port": 6379}));
    store.change("threadPool", json!({"strategy": "rayon"}));
    assert_eq!(archiver().await, changed, "the spec is not applied to the servers");
}

#[test]
fn the_version_comes_from_the_members_or_else_from_the_tag() {
    for (tag, reported, is_kept) in [
        ("0.9.0", None, true),
        ("v0.9.12-arm64", None, true),
        ("0.10.0-arm64", None, false),
        ("0.11.0", None, false),
        ("latest", None, false),
        ("latest", Some("0.9.0"), true),
        ("0.1.0", Some("0.10.0"), false),
    ] {
        let image = format!("kvs:{tag}");
        let old = validate(&store_with("{replicas: 3}"), &Settings { server_image: image.clone() }).unwrap();
        let live = stateful_set(&old, &Observed::default());
        let pod = json!({"metadata": {"name": "orders-0"}, "spec": live.spec.as_ref().unwrap().template.spec});
        let mut observed = Observed { stateful_set: Some(live), ..Observed::default() };
        observed.pods.push(from_value(pod).unwrap());
        observed.reports.releases.extend(reported.map(|version| ("orders-0".to_owned(), version.parse().unwrap())));

        let changed = stateful_set(&valid(&store_with("{replicas: 3, threadPool: {strategy: rayon}}")), &observed);
        assert_eq!(server_image(&changed) == Some(&image), is_kept, "{tag}, {reported:?}");
    }
}
