//! Tests the diagnosis of the most common faults, and the order of the findings if there are several.

use serde_json::{Value, json};

use serde_json::from_value;

use super::*;
use crate::kubernetes::collect::Server;
use crate::kubernetes::group::status;

/// A healthy store with all related objects.
fn healthy() -> Collected {
    Collected {
        now: "2026-03-01T12:00:00Z".parse().unwrap(),
        store: StoreObject::example(json!({
            "metadata": {"name": "orders", "generation": 4, "creationTimestamp": "2026-02-01T00:00:00Z"},
            "spec": {},
            "status": {"observedGeneration": 4, "replicas": 1, "conditions": [
                {"type": "Ready", "status": "True", "reason": "AllMembersReady"},
                {"type": "Degraded", "status": "False", "reason": "AsExpected"},
            ]},
        })),
        pods: Ok(Vec::new()),
        pvcs: Ok(vec![json!({"metadata": {"name": "data-orders-0"}, "spec": {"volumeName": "pv-1"}})]),
        events: Ok(Vec::new()),
        classes: Ok(vec![json!({"metadata": {"name": "fast"}})]),
        crd: Err("forbidden".into()),
        operators: Ok(vec![json!({
            "metadata": {"name": "kvs-operator", "namespace": "kvs-system"}, "status": {"availableReplicas": 2},
        })]),
        leases: Ok(vec![lease("2026-03-01T11:59:57Z", "kvs-operator-1")]),
        servers: vec![Ok(Server { pod: "orders-0".into(), ..Server::default() })],
        missing_secret: Ok(None),
        lacks_backups: false,
        without_dry_runs: None,
    }
}

fn lease(renewed: &str, holder: &str) -> Value {
    json!({"spec": {"renewTime": renewed, "holderIdentity": holder}})
}

fn id() -> StoreName {
    "shop/orders".parse().unwrap()
}

fn find(collected: &Collected) -> Vec<Finding> {
    diagnose(collected, &id())
}

fn causes(collected: &Collected) -> Vec<String> {
    find(collected).into_iter().map(|finding| finding.cause).collect()
}

fn set(collected: &mut Collected, kind: &str, status: &str, reason: &str, message: &str) {
    let mut conditions = collected.store.json()["status"]["conditions"].as_array().unwrap().clone();
    conditions.retain(|condition| condition["type"] != kind);
    conditions.push(json!({"type": kind, "status": status, "reason": reason, "message": message,
                           "lastTransitionTime": "2026-03-01T11:58:00Z"}));
    collected.store.set("status.conditions", conditions);
}

type Fault = fn(&mut Collected);

fn secret_missing(collected: &mut Collected) {
    collected.store.set("spec.auth", json!({"mode": "Token", "tokenSecretRef": {"name": "auth", "key": "token"}}));
    collected.store.set("status.replicas", 0);
    set(collected, "Degraded", "True", "SecretMissing", "Secret auth does not exist; create it");
}

fn image_missing(collected: &mut Collected) {
    set(collected, "Degraded", "True", "ImagePullFailed", "orders-0: the node can't get image x");
}

fn log_corrupted(collected: &mut Collected) {
    set(collected, "Degraded", "True", "LogCorrupted", "orders-0: data/1.log: byte 4096 (sequence 17)");
}

fn certificate_expired(collected: &mut Collected) {
    collected.store.set("spec.tls", json!({"mode": "Server", "secretName": "cert"}));
    set(collected, "Degraded", "True", "CertificateExpired", "the certificate in Secret cert expired at 2026-02-28");
}

fn volume_full(collected: &mut Collected) {
    collected.servers = vec![Ok(Server {
        pod: "orders-0".into(),
        status: from_value(json!({"readOnly": true})).unwrap(),
        ..Server::default()
    })];
}

fn class_missing(collected: &mut Collected) {
    collected.pvcs = Ok(vec![json!({"metadata": {"name": "data-orders-0"}, "spec": {"storageClassName": "fats"}})]);
}

