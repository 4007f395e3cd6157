//! Tests a rollout over time: the pod that is replaced next, the fallback, and the conditions.

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::store::eviction::Eviction;
use crate::store::evidence::PROGRESS_DEADLINE;
use crate::store::fallback::revisions;
use crate::store::fixture::{World, condition, pod};
use crate::store::restarts::next_restart;

/// The pod `orders-1` has the new template, and has been ready since second 0. `orders-0` is the leader.
fn rollout() -> World {
    let mut world = World::new(&["old", "new", "old"], Some(0));
    becomes_ready(&mut world, 1, 0);
    world
}

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

fn edit(world: &mut World, ordinal: usize, change: impl FnOnce(&mut Value)) {
    let mut pod = json!(world.observed.pods[ordinal]);
    change(&mut pod);
    world.observed.pods[ordinal] = serde_json::from_value(pod).unwrap();
}

fn becomes_ready(world: &mut World, ordinal: usize, second: i64) {
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": time(second).to_string()});
    edit(world, ordinal, |pod| pod["status"]["conditions"] = json!([ready]));
}

/// The status of a container that has exited `count` times, and has run since `second`.
fn restarted(name: &str, count: i32, second: i64, (code, reason): (i32, &str)) -> Value {
    json!({"name": name, "image": "", "imageID": "", "ready": true, "started": true, "restartCount": count,
           "state": {"running": {"startedAt": time(second).to_string()}},
           "lastState": {"terminated": {"exitCode": code, "reason": reason, "message": "canary"}}})
}

/// The sidecar of a pod has exited `count` times, and the pod has been ready again since `second`.
fn sidecar_restarts(world: &mut World, ordinal: usize, count: i32, second: i64) {
    let agent = restarted("agent", count, second, (5, "Error"));
    edit(world, ordinal, |pod| {
        pod["status"]["containerStatuses"] = json!([pod["status"]["containerStatuses"][0], agent]);
    });
    becomes_ready(world, ordinal, second);
}

/// The state after the operator has given the StatefulSet the old template.
fn falls_back(world: &mut World) {
    let set = world.observed.stateful_set.as_mut().unwrap();
    set.annotations_mut().insert("kvs.aryavarth.io/failed-revision".into(), "new".into());

    let status = set.status.as_mut().unwrap();
    status.update_revision = Some("old".into());
    status.updated_replicas = Some(2);
}

fn next_at(world: &mut World, second: i64) -> Option<String> {
    world.observed.evidence.now = time(second);
    next_restart(&world.valid, &world.observed).map(ResourceExt::name_any)
}

fn fallback_at(world: &World, second: i64) -> Option<&str> {
    let (_, working) = revisions(
        world.observed.stateful_set.as_ref()?,
        &world.observed.pods,
        Probation::new(&world.valid, &world.observed.evidence.evictions, time(second)),
    )?;
    Some(working)
}

/// Checks that `orders-2` is replaced at this second, and not earlier.
#[track_caller]
fn assert_continues_at(world: &mut World, second: i64) {
    assert_eq!(next_at(world, second - 1), None);
    assert_eq!(next_at(world, second).as_deref(), Some("orders-2"));
}

#[test]
fn the_next_pod_is_replaced_after_min_ready_seconds() {
    let mut world = rollout();
    assert_continues_at(&mut world, 30);

    world.valid.spec.update.min_ready_seconds = Some(300);
    assert_continues_at(&mut world, 300);

    world.valid.spec.update.min_ready_seconds = Some(0);
    assert_eq!(next_at(&mut world, -5).as_deref(), Some("orders-2"));
}

#[test]
fn a_flapping_or_recreated_pod_starts_its_wait_again() {
    let mut world = rollout();
    becomes_ready(&mut world, 1, 25);
    assert_continues_at(&mut world, 55);

    world.observed.pods.remove(1);
    assert_eq!(next_at(&mut world, 900), None);
}

#[test]
fn each_exit_doubles_the_wait_up_to_a_limit() {
    for (exits, wait) in [(1, 60), (2, 120), (3, 240), (i32::MAX, 240)] {
        let mut world = rollout();
        sidecar_restarts(&mut world, 1, exits, 20);
        assert_continues_at(&mut world, 20 + wait);

        becomes_ready(&mut world, 1, 0);
        assert_continues_at(&mut world, 20 + wait);
    }
}

