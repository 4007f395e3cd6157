//! `backups`: lists the complete backups on a PVC or in a bucket. A Job reads the target, because only a pod can mount
//! a PVC, use a service account's identity, or reach an endpoint inside the cluster.
//!
//! Invariants: the list comes from the target alone, so it needs no KvsStore and no KvsBackup. The target is not
//! changed. The Job is deleted at the end, also after a failure or Ctrl-C.

use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{ListParams, LogParams};
use kvs_objects::origin::Origin;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::collect::DEPLOYMENT_SELECTOR;
use super::job::{self, Job, State, TERMINATION_LOG};
use super::logs::READ_LOGS;
use super::target::Target;
use crate::arguments::KubectlBackupsFlags;
use crate::cluster::ClusterError;
use crate::connection::api_server::{Cluster, STORE};
use crate::error::Error;
use crate::escape;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};

/// The name of the Job's container.
const CONTAINER: &str = "backups";
/// The exit code of a client that does not have the command `backups`.
const USAGE_EXIT_CODE: i64 = 2;

/// A complete backup, as `kvs-client backups` prints it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Listed {
    /// The directory. [`list`] makes it relative to the root of the volume or bucket, as `spec.bootstrap` needs it.
    pub(super) path: String,
    pub(super) completed: String,
    pub(super) bytes: u64,
    #[serde(flatten)]
    pub(super) origin: Origin,
    /// The shards that have a part in the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    shards: Vec<u8>,
}

impl Listed {
    /// The number of shards that a restore needs; `None` for a backup without shards.
    pub(super) fn shard_count(&self) -> Option<u32> {
        self.shards.iter().max().map(|last| u32::from(*last) + 1)
    }
}

/// Prints the backups, the oldest first.
pub(super) async fn run(cluster: &Cluster, flags: &KubectlBackupsFlags, output: Output) -> Result<(), Error> {
    let name = flags.name.as_deref();
    let target = Target::find(cluster, name, &flags.target).await?;
    let target = target.path().or(name).map_or_else(|| target.clone(), |path| target.at(path));
    let store = store_if_any(cluster, name).await?;
    let backups = list(cluster, &store, &target, flags.image.as_deref(), Duration::from_secs(flags.wait)).await?;
    if backups.is_empty() {
        print_info(&format!("there is no complete backup in {}", target.describe()));
        return Ok(());
    }
    let width = backups.iter().map(|backup| backup.path.len()).max().unwrap_or(0).max("PATH".len());
    let row = |[path, completed, bytes, store_id, store]: [&str; 5]| {
        escape::line(&format!("{path:width$}  {completed:20}  {bytes:>13}  {store_id:32}  {store}"))
    };
    if output != Output::Json {
        output.report(&row(["PATH", "COMPLETED", "BYTES", "STORE ID", "STORE"]), &Value::Null)?;
    }
    backups.iter().try_for_each(|backup| {
        let Listed { path, completed, bytes, origin, .. } = backup;
        let [store_id, store] = [&origin.store_id, &origin.store].map(|text| text.as_deref().unwrap_or("-"));
        output.report(&row([path, completed, &bytes.to_string(), store_id, store]), &json!(backup))
    })
}

/// Reads a store; null if it does not exist.
pub(super) async fn store_if_any(cluster: &Cluster, name: Option<&str>) -> Result<Value, ClusterError> {
    let Some(name) = name else { return Ok(Value::Null) };
    match cluster.get(STORE, name).await {
        Err(ClusterError::NotFound { .. }) => Ok(Value::Null),
        store => store,
    }
}

/// Lists the backups in `target`, the oldest first. The Job takes its settings from `store`, which may be null.
pub(super) async fn list(
    cluster: &Cluster,
    store: &Value,
    target: &Target,
    image: Option<&str>,
    limit: Duration,
) -> Result<Vec<Listed>, Error> {
    let image = match image {
        Some(image) => image.into(),
        None => default_image(cluster, store).await?,
    };
    let signals = DeferredSignals::begin();
    let job = Job::create(cluster, manifest(store, target, &image, limit)).await?;
    let log = signals.interruptible(read(cluster, &job, target, limit)).await;
    if let Err(error) = job.delete().await {
        print_info(&format!("Job {} was not deleted: {error}", job.name));
    }
    let mut backups: Vec<Listed> = log?.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    if let Some(directory) = target.path() {
        backups.iter_mut().for_each(|backup| backup.path = format!("{directory}/{}", backup.path));
    }
    Ok(backups)
}