fn pod_refused(collected: &mut Collected) {
    let event = |at: &str, message: &str| {
        json!({"reason": "FailedCreate", "lastTimestamp": at, "message": message,
               "involvedObject": {"kind": "StatefulSet", "name": "orders"}})
    };
    collected.events = Ok(vec![
        event("2026-03-01T11:59:00Z", "exceeded quota: small"),
        event("2026-03-01T11:00:00Z", "an older refusal"),
    ]);
    collected.store.set("status.replicas", 0);
}

fn warn(collected: &mut Collected, reason: &str, message: &str) {
    collected.store.set("status.warnings", [json!({"reason": reason, "message": message})]);
}

fn outdated_crd(collected: &mut Collected) {
    warn(collected, "DefinitionOld", "a part of the status is lost");
}

fn operator_down(collected: &mut Collected) {
    collected.operators.as_mut().unwrap()[0]["status"] = json!({});
}

fn open_to_network(collected: &mut Collected) {
    warn(collected, "OpenToNetwork", "every client can read and write");
}

fn spec_refused(collected: &mut Collected) {
    set(collected, "SpecAccepted", "False", "SpecRefused", "storage.size can't shrink");
}

fn paused(collected: &mut Collected) {
    collected.store.set("spec.reconcilePolicy", "Paused");
}

fn hibernation_requested(collected: &mut Collected) {
    collected.store.set("spec.desiredState", "Hibernated");
}

fn hibernated(collected: &mut Collected) {
    hibernation_requested(collected);
    collected.store.set("status.replicas", 0);
}

#[test]
fn each_fault_gives_one_finding_with_a_next_command() {
    let faults: [(Fault, &str, &str, &str); 14] = [
        (secret_missing, "SecretMissing", "Secret auth", "create secret generic auth --from-file=token="),
        (image_missing, "ImageMissing", "image x", "edit kvsstore orders"),
        (log_corrupted, "LogCorrupted", "sequence 17", "kubectl kvs repair orders --namespace shop"),
        (
            certificate_expired,
            "CertificateExpired",
            "2026-02-28",
            "create secret generic cert --type=kubernetes.io/tls",
        ),
        (volume_full, "VolumeFull", "orders-0", "edit kvsstore orders"),
        (class_missing, "StorageClassMissing", "fats", "kubectl get storageclasses"),
        (pod_refused, "PodRefused", "exceeded quota: small", "--namespace shop describe statefulset orders"),
        (outdated_crd, "DefinitionTooOld", "is lost", "--filename deploy/crds.yaml"),
        (operator_down, "OperatorDown", "kvs-system/kvs-operator", "describe deployment kvs-operator"),
        (open_to_network, "OpenToNetwork", "every client", "edit kvsstore orders"),
        (spec_refused, "SpecRefused", "can't shrink", "edit kvsstore orders"),
        (paused, "Paused", "reconcilePolicy", "kubectl kvs unpause orders --namespace shop"),
        (hibernation_requested, "Hibernated", "desiredState", "kubectl kvs resume orders --namespace shop"),
        (hibernated, "Hibernated", "desiredState", "kubectl kvs resume orders --namespace shop"),
    ];
    for (inject, cause, words, next) in faults {
        let mut collected = healthy();
        inject(&mut collected);
        let found = find(&collected);
        assert_eq!(causes(&collected), [cause], "{found:?}");
        let text = text(&collected, &found, &id());
        assert!(text.contains(&format!("1. {cause}: ")) && text.contains(words), "{text}");
        assert!(found[0].next.contains(next), "{cause}: {}", found[0].next);
    }
}

#[test]
fn a_missing_class_is_no_reason_to_delete_a_store_with_data() {
    let mut collected = healthy();
    let pvc = json!({"metadata": {"name": "data-orders-1"}, "spec": {"storageClassName": "deleted"}});
    collected.pvcs.as_mut().unwrap().push(pvc);
    assert_eq!(causes(&collected), ["StorageClassMissing"]);
    let found = format!("{:?}", find(&collected));
    assert!(!found.contains("delete the store"), "{found}");
}

