//! Tests stores that still have the pod template of 0.9.0, with an API server in memory. The operator can't build that
//! template, whose pods mount the whole ConfigMap. `released/0.9.0` has the objects of that release.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::path::Path;

use kvs_operator::store::observe::Observed;
use serde_json::{Value, from_value, json};

use crate::reconcile::{Fixture, PODS, SET, STORE};
use crate::support::{self, decisions, settings};

const CONFIG: &str = "/api/v1/namespaces/shop/configmaps/orders-config";
const ARCHIVER: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-archiver";
const REVISION: &str = "/apis/apps/v1/namespaces/shop/controllerrevisions/old";
const KEPT_FOR: &str = "kvs.aryavarth.io/kept-for";
const TEMPLATE_HASH: &str = "kvs.aryavarth.io/template-hash";

/// The released cases, each with its spec.
const SINGLE: (&str, &str) = ("minimal", "{}");
pub(crate) const GROUP: (&str, &str) = ("three-members", "{replicas: 3}");
/// Tags of servers that are too old for a rolling upgrade, that are recent enough, and of an unknown version.
const TAGS: [&str; 4] = ["0.8.0", "0.9.0", "0.10.0", "latest"];

/// A file of a released case, with this tag for the image of the servers.
fn released(case: &str, file: &str, tag: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/0.9.0").join(case).join(file);
    let text = fs::read_to_string(path).unwrap().replace("kvs-server:0.1.0", &format!("kvs-server:{tag}"));
    serde_yaml::from_str(&text).unwrap()
}

fn is_old(template: &Value) -> bool {
    template["spec"]["volumes"][0]["configMap"]["items"].is_null()
}

fn all_stores() -> impl Iterator<Item = ((&'static str, &'static str), &'static str)> {
    [SINGLE, GROUP].into_iter().flat_map(|case| TAGS.map(|tag| (case, tag)))
}

impl Fixture {
    /// A ready store with the objects of the operator 0.9.0, which the operator 0.10.0 has left as they were.
    pub(crate) async fn with_old_template((case, spec): (&str, &str), tag: &str) -> Self {
        let mut set = released(case, "stateful-set.yaml", tag);
        set["metadata"]["uid"] = json!(SET);
        if tag == "0.8.0" {
            let record = format!("0.10.0/{}", set["metadata"]["annotations"][TEMPLATE_HASH].as_str().unwrap());
            set["metadata"]["annotations"][KEPT_FOR] = json!(record);
        }

        let fixture = Self::ready(spec).await;
        fixture.server.put(SET, set);
        fixture.server.put(CONFIG, released(case, "config-map.yaml", tag));
        fixture.start_pods();
        fixture.with_new_operator()
    }

    /// Reconciles until the operator has seen its own writes.
    async fn settle(&self) {
        for _ in 0..3 {
            self.reconcile().await.unwrap();
        }
    }

    /// Reconciles, and checks that the pods keep their template and their configuration.
    async fn assert_pods_stay(&self, subject: &str) {
        let template = self.template();
        let config = self.server.get(CONFIG).unwrap()["data"]["config.yaml"].take();
        self.server.calls();
        self.settle().await;

        assert_eq!(self.template(), template, "{subject}");
        for call in self.server.calls() {
            assert!(!call.object.starts_with("pods/"), "{subject}: {call:?}");
            if call.object == "configmaps/orders-config" {
                assert_eq!(call.body["data"]["config.yaml"], config, "{subject}");
            }
        }
    }

    /// Checks that a change has given the pods the current template, or is reported for a group that is too old.
    async fn assert_change_is_noticed(&self, subject: &str) {
        self.settle().await;

        let is_group = self.server.get(SET).unwrap()["spec"]["replicas"] == 3;
        let image = self.server.get(&format!("{PODS}/orders-0")).unwrap()["spec"]["containers"][0]["image"].to_string();
        if is_group && (image.contains(":0.8.0") || image.contains(":0.9.0")) {
            assert!(is_old(&self.template()), "{subject}");
            assert_eq!(self.reason("Degraded"), "ImageTooOld", "{subject}");
        } else {
            assert!(!is_old(&self.template()), "{subject}");
            assert_eq!(self.template()["spec"]["containers"][0]["image"], settings().server_image, "{subject}");
        }
    }

