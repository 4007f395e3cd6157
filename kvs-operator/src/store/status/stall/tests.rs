//! Tests the conditions of a replicated store that is not whole.

use std::time::Duration;

use serde_json::json;

use super::*;
use crate::store::fixture::{World, condition, pod};

#[track_caller]
fn assert_degraded(world: &World, reason: &str, parts: &[&str]) {
    let degraded = condition(world, "Degraded");
    assert!(degraded.starts_with(&format!("True {reason}: ")), "{degraded}");
    assert!(parts.iter().all(|part| degraded.contains(part)), "{degraded}");
    assert_eq!(degraded.contains("kvs recover"), reason == reasons::MAJORITY_LOST, "{degraded}");
}

#[track_caller]
fn assert_not_degraded(world: &World) {
    assert_eq!(condition(world, "Degraded"), "False AsExpected: No problems detected");
}

#[test]
fn recovery_is_advised_only_when_the_data_of_a_majority_is_gone() {
    let mut world = World::new(&["new"; 5], None);
    world.view(4).last_entry = Some((3, 9));
    world.loses_disk(0);
    world.loses_disk(1);
    world.observed.evidence.views.remove("orders-2");
    assert_degraded(&world, reasons::NO_LEADER, &["orders-0: not in a group", "orders-2: no response"]);
    world.loses_disk(2);
    let advice = "kubectl kvs recover orders --namespace shop";
    assert_degraded(
        &world,
        reasons::MAJORITY_LOST,
        &["orders-0, orders-1, orders-2 lost", "orders-4 has the newest", advice],
    );

    world.reports(4, json!({"role": "learner", "lastEntry": null, "members": [], "problem": "empty orders-3"}));
    world.view(4).has_keys = true;
    assert_degraded(&world, reasons::NO_LEADER, &["orders-4: not in a group, empty orders-3"]);
}

#[test]
fn members_that_cannot_reach_each_other_have_the_cause_and_a_command() {
    for (cause, summary, advice) in [
        ("dns", "can't resolve", "kubectl edit kvsstore orders"),
        ("secret", "different secrets", "kubectl --namespace shop delete pods --selector app"),
        ("timeout", "no response", "networkpolicies"),
        ("a cause of a newer server", "can't reach each other", "kubectl kvs logs orders"),
    ] {
        let mut world = World::new(&["new"; 3], Some(0));
        assert_not_degraded(&world);
        world.cannot_reach(1, 2, cause);
        assert_degraded(
            &world,
            reasons::MEMBER_UNREACHABLE,
            &[summary, advice, &format!("orders-1: can't reach orders-2 ({cause}")],
        );
        world.observed.evidence.unchanged_for = Duration::from_secs(5);
        assert_not_degraded(&world);
    }
}

#[test]
fn a_member_that_is_starting_has_until_the_last_deadline() {
    let mut world = World::new(&["new"; 3], None);
    world.cannot_reach(0, 1, "refused");
    world.observed.evidence.views.remove("orders-1");
    world.observed.evidence.opening.push("orders-1".into());
    assert_not_degraded(&world);
    world.observed.evidence.unchanged_for = PROGRESS_DEADLINE;
    assert_degraded(&world, reasons::STALLED, &["0/3", "orders-1: opening its data", "kubectl kvs logs orders"]);
}

#[test]
fn a_rollout_is_stalled_only_if_it_does_not_wait_for_a_user() {
    let mut world = World::new(&["old"; 3], Some(0));
    world.observed.evidence.views.clear();
    world.observed.evidence.unchanged_for = PROGRESS_DEADLINE;
    assert_degraded(&world, reasons::STALLED, &["0/3 members run the new pod template", "port 9090"]);
    world.store.spec.update.strategy = crate::crd::UpdateStrategy::OnDelete;
    assert_not_degraded(&world);
}

