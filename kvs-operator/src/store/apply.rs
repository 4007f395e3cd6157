//! Makes the objects of a store match their manifests, by server-side apply.
//!
//! Invariants:
//! * For an object that matches its manifest, a reconcile makes only a dry run and no write, so that it does not
//!   trigger the next reconcile.
//! * Fields that another field manager set by server-side apply are kept. A change made with `kubectl edit` or `kubectl
//!   patch` is reverted in two cases: it affects a field of the manifest, or it makes the API server reject the
//!   manifest.
//! * The write that reverts such a change fails if the object has changed again after the operator read it. Otherwise,
//!   if a user changed a port in the meantime, the apply could add a second port instead of reverting the change.
//! * An object that does not belong to the store is never changed.
//! * Pods are created and replaced only if their Secrets are usable. The configuration changes only if the API server
//!   accepts the corresponding pod template, because a pod reads the configuration whenever it starts.

use std::fmt;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::build::{ManagedKind, Manifest, build};
use super::observe::Observed;
use super::restarts::next_restart;
use super::secrets;
use super::validate::ValidStore;
use super::volumes::{self, VolumeExpansion};
use crate::crd::RolloutMode;
use crate::error::Error;
use crate::names;
use crate::problem::Effect;
use crate::runtime::cluster::{Cluster, Mode, Objects};

/// The result of an apply. For a paused store, it contains the changes that would be made.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The changes.
    pub changes: Vec<Change>,
    /// Names that are taken by other objects.
    pub conflicts: Vec<NameConflict>,
    /// The error that stopped the apply, or the first error with which the API server rejected an object.
    pub failure: Option<Error>,
    /// The reason why a volume can't be expanded.
    pub expansion_failure: Option<Error>,
}

impl Outcome {
    /// Whether objects of a deleted store with the same name still exist.
    #[must_use]
    pub fn waits_for_former_store(&self) -> bool {
        self.conflicts.iter().any(|conflict| conflict.owner == Owner::FormerStore)
    }
}

/// A change of an object.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// A change of a managed resource.
    Object {
        /// Its kind.
        kind: ManagedKind,
        /// Its name.
        name: String,
        /// The kind of change.
        how: How,
    },
    /// A change of a PVC.
    Expansion(VolumeExpansion),
    /// The replacement of this pod by one with the new template.
    Restart(String),
}

/// The kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// The object did not exist.
    Created,
    /// The object was updated, because its manifest changed.
    Updated,
    /// The operator reverted a change that another program or user had made.
    Restored,
    /// The object was deleted, because the store no longer needs it.
    Removed,
}

impl fmt::Display for Change {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object { kind, name, .. } => write!(formatter, "{kind} {name}"),
            Self::Expansion(expansion) => write!(formatter, "PersistentVolumeClaim {}", expansion.claim),
            Self::Restart(pod) => write!(formatter, "Pod {pod}"),
        }
    }
}

/// An object that has the name of a managed resource but does not belong to the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameConflict {
    /// Its kind.
    pub kind: ManagedKind,
    /// Its name.
    pub name: String,
    /// The owner of the object.
    pub owner: Owner,
}

/// The owner of an object that does not belong to the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// A deleted store of the same name. Kubernetes will delete the object soon.
    FormerStore,
    /// Another program or user.
    Other,
}

impl NameConflict {
    /// Whether this conflict prevents the store from working.
    #[must_use]
    pub fn blocks(&self) -> bool {
        self.owner == Owner::FormerStore || !self.kind.is_optional()
    }
}

/// Makes the objects of a store match its spec, and updates the StatefulSet and the PVCs in `observed`. For a paused
/// store nothing is written, and the outcome contains the changes that would be made.
pub async fn apply(cluster: &Cluster, store: &ValidStore, observed: &mut Observed) -> Outcome {
    let mut applier = Applier { cluster, store, observed, outcome: Outcome::default() };
    if let Err(error) = applier.apply_all().await {
        applier.outcome.failure.get_or_insert(error);
    }
    applier.outcome
}

