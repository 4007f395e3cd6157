//! Tests the problem that `explain` reports for each state of a pod and its PVC.

use super::*;
use crate::problem::Effect;

fn pod(status: &str) -> Pod {
    let yaml = format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: orders-0}}\nstatus: {status}");
    serde_yaml::from_str(&yaml).unwrap()
}

/// A pod whose server is not ready.
fn server(state: &str) -> Pod {
    let status = format!("name: kvs-server, image: i, imageID: '', ready: false, restartCount: 3, {state}");
    pod(&format!("{{containerStatuses: [{{{status}}}]}}"))
}

/// Asserts that the pod's problem has the effect `Degrades` and the given `reason`. The message must contain the pod's
/// name and all of `names`.
fn assert_degrades(pod: &Pod, reason: &str, names: &[&str]) {
    let problem = explain(pod, None).unwrap();
    assert_eq!((problem.reason, problem.effect), (reason, Effect::Degrades), "{problem:?}");
    assert_eq!(problem.pod_failure, (reason == IMAGE_PULL_FAILED).then_some(PodFailure::ImagePull));
    assert!(["orders-0"].iter().chain(names).all(|name| problem.message.contains(name)), "{names:?}: {problem:?}");
}

/// The reason and the effect of a pod's problem.
fn reason(pod: &Pod) -> Option<(&'static str, Effect)> {
    explain(pod, None).map(|problem| (problem.reason, problem.effect))
}

#[test]
fn a_pvc_without_a_storage_class_degrades_and_an_unbound_pvc_waits() {
    let with = |spec: &str| {
        let yaml =
            format!("apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: data-orders-0}}\nspec: {spec}");
        explain(&pod("{}"), Some(&serde_yaml::from_str(&yaml).unwrap())).map(|problem| (problem.reason, problem.effect))
    };
    assert_eq!(with("{}"), Some(("NoStorageClass", Effect::Degrades)));
    assert_eq!(with("{storageClassName: fast}"), Some(("WaitingForVolume", Effect::Waits)));
}

#[test]
fn the_termination_message_is_reported_in_every_phase_of_a_crash_loop() {
    let end = "terminated: {exitCode: 3, message: 'corruption: data/1.log: byte 7'}";
    for state in [
        format!("state: {{{end}}}"),
        format!("state: {{waiting: {{reason: CrashLoopBackOff}}}}, lastState: {{{end}}}"),
        format!("state: {{running: {{}}}}, lastState: {{{end}}}"),
    ] {
        assert_degrades(&server(&state), "LogCorrupted", &["data/1.log: byte 7"]);
        let exited = server(&format!("state: {{{end}}}"));
        assert_eq!(explain(&server(&state), None), explain(&exited, None), "the diagnosis is stable");
    }
}

#[test]
fn the_diagnosis_names_the_failing_container() {
    let status = |name: &str, ready: bool, state: &str| {
        format!("{{name: {name}, image: i, imageID: '', ready: {ready}, restartCount: 0, {state}}}")
    };
    let waits = |reason: &str| format!("state: {{waiting: {{reason: {reason}}}}}");
    let killed = "state: {terminated: {exitCode: 137, reason: OOMKilled}}";
    let damaged = "state: {terminated: {exitCode: 65, message: 'backupDamaged: /backups/a/MANIFEST: it differs'}}";
    let before = |state: &str| {
        let server = status("kvs-server", false, &waits("PodInitializing"));
        let restore = status("kvs-restore", false, state);
        format!("{{initContainerStatuses: [{restore}], containerStatuses: [{server}]}}")
    };
    let beside = |state: &str| {
        let server = status("kvs-server", true, "lastState: {terminated: {exitCode: 137, reason: OOMKilled}}");
        format!("{{containerStatuses: [{server}, {}]}}", status("proxy", false, state))
    };
    for (status, reason, names) in [
        (before(damaged), "BackupDamaged", &["/backups/a/MANIFEST: it differs"][..]),
        (before(&waits("ImagePullBackOff")), "ImagePullFailed", &["image i", "kvs-restore", "spec.image"]),
        (before(killed), "OutOfMemory", &["kvs-restore", "spec.resources.limits.memory"]),
        (beside(&waits("ErrImagePull")), "ImagePullFailed", &["image i", "proxy"]),
        (beside(&waits("CrashLoopBackOff")), "CrashLoop", &["kubectl logs --previous orders-0 --container proxy"]),
    ] {
        assert_degrades(&pod(&status), reason, names);
    }
    let sidecar = explain(&pod(&beside(&waits("ErrImagePull"))), None).unwrap();
    assert!(!sidecar.message.contains("spec.image"), "spec.image does not set the image of a sidecar");
}

#[test]
fn a_ready_pod_has_no_problem() {
    let status = "{conditions: [{type: Ready, status: 'True'}], containerStatuses: [{name: kvs-server, image: i, imageID: '', ready: true, restartCount: 1, lastState: {terminated: {exitCode: 1, message: 'poisoned: disk'}}}]}";
    assert_eq!(explain(&pod(status), None), None);
}