fn manifest(store: &Value, target: &Target, image: &Value, limit: Duration) -> Value {
    let location = target.location();
    let command = ["/kvs-client", "backups", &location, "--output=json", "--termination-log", TERMINATION_LOG];
    let mut job = job::manifest(store, "kvs-backups-", CONTAINER, image, &command);
    // If this program is killed, Kubernetes ends the Job.
    job["spec"]["activeDeadlineSeconds"] = limit.as_secs().into();
    let pod = &mut job["spec"]["template"]["spec"];
    target.grant(pod);
    if store.is_null() {
        // A quota admits only pods that declare their resources.
        pod["containers"][0]["resources"] = json!({"limits": {"cpu": "100m", "memory": "128Mi"}});
    }
    job
}

/// The store's own image or the operator's default. The image that the pods run comes last, because it may be older.
async fn default_image(cluster: &Cluster, store: &Value) -> Result<Value, ClusterError> {
    let is_set = |image: &&Value| image.as_str().is_some_and(|image| !image.is_empty());
    if is_set(&&store["spec"]["image"]) {
        return Ok(store["spec"]["image"].clone());
    }
    let deployments = Api::<Deployment>::all(cluster.client.clone());
    let operators = cluster.list(deployments, ListParams::default().labels(DEPLOYMENT_SELECTOR)).await;
    let containers = operators.iter().flatten().map(|operator| &operator["spec"]["template"]["spec"]["containers"]);
    let containers = containers.filter_map(Value::as_array).flatten();
    let variables = containers.filter_map(|container| container["env"].as_array()).flatten();
    let defaults = variables.filter(|variable| variable["name"] == "KVS_SERVER_IMAGE").map(|found| &found["value"]);
    defaults.chain([&store["status"]["image"]]).find(is_set).cloned().ok_or_else(|| {
        let cause = operators.as_ref().err().map_or_else(|| "no operator is installed".to_owned(), ClusterError::short);
        ClusterError::WrongState(format!("cannot find the server's image ({cause}); name it with --image IMAGE"))
    })
}

/// Waits for the Job, and returns its log.
async fn read(cluster: &Cluster, job: &Job<'_>, target: &Target, limit: Duration) -> Result<String, Error> {
    let failed = |cause: &str| ClusterError::WrongState(format!("cannot list {}: {cause}", target.describe()));
    let poll = async || match job.state().await? {
        State::InProgress(state) => Ok(Err(state)),
        State::Blocked(cause) | State::Failed(cause) => Err(failed(&cause).into()),
        State::Ended { pod, exit_code: 0, .. } => Ok(Ok(pod)),
        State::Ended { exit_code, message, .. } => Err(failed(&cause_of(exit_code, &message)).into()),
    };
    let pod = cluster.wait_or_give_up(&format!("Job {} is done", job.name), limit, poll).await?;
    let parameters = LogParams { container: Some(CONTAINER.to_owned()), ..LogParams::default() };
    Ok(cluster.call(READ_LOGS, cluster.api::<Pod>().logs(&pod, &parameters)).await?)
}

/// Explains a failure of the Job's client. Its advice about `AWS_*` variables does not apply to this command.
fn cause_of(exit_code: i64, message: &str) -> String {
    let message: Value = serde_json::from_str(message).unwrap_or_default();
    let Some(text) = message["error"]["message"].as_str() else {
        return match exit_code {
            USAGE_EXIT_CODE => "the image is too old to list backups; name a newer one with --image IMAGE".to_owned(),
            _ => format!("the pod ended with exit code {exit_code}"),
        };
    };
    let Some(failure) = message["error"]["storage"].as_str() else { return text.to_owned() };
    let cause = text.rsplit_once("; ").map_or(text, |(cause, _)| cause);
    format!("{failure}: {cause}; check the bucket, its endpoint and region, and the Secrets or the service account")
}
