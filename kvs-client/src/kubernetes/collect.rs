//! Reads a store and all related objects from the cluster, for `doctor` and `report`. It also fetches
//! `/status` and `/metrics` from each running server, through a forwarded port. It changes nothing.
//!
//! Invariants: only the store itself must be readable. If another part (such as the pods or the events) is forbidden or
//! missing, the remaining parts are still collected. All parts are read concurrently, so the slowest call determines
//! the duration.

use std::time::Duration;

use futures::TryFutureExt as _;
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Secret};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::ListParams;
use kvs_protocol::config::ADMIN_PORT;
use kvs_protocol::kubernetes::layout::{PEERS_VOLUME, SERVER_CONTAINER};
use kvs_protocol::status::Status;
use kvs_resources::{names, reasons};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::cluster::{ClusterError, Permission};
use crate::connection::api_server::{Cluster, StoreObject, json, name_of};
use crate::error::Error;

/// The time limit for each part except the store itself, so that `doctor` completes within five seconds.
pub(super) const PART_LIMIT: Duration = Duration::from_secs(3);
/// The maximum size of a response from a server's admin port, in bytes. This is about ten times the size of a
/// `/metrics` response.
const MAX_BYTES: u64 = 4 * 1024 * 1024;
/// The label selector for the operator's Deployment. The Deployment can't be found by name, because its name depends on
/// the Helm release. The selector leaves out the archivers, which the operator manages.
const DEPLOYMENT_SELECTOR: &str = "app.kubernetes.io/part-of=aryavarth-kvs,app.kubernetes.io/managed-by!=kvs-operator";
/// The name of the operator's Lease.
const LEASE: &str = "kvs-operator";
/// The name of the CRD of KvsStore.
const CRD_NAME: &str = "kvsstores.kvs.aryavarth.io";

/// A list of objects, or the reason why it could not be read.
pub(super) type Part = Result<Vec<Value>, String>;

/// A store and all objects related to it.
pub(super) struct Collected {
    pub(super) now: Timestamp,
    pub(super) store: StoreObject,
    pub(super) pods: Part,
    pub(super) pvcs: Part,
    /// Events about the store, its pod and its PVC.
    pub(super) events: Part,
    pub(super) classes: Part,
    pub(super) crd: Part,
    /// The Deployments of operators.
    pub(super) operators: Part,
    /// The Leases that operators use for leader election.
    pub(super) leases: Part,
    /// The responses from the admin ports of running servers.
    pub(super) servers: Vec<Result<Server, String>>,
    /// The name of the members' Secret, if running members use it but it does not exist.
    pub(super) missing_secret: Result<Option<String>, String>,
    /// Whether the store has neither backups nor an archive; false if that could not be read.
    pub(super) lacks_backups: bool,
    /// Why `doctor` could not make the dry runs of a restore.
    pub(super) without_dry_runs: Option<String>,
}

/// The response from a running server's admin port.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Server {
    pub(super) pod: String,
    /// The response to `/status`.
    pub(super) status: Status,
    /// The same response with all its fields, also those of a newer server.
    pub(super) status_json: Value,
    /// The response to `/metrics`.
    pub(super) metrics: String,
}

impl Collected {
    /// Reads the store and all related objects. `limit` is the time for each of those.
    pub(super) async fn read(cluster: &Cluster, name: &str, limit: Duration) -> Result<Self, Error> {
        Ok(Self::around(cluster, name, cluster.store(name).await?, limit).await)
    }