#[test]
fn a_repair_is_suggested_only_for_a_store_with_one_member() {
    let next = |ready: &[bool]| {
        let mut collected = healthy();
        set(&mut collected, "Degraded", "True", "LogCorrupted", "any: text");
        let member = |(ordinal, is_ready): (usize, &bool)| json!({"name": format!("orders-{ordinal}"), "ready": is_ready, "role": is_ready.then_some("Follower")});
        collected.store.set("status.members", ready.iter().enumerate().map(member).collect::<Value>());
        find(&collected).remove(0).next
    };
    assert!(next(&[false]).contains("kubectl kvs repair"));
    assert_eq!(next(&[false, true, false]), id().plugin("logs"), "`repair` refuses several members");
    assert_eq!(next(&[true, false, true]), id().plugin("status"));
}

#[test]
fn the_next_command_creates_the_secret_that_the_finding_describes() {
    for (degraded, tls_ready, secret) in [
        ("auth", ("True", "CertificateValid"), "auth"),
        ("auth", ("False", "CertificateExpired"), "auth"),
        ("auth-tls", ("False", "SecretMissing"), "auth-tls"),
        ("auth", ("False", "SecretMissing"), "auth-tls"),
    ] {
        let mut collected = healthy();
        secret_missing(&mut collected);
        collected.store.set("spec.tls", json!({"mode": "Server", "secretName": "auth-tls"}));
        set(&mut collected, "Degraded", "True", "SecretMissing", &format!("Secret {degraded}"));
        set(&mut collected, "TLSReady", tls_ready.0, tls_ready.1, "Secret auth-tls");
        let [finding] = &find(&collected)[..] else { panic!("expected one finding") };
        assert_eq!(finding.description, format!("Secret {secret}"));
        assert!(finding.next.contains(&format!("create secret generic {secret} ")), "{finding:?}");
    }
}

#[test]
fn a_condition_replaces_the_doctors_own_finding_of_the_same_cause() {
    let mut collected = healthy();
    volume_full(&mut collected);
    set(&mut collected, "Degraded", "True", "VolumeFull", "PVC data-orders-0");
    assert_eq!(causes(&collected), ["VolumeFull"]);
    assert!(find(&collected)[0].description.contains("data-orders-0"));
}

#[test]
fn a_healthy_store_has_no_findings_and_unread_parts_are_listed() {
    let collected = healthy();
    assert_eq!(causes(&collected), [""; 0]);
    let text = text(&collected, &[], &id());
    let lines: Vec<&str> = text.lines().collect();
    assert!(lines.len() == 2 && lines[0].starts_with("shop/orders: "), "{text}");
    assert!(lines[1].contains("CRD") && lines[1].contains("forbidden"), "{text}");
}

#[test]
fn requests_across_slots_are_a_note_and_no_finding() {
    let mut collected = healthy();
    let server = collected.servers.iter_mut().flatten().next().unwrap();
    server.status.shards = from_value(json!({"count": 1, "crossSlotRequests": {"mget": 3, "multi": 1}})).unwrap();
    assert_eq!(causes(&collected), [""; 0]);
    let text = text(&collected, &[], &id());
    assert!(text.contains("would refuse") && text.contains("mget (3), multi (1)"), "{text}");
}

#[test]
fn a_move_is_a_note_and_a_lost_shard_is_named_before_the_store_is_degraded() {
    let mut collected = healthy();
    set(&mut collected, "Progressing", "True", "MovingSlots", "7 of 16384 slots are left to move");
    assert_eq!(causes(&collected), [""; 0]);
    assert!(text(&collected, &[], &id()).contains("shards: 7 of 16384 slots"));

    set(&mut collected, "Ready", "False", "Waiting", "some slots have no shard");
    let problem = Some("shard 1 has lost its data".to_owned());
    let map = kvs_protocol::shards::Map { without_owner: "8192-16383".parse().unwrap(), problem, ..Default::default() };
    collected.servers.iter_mut().flatten().next().unwrap().status.shards = from_value(json!({"map": map})).unwrap();
    assert_eq!(causes(&collected), ["SlotsWithoutOwner"]);
    assert_eq!(find(&collected)[0].description, "shard 1 has lost its data");
}

