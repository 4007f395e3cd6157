//! Reads and writes the record of a restore in place in its KvsStore.

use kvs_protocol::kubernetes::in_place::{ANNOTATION, Plan, Restore, State};
use serde_json::json;

use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::error::Error;

/// The number of attempts to write the annotation. Each write of the status makes an attempt fail.
const ATTEMPTS: u32 = 10;

/// The latest restore of a store.
pub(crate) fn latest(store: &StoreObject) -> Option<Restore> {
    let annotation = store.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION));
    let noted = store.status.restore_in_place.as_ref().map(|noted| (noted.plan.as_str(), noted.state.as_str()));
    Restore::of(annotation.map(String::as_str), noted, store.wants_hibernation())
}

/// The plan that a command can continue.
pub(super) fn unfinished(store: &StoreObject) -> Option<Plan> {
    latest(store).filter(Restore::is_unfinished).map(|restore| restore.plan)
}

/// Fails until the status has the plan, so that the plan outlasts the annotation. An older operator keeps no copy.
pub(super) fn confirmed(store: &StoreObject, plan: &Plan) -> Result<(), String> {
    match store.status.restore_in_place.as_ref().and_then(|noted| Plan::parse(&noted.plan)) {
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
        let store = cluster.store(&id.name).await?;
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
