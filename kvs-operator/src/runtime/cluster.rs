//! Reads and writes objects in the API server on behalf of the reconcilers.
//!
//! Invariants: each call has a time limit. Each write is counted in the metrics, except for dry runs. Reads and applies
//! are retried after a transient failure, so that one failed call does not repeat a whole reconcile.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::{Error, with_timeout};
use crate::names;
use crate::telemetry::metrics::Metrics;

/// The maximum number of attempts for an idempotent call.
const ATTEMPTS: u32 = 4;
/// The delay before the second attempt. It grows with each attempt.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The traits that an object needs for calls to the API server.
pub(crate) trait Object: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<K: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static> Object for K {}

/// A namespaced kind that has a Rust type.
pub(crate) trait Namespaced: Object + Resource<DynamicType = (), Scope = NamespaceResourceScope> {}

impl<K: Object + Resource<DynamicType = (), Scope = NamespaceResourceScope>> Namespaced for K {}

/// Whether an apply is a dry run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Store the object.
    Write,
    /// Return the resulting object without storing it.
    DryRun,
}

/// Makes calls to the API server.
#[derive(Clone)]
pub struct Cluster {
    /// The client for watches and events, which make their own calls.
    pub client: Client,
    /// The metrics in which writes are counted.
    pub metrics: Arc<Metrics>,
    /// The name of the operator's pod, as the source of events.
    pub pod_name: Option<String>,
}

/// A client for the objects of one kind in one namespace.
pub(crate) struct Objects<K> {
    api: Api<K>,
    kind: String,
    namespace: String,
    metrics: Arc<Metrics>,
}

impl Cluster {
    /// Returns a client for the objects of a kind that has a Rust type.
    #[must_use]
    pub(crate) fn objects<K: Namespaced>(&self, namespace: &str) -> Objects<K> {
        self.with_api(Api::namespaced(self.client.clone(), namespace), &K::kind(&()), namespace)
    }

    /// Returns a client for the objects of any kind, as untyped JSON.
    #[must_use]
    pub(crate) fn objects_of(&self, kind: &ApiResource, namespace: &str) -> Objects<DynamicObject> {
        self.with_api(Api::namespaced_with(self.client.clone(), namespace, kind), &kind.kind, namespace)
    }

    /// Writes the status of an object. Returns the object as the API server stored it; `None` if it no longer exists.
    ///
    /// # Errors
    /// When the API server refuses the status or does not respond.
    pub(crate) async fn write_status<K: Namespaced>(
        &self,
        object: &K,
        status: &impl Serialize,
    ) -> Result<Option<K>, Error> {
        let (name, objects) = (object.name_any(), self.objects::<K>(&object.namespace().unwrap_or_default()));
        // Include the uid, so that the API server rejects the write if the object was recreated under the same name.
        let metadata = json!({"name": name, "namespace": objects.namespace, "uid": object.uid()});
        let body =
            json!({"apiVersion": K::api_version(&()), "kind": objects.kind, "metadata": metadata, "status": status});
        let (parameters, body) = (PatchParams::apply(names::OPERATOR).force(), Patch::Apply(body));
        let action = objects.action("writing the status of", &name);
        let written = with_retries(action, || objects.api.patch_status(&name, &parameters, &body)).await;
        self.metrics.count_write(&format!("{}/status", objects.kind), "apply", written.as_ref().map(drop));
        match written {
            Err(error) if error.status_code() == Some(404) => Ok(None),
            written => written.map(Some),
        }
    }

    fn with_api<K>(&self, api: Api<K>, kind: &str, namespace: &str) -> Objects<K> {
        let (kind, namespace) = (kind.to_owned(), namespace.to_owned());
        Objects { api, kind, namespace, metrics: Arc::clone(&self.metrics) }
    }
}

impl<K: Object> Objects<K> {
    /// Reads an object; `None` if it does not exist.
    ///
    /// # Errors
    /// When the API server refuses the call or does not respond.
    pub(crate) async fn get(&self, name: &str) -> Result<Option<K>, Error> {
        // Older CRDs accept any text as the name of a Secret or backup. In the URL path of an API call, an invalid name
        // could address another object.
        if !names::is_object_name(name) {
            return Ok(None);
        }
        with_retries(self.action("reading", name), || self.api.get_opt(name)).await
    }

