//! `Fixture`: the environment of a fault test. It consists of a namespace whose quota forbids pods, a volume for the
//! store's PVC, and a local operator process behind a proxy.
//!
//! `tear_down` deletes the namespace. The PersistentVolumes and their StorageClass are cluster-scoped, and remain until
//! `delete_storage_class` deletes them at the end of the run.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolume;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::Api;
use kube::ResourceExt as _;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams};
use kvs_e2e::Failure;
use kvs_e2e::cluster::{Cluster, kvs_backups, kvs_stores};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::operator_process::{OperatorProcess, Options};
use kvs_e2e::proxy::Proxy;
use kvs_e2e::store::Store;
use regex::Regex;
use serde_json::{Value, json};
use tempfile::TempDir;

/// The storage class of the test volumes. It allows expansion, and the fixture creates its volumes itself.
pub(crate) const CLASS: &str = "kvs-faults";
/// The label of a backup Job's pods.
const BACKUP_LABEL: &str = "kvs.aryavarth.io/backup";
/// How many characters of a backup's uid appear in the name of the backup's directory.
const UID_PART: usize = 8;
/// The maximum lifetime of an operator. Under `make torture-operator`, one operator may run for a whole test.
pub(crate) const OPERATOR_LIFETIME_LIMIT: Duration = Duration::from_secs(3600);

/// The environment of a store.
pub(crate) struct Fixture {
    pub(crate) store: Store,
    pub(crate) proxy: Proxy,
    namespace: Namespace,
    directory: TempDir,
    kubeconfig: std::path::PathBuf,
    /// The number of times an operator exited. Exits caused by a failed Lease renewal are not counted.
    pub(crate) exits: Cell<u32>,
}

/// Creates the storage class.
pub(crate) async fn create_storage_class(cluster: &Cluster) -> Result<(), Failure> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": CLASS},
        "provisioner": "kubernetes.io/no-provisioner", "allowVolumeExpansion": true, "volumeBindingMode": "Immediate",
    });
    let kubectl = cluster.kubectl("default").args(["apply", "--filename", "-"]).input(class.to_string());
    kubectl.succeed().await.map(drop)
}

/// Deletes the storage class and all its volumes.
pub(crate) async fn delete_storage_class(cluster: &Cluster) -> Result<(), Failure> {
    let volumes = Api::<PersistentVolume>::all(cluster.client.clone());
    let list = volumes.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing volumes"))?;
    for volume in list
        .iter()
        .filter(|volume| volume.spec.as_ref().is_some_and(|spec| spec.storage_class_name.as_deref() == Some(CLASS)))
    {
        let deleted = volumes.delete(&volume.name_any(), &DeleteParams::default()).await;
        deleted.map_err(Failure::kubernetes("deleting a volume"))?;
    }
    let classes = Api::<StorageClass>::all(cluster.client.clone());
    let deleted = classes.delete(CLASS, &DeleteParams::default()).await;
    deleted.map(drop).map_err(Failure::kubernetes("deleting the storage class"))
}

