//! Builds the condition `TokensLoaded`, which shows when all members, of all shards, have loaded a changed Secret.
//!
//! Invariant: the message names the version of the Secret, because no watch reports a newer one.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;

use super::observe::{Observed, Observer};
use super::part::Part;
use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::error::Error;
use crate::names;
use crate::runtime::condition::ConditionValue;

/// The type of the condition, and its reason when it holds.
const TOKENS_LOADED: &str = "TokensLoaded";

/// A pod, with its [`tokens_check`](kvs_protocol::status::Status::tokens_check).
type Report = (String, Option<u16>);

/// Compares the members' tokens with the Secret. The members of other shards don't trigger this store's reconcile, so
/// a store that `is_whole` polls until all have loaded it.
pub(super) async fn reconcile(
    observer: &Observer,
    store: &KvsStore,
    valid: &ValidStore,
    observed: &Observed,
) -> Result<Part, Error> {
    Ok(Part::with_condition(
        TOKENS_LOADED,
        condition(observer, store, valid, observed).await?,
        observed.evidence.is_whole,
    ))
}

/// The condition; `None` without a usable Secret, and if no member reports its tokens.
async fn condition(
    observer: &Observer,
    store: &KvsStore,
    valid: &ValidStore,
    observed: &Observed,
) -> Result<Option<ConditionValue>, Error> {
    let (Some(wanted), Some(Ok(()))) = (&valid.token_secret, &observed.secrets.token) else { return Ok(None) };
    let shards = store.status.as_ref().and_then(|status| status.shards.as_ref()).map_or(1, |shards| shards.active);
    let mut reports = Vec::new();
    for shard in (0..shards.max(1)).map(|number| names::shard(&valid.name, number)) {
        let reference = ObjectRef::new(&shard).within(&valid.namespace);
        let pods = (0..valid.members).map(|ordinal| names::member(&shard, ordinal));
        reports.extend(pods.map(|pod| (pod.clone(), observer.poller.tokens_check(&reference, &pod))));
    }
    if reports.iter().all(|(_, check)| check.is_none()) {
        return Ok(None);
    }
    let secret = observer.cluster.objects::<Secret>(&valid.namespace).get(&wanted.name).await?;
    Ok(secret.and_then(|secret| compare(&secret, &wanted.key, &reports)))
}

fn compare(secret: &Secret, key: &str, reports: &[Report]) -> Option<ConditionValue> {
    let digest = ring::digest::digest(&ring::digest::SHA256, &secret.data.as_ref()?.get(key)?.0);
    let wanted = u16::from_be_bytes(*digest.as_ref().first_chunk()?);
    let version = format!("version {} of Secret {}", secret.resource_version()?, secret.name_any());
    let behind: Vec<_> = reports.iter().filter(|(_, check)| *check != Some(wanted)).map(|(pod, _)| &**pod).collect();
    Some(match behind[..] {
        [] => ConditionValue::yes(TOKENS_LOADED, format!("All members have loaded {version}")),
        _ => ConditionValue::no("TokensPending", format!("Waiting for {} to load {version}", behind.join(", "))),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_condition_names_each_member_without_the_current_tokens() {
        // The token is `abc`, whose SHA-256 begins with ba78.
        let secret = json!({"metadata": {"name": "orders-token", "resourceVersion": "7"}, "data": {"token": "YWJj"}});
        let secret: Secret = from_value(secret).unwrap();
        let of = |checks: [Option<u16>; 3]| {
            let reports: Vec<_> = (0..).map(|ordinal| names::member("orders", ordinal)).zip(checks).collect();
            let condition = compare(&secret, "token", &reports).unwrap();
            (condition.is_true(), condition.message)
        };
        assert_eq!(of([Some(0xba78); 3]), (true, "All members have loaded version 7 of Secret orders-token".into()));
        let waiting = "Waiting for orders-1, orders-2 to load version 7 of Secret orders-token";
        assert_eq!(of([Some(0xba78), Some(1), None]), (false, waiting.into()));
    }
}