    /// Reads the objects that are related to `store`.
    pub(super) async fn around(cluster: &Cluster, name: &str, store: StoreObject, limit: Duration) -> Self {
        let client = || cluster.client.clone();
        let named = |name: &str| ListParams::default().fields(&format!("metadata.name={name}"));
        let pods_with_servers = async {
            let pods = part(limit, cluster.pods(&store.selector())).await;
            let running = pods.iter().flatten().filter(|pod| is_running(pod));
            let servers =
                join_all(running.map(name_of).map(|pod| {
                    part(limit, Server::query(cluster, pod)).map_err(move |cause| format!("{pod}: {cause}"))
                }));
            let (servers, secret) =
                tokio::join!(servers, part(limit, missing_secret(cluster, pods.as_deref().unwrap_or_default())));
            (pods, servers, secret)
        };
        let pod_names = (0..store.member_count()).map(|ordinal| format!("{name}-{ordinal}"));
        let pvc_names = pod_names.clone().map(|pod| names::claim_of_member(&pod));
        let pvcs = pvc_names.clone().map(|name| cluster.list(cluster.api::<PersistentVolumeClaim>(), named(&name)));
        let events = [name.to_owned()].into_iter().chain(pod_names).chain(pvc_names).map(|name| {
            cluster.list(cluster.api::<Event>(), ListParams::default().fields(&format!("involvedObject.name={name}")))
        });
        let (resource, group) = ("customresourcedefinitions", "apiextensions.k8s.io");
        let permission = Permission { verb: "get", resource, group, is_cluster_wide: true };
        let crds = Api::<CustomResourceDefinition>::all(client());
        let crd = cluster.call(permission, crds.get(CRD_NAME));
        let ((pods, servers, missing_secret), pvcs, events, classes, crd, operators, leases, lacks_backups) = tokio::join!(
            pods_with_servers,
            part(limit, try_join_all(pvcs).map_ok(|found| found.concat())),
            part(limit, try_join_all(events).map_ok(|found| found.concat())),
            part(limit, cluster.list(Api::<StorageClass>::all(client()), ListParams::default())),
            part(limit, crd.map_ok(|found| vec![json(found)])),
            part(
                limit,
                cluster.list(Api::<Deployment>::all(client()), ListParams::default().labels(DEPLOYMENT_SELECTOR))
            ),
            part(limit, cluster.list(Api::<Lease>::all(client()), named(LEASE))),
            part(limit, lacks_backups(cluster, name, &store)),
        );
        let (now, lacks_backups) = (Timestamp::now(), lacks_backups == Ok(true));
        Self {
            now,
            store,
            pods,
            pvcs,
            events,
            classes,
            crd,
            operators,
            leases,
            servers,
            missing_secret,
            lacks_backups,
            without_dry_runs: None,
        }
    }

    /// Returns `(file name in a report, name in messages, part)` for each `Part`.
    pub(super) fn parts(&self) -> [(&'static str, &'static str, &Part); 7] {
        [
            ("pods", "pods", &self.pods),
            ("claims", "PVCs", &self.pvcs),
            ("events", "events", &self.events),
            ("classes", "storage classes", &self.classes),
            ("definition", "the CRD of KvsStore", &self.crd),
            ("operators", "the operator's Deployment", &self.operators),
            ("leases", "the operator's Lease", &self.leases),
        ]
    }

    /// Why the pods, the PVCs or a server could not be read. Without these parts, the health of a store is unknown.
    pub(super) fn essential_gap(&self) -> Option<&String> {
        let servers = self.servers.iter().filter_map(|server| server.as_ref().err());
        self.pods.as_ref().err().into_iter().chain(self.pvcs.as_ref().err()).chain(servers).next()
    }

    /// The parts that could not be read, with the reasons.
    pub(super) fn unknown(&self) -> Vec<(&'static str, &str)> {
        let parts = self.parts().into_iter().filter_map(|(_, what, part)| Some((what, part.as_ref().err()?.as_str())));
        let causes = self.servers.iter().filter_map(|server| server.as_ref().err());
        let secret = self.missing_secret.as_ref().err().map(|cause| ("the Secret of the members", cause.as_str()));
        let restore = self.without_dry_runs.as_deref().map(|cause| ("whether a restore could start", cause));
        parts
            .chain(causes.map(|cause| ("a server's status and metrics", cause.as_str())))
            .chain(secret)
            .chain(restore)
            .collect()
    }
}

/// Whether the server of a pod can be queried.
fn is_running(pod: &Value) -> bool {
    let mut containers = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    containers.any(|container| container["name"] == SERVER_CONTAINER && container["state"]["running"].is_object())
}

