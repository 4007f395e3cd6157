//! Watches the API server, to fill the caches of the custom resources and to trigger reconciles. This module never
//! writes to the API server.
//!
//! Invariants: each watch has its own back-off. Watch errors never enter a controller's queue, because an error there
//! would pause all other watches. A watch that restarts triggers a reconcile of every owner, because objects may have
//! been deleted in the meantime.

use std::sync::Arc;

use futures::{Stream, StreamExt, future, stream};
use kube::api::ApiResource;
use kube::core::{DeserializeGuard, DynamicResourceScope};
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use kvs_protocol::secrets::without_input;
use tokio::sync::watch;

use super::cluster::{Namespaced, Object};
use crate::names;
use crate::redaction::redact;
use crate::telemetry::metrics::Metrics;

/// The number of objects in one page of a list request. Pages are small because responses include `managedFields`,
/// which take 80 MiB for 500 objects. The caches drop `managedFields`, so a page of 500 objects would need more memory
/// than all caches together.
const PAGE: u32 = 50;

/// Creates the watches.
pub(crate) struct Watches {
    /// Access to the API server.
    pub client: Client,
    /// The namespace to watch; `None` means all.
    pub namespace: Option<String>,
    /// The metrics that count watch errors.
    pub metrics: Arc<Metrics>,
}

impl Watches {
    /// Watches a custom resource of the operator. An object that this version of the operator can't parse is logged and
    /// ignored. Returns:
    /// * the cache of the objects;
    /// * a receiver that reports whether the initial list is complete;
    /// * the stream that triggers reconciles.
    pub(crate) fn objects<K: Namespaced>(
        &self,
    ) -> (Store<K>, watch::Receiver<Option<bool>>, impl Stream<Item = watcher::Result<K>> + Send + 'static) {
        let (cache, writer) = reflector::store();
        let api: Api<DeserializeGuard<K>> = match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        };
        let events = self.events(watcher(api, watcher::Config::default().page_size(PAGE)), &K::kind(&()));
        let readable = events.filter_map(|event| future::ready(event.ok().and_then(readable).map(Ok)));
        // `Store::wait_until_ready` is not usable here: it wakes only one task, and the controller already waits on it.
        let (listed, is_listed) = watch::channel(None);
        let events = readable.reflect(writer).inspect(move |event| {
            if matches!(event, Ok(watcher::Event::InitDone)) {
                listed.send_replace(Some(true));
            }
        });
        (cache, is_listed, events.applied_objects())
    }

    /// Watches one kind of managed resource. When an object is created, changed or deleted, the stream yields its
    /// owners. The owners are found through both the owner references and `labels`, because a user may have removed
    /// either. `owners` is the cache of all owners.
    ///
    /// The cluster may lack this kind. The returned receiver reports whether the kind exists. Its value is `None` until
    /// the API server has responded.
    ///
    /// `K` is `PartialObjectMeta` if the metadata is enough. `note` gets each event first, and returns whether the event
    /// needs a reconcile.
    pub(crate) fn owners_of<O, K, F>(
        &self,
        kind: &ApiResource,
        labels: &'static [&'static str],
        owners: Store<O>,
        note: F,
    ) -> (watch::Receiver<Option<bool>>, impl Stream<Item = ObjectRef<O>> + Send + 'static + use<O, K, F>)
    where
        O: Namespaced,
        K: Object + Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
        F: Fn(&watcher::Event<K>) -> bool + Send + 'static,
    {
        use watcher::Event::{Apply, Delete, Init, InitApply, InitDone};
        let (report_exists, kind_exists) = watch::channel(None);
        let api: Api<K> = match &self.namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, kind),
            None => Api::all_with(self.client.clone(), kind),
        };
        let config = watcher::Config::default().labels(names::MANAGED_SELECTOR).page_size(PAGE);
        let triggers = self.events(watcher(api, config), &kind.kind).flat_map(move |event| {
            let exists = match &event {
                Ok(_) => Some(true),
                Err(error) => code(error).filter(|code| matches!(code, 403 | 404)).map(|_| false),
            };
            report_exists.send_if_modified(|known| exists.is_some() && std::mem::replace(known, exists) != exists);
            stream::iter(match event {
                Ok(event) if !note(&event) => Vec::new(),
                Ok(Apply(object) | InitApply(object) | Delete(object)) => owners_in(&object, labels),
                Ok(InitDone) => owners.state().iter().map(|owner| ObjectRef::from_obj(owner.as_ref())).collect(),
                Ok(Init) | Err(_) => Vec::new(),
            })
        });
        (kind_exists, triggers)
    }

    /// Wraps a watch stream so that it counts and logs each error, and then continues.
    fn events<K: Resource + Send + 'static, S>(
        &self,
        events: S,
        kind: &str,
    ) -> impl Stream<Item = watcher::Result<watcher::Event<K>>> + Send + 'static + use<K, S>
    where
        S: Stream<Item = watcher::Result<watcher::Event<K>>> + Send + 'static,
    {
        let (metrics, kind) = (Arc::clone(&self.metrics), kind.to_owned());
        metrics.expect_watch(&kind);
        // kube emits the `Init` event before each list request. Hold back `Init` until the API server has responded.
        // Otherwise each failed request would reset the back-off.
        let mut has_begun = false;
        let events = events.flat_map(move |event| {
            let is_init = matches!(event, Ok(watcher::Event::Init));
            let init =
                (std::mem::replace(&mut has_begun, is_init) && event.is_ok()).then_some(Ok(watcher::Event::Init));
            stream::iter(init.into_iter().chain((!is_init).then_some(event)))
        });
        events.default_backoff().modify(|object: &mut K| object.meta_mut().managed_fields = None).inspect(
            move |event| {
                if let Err(error) = event {
                    report(&metrics, &kind, error);
                }
            },
        )
    }
}

