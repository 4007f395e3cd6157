//! Builds the condition `TokensLoaded`, which shows when all members, of all shards, have loaded a changed Secret.
//!
//! Invariant: the message names the version of the Secret, because no watch reports a newer one.

use kube::runtime::reflector::ObjectRef;
use kvs_resources::reasons::TOKENS_LOADED;

use super::observe::{Observed, Observer};
use super::part::Part;
use super::secrets::TokenVersion;
use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::names;
use crate::runtime::condition::ConditionValue;

/// A pod, with its [`tokens_check`](kvs_protocol::status::Status::tokens_check).
type Report = (String, Option<u16>);

/// Compares the members' tokens with the Secret. The members of other shards don't trigger this store's reconcile, so
/// a store that `is_whole` polls until all have loaded it.
pub(super) fn reconcile(observer: &Observer, store: &KvsStore, valid: &ValidStore, observed: &Observed) -> Part {
    Part::with_condition(TOKENS_LOADED, condition(observer, store, valid, observed), observed.evidence.is_whole)
}

/// The condition; `None` without a usable Secret, and if no member reports its tokens.
fn condition(observer: &Observer, store: &KvsStore, valid: &ValidStore, observed: &Observed) -> Option<ConditionValue> {
    let (Some(wanted), Some(Ok(token))) = (&valid.token_secret, &observed.secrets.token) else { return None };
    let shards = store.status.as_ref().and_then(|status| status.shards.as_ref()).map_or(1, |shards| shards.active);
    let mut reports = Vec::new();
    for shard in (0..shards.max(1)).map(|number| names::shard(&valid.name, number)) {
        let reference = ObjectRef::new(&shard).within(&valid.namespace);
        let pods = (0..valid.members).map(|ordinal| names::member(&shard, ordinal));
        reports.extend(pods.map(|pod| (pod.clone(), observer.poller.tokens_check(&reference, &pod))));
    }
    reports.iter().any(|(_, check)| check.is_some()).then(|| compare(&wanted.name, token, &reports))
}

fn compare(secret: &str, token: &TokenVersion, reports: &[Report]) -> ConditionValue {
    let version = format!("version {} of Secret {secret}", token.resource_version);
    let behind: Vec<_> =
        reports.iter().filter(|(_, check)| *check != Some(token.check)).map(|(pod, _)| &**pod).collect();
    match behind[..] {
        [] => ConditionValue::yes(TOKENS_LOADED, format!("All members have loaded {version}")),
        _ => ConditionValue::no("TokensPending", format!("Waiting for {} to load {version}", behind.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_condition_names_each_member_without_the_current_tokens() {
        let token = TokenVersion { resource_version: "7".into(), check: 0xba78, is_list: false };
        let of = |checks: [Option<u16>; 3]| {
            let reports: Vec<_> = (0..).map(|ordinal| names::member("orders", ordinal)).zip(checks).collect();
            let condition = compare("orders-token", &token, &reports);
            (condition.is_true(), condition.message)
        };
        assert_eq!(of([Some(0xba78); 3]), (true, "All members have loaded version 7 of Secret orders-token".into()));
        let waiting = "Waiting for orders-1, orders-2 to load version 7 of Secret orders-token";
        assert_eq!(of([Some(0xba78), Some(1), None]), (false, waiting.into()));
    }
}
