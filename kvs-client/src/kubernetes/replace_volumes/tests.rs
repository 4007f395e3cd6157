//! Tests the decisions of `replace-volumes` in each state that an interruption or a fault can leave.

use kvs_protocol::status::Role;
use serde_json::{Value, json};

use super::step::{Plan, Step};
use super::survey::{Member, Survey};
use crate::connection::api_server::StoreObject;

fn claim(uid: &str, class: &str, size: &str) -> Value {
    let spec = json!({"storageClassName": class, "volumeName": uid, "resources": {"requests": {"storage": size}}});
    json!({"metadata": {"uid": uid}, "spec": spec})
}

/// Three members on 2Gi of the class `old`, with 100 MiB of data. Member 0 leads. The spec asks for 1Gi of `new`.
fn group() -> Survey {
    let voters =
        [0, 1, 2].map(|it| json!({"address": format!("orders-{it}.peers"), "votes": true, "missingEntries": 0}));
    let member = |(ordinal, role)| {
        let status = json!({"liveBytes": 100 << 20, "replication": {"role": role, "members": voters}});
        let (pod, status) = (json!({"spec": {"nodeName": "node"}}), Ok(serde_json::from_value(status).unwrap()));
        Member { name: format!("orders-{ordinal}"), pod, claim: claim("first", "old", "2Gi"), status }
    };
    let store = json!({
        "spec": {"replicas": 3, "storage": {"size": "1Gi", "storageClassName": "new"}},
        "status": {"storage": {"requested": "1Gi"}, "conditions": [{"type": "Ready"}, {"type": "Degraded"}]},
    });
    let set = json!({"spec": {"replicas": 3, "volumeClaimTemplates": [claim("", "new", "1024Mi")]}});
    let members = ["leader", "follower", "follower"].into_iter().enumerate().map(member).collect();
    let store = StoreObject::example(store);
    Survey { whole: store.clone(), store, set, members }
}

fn plan(survey: &Survey) -> Result<Plan, String> {
    Plan::new(survey, None, Some(&[json!({"metadata": {"name": "new"}})]))
}

fn delete(object: &mut Value) {
    object["metadata"]["deletionTimestamp"] = "2026-03-01T12:00:00Z".into();
}

type Case = (fn(&mut Survey), &'static str);

#[test]
fn a_new_command_continues_or_refuses_in_each_state() {
    let cases: &[Case] = &[
        (|_| (), "DeleteClaim(1)"),
        (|it| it.set["spec"]["volumeClaimTemplates"][0] = claim("", "new", "2Gi"), "DeleteStatefulSet"),
        (|it| delete(&mut it.set), "has not created the StatefulSet"),
        (|it| delete(&mut it.members[2].claim), "DeletePod(2)"),
        (|it| (it.members[2].claim, it.members[2].pod) = (Value::Null, json!({})), "DeletePod(2)"),
        (|it| it.members[1..].iter_mut().for_each(|it| delete(&mut it.claim)), "Wait(\"orders-2: its PVC is being"),
        (|it| it.members[2].status = Err("down".into()), "DeleteClaim(2)"),
        (|it| it.members[1..].iter_mut().for_each(|it| it.status = Err("down".into())), "Wait(\"orders-2: down"),
        (|it| it.members[1..].iter_mut().for_each(|it| it.claim = claim("2", "new", "1Gi")), "DeleteClaim(0)"),
        (|it| it.members.iter_mut().for_each(|it| it.claim = claim("2", "new", "1Gi")), "has not annotated"),
        (|it| it.store.status.conditions[1].status = "True".into(), "Wait"),
        (|it| it.store.set("status.storage.requested", "200Mi"), "100 MiB of data do not fit into 200Mi"),
        (|it| it.store.set("spec.storage.storageClassName", "nwe"), "class nwe does not exist"),
        (|it| it.store.spec.replicas = 1, "restored or scaled"),
        (|it| it.set["status"]["updateRevision"] = "next".into(), "a rollout is in progress; try again"),
        (|it| it.whole.set("status.shards", json!({"count": 2, "active": 2, "slotsToMove": 1})), "slots are moving"),
    ];
    for (change, expected) in cases {
        let mut survey = group();
        change(&mut survey);
        let step = format!("{:?}", plan(&survey).and_then(|plan| plan.next(&survey)));
        assert!(step.contains(expected), "{step} lacks {expected}");
    }
}

#[test]
fn an_outdated_report_of_the_leader_is_no_proof_of_a_copy() {
    let mut survey = group();
    let plan = plan(&survey).unwrap();
    survey.members[1].claim = claim("second", "new", "1Gi");
    assert_eq!(plan.next(&survey), Ok(Step::DeleteClaim(2)));
    survey.members[1].status.as_mut().unwrap().replication.as_mut().unwrap().role = Role::Learner;
    assert!(matches!(plan.next(&survey), Ok(Step::Wait(_))));
    survey.whole.set("spec.storage.storageClassName", "other");
    assert!(plan.next(&survey).unwrap_err().contains("spec.storage has changed"));
}

#[test]
fn a_sealed_store_and_a_standby_are_refused() {
    let (mut sealed, mut standby) = (group(), group());
    sealed.store.status.conditions[1].reason = "HandedOver".into();
    standby.store.set("spec.bootstrap.standby", "west");
    assert!(sealed.check_spec().unwrap_err().contains("handed over"));
    assert!(standby.check_spec().unwrap_err().contains("is a standby"));
}

#[test]
fn the_beta_annotation_marks_a_default_class() {
    let mut survey = group();
    survey.store.spec.storage.storage_class_name = None;
    let annotations = json!({"storageclass.beta.kubernetes.io/is-default-class": "true"});
    let plan = Plan::new(&survey, Some(1), Some(&[json!({"metadata": {"name": "old", "annotations": annotations}})]));
    assert_eq!(plan.unwrap().lines[0], "orders-1  2Gi of class old -> 1Gi of class old");
}

#[test]
fn the_wait_for_a_member_on_a_lost_node_names_the_taint() {
    let mut survey = group();
    delete(&mut survey.members[2].claim);
    survey.store.status.conditions[1].reason = "NodeLost".into();
    survey.store.status.conditions[1].message = "kubectl taint nodes node2".into();
    assert!(survey.check_members(None).unwrap_err().contains("kubectl taint nodes node2"));
}

#[test]
fn a_rollout_does_not_delay_the_member_for_which_it_waits() {
    for pod in [json!({"spec": {}}), json!({"spec": {"nodeName": "node"}})] {
        let mut survey = group();
        survey.set["status"]["updateRevision"] = "next".into();
        (survey.members[2].pod, survey.members[2].status) = (pod, Err("down".into()));
        let step = |member| Plan::new(&survey, Some(member), None).and_then(|plan| plan.next(&survey));
        assert_eq!(step(2), Ok(Step::DeleteClaim(2)));
        assert!(step(1).unwrap_err().contains("a rollout is in progress"));
    }
}
