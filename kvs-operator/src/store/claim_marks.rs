//! Records on each PVC which group its volume belongs to, and reads from the PVCs which group a
//! store must start. The PVCs outlive all other objects of a store, and any one of them can be lost. This module is pure.
//!
//! | the annotation [`names::MEMBERS`] of a PVC | its volume |
//! |---|---|
//! | a number | belongs to a group with this number of pods |
//! | `former` | has the old data of a removed member |
//! | `single` | has the data of a single server, which has been ready on it |
//! | is missing | is unknown: it may be empty, or have the data of a single server or of a member |

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::group::{recorded_pods, serves_alone};
use crate::names;

/// The value of [`names::MEMBERS`] on the PVC of a removed member.
const FORMER: &str = "former";
/// The value of [`names::MEMBERS`] on the PVC of a single server that has served.
const SINGLE: &str = "single";

/// The merge patch that marks a PVC with what the StatefulSet records. A StatefulSet loses a pod only after its member
/// has left the group.
pub(super) fn patch(set: &StatefulSet, pods: &[Pod], claim: &PersistentVolumeClaim) -> Option<Value> {
    let mark = match (recorded_pods(set), ordinal(claim)?) {
        (Some(count), ordinal) if ordinal < count => count.to_string(),
        (Some(_), _) => FORMER.to_owned(),
        (None, 0) if pods.iter().any(serves_alone) => SINGLE.to_owned(),
        (None, _) => return None,
    };
    (!has_mark(claim, &mark)).then(|| json!({"metadata": {"annotations": {names::MEMBERS: mark}}}))
}

/// Whether a PVC belongs to a member that was removed from its group.
pub(super) fn is_former(claim: &PersistentVolumeClaim) -> bool {
    has_mark(claim, FORMER)
}

/// Whether a PVC stays, and has the data of a single server.
pub(super) fn is_single(claim: &PersistentVolumeClaim) -> bool {
    claim.metadata.deletion_timestamp.is_none() && has_mark(claim, SINGLE)
}

fn has_mark(claim: &PersistentVolumeClaim, mark: &str) -> bool {
    claim.annotations().get(names::MEMBERS).is_some_and(|found| found == mark)
}

fn ordinal(claim: &PersistentVolumeClaim) -> Option<u8> {
    claim.metadata.name.as_ref()?.rsplit_once('-')?.1.parse().ok()
}

/// The PVCs that may have the current data of a store.
pub(super) struct CurrentClaims<'a>(Vec<&'a PersistentVolumeClaim>);

impl<'a> CurrentClaims<'a> {
    pub(super) fn among(claims: impl Iterator<Item = &'a PersistentVolumeClaim>) -> Self {
        Self(claims.filter(|claim| !is_former(claim)).collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &'a PersistentVolumeClaim> {
        self.0.iter().copied()
    }

    /// The size of the group to start: the largest that these PVCs record, or that is needed to mount them all. `None`
    /// for a single server.
    pub(super) fn group_size(&self) -> Option<u8> {
        let recorded = self.iter().filter_map(recorded_pods).max();
        if recorded.is_none() && self.iter().any(is_single) {
            return None;
        }

        let last = self.iter().filter_map(ordinal).max().filter(|last| *last > 0);
        let needed = last.and_then(|last| names::GROUP_SIZES.into_iter().find(|size| *size > last));
        recorded.max(needed)
    }

    /// A PVC that a group has left. Unmarked PVCs count only if they don't fit a new store with this number of
    /// `replicas`, because a user may have made empty ones for that store.
    pub(super) fn left_by_group(&self, replicas: i32) -> Option<&'a PersistentVolumeClaim> {
        let has_first = self.iter().any(|claim| ordinal(claim) == Some(0));
        let fits = |claim| has_first && ordinal(claim).is_some_and(|ordinal| i32::from(ordinal) < replicas);
        self.iter().find(|claim| recorded_pods(*claim).is_some() || !fits(claim))
    }
}