#[test]
fn the_warning_of_a_pod_or_of_the_stateful_set_is_quoted() {
    let mut world = World::new(&["old", "old", "new"], Some(0));
    world.never_starts(2);
    world.observed.evidence.warnings.insert("orders-2".into(), "FailedMount: secret nope not found".into());
    assert_degraded(&world, "ContainerNotStarted", &["secret nope not found", "kubectl describe pod orders-2"]);
    world.observed.pods.pop();
    world.observed.evidence.warnings.insert("orders".into(), "FailedCreate: no PriorityClass nope".into());
    assert_degraded(&world, reasons::POD_REFUSED, &["no PriorityClass nope"]);
}

#[test]
fn a_deleted_pod_on_a_dead_node_stays_diagnosed() {
    let taint = "kubectl taint nodes node1 node.kubernetes.io/out-of-service";
    let mut world = World::new(&["new"; 3], Some(0));
    world.loses_node(1);
    assert_degraded(&world, "NodeSilent", &["node1"]);
    world.deletes(1, 59);
    assert_degraded(&world, "NodeLost", &[taint]);

    // The status of a pod that was not ready before its node died does not show the node's failure.
    world.observed.pods[1] = pod(1, "new", false);
    world.deletes(1, 59);
    assert_not_degraded(&world);
    world.deletes(1, 29);
    assert_degraded(&world, reasons::POD_NOT_STOPPING, &[taint]);
}

#[test]
fn an_old_exit_is_not_blamed_for_a_lost_leader() {
    let mut world = World::new(&["new"; 3], None);
    let mut status = json!(world.observed.pods[0].status);
    status["conditions"][0]["lastTransitionTime"] = "2026-03-02T00:00:00Z".into();
    status["containerStatuses"][0]["state"]["running"]["startedAt"] = "2026-03-01T00:00:00Z".into();
    status["containerStatuses"][0]["lastState"] = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    world.observed.pods[0].status = serde_json::from_value(status).unwrap();
    assert_degraded(&world, reasons::NO_LEADER, &[]);
}

#[test]
fn a_deleted_pvc_needs_a_rescue_only_without_a_majority_of_other_members() {
    let mut world = World::new(&["new"; 3], Some(0));
    let claim = |ordinal: u8, is_deleted: bool| {
        let deleted = is_deleted.then_some("2026-03-01T00:00:00Z");
        let metadata =
            json!({"name": format!("data-orders-{ordinal}"), "namespace": "shop", "deletionTimestamp": deleted});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"volumeName": "pv"}})).unwrap()
    };
    world.observed.claims = vec![claim(0, false), claim(1, true), claim(2, false)];
    assert_degraded(&world, "VolumeClaimDeleted", &["kubectl --namespace shop delete pod orders-1"]);
    world.observed.claims[2] = claim(2, true);
    assert_degraded(&world, "VolumeClaimDeleted", &["Retain"]);
}

#[test]
fn a_majority_on_one_node_or_in_one_zone_is_a_warning() {
    let warning = |world: &World| condition(world, "ConfigurationWarning");
    let mut world = World::new(&["new"; 3], Some(0));
    assert!(warning(&world).starts_with("False"));
    for (pod, zone) in world.observed.pods.iter_mut().zip(["a", "b", "b"]) {
        pod.labels_mut().insert(names::ZONE.into(), zone.into());
    }
    assert!(
        warning(&world)
            .starts_with("True MajorityInOneZone: zone b holds a majority of the members (orders-1, orders-2)")
    );
    world.observed.pods[2].spec.as_mut().unwrap().node_name = Some("node1".into());
    assert!(warning(&world).starts_with("True MajorityOnOneNode: node node1 "));
    world.valid.spec.scheduling.spread = crate::crd::Spread::Disabled;
    assert!(warning(&world).starts_with("False"));
}

#[test]
fn a_sealed_store_is_not_available() {
    let mut world = World::new(&["new"; 3], Some(0));
    assert!(condition(&world, "Available").starts_with("True"));
    world.view(0).sealed_for = "west".parse().ok();
    assert!(condition(&world, "Available").starts_with("False HandedOver"));
}
