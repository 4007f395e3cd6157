//! Calls the Kubernetes API server: reads objects, creates KvsStores and KvsBackups, patches and deletes KvsStores, and
//! forwards ports of pods. A `Cluster` is bound to one namespace.
//!
//! Invariants: each call names the permission that it needs, and has a time limit. A proxy from the environment is used
//! only where kubectl would use it. No error contains the URL of a proxy, which may include a password.

mod cause;
mod condition;
mod object;
mod port;

use std::error::Error as StdError;
use std::fmt::Debug;
use std::net::IpAddr;
use std::time::Duration;

use futures::FutureExt as _;
use hyper_util::client::proxy::matcher::Matcher;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::client::UpgradeConnectionError;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, Resource};
use kvs_resources::crd::{KvsBackup, KvsBackupSchedule, KvsStore};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use crate::cluster::{ClusterAccess, ClusterError, Permission};
use crate::connection::retry::Retry;
use crate::connection::stream::Stream;
use crate::error::Error;

use cause::with_sources;
pub(crate) use condition::Condition;
pub(crate) use object::{BackupObject, ScheduleObject, StoreObject, json};
use port::ForwardedPort;

/// The `fieldManager` name that this program sends with its writes.
const FIELD_MANAGER: &str = "kubectl-kvs";
/// The `fieldManager` name for annotations. Flux removes the fields of each manager whose name begins with `kubectl`.
const ANNOTATION_MANAGER: &str = "kvs-client";
/// The environment variables from which the `kube` crate reads a proxy if the kubeconfig has none.
const PROXY_VARIABLES: [&str; 2] = ["HTTPS_PROXY", "https_proxy"];
/// The maximum number of objects in a list.
const MAX_OBJECTS: u32 = 500;
/// The API group of this project's custom resources.
pub(crate) const GROUP: &str = "kvs.aryavarth.io";

/// The type of a custom resource, and its plural name.
#[derive(Clone, Copy)]
pub(crate) struct Kind(fn(&()) -> ApiResource, &'static str);
pub(crate) const STORE: Kind = Kind(ApiResource::erase::<KvsStore>, "kvsstores");
pub(crate) const BACKUP: Kind = Kind(ApiResource::erase::<KvsBackup>, "kvsbackups");
const SCHEDULE: Kind = Kind(ApiResource::erase::<KvsBackupSchedule>, "kvsbackupschedules");

/// A namespace and the client for its API server.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) client: Client,
    pub(crate) namespace: String,
    timeout: Duration,
}

