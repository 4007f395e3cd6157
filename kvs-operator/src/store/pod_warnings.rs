//! Reads from events why a pod does not start, or why a StatefulSet can't create one.
//!
//! Invariant: the events of a store are listed at most once in `INTERVAL`, because each list scans its namespace.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Event;
use kube::runtime::reflector::ObjectRef;

use super::observed::Observed;
use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::diagnosis::{has_started, is_ready};
use crate::error::Error;
use crate::runtime::cluster::Cluster;

const INTERVAL: Duration = Duration::from_secs(60);

/// The last warnings of all stores.
#[derive(Default)]
pub(super) struct PodWarnings {
    /// Never locked across an await.
    lists: Mutex<HashMap<ObjectRef<KvsStore>, Listed>>,
}

#[derive(Clone)]
struct Listed {
    at: Instant,
    by_uid: HashMap<String, String>,
}

impl PodWarnings {
    /// The warning of each pod that has not started, and of a StatefulSet that lacks a pod, by their names.
    pub(super) async fn read(
        &self,
        cluster: &Cluster,
        store: &ValidStore,
        observed: &Observed,
    ) -> Result<BTreeMap<String, String>, Error> {
        let lacks_pod = observed.pods.len() < usize::from(store.members);
        let set = observed.stateful_set.iter().filter(|_| lacks_pod).map(|set| &set.metadata);
        let pods = observed.pods.iter().filter(|pod| !has_started(pod) && !is_ready(pod)).map(|pod| &pod.metadata);
        let waiting: Vec<_> =
            set.chain(pods).filter_map(|object| object.name.clone().zip(object.uid.clone())).collect();
        if waiting.is_empty() {
            return Ok(BTreeMap::new());
        }

        let recent = self.lists().get(&store.reference()).filter(|listed| listed.at.elapsed() < INTERVAL).cloned();
        let listed = match recent {
            Some(listed) => listed,
            None => list(cluster, &store.namespace, &waiting).await?,
        };

        let warnings = waiting.into_iter().filter_map(|(name, uid)| Some((name, listed.by_uid.get(&uid)?.clone())));
        let warnings = warnings.collect();
        self.lists().insert(store.reference(), listed);
        Ok(warnings)
    }

    /// Forgets the stores for which `exists` is false.
    pub(super) fn retain(&self, exists: impl Fn(&ObjectRef<KvsStore>) -> bool) {
        self.lists().retain(|store, _| exists(store));
    }

    fn lists(&self) -> MutexGuard<'_, HashMap<ObjectRef<KvsStore>, Listed>> {
        // The map is consistent between any two calls, so it is usable after a panic in another thread.
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lists the events of `objects`, which are pairs of a name and a uid.
async fn list(cluster: &Cluster, namespace: &str, objects: &[(String, String)]) -> Result<Listed, Error> {
    let mut by_uid = HashMap::new();
    for (_, uid) in objects {
        // Select by uid, because the events of a former object with this name outlive that object.
        let fields = format!("involvedObject.uid={uid}");
        let events = match cluster.objects::<Event>(namespace).list_by_fields(&fields).await {
            // Without the permission, the status only lacks a detail.
            Err(error) if error.is_refusal() => break,
            events => events?,
        };
        by_uid.extend(last_warning(&events).map(|warning| (uid.clone(), warning)));
    }
    Ok(Listed { at: Instant::now(), by_uid })
}

/// The reason and message of the last event, if it is a warning. Times have whole seconds, so a warning wins a tie.
fn last_warning(events: &[Event]) -> Option<String> {
    let is_warning = |event: &Event| event.type_.as_deref() == Some("Warning");
    let time = |event: &Event| event.last_timestamp.as_ref().map(|time| time.0);
    let last = events.iter().max_by_key(|event| (time(event), is_warning(event))).filter(|last| is_warning(last))?;
    Some(format!("{}: {}", last.reason.as_deref()?, last.message.as_deref()?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_warning_counts_only_until_a_later_event() {
        let event = |kind: &str, reason: &str, second: u8| -> Event {
            let time = format!("2026-03-01T12:00:0{second}Z");
            let event = json!({"metadata": {}, "involvedObject": {}, "type": kind, "reason": reason, "message": "text",
                               "lastTimestamp": time});
            serde_json::from_value(event).unwrap()
        };
        let failed = || event("Warning", "FailedMount", 2);
        assert_eq!(last_warning(&[failed(), event("Normal", "Scheduled", 2)]).as_deref(), Some("FailedMount: text"));
        assert_eq!(last_warning(&[event("Normal", "Pulling", 3), failed()]), None);
    }
}
