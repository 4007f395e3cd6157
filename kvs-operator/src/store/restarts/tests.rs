//! Tests the choice of the next pod in the situations that depend on the views of all members.

use std::time::Duration;

use super::*;
use crate::store::fixture::{World, pod};
use crate::store::members_secret;

fn next(world: &World) -> Option<String> {
    next_restart(&world.valid, &world.observed).map(ResourceExt::name_any)
}

#[test]
fn a_group_without_a_leader_is_repaired_only_after_all_members_confirm_the_outage() {
    let down = || World::new(&["new", "old", "old"], None);
    assert_eq!(next(&down()).as_deref(), Some("orders-1"));

    let mut electing = down();
    electing.observed.evidence.unchanged_for = Duration::from_secs(3);
    assert_eq!(next(&electing), None);

    let mut silent = down();
    silent.observed.evidence.views.remove("orders-2");
    assert_eq!(next(&silent), None, "the silent member may be the leader");

    let mut following = down();
    following.view(1).group.leader = Some("orders-2".into());
    assert_eq!(next(&following), None);

    let mut last_ready = down();
    last_ready.observed.evidence.unchanged_for = Duration::ZERO;
    last_ready.observed.pods[2] = pod(2, "old", true);
    assert_eq!(next(&last_ready), None, "a single ready member of a group is not a store that grows");
}

#[test]
fn a_bad_template_stops_at_one_pod_with_or_without_a_leader() {
    for leader in [Some(2), None] {
        let rollout = || World::new(&["new", "old", "old"], leader);
        let (mut without_dns, mut stuck) = (rollout(), rollout());
        without_dns.cannot_reach(0, 1, "dns");
        stuck.never_starts(0);
        assert_eq!([next(&rollout()), next(&without_dns), next(&stuck)], [Some("orders-1".into()), None, None]);
    }
}

#[test]
fn the_faults_of_the_old_template_do_not_stop_its_replacement() {
    let mut world = World::new(&["new", "old", "old"], Some(0));
    for ordinal in [1, 2] {
        world.cannot_reach(ordinal, 0, "dns");
        world.observed.pods[ordinal] = pod(ordinal, "old", false);
    }
    assert_eq!(next(&world).as_deref(), Some("orders-1"));

    let mut world = World::new(&["new", "old", "old"], None);
    world.cannot_reach(0, 1, "secret");
    assert_eq!(next(&world).as_deref(), Some("orders-1"));
}

#[test]
fn a_revert_replaces_a_pod_that_never_started_or_never_joined() {
    let reverted = || {
        let mut world = World::new(&["new", "bad", "new"], Some(0));
        world.observed.reports.group.as_mut().unwrap().spare_members = Some(0);
        world
    };
    let mut stuck = reverted();
    stuck.never_starts(1);
    assert_eq!(next(&stuck).as_deref(), Some("orders-1"));

    let mut isolated = reverted();
    isolated.observed.pods[1] = pod(1, "bad", false);
    assert_eq!(next(&isolated).as_deref(), Some("orders-1"));
    isolated.observed.evidence.views.remove("orders-2");
    assert_eq!(next(&isolated), None, "the leader may need the vote of the unready member");
}

#[test]
fn a_pod_on_a_silent_node_is_not_deleted_and_delays_only_running_members() {
    let mut world = World::new(&["old"; 5], Some(0));
    world.loses_node(1);
    assert_eq!(next(&world), None);
    world.deletes(1, 0);
    world.never_starts(2);
    assert_eq!(next(&world).as_deref(), Some("orders-2"));
}

#[test]
fn no_pod_is_replaced_while_its_successor_could_not_mount_the_secret() {
    let mut world = World::new(&["old"; 3], Some(0));
    assert!(next(&world).is_some());
    world.observed.evidence.missing_secret = Some(members_secret::missing(&world.valid, "orders-peers-1"));
    assert_eq!(next(&world), None);
}

#[test]
fn pods_that_wait_for_their_group_do_not_block_a_rollout() {
    let mut founding = World::new(&["old"; 3], Some(0));
    founding.observed.pods = (0..3).map(|ordinal| pod(ordinal, "old", false)).collect();
    founding.observed.reports.group.as_mut().unwrap().members[1..].iter_mut().for_each(|member| member.votes = false);
    assert!(next(&founding).is_some());

    let mut restored = World::new(&["old", "new", "new"], None);
    restored.observed.evidence.views.remove("orders-0");
    assert_eq!(next(&restored), None);
    let env = serde_json::json!([{"name": kvs_protocol::config::AWAIT_MEMBERS_VARIABLE, "value": "true"}]);
    restored.observed.pods[0].spec.as_mut().unwrap().containers[0].env = serde_json::from_value(env).unwrap();
    assert_eq!(next(&restored).as_deref(), Some("orders-0"));
}

#[test]
fn a_revert_of_a_failing_sidecar_takes_one_voter_at_a_time() {
    let mut world = World::new(&["new", "bad", "bad"], Some(0));
    for ordinal in [1, 2] {
        let agent = serde_json::json!({"name": "agent", "ready": false, "restartCount": 3, "image": "", "imageID": "",
                                       "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
        let mut failing = pod(ordinal, "bad", false);
        let containers = failing.status.as_mut().unwrap().container_statuses.as_mut().unwrap();
        containers.push(serde_json::from_value(agent).unwrap());
        world.observed.pods[ordinal] = failing;
    }
    assert_eq!(next(&world).as_deref(), Some("orders-1"));

    world.observed.pods[1] = pod(1, "new", false);
    world.never_starts(1);
    assert_eq!(next(&world), None, "the leader needs the vote of orders-2");
    world.observed.evidence.views.remove("orders-2");
    assert_eq!(next(&world), None, "a missed poll changes nothing");

    world.loses_disk(2);
    assert_eq!(next(&world).as_deref(), Some("orders-2"));
}
