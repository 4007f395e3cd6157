//! Writes to the API server to make the objects of a store match their manifests. This module decides which objects are
//! written and in which order; `apply/object.rs` writes each one. This module also creates the members' shared Secret,
//! deletes optional objects that the spec does not require, patches the PVCs, and deletes pods that have an outdated
//! template.
//!
//! Invariants:
//! * An object that does not belong to the store is never changed.
//! * A manifest with the PVC template of a StatefulSet never creates the next one, which needs that of the spec.
//! * Pods are created and replaced only if their Secrets are usable.
//! * An object that `Checked` has found unchanged costs no request. Any other object is read before it is written.
//! * A failed dry run of an unchanged manifest stops nothing, because the object may need no write.

mod field_managers;
mod object;
mod outcome;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kube::api::DynamicObject;

pub use outcome::{Change, How, NameConflict, Outcome, Owner};

use super::build::{ManagedKind, Manifest, build, is_change_refused};
use super::checked::{Checked, Wanted};
use super::observe::Observed;
use super::restarts::next_restart;
use super::validate::ValidStore;
use super::volumes::{self, VolumeExpansion};
use super::{claim_marks, claim_metadata, members_secret, restore_mark};
use crate::crd::RolloutMode;
use crate::error::Error;
use crate::names;
use crate::problem::Effect;
use crate::runtime::cluster::{Cluster, Objects};

/// The result of [`apply`].
pub struct Applied {
    /// The observed objects, with the StatefulSet and the PVCs as they were written.
    pub objects: Observed,
    /// The changes, conflicts and failures.
    pub outcome: Outcome,
}

/// Makes the objects of a store match its spec. For a paused store, only lists the pending changes.
pub async fn apply(cluster: &Cluster, checked: &Checked, store: &ValidStore, observed: &Observed) -> Applied {
    let mut applier = Applier { cluster, checked, store, observed: observed.clone(), outcome: Outcome::default() };

    let result = applier.apply_all().await;
    applier.outcome.keep_first_failure(result);
    Applied { objects: applier.observed, outcome: applier.outcome }
}

/// The state of one call of [`apply`].
struct Applier<'a> {
    cluster: &'a Cluster,
    checked: &'a Checked,
    store: &'a ValidStore,
    /// The objects after the writes so far.
    observed: Observed,
    outcome: Outcome,
}

