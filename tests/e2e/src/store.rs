//! `Store`: a handle for one KvsStore. It accesses the store as a user would, through kubectl, kvs-client and the
//! Kubernetes API.

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::DynamicObject;
use kube::{Api, ResourceExt as _};
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT};
use serde_json::Value;

use crate::admin;
use crate::failure::Failure;
use crate::forward::{self, KvsClient};
use crate::namespace::Namespace;
use crate::process::Program;
use crate::waiting::{NotYet, until};

/// How long to wait for a store to become Ready. This covers creating a volume and starting a server, but not pulling
/// an image. The machine may be starting several stores at once.
pub const READY_LIMIT: Duration = Duration::from_secs(120);

/// A handle for a KvsStore. The store need not exist.
#[derive(Clone)]
pub struct Store {
    /// The store's namespace.
    pub namespace: Namespace,
    /// The store's name.
    pub name: String,
}

impl Namespace {
    /// Returns a handle for the store `name` in this namespace. The store need not exist.
    #[must_use]
    pub fn store(&self, name: &str) -> Store {
        Store { namespace: self.clone(), name: name.to_owned() }
    }
}

impl Store {
    /// The store's name in the form `namespace/name`.
    #[must_use]
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.namespace.name, self.name)
    }

    /// The name of the store's first pod.
    #[must_use]
    pub fn pod_name(&self) -> String {
        format!("{}-0", self.name)
    }

    /// The name of the store's first PVC.
    #[must_use]
    pub fn pvc_name(&self) -> String {
        format!("data-{}-0", self.name)
    }

    /// Creates or changes the store with `kubectl apply`. `spec` is YAML in one line, such as `{engine: sled}`. A spec
    /// without storage gets a small volume, and one without `update.minReadySeconds` rolls out without a wait.
    ///
    /// # Errors
    /// If kubectl fails. The error contains its output.
    pub async fn apply(&self, spec: &str) -> Result<(), Failure> {
        self.namespace.apply(self.manifest(spec)?).await
    }

    /// The store's manifest with `spec`; see [`apply`](Self::apply).
    ///
    /// # Errors
    /// If the spec is not valid YAML.
    pub fn manifest(&self, spec: &str) -> Result<String, Failure> {
        let mut spec: Value = serde_yaml::from_str(spec)
            .map_err(|error| Failure::Unexpected(format!("the spec {spec} is not valid YAML: {error}")))?;
        if spec.get("storage").is_none() {
            spec["storage"] = serde_json::json!({"size": "64Mi"});
        }
        if spec["update"].get("minReadySeconds").is_none() {
            spec["update"]["minReadySeconds"] = 0.into();
        }
        // A test writes `null` to get the default of these two fields.
        if spec.get("auth").is_none() {
            spec["auth"] = serde_json::json!({"mode": "None"});
        }
        if let Some(archive) = spec.get_mut("archive").and_then(Value::as_object_mut) {
            archive.entry("restoreIfEmpty").or_insert(false.into());
        }
        let manifest = serde_json::json!({
            "apiVersion": "kvs.aryavarth.io/v1alpha1",
            "kind": "KvsStore",
            "metadata": {"name": self.name},
            "spec": spec,
        });
        // JSON is valid YAML.
        Ok(manifest.to_string())
    }

    /// Reads the store.
    ///
    /// # Errors
    /// If it does not exist or the API server does not respond.
    pub async fn read(&self) -> Result<DynamicObject, Failure> {
        let stores = self.namespace.cluster.stores(&self.namespace.name);
        stores.get(&self.name).await.map_err(Failure::kubernetes(format!("reading KvsStore {}", self.full_name())))
    }

    /// Waits until the store is Ready with its current spec.
    ///
    /// # Errors
    /// If it does not become Ready in time. The error contains its conditions.
    pub async fn ready(&self) -> Result<DynamicObject, Failure> {
        until(format!("KvsStore {} is Ready", self.full_name()), READY_LIMIT, async || {
            let store = self.read().await?;
            let ready = condition(&store, "Ready");
            let is_current = ready["observedGeneration"].as_i64() == store.metadata.generation;
            if ready["status"] == "True" && is_current {
                return Ok(store);
            }
            Err(NotYet(format!("generation {:?}, Ready: {ready}", store.metadata.generation)))
        })
        .await
    }

    /// The pod API for the store's namespace.
    #[must_use]
    pub fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.namespace.cluster.client.clone(), &self.namespace.name)
    }

    /// Reads the store's first pod.
    ///
    /// # Errors
    /// If it does not exist or the API server does not respond.
    pub async fn pod(&self) -> Result<Pod, Failure> {
        let name = self.pod_name();
        self.pods().get(&name).await.map_err(Failure::kubernetes(format!("reading pod {name}")))
    }

    /// Waits until the pod with this uid has been replaced and the new one is Ready.
    ///
    /// # Errors
    /// If that does not happen in time.
    pub async fn replacement_pod(&self, uid: &str) -> Result<Pod, Failure> {
        until(format!("pod {} is replaced and Ready", self.pod_name()), READY_LIMIT, async || {
            let pod = self.pod().await?;
            match (pod.uid(), is_ready(&pod)) {
                (Some(now), true) if now != uid => Ok(pod),
                (now, ready) => Err(NotYet(format!("uid {now:?} (it was {uid}), ready: {ready}"))),
            }
        })
        .await
    }

    /// Reads the store's first PVC.
    ///
    /// # Errors
    /// If it does not exist or the API server does not respond.
    pub async fn pvc(&self) -> Result<PersistentVolumeClaim, Failure> {
        let name = self.pvc_name();
        let pvcs =
            Api::<PersistentVolumeClaim>::namespaced(self.namespace.cluster.client.clone(), &self.namespace.name);
        pvcs.get(&name).await.map_err(Failure::kubernetes(format!("reading PVC {name}")))
    }

    /// A command of kvs-client that connects to the store with `--store`.
    #[must_use]
    pub fn client<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Program {
        let cluster = &self.namespace.cluster;
        cluster
            .kvs_client()
            .args(["--store", &self.full_name()])
            .args([std::path::Path::new("--kubeconfig"), &cluster.settings.kubeconfig])
            .args(arguments)
    }

    /// Sets a key with kvs-client.
    ///
    /// # Errors
    /// If kvs-client fails. The error contains its output.
    pub async fn set(&self, key: &str, value: &str) -> Result<(), Failure> {
        let set = || self.client(["set", key, value]);
        let first = set().run().await?;
        // kvs-client does not repeat a set that may have been applied. A test may, because it has no other writer.
        let is_unknown = ["outcome_unknown", "before trying again"].iter().any(|words| first.stderr.contains(words));
        let output = match (first.status.success(), is_unknown) {
            (true, _) => first.stdout,
            (false, true) => set().succeed().await?,
            (false, false) => return Err(first.into_failure()),
        };
        if output.is_empty() { Ok(()) } else { Err(Failure::Unexpected(format!("a set printed {output}"))) }
    }

    /// Gets a key with kvs-client and returns the output.
    ///
    /// # Errors
    /// If kvs-client fails. The error contains its output.
    pub async fn get(&self, key: &str) -> Result<String, Failure> {
        let output = self.client(["get", key]).succeed().await?;
        let value = output.strip_suffix('\n').map(str::to_owned);
        value.ok_or_else(|| Failure::Unexpected(format!("a get printed {output:?}, which is not a line")))
    }

    /// Opens a client connection to the store's first pod.
    ///
    /// # Errors
    /// If the pod is not reachable.
    pub async fn connect(&self) -> Result<KvsClient, Failure> {
        let stream = forward::open(&self.pods(), &self.pod_name(), CLIENT_PORT).await?;
        Ok(kvs_protocol::Client::new(stream))
    }

    /// Sends a GET request to the admin port of the store's first pod.
    ///
    /// # Errors
    /// If the pod is not reachable, or the response is an error.
    pub async fn admin(&self, path: &str) -> Result<String, Failure> {
        let stream = forward::open(&self.pods(), &self.pod_name(), ADMIN_PORT).await?;
        admin::get(stream, path).await
    }

    /// The server's response to `GET /status`.
    ///
    /// # Errors
    /// If the response is not JSON.
    pub async fn server_status(&self) -> Result<Value, Failure> {
        let text = self.admin("/status").await?;
        serde_json::from_str(&text)
            .map_err(|error| Failure::Unexpected(format!("/status is not JSON: {error}: {text}")))
    }
}

/// A condition of a store; null if the condition does not exist.
#[must_use]
pub fn condition(store: &DynamicObject, condition: &str) -> Value {
    let conditions = store.data.pointer("/status/conditions").and_then(Value::as_array);
    let found = conditions.and_then(|all| all.iter().find(|candidate| candidate["type"] == condition));
    found.cloned().unwrap_or_default()
}

/// Whether a pod is Ready and is not being deleted.
#[must_use]
pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && conditions.into_iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
