//! Builds the events that report which objects a reconcile created, updated or deleted. This module is pure.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;

use crate::runtime::reporter::Event;
use crate::store::apply::{Change, How, Outcome};
use crate::store::build::ManagedKind;
use crate::store::observe::Observed;
use crate::store::volumes::VolumeExpansion;

/// Reports the changes, with one event for each kind of change.
#[must_use]
pub fn change_events(observed: &Observed, outcome: &Outcome) -> Vec<Event> {
    let changed = |wanted: How| {
        let is_wanted = |change: &&Change| matches!(change, Change::Object { how, .. } if *how == wanted);
        let names: Vec<String> = outcome.changes.iter().filter(is_wanted).map(ToString::to_string).collect();
        (!names.is_empty()).then(|| names.join(", "))
    };
    let created = changed(How::Created).map(|names| Event::normal("Created", format!("created {names}")));
    let adopted = adopted(observed, outcome).map(|claim| {
        let note = format!("PVC {} already existed; the store uses its data", claim.name_any());
        Event::normal("VolumeAdopted", note)
    });
    let cause = "because of a spec change, an operator upgrade or a pod restart";
    let updated = changed(How::Updated).map(|names| Event::normal("Updated", format!("updated {names}, {cause}")));
    let restored = changed(How::Restored)
        .map(|names| Event::normal("Repaired", format!("restored {names}, which someone else had changed")));
    let removed = changed(How::Removed)
        .map(|names| Event::normal("Removed", format!("deleted {names}, because the store no longer needs it")));
    let others = outcome.changes.iter().filter_map(|change| match change {
        Change::Expansion(VolumeExpansion { claim, from, to }) => {
            Some(Event::normal("VolumeGrowing", format!("{claim} grows from {} to {}", from.0, to.0)))
        }
        Change::Restart(pod) => {
            Some(Event::normal("ReplacingPod", format!("{pod} is replaced by a pod with the new template")))
        }
        Change::Object { .. } => None,
    });
    [created, adopted, updated, restored, removed].into_iter().flatten().chain(others).collect()
}

/// The existing PVC that a new StatefulSet adopted with its data.
fn adopted<'a>(observed: &'a Observed, outcome: &Outcome) -> Option<&'a PersistentVolumeClaim> {
    let is_new_set =
        |change: &Change| matches!(change, Change::Object { kind: ManagedKind::StatefulSet, how: How::Created, .. });
    outcome.changes.iter().find(|change| is_new_set(change))?;
    observed.claims.iter().find(|claim| claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some()))
}
