//! Tests the scaling of a replicated store, and the order in which its pods are replaced.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kvs_operator::store::member_poller::Reports;
use kvs_operator::store::members::next_members;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::validate::ValidStore;
use kvs_resources::group::Group;
use serde_json::json;
use support::decisions::next_restart;
use support::{stateful_set, store_with, valid};

fn wanted(spec: &str) -> ValidStore {
    valid(&store_with(spec))
}

/// The leader's report of a group with these members.
pub(crate) fn group(leader: u8, members: &[u8], missing_entries: u64) -> Option<Group> {
    let address = |ordinal: u8| format!("orders-{ordinal}.orders-peers.shop.svc:4001");
    let member = |ordinal: &u8| json!({"address": address(*ordinal), "votes": true, "missingEntries": missing_entries});
    let members: Vec<_> = members.iter().map(member).collect();
    serde_json::from_value(json!({"leader": address(leader), "spareMembers": members.len() / 2, "members": members}))
        .unwrap()
}

fn template(set: Option<&StatefulSet>) -> String {
    json!(set.unwrap().spec.as_ref().unwrap().template).to_string()
}

/// A simulated cluster that holds the applied StatefulSet and the members' reports.
#[derive(Default)]
struct World(Observed);

impl World {
    /// Applies a spec. Returns the number of pods, and the number of members in `--replication-members`.
    fn apply(&mut self, spec: &str) -> (i32, usize) {
        let next = next_members(wanted(spec), &self.0);
        let set: StatefulSet = stateful_set(&next, &self.0);
        let spec = set.spec.as_ref().unwrap();
        let command = spec.template.spec.as_ref().unwrap().containers[0].command.clone().unwrap();
        let list = command.iter().skip_while(|word| *word != "--replication-members").nth(1);
        let result = (spec.replicas.unwrap(), list.map_or(0, |list| list.split(',').count()));
        self.0.stateful_set = Some(set);
        result
    }
}

#[test]
fn a_group_grows_only_after_its_pods_have_a_new_image() {
    let (mut world, spec) = (World::default(), "{replicas: 5, image: 'kvs:2'}");
    let roll_out = |world: &mut World, revision: &str| {
        let status = json!({"replicas": 3, "updateRevision": "new"});
        world.0.stateful_set.as_mut().unwrap().status = serde_json::from_value(status).unwrap();
        let pod = json!({"metadata": {"name": "orders-0", "labels": {"controller-revision-hash": revision}}});
        world.0.pods = vec![serde_json::from_value(pod).unwrap()];
    };
    assert_eq!(world.apply("{replicas: 3}"), (3, 3));
    assert_eq!(world.apply(spec), (3, 3));
    roll_out(&mut world, "old");
    assert_eq!(world.apply(spec), (3, 3));
    roll_out(&mut world, "new");
    assert_eq!(world.apply(spec), (5, 5));
}

#[test]
fn a_store_has_at_least_as_many_pods_as_its_group_has_members() {
    let mut world = World::default();
    assert_eq!(world.apply("{}"), (1, 0), "a store with one member does not replicate");
    assert_eq!(world.apply("{replicas: 3, update: {rollout: Paused}}"), (1, 0), "new pods would start alone");
    assert_eq!(world.apply("{replicas: 3}"), (3, 3));
    world.0.reports.group = group(0, &[0, 1, 2], 0);
    assert_eq!(world.apply("{replicas: 1}"), (3, 1), "the members leave the group first");
    assert_eq!(world.apply("{replicas: 1, desiredState: Hibernated}"), (0, 1));
    world.0.reports.group = None;
    assert_eq!(world.apply("{replicas: 1}"), (3, 1), "the quorum needs the other pods");
    let before = template(world.0.stateful_set.as_ref());
    world.0.reports.group = group(0, &[0], 0);
    assert_eq!(world.apply("{replicas: 1}"), (1, 1));
    assert_eq!(template(world.0.stateful_set.as_ref()), before, "the last member does not restart");
    world.0.reports.group = None;
    assert_eq!(world.apply("{replicas: 1}"), (1, 1));
    assert_eq!(world.apply("{replicas: 5}"), (5, 5));
    assert_eq!(world.apply("{replicas: 5, desiredState: Hibernated}"), (0, 5));
    assert_eq!(world.apply("{replicas: 3, desiredState: Hibernated}"), (0, 5));
    assert_eq!(world.apply("{replicas: 3}"), (5, 5), "all members start before their group changes");
    assert_eq!(world.apply("{replicas: 3}"), (5, 3));
}