/// The state of one call of [`apply`].
struct Applier<'a> {
    cluster: &'a Cluster,
    store: &'a ValidStore,
    observed: &'a mut Observed,
    outcome: Outcome,
}

impl Applier<'_> {
    async fn apply_all(&mut self) -> Result<(), Error> {
        let store = self.store;
        let mut manifests = build(store, self.observed);
        let mut found = Vec::new();
        for manifest in &mut manifests {
            let live = match self.objects(manifest.kind).get(&manifest.name).await {
                Err(error) if is_tolerable(manifest.kind, &error) => {
                    self.outcome.failure.get_or_insert(error);
                    continue;
                }
                live => live?,
            };
            if let Some(live) = &live {
                manifest.keep_restart(live);
            }
            let (kind, name) = (manifest.kind, manifest.name.clone());
            match live.as_ref().and_then(|live| other_owner(store, live)) {
                Some(owner) => self.outcome.conflicts.push(NameConflict { kind, name, owner }),
                None => found.push((&*manifest, live)),
            }
        }
        if self.outcome.conflicts.iter().any(NameConflict::blocks) {
            return Ok(());
        }
        if let [.., (config, Some(live_config)), (set, Some(live_set))] = found.as_slice()
            && !store.is_paused()
            && !self.is_held(config.kind, true)
            && !has_hash_of(live_config, config)
        {
            self.apply_manifest(set, live_set, Mode::DryRun).await?;
        }
        if store.group.is_some() && !store.is_paused() {
            secrets::create_peers_secret(self.cluster, store).await?;
        }
        for (manifest, live) in found {
            if self.is_held(manifest.kind, live.is_some()) {
                continue;
            }
            match self.apply_object(manifest, live).await {
                Ok((how, applied)) => {
                    let (kind, name) = (manifest.kind, manifest.name.clone());
                    self.outcome.changes.extend(how.map(|how| Change::Object { kind, name, how }));
                    if let Some(applied) = applied.filter(|_| manifest.kind == ManagedKind::StatefulSet) {
                        self.observed.stateful_set = applied.try_parse::<StatefulSet>().ok();
                    }
                }
                Err(error) if is_tolerable(manifest.kind, &error) => {
                    self.outcome.failure.get_or_insert(error);
                }
                Err(error) => return Err(error),
            }
        }
        self.remove_unwanted(&manifests).await?;
        self.update_claims().await?;
        self.restart_next().await
    }

    /// Replaces one pod that has an older template, if the other members can serve without it.
    async fn restart_next(&mut self) -> Result<(), Error> {
        if self.is_held(ManagedKind::StatefulSet, true) {
            return Ok(());
        }
        let Some(pod) = next_restart(self.store, self.observed) else { return Ok(()) };
        if !self.store.is_paused() {
            self.cluster.objects::<Pod>(&self.store.namespace).delete(&pod.name_any(), pod.uid()).await?;
        }
        self.outcome.changes.push(Change::Restart(pod.name_any()));
        Ok(())
    }

    /// Applies a manifest if that changes the object. Returns the change and the current object.
    async fn apply_object(
        &self,
        manifest: &Manifest,
        live: Option<DynamicObject>,
    ) -> Result<(Option<How>, Option<DynamicObject>), Error> {
        let objects = self.objects(manifest.kind);
        let Some(live) = live else {
            if self.store.is_paused() {
                return Ok((Some(How::Created), None));
            }
            return Ok((Some(How::Created), Some(objects.apply(&manifest.name, &manifest.body, Mode::Write).await?)));
        };
        // Wait until the old object is deleted before creating the new one.
        if live.metadata.deletion_timestamp.is_some() {
            return Ok((None, Some(live)));
        }
        let how = if has_hash_of(&live, manifest) { How::Restored } else { How::Updated };
        if how == How::Restored {
            match objects.apply(&manifest.name, &manifest.body, Mode::DryRun).await {
                Ok(same) if content(&same) == content(&live) => return Ok((None, Some(live))),
                Err(error) if !error.is_invalid() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        if self.store.is_paused() {
            return Ok((Some(how), Some(live)));
        }
        let (mut manifest, mut live) = (manifest.clone(), live);
        if how == How::Restored {
            live = take_over(&objects, &live).await?.unwrap_or(live);
            manifest.body["metadata"]["resourceVersion"] = live.resource_version().into();
        }
        let applied = self.apply_manifest(&manifest, &live, Mode::Write).await?;
        Ok(((content(&applied) != content(&live)).then_some(how), Some(applied)))
    }

    /// Applies a manifest to an existing object. If the API server rejects the manifest, takes over the fields that
    /// other managers set by updates, and tries again.
    async fn apply_manifest(
        &self,
        manifest: &Manifest,
        live: &DynamicObject,
        mode: Mode,
    ) -> Result<DynamicObject, Error> {
        let objects = self.objects(manifest.kind);
        match objects.apply(&manifest.name, &manifest.body, mode).await {
            Err(error) if error.is_invalid() => {
                if take_over(&objects, live).await?.is_none() {
                    // This empty patch changes nothing, but fails with a conflict if the object changed after it was
                    // read.
                    let version = json!({"metadata": {"resourceVersion": live.resource_version()}});
                    objects.merge(&manifest.name, &version).await?;
                    return Err(error);
                }
                objects.apply(&manifest.name, &manifest.body, mode).await
            }
            applied => applied,
        }
    }

    /// Deletes objects that the spec no longer requires.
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
            let objects = self.objects(kind);
            let live = objects.get(&self.store.name).await?.filter(|live| live.metadata.deletion_timestamp.is_none());
            let Some(live) = live.filter(|live| other_owner(self.store, live).is_none()) else { continue };
            if !self.store.is_paused() {
                objects.delete(&self.store.name, live.uid()).await?;
            }
            self.outcome.changes.push(Change::Object { kind, name: self.store.name.clone(), how: How::Removed });
        }
        Ok(())
    }

    /// Patches the PVCs of the members.
    async fn update_claims(&mut self) -> Result<(), Error> {
        let Observed { claims, stateful_set, pods, .. } = &mut *self.observed;
        let objects = self.cluster.objects::<PersistentVolumeClaim>(&self.store.namespace);
        for claim in claims {
            let name = claim.name_any();
            if self.store.is_paused() {
                self.outcome.changes.extend(VolumeExpansion::find(self.store, claim).map(Change::Expansion));
                continue;
            }
            if let Some(patch) = names::lasting_patch(claim.labels()) {
                *claim = objects.merge(&name, &patch).await?;
            }
            if let Some(patch) = volumes::owner_patch(self.store, stateful_set.as_ref(), pods, claim) {
                *claim = objects.merge(&name, &patch).await?;
            }
            if let Some(patch) = volumes::members_patch(self.store, claim) {
                *claim = objects.merge(&name, &patch).await?;
            }
            let Some(expansion) = VolumeExpansion::find(self.store, claim) else { continue };
            match objects.merge(&name, &expansion.patch()).await {
                Ok(expanded) => {
                    *claim = expanded;
                    self.outcome.changes.push(Change::Expansion(expansion));
                }
                Err(error) => _ = self.outcome.expansion_failure.get_or_insert(error),
            }
        }
        Ok(())
    }

    /// Whether an object must not be changed at the moment.
    fn is_held(&self, kind: ManagedKind, exists: bool) -> bool {
        let Self { store, observed, .. } = self;
        let is_unusable = observed.secrets.problems().any(|problem| problem.effect != Effect::Degrades);
        let lacks_something = (store.is_running() && is_unusable) || observed.source.problem().is_some();
        let is_rollout_paused = store.is_running() && store.spec.update.rollout == RolloutMode::Paused;
        match kind {
            ManagedKind::StatefulSet => lacks_something,
            // Existing pods need a configuration when they restart.
            ManagedKind::ConfigMap if !exists && observed.stateful_set.is_some() => false,
            ManagedKind::ConfigMap => lacks_something || (is_rollout_paused && observed.stateful_set.is_some()),
            _ => false,
        }
    }

    fn objects(&self, kind: ManagedKind) -> Objects<DynamicObject> {
        self.cluster.objects_of(&kind.resource(), &self.store.namespace)
    }
}