impl Fixture {
    /// Creates the environment in its own namespace, which belongs to the same run as `parent`.
    pub(crate) async fn new(parent: &Namespace, name: &str) -> Result<Self, Failure> {
        let cluster = std::rc::Rc::clone(&parent.cluster);
        let namespace = Namespace::unique(cluster, name).await?;
        namespace.kubectl(["create", "quota", "no-pods", "--hard=pods=0"]).succeed().await?;
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": namespace.name},
            "spec": {
                "capacity": {"storage": "64Mi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": CLASS,
                "persistentVolumeReclaimPolicy": "Retain", "volumeMode": "Filesystem",
                // The volume is never mounted, because no pod runs here.
                "hostPath": {"path": "/nonexistent"},
                "claimRef": {"namespace": namespace.name, "name": "data-orders-0"},
            },
        });
        namespace.apply(volume.to_string()).await?;
        let proxy = Proxy::start(&namespace.cluster.settings.kubeconfig).await?;
        let directory = tempfile::tempdir().map_err(Failure::io("creating a directory"))?;
        let kubeconfig = proxy.write_kubeconfig(directory.path(), &namespace.name)?;
        Ok(Self { store: namespace.store("orders"), proxy, namespace, directory, kubeconfig, exits: Cell::new(0) })
    }

    /// Deletes the quota that forbids pods. The caller must give its stores a spec that makes their pods unschedulable.
    pub(crate) async fn allow_pods(&self) -> Result<(), Failure> {
        self.namespace.kubectl(["delete", "quota", "no-pods"]).succeed().await.map(drop)
    }

    /// Starts an operator that uses the proxy.
    pub(crate) fn operator(&self) -> Result<OperatorProcess, Failure> {
        self.operator_with(&[])
    }

    /// Starts an operator that uses the proxy, with these environment variables.
    pub(crate) fn operator_with(&self, settings: &[(&str, &str)]) -> Result<OperatorProcess, Failure> {
        self.operator_at(&self.kubeconfig, settings)
    }

    /// Starts an operator that uses the API server directly, because the proxy would distort measurements.
    pub(crate) fn operator_without_proxy(&self) -> Result<OperatorProcess, Failure> {
        self.operator_at(&self.namespace.cluster.settings.kubeconfig, &[])
    }

    fn operator_at(&self, kubeconfig: &Path, settings: &[(&str, &str)]) -> Result<OperatorProcess, Failure> {
        OperatorProcess::start(Options {
            program: &self.namespace.cluster.settings.kvs_operator,
            kubeconfig,
            namespace: &self.namespace.name,
            // Reuse the identity, as a restarted container does. The new operator then takes over the Lease without
            // waiting for it to expire.
            identity: "operator",
            settings,
        })
    }

    /// Runs `work` while an operator is running. The operator is restarted whenever it exits, and `on_start` is called
    /// at each start.
    pub(crate) async fn with_operator<T>(
        &self,
        on_start: impl Fn(),
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let log = RefCell::new(String::new());
        let result = tokio::select! {
            ended = self.supervise(on_start, &log) => ended.map(|never| match never {}),
            done = work => done,
        };
        result.map_err(|failure| {
            Failure::Unexpected(format!("{failure}\n-- the log of the last operator that exited:\n{}", log.borrow()))
        })
    }

    /// Starts an operator, and restarts it whenever it exits.
    async fn supervise(&self, on_start: impl Fn(), log: &RefCell<String>) -> Result<Infallible, Failure> {
        loop {
            on_start();
            let mut operator = self.operator()?;
            self.proxy.set_killer(operator.killer());
            operator.wait_for_exit(OPERATOR_LIFETIME_LIMIT).await?;
            log.replace(operator.log());
            self.exits.set(self.exits.get() + u32::from(!operator.lost_lease()));
        }
    }

    /// Stops the proxy and starts to delete the namespace. The PersistentVolume remains.
    pub(crate) async fn tear_down(self) -> Result<(), Failure> {
        let Self { namespace, directory, .. } = self;
        drop(directory);
        namespace.delete().await
    }

    /// The state of all managed objects in the namespace. Values that vary between runs are removed.
    pub(crate) async fn snapshot(&self) -> Result<Snapshot, Failure> {
        let client = &self.namespace.cluster.client;
        let selector = ListParams::default().labels("app.kubernetes.io/managed-by=kvs-operator");
        let managed = managed_kinds().into_iter().map(|kind| (kind, selector.clone()));
        let owners = [kvs_stores(), kvs_backups()].map(|kind| (kind, ListParams::default()));
        let lists = managed.chain(owners).map(|(kind, params)| async move {
            let objects = Api::<DynamicObject>::namespaced_with(client.clone(), &self.namespace.name, &kind);
            let list = objects.list(&params).await.map_err(Failure::kubernetes(format!("listing {}", kind.plural)))?;
            Ok::<_, Failure>(list.items.into_iter().map(move |object| (kind.kind.clone(), object)))
        });
        let found = futures::future::try_join_all(lists).await?.into_iter().flatten();
        // The names and the number of a Job's pods differ between runs.
        let found = found.filter(|(kind, object)| kind != "Pod" || !object.labels().contains_key(BACKUP_LABEL));
        let found: Vec<(String, DynamicObject)> = found.collect();
        let mut uids = Vec::new();
        for (kind, object) in &found {
            let uid = object.uid().unwrap_or_default();
            // The name of a backup's directory contains a prefix of the backup's uid.
            let prefix = uid.get(..UID_PART).unwrap_or_default().to_owned();
            let name = object.name_any();
            uids.push((uid, format!("UID of {kind} {name}")));
            if kind == "KvsBackup" {
                uids.push((prefix, "UID".to_owned()));
            }
        }
        let normalized = found.into_iter().map(|(kind, object)| {
            let name = format!("{kind} {}", object.name_any());
            let mut text = self.normalized(&kind, object)?;
            for (uid, replacement) in &uids {
                text = text.replace(uid, replacement);
            }
            Ok((name, text))
        });
        Ok(Snapshot(normalized.collect::<Result<_, Failure>>()?))
    }

    /// Serializes an object, after removing the values that vary between runs.
    fn normalized(&self, kind: &str, object: DynamicObject) -> Result<String, Failure> {
        let unreadable = |error| Failure::Unexpected(format!("an object has no JSON form: {error}"));
        let live = serde_json::to_value(object).map_err(unreadable)?;
        let metadata = &live["metadata"];
        // Other controllers write the annotations and finalizers of these kinds.
        let is_foreign = matches!(kind, "PersistentVolumeClaim" | "Pod" | "Job");
        let is_own_kind = matches!(kind, "KvsStore" | "KvsBackup");
        let mut normalized = json!({
            "labels": metadata["labels"],
            "annotations": if is_foreign || is_own_kind { Value::Null } else { metadata["annotations"].clone() },
            "owners": metadata["ownerReferences"],
            "finalizers": if is_foreign { Value::Null } else { metadata["finalizers"].clone() },
            "isBeingDeleted": !metadata["deletionTimestamp"].is_null(),
            "spec": live["spec"],
            "data": live["data"],
        });
        if let Some(spec) = normalized["spec"].as_object_mut() {
            for field in ["clusterIP", "clusterIPs", "volumeName", "healthCheckNodePort"] {
                spec.remove(field);
            }
        }
        for port in normalized["spec"]["ports"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
            port.remove("nodePort");
        }
        if is_own_kind {
            normalized["status"] = live["status"].clone();
            for field in ["startedAt", "completedAt"] {
                if normalized["status"].get(field).is_some() {
                    normalized["status"][field] = Value::from("SOME TIME");
                }
            }
            for condition in normalized["status"]["conditions"].as_array_mut().into_iter().flatten() {
                condition["lastTransitionTime"] = Value::Null;
                mask_deadline(condition);
            }
        }
        mask_hashes(&mut normalized);
        let text = serde_json::to_string_pretty(&normalized).map_err(unreadable)?;
        Ok(CONFIG_KEY.replace_all(&text, "HASH.$1").replace(&self.namespace.name, "NAMESPACE"))
    }
}

