//! Keeps the live pod template of servers that are older than `OLDEST_RELEASE`. This module is pure.
//!
//! The operator can't build the templates of their time, so it can't compare the live template with the spec. It
//! records the hash of its own template when it takes the store over, and detects later changes by that hash.
//!
//! Invariant: the record of another version of the operator is ignored, because that version builds other templates.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;

use super::server_image::hash_of;
use crate::names;
use crate::store::validate::ValidStore;

/// The annotation with the operator's version, and the hash of the template for which the live one stands.
const KEPT_FOR: &str = "kvs.aryavarth.io/kept-for";
const RECORD_PREFIX: &str = concat!(env!("CARGO_PKG_VERSION"), "/");

/// The live template of old servers, beside the StatefulSet that the spec asks for with their image.
pub(super) struct KeptTemplate<'a> {
    pub(super) store: &'a ValidStore,
    pub(super) live: &'a StatefulSet,
    pub(super) wanted: StatefulSet,
}

impl KeptTemplate<'_> {
    /// Whether a user has asked for other pods.
    pub(super) fn is_outdated(&self) -> bool {
        self.accepted_hash() != hash_of(&self.wanted).map(String::as_str)
    }

    /// The wanted StatefulSet with the live template.
    pub(super) fn into_stateful_set(self) -> StatefulSet {
        // A new annotation would be a pending change of a paused store.
        let record = match self.store.is_paused() {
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
        let record = self.live.annotations().get(KEPT_FOR);
        if let Some(hash) = record.and_then(|record| record.strip_prefix(RECORD_PREFIX)) {
            return Some(hash);
        }

        let applied = hash_of(self.live).filter(|_| !self.store.was_ready);
        applied.or(hash_of(&self.wanted)).map(String::as_str)
    }
}
