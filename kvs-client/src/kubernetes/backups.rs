//! `backups`: lists the complete backups and the archive on a PVC or in a bucket. A Job reads the target, because only a pod can mount
//! a PVC, use a service account's identity, or reach an endpoint inside the cluster.
//!
//! Invariants: the list comes from the target alone, so it needs no KvsStore and no KvsBackup. The target is not
//! changed. The Job is deleted at the end, also after a failure or Ctrl-C.

use std::time::Duration;

use k8s_openapi::api::batch::v1 as batch;
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kvs_objects::archive::Until;
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::origin::{self, Candidate, Origin, Wanted};
use kvs_protocol::kubernetes::layout::TERMINATION_LOG;
use kvs_protocol::termination::TerminationMessage;
use kvs_resources::image::DEFAULT_SERVER_IMAGE;
use kvs_resources::names;
use kvs_resources::pods::{Access, Size};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::job::{self, Job, State};
use super::logs::READ_LOGS;
use super::target::Target;
use crate::arguments::KubectlBackupsFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::error::Error;
use crate::escape;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};
use crate::recovery::backup::archived::{Resolved, Summary};

/// The name of the Job's container.
const CONTAINER: &str = "backups";
/// The exit code of a program that does not have the command.
const USAGE_EXIT_CODE: i64 = 2;

/// A Job outlives the wait by this time. Otherwise Kubernetes would delete a pending pod, and with it the cause.
const DEADLINE_MARGIN: Duration = Duration::from_secs(60);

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
    pub(super) shards: Vec<u32>,
    /// When the backup began, and the number of keys. Only its KvsBackup has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) started: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) keys: Option<u64>,
}

/// A Job that reads a target.
pub(super) struct Reader<'a> {
    pub(super) cluster: &'a Cluster,
    /// The store whose settings the Job gets; may be missing.
    pub(super) store: &'a StoreObject,
    pub(super) image: Option<&'a str>,
    pub(super) limit: Duration,
}

impl Listed {
    /// The number of shards that a restore needs; `None` for a backup without shards.
    pub(super) fn shard_count(&self) -> Option<u32> {
        self.shards.iter().max().map(|last| last + 1)
    }

    /// Chooses the backup of the store `id` as `bootstrap.newest` does. The error is `None` if `directory` has no backup.
    pub(super) fn newest(
        mut listed: Vec<Self>,
        directory: &str,
        store: &StoreObject,
        id: &StoreName,
        from_store: Option<&str>,
    ) -> Result<Self, Option<String>> {
        // A subdirectory may hold the backups of another store.
        listed.retain(|backup| backup.path.rsplit_once('/').is_some_and(|(parent, _)| parent == directory));
        if listed.is_empty() {
            return Err(None);
        }
        let own = name_on_volumes(store, id);
        let backups: Vec<_> =
            listed.iter().map(|Self { path, bytes, origin, .. }| Candidate { path, bytes: *bytes, origin }).collect();
        let index = origin::newest(&backups, from_store.map_or(Wanted::Own(Some(&own)), Wanted::Named))?;
        Ok(listed.swap_remove(index))
    }
}

/// The name of a store as its volumes and its backups have it.
pub(super) fn name_on_volumes(store: &StoreObject, id: &StoreName) -> String {
    format!("{}/{}", store.spec.storage.moved_from_namespace.as_ref().unwrap_or(&id.namespace), id.name)
}

/// Prints the backups, the oldest first, and then the archive.
pub(super) async fn run(cluster: &Cluster, flags: &KubectlBackupsFlags, output: Output) -> Result<(), Error> {
    let name = flags.name.as_deref();
    let target = Target::find(cluster, name, &flags.target).await?;
    let target = name.map_or_else(|| target.clone(), |name| target.or_in(name));
    let store = &match name {
        Some(name) => cluster.store_if_any(name).await?,
        None => StoreObject::missing(""),
    };
    let reader = Reader { cluster, store, image: flags.image.as_deref(), limit: Duration::from_secs(flags.wait) };
    let mut log = reader.read(&target, &[]).await?;
    let backups = reader.backups_in(&log, &target).await;
    let is_named = Target::of_flags(&flags.target)?.is_some() || flags.target.path.is_some();
    if let Some(archive) = Target::of_archive(store).filter(|archive| !is_named && *archive != target) {
        log = reader.read(&archive, &[]).await?;
    }
    let archives: Vec<Summary> = objects(&log, "archive");
    if backups.is_empty() && archives.is_empty() {
        print_info(&format!("there is no complete backup in {}", target.describe()));
    }
    print(&backups, output)?;
    archives.iter().try_for_each(|it| output.report(&escape::join(&it.lines(&Zone::local())), &json!({"archive": it})))
}

