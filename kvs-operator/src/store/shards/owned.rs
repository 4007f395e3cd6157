//! Decides the writes that make the KvsStores of the shards match the store that owns them. This module is pure.
//!
//! Invariants:
//! * A ready shard gets a new spec only after the shards before it are ready with that spec. A bad spec therefore stops
//!   at one shard. Hibernation, pausing and the retention of the PVCs reach all shards at once.
//! * All shards are restored from the very backup that shard 0 was restored from.

use std::cmp::{max_by_key, min_by_key};

use kube::ResourceExt;
use kvs_resources::reasons;
use serde_json::{Map, Value, json};

use super::plan::Plan;
use crate::crd::{
    Archive, Auth, AuthMode, BackupDirectory, Bootstrap, ConditionType, DesiredState, KvsStore, KvsStoreSpec,
    KvsStoreStatus, ObjectStorage, Restored, RolloutMode, ShardOf, Storage, Tls, UpdateStrategy,
};
use crate::names;
use crate::problem::{Effect, Problem};
use crate::quantity::Amount;
use crate::store::observe::Observed;
use crate::store::restore::BootstrapSource;
use crate::store::validate::ValidStore;

/// What exists under the name of a shard.
#[derive(Debug, Clone)]
pub(super) struct Found {
    pub(super) number: i32,
    pub(super) name: String,
    /// The shard; `None` if it does not exist, or belongs to a deleted store.
    pub(super) store: Option<KvsStore>,
    /// Whether an unrelated KvsStore has the name.
    pub(super) is_foreign: bool,
    /// Whether Kubernetes still has to delete a former shard with the name.
    is_leaving: bool,
    /// Whether the shard waits for its turn to get the current spec.
    pub(super) is_outdated: bool,
}

impl Found {
    /// A shard without an owner is adopted, as after an orphaning delete or a restore of the namespace.
    pub(super) fn of(owner: &ValidStore, number: i32, store: Option<KvsStore>) -> Self {
        let is_this = |shard: &ShardOf| shard.name == owner.name && shard.number == number;
        let is_foreign = store.as_ref().is_some_and(|store| !store.spec.shard_of.as_ref().is_some_and(is_this));
        let is_leaving = store.as_ref().is_some_and(|store| {
            let mut owners = store.owner_references().iter().filter(|found| found.controller == Some(true));
            store.metadata.deletion_timestamp.is_some() || owners.any(|found| found.uid != owner.owner.uid)
        });
        let (name, store) = (names::shard(&owner.name, number), store.filter(|_| !is_foreign && !is_leaving));
        Self { number, name, store, is_foreign, is_leaving, is_outdated: false }
    }

    pub(super) fn conflict(&self) -> Option<Problem> {
        let Self { name, number, .. } = self;
        let message = format!(
            "KvsStore {name} already exists and is not shard {number} of this store; delete it, or keep spec.shards at {number} or below"
        );
        self.is_foreign.then(|| Problem::degrades("NameTaken", message))
    }

    pub(super) fn status(&self) -> Option<&KvsStoreStatus> {
        self.store.as_ref()?.status.as_ref()
    }

    pub(super) fn pods(&self) -> i32 {
        self.status().and_then(|status| status.replicas).unwrap_or(0)
    }

    /// Whether the shard's status describes its current spec.
    pub(super) fn is_observed(&self) -> bool {
        let generation = self.store.as_ref().and_then(|store| store.metadata.generation);
        self.status().is_some_and(|status| status.observed_generation == generation)
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_observed()
            && self.store.as_ref().is_some_and(|store| store.is_available() && store.has(ConditionType::Ready))
    }
}

/// A write to the KvsStore of a shard.
#[derive(Debug)]
pub(super) enum Write {
    Create(Box<KvsStore>),
    /// A merge patch. Unlike an apply, it also removes the fields that a user has added.
    Patch(Value),
}