#[test]
fn the_cause_in_a_shard_replaces_the_summary_and_shared_causes_appear_once() {
    let mut collected = healthy();
    paused(&mut collected);
    let mut findings = diagnose(&collected, &id());
    findings.push(Finding::new("ShardDegraded", "summary", "", String::new()));
    image_missing(&mut collected);
    let shard = "shop/orders-s1".parse().unwrap();
    shards::add_findings(&mut findings, diagnose(&collected, &shard), &shard);
    assert_eq!(findings.iter().map(|found| found.cause.as_str()).collect::<Vec<_>>(), ["Paused", "ImageMissing"]);
    assert!(findings[1].description.starts_with("shard orders-s1: ") && findings[1].next.contains("orders-s1"));
}

#[test]
fn the_root_cause_comes_first() {
    let combinations: [(&[Fault], &[&str]); 9] = [
        (&[secret_missing, operator_down], &["OperatorDown", "SecretMissing"]),
        (&[secret_missing, paused], &["Paused", "SecretMissing"]),
        (&[image_missing, paused], &["ImageMissing", "Paused"]),
        (&[image_missing, operator_down], &["ImageMissing", "OperatorDown"]),
        (&[hibernated, paused], &["Hibernated", "Paused"]),
        (&[certificate_expired, hibernated], &["Hibernated", "CertificateExpired"]),
        (&[secret_missing, outdated_crd, operator_down], &["DefinitionTooOld", "OperatorDown", "SecretMissing"]),
        (&[operator_down, hibernation_requested], &["OperatorDown", "Hibernated"]),
        (&[paused, operator_down], &["OperatorDown", "Paused"]),
    ];
    for (faults, expected) in combinations {
        let mut collected = healthy();
        faults.iter().for_each(|inject| inject(&mut collected));
        assert_eq!(causes(&collected), expected);
    }
}

#[test]
fn a_failed_fsync_is_reported_from_events_after_a_restart() {
    let mut collected = healthy();
    set(&mut collected, "Degraded", "True", "ServerFailed", "orders-0: opening the log");
    let event = |at: &str, last: &str| {
        Ok(vec![json!({"reason": "StorePoisoned", "message": "orders-0: an fsync failed", "eventTime": at,
                       "series": {"lastObservedTime": last}})])
    };
    for (at, last) in [("11:58:00.5", "11:58:00.5"), ("11:40:00.5", "11:58:01.5")] {
        collected.events = event(&format!("2026-03-01T{at}Z"), &format!("2026-03-01T{last}Z"));
        assert_eq!(causes(&collected), ["StorePoisoned", "ServerFailed"]);
        assert_eq!(find(&collected)[0].description, "orders-0: an fsync failed");
    }
    collected.events = event("2026-03-01T11:40:00.5Z", "2026-03-01T11:40:00.5Z");
    assert_eq!(causes(&collected), ["ServerFailed"], "the event is older than the fault");
}

#[test]
fn an_operator_without_a_deployment_is_detected_by_its_lease() {
    let mut collected = healthy();
    collected.operators = Ok(Vec::new());
    assert_eq!(causes(&collected), [""; 0], "it runs outside of the cluster");
    for lease in [lease("2026-03-01T11:00:00Z", "kvs-operator-1"), lease("2026-03-01T11:59:57Z", "")] {
        collected.leases = Ok(vec![lease]);
        assert_eq!(causes(&collected), ["OperatorDown"]);
    }
    collected.leases = Ok(Vec::new());
    assert!(find(&collected)[0].next.starts_with("helm install"));
}