/// Reads only the metadata of the members' Secret. A store with one pod needs no check, because it gets a new Secret.
async fn missing_secret(cluster: &Cluster, pods: &[Value]) -> Result<Option<String>, ClusterError> {
    let running = pods.iter().filter(|pod| pods.len() > 1 && is_running(pod));
    let mut volumes = running.flat_map(|pod| pod["spec"]["volumes"].as_array().into_iter().flatten());
    let volume = volumes.find(|volume| volume["name"] == PEERS_VOLUME);
    let Some(name) = volume.and_then(|volume| volume["secret"]["secretName"].as_str()) else { return Ok(None) };
    let found = cluster.call(Permission::GET_SECRET, cluster.api::<Secret>().get_metadata_opt(name)).await?;
    Ok(found.is_none().then(|| name.to_owned()))
}

/// Whether a store has no archive, no complete backup and no active schedule. A further shard has those of its store.
async fn lacks_backups(cluster: &Cluster, name: &str, store: &StoreObject) -> Result<bool, ClusterError> {
    if store.spec.archive.is_some() || store.spec.shard_of.is_some() {
        return Ok(false);
    }
    let (schedules, backups) = tokio::try_join!(cluster.schedules(), cluster.backups())?;
    let has_schedule = schedules.iter().any(|schedule| schedule.spec.store_ref.name == name && !schedule.spec.suspend);
    let has_backup =
        backups.iter().any(|backup| backup.spec.store_ref.name == name && backup.status.says(reasons::COMPLETE));
    Ok(!has_schedule && !has_backup)
}

/// The `/status` of the server of a pod, or the reason why it could not be read.
pub(super) async fn server_status(cluster: &Cluster, pod: &str) -> Result<Status, String> {
    Ok(part(PART_LIMIT, read_status(cluster, pod)).await?.0)
}

async fn read_status(cluster: &Cluster, pod: &str) -> Result<(Status, Value), ClusterError> {
    let text = get(cluster, pod, "/status").await?;
    let parsed = serde_json::from_str(&text).and_then(|status| Ok((status, serde_json::from_str(&text)?)));
    parsed.map_err(|error| ClusterError::Forward { pod: pod.to_owned(), cause: format!("/status is invalid: {error}") })
}

/// Runs `work` with a time limit, and converts an error to a message.
pub(super) async fn part<T>(limit: Duration, work: impl Future<Output = Result<T, ClusterError>>) -> Result<T, String> {
    match timeout(limit, work).await {
        Ok(result) => result.map_err(|error| error.short()),
        Err(_elapsed) => Err(format!("no response within {} s", limit.as_secs())),
    }
}

impl Server {
    /// Queries the server of a pod.
    async fn query(cluster: &Cluster, pod: &str) -> Result<Self, ClusterError> {
        let (status, status_json) = read_status(cluster, pod).await?;
        Ok(Self { pod: pod.to_owned(), status, status_json, metrics: get(cluster, pod, "/metrics").await? })
    }
}

/// Sends a GET request to the admin port of a pod.
async fn get(cluster: &Cluster, pod: &str, path: &str) -> Result<String, ClusterError> {
    let failed = |cause: String| ClusterError::Forward { pod: pod.to_owned(), cause };
    let mut stream = cluster.forward(pod, ADMIN_PORT).await?;
    let mut response = Vec::new();
    let talk = async {
        // HTTP/1.0: the response is not chunked and ends with the connection.
        stream.write_all(format!("GET {path} HTTP/1.0\r\nhost: {pod}\r\n\r\n").as_bytes()).await?;
        (&mut stream).take(MAX_BYTES).read_to_end(&mut response).await
    };
    talk.await.map_err(|error| failed(error.to_string()))?;
    let text = String::from_utf8_lossy(&response);
    match text.split_once("\r\n\r\n") {
        Some((head, body)) if head.split(' ').nth(1) == Some("200") => Ok(body.to_owned()),
        _ => Err(failed(format!("{path} responded with {:?}", text.lines().next().unwrap_or_default()))),
    }
}