/// The key of a configuration file. Its hash depends on the name of the namespace.
static CONFIG_KEY: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"[0-9a-f]{16}\.(\w+\.yaml)").expect("the pattern is valid"));

/// The quota forbids pods, so each running store misses its deadline at some time. Masks the difference that this
/// makes to a condition.
fn mask_deadline(condition: &mut Value) {
    let reasons = ["Creating", "Resuming", "AsExpected", "PodRefused", "Stalled"];
    let has_deadline = condition["type"] == "Ready" || condition["type"] == "Degraded";
    if has_deadline && reasons.iter().any(|reason| condition["reason"] == *reason) {
        for field in ["status", "reason", "message"] {
            condition[field] = Value::from("BEFORE OR AFTER THE DEADLINE");
        }
    }
}

/// Masks hashes. They depend on the name of the namespace, which varies between runs.
fn mask_hashes(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.iter_mut().for_each(|(name, field)| {
            if name.ends_with("-hash") {
                *field = Value::from("HASH");
            } else {
                mask_hashes(field);
            }
        }),
        Value::Array(items) => items.iter_mut().for_each(mask_hashes),
        _ => {}
    }
}

/// The objects in a namespace, as text, keyed by kind and name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Snapshot(pub(crate) BTreeMap<String, String>);

impl Snapshot {
    /// The differences from another snapshot, as text.
    pub(crate) fn difference(&self, expected: &Self) -> String {
        let mut lines = Vec::new();
        for name in self.0.keys().chain(expected.0.keys()) {
            match (self.0.get(name), expected.0.get(name)) {
                (Some(_), None) => lines.push(format!("{name} is unexpected")),
                (None, Some(_)) => lines.push(format!("{name} is missing")),
                (Some(now), Some(then)) if now != then => {
                    let changed = now.lines().filter(|line| !then.contains(line)).take(6);
                    lines.push(format!("{name}: {}", changed.map(str::trim).collect::<Vec<_>>().join(" ")));
                }
                _ => {}
            }
        }
        lines.dedup();
        lines.join("; ")
    }
}

