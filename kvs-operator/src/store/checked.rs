//! Remembers which managed resources match their manifests, so that a reconcile can skip their dry runs and reads.
//!
//! Invariants:
//! * The memory only says "do nothing". Each write and each deletion follows a live read, so a late watch only delays
//!   a repair.
//! * Only a successful write or a matching dry run is remembered, and only for `LIFETIME`.
//! * The memory has hashes of metadata, and never the content of an object.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::api::ObjectMeta;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt as _};
use serde_json::json;
use tokio::time::Instant;

use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::names;

/// How long a check counts, because admission rules change. An idle store is reconciled every 30 to 60 minutes.
const LIFETIME: Duration = Duration::from_mins(30);
/// The kinds whose `resourceVersion` changes with a busy status.
const KINDS_WITH_STATUS: [&str; 3] = ["StatefulSet", "PodDisruptionBudget", "Deployment"];

/// The checks of all stores.
#[derive(Default)]
pub struct Checked {
    /// Never locked across an await.
    tables: Mutex<Tables>,
}

#[derive(Default)]
struct Tables {
    /// The state of each watch, by its kind.
    watched: HashMap<String, Watched>,
    checks: HashMap<ObjectRef<KvsStore>, HashMap<ObjectId, Check>>,
}

#[derive(Default)]
struct Watched {
    versions: HashMap<ObjectId, Version>,
    /// The manifest hash of each write whose event has not arrived yet.
    own_writes: HashMap<ObjectId, String>,
}

/// A hash of the kind, the namespace and the name of an object.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct ObjectId(u64);

/// A hash that changes with each change of an object, except for the status of `KINDS_WITH_STATUS`.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version(u64);

struct Check {
    manifest_hash: u64,
    /// `None` for an unwanted object that does not exist.
    version: Option<Version>,
    at: Instant,
}

/// An object of a store, and the state that it should have.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    pub(super) store: &'a ValidStore,
    pub(super) kind: &'a str,
    pub(super) name: &'a str,
    /// A text that changes with the manifest, usually its hash; `None` if the object should not exist.
    pub(super) manifest: Option<&'a str>,
}

impl Checked {
    /// Records an event of the watch of a kind. Returns whether it may give a reconcile something to do.
    pub fn note<K: Resource>(&self, kind: &str, event: &Event<K>) -> bool {
        let mut tables = self.tables();
        let watched = tables.watched.entry(kind.to_owned()).or_default();
        match event {
            Event::Init => *watched = Watched::default(),
            Event::InitDone => {}
            Event::Delete(object) => _ = watched.versions.remove(&ObjectId::of(kind, object.meta())),
            Event::InitApply(object) | Event::Apply(object) => {
                let id = ObjectId::of(kind, object.meta());
                let version = Version::of(kind, object.meta());
                let has_changed = watched.versions.insert(id, version) != Some(version);

                let own_write = watched.own_writes.remove(&id);
                let is_own = own_write.is_some_and(|hash| object.annotations().get(names::APPLIED_HASH) == Some(&hash));
                return has_changed && !is_own;
            }
        }
        true
    }

    /// Announces the write of a changed manifest, whose event needs no reconcile. That event may arrive before the
    /// response.
    pub(super) fn expect_write(&self, wanted: Wanted<'_>) {
        if let (Some(watched), Some(hash)) = (self.tables().watched.get_mut(wanted.kind), wanted.manifest) {
            watched.own_writes.insert(wanted.id(), hash.to_owned());
        }
    }

    /// Takes back [`Self::expect_write`] after an error.
    pub(super) fn cancel_write(&self, wanted: Wanted<'_>) {
        if let Some(watched) = self.tables().watched.get_mut(wanted.kind) {
            watched.own_writes.remove(&wanted.id());
        }
    }

    /// Whether the watch reports an object as it was at its last check, so that it needs no read.
    pub(super) fn is_unchanged_in_watch(&self, wanted: Wanted<'_>) -> bool {
        let tables = self.tables();
        let Some(watched) = tables.watched.get(wanted.kind) else { return false };
        tables.has_check(wanted, watched.versions.get(&wanted.id()).copied())
    }

    /// Whether a live object is as it was at its last check, so that it needs no dry run.
    pub(super) fn is_unchanged(&self, wanted: Wanted<'_>, live: &ObjectMeta) -> bool {
        self.tables().has_check(wanted, Some(Version::of(wanted.kind, live)))
    }

    /// Remembers that a request has just found `live` to be as wanted.
    pub(super) fn remember(&self, wanted: Wanted<'_>, live: Option<&ObjectMeta>) {
        let version = live.map(|live| Version::of(wanted.kind, live));
        let check = Check { manifest_hash: hash_of(wanted.manifest), version, at: Instant::now() };
        self.tables().checks.entry(wanted.store.reference()).or_default().insert(wanted.id(), check);
    }

    /// Forgets the stores for which `exists` is false.
    pub(super) fn retain(&self, exists: impl Fn(&ObjectRef<KvsStore>) -> bool) {
        self.tables().checks.retain(|store, _| exists(store));
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        // The tables are consistent between any two calls, so they are usable after a panic in another thread.
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tables {
    fn has_check(&self, wanted: Wanted<'_>, version: Option<Version>) -> bool {
        let check = self.checks.get(&wanted.store.reference()).and_then(|checks| checks.get(&wanted.id()));
        check.is_some_and(|check| {
            check.manifest_hash == hash_of(wanted.manifest) && check.version == version && check.at.elapsed() < LIFETIME
        })
    }
}

impl Wanted<'_> {
    fn id(self) -> ObjectId {
        ObjectId::new(self.kind, &self.store.namespace, self.name)
    }
}

impl ObjectId {
    fn new(kind: &str, namespace: &str, name: &str) -> Self {
        Self(hash_of((kind, namespace, name)))
    }

    fn of(kind: &str, object: &ObjectMeta) -> Self {
        Self::new(kind, object.namespace.as_deref().unwrap_or_default(), object.name.as_deref().unwrap_or_default())
    }
}

impl Version {
    fn of(kind: &str, object: &ObjectMeta) -> Self {
        if !KINDS_WITH_STATUS.contains(&kind) {
            return Self(hash_of((&object.uid, &object.resource_version)));
        }

        let owners = json!(object.owner_references).to_string();
        let is_deleted = object.deletion_timestamp.is_some();
        Self(hash_of((&object.uid, object.generation, &object.labels, &object.annotations, owners, is_deleted)))
    }
}

fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::fixture::archived;

    #[tokio::test(start_paused = true)]
    async fn a_check_ends_with_its_lifetime_and_with_its_store() {
        let store = &archived();
        let wanted = Wanted { store, kind: "Service", name: "orders", manifest: Some("a") };
        let live = ObjectMeta::default();
        let checked = Checked::default();

        checked.remember(wanted, Some(&live));
        assert!(checked.is_unchanged(wanted, &live));
        tokio::time::advance(LIFETIME).await;
        assert!(!checked.is_unchanged(wanted, &live));

        checked.remember(wanted, Some(&live));
        checked.retain(|_| false);
        assert!(!checked.is_unchanged(wanted, &live));
    }
}
