//! `Cluster`: calls to the API server.
//!
//! Invariants: each call has a time limit. Each write is counted, except for dry runs. Reads and applies are repeated if the
//! API server fails for a moment: a reconcile makes some 20 calls, and one failure among them would repeat them all.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::{Error, with_timeout};
use crate::names;
use crate::telemetry::metrics::Metrics;

/// The maximum number of attempts for a call that can be repeated.
const ATTEMPTS: u32 = 4;
/// The delay before the second attempt. It grows with each attempt.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A namespaced kind that has a Rust type.
pub trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned
{
}

impl<K> Namespaced for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned
{
}

/// Whether an apply is a dry run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Store the object.
    Write,
    /// Only return the result.
    DryRun,
}

/// Makes calls to the API server.
#[derive(Clone)]
pub struct Cluster {
    /// The client for watches and events, which make their own calls.
    pub client: Client,
    /// Counts the writes.
    pub metrics: Arc<Metrics>,
}

/// The objects of one kind in one namespace.
pub struct Objects<K> {
    api: Api<K>,
    kind: String,
    namespace: String,
    metrics: Arc<Metrics>,
}

impl Cluster {
    /// Objects that have a Rust type.
    #[must_use]
    pub fn objects<K: Namespaced>(&self, namespace: &str) -> Objects<K> {
        self.with_api(Api::namespaced(self.client.clone(), namespace), &K::kind(&()), namespace)
    }

    /// Objects of any kind, without a Rust type.
    #[must_use]
    pub fn objects_of(&self, kind: &ApiResource, namespace: &str) -> Objects<DynamicObject> {
        self.with_api(Api::namespaced_with(self.client.clone(), namespace, kind), &kind.kind, namespace)
    }

    fn with_api<K>(&self, api: Api<K>, kind: &str, namespace: &str) -> Objects<K> {
        let (kind, namespace) = (kind.to_owned(), namespace.to_owned());
        Objects { api, kind, namespace, metrics: Arc::clone(&self.metrics) }
    }
}

impl<K: Clone + Debug + DeserializeOwned> Objects<K> {
    /// Reads an object; `None` if it does not exist.
    ///
    /// # Errors
    /// When the API server refuses the call or does not respond.
    pub async fn get(&self, name: &str) -> Result<Option<K>, Error> {
        // Older CRDs accept any text as the name of a Secret or backup. In the path of a call, such a name could
        // address another object.
        if !names::is_object_name(name) {
            return Ok(None);
        }
        repeated(self.action("reading", name), || self.api.get_opt(name)).await
    }

    /// Reads the objects with these labels.
    ///
    /// # Errors
    /// When the API server refuses the call or does not respond.
    pub async fn list(&self, labels: &str) -> Result<Vec<K>, Error> {
        let action = format!("listing the {}s of {} with {labels}", self.kind, self.namespace);
        let parameters = ListParams::default().labels(labels);
        Ok(repeated(action, || self.api.list(&parameters)).await?.items)
    }

    /// Creates or changes an object by server-side apply.
    ///
    /// # Errors
    /// When the API server refuses the object or does not respond.
    pub async fn apply(&self, name: &str, object: &(impl Serialize + Debug), mode: Mode) -> Result<K, Error> {
        // Strict validation: an unknown field is a bug of the operator.
        let mut parameters = PatchParams::apply(names::OPERATOR).force().validation_strict();
        parameters.dry_run = mode == Mode::DryRun;
        let body = Patch::Apply(object);
        let applied = repeated(self.action("applying", name), || self.api.patch(name, &parameters, &body)).await;
        if mode == Mode::Write {
            self.metrics.count_write(&self.kind, "apply", applied.as_ref().map(drop));
        }
        applied
    }

    /// Creates an object, unless one with its name exists.
    ///
    /// # Errors
    /// When the API server refuses the object or does not respond.
    pub async fn create(&self, name: &str, object: &K) -> Result<(), Error>
    where
        K: Serialize,
    {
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
    pub async fn merge(&self, name: &str, patch: &Value) -> Result<K, Error> {
        let parameters = PatchParams { field_manager: Some(names::OPERATOR.to_owned()), ..PatchParams::default() };
        let body = Patch::Merge(patch);
        let patched = with_timeout(self.action("patching", name), self.api.patch(name, &parameters, &body)).await;
        self.metrics.count_write(&self.kind, "patch", patched.as_ref().map(drop));
        patched
    }

    /// Writes the status of an object; `None` if the object no longer exists.
    ///
    /// # Errors
    /// When the API server refuses the status or does not respond.
    pub async fn apply_status(&self, name: &str, object: &Value) -> Result<Option<K>, Error> {
        let parameters = PatchParams::apply(names::OPERATOR).force();
        let action = self.action("writing the status of", name);
        let body = Patch::Apply(object);
        let written = repeated(action, || self.api.patch_status(name, &parameters, &body)).await;
        self.metrics.count_write(&format!("{}/status", self.kind), "apply", written.as_ref().map(drop));
        match written {
            Err(error) if error.status_code() == Some(404) => Ok(None),
            written => written.map(Some),
        }
    }

    /// Deletes the object with this uid. It is not an error if the object no longer exists.
    ///
    /// # Errors
    /// When the API server refuses the call or does not respond.
    pub async fn delete(&self, name: &str, uid: Option<String>) -> Result<(), Error> {
        let parameters = DeleteParams::background().preconditions(Preconditions { uid, resource_version: None });
        let deleted = with_timeout(self.action("deleting", name), self.api.delete(name, &parameters)).await;
        self.metrics.count_write(&self.kind, "delete", deleted.as_ref().map(drop));
        match deleted {
            // A conflict means that the name belongs to an object with another uid.
            Err(error) if matches!(error.status_code(), Some(404 | 409)) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    fn action(&self, what: &str, name: &str) -> String {
        format!("{what} {} {}/{name}", self.kind, self.namespace)
    }
}

/// Makes a call that can be repeated, again if it fails briefly.
async fn repeated<T, F>(action: String, call: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = kube::Result<T>>,
{
    for attempt in 1..ATTEMPTS {
        match with_timeout(action.clone(), call()).await {
            Err(error) if error.is_transient() => tokio::time::sleep(RETRY_DELAY * attempt).await,
            result => return result,
        }
    }
    with_timeout(action, call()).await
}