    /// Lists the objects that match the label selector `labels`.
    ///
    /// # Errors
    /// When the API server refuses the call or does not respond.
    pub(crate) async fn list(&self, labels: &str) -> Result<Vec<K>, Error> {
        let action = format!("listing the {}s of {} with {labels}", self.kind, self.namespace);
        let parameters = ListParams::default().labels(labels);
        Ok(with_retries(action, || self.api.list(&parameters)).await?.items)
    }

    /// Lists the objects that match the field selector `fields`.
    pub(crate) async fn list_by_fields(&self, fields: &str) -> Result<Vec<K>, Error> {
        let action = format!("listing the {}s of {} with {fields}", self.kind, self.namespace);
        let parameters = ListParams::default().fields(fields);
        Ok(with_retries(action, || self.api.list(&parameters)).await?.items)
    }

    /// Creates or changes an object by server-side apply.
    ///
    /// # Errors
    /// When the API server refuses the object or does not respond.
    pub(crate) async fn apply(&self, name: &str, object: &(impl Serialize + Debug), mode: Mode) -> Result<K, Error> {
        // Use strict validation, because an unknown field would be a bug in the operator.
        let mut parameters = PatchParams::apply(names::OPERATOR).force().validation_strict();
        parameters.dry_run = mode == Mode::DryRun;
        let body = Patch::Apply(object);
        let applied = with_retries(self.action("applying", name), || self.api.patch(name, &parameters, &body)).await;
        if mode == Mode::Write {
            self.metrics.count_write(&self.kind, "apply", applied.as_ref().map(drop));
        }
        applied
    }

    /// Creates an object, unless one with its name exists.
    ///
    /// # Errors
    /// When the API server refuses the object or does not respond.
    pub(crate) async fn create(&self, name: &str, object: &K) -> Result<(), Error> {
        let parameters = PostParams { field_manager: Some(names::OPERATOR.to_owned()), ..PostParams::default() };
        let created = with_timeout(self.action("creating", name), self.api.create(&parameters, object)).await;
        self.metrics.count_write(&self.kind, "create", created.as_ref().map(drop));
        match created {
            Err(error) if error.is_conflict() => Ok(()),
            created => created.map(drop),
        }
    }

    /// Changes some fields of an object.
    ///
    /// # Errors
    /// When the API server refuses the change or does not respond.
    pub(crate) async fn merge(&self, name: &str, patch: &Value) -> Result<K, Error> {
        let parameters = PatchParams { field_manager: Some(names::OPERATOR.to_owned()), ..PatchParams::default() };
        let body = Patch::Merge(patch);
        let patched = with_timeout(self.action("patching", name), self.api.patch(name, &parameters, &body)).await;
        self.metrics.count_write(&self.kind, "patch", patched.as_ref().map(drop));
        patched
    }

    /// Deletes the object `name`. If `uid` is set, deletes the object only if it has this uid. It is not an error if
    /// the object no longer exists.
    ///
    /// # Errors
    /// When the API server refuses the call or does not respond.
    pub(crate) async fn delete(&self, name: &str, uid: Option<String>) -> Result<(), Error> {
        let parameters = DeleteParams::background().preconditions(Preconditions { uid, resource_version: None });
        let deleted = with_timeout(self.action("deleting", name), self.api.delete(name, &parameters)).await;
        self.metrics.count_write(&self.kind, "delete", deleted.as_ref().map(drop));
        match deleted {
            // A conflict (409) means that another object has taken the name, so the object with this uid is already
            // deleted.
            Err(error) if matches!(error.status_code(), Some(404 | 409)) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    fn action(&self, what: &str, name: &str) -> String {
        format!("{what} {} {}/{name}", self.kind, self.namespace)
    }
}

/// Makes an idempotent call, and retries it after a transient failure.
async fn with_retries<T, F: Future<Output = kube::Result<T>>>(
    action: String,
    call: impl Fn() -> F,
) -> Result<T, Error> {
    for attempt in 1..ATTEMPTS {
        match with_timeout(action.clone(), call()).await {
            Err(error) if error.is_transient() => tokio::time::sleep(RETRY_DELAY * attempt).await,
            result => return result,
        }
    }
    with_timeout(action, call()).await
}