impl Cluster {
    /// Creates a client for a namespace, by default the namespace of the kubeconfig's context. This sends no request.
    pub(crate) async fn connect(
        access: &ClusterAccess,
        namespace: Option<String>,
        timeout: Duration,
    ) -> Result<Self, ClusterError> {
        // Choose the TLS provider explicitly, because two dependencies could each install a default. An error means
        // that a provider is already installed.
        let _ = kvs_protocol::crypto::provider().install_default();
        let unusable = |error: &(dyn StdError + 'static)| ClusterError::Kubeconfig(with_sources(error));
        let options = KubeConfigOptions { context: access.context.clone(), ..KubeConfigOptions::default() };
        let mut config = match (&access.kubeconfig, &access.context) {
            (Some(file), _) => {
                let kubeconfig = Kubeconfig::read_from(file).map_err(|error| unusable(&error))?;
                Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(|error| unusable(&error))?
            }
            (None, Some(_)) => Config::from_kubeconfig(&options).await.map_err(|error| unusable(&error))?,
            (None, None) => Config::infer().await.map_err(|error| unusable(&error))?,
        };
        remove_needless_proxy(&mut config);
        let client = Client::try_from(config).map_err(|error| match error {
            kube::Error::ProxyProtocolUnsupported { .. } => {
                ClusterError::Kubeconfig("the proxy must use http, https or socks5".to_owned())
            }
            error => unusable(&error),
        })?;
        let namespace = namespace.unwrap_or_else(|| client.default_namespace().to_owned());
        Ok(Self { client, namespace, timeout })
    }

    /// Returns a `Cluster` for another namespace on the same API server.
    pub(crate) fn in_namespace(&self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// Makes a call with the time limit of `--timeout`.
    pub(crate) async fn call<T>(
        &self,
        permission: Permission,
        work: impl Future<Output = Result<T, kube::Error>>,
    ) -> Result<T, ClusterError> {
        match timeout(self.timeout, work).await {
            Ok(result) => result.map_err(|error| from_api(permission, &self.namespace, error)),
            Err(_elapsed) => Err(ClusterError::Timeout { permission, limit: self.timeout }),
        }
    }

    /// Returns an untyped API for a custom resource of this project, so that no unknown field is lost.
    fn objects(&self, Kind(resource, _): Kind) -> (Api<DynamicObject>, ApiResource) {
        let resource = resource(&());
        (Api::namespaced_with(self.client.clone(), &self.namespace, &resource), resource)
    }

    async fn get(&self, kind: Kind, name: &str) -> Result<Value, ClusterError> {
        self.call(Permission::namespaced("get", kind.1, GROUP), self.objects(kind).0.get(name)).await.map(json)
    }

    pub(crate) async fn store(&self, name: &str) -> Result<StoreObject, ClusterError> {
        self.get(STORE, name).await.map(StoreObject::new)
    }

    /// Like [`Self::store`], for a store that may not exist.
    pub(crate) async fn store_if_any(&self, name: &str) -> Result<StoreObject, ClusterError> {
        match self.store(name).await {
            Err(ClusterError::NotFound { .. }) => Ok(StoreObject::missing(name)),
            store => store,
        }
    }

    pub(crate) async fn backup(&self, name: &str) -> Result<BackupObject, ClusterError> {
        self.get(BACKUP, name).await.map(BackupObject::new)
    }

    /// Creates a store or a backup.
    pub(crate) async fn create(
        &self,
        kind: Kind,
        name: &str,
        metadata: ObjectMeta,
        spec: Value,
    ) -> Result<(), ClusterError> {
        let (api, resource) = self.objects(kind);
        let mut object = DynamicObject::new(name, &resource).data(serde_json::json!({"spec": spec}));
        object.metadata = ObjectMeta { name: Some(name.to_owned()), ..metadata };
        let permission = Permission::namespaced("create", kind.1, GROUP);
        self.call(permission, api.create(&PostParams::default(), &object)).await.map(drop)
    }

    /// Deletes a store or a backup. Kubernetes deletes the objects that it owns afterwards.
    pub(crate) async fn delete(&self, kind: Kind, name: &str) -> Result<(), ClusterError> {
        let permission = Permission::namespaced("delete", kind.1, GROUP);
        self.call(permission, self.objects(kind).0.delete(name, &DeleteParams::background())).await.map(drop)
    }

    /// Merges fields into a store with a merge patch.
    pub(crate) async fn patch_store(&self, name: &str, fields: &Value) -> Result<StoreObject, ClusterError> {
        self.patch_store_as(FIELD_MANAGER, name, fields).await
    }

    /// Sets or removes an annotation. The API server refuses that if `store` is not the current version.
    pub(crate) async fn annotate(
        &self,
        store: &StoreObject,
        name: &str,
        value: Option<String>,
    ) -> Result<StoreObject, ClusterError> {
        let version = &store.metadata.resource_version;
        let fields = serde_json::json!({"metadata": {"resourceVersion": version, "annotations": {name: value}}});
        self.patch_store_as(ANNOTATION_MANAGER, store.name(), &fields).await
    }

    async fn patch_store_as(&self, manager: &str, name: &str, fields: &Value) -> Result<StoreObject, ClusterError> {
        let parameters = PatchParams { field_manager: Some(manager.into()), ..PatchParams::default() };
        let (stores, permission) = (self.objects(STORE).0, Permission::namespaced("patch", STORE.1, GROUP));
        self.call(permission, stores.patch(name, &parameters, &Patch::Merge(fields)))
            .await
            .map(json)
            .map(StoreObject::new)
    }

    /// The API of a built-in resource in this namespace.
    pub(crate) fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub(crate) async fn stores(&self) -> Result<Vec<StoreObject>, ClusterError> {
        Ok(self.all(STORE).await?.into_iter().map(StoreObject::new).collect())
    }

    pub(crate) async fn backups(&self) -> Result<Vec<BackupObject>, ClusterError> {
        Ok(self.all(BACKUP).await?.into_iter().map(BackupObject::new).collect())
    }

    pub(crate) async fn schedules(&self) -> Result<Vec<ScheduleObject>, ClusterError> {
        Ok(self.all(SCHEDULE).await?.into_iter().map(ScheduleObject::new).collect())
    }

    async fn all(&self, kind: Kind) -> Result<Vec<Value>, ClusterError> {
        let (api, permission) = (self.objects(kind).0, Permission::namespaced("list", kind.1, GROUP));
        Ok(self.call(permission, api.list(&ListParams::default())).await?.items.iter().map(json).collect())
    }

    /// Lists objects as JSON. `api` determines whether the list covers one namespace or the whole cluster.
    pub(crate) async fn list<K>(&self, api: Api<K>, parameters: ListParams) -> Result<Vec<Value>, ClusterError>
    where
        K: k8s_openapi::Resource + Resource + Clone + Debug + DeserializeOwned + Serialize,
    {
        let is_cluster_wide = api.namespace().is_none();
        let permission = Permission { verb: "list", resource: K::URL_PATH_SEGMENT, group: K::GROUP, is_cluster_wide };
        Ok(self.call(permission, api.list(&parameters.limit(MAX_OBJECTS))).await?.items.iter().map(json).collect())
    }

    /// Lists the pods that match a label selector, sorted by name.
    pub(crate) async fn pods(&self, selector: &str) -> Result<Vec<Value>, ClusterError> {
        let mut pods = self.list(self.api::<Pod>(), ListParams::default().labels(selector)).await?;
        pods.sort_by(|one, other| name_of(one).cmp(name_of(other)));
        Ok(pods)
    }

    /// Opens a stream to a port of a pod. Opening can succeed even if the pod has just died. The stream then ends or
    /// fails later.
    pub(crate) async fn forward(&self, pod: &str, port: u16) -> Result<Box<dyn Stream>, ClusterError> {
        let forwarded = self.call(Permission::FORWARD, self.api::<Pod>().portforward(pod, &[port])).await;
        let failed = |cause| ClusterError::Forward { pod: pod.to_owned(), cause };
        let mut forwarded = forwarded.map_err(|error| match error {
            ClusterError::Api { cause, .. } => failed(cause),
            ClusterError::NotFound { .. } => failed("it has just been deleted".to_owned()),
            error => error,
        })?;
        let stream = forwarded.take_stream(port).expect("the stream of the forwarded port is taken only once");
        let failure = forwarded.take_error(port).expect("the error channel of the port is taken only once");
        Ok(Box::new(ForwardedPort::new(stream, failure.boxed())))
    }

    /// Calls `poll` until it returns `Ok(Ok(value))`, or until `limit` expires. `Ok(Err(state))` describes an operation
    /// that is still in progress. On a terminal, each new `state` is printed once. If `limit` expires, the error names
    /// the expected result (`awaited`) and the command that shows the progress (`next`).
    pub(crate) async fn wait_for<T>(
        &self,
        awaited: &str,
        limit: Duration,
        next: &str,
        mut poll: impl AsyncFnMut() -> Result<Result<T, String>, Error>,
    ) -> Result<T, Error> {
        let mut retry = Retry::new(limit);
        loop {
            let state = match poll().await? {
                Ok(found) => return Ok(found),
                Err(state) => state,
            };
            retry.announce(&state);
            if retry.left().is_zero() {
                return Err(ClusterError::NotYet { awaited: awaited.into(), state, limit, next: next.into() }.into());
            }
            if !retry.pause().await {
                // Poll once more at the time limit.
                tokio::time::sleep(retry.left()).await;
            }
        }
    }

    /// Like [`Self::wait_for`], for an operation that the caller cancels if `limit` expires.
    pub(crate) async fn wait_or_give_up<T>(
        &self,
        awaited: &str,
        limit: Duration,
        poll: impl AsyncFnMut() -> Result<Result<T, String>, Error>,
    ) -> Result<T, Error> {
        self.wait_for(awaited, limit, "", poll).await.map_err(|error| match error {
            Error::Cluster(ClusterError::NotYet { awaited, state, limit, .. }) => {
                ClusterError::GaveUp { awaited, state, limit }.into()
            }
            error => error,
        })
    }
}

/// Disables a proxy from the environment if kubectl would not use that proxy for this cluster. kube 5.0.0 uses the
/// proxy even for a local cluster, and compares `NO_PROXY` with the proxy's address instead of the cluster's.
fn remove_needless_proxy(config: &mut Config) {
    let is_of_environment =
        |proxy: &_| PROXY_VARIABLES.iter().any(|name| std::env::var(name).is_ok_and(|value| *proxy == *value));
    let host = config.cluster_url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    if config.proxy_url.as_ref().is_some_and(is_of_environment)
        && (is_local || Matcher::from_env().intercept(&config.cluster_url).is_none())
    {
        config.proxy_url = None;
    }
}

/// Converts an API error or a connection error to a `ClusterError`.
fn from_api(permission: Permission, namespace: &str, error: kube::Error) -> ClusterError {
    let forbidden = |message| ClusterError::Forbidden { permission, place: permission.place(namespace), message };
    let status = match error {
        kube::Error::Api(status) => status,
        kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(status))
            if matches!(status.as_u16(), 401 | 403) =>
        {
            return forbidden(format!("HTTP {status}"));
        }
        error => return ClusterError::Api { permission, cause: with_sources(&error) },
    };
    match status.code {
        // A quota or a policy responds with the code of a missing permission, but never in these words.
        403 if permission.verb == "create" && !status.message.contains(" cannot create resource ") => {
            ClusterError::Refused { permission, message: status.message.clone() }
        }
        401 | 403 => forbidden(status.message.clone()),
        // A 404 for a missing object has the reason `NotFound`. A 404 for an unknown resource type has no reason.
        404 if status.reason == "NotFound" => {
            let name = status.details.as_ref().map(|details| details.name.as_str()).unwrap_or_default();
            let what = format!("{} {name}", permission.kind());
            ClusterError::NotFound { what, namespace: namespace.to_owned(), plural: permission.resource }
        }
        404 => ClusterError::NotInstalled { plural: permission.resource },
        400 | 409 | 422 => ClusterError::Refused { permission, message: status.message.clone() },
        code => ClusterError::Api { permission, cause: format!("{} (HTTP {code})", status.message) },
    }
}

/// Whether a pod has the condition Ready, and is not being deleted.
pub(crate) fn is_pod_ready(pod: &Value) -> bool {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    pod["metadata"]["deletionTimestamp"].is_null()
        && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// The name of an object.
pub(crate) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;
    use serde_json::json;

    fn api(code: u16, reason: &str) -> ClusterError {
        let status: Status = serde_json::from_value(json!({
            "status": "Failure", "code": code, "reason": reason, "message": "words", "details": {"name": "orders"},
        }))
        .unwrap();
        from_api(Permission::namespaced("get", STORE.1, GROUP), "shop", kube::Error::Api(Box::new(status)))
    }

    #[test]
    fn api_status_codes_map_to_errors_with_advice() {
        let summary = api(403, "Forbidden").to_string();
        assert!(summary.contains("`get` on kvsstores.kvs.aryavarth.io in namespace shop"), "{summary}");
        let summary = api(404, "NotFound").to_string();
        assert!(summary.contains("KvsStore orders") && summary.contains("namespace shop"), "{summary}");
        assert!(matches!(api(401, "Unauthorized"), ClusterError::Forbidden { .. }));
        assert!(matches!(api(404, "Failed to parse error data"), ClusterError::NotInstalled { .. }));
        assert!(matches!(api(422, "Invalid"), ClusterError::Refused { .. }));
        assert!(matches!(api(503, "ServiceUnavailable"), ClusterError::Api { .. }));
        assert_eq!(api(403, "Forbidden").exit_code(), 8);
    }

    #[test]
    fn a_pod_that_is_being_deleted_is_not_ready() {
        let pod = |ready: &str, deleted: Option<&str>| {
            json!({
                "metadata": {"name": "orders-0", "deletionTimestamp": deleted},
                "status": {"conditions": [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}]},
            })
        };
        assert!(is_pod_ready(&pod("True", None)));
        assert!(!is_pod_ready(&pod("False", None)) && !is_pod_ready(&pod("True", Some("2026-01-01T00:00:00Z"))));
    }

    #[test]
    fn a_proxy_of_the_kubeconfig_is_kept() {
        let mut config = Config::new("https://127.0.0.1:6443".parse().unwrap());
        config.proxy_url = Some("http://only-the-kubeconfig-names.this:3128".parse().unwrap());
        remove_needless_proxy(&mut config);
        assert!(config.proxy_url.is_some());
    }
}
