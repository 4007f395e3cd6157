//! Tests the operator's part in archives and in restores in place, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::sync::Arc;

use kvs_operator::runtime::reconciler::Reconcile as _;
use kvs_protocol::kubernetes::in_place::ANNOTATION;
use serde_json::{Value, from_value, json};

use crate::reconcile::{SET, STORE, reconciler};
use crate::support::api_server::ApiServer;
use crate::support::store_with;

const ARCHIVER: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-archiver";
const ARCHIVE: &str = "archive: {target: {objectStorage: {bucket: shop, credentialsSecretRef: {name: keys}}}}";

struct World {
    server: Arc<ApiServer>,
    client: kube::Client,
}

impl World {
    fn new(spec: &str) -> Self {
        let (server, client) = ApiServer::start();
        server.put(STORE, json!(store_with(spec)));
        let tokens = format!("tokens: [{{name: a, role: write, sha256: {}}}]", "a".repeat(64));
        let tokens = k8s_openapi::ByteString(tokens.into());
        let data = json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": "Yg==", "token": tokens});
        server.put("/api/v1/namespaces/shop/secrets/keys", json!({"metadata": {"name": "keys"}, "data": data}));
        Self { server, client }
    }

    /// Reconciles with a new operator process, and returns a condition.
    async fn reconcile(&self, name: &str) -> Value {
        reconciler(self.client.clone())
            .reconcile(&from_value(self.server.get(STORE).unwrap()).unwrap(), 0)
            .await
            .unwrap();
        let store = self.server.get(STORE).unwrap();
        store["status"]["conditions"].as_array().unwrap().iter().find(|it| it["type"] == name).unwrap().clone()
    }

    /// Sets or removes the annotation. Returns the restore's state, the number of pods, and the reason of Degraded.
    async fn at(&self, step: Option<&str>) -> Value {
        let plan = json!({"id": "0000abcd", "step": step, "shards": 1}).to_string();
        self.server
            .edit(STORE, |store| store["metadata"]["annotations"] = json!(step.map(|_| json!({ANNOTATION: plan}))));
        let degraded = self.reconcile("Degraded").await;
        let [store, set] = [STORE, SET].map(|path| self.server.get(path).unwrap());
        json!([store["status"]["restoreInPlace"]["state"], set["spec"]["replicas"], degraded["reason"]])
    }
}

#[tokio::test]
async fn a_lost_annotation_starts_the_store_only_before_the_swap() {
    let world = World::new("{}");
    assert_eq!(world.at(Some("prepare")).await, json!(["Unfinished", 0, "AsExpected"]));
    assert_eq!(world.at(None).await, json!(["Cancelled", 1, "AsExpected"]));
    world.at(Some("swap")).await;
    for _ in 0..2 {
        assert_eq!(world.at(None).await, json!(["AnnotationLost", 0, "RestoreAnnotationLost"]));
    }
    assert_eq!(world.at(Some("start")).await, json!(["Unfinished", 1, "AsExpected"]));
}

#[tokio::test]
async fn a_restore_stays_finished_once_its_store_was_ready() {
    let world = World::new("{}");
    world.at(Some("start")).await;
    for ready in [1, 0] {
        world.server.edit(SET, |set| {
            set["metadata"]["generation"] = json!(1);
            set["status"] =
                json!({"observedGeneration": 1, "replicas": 1, "readyReplicas": ready, "updatedReplicas": 1});
        });
        assert_eq!(world.at(Some("start")).await[0], "Finished");
    }
}

#[tokio::test]
async fn a_stopped_store_says_why_its_restore_does_not_advance() {
    let world = World::new("{replicas: 3}");
    world.at(Some("swap")).await;
    // An earlier process has waited for the deadline.
    world.server.edit(STORE, |store| {
        store["status"]["conditions"]
            .as_array_mut()
            .unwrap()
            .iter_mut()
            .for_each(|it| it["reason"] = json!("RestoreStuck"));
    });
    assert_eq!(world.reconcile("Degraded").await["reason"], "RestoreInterrupted");
    let pod = json!({
        "metadata": {"name": "kvs-restore-0000abcd-empty-0-2-x"},
        "spec": {"containers": [], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-orders-2"}}]},
        "status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no"}]},
    });
    world.server.put("/api/v1/namespaces/shop/pods/job", pod);
    let degraded = world.reconcile("Degraded").await.to_string();
    assert!(
        ["RestoreStuck", "delete pvc data-orders-2", "--continue"].iter().all(|it| degraded.contains(it)),
        "{degraded}"
    );
}