/// The next step of one shard.
#[derive(Debug, Default)]
pub(super) struct Step {
    pub(super) write: Option<Write>,
    /// Whether a part of the spec is held back.
    pub(super) is_outdated: bool,
}

/// The store that owns the shards.
pub(super) struct Owner<'a> {
    pub(super) store: &'a KvsStore,
    pub(super) valid: &'a ValidStore,
    pub(super) observed: &'a Observed,
    pub(super) plan: &'a Plan,
    pub(super) secret: &'a str,
}

impl Owner<'_> {
    /// The step of each shard in `found`. `is_stable` says that shard 0 has completed its own rollout.
    pub(super) fn writes(&self, found: &[Found], is_stable: bool) -> Vec<Step> {
        let update = self.store.spec.update;
        let is_manual = (update.strategy, update.rollout) != (UpdateStrategy::LeaderLast, RolloutMode::Active);
        let mut is_turn = is_stable;
        let step = |shard: &Found| {
            let Some(live) = &shard.store else { return Step { write: self.create(shard), is_outdated: false } };
            let wanted = self.spec(shard.number, live.spec.bootstrap.clone(), granted_size(live));
            let (desired_state, reconcile_policy) = (wanted.desired_state, wanted.reconcile_policy);
            // The new spec may be the remedy for a shard that is not ready.
            let spec = match self.valid.is_paused() {
                true => KvsStoreSpec { reconcile_policy, ..live.spec.clone() },
                false if is_turn || is_manual || !shard.is_ready() => wanted.clone(),
                false => {
                    let retention_policy = wanted.storage.retention_policy.clone();
                    let storage = Storage { retention_policy, ..live.spec.storage.clone() };
                    KvsStoreSpec { desired_state, reconcile_policy, storage, ..live.spec.clone() }
                }
            };
            is_turn &= desired_state == DesiredState::Hibernated || shard.is_ready() && live.spec == wanted;
            Step { is_outdated: spec != wanted, write: self.patch(live, &spec) }
        };
        found.iter().map(step).collect()
    }

    fn create(&self, shard: &Found) -> Option<Write> {
        let Self { valid, observed, plan, .. } = self;
        let is_free = !shard.is_foreign && !shard.is_leaving;
        let has_secrets = observed.secrets.problems().all(|problem| problem.effect == Effect::Degrades);
        if shard.number >= plan.needed || !is_free || !has_secrets || !valid.is_running() || valid.is_paused() {
            return None;
        }
        let bootstrap = match &observed.source {
            _ if !plan.is_restoring => None,
            BootstrapSource::Restored(restored) => {
                let from_store =
                    valid.spec.bootstrap.as_ref().and_then(|own| own.until.as_ref().and(own.from_store.clone()));
                Some(Bootstrap { from_store, ..same_backup(restored)? })
            }
            _ => return None,
        };
        // A new shard takes over a part of the data, so it starts with the size that shard 0 has grown to.
        let spec = self.spec(shard.number, bootstrap, &valid.spec.storage.size);
        let metadata = valid.metadata(shard.name.clone());
        Some(Write::Create(Box::new(KvsStore { metadata, spec, status: None })))
    }

    fn patch(&self, live: &KvsStore, spec: &KvsStoreSpec) -> Option<Write> {
        let labels = self.valid.labels_with(None);
        let is_owned = live.owner_references().iter().any(|owner| owner.uid == self.valid.owner.uid);
        let is_labelled = labels.iter().all(|(key, value)| live.labels().get(key) == Some(value));
        if live.spec == *spec && (is_owned && is_labelled || self.valid.is_paused()) {
            return None;
        }
        let mut metadata = json!({"uid": live.uid(), "labels": labels});
        if !is_owned {
            metadata["ownerReferences"] = json!([self.valid.owner]);
        }
        Some(Write::Patch(json!({"metadata": metadata, "spec": difference(&json!(live.spec), json!(spec))})))
    }

    /// The spec of a shard: that of the store, with references to the Secrets that only the store creates. Its volumes
    /// have at least `least_size`, unless the store's spec asks for smaller ones.
    fn spec(&self, number: i32, bootstrap: Option<Bootstrap>, least_size: &str) -> KvsStoreSpec {
        let Self { store, valid, plan, secret, .. } = self;
        let storage = &store.spec.storage;
        let least_size = if storage.is_exceeded_by(least_size) { &storage.size } else { least_size };
        let size = max_by_key(least_size, storage.size.as_str(), |size| Amount::parse(size).ok());
        let auth = |auth: &Auth| Auth {
            mode: auth.mode.or(Some(AuthMode::None)),
            token_secret_ref: valid.token_secret.clone(),
            generate_token: None,
            extra_token_keys: None,
        };
        let secret_name = valid.tls.as_ref().map(|tls| tls.secret.clone());
        KvsStoreSpec {
            shards: None,
            shard_of: Some(ShardOf { name: valid.name.clone(), number, secret_name: (*secret).to_owned() }),
            bootstrap,
            archive: store.spec.archive.as_ref().map(Archive::for_shard),
            storage: Storage { size: size.to_owned(), ..store.spec.storage.clone() },
            auth: store.spec.auth.as_ref().map(auth),
            tls: store.spec.tls.as_ref().map(|tls| Tls { secret_name, issuer_ref: None, ..*tls }),
            desired_state: if number < plan.active { store.spec.desired_state } else { DesiredState::Hibernated },
            ready_when_hibernated: None,
            ..store.spec.clone()
        }
    }
}

