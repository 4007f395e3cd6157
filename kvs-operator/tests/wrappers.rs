//! Tests the released functions that wrap a decision. The operator and the other tests call the decisions directly.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use kvs_operator::backup::plan::{Prerequisites, Step, plan};
use kvs_operator::backup::{schedule, status};
use kvs_operator::store::apply::apply;
use kvs_operator::store::build::build;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::restarts::next_restart;
use kvs_operator::store::status::{StatusInput, report};
use serde_json::json;

use crate::backup::{self, monday, nightly, now, prerequisites, serving};
use crate::group::{group, pod};
use crate::reconcile::reconciler;
use crate::support::api_server::ApiServer;
use crate::support::{decisions, store_with, valid};

#[tokio::test]
async fn the_released_functions_decide_without_evidence() {
    let store = &mut store_with("{replicas: 3}");
    let valid = &valid(store);
    let observed = &mut Observed::default();
    let manifests = build(valid, observed);
    assert_eq!(manifests, decisions::manifests(valid, observed));

    let outcome = &apply(&reconciler(ApiServer::start().1).cluster, valid, observed).await;
    assert_eq!(outcome.changes.len(), manifests.len());

    let set = observed.stateful_set.as_mut().expect("apply returns the StatefulSet that it wrote");
    set.status = serde_json::from_value(json!({"replicas": 3, "updateRevision": "new"})).unwrap();
    observed.pods = (0..3).map(|ordinal| pod(ordinal, "old", true)).collect();
    observed.reports.group = group(0, &[0, 1, 2], 0);
    assert_eq!(next_restart(valid, observed), Some(&observed.pods[1]));

    store.status.get_or_insert_default().restore_in_place = Some(Default::default());
    let input = StatusInput { store, validation: Ok(valid), observed, outcome, is_crd_outdated: false, now: now() };
    let mut reported = report(&input).status;
    assert!(reported.restore_in_place.take().is_some(), "the record of a restore is kept");
    assert_eq!(reported, decisions::describe(&input).status);

    for (has_claim, reason) in [(true, "Running"), (false, "ClaimMissing")] {
        let observed = backup::observed(Prerequisites { has_claim, ..prerequisites(serving("{}")) });
        let step = plan(&observed, &monday());
        assert!(matches!((&step, has_claim), (Step::Start(_), true) | (Step::Wait(_), false)), "{step:?}");
        assert_eq!(status::report(&monday(), &observed, &step, now()).0.conditions[0].reason, reason);
    }

    assert!(schedule::plan(&nightly(""), &[], &[], now()).create.is_some());
}