/// Prints the state to which `until` leads. With a `database`, the flushes of the others don't count.
pub(super) async fn print_point(
    cluster: &Cluster,
    id: &StoreName,
    until: Until,
    database: Option<u8>,
    flags: &KubectlBackupsFlags,
    output: Output,
) -> Result<(), Error> {
    let store = &cluster.store_if_any(&id.name).await?;
    let target = Target::find_archive(store, &id.name, &flags.target)?;
    let reader = Reader { cluster, store, image: flags.image.as_deref(), limit: Duration::from_secs(flags.wait) };
    let point = reader.resolve(&target, until, id, flags.from_store.as_deref(), database).await?;
    output.report(&point.describe(&Zone::local()), &json!({"point": point}))
}

fn print(backups: &[Listed], output: Output) -> Result<(), Error> {
    let width = backups.iter().map(|backup| backup.path.len()).max().unwrap_or(0).max("PATH".len());
    let store_width =
        backups.iter().filter_map(|it| it.origin.store.as_ref()).map(String::len).max().unwrap_or(0).max(5);
    let row = |[path, completed, bytes, store_id, store, started, keys]: [&str; 7]| {
        escape::line(&format!(
            "{path:width$}  {completed:20}  {bytes:>13}  {store_id:32}  {store:store_width$}  {started:20}  {keys}"
        ))
    };
    if output != Output::Json && !backups.is_empty() {
        output.report(&row(["PATH", "COMPLETED", "BYTES", "STORE ID", "STORE", "STARTED", "KEYS"]), &Value::Null)?;
    }
    backups.iter().try_for_each(|backup| {
        let (Listed { path, completed, bytes, origin, started, .. }, keys) =
            (backup, &backup.keys.map(|it| it.to_string()));
        let [store_id, store, started, keys] =
            [&origin.store_id, &origin.store, started, keys].map(|text| text.as_deref().unwrap_or("-"));
        output.report(&row([path, completed, &bytes.to_string(), store_id, store, started, keys]), &json!(backup))
    })
}

/// The values of the field `name` in the lines of a log.
pub(super) fn objects<T: serde::de::DeserializeOwned>(log: &str, name: &str) -> Vec<T> {
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter_map(|line| T::deserialize(line.get(name)?).ok()).collect()
}

impl Reader<'_> {
    /// Lists the backups in `target`, the oldest first.
    pub(super) async fn list(&self, target: &Target) -> Result<Vec<Listed>, Error> {
        Ok(self.backups_in(&self.read(target, &[]).await?, target).await)
    }

    /// Finds the state that `until` leads to, in the archive in `target`. `id` is the store that would get the data.
    pub(super) async fn resolve(
        &self,
        target: &Target,
        until: Until,
        id: &StoreName,
        from_store: Option<&str>,
        database: Option<u8>,
    ) -> Result<Resolved, Error> {
        let zone = Zone::local().offset(if let Until::Time(at) = until { at } else { time::now() });
        let own = name_on_volumes(self.store, id);
        let mut flags = vec![format!("--until={until}"), format!("--own-store={own}"), format!("--zone={zone}")];
        flags.extend(from_store.map(|store| format!("--from-store={store}")));
        flags.extend(database.map(|database| format!("--db={database}")));
        let point = objects(&self.read(target, &flags).await?, "point").pop();
        point.ok_or_else(|| {
            ClusterError::WrongState(format!("the Job that has read {} left no result", target.describe())).into()
        })
    }

    /// The backups in the log of a Job, with what their KvsBackups add.
    async fn backups_in(&self, log: &str, target: &Target) -> Vec<Listed> {
        let mut backups: Vec<Listed> = log.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let known = if backups.is_empty() { Vec::new() } else { self.cluster.backups().await.unwrap_or_default() };
        for backup in &mut backups {
            if let Some(directory) = target.path() {
                backup.path = format!("{directory}/{}", backup.path);
            }
            if let Some(known) = known.iter().find(|known| known.status.path.as_ref() == Some(&backup.path)) {
                backup.started = known.status.started_at.clone();
                backup.keys = known.status.keys.and_then(|keys| keys.try_into().ok());
            }
        }
        backups
    }

    /// Runs `kvs-client backups` with further flags, and returns its log.
    async fn read(&self, target: &Target, flags: &[String]) -> Result<String, Error> {
        self.run(&["/kvs-client", "backups"], target, &[&["--output=json".to_owned()], flags].concat()).await
    }

    /// Runs a command whose next word is the target, and returns its log.
    pub(super) async fn run(&self, command: &[&str], target: &Target, flags: &[String]) -> Result<String, Error> {
        target.require_readable()?;
        let location = target.location();
        let mut command = [command, &[&location, "--termination-log", TERMINATION_LOG]].concat();
        command.extend(flags.iter().map(String::as_str));
        let Self { cluster, store, limit, .. } = *self;
        let image = self.image.unwrap_or_else(|| default_image(store));
        let signals = DeferredSignals::begin();
        let job = Job::create(cluster, &manifest(store, target, &command, image, limit)).await?;
        let log = signals.interruptible(read(cluster, &job, target, limit)).await;
        if let Err(error) = job.delete().await {
            print_info(&format!("Job {} was not deleted: {error}", job.name));
        }
        log
    }
}