impl Applier<'_> {
    async fn apply_all(&mut self) -> Result<(), Error> {
        let store = self.store;
        let mut manifests = build(store, &self.observed);
        let mut found = Vec::new();
        for manifest in &mut manifests {
            if self.needs_no_read(manifest) {
                continue;
            }
            let live = match self.objects(manifest.kind).get(&manifest.name).await {
                Err(error) if is_tolerable(manifest.kind, &error) => {
                    self.outcome.failure.get_or_insert(error);
                    continue;
                }
                live => live?,
            };
            if let Some(live) = &live {
                manifest.keep_live_values(live);
            } else if manifest.kind == ManagedKind::StatefulSet && self.observed.stateful_set.is_some() {
                // The deletion starts another reconcile.
                return Ok(());
            }
            let (kind, name) = (manifest.kind, manifest.name.clone());
            match live.as_ref().and_then(|live| other_owner(store, live)) {
                Some(owner) => self.outcome.conflicts.push(NameConflict { kind, name, owner }),
                None => found.push((&*manifest, live)),
            }
        }
        if self.outcome.is_blocked() {
            return Ok(());
        }
        let secret = self.observed.members_secret(store);
        if store.group.is_some()
            && !store.is_paused()
            && !members_secret::is_in_use(store, &secret, &self.observed.pods)
        {
            members_secret::create(self.cluster, store, &secret).await?;
        }
        for (manifest, live) in found {
            if self.is_held(manifest.kind, live.is_some()) {
                continue;
            }
            match self.apply_object(manifest, live).await {
                Err(error) if is_tolerable(manifest.kind, &error) => _ = self.outcome.failure.get_or_insert(error),
                result => result?,
            }
        }
        self.remove_unwanted(&manifests).await?;
        self.mark_claims().await?;
        self.update_claims().await?;
        self.restart_next().await
    }

    /// Whether an object is as it was when it last matched this manifest. The StatefulSet has just been read.
    fn needs_no_read(&self, manifest: &Manifest) -> bool {
        let wanted = wanted(self.store, manifest);
        match (manifest.kind, &self.observed.stateful_set) {
            (ManagedKind::StatefulSet, Some(set)) => self.checked.is_unchanged(wanted, &set.metadata),
            (ManagedKind::StatefulSet, None) => false,
            _ => self.checked.is_unchanged_in_watch(wanted),
        }
    }

    /// Deletes the outdated pod that `restarts.rs` chooses, if any, so that Kubernetes recreates it with the new
    /// template.
    async fn restart_next(&mut self) -> Result<(), Error> {
        if self.is_held(ManagedKind::StatefulSet, true) {
            return Ok(());
        }
        let Some(pod) = next_restart(self.store, &self.observed) else { return Ok(()) };
        if !self.store.is_paused() {
            self.cluster.objects::<Pod>(&self.store.namespace).delete(&pod.name_any(), pod.uid()).await?;
        }
        self.outcome.changes.push(Change::Restart(pod.name_any()));
        Ok(())
    }

    /// Writes a manifest if the live object differs from the manifest, and records the change.
    async fn apply_object(&mut self, manifest: &Manifest, mut live: Option<DynamicObject>) -> Result<(), Error> {
        let (kind, name, objects) = (manifest.kind, manifest.name.clone(), self.objects(manifest.kind));
        let wanted = wanted(self.store, manifest);
        if live.as_ref().is_some_and(|live| self.checked.is_unchanged(wanted, &live.metadata)) {
            return Ok(());
        }

        let mut change = match object::needed_change(&objects, manifest, live.as_ref()).await {
            Ok(change) => change,
            Err(error) => {
                self.outcome.check_failure.get_or_insert(error);
                return Ok(());
            }
        };
        if change.is_some() && !self.store.is_paused() {
            if change != Some(How::Restored) {
                self.checked.expect_write(wanted);
            }
            let written = object::write(&objects, manifest, live).await;
            let (stored, has_changed) = written.inspect_err(|_| self.checked.cancel_write(wanted))?;
            live = Some(stored);
            change = change.filter(|_| has_changed);
        }

        let is_pending = change.is_some() && self.store.is_paused();
        if let Some(live) = live.as_ref().filter(|_| !is_pending) {
            self.checked.remember(wanted, Some(&live.metadata));
        }
        self.outcome.changes.extend(change.map(|how| Change::Object { kind, name, how }));
        if let Some(set) = live.filter(|_| kind == ManagedKind::StatefulSet) {
            // Keep the StatefulSet status that was read before the pods. A status that is newer than the observed pods
            // could mark the store Ready while those pods are listed as not ready.
            let before = self.observed.stateful_set.take().filter(|before| before.uid() == set.uid());
            let status = before.and_then(|before| before.status);
            self.observed.stateful_set = set.try_parse().ok().map(|set| StatefulSet { status, ..set });
        }
        Ok(())
    }

    /// Deletes the store's optional objects that are not in `wanted`.
    async fn remove_unwanted(&mut self, wanted: &[Manifest]) -> Result<(), Error> {
        let optional = [
            (ManagedKind::NetworkPolicy, true),
            (ManagedKind::Certificate, self.observed.kinds.certificates),
            (ManagedKind::PodMonitor, self.observed.kinds.pod_monitors),
            // Only a replicated store can have a PodDisruptionBudget.
            (ManagedKind::PodDisruptionBudget, self.store.group.is_some()),
        ];
        let is_unwanted = |kind: ManagedKind| wanted.iter().all(|manifest| manifest.kind != kind);
        for (kind, _) in optional.into_iter().filter(|(kind, is_known)| *is_known && is_unwanted(*kind)) {
            let absent = Wanted { store: self.store, kind: kind.as_str(), name: &self.store.name, manifest: None };
            if self.checked.is_unchanged_in_watch(absent) {
                continue;
            }

            let objects = self.objects(kind);
            let live = objects.get(&self.store.name).await?;
            if live.is_none() {
                self.checked.remember(absent, None);
            }

            let live = live.filter(|live| live.metadata.deletion_timestamp.is_none());
            let Some(live) = live.filter(|live| other_owner(self.store, live).is_none()) else { continue };
            if !self.store.is_paused() {
                objects.delete(&self.store.name, live.uid()).await?;
            }
            self.outcome.changes.push(Change::Object { kind, name: self.store.name.clone(), how: How::Removed });
        }
        Ok(())
    }

    /// Records the group on the PVCs. The last PVC comes first, so that a removed member is marked as former before any
    /// PVC records the smaller group.
    async fn mark_claims(&mut self) -> Result<(), Error> {
        let Observed { claims, further_claims, stateful_set, pods, .. } = &mut self.observed;
        let Some(set) = stateful_set.as_ref().filter(|_| !self.store.is_paused()) else { return Ok(()) };

        let objects = self.cluster.objects::<PersistentVolumeClaim>(&self.store.namespace);
        for claim in claims.iter_mut().chain(further_claims).rev() {
            if let Some(patch) = claim_marks::patch(set, pods, claim) {
                *claim = objects.merge(&claim.name_any(), &patch).await?;
            }
        }
        Ok(())
    }

    /// Patches the labels, the owner reference, the annotations and the size of the members' PVCs.
    async fn update_claims(&mut self) -> Result<(), Error> {
        let Observed { claims, stateful_set, pods, source, .. } = &mut self.observed;
        let restored = source.restored(stateful_set.as_ref(), pods);
        let objects = self.cluster.objects::<PersistentVolumeClaim>(&self.store.namespace);
        for claim in claims {
            let name = claim.name_any();
            if self.store.is_paused() {
                self.outcome.changes.extend(VolumeExpansion::find(self.store, claim).map(Change::Expansion));
                continue;
            }
            if let Some(patch) = names::retained_label_patch(claim.labels()) {
                *claim = objects.merge(&name, &patch).await?;
            }
            if let Some(patch) = claim_metadata::patch(self.store, claim) {
                *claim = objects.merge(&name, &patch).await?;
            }
            if let Some(patch) = volumes::owner_patch(self.store, stateful_set.as_ref(), pods, claim) {
                *claim = objects.merge(&name, &patch).await?;
            }
            if let Some(patch) = restored.as_ref().and_then(|from| restore_mark::patch(from, pods, claim)) {
                *claim = objects.merge(&name, &patch).await?;
            }
            let Some(expansion) = VolumeExpansion::find(self.store, claim) else { continue };
            match objects.merge(&name, &expansion.patch()).await {
                Ok(expanded) => {
                    *claim = expanded;
                    self.outcome.changes.push(Change::Expansion(expansion));
                }
                Err(error) => _ = self.outcome.growth_failure.get_or_insert(error),
            }
        }
        Ok(())
    }

    /// Whether to postpone writing an object of this kind because of an unusable Secret, an unavailable backup, a
    /// paused rollout or an old group.
    fn is_held(&self, kind: ManagedKind, exists: bool) -> bool {
        let Self { store, observed, .. } = self;
        let is_unusable = observed.secrets.problems().any(|problem| problem.effect != Effect::Degrades);
        let lacks_something = (store.is_running() && is_unusable) || observed.source.problem().is_some();
        let is_rollout_paused = store.is_running() && store.spec.update.rollout == RolloutMode::Paused;
        match kind {
            ManagedKind::StatefulSet => lacks_something,
            // Always recreate a missing ConfigMap, because the existing pods need it to restart.
            ManagedKind::ConfigMap if !exists && observed.stateful_set.is_some() => false,
            ManagedKind::ConfigMap if is_change_refused(store, observed) => true,
            ManagedKind::ConfigMap => lacks_something || (is_rollout_paused && observed.stateful_set.is_some()),
            _ => false,
        }
    }

    fn objects(&self, kind: ManagedKind) -> Objects<DynamicObject> {
        self.cluster.objects_of(&kind.resource(), &self.store.namespace)
    }
}