impl World {
    async fn archiver_template(&self) -> Value {
        self.reconcile("Archiving").await;
        self.server.get(ARCHIVER).unwrap()["spec"]["template"].take()
    }
}

#[tokio::test]
async fn the_archiver_of_the_previous_release_restarts_only_when_the_user_changes_it() {
    let released: Value = serde_yaml::from_str(include_str!("released/archiver-0.10.0.yaml")).unwrap();
    let world = World::new(&released["spec"].to_string());
    let template = &released["archiver"]["spec"]["template"];
    world.server.put(ARCHIVER, released["archiver"].clone());
    assert_eq!(world.archiver_template().await, *template);

    world.server.edit(STORE, |store| store["spec"]["archive"]["restoreIfEmpty"] = json!(true));
    assert_eq!(world.archiver_template().await, *template);
    world.server.edit(STORE, |store| store["spec"]["podTemplate"]["spec"]["priorityClassName"] = json!("high"));
    assert_eq!(world.archiver_template().await["spec"]["priorityClassName"], "high");
}

#[tokio::test]
async fn the_archiver_of_a_bucket_leaves_a_dead_node() {
    let world = World::new(&format!("{{{ARCHIVE}}}"));
    let pod = world.archiver_template().await["spec"].take();
    assert_eq!(pod["containers"][0]["readinessProbe"]["exec"]["command"], json!(["/kvs-client", "--version"]));
    assert_eq!(pod["tolerations"][1]["tolerationSeconds"], 5);
    assert_eq!(world.server.get(ARCHIVER).unwrap()["spec"]["strategy"]["type"], "RollingUpdate");
}

#[tokio::test]
async fn weeks_reach_the_archiver_as_days_and_a_short_keep_with_the_unit_m_warns() {
    let world = World::new(&format!("{{{ARCHIVE}}}"));
    for (keep, flag, warning) in [
        ("2w", "--keep=14d", "No warnings"),
        ("60m", "--keep=60m", "No warnings"),
        (
            "3m",
            "--keep=3m",
            "spec.archive.keep 3m means 3 minutes, so all older history is deleted; for 3 months, write 90d, and otherwise 3min",
        ),
        ("3min", "--keep=3m", "No warnings"),
    ] {
        world.server.edit(STORE, |store| store["spec"]["archive"]["keep"] = json!(keep));
        assert!(world.archiver_template().await.to_string().contains(flag), "{keep}");
        assert_eq!(world.reconcile("ConfigurationWarning").await["message"], warning);
    }
}

/// kvs-client recognizes this command line.
#[tokio::test]
async fn the_archiver_keeps_its_command_with_the_unit_m_also_when_the_unit_is_spelled_out() {
    let world = World::new(&format!("{{{ARCHIVE}}}"));
    world.server.edit(STORE, |store| store["spec"]["archive"]["keep"] = json!("3m"));
    let stored = world.archiver_template().await;
    let flags = ["--keep=3m", "--addr=orders.shop.svc:4000", "--timeout=60", "--output=json"];
    assert_eq!(stored["spec"]["containers"][0]["command"].as_array().unwrap()[3..], flags);

    world.server.edit(STORE, |store| store["spec"]["archive"]["keep"] = json!("3min"));
    assert_eq!(world.archiver_template().await, stored);
}

#[test]
fn the_refusal_of_a_keep_shows_examples() {
    let check = |keep| {
        store_with(&format!("{{archive: {{keep: '{keep}', target: {{persistentVolumeClaim: {{claimName: a}}}}}}}}"))
            .validate_cel()
    };
    for keep in ["1min", "36h", "9999d", "2w"] {
        assert!(check(keep).is_ok(), "{keep}");
    }
    for keep in ["30", "0d", "1y", "3 months", "10000d"] {
        assert!(format!("{:?}", check(keep).unwrap_err()).contains("such as 36h, 30d or 2w"), "{keep}");
    }
}

