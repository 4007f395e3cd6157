//! Reads from the status of a store whether an earlier reconcile has written the StatefulSet for the present spec.
//!
//! Invariant: an earlier release of the operator may have written that status, so the list of reasons only grows.

use kvs_resources::reasons;

use crate::crd::{ConditionType, KvsStore, find_condition};

/// The reasons of Ready and Progressing while the operator leaves the pod template as it is. The other reasons concern
/// the pods, the volumes or the features of a store.
const REASONS_TO_WITHHOLD: [&str; 14] = [
    "SpecRefused",
    "RefusedByApiServer",
    "ApplyRefused",
    reasons::APPLY_FAILED,
    "NameTaken",
    "Paused",
    reasons::IMAGE_TOO_OLD,
    reasons::SECRET_MISSING,
    reasons::SECRET_KEY_MISSING,
    reasons::TOKEN_UNUSABLE,
    reasons::CERTIFICATE_UNUSABLE,
    reasons::CERTIFICATE_MISMATCH,
    "CertificatePending",
    "CertManagerMissing",
];

/// Whether the status is that of the present spec, and names nothing that has kept the spec from the StatefulSet.
pub(super) fn was_applied(store: &KvsStore) -> bool {
    [ConditionType::Ready, ConditionType::Progressing].into_iter().all(|kind| {
        find_condition(store.conditions(), kind).is_some_and(|condition| {
            condition.observed_generation == store.metadata.generation
                && !REASONS_TO_WITHHOLD.contains(&condition.reason.as_str())
        })
    })
}
