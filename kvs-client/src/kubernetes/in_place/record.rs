//! Reads and writes the record of a restore in place in its KvsStore.

use kvs_protocol::kubernetes::in_place::{ANNOTATION, Plan, Restore, State, Step};
use serde_json::{Value, json};

use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, Condition, STORE};
use crate::error::Error;

/// The number of attempts to write the annotation. Each write of the status makes an attempt fail.
const ATTEMPTS: u32 = 10;

/// The latest restore of a store.
pub(crate) fn latest(store: &Value) -> Option<Restore> {
    let (annotation, noted) = (&store["metadata"]["annotations"][ANNOTATION], &store["status"]["restoreInPlace"]);
    let noted = noted["plan"].as_str().zip(noted["state"].as_str());
    let mut restore = Restore::of(annotation.as_str(), noted, is_hibernated(store))?;
    // An older operator does not record the end.
    if restore.plan.step == Step::Start && Condition::find(store, "Available").is_some_and(|found| found.holds) {
        restore.state = State::Finished;
    }
    Some(restore)
}

/// The plan that a command can continue.
pub(super) fn unfinished(store: &Value) -> Option<Plan> {
    latest(store).filter(Restore::is_unfinished).map(|restore| restore.plan)
}

pub(super) fn is_hibernated(store: &Value) -> bool {
    store["spec"]["desiredState"] == "Hibernated"
}

/// Fails until the status has the plan, so that the plan outlasts the annotation. An older operator keeps no copy.
pub(super) fn confirmed(store: &Value, plan: &Plan) -> Result<(), String> {
    match store["status"]["restoreInPlace"]["plan"].as_str().and_then(Plan::parse) {
        Some(noted) if noted.id != plan.id || noted.step != plan.step => {
            Err("the operator has not read the last step yet (is it running?)".to_owned())
        }
        _ => Ok(()),
    }
}

/// Records `next` if the store still has the plan `expected`, or for `None` no unfinished plan. Returns whether it has.
pub(super) async fn replace(
    cluster: &Cluster,
    id: &StoreName,
    expected: Option<&Plan>,
    next: Option<&Plan>,
) -> Result<bool, Error> {
    let mut attempts = 1..ATTEMPTS;
    loop {
        let store = cluster.get(STORE, &id.name).await?;
        let counts = |it: &Restore| it.is_unfinished() || it.state == State::Finished && expected.is_some();
        if latest(&store).filter(counts).map(|restore| restore.plan).as_ref() != expected {
            return Ok(false);
        }
        match cluster.annotate(&store, ANNOTATION, next.map(|plan| json!(plan).to_string())).await {
            Err(ClusterError::Refused { .. }) if attempts.next().is_some() => {}
            written => return Ok(written.map(|_| true)?),
        }
    }
}
