//! Builds the store `shop/orders` with its pods and the views of its members, for unit tests.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::apply::Outcome;
use super::evidence::{CAUSE_DEADLINE, Evidence};
use super::group::{MEMBERS_FLAG, View};
use super::observe::Observed;
use super::status::{Features, StatusInput, report};
use super::validate::{Settings, ValidStore, validate};
use crate::crd::KvsStore;

pub(super) fn store(spec: Value) -> KvsStore {
    let mut store = json!({"apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsStore"});
    store["metadata"] = json!({"name": "orders", "namespace": "shop", "uid": "1-2", "generation": 1});
    store["spec"] = spec;
    serde_json::from_value(store).unwrap()
}

/// A store of one member with an archive in a bucket.
pub(super) fn archived() -> ValidStore {
    let target = json!({"objectStorage": {"bucket": "shop", "credentialsSecretRef": {"name": "keys"}}});
    let store = store(json!({"archive": {"target": target, "keep": "36h"}}));
    validate(&store, &Settings { server_image: "kvs:1".into() }).unwrap()
}

/// The pod of a member whose server has started.
pub(super) fn pod(ordinal: usize, revision: &str, is_ready: bool) -> Pod {
    let ready = if is_ready { "True" } else { "False" };
    serde_json::from_value(json!({
        "metadata": {"name": format!("orders-{ordinal}"), "labels": {"controller-revision-hash": revision}},
        "spec": {
            "nodeName": format!("node{ordinal}"),
            "containers": [{"name": "kvs-server", "command": [MEMBERS_FLAG, "a,b,c"]}],
        },
        "status": {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": ready}, {"type": "ContainersReady", "status": ready}],
            "containerStatuses": [{"name": "kvs-server", "started": true, "ready": is_ready, "restartCount": 0,
                                   "image": "", "imageID": "", "state": {"running": {}}}],
        },
    }))
    .unwrap()
}

fn address(ordinal: usize) -> String {
    format!("orders-{ordinal}.orders-peers.shop.svc:4001")
}

/// A replicated store whose StatefulSet has the revision `new`. Its state has lasted for `CAUSE_DEADLINE`.
pub(super) struct World {
    pub(super) store: KvsStore,
    pub(super) valid: ValidStore,
    pub(super) observed: Observed,
}

impl World {
    /// Pods with these revisions. With a leader, they are ready and have caught up. Without one, they are not ready.
    pub(super) fn new(revisions: &[&str], leader: Option<usize>) -> Self {
        let count = revisions.len();
        let store = store(json!({"replicas": count}));
        let valid = validate(&store, &Settings { server_image: "kvs-server:1".into() }).unwrap();
        let updated = revisions.iter().filter(|revision| **revision == "new").count();
        let set = json!({"metadata": {"name": "orders", "generation": 1}, "status": {
            "observedGeneration": 1, "updateRevision": "new", "replicas": count, "updatedReplicas": updated,
            "readyReplicas": leader.map_or(0, |_| count),
        }});
        let pods = revisions.iter().enumerate().map(|(ordinal, revision)| pod(ordinal, revision, leader.is_some()));
        let stateful_set = serde_json::from_value(set).unwrap();
        let evidence = Evidence { unchanged_for: CAUSE_DEADLINE, ..Evidence::default() };
        let observed = Observed { stateful_set, pods: pods.collect(), evidence, ..Observed::default() };
        let mut world = Self { store, valid, observed };
        for ordinal in 0..count {
            world.reports(ordinal, json!({"leader": leader.map(address)}));
        }
        world.observed.reports.group = leader.map(|leader| world.view(leader).group.clone());
        world.observed.reports.is_serving = leader.is_some();
        world
    }

    /// Sets the view of a member to that of a voter without a leader, changed by `fields`.
    pub(super) fn reports(&mut self, ordinal: usize, fields: Value) {
        let count = usize::from(self.valid.members);
        let member = |ordinal| json!({"address": address(ordinal), "votes": true, "missingEntries": 0});
        let members: Vec<Value> = (0..count).map(member).collect();
        let mut view = json!({"role": "follower", "term": 2, "lastEntry": [2, 10], "spareMembers": count / 2,
                              "members": members});
        let Value::Object(fields) = fields else { panic!("the fields are an object") };
        view.as_object_mut().unwrap().extend(fields);
        self.observed
            .evidence
            .views
            .insert(format!("orders-{ordinal}"), View::new(serde_json::from_value(view).unwrap(), false));
    }

    pub(super) fn view(&mut self, ordinal: usize) -> &mut View {
        self.observed.evidence.views.get_mut(&format!("orders-{ordinal}")).unwrap()
    }

    pub(super) fn loses_disk(&mut self, ordinal: usize) {
        self.reports(ordinal, json!({"role": "learner", "term": 0, "lastEntry": null, "members": []}));
    }

    pub(super) fn cannot_reach(&mut self, ordinal: usize, other: usize, cause: &str) {
        let unreachable = json!({"address": address(other), "cause": cause, "message": format!("{cause} failed")});
        self.view(ordinal).unreachable.push(serde_json::from_value(unreachable).unwrap());
    }

    /// Replaces the status of a pod, whose server then does not respond.
    pub(super) fn has_status(&mut self, ordinal: usize, status: Value) {
        self.observed.pods[ordinal].status = serde_json::from_value(status).unwrap();
        self.observed.evidence.views.remove(&format!("orders-{ordinal}"));
    }

    pub(super) fn never_starts(&mut self, ordinal: usize) {
        let server = json!({"name": "kvs-server", "ready": false, "restartCount": 0, "image": "", "imageID": "",
                            "state": {"waiting": {"reason": "ContainerCreating"}}});
        self.has_status(ordinal, json!({"containerStatuses": [server]}));
    }

    pub(super) fn loses_node(&mut self, ordinal: usize) {
        let mut status = json!(self.observed.pods[ordinal].status);
        status["conditions"] =
            json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]);
        self.has_status(ordinal, status);
    }

    /// Deletes a pod with a grace period that ends at this second.
    pub(super) fn deletes(&mut self, ordinal: usize, second: u8) {
        let time = json!(format!("1970-01-01T00:00:{second:02}Z"));
        self.observed.pods[ordinal].metadata.deletion_timestamp = serde_json::from_value(time).unwrap();
    }
}

/// A condition at second 30, as `status reason: message`.
pub(super) fn condition(world: &World, name: &str) -> String {
    let input = StatusInput {
        store: &world.store,
        validation: Ok(&world.valid),
        observed: &world.observed,
        outcome: &Outcome::default(),
        is_crd_outdated: false,
        now: Timestamp::from_second(30).unwrap(),
    };
    let conditions = report(&input, &Features::default()).status.conditions;
    let found = conditions.iter().find(|condition| condition.type_ == name).unwrap();
    format!("{} {}: {}", found.status, found.reason, found.message)
}