/// All kinds of managed resources, and the kinds that other controllers create from them.
pub(crate) fn managed_kinds() -> Vec<ApiResource> {
    vec![
        kind("", "ServiceAccount", "serviceaccounts"),
        kind("", "ConfigMap", "configmaps"),
        kind("", "Service", "services"),
        kind("", "PersistentVolumeClaim", "persistentvolumeclaims"),
        kind("", "Pod", "pods"),
        kind("apps", "StatefulSet", "statefulsets"),
        kind("batch", "Job", "jobs"),
        kind("policy", "PodDisruptionBudget", "poddisruptionbudgets"),
        kind("networking.k8s.io", "NetworkPolicy", "networkpolicies"),
    ]
}

/// A kind with API version v1.
pub(crate) fn kind(group: &str, kind: &str, plural: &str) -> ApiResource {
    ApiResource {
        group: group.into(),
        version: "v1".into(),
        api_version: if group.is_empty() { "v1".into() } else { format!("{group}/v1") },
        kind: kind.into(),
        plural: plural.into(),
    }
}

/// Triggers a reconcile of the store by setting an unrelated annotation.
pub(crate) async fn touch(store: &Store, value: &str) -> Result<(), Failure> {
    let stores = Api::<DynamicObject>::namespaced_with(
        store.namespace.cluster.client.clone(),
        &store.namespace.name,
        &kvs_stores(),
    );
    let patch = kube::api::Patch::Merge(json!({"metadata": {"annotations": {"example.com/touched": value}}}));
    let touched = stores.patch(&store.name, &kube::api::PatchParams::default(), &patch).await;
    touched.map(drop).map_err(Failure::kubernetes("touching the store"))
}

/// The resource versions of all stores in a namespace and of their objects, one per line. Pods are excluded, because
/// the scheduler updates an unschedulable pod at each attempt.
pub(crate) async fn versions(namespace: &Namespace) -> Result<Vec<String>, Failure> {
    let selector = ListParams::default().labels("app.kubernetes.io/managed-by=kvs-operator");
    let managed = managed_kinds().into_iter().filter(|kind| kind.kind != "Pod").map(|kind| (kind, selector.clone()));
    let mut lines = Vec::new();
    for (kind, params) in managed.chain([(kvs_stores(), ListParams::default())]) {
        let objects = Api::<DynamicObject>::namespaced_with(namespace.cluster.client.clone(), &namespace.name, &kind);
        let list = objects.list(&params).await.map_err(Failure::kubernetes(format!("listing {}", kind.plural)))?;
        lines.extend(list.iter().map(|object| {
            format!("{} {} {}", kind.kind, object.name_any(), object.resource_version().unwrap_or_default())
        }));
    }
    Ok(lines)
}
