//! Writes the events of an object to the API server and the log, and detects whether the object's status must be
//! written.
//!
//! Invariant: an event that can't be written is dropped. It does not cause another reconcile.

use kube::ResourceExt;
use kube::runtime::events::{Event as KubernetesEvent, EventType, Recorder, Reporter as Sender};
use serde::Serialize;
use serde_json::json;

use super::cluster::{Cluster, Namespaced};
use crate::crd::KvsStore;
use crate::error::with_timeout;
use crate::names;
use crate::redaction::redact;

/// The maximum length of an event's note in the API server, in bytes.
const NOTE_LIMIT_BYTES: usize = 1024;

/// A Kubernetes event to record for an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// Normal, or a warning that needs a user's attention.
    pub severity: EventType,
    /// The machine-readable reason.
    pub reason: String,
    /// The message. The Kubernetes event contains only the first 1,024 bytes.
    pub note: String,
}

impl Event {
    /// A normal event.
    #[must_use]
    pub fn normal(reason: impl Into<String>, note: impl Into<String>) -> Self {
        Self { severity: EventType::Normal, reason: reason.into(), note: note.into() }
    }

    /// A warning event.
    #[must_use]
    pub fn warning(reason: impl Into<String>, note: impl Into<String>) -> Self {
        Self { severity: EventType::Warning, reason: reason.into(), note: note.into() }
    }
}

/// Writes `events` to the API server and to the log.
pub(crate) async fn record<K: Namespaced>(cluster: &Cluster, object: &K, events: Vec<Event>) {
    for Event { severity, reason, note } in events {
        let mut note = redact(&note);
        note.truncate(note.floor_char_boundary(NOTE_LIMIT_BYTES));
        let (store, kind, name) = subject::<K>(&object.namespace().unwrap_or_default(), &object.name_any());
        tracing::info!(store, kind, object = name, reason, "{note}");
        let event = KubernetesEvent {
            type_: severity,
            reason,
            note: Some(note),
            action: "Reconcile".to_owned(),
            secondary: None,
        };
        // A recorder merges events that have the same reason, even if their messages differ. So each event gets its
        // own recorder.
        let sender = Sender { controller: names::OPERATOR.to_owned(), instance: cluster.pod_name.clone() };
        let recorder = Recorder::new(cluster.client.clone(), sender);
        let written =
            with_timeout("writing an event".to_owned(), recorder.publish(&event, &object.object_ref(&()))).await;
        cluster.metrics.count_write("Event", "create", written.as_ref().map(drop));
        if let Err(error) = written {
            tracing::debug!(store, kind, object = name, %error, "an event could not be written");
        }
    }
}

/// The fields that name an object in the log: `store` for a KvsStore, `kind` and `object` for any other kind.
pub(super) fn subject<K: Namespaced>(namespace: &str, name: &str) -> (Option<String>, Option<String>, Option<String>) {
    let (kind, name) = (K::kind(&()), format!("{namespace}/{name}"));
    if kind == <KvsStore as kube::Resource>::kind(&()) {
        (Some(name), None, None)
    } else {
        (None, Some(kind.into_owned()), Some(name))
    }
}

/// Whether an object's status already equals the new status. Ignores conditions that other programs added.
#[must_use]
pub(crate) fn has_status(object: &impl Serialize, status: &impl Serialize) -> bool {
    let (mut found, status) = (json!(object)["status"].take(), json!(status));
    if let (Some(found), Some(own)) = (found["conditions"].as_array_mut(), status["conditions"].as_array()) {
        found.retain(|found| own.iter().any(|own| own["type"] == found["type"]));
    }
    found == status
}