fn wanted<'a>(store: &'a ValidStore, manifest: &'a Manifest) -> Wanted<'a> {
    Wanted { store, kind: manifest.kind.as_str(), name: &manifest.name, manifest: Some(manifest.hash()) }
}

/// Whether the apply can continue after the API server rejected an object of this kind. Pods can start without a
/// Service or a PodMonitor.
fn is_tolerable(kind: ManagedKind, error: &Error) -> bool {
    error.is_refusal() && matches!(kind, ManagedKind::Service | ManagedKind::PodMonitor)
}

/// The owner of an object that does not belong to the store; `None` for the store's own objects. An object without a
/// controller belongs to the store if it has the store's labels or the `APPLIED_HASH` annotation, unless another store
/// left it behind.
fn other_owner(store: &ValidStore, live: &DynamicObject) -> Option<Owner> {
    match live.owner_references().iter().find(|owner| owner.controller == Some(true)) {
        Some(owner) if owner.uid == store.owner.uid => None,
        Some(owner) if owner.kind == store.owner.kind && owner.name == store.name => Some(Owner::FormerStore),
        Some(_) => Some(Owner::Other),
        None => {
            let has = |label: &str, value: &str| live.labels().get(label).is_some_and(|found| found == value);
            let is_ours = (has(names::MANAGED_BY, names::OPERATOR) && has(names::INSTANCE, &store.name))
                || live.annotations().contains_key(names::APPLIED_HASH);
            (!is_ours || is_of_other_store(store, live)).then_some(Owner::Other)
        }
    }
}

/// Whether an object is the Service of another store. The name `a-peers` fits a Service of the store `a`, and one of
/// the store `a-peers`.
fn is_of_other_store(store: &ValidStore, live: &DynamicObject) -> bool {
    let (selected, name) = (live.data["spec"]["selector"][names::INSTANCE].as_str(), live.name_any());
    selected.is_some_and(|other| other != store.name && (name == other || name == names::peers_service(other)))
}