#[test]
fn an_eviction_counts_as_an_exit() {
    let mut world = rollout();
    let eviction =
        Eviction { pod: "orders-1".into(), uid: "a".into(), revision: "new".into(), message: "too large".into() };
    world.observed.evidence.evictions.push(eviction);

    assert_eq!(next_at(&mut world, 59), None);
    assert_eq!([fallback_at(&world, 59), fallback_at(&world, 60)], [Some("old"), None]);
    let degraded = condition(&world, "Degraded");
    assert!(
        degraded.starts_with("True PodEvicted") && degraded.contains("orders-1 was evicted (too large)"),
        "{degraded}"
    );

    assert_continues_at(&mut world, 60);
    assert!(condition(&world, "Degraded").starts_with("False"));
}

#[test]
fn a_native_sidecar_counts_and_a_completed_init_container_does_not() {
    let mut world = rollout();
    let mut setup = restarted("setup", 3, 0, (1, "Error"));
    setup["state"] = json!({"terminated": {"exitCode": 0}});
    edit(&mut world, 1, |pod| pod["status"]["initContainerStatuses"] = json!([setup]));
    assert_continues_at(&mut world, 30);

    edit(&mut world, 1, |pod| pod["spec"]["initContainers"] = json!([{"name": "setup", "restartPolicy": "Always"}]));
    assert_eq!(next_at(&mut world, 900), None);
    assert!(condition(&world, "Degraded").contains("container setup of orders-1 ended with exit code 0"));
}

#[test]
fn a_slow_clock_of_the_node_does_not_shorten_the_wait() {
    let mut world = rollout();
    becomes_ready(&mut world, 1, -600);
    edit(&mut world, 1, |pod| {
        pod["metadata"]["creationTimestamp"] = time(-10).to_string().into();
        pod["status"]["startTime"] = time(-610).to_string().into();
    });
    assert_continues_at(&mut world, 30);
}

#[test]
fn an_unready_old_pod_does_not_get_an_untested_template() {
    let mut world = rollout();
    world.observed.pods[2] = pod(2, "old", false);
    assert_continues_at(&mut world, 30);
}

#[test]
fn a_group_without_a_leader_and_a_pod_outside_of_the_group_cause_no_wait() {
    let mut down = World::new(&["old", "new", "old"], None);
    sidecar_restarts(&mut down, 1, 1, 0);
    assert_eq!(next_at(&mut down, 1).as_deref(), Some("orders-0"));
    assert_eq!(fallback_at(&down, 1), None);

    let mut leaving = rollout();
    leaving.valid.group = Some(1);
    assert_eq!(next_at(&mut leaving, 1).as_deref(), Some("orders-0"));
}

#[test]
fn the_fallback_lasts_until_the_pod_has_passed() {
    let mut world = rollout();
    assert_eq!(fallback_at(&world, 10), None);
    sidecar_restarts(&mut world, 1, 1, 20);
    assert_eq!(fallback_at(&world, 21), Some("old"));

    falls_back(&mut world);
    becomes_ready(&mut world, 1, 25);
    assert_eq!([fallback_at(&world, 84), fallback_at(&world, 85)], [Some("old"), None]);

    world.deletes(1, 0);
    assert_eq!(fallback_at(&world, 30), None, "a deleted pod gets another attempt");
}

#[test]
fn an_exit_after_the_wait_still_protects_the_leader() {
    let mut world = World::new(&["old", "new", "new"], Some(0));
    sidecar_restarts(&mut world, 1, 1, 45);
    becomes_ready(&mut world, 2, 40);
    assert_eq!((next_at(&mut world, 100), fallback_at(&world, 100)), (None, Some("old")));
}

#[test]
fn a_revert_replaces_the_failed_pod_at_once() {
    for leader in [0, 2] {
        let mut world = World::new(&["new", "new", "bad"], Some(leader));
        sidecar_restarts(&mut world, 2, 1, 20);
        // This pod has exited long ago, and was unready a moment ago.
        sidecar_restarts(&mut world, 1, 4, -9000);
        becomes_ready(&mut world, 1, 19);
        assert_eq!((next_at(&mut world, 21).as_deref(), fallback_at(&world, 21)), (Some("orders-2"), None));
    }
}