#[test]
fn the_founded_mark_persists_and_restarts_no_pod() {
    let is_founded = |world: &World| next_members(wanted("{replicas: 3}"), &world.0).is_founded;
    let mut world = World::default();
    world.apply("{replicas: 3}");
    assert!(!is_founded(&world));
    let before = template(world.0.stateful_set.as_ref());
    world.0.reports.group = group(0, &[0], 0);
    world.apply("{replicas: 3}");
    assert_eq!(template(world.0.stateful_set.as_ref()), before);
    world.0.reports.group = None;
    world.apply("{replicas: 3, desiredState: Hibernated}");
    assert!(is_founded(&world));
}

#[test]
fn the_first_member_serves_until_the_others_have_started() {
    let store = wanted("{replicas: 3}");
    let mut set = stateful_set(&store, &Observed::default());
    set.status = serde_json::from_value(json!({"replicas": 3, "updateRevision": "new"})).unwrap();
    let mut pods = vec![pod(0, "old", true), pod(1, "new", false), pod(2, "new", false)];
    pods[2].status = None;
    let mut observed = Observed { stateful_set: Some(set), pods, ..Observed::default() };
    assert_eq!(next_restart(&store, &observed), None, "a pod has no node yet");
    let undone = ValidStore { members: 3, group: Some(1), ..wanted("{replicas: 1}") };
    assert_eq!(next_restart(&undone, &observed).as_deref(), Some("orders-0"));
    observed.pods[2] = pod(2, "new", false);
    assert_eq!(next_restart(&store, &observed).as_deref(), Some("orders-0"));
}

#[test]
fn leftover_pvcs_determine_the_initial_group_or_block_scaling() {
    let claim = |ordinal: u8, members: Option<&str>| -> PersistentVolumeClaim {
        let annotations = members.map(|members| json!({"kvs.aryavarth.io/members": members}));
        let metadata = json!({"name": format!("data-orders-{ordinal}"), "annotations": annotations});
        serde_json::from_value(json!({"metadata": metadata})).unwrap()
    };
    let mut world = World::default();
    world.0.claims = vec![claim(0, Some("3"))];
    assert_eq!(world.apply("{}"), (3, 3), "a deleted store had three members");
    assert_eq!(world.apply("{}"), (3, 1));

    let mut world = World::default();
    world.0.pods = vec![pod(0, "old", true)];
    assert_eq!(world.apply("{}"), (1, 0));
    world.0.claims = vec![claim(0, None), claim(1, None)];
    assert_eq!(world.apply("{replicas: 3}"), (1, 0), "a former store left the second volume");
    world.0.claims.pop();
    assert_eq!(world.apply("{replicas: 3}"), (3, 3));
    world.0.claims.push(claim(1, None));
    assert_eq!(world.apply("{replicas: 3}"), (3, 3));
}

pub(crate) fn pod(ordinal: u8, revision: &str, is_ready: bool) -> Pod {
    let ready = if is_ready { "True" } else { "False" };
    let pod = json!({
        "metadata": {"name": format!("orders-{ordinal}"), "labels": {"controller-revision-hash": revision}},
        "status": {
            "conditions": [{"type": "Ready", "status": ready}],
            "containerStatuses": [{"name": "kvs-server", "started": true, "ready": is_ready, "restartCount": 0, "image": "", "imageID": ""}],
        },
    });
    serde_json::from_value(pod).unwrap()
}

