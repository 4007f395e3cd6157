//! Keeps a live pod template that the operator can't build: that of servers that are older than `OLDEST_RELEASE`, or
//! one that an operator before that release has written. This module is pure.
//!
//! The operator can't compare such a template with the spec. It records the hash of its own template when it takes the
//! store over, and detects later changes by that hash.
//!
//! Invariants:
//! * The record of another version of the operator is ignored, because that version builds other templates.
//! * A spec that may not have reached the template counts as a change, so no change is lost.

use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec};
use kube::ResourceExt;

use super::config_map;
use super::server_image::{has_pods, hash_of};
use super::stateful_set::is_template_held;
use crate::names;
use crate::store::fallback::Fallback;
use crate::store::observe::Observed;
use crate::store::validate::ValidStore;

/// The annotation with the operator's version, and the hash of the template for which the live one stands.
const KEPT_FOR: &str = "kvs.aryavarth.io/kept-for";
/// The records of release 0.10.0 lack the `v`. They can have the hash of a template of 0.9.0, so no later build may
/// read them, whatever its version.
const RECORD_PREFIX: &str = concat!("v", env!("CARGO_PKG_VERSION"), "/");
/// Stands for the hash of a template whose spec is unknown. It differs from every hash.
const UNKNOWN_HASH: &str = "unknown";

/// The live template, beside the StatefulSet that the spec asks for with the image of that template.
pub(super) struct KeptTemplate<'a> {
    pub(super) store: &'a ValidStore,
    pub(super) live: &'a StatefulSet,
    pub(super) wanted: StatefulSet,
}

impl KeptTemplate<'_> {
    /// Whether an operator before `OLDEST_RELEASE` has written the live template, and pods depend on that template.
    pub(super) fn is_of_old_operator(&self) -> bool {
        let pod = self.live.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        // The hash of the operator's own template remains after a manual edit, which must be reverted.
        let is_edited = hash_of(self.live) == hash_of(&self.wanted) && !is_template_held(self.store);

        has_pods(self.live) && pod.is_some_and(config_map::is_mounted_whole) && !is_edited
    }

    /// Whether a user has asked for other pods. A paused rollout postpones that until it is resumed.
    pub(super) fn is_outdated(&self) -> bool {
        !is_template_held(self.store) && self.accepted_hash() != hash_of(&self.wanted).map(String::as_str)
    }

    /// The wanted StatefulSet with the live template.
    pub(super) fn into_stateful_set(self) -> StatefulSet {
        // A new annotation would be a pending change of a paused store, and a paused rollout hides the spec's template.
        let record = match self.store.is_paused() || is_template_held(self.store) {
            true => self.live.annotations().get(KEPT_FOR).cloned(),
            false => self.accepted_hash().map(|hash| format!("{RECORD_PREFIX}{hash}")),
        };
        let Self { live, mut wanted, .. } = self;

        let annotations = wanted.annotations_mut();
        annotations.remove(names::TEMPLATE_HASH);
        annotations.extend(hash_of(live).map(|hash| (names::TEMPLATE_HASH.to_owned(), hash.clone())));
        annotations.extend(record.map(|record| (KEPT_FOR.to_owned(), record)));

        if let (Some(wanted), Some(live)) = (&mut wanted.spec, &live.spec) {
            wanted.template = live.template.clone();
        }
        wanted
    }

    /// The hash of the template for which the live one stands.
    fn accepted_hash(&self) -> Option<&str> {
        if Fallback::is_used_by(self.live) {
            return Some(UNKNOWN_HASH);
        }

        let record = self.live.annotations().get(KEPT_FOR);
        if let Some(hash) = record.and_then(|record| record.strip_prefix(RECORD_PREFIX)) {
            return Some(hash);
        }

        let applied = hash_of(self.live).filter(|_| !self.store.was_applied);
        applied.or(hash_of(&self.wanted)).map(String::as_str)
    }
}

/// The objects with a stand-in for a deleted StatefulSet, if its pods still run with the template of an old operator.
pub(super) fn with_deleted_stateful_set(observed: &Observed) -> Option<Observed> {
    let template = observed.evidence.template_of_orphans.clone()?;
    if !config_map::is_mounted_whole(template.spec.as_ref()?) {
        return None;
    }

    let spec = StatefulSetSpec { template, ..StatefulSetSpec::default() };
    let mut set = StatefulSet { spec: Some(spec), ..StatefulSet::default() };
    set.annotations_mut().insert(names::TEMPLATE_HASH.to_owned(), UNKNOWN_HASH.to_owned());
    Some(Observed { stateful_set: Some(set), ..observed.clone() })
}