#[test]
fn a_second_change_reaches_the_same_pod_at_once() {
    let mut world = World::new(&["old", "old", "first"], Some(0));
    becomes_ready(&mut world, 2, 0);
    assert_eq!(next_at(&mut world, 5).as_deref(), Some("orders-2"));

    let mut world = World::new(&["old", "old", "first"], Some(2));
    sidecar_restarts(&mut world, 2, 1, 20);
    assert_eq!(next_at(&mut world, 21).as_deref(), Some("orders-2"), "a failing leader is not spared");
}

#[test]
fn the_young_pods_of_a_new_store_wait_for_the_first_replacement() {
    let mut world = rollout();
    becomes_ready(&mut world, 0, -5);
    becomes_ready(&mut world, 2, -5);
    assert_eq!(next_at(&mut world, 10), None);
}

#[test]
fn a_wait_is_progressing_and_never_stalled() {
    let mut world = rollout();
    world.valid.spec.update.min_ready_seconds = Some(600);
    world.observed.evidence.unchanged_for = PROGRESS_DEADLINE;
    world.observed.evidence.now = time(500);
    let expected = "True RollingUpdate: 1/3 members run the new pod template; the rollout continues when orders-1 has \
                    been ready for 600 s";
    assert_eq!(condition(&world, "Progressing"), expected);
    assert!(condition(&world, "Degraded").starts_with("False"));

    sidecar_restarts(&mut world, 1, 1, 20);
    falls_back(&mut world);
    let progressing = condition(&world, "Progressing");
    let parts = ["True RollingUpdate: 1/3", "container agent of orders-1 ended with exit code 5 (Error)", "1200 s"];
    assert!(parts.iter().all(|part| progressing.contains(part)), "{progressing}");
    assert!(condition(&world, "Degraded").starts_with("False"), "one exit may have another reason");
}

#[test]
fn a_failed_pod_is_named_in_each_phase_of_its_restart() {
    let mut world = rollout();
    world.observed.evidence.now = time(51);
    sidecar_restarts(&mut world, 1, 2, 50);
    let running = condition(&world, "Degraded");
    let parts = ["True CrashLoop: orders-1", "container agent of orders-1 ended with exit code 5 (Error)", "revert"];
    assert!(parts.iter().all(|part| running.contains(part)) && !running.contains("canary"), "{running}");

    edit(&mut world, 1, |pod| {
        pod["status"]["conditions"][0]["status"] = "False".into();
        let agent = &mut pod["status"]["containerStatuses"][1];
        agent["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        agent["ready"] = false.into();
        agent["restartCount"] = 1.into();
    });
    assert_eq!(condition(&world, "Degraded"), running);
}

#[test]
fn a_kill_at_the_memory_limit_degrades_the_store_until_the_pod_has_passed() {
    let mut world = rollout();
    let mut server = restarted("kvs-server", 1, 20, (137, "OOMKilled"));
    server["lastState"]["terminated"]["message"] = Value::Null;
    edit(&mut world, 1, |pod| pod["status"]["containerStatuses"] = json!([server]));

    assert_eq!(next_at(&mut world, 79), None);
    let degraded = condition(&world, "Degraded");
    let parts = ["True OutOfMemory", "limits.memory", "kvs-server of orders-1 ended with exit code 137 (OOMKilled)"];
    assert!(parts.iter().all(|part| degraded.contains(part)), "{degraded}");

    assert_continues_at(&mut world, 80);
    assert!(condition(&world, "Degraded").starts_with("False"));
}

#[test]
fn the_last_pod_delays_further_shards_but_not_the_condition_ready() {
    let mut world = World::new(&["new"], Some(0));
    becomes_ready(&mut world, 0, 0);
    for (second, is_held) in [(29, true), (30, false)] {
        world.observed.evidence.now = time(second);
        assert_eq!(Hold::find(&world.valid, &world.observed).is_some(), is_held);
        assert!(condition(&world, "Ready").starts_with("True"));
    }
}