#[test]
fn an_exit_for_lack_of_space_is_reported_as_a_full_volume() {
    let end = "state: {terminated: {exitCode: 74, message: 'failure: writing identity.json: No space left on device (os error 28)'}}";
    assert_eq!(reason(&server(end)), Some((VOLUME_FULL, Effect::Degrades)));
}

#[test]
fn a_crash_loop_degrades_but_a_single_crash_does_not() {
    let loops = Some(("CrashLoop", Effect::Degrades));
    let mut once = server("state: {terminated: {exitCode: 137}}");
    once.status.as_mut().unwrap().container_statuses.as_mut().unwrap()[0].restart_count = 1;
    assert_eq!(reason(&once), Some((WAITING_FOR_MEMBERS, Effect::Waits)));
    let running = server("state: {running: {}}, lastState: {terminated: {exitCode: 137}}");
    assert_eq!(reason(&running), loops, "the crash loop is still reported while the server runs");
    let looping = server("state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 137}}");
    assert_eq!(reason(&looping), loops);
    let well = server("state: {running: {}}, lastState: {terminated: {exitCode: 0}}");
    assert_eq!(reason(&well), None, "a clean exit is not a problem");
}

#[test]
fn the_last_exit_is_reported_until_the_server_is_ready_again() {
    let end = |conditions: &str, state: &str| {
        let server = format!("{{name: kvs-server, image: i, imageID: '', ready: false, restartCount: 1, {state}}}");
        let pod = pod(&format!("{{conditions: [{conditions}], containerStatuses: [{server}]}}"));
        explain(&pod, None).map(|problem| problem.message)
    };
    for (how, words) in [
        ("{exitCode: 137, reason: Error}", "signal 9"),
        ("{exitCode: 1, signal: 6}", "signal 6"),
        ("{exitCode: 255, reason: Unknown}", "exit code 255 (Unknown)"),
    ] {
        let expected = end("", &format!("state: {{terminated: {how}}}"));
        let message = expected.as_deref().unwrap();
        assert!(message.contains("orders-0") && message.ends_with(words), "{message}");
        let running =
            format!("state: {{running: {{startedAt: '2026-01-01T00:00:05Z'}}}}, lastState: {{terminated: {how}}}");
        let changed = |at: &str| format!("{{type: Ready, status: 'False', lastTransitionTime: '{at}'}}");
        assert_eq!(end(&changed("2026-01-01T00:00:04Z"), &running), expected, "the server is still reading its log");
        assert_eq!(end(&changed("2026-01-01T00:00:07Z"), &running), expected, "the node reported the exit late");
        assert_eq!(end(&changed("2026-01-01T00:00:16Z"), &running), None, "the server was ready after its restart");
    }
}

#[test]
fn unresponsive_and_lost_nodes_are_reported() {
    let silent = pod("{conditions: [{type: Ready, status: 'False'}, {type: ContainersReady, status: 'True'}]}");
    assert_eq!(reason(&silent), Some(("NodeSilent", Effect::Degrades)));
    let deleted = |reason: &str| -> Pod {
        let yaml = format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: orders-0, deletionTimestamp: '2026-01-01T00:00:00Z'}}\nspec: {{nodeName: n1, containers: []}}\nstatus: {{conditions: [{{type: Ready, status: 'False'}}, {{type: DisruptionTarget, status: 'True', reason: {reason}}}]}}"
        );
        serde_yaml::from_str(&yaml).unwrap()
    };
    let problem = explain(&deleted("DeletionByTaintManager"), None).unwrap();
    assert_eq!(problem.reason, "NodeLost");
    assert!(
        problem.message.contains("kubectl taint nodes n1 node.kubernetes.io/out-of-service"),
        "{}",
        problem.message
    );
    assert_eq!(explain(&deleted("EvictionByEvictionAPI"), None), None, "a drain is not a problem");
}

#[test]
fn both_image_pull_errors_give_the_same_diagnosis() {
    let pull = |reason: &str| explain(&server(&format!("state: {{waiting: {{reason: {reason}}}}}")), None);
    assert_eq!(pull("ErrImagePull"), pull("ImagePullBackOff"));
    assert_eq!(pull("ErrImagePull").unwrap().reason, "ImagePullFailed");
}

#[test]
fn an_unscheduled_pod_reports_the_reason() {
    let unscheduled = |why: &str, message: &str| {
        let condition = format!("{{type: PodScheduled, status: 'False', reason: {why}, message: '{message}'}}");
        reason(&pod(&format!("{{conditions: [{condition}]}}")))
    };
    assert_eq!(unscheduled("Unschedulable", "pod has unbound immediate PersistentVolumeClaims"), None);
    let expected = Some(("Unschedulable", Effect::Degrades));
    assert_eq!(unscheduled("Unschedulable", "0/3 nodes are available: 3 Insufficient cpu"), expected);
    assert_eq!(unscheduled("SchedulingGated", "blocked"), Some(("SchedulingGated", Effect::Waits)));
}
