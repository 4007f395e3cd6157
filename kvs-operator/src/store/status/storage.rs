//! Builds the condition StorageResized, which reports whether every volume has at least the size in the spec. This
//! module is pure.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kvs_resources::reasons;

use crate::error::Error;
use crate::quantity::{Amount, capacity};
use crate::runtime::condition::{ConditionValue, Trigger};
use crate::runtime::reporter::Event;
use crate::store::validate::ValidStore;
use crate::store::volumes::resize_error;

/// The advice for a growth that can't be completed.
const TAKE_BACK: &str = "lower spec.storage.size again, down to status.storage.capacity";

/// Returns the StorageResized condition, and whether a volume is being expanded.
pub(super) fn resized(size: &str, claims: &[PersistentVolumeClaim], failure: Option<&Error>) -> (ConditionValue, bool) {
    if let Some(error) = failure {
        let advice = "check that the storage class has allowVolumeExpansion: true";
        return match error.is_refusal() {
            true => (
                ConditionValue::no(reasons::GROWTH_REFUSED, format!("{error}; {advice}, or {TAKE_BACK}")).warn(),
                false,
            ),
            false => (ConditionValue::no("Growing", error.to_string()), true),
        };
    }
    if claims.is_empty() {
        return (ConditionValue::unknown("NoVolume", "no PVC exists yet"), false);
    }
    let wanted = Amount::parse(size).ok();
    let mut too_small =
        claims.iter().filter(|claim| capacity(claim).is_some_and(|has| Amount::parse(&has.0).ok() < wanted));
    if let Some((claim, error)) = too_small.find_map(|claim| Some((claim, resize_error(claim)?))) {
        let message =
            format!("PVC {} can't grow to {size}: {error}; remove the cause, or {TAKE_BACK}", claim.name_any());
        return (ConditionValue::no(reasons::GROWTH_REFUSED, message).warn(), false);
    }
    for claim in claims {
        let name = claim.name_any();
        let Some(capacity) = capacity(claim) else {
            let message = format!("PVC {name} has no volume yet");
            return (ConditionValue::unknown("NotBound", message), false);
        };
        if Amount::parse(&capacity.0).ok() < wanted {
            let message = format!("PVC {name} has {}, requested {size}", capacity.0);
            let value = match waits_for_node(claim) {
                Some(cause) => {
                    let message = format!("{message}: {cause}; if this takes long, delete the pod");
                    ConditionValue::no(reasons::FILE_SYSTEM_RESIZE_PENDING, message)
                }
                None => ConditionValue::no("Growing", message),
            };
            return (value, true);
        }
    }
    let message = format!("every volume has at least {size}");
    let event = Event::normal("VolumeGrown", message.clone());
    (ConditionValue::yes("AsRequested", message).with_event(Trigger::Flipped, event), false)
}

/// What a user can do about the full volume of `pod`.
pub(super) fn advice_when_full(store: Option<&ValidStore>, pod: &Pod, claim: Option<&PersistentVolumeClaim>) -> String {
    if claim.and_then(waits_for_node).is_some() {
        let (namespace, name) = (pod.namespace().unwrap_or_default(), pod.name_any());
        return format!(
            "the volume has grown, but its file system has not; if this takes long, restart the pod: kubectl --namespace \
             {namespace} delete pod {name}"
        );
    }
    let limit = store.and_then(|store| Amount::parse(store.spec.storage.grow_up_to.as_ref()?).ok());
    let size = claim.and_then(capacity).and_then(|size| Amount::parse(&size.0).ok());
    let field = if limit.is_some() && size >= limit { "growUpTo" } else { "size" };
    format!("increase spec.storage.{field}, or delete keys")
}

/// If a volume has grown but its node has not expanded the file system yet, returns the storage driver's message. Some
/// nodes expand the file system only when the pod starts.
fn waits_for_node(claim: &PersistentVolumeClaim) -> Option<&str> {
    let conditions = claim.status.as_ref()?.conditions.as_ref()?;
    let pending = conditions.iter().find(|condition| condition.type_ == reasons::FILE_SYSTEM_RESIZE_PENDING)?;
    (pending.status == "True").then_some(pending.message.as_deref().unwrap_or("waiting for the pod to restart"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::store::fixture::World;

    #[test]
    fn the_advice_for_a_full_volume_names_the_step_that_is_left() {
        let World { mut valid, observed, .. } = World::new(&["new"], Some(0));
        let mut advice = |limit: Option<&str>, condition: &str| {
            valid.spec.storage.grow_up_to = limit.map(str::to_owned);
            let status = json!({"capacity": {"storage": "2Gi"}, "conditions": [{"type": condition, "status": "True"}]});
            let claim = serde_json::from_value(json!({"status": status})).unwrap();
            advice_when_full(Some(&valid), &observed.pods[0], Some(&claim))
        };
        assert!(advice(None, "Other").contains("spec.storage.size"));
        assert!(advice(Some("2Gi"), "Other").contains("spec.storage.growUpTo"));
        assert!(advice(None, "FileSystemResizePending").ends_with("delete pod orders-0"));
    }
}
