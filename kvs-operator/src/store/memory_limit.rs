//! Refuses a memory limit at which a server starts, but is killed by its first load. Such a limit would pass a rollout.
//! A rule of the CRD can't read the limit, because a quantity may be a string or a fraction, and so has no type there.
//!
//! Invariant: a store that has such a limit already keeps running, with a warning.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::group::server_of;
use super::validate::{ValidStore, ValidationError};
use crate::crd::{ConditionType, KvsStore, find_condition};
use crate::error::Error;
use crate::quantity::Amount;
use crate::runtime::cluster::Cluster;

/// The lowest memory limit that the server supports.
const MIN_BYTES: u64 = 32 << 20;
const FIELD: &str = "spec.resources.limits.memory";

/// Refuses a low limit that a user has just set or changed. Sends a request only for such a limit.
pub(super) async fn check(
    cluster: &Cluster,
    store: &KvsStore,
    mut valid: ValidStore,
) -> Result<Result<ValidStore, ValidationError>, Error> {
    let limit = store.spec.resources.as_ref().and_then(|resources| resources.limits.as_ref()?.get("memory"));
    // Kubernetes reads 0 as no limit.
    let Some(limit) = limit.filter(|limit| matches!(bytes(limit), Some(1..MIN_BYTES))) else { return Ok(Ok(valid)) };
    let problem = format!("is {}, so the first load can stop all members; set at least 32Mi", limit.0);

    // A further shard gets the limit that its store has accepted.
    let is_accepted = store.spec.shard_of.is_some() || was_accepted(store);
    if is_accepted || live_bytes(cluster, &valid).await? == bytes(limit) {
        valid.warnings.push(format!("{FIELD} {problem}"));
        return Ok(Ok(valid));
    }
    Ok(Err(ValidationError { field: FIELD.to_owned(), problem }))
}

/// Whether an operator has accepted the present spec.
fn was_accepted(store: &KvsStore) -> bool {
    let accepted = find_condition(store.conditions(), ConditionType::SpecAccepted);
    accepted.is_some_and(|it| it.status == "True" && it.observed_generation == store.metadata.generation)
}

/// The limit in the live pod template.
async fn live_bytes(cluster: &Cluster, store: &ValidStore) -> Result<Option<u64>, Error> {
    let set = cluster.objects::<StatefulSet>(&store.namespace).get(&store.name).await?;
    let pod = set.and_then(|set| set.spec?.template.spec);
    Ok(pod.and_then(|pod| bytes(server_of(&pod)?.resources.as_ref()?.limits.as_ref()?.get("memory")?)))
}

fn bytes(quantity: &Quantity) -> Option<u64> {
    Amount::parse(&quantity.0).ok().map(Amount::ceiling)
}