#[test]
fn an_unprocessed_change_indicates_a_missing_operator() {
    let mut collected = healthy();
    collected.store.set("metadata.generation", 5);
    collected.store.set("metadata.managedFields", json!([{"time": "2026-03-01T11:59:30Z"}]));
    assert_eq!(causes(&collected), [""; 0], "a change that is 30 s old proves nothing");
    collected.store.set("metadata.managedFields", json!([{"time": "2026-03-01T11:50:00Z"}]));
    assert_eq!(causes(&collected), ["StoreUnseen"], "the operator serves another namespace");
    assert_eq!(find(&collected)[0].next, "kubectl --namespace kvs-system logs deployment/kvs-operator");
    (collected.operators, collected.leases) = (Err("forbidden".into()), Err("forbidden".into()));
    assert_eq!(causes(&collected), ["OperatorDown"]);
}

#[test]
fn an_unknown_reason_is_reported_unchanged() {
    let mut collected = healthy();
    set(&mut collected, "Degraded", "True", "NameTaken", "Service orders belongs to someone else");
    assert_eq!(causes(&collected), ["NameTaken"]);
    let mut collected = healthy();
    set(&mut collected, "Ready", "False", "WaitingForMembers", "0/1 members are ready");
    assert_eq!(causes(&collected), ["NotReady"]);
}

#[test]
fn a_refusal_counts_only_if_it_is_the_last_event_of_this_store() {
    let mut recreated = healthy();
    pod_refused(&mut recreated);
    recreated.store.set("metadata.creationTimestamp", "2026-03-01T11:59:30Z");
    assert_eq!(causes(&recreated), [""; 0]);

    let mut one_missing = healthy();
    pod_refused(&mut one_missing);
    one_missing.store.set("spec.replicas", 3);
    one_missing.store.set("status.replicas", 2);
    assert_eq!(causes(&one_missing), ["PodRefused"]);
    let created = json!({"reason": "SuccessfulCreate", "lastTimestamp": "2026-03-01T11:59:10Z",
                         "involvedObject": {"kind": "StatefulSet"}});
    one_missing.events.as_mut().unwrap().push(created);
    assert_eq!(causes(&one_missing), [""; 0]);
}

/// A store that the operator reports as healthy, whose first members respond with these statuses.
fn group(statuses: &[Value]) -> Collected {
    let mut collected = healthy();
    collected.store.set("spec.replicas", 3);
    collected.store.set("status.replicas", 3);
    let server = |(ordinal, status): (usize, &Value)| {
        Ok(Server {
            pod: format!("orders-{ordinal}"),
            status: from_value(status.clone()).unwrap(),
            ..Server::default()
        })
    };
    Collected { servers: statuses.iter().enumerate().map(server).collect(), ..collected }
}

#[test]
fn the_members_are_asked_before_the_operator_reports_a_problem() {
    let (voter, empty) = (|| status(3, Some((2, 9))), || status(3, None));
    let lost = find(&group(&[empty(), empty(), voter()])).remove(0);
    assert_eq!((lost.cause.as_str(), lost.next), ("MajorityLost", id().plugin("recover")));
    assert!(lost.evidence.contains("orders-2"));
    assert_eq!(causes(&group(&[voter(), empty()])), ["NoLeader"], "the third member may still have its data");

    let mut leader = voter();
    (leader["replication"]["leader"], leader["replication"]["spareMembers"]) = ("orders-0".into(), 1.into());
    assert_eq!(causes(&group(&[leader.clone()])), [""; 0]);
    leader["replication"]["spareMembers"] = 0.into();
    assert_eq!(causes(&group(&[leader.clone()])), ["MemberUnreachable"], "an older server names no member");
    leader["replication"]["unreachable"] =
        json!([{"address": "orders-1.peers", "cause": "dns", "message": "no such name"}]);
    let mut cut_off = group(&[leader]);
    assert!(find(&cut_off)[0].evidence.contains("orders-0: can't reach orders-1 (no such name)"));
    set(&mut cut_off, "Degraded", "True", "NodeSilent", "orders-1: node node2 does not respond");
    assert_eq!(causes(&cut_off), ["NodeSilent"]);
}