#[tokio::test]
async fn the_condition_has_the_error_of_a_crashed_archiver() {
    let world = World::new(&format!("{{{ARCHIVE}}}"));
    let error = json!({"error": {"code": "unauthenticated", "message": "the token is refused"}});
    let container = json!({"name": "kvs-archiver", "ready": false, "restartCount": 1, "image": "", "imageID": "",
                           "state": {"terminated": {"exitCode": 4, "message": error.to_string()}}});
    let pod = json!({"metadata": {"name": "orders-archiver-1"}, "status": {"containerStatuses": [container]}});
    world.server.put("/api/v1/namespaces/shop/pods/orders-archiver-1", pod);
    let archiving = world.reconcile("Archiving").await;
    assert!(archiving["status"] == "False" && archiving.to_string().contains("the token is refused"), "{archiving}");
}

#[tokio::test]
async fn the_archiver_of_a_volume_waits_for_its_predecessor() {
    let world = World::new("{archive: {target: {persistentVolumeClaim: {claimName: backups}}}}");
    world
        .server
        .put("/api/v1/namespaces/shop/persistentvolumeclaims/backups", json!({"metadata": {"name": "backups"}}));
    assert_eq!(world.archiver_template().await["spec"]["tolerations"], Value::Null);
    assert_eq!(world.server.get(ARCHIVER).unwrap()["spec"]["strategy"], json!({"type": "Recreate"}));
}

#[tokio::test]
async fn the_archiver_gets_tls_only_when_plain_clients_are_refused() {
    let world = World::new(&format!("{{{ARCHIVE}}}"));
    let plain = world.archiver_template().await;
    world.server.edit(STORE, |it| it["spec"]["tls"] = json!({"mode": "Server", "secretName": "c", "allowPlain": true}));
    assert_eq!(world.archiver_template().await, plain);
    world.server.edit(STORE, |store| store["spec"]["tls"]["allowPlain"] = json!(false));
    assert!(world.archiver_template().await.to_string().contains("--tls-ca"));
}

#[tokio::test]
async fn an_archiver_whose_pod_is_refused_is_explained() {
    let world = World::new(&format!("{{{ARCHIVE}}}"));
    world.reconcile("Archiving").await;
    let refusal = json!({"type": "ReplicaFailure", "status": "True", "message": "exceeded quota: team"});
    world.server.edit(ARCHIVER, |archiver| archiver["status"] = json!({"conditions": [refusal]}));
    let archiving = world.reconcile("Archiving").await.to_string();
    assert!(archiving.contains("exceeded quota: team") && !archiving.contains("kubectl logs"), "{archiving}");
}

#[tokio::test]
async fn each_new_warning_has_an_entry_in_the_status() {
    let auth = "auth: {mode: Token, tokenSecretRef: {name: keys, key: token}}";
    let reasons = async |spec: String| {
        let world = World::new(&spec);
        world.reconcile("ConfigurationWarning").await;
        let warnings = world.server.get(STORE).unwrap()["status"]["warnings"].take();
        Value::from_iter(warnings.as_array().into_iter().flatten().map(|warning| warning["reason"].clone()))
    };
    assert_eq!(reasons(format!("{{{auth}, image: kvs}}")).await, json!(["SpecMaySurprise", "TokenInTheClear"]));
    assert_eq!(reasons(format!("{{{auth}, tls: {{mode: Disabled}}}}")).await, json!([]));
    let open = format!("{{{auth}, tls: {{mode: Disabled}}, service: {{type: NodePort}}}}");
    assert_eq!(reasons(open).await, json!(["TokenInTheClear"]));
}

#[tokio::test]
async fn an_archiver_without_a_token_to_send_is_explained() {
    let world =
        World::new(&format!("{{{ARCHIVE}, auth: {{mode: Token, tokenSecretRef: {{name: keys, key: token}}}}}}"));
    assert_eq!(world.reconcile("Archiving").await["reason"], "TokenUnusable");
}