/// Whether the apply can continue although the API server rejected this object. Pods start without a Service or a
/// PodMonitor, for example.
fn is_tolerable(kind: ManagedKind, error: &Error) -> bool {
    error.is_refusal() && matches!(kind, ManagedKind::Service | ManagedKind::PodMonitor)
}

/// The owner of an object; `None` if it belongs to the store. An object without a controller belongs to the store if it
/// has the store's labels or the annotation of an earlier apply.
fn other_owner(store: &ValidStore, live: &DynamicObject) -> Option<Owner> {
    match live.owner_references().iter().find(|owner| owner.controller == Some(true)) {
        Some(owner) if owner.uid == store.owner.uid => None,
        Some(owner) if owner.kind == store.owner.kind && owner.name == store.name => Some(Owner::FormerStore),
        Some(_) => Some(Owner::Other),
        None => {
            let has = |label: &str, value: &str| live.labels().get(label).is_some_and(|found| found == value);
            let is_ours = (has(names::MANAGED_BY, names::OPERATOR) && has(names::INSTANCE, &store.name))
                || live.annotations().contains_key(names::APPLIED_HASH);
            (!is_ours).then_some(Owner::Other)
        }
    }
}

/// Whether this manifest was the last one applied to an object.
fn has_hash_of(live: &DynamicObject, manifest: &Manifest) -> bool {
    live.annotations().get(names::APPLIED_HASH).map(String::as_str) == manifest.hash()
}