/// The owners that `object` names in its owner references or in the values of `labels`.
fn owners_in<O: Namespaced>(object: &impl ResourceExt, labels: &[&str]) -> Vec<ObjectRef<O>> {
    let Some(namespace) = object.namespace() else { return Vec::new() };
    let references = object.owner_references().iter().filter(|owner| owner.kind == O::kind(&()));
    let mut names: Vec<&str> = references.map(|owner| owner.name.as_str()).collect();
    names.extend(labels.iter().filter_map(|label| object.labels().get(*label)).map(String::as_str));
    names.dedup();
    names.into_iter().map(|name| ObjectRef::new(name).within(&namespace)).collect()
}

/// Unwraps the object of an event; `None` if this version of the operator can't parse the object.
fn readable<K>(event: watcher::Event<DeserializeGuard<K>>) -> Option<watcher::Event<K>> {
    use watcher::Event::{Apply, Delete, Init, InitApply, InitDone};
    let read = |DeserializeGuard(object): DeserializeGuard<K>| {
        object
            .inspect_err(|unreadable| {
                let [namespace, name] = [&unreadable.metadata.namespace, &unreadable.metadata.name]
                    .map(|part| part.as_deref().unwrap_or_default());
                tracing::error!(
                    object = %format!("{namespace}/{name}"),
                    error = without_input(&unreadable.error),
                    "this version of the operator can't read the object; upgrade the operator to the version of its CRD"
                );
            })
            .ok()
    };
    match event {
        Apply(object) => read(object).map(Apply),
        InitApply(object) => read(object).map(InitApply),
        Delete(object) => read(object).map(Delete),
        Init => Some(Init),
        InitDone => Some(InitDone),
    }
}

/// The HTTP status of the API server's response.
fn code(error: &watcher::Error) -> Option<u16> {
    match error {
        watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status))
        | watcher::Error::WatchError(status) => Some(status.code),
        _ => None,
    }
}

/// Counts and logs an error of a watch, with advice. Two errors are normal and are logged at debug level: an expired
/// resource version, and a missing optional CRD such as PodMonitor.
fn report(metrics: &Metrics, kind: &str, error: &watcher::Error) {
    let code = code(error);
    let error = redact(&error.to_string());
    let is_own = kind.starts_with("Kvs");
    if code == Some(410) || (code == Some(404) && !is_own) {
        tracing::debug!(kind, %error, "the watch starts again");
        return;
    }
    metrics.count_watch_error(kind);
    match code {
        Some(404) => tracing::error!(
            kind,
            "the cluster has no CRD for this kind; install the CRDs: kubectl apply --server-side -f deploy/crds.yaml, or helm \
             with crds.enabled=true"
        ),
        Some(403) => {
            tracing::error!(kind, %error, "the operator's service account may not watch this kind; install its roles")
        }
        _ => tracing::warn!(kind, %error, "the watch failed and starts again"),
    }
}