    /// Changes a field of the spec that the previous operator has still processed, with this reason for Ready.
    fn change_before_upgrade(&self, field: &str, value: Value, reason: &str) {
        self.server.edit(STORE, |store| {
            store["spec"][field] = value;
            store["status"]["conditions"][0]["reason"] = json!(reason);
        });
    }

    /// Deletes the StatefulSet, and leaves its pods and its revision.
    fn orphan_pods(&self) {
        let data = json!({"spec": {"template": self.template()}});
        self.server.put(REVISION, json!({"metadata": {"name": "old"}, "revision": 1, "data": data}));
        self.server.remove(SET);
    }
}

#[tokio::test]
async fn no_pod_with_an_old_template_restarts_until_the_spec_changes() {
    for (case, tag) in all_stores() {
        let subject = format!("{case:?} {tag}");
        let fixture = Fixture::with_old_template(case, tag).await;
        fixture.assert_pods_stay(&subject).await;
        assert_eq!([fixture.reason("Ready"), fixture.reason("Degraded")], ["AllMembersReady", "AsExpected"]);

        fixture.change("service", json!({"annotations": {"team": "shop"}}));
        fixture.assert_pods_stay(&subject).await;
        fixture.change("threadPool", json!({"strategy": "rayon"}));
        fixture.assert_change_is_noticed(&subject).await;
    }
}

#[tokio::test]
async fn a_restart_replaces_an_old_template() {
    for (case, tag) in all_stores() {
        let fixture = Fixture::with_old_template(case, tag).await;
        fixture.settle().await;

        fixture.server.edit(SET, |set| {
            set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = json!("noon");
        });
        fixture.assert_change_is_noticed(&format!("{case:?} {tag}")).await;
    }
}

#[tokio::test]
async fn a_store_that_is_not_ready_keeps_its_old_template() {
    for (case, tag) in all_stores() {
        for reason in ["WaitingForMembers", "VolumeFull", "RollingUpdate"] {
            let fixture = Fixture::with_old_template(case, tag).await;
            fixture.server.edit(STORE, |store| {
                store["status"]["conditions"][0]["status"] = json!("False");
                store["status"]["conditions"][0]["reason"] = json!(reason);
            });

            fixture.assert_pods_stay(&format!("{case:?} {tag} {reason}")).await;
            assert_eq!(fixture.reason("Degraded"), "AsExpected", "{case:?} {tag} {reason}");
        }
    }
}

#[tokio::test]
async fn a_change_that_the_previous_operator_has_not_applied_is_not_lost() {
    let higher = || json!({"priorityClassName": "higher"});
    for (case, tag) in all_stores() {
        let unseen = Fixture::with_old_template(case, tag).await;
        unseen.change("scheduling", higher());
        unseen.assert_change_is_noticed(&format!("{case:?} {tag}")).await;

        for reason in ["SecretMissing", "ApplyRefused", "ImageTooOld"] {
            let withheld = Fixture::with_old_template(case, tag).await;
            withheld.change_before_upgrade("scheduling", higher(), reason);
            withheld.assert_change_is_noticed(&format!("{case:?} {tag} {reason}")).await;
        }
    }
}

#[tokio::test]
async fn a_rollout_that_was_paused_before_the_upgrade_applies_its_change_when_it_is_resumed() {
    for tag in TAGS {
        let fixture = Fixture::with_old_template(GROUP, tag).await;
        fixture.change_before_upgrade("update", json!({"rollout": "Paused"}), "AllMembersReady");
        fixture.change_before_upgrade("threadPool", json!({"strategy": "rayon"}), "AllMembersReady");
        fixture.assert_pods_stay(tag).await;

        fixture.change("update", json!({"rollout": "Active"}));
        fixture.assert_change_is_noticed(tag).await;
    }
}