/// An object without the fields that the API server changes by itself.
fn content(object: &DynamicObject) -> Value {
    let mut content = json!(object);
    content["status"] = Value::Null;
    for field in ["resourceVersion", "managedFields", "generation"] {
        content["metadata"][field] = Value::Null;
    }
    content
}

/// Makes the operator the field manager of all fields that others set with an update, such as `kubectl edit`. The next
/// apply then removes each of these fields that is not in the manifest. Metadata is excluded, because a rollout restart
/// sets an annotation there. Returns the updated object, or `None` if there was no such field.
async fn take_over(objects: &Objects<DynamicObject>, live: &DynamicObject) -> Result<Option<DynamicObject>, Error> {
    let is_update = |entry: &ManagedFieldsEntry| {
        entry.operation.as_deref() == Some("Update") && entry.subresource.as_deref().unwrap_or_default().is_empty()
    };
    let (updates, mut others): (Vec<_>, Vec<_>) = live.managed_fields().iter().cloned().partition(is_update);
    let Some(first) = updates.first() else { return Ok(None) };
    let is_own = |entry: &ManagedFieldsEntry| {
        entry.manager.as_deref() == Some(names::OPERATOR) && entry.operation.as_deref() == Some("Apply")
    };
    let mut own = match others.iter().position(is_own) {
        Some(index) => others.remove(index),
        None => ManagedFieldsEntry {
            manager: Some(names::OPERATOR.to_owned()),
            operation: Some("Apply".to_owned()),
            fields_v1: None,
            ..first.clone()
        },
    };
    let mut fields = own.fields_v1.take().map_or_else(|| json!({}), |fields| fields.0);
    for update in updates {
        add_fields(&mut fields, update.fields_v1.map(|fields| fields.0).unwrap_or_default());
    }
    own.fields_v1 = Some(FieldsV1(fields));
    others.push(own);
    let patch = json!({"metadata": {"resourceVersion": live.resource_version(), "managedFields": others}});
    objects.merge(&live.name_any(), &patch).await.map(Some)
}

/// Merges a tree of managed fields into another one, except for metadata.
fn add_fields(into: &mut Value, fields: Value) {
    let (Value::Object(into), Value::Object(fields)) = (into, fields) else { return };
    for (name, below) in fields.into_iter().filter(|(name, _)| name != "f:metadata") {
        add_fields(into.entry(name).or_insert_with(|| json!({})), below);
    }
}
