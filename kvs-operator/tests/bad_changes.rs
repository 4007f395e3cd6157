//! Tests that a bad change of a spec or of the cluster leaves a store running, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use kube::runtime::watcher::Event;
use serde_json::{Value, from_value, json};

use crate::old_template::GROUP;
use crate::reconcile::{Fixture, PODS, SET, STORE, condition};

const CONFIG: &str = "/api/v1/namespaces/shop/configmaps/orders-config";

impl Fixture {
    /// The configuration that the server of a pod or a pod template would read now.
    fn config_of(&self, pod: &Value) -> String {
        let key = pod["spec"]["volumes"][0]["configMap"]["items"][0]["key"].as_str().unwrap_or("config.yaml");
        self.server.get(CONFIG).unwrap()["data"][key].as_str().unwrap().to_owned()
    }

    fn first_pod(&self) -> Value {
        self.server.get(&format!("{PODS}/orders-0")).unwrap()
    }

    /// A ready store with the objects that the operator 0.10.0 builds.
    async fn of_previous_release() -> Self {
        let released = |text| serde_yaml::from_str::<Value>(text).unwrap();
        let mut set = released(include_str!("released/0.10.0/three-members/stateful-set.yaml"));
        set["metadata"]["uid"] = json!(SET);

        let fixture = Self::ready("{replicas: 3}").await;
        fixture.server.put(SET, set);
        fixture.server.put(CONFIG, released(include_str!("released/0.10.0/three-members/config-map.yaml")));
        fixture.start_pods();
        // The tag in the fixture names no real release.
        for ordinal in 0..3 {
            let image = json!("kvs-server:0.10.0");
            fixture
                .server
                .edit(&format!("{PODS}/orders-{ordinal}"), |pod| pod["spec"]["containers"][0]["image"] = image);
        }
        fixture.with_new_operator()
    }
}

#[tokio::test]
async fn an_upgrade_from_the_previous_operator_writes_no_template_and_no_configuration() {
    let fixture = Fixture::of_previous_release().await;
    fixture.server.writes();
    fixture.reconcile().await.unwrap();

    let writes = fixture.server.writes();
    assert!(!writes.iter().any(|write| write.contains("statefulsets") || write.contains("configmaps")), "{writes:?}");
}

#[tokio::test]
async fn a_pod_reads_the_configuration_of_its_own_template() {
    for fixture in [Fixture::ready("{replicas: 3}").await, Fixture::with_old_template(GROUP, "0.10.0").await] {
        fixture.reconcile().await.unwrap();
        let old_pod = fixture.first_pod();
        let before = fixture.config_of(&old_pod);

        fixture.change("threadPool", json!({"strategy": "rayon"}));
        fixture.reconcile().await.unwrap();
        assert_eq!(fixture.config_of(&old_pod), before);
        assert!(fixture.config_of(&fixture.template()).contains("pool: rayon"));

        let template = fixture.template();
        fixture.change("logging", json!({"level": "debug"}));
        fixture.reconcile().await.unwrap();
        assert_eq!(fixture.config_of(&old_pod), before.replace("level: info", "level: debug"));
        assert!(fixture.template() == template && fixture.config_of(&template).contains("level: debug"));

        fixture.start_pods();
        fixture.server.calls();
        fixture.reconcile().await.unwrap();
        let write = fixture.server.calls().into_iter().find(|call| call.object == "configmaps/orders-config").unwrap();
        assert_eq!(write.body["data"].as_object().unwrap().len(), 1, "no pod needs the old file");
    }
}

#[tokio::test]
async fn an_eviction_is_recorded_once_and_forgotten_with_its_revision() {
    let fixture = Fixture::ready("{replicas: 3}").await;
    let mut pod = fixture.first_pod();
    pod["metadata"]["namespace"] = json!("shop");
    pod["metadata"]["uid"] = json!("evicted");
    pod["status"] = json!({"phase": "Failed", "reason": "Evicted", "message": "the volume is too large"});
    for event in [Event::Apply, Event::Delete] {
        fixture.reconciler.observer.memory.evictions.note(&event(from_value(pod.clone()).unwrap()));
    }

    let recorded = async |fixture: &Fixture| {
        fixture.server.edit(SET, |set| set["metadata"]["annotations"]["kvs.aryavarth.io/applied-hash"] = json!(""));
        fixture.server.calls();
        fixture.reconcile().await.unwrap();
        let write = fixture.server.calls().into_iter().find(|call| call.object == "statefulsets/orders").unwrap();
        write.body["metadata"]["annotations"].to_string().matches("the volume is too large").count()
    };
    assert_eq!(recorded(&fixture).await, 1);

    let fixture = fixture.with_new_operator();
    assert_eq!(recorded(&fixture).await, 1);
    fixture.server.edit(SET, |set| set["status"]["updateRevision"] = json!("new"));
    assert_eq!(recorded(&fixture).await, 0);
}

#[tokio::test]
async fn a_broken_webhook_or_a_new_policy_only_warns_while_nothing_needs_a_write() {
    for code in [500, 403, 422] {
        let fixture = Fixture::ready("{archive: {target: {persistentVolumeClaim: {claimName: backups}}}}").await;
        let fixture = fixture.with_new_operator();
        let archiving = fixture.reason("Archiving");
        fixture.server.refuse(move |call| {
            ["services/orders", "statefulsets/orders", "deployments/orders-archiver"]
                .contains(&&*call.object)
                .then_some(code)
        });

        fixture.reconcile_after(2).await.unwrap();
        let reasons = ["Ready", "Degraded", "SpecAccepted", "ConfigurationWarning"].map(|name| fixture.reason(name));
        assert_eq!(reasons, ["AllMembersReady", "AsExpected", "Accepted", "CheckFailed"], "{code}");
        assert_eq!(fixture.reason("Archiving"), archiving, "{code}");

        fixture.change("service", json!({"annotations": {"a": "1"}}));
        fixture.reconcile_after(2).await.unwrap_err();
        assert_eq!(condition(&fixture.server, STORE, "Ready")["status"], "False", "{code}");

        fixture.server.refuse(|_| None);
        fixture.reconcile().await.unwrap();
        assert_ne!(fixture.reason("ConfigurationWarning"), "CheckFailed", "{code}");
    }
}

#[tokio::test]
async fn a_low_memory_limit_is_refused_when_it_is_set_or_changed() {
    let limit = |size| json!({"limits": {"memory": size}});
    let new = Fixture::new("{resources: {limits: {memory: 31Mi}}}");
    new.reconcile().await.unwrap();
    assert!(condition(&new.server, STORE, "SpecAccepted").to_string().contains("limits.memory: is 31Mi"));
    assert_eq!(new.server.get(SET), None);

    // An earlier operator has applied a low limit.
    let old = Fixture::ready("{resources: {limits: {memory: 32Mi}}}").await;
    old.server.edit(SET, |set| set["spec"]["template"]["spec"]["containers"][0]["resources"] = limit("16Mi"));
    old.change("resources", limit("16384Ki"));
    old.reconcile().await.unwrap();
    assert_eq!([old.reason("SpecAccepted"), old.reason("ConfigurationWarning")], ["Accepted", "SpecMaySurprise"]);

    old.server.remove(SET);
    old.reconcile().await.unwrap();
    let template = old.template();

    old.change("resources", limit("12Mi"));
    for _ in 0..2 {
        old.reconcile().await.unwrap();
        assert_eq!((old.reason("SpecAccepted"), old.template()), (json!("SpecRefused"), template.clone()));
    }
}