#[tokio::test]
async fn a_later_pause_without_a_change_restarts_no_pod() {
    for (case, tag) in all_stores() {
        let fixture = Fixture::with_old_template(case, tag).await;
        fixture.settle().await;

        for (field, value) in [
            ("update", json!({"rollout": "Paused"})),
            ("update", json!({"rollout": "Active"})),
            ("reconcilePolicy", json!("Paused")),
            ("reconcilePolicy", json!("Managed")),
        ] {
            let subject = format!("{case:?} {tag} {value}");
            fixture.change(field, value);
            fixture.assert_pods_stay(&subject).await;
            assert_eq!(fixture.reason("Degraded"), "AsExpected", "{subject}");
        }
    }
}

/// The API server in memory keeps an annotation that a manifest omits, but a real one removes it.
#[tokio::test]
async fn the_manifest_of_a_paused_rollout_has_the_record_of_the_kept_template() {
    let fixture = Fixture::with_old_template(GROUP, "0.10.0").await;
    fixture.settle().await;
    let record = fixture.server.get(SET).unwrap()["metadata"]["annotations"][KEPT_FOR].take();

    let fixture = fixture.with_new_operator();
    fixture.change("update", json!({"rollout": "Paused"}));
    fixture.server.calls();
    fixture.reconcile().await.unwrap();
    let call = fixture.server.calls().into_iter().find(|call| call.object == "statefulsets/orders").unwrap();
    assert!(record.is_string() && call.body["metadata"]["annotations"][KEPT_FOR] == record, "{call:?}");
}

#[tokio::test]
async fn a_half_done_rollout_keeps_its_new_template_and_the_configuration_of_the_old_pods() {
    for tag in TAGS {
        let fixture = Fixture::with_old_template(GROUP, tag).await;
        let mut set = Fixture::ready(GROUP.1).await.server.get(SET).unwrap();
        set["status"]["updateRevision"] = json!("new");
        set["status"]["updatedReplicas"] = json!(1);
        fixture.server.edit(&format!("{PODS}/orders-2"), |pod| {
            pod["metadata"]["labels"]["controller-revision-hash"] = json!("new");
            pod["spec"] = set["spec"]["template"]["spec"].clone();
        });
        fixture.server.put(SET, set);

        fixture.assert_pods_stay(tag).await;
        assert_eq!([fixture.reason("Progressing"), fixture.reason("Degraded")], ["RollingUpdate", "AsExpected"]);
    }
}

#[tokio::test]
async fn a_fallback_to_an_old_template_does_not_swallow_its_change() {
    for tag in TAGS {
        let fixture = Fixture::with_old_template(GROUP, tag).await;
        fixture.change_before_upgrade("threadPool", json!({"strategy": "rayon"}), "CrashLoop");
        fixture.server.edit(SET, |set| {
            set["metadata"]["annotations"][TEMPLATE_HASH] = json!("of the failed template");
            set["metadata"]["annotations"]["kvs.aryavarth.io/failed-revision"] = json!("new");
        });
        fixture.reconcile().await.unwrap();

        // The failed pod is gone, which ends the fallback.
        fixture.server.edit(SET, |set| {
            set["metadata"]["annotations"].as_object_mut().unwrap().remove("kvs.aryavarth.io/failed-revision");
        });
        fixture.assert_change_is_noticed(tag).await;
    }
}