#[test]
fn a_deleted_secret_and_a_shared_node_are_found_while_the_store_is_ready() {
    let mut collected = Collected { missing_secret: Ok(Some("orders-peers-1".into())), ..group(&[]) };
    warn(&mut collected, "MajorityOnOneNode", "node node1 holds a majority");
    assert_eq!(causes(&collected), ["MembersSecretMissing", "MajorityOnOneNode"]);
    assert!(find(&collected)[0].next.contains("delete pods --selector"));
}

#[test]
fn an_old_refusal_of_a_pod_does_not_hide_a_restore() {
    let mut collected = healthy();
    let event =
        json!({"reason": "FailedCreate", "involvedObject": {"kind": "StatefulSet"}, "lastTimestamp": "2026-03"});
    collected.events = Ok(vec![event]);
    collected.store.set("status.replicas", 0);
    assert_eq!(causes(&collected), ["PodRefused"]);
    collected
        .store
        .set("status.restoreInPlace", json!({"state": "Unfinished", "plan": r#"{"step":"swap","shards":1}"#}));
    assert_eq!(causes(&collected), ["RestoringInPlace"]);
}

#[test]
fn a_halted_archive_and_former_data_are_findings() {
    for (status, reason) in [("False", "ArchiveHalted"), ("True", "StoreReplaced")] {
        let mut collected = healthy();
        set(&mut collected, "Available", "True", "Serving", "");
        set(&mut collected, "Archiving", status, reason, "");
        assert_eq!(causes(&collected), [reason]);
    }
}

#[test]
fn each_warning_is_shown_and_none_hides_another() {
    let mut collected = healthy();
    warn(&mut collected, "TokenInTheClear", "first");
    let shown = text(&collected, &[], &id());
    assert!(shown.contains("warnings below\nwarning: TokenInTheClear: first"), "{shown}");
    let warning = |reason: &str| json!({"reason": reason, "message": "words"});
    collected.store.set("status.warnings", ["TokenInTheClear", "MajorityOnOneNode"].map(warning));
    assert_eq!(causes(&collected), ["MajorityOnOneNode"]);
    assert!(text(&collected, &find(&collected), &id()).contains("warning: TokenInTheClear: words"));
    assert_eq!(crate::kubernetes::status::text(&collected.store, &id()).matches("\nwarning  ").count(), 2);
}

#[test]
fn a_sidecar_that_keeps_exiting_leads_to_its_own_log() {
    let mut collected = healthy();
    let logs = "logs --previous orders-1 --container agent";
    set(&mut collected, "Degraded", "True", "CrashLoop", &format!("it exits; see kubectl {logs}; revert the spec"));
    assert_eq!(find(&collected)[0].next, format!("kubectl --namespace shop {logs}"));
}

#[test]
fn the_next_command_fits_the_fault_of_the_archive() {
    let mut collected = healthy();
    set(&mut collected, "Available", "True", "Serving", "");
    set(&mut collected, "Archiving", "False", "NoBase", "The archiver's pod does not run: no node");
    assert!(find(&collected)[0].next.contains("describe replicasets,pods"));

    set(&mut collected, "Archiving", "False", "ClaimMissing", "");
    assert_eq!(find(&collected)[0].next, "kubectl --namespace shop edit kvsstore orders");

    set(&mut collected, "Archiving", "True", "StoreReplaced", "");
    let report = json!({"role": "leader", "members": [], "leader": "orders-0", "archive": {"formerDataMs": 1_001}});
    collected.servers.iter_mut().flatten().next().unwrap().status.replication = from_value(report).unwrap();
    let replaced = find(&collected).remove(0);
    assert!(replaced.description.contains("archive.restoreIfEmpty"), "{replaced:?}");
    assert!(replaced.next.ends_with("--in-place --until latest@1970-01-01T00:00:01.001Z"), "{replaced:?}");
}