/// The size in a shard's spec, without a growth that has not happened and so can be taken back.
fn granted_size(shard: &KvsStore) -> &str {
    let size = shard.spec.storage.size.as_str();
    let capacity = shard.status.as_ref().and_then(|status| status.storage.as_ref()?.capacity.as_deref());
    min_by_key(size, capacity.unwrap_or(size), |size| Amount::parse(size).ok())
}

/// Returns a problem if the further shards can't be restored, because the backup of shard 0 is unknown.
pub(super) fn unknown_backup(source: &BootstrapSource) -> Option<Problem> {
    let BootstrapSource::Restored(restored) = source else { return None };
    let message = "it is unknown which backup was the newest when shard 0 was restored; create a store with another name, \
                   and with the path of one backup in spec.bootstrap";
    same_backup(restored).is_none().then(|| Problem::degrades(reasons::BACKUP_AMBIGUOUS, message))
}

/// Names the directory of a restored backup; `None` if it is unknown which backup was the newest.
fn same_backup(restored: &Restored) -> Option<Bootstrap> {
    let path = if restored.newest.is_some() { restored.newest_path.clone()? } else { restored.path.clone() };
    let until = if restored.until.is_some() { Some(restored.point.clone()?) } else { None };
    let rest = Bootstrap { until, ..Bootstrap::default() };
    Some(match restored.object_storage.clone() {
        Some(bucket) => Bootstrap { object_storage: Some(ObjectStorage { path: Some(path), ..bucket }), ..rest },
        None => {
            let directory = BackupDirectory { claim_name: restored.claim_name.clone(), path };
            Bootstrap { persistent_volume_claim: Some(directory), ..rest }
        }
    })
}

/// A merge patch that turns `live` into `wanted`.
fn difference(live: &Value, wanted: Value) -> Value {
    let (Value::Object(live), Value::Object(wanted)) = (live, &wanted) else { return wanted };
    let removed = live.keys().filter(|key| !wanted.contains_key(*key)).map(|key| (key.clone(), Value::Null));
    let changed = wanted.iter().filter(|(key, value)| live.get(*key) != Some(value));
    let changed =
        changed.map(|(key, value)| (key.clone(), difference(live.get(key).unwrap_or(&Value::Null), value.clone())));
    Value::Object(removed.chain(changed).collect::<Map<_, _>>())
}
