//! Records the pods that a node has evicted, for example for the size of an `emptyDir`. Kubernetes replaces such a pod
//! at once, and its successor shows no trace of it. So the watch of pods notes the eviction, and the next reconcile
//! moves it into an annotation of the StatefulSet.
//!
//! Invariant: the annotation has only evictions of the revision that the StatefulSet rolls out.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use kube::api::DynamicObject;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::names;

/// The annotation of a StatefulSet, with a list of `Eviction`.
const EVICTIONS: &str = "kvs.aryavarth.io/evictions";
/// How many evictions of a store are kept. Three already give the longest wait.
const MAX_EVICTIONS: usize = 16;
/// How many characters of the node's message are kept.
const MESSAGE_LIMIT: usize = 200;

/// The eviction of one pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Eviction {
    pub(super) pod: String,
    pub(super) uid: String,
    pub(super) revision: String,
    pub(super) message: String,
}

impl Eviction {
    fn of(pod: &DynamicObject) -> Option<Self> {
        let status = pod.data.get("status").filter(|status| status["reason"] == "Evicted")?;
        let message = status["message"].as_str().unwrap_or_default().trim().chars().take(MESSAGE_LIMIT).collect();
        Some(Self {
            pod: pod.name_any(),
            uid: pod.uid()?,
            revision: pod.labels().get(names::REVISION)?.clone(),
            message,
        })
    }
}

impl fmt::Display for Eviction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} was evicted ({})", self.pod, self.message)
    }
}

/// The evictions that the watch of pods has reported, until a StatefulSet records them.
#[derive(Default)]
pub struct SeenEvictions {
    /// Never locked across an await.
    by_store: Mutex<HashMap<ObjectRef<KvsStore>, Vec<Eviction>>>,
}

impl SeenEvictions {
    /// Notes the pod in an event of the watch, if it is an evicted member.
    pub fn note(&self, event: &Event<DynamicObject>) {
        let (Event::InitApply(pod) | Event::Apply(pod) | Event::Delete(pod)) = event else { return };
        let (Some(eviction), Some(store)) = (Eviction::of(pod), pod.labels().get(names::INSTANCE)) else { return };

        let store = ObjectRef::new(store).within(&pod.namespace().unwrap_or_default());
        add(self.by_store().entry(store).or_default(), eviction);
    }

    /// The evictions that `set` should record. `revision` is the one that it rolls out, if that is known.
    pub(super) fn of(&self, store: &ValidStore, set: &StatefulSet, revision: Option<&String>) -> Vec<Eviction> {
        let annotation = set.annotations().get(EVICTIONS);
        let mut all: Vec<Eviction> = annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        // A new annotation would be a pending change of a paused store.
        if store.is_paused() || store.group.is_none() {
            return all;
        }

        let counts = |eviction: &Eviction| revision.is_none_or(|revision| *revision == eviction.revision);
        all.retain(counts);
        if let Some(seen) = self.by_store().get_mut(&store.reference()) {
            seen.retain(|eviction| counts(eviction) && !all.contains(eviction));
            for eviction in seen {
                add(&mut all, eviction.clone());
            }
        }
        all
    }

    /// Forgets the stores for which `exists` is false.
    pub(super) fn retain(&self, exists: impl Fn(&ObjectRef<KvsStore>) -> bool) {
        self.by_store().retain(|store, _| exists(store));
    }

    fn by_store(&self) -> MutexGuard<'_, HashMap<ObjectRef<KvsStore>, Vec<Eviction>>> {
        // The map is consistent between any two calls, so it is usable after a panic in another thread.
        self.by_store.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the annotation into the manifest of a StatefulSet.
pub(super) fn record_in(set: &mut StatefulSet, evictions: &[Eviction]) {
    if !evictions.is_empty() {
        set.annotations_mut().insert(EVICTIONS.to_owned(), json!(evictions).to_string());
    }
}

/// Adds an eviction once, in place of the oldest one if the list is full.
fn add(all: &mut Vec<Eviction>, eviction: Eviction) {
    if all.iter().any(|known| known.uid == eviction.uid) {
        return;
    }
    if all.len() >= MAX_EVICTIONS {
        all.remove(0);
    }
    all.push(eviction);
}