/// The Job that runs `command` on a target. `limit` is the time for which the caller waits.
pub(super) fn manifest(
    store: &StoreObject,
    target: &Target,
    command: &[&str],
    image: &str,
    limit: Duration,
) -> batch::Job {
    let mut pod = target.grant(job::pod(store, CONTAINER, image, command, Size::Small), Access::Read);
    if store.spec.archive.is_some() {
        pod = pod.beside(names::ARCHIVER, store.name().to_owned());
    }
    let mut job = job::manifest(store, "kvs-backups-", pod);
    // If this program is killed, Kubernetes ends the Job.
    job.spec.get_or_insert_default().active_deadline_seconds = (limit + DEADLINE_MARGIN).as_secs().try_into().ok();
    job
}

/// The image of the store, or else that of this release. A Job gets the keys of a bucket, so nothing outside the store
/// may choose its image.
pub(super) fn default_image(store: &StoreObject) -> &str {
    store.spec.image.as_deref().or(store.status.image.as_deref()).unwrap_or(DEFAULT_SERVER_IMAGE)
}

/// Waits for the Job, and returns its log.
async fn read(cluster: &Cluster, job: &Job<'_>, target: &Target, limit: Duration) -> Result<String, Error> {
    let failed = |cause: &str| ClusterError::WrongState(format!("cannot list {}: {cause}", target.describe()));
    let poll = async || match job.state().await? {
        State::InProgress(state) | State::NoNode(state) => Ok(Err(state)),
        State::Refused(cause) | State::Blocked(cause) | State::Failed(cause) => Err(failed(&cause).into()),
        State::Ended { pod, exit_code: 0, .. } => Ok(Ok(pod)),
        State::Ended { message, .. } if let Some(text) = refusal_in(&message) => {
            Err(ClusterError::WrongState(text.replace(&target.location(), &target.describe())).into())
        }
        State::Ended { exit_code, message, .. } => Err(failed(&cause_of(exit_code, &message)).into()),
    };
    let pod = cluster.wait_or_give_up(&format!("Job {} is done", job.name), limit, poll).await?;
    let parameters = LogParams { container: Some(CONTAINER.to_owned()), ..LogParams::default() };
    Ok(cluster.call(READ_LOGS, cluster.api::<Pod>().logs(&pod, &parameters)).await?)
}

/// The text of a termination message, if the archive has refused the point.
fn refusal_in(message: &str) -> Option<String> {
    let error = &serde_json::from_str::<Value>(message).ok()?["error"];
    let text = error["message"].as_str()?;
    error["refusal"].is_string().then(|| text.to_owned())
}

/// Explains a failure of the Job. The client's advice about `AWS_*` variables does not apply to this command.
fn cause_of(exit_code: i64, message: &str) -> String {
    let (of_server, message) =
        (TerminationMessage::parse(message), serde_json::from_str(message).unwrap_or(Value::Null));
    let Some(text) = message["error"]["message"].as_str() else {
        return match exit_code {
            _ if let Some(of_server) = of_server => of_server.text,
            USAGE_EXIT_CODE => "the image is too old for this command; name a newer one with --image IMAGE".to_owned(),
            _ => format!("the pod ended with exit code {exit_code}"),
        };
    };
    let Some(failure) = message["error"]["storage"].as_str() else { return text.to_owned() };
    let cause = text.rsplit_once("; ").map_or(text, |(cause, _)| cause);
    format!("{failure}: {cause}; check the bucket, its endpoint and region, and the Secrets or the service account")
}

#[cfg(test)]
mod tests {
    use super::cause_of;

    #[test]
    fn a_failure_of_either_program_becomes_a_sentence() {
        assert_eq!(cause_of(7, r#"{"error":{"message":"no bucket"}}"#), "no bucket");
        assert_eq!(cause_of(1, "no archive"), "no archive");
        assert_eq!(cause_of(9, ""), "the pod ended with exit code 9");
    }
}