#[test]
fn pods_are_replaced_one_at_a_time_and_the_leader_last() {
    let store = wanted("{replicas: 3}");
    let mut set = stateful_set(&store, &Observed::default());
    set.status =
        serde_json::from_value(json!({"replicas": 3, "updateRevision": "new", "observedGeneration": 1})).unwrap();
    set.metadata.generation = Some(1);
    let next = |store: &ValidStore, pods: [(&str, bool); 3], group: Option<Group>| {
        let pods = (0..).zip(pods).map(|(ordinal, (revision, is_ready))| pod(ordinal, revision, is_ready)).collect();
        let reports = Reports { group, ..Reports::default() };
        let observed = Observed { stateful_set: Some(set.clone()), pods, reports, ..Observed::default() };
        next_restart(store, &observed)
    };
    let (old, new) = (("old", true), ("new", true));
    let all = [0, 1, 2];
    assert_eq!(next(&store, [old, old, old], group(0, &all, 0)).as_deref(), Some("orders-1"));
    assert_eq!(next(&store, [old, ("new", false), old], group(0, &all, 0)), None, "a pod is starting");
    assert_eq!(next(&store, [old, new, old], group(0, &all, 5_000)), None, "a member lags behind");
    let unready = next(&store, [old, old, ("old", false)], group(0, &all, 5_000));
    assert_eq!(unready.as_deref(), Some("orders-2"), "the majority serves without this pod");
    let with_a_lost_node = group(0, &all, 0).map(|group| Group { spare_members: Some(0), ..group });
    assert_eq!(next(&store, [old, old, old], with_a_lost_node), None, "a member does not respond");
    assert_eq!(next(&store, [old, new, old], group(0, &all, 5)).as_deref(), Some("orders-2"));
    assert_eq!(next(&store, [old, new, new], group(0, &all, 0)).as_deref(), Some("orders-0"));
    assert_eq!(next(&store, [new, new, new], group(1, &all, 0)), None);
    assert_eq!(next(&store, [old, old, old], None), None, "there is no leader");
    let fewer = ValidStore { members: 3, group: Some(1), ..wanted("{replicas: 1}") };
    assert_eq!(
        next(&fewer, [old, old, old], group(0, &all, 0)).as_deref(),
        Some("orders-0"),
        "the leaving members still serve"
    );
    assert_eq!(next(&fewer, [new, ("new", false), old], group(2, &all, 0)).as_deref(), Some("orders-2"));
    assert_eq!(next(&store, [old, ("new", false), ("old", false)], None).as_deref(), Some("orders-2"));
    assert_eq!(next(&store, [("old", false), ("new", false), ("new", false)], None), None, "no member was asked");
    // The first member holds the data from before replication was enabled, so the other members wait for it.
    assert_eq!(next(&store, [old, ("new", false), ("new", false)], None).as_deref(), Some("orders-0"));
}

#[test]
fn a_store_with_a_new_uid_keeps_the_secret_of_its_stateful_set_or_orphaned_pods() {
    let before = stateful_set(&wanted("{replicas: 3}"), &Observed::default());
    let mut returned = wanted("{replicas: 3}");
    returned.owner.uid = "99999999-0000".into();
    let keeps_secret =
        |observed: Observed| template(Some(&stateful_set(&returned, &observed))) == template(Some(&before));
    assert!(keeps_secret(Observed { stateful_set: Some(before.clone()), ..Observed::default() }));
    let spec = before.spec.clone().unwrap().template.spec;
    let mut pod = Pod { spec, status: serde_json::from_value(json!({"phase": "Running"})).unwrap(), ..Pod::default() };
    assert!(keeps_secret(Observed { pods: vec![pod.clone()], ..Observed::default() }));
    pod.metadata.owner_references = Some(vec![Default::default()]);
    assert!(!keeps_secret(Observed { pods: vec![pod], ..Observed::default() }), "the pod is deleted with its store");
}