#[tokio::test]
async fn pods_that_have_outlived_their_stateful_set_get_their_old_template_back() {
    for (case, tag) in all_stores() {
        let subject = format!("{case:?} {tag}");
        let fixture = Fixture::with_old_template(case, tag).await;
        fixture.server.edit(SET, |set| {
            set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = json!("noon");
        });
        let template = fixture.template();
        fixture.orphan_pods();

        fixture.reconcile().await.unwrap();
        assert_eq!(fixture.template(), template, "{subject}");
        fixture.start_pods();
        fixture.assert_pods_stay(&subject).await;

        fixture.change("threadPool", json!({"strategy": "rayon"}));
        fixture.assert_change_is_noticed(&subject).await;
    }
}

#[tokio::test]
async fn a_stateful_set_that_was_deleted_during_a_rollout_returns_with_the_spec() {
    let fixture = Fixture::with_old_template(GROUP, "0.10.0").await;
    fixture.server.edit(STORE, |store| store["status"]["updatedReplicas"] = json!(0));
    fixture.orphan_pods();

    fixture.reconcile().await.unwrap();
    assert!(!is_old(&fixture.template()));
}

#[tokio::test]
async fn a_hibernation_replaces_an_old_template() {
    for (case, tag) in all_stores() {
        let fixture = Fixture::with_old_template(case, tag).await;
        fixture.settle().await;

        fixture.change("desiredState", json!("Hibernated"));
        fixture.reconcile().await.unwrap();
        for pod in (0..3).map(|ordinal| format!("{PODS}/orders-{ordinal}")) {
            if fixture.server.get(&pod).is_some() {
                fixture.server.remove(&pod);
            }
        }
        fixture.settle().await;
        assert!(!is_old(&fixture.template()), "{case:?} {tag}");
    }
}

#[tokio::test]
async fn a_manual_edit_is_not_taken_for_an_old_template() {
    let fixture = Fixture::ready("{}").await.with_new_operator();
    let template = fixture.template();
    fixture.server.edit(SET, |set| set["spec"]["template"]["spec"]["volumes"][0]["configMap"]["items"] = Value::Null);

    fixture.settle().await;
    assert_eq!(fixture.template(), template);
}

#[tokio::test]
async fn the_archiver_beside_an_old_template_restarts_only_when_the_user_changes_it() {
    let target = json!({"persistentVolumeClaim": {"claimName": "backups"}});
    for tag in TAGS {
        let spec = json!({"replicas": 3, "image": format!("kvs-server:{tag}"), "archive": {"target": target}});
        let fixture = Fixture::ready(&spec.to_string()).await;
        let archiver = || fixture.server.get(ARCHIVER).unwrap()["spec"]["template"].take();
        let before = archiver();
        fixture.server.edit(SET, |set| {
            set["metadata"]["annotations"] = json!({TEMPLATE_HASH: "of 0.9.0"});
            set["spec"]["template"]["spec"]["volumes"][0]["configMap"].as_object_mut().unwrap().remove("items");
        });
        fixture.start_pods();

        fixture.settle().await;
        assert!(is_old(&fixture.template()) && archiver() == before, "{tag}");
        fixture.change("archive", json!({"target": target, "keep": "36h", "restoreIfEmpty": false}));
        fixture.settle().await;
        assert!(is_old(&fixture.template()) && archiver().to_string().contains("--keep=36h"), "{tag}");
    }
}

#[test]
fn a_shard_with_an_old_template_keeps_both_of_its_files() {
    for tag in TAGS {
        let mut store = support::valid(&support::store(&released("shard", "store.yaml", tag).to_string()));
        store.was_applied = true;
        let live = released("shard", "stateful-set.yaml", tag);
        let observed = Observed { stateful_set: from_value(live.clone()).unwrap(), ..Observed::default() };

        let [.., config, set] = &decisions::build(&store, &observed)[..] else { panic!("too few manifests") };
        assert_eq!(set.body["spec"]["template"], live["spec"]["template"], "{tag}");
        assert_eq!(config.body["data"], released("shard", "config-map.yaml", tag)["data"], "{tag}");
    }
}
