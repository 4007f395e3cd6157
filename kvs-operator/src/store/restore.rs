//! Finds the backup from which a new store is restored, adds the init container that restores it, and detects when the
//! restore is complete. This module reads the KvsBackup and the Secrets of a bucket, and writes nothing.
//!
//! Invariants:
//! * If a store has `spec.bootstrap`, its server never starts before the backup is restored. `restore_if_empty.rs`
//!   finds the source of a store without that field.
//! * The status records a completed restore, and `restore_mark.rs` records it on a PVC. After that, the store needs
//!   neither the KvsBackup nor the backup's volume, bucket or Secrets.
//! * The operator removes the init container with the next change of the pod template, or when no pod runs, so the
//!   removal causes no extra restart. The exception is a pod that runs as the bucket's service account. That pod is
//!   replaced right after the restore, because the server must not keep the bucket's identity.
//! * A restore that has started continues even if the KvsBackup is deleted or recreated.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, EnvVar, Pod, PodSpec, PodTemplateSpec};
use kube::ResourceExt;
use kvs_protocol::config::{ADMIN_PORT, AWAIT_MEMBERS_VARIABLE};
use kvs_protocol::termination::TerminationMessage;
use kvs_resources::pods::{Access, Inherited, bucket as bucket_access};
use kvs_resources::reasons;
use serde::Deserialize;
use serde_json::{Value, json};

use super::bucket;
use super::validate::ValidStore;
use crate::crd::{
    BackupDirectory, Bootstrap, KvsBackup, KvsBackupStatus, KvsStore, ObjectStorage, Restored, RolloutMode,
    UpdateStrategy,
};
use crate::diagnosis::last_exit;
use crate::error::Error;
use crate::pod_layout::{
    BACKUP_MOUNT, BACKUP_VOLUME, DATA_DIRECTORY, DATA_MOUNT, DATA_VOLUME, RESTORE_CONTAINER, RESTORE_IF_EMPTY_FLAG,
    SERVER_BINARY, SERVER_CONTAINER, TERMINATION_LOG, backup_volume, mount, mount_read_only,
};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// The condition reason while the backup to restore is not complete yet.
pub(crate) const WAITING_FOR_BACKUP: &str = "WaitingForBackup";
/// The pod annotation that describes a backup in a bucket while it is restored.
const RESTORING: &str = "kvs.aryavarth.io/restoring";

/// The source of a store's initial data.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum BootstrapSource {
    /// The store has no `spec.bootstrap`, so it starts with the current content of its volume.
    #[default]
    None,
    /// The backup is complete, and has not been restored yet.
    Backup(Restored),
    /// The backup has been restored.
    Restored(Restored),
    /// The backup can't be restored yet because of this problem.
    Unavailable(Problem),
}

impl BootstrapSource {
    /// Finds the source of a store's initial data. `set` is the store's StatefulSet, if it exists.
    ///
    /// # Errors
    /// When the API server does not respond.
    pub async fn find(cluster: &Cluster, store: &KvsStore, set: Option<&StatefulSet>) -> Result<Self, Error> {
        let restored = store.status.as_ref().and_then(|status| status.restored.as_ref());
        match &store.spec.bootstrap {
            Some(Bootstrap { backup_ref: Some(backup), .. }) => {
                let backups = cluster.objects::<KvsBackup>(&store.namespace().unwrap_or_default());
                let found = if restored.is_some() { None } else { backups.get(&backup.name).await? };
                let source = Self::of_backup(&backup.name, restored, found.as_ref());
                Ok(source.or_in_progress(&backup.name, &store.uid().unwrap_or_default(), set))
            }
            Some(bootstrap) => Ok(Self::of_location(&store.name_any(), bootstrap, restored)),
            // The field was removed after the restore. The record stays, so that the removal restarts no pod.
            None => Ok(restored.cloned().map_or(Self::None, Self::Restored)),
        }
    }

    /// Makes a backup in a bucket unavailable if a Secret for the bucket is missing, unless a pod has restored it.
    pub(super) async fn check_secrets(
        self,
        cluster: &Cluster,
        namespace: &str,
        set: Option<&StatefulSet>,
        pods: &[Pod],
    ) -> Result<Self, Error> {
        let Self::Backup(Restored { object_storage: Some(storage), .. }) = &self else { return Ok(self) };
        if self.restored(set, pods).is_some() {
            return Ok(self);
        }
        Ok(bucket::check(cluster, namespace, storage).await?.map_or(self, Self::Unavailable))
    }

    /// Determines the source for a store whose `spec.bootstrap` names a KvsBackup.
    #[must_use]
    pub fn of_backup(name: &str, restored: Option<&Restored>, backup: Option<&KvsBackup>) -> Self {
        if let Some(restored) = restored.filter(|restored| restored.backup == name) {
            return Self::Restored(restored.clone());
        }
        let Some(backup) = backup else {
            let message = format!(
                "KvsBackup {name}, which spec.bootstrap names, does not exist in this namespace; create it, or recreate the \
                 store with another backup"
            );
            return Self::Unavailable(Problem::blocks("BackupMissing", message));
        };
        let status = backup.status.clone().unwrap_or_default();
        if status.says(reasons::FAILED) {
            let message =
                format!("KvsBackup {name}, which spec.bootstrap names, failed; recreate the store with another backup");
            return Self::Unavailable(Problem::blocks("BackupFailed", message));
        }
        match (status.says(reasons::COMPLETE), status) {
            (true, KvsBackupStatus { path: Some(path), sha256: Some(sha256), .. }) => {
                let claim_name = backup.spec.target.persistent_volume_claim.claim_name.clone();
                let object_storage = backup.spec.target.object_storage.as_ref().map(without_path);
                Self::Backup(Restored {
                    backup: name.to_owned(),
                    sha256,
                    claim_name,
                    path,
                    object_storage,
                    ..Restored::default()
                })
            }
            (_, status) => {
                let complete = status.conditions.iter().find(|condition| condition.type_ == reasons::COMPLETE);
                let why = complete.map(|complete| format!(" ({}: {})", complete.reason, complete.message));
                let why = why.unwrap_or_default();
                let message =
                    format!("KvsBackup {name} is not complete yet{why}; the store starts when it is complete");
                Self::Unavailable(Problem::waits(WAITING_FOR_BACKUP, message))
            }
        }
    }

    /// Determines the source for a store whose `spec.bootstrap` names a directory on a volume or in a bucket. The
    /// init container verifies the backup during the restore.
    #[must_use]
    pub fn of_location(store: &str, bootstrap: &Bootstrap, restored: Option<&Restored>) -> Self {
        let Bootstrap { persistent_volume_claim, object_storage, newest, until, standby, .. } = bootstrap;
        let (claim_name, path) = match (persistent_volume_claim.clone(), object_storage) {
            (Some(BackupDirectory { claim_name, path }), _) => (claim_name, path),
            (None, Some(storage)) => (String::new(), storage.path.as_deref().unwrap_or(store).to_owned()),
            // The CRD's validation rules reject a bootstrap without a source.
            (None, None) => return Self::None,
        };
        let (object_storage, newest) = (object_storage.as_ref().map(without_path), newest.filter(|newest| *newest));
        let (until, standby) = (until.clone(), standby.clone());
        let source = Restored { claim_name, path, object_storage, newest, until, standby, ..Restored::default() };

        let restored = restored.filter(|restored| {
            Restored { newest_path: None, point: None, shards: None, ..(*restored).clone() } == source
        });
        restored.cloned().map_or(Self::Backup(source), Self::Restored)
    }

    /// If the KvsBackup was deleted or recreated, continues with the backup that the store's pods are already
    /// restoring. `name` is the name of the KvsBackup. A StatefulSet that does not belong to the store with `store_uid`
    /// is ignored.
    #[must_use]
    pub fn or_in_progress(self, name: &str, store_uid: &str, set: Option<&StatefulSet>) -> Self {
        match (self, set.and_then(|set| begun(name, store_uid, set))) {
            (Self::Unavailable(_), Some(source)) => Self::Backup(source),
            (source, _) => source,
        }
    }

    /// The problem with the backup, if any, that prevents the operator from creating the store's pods.
    #[must_use]
    pub fn problem(&self) -> Option<&Problem> {
        if let Self::Unavailable(problem) = self { Some(problem) } else { None }
    }

    /// Adds the init container that restores the backup. After the restore, the container stays in the template until
    /// the operator can remove it without an extra restart.
    pub(crate) fn add_to(&self, store: &ValidStore, set: &mut StatefulSet, live: Option<&StatefulSet>, pods: &[Pod]) {
        let (Self::Backup(source) | Self::Restored(source)) = self else { return };
        let Some(spec) = &mut set.spec else { return };
        let mut template = spec.template.clone();
        add_container(&mut template, store, source);
        if matches!(self, Self::Backup(_)) {
            hold_server(&mut template, store, source);
        }
        let has_identity = source.object_storage.as_ref().is_some_and(|storage| storage.service_account_name.is_some());
        if matches!(self, Self::Backup(_)) || !has_identity && is_in_use(source, &template, live, pods) {
            spec.template = template;
        }
    }

    /// Returns the backup if its restore is complete. Ignores pods of a deleted store with the same name, because they
    /// restored the backup into another volume.
    #[must_use]
    pub fn restored(&self, set: Option<&StatefulSet>, pods: &[Pod]) -> Option<Restored> {
        let uid = set.and_then(|set| set.metadata.uid.as_deref());
        let is_of_set = |pod: &Pod| pod.owner_references().iter().any(|owner| Some(owner.uid.as_str()) == uid);
        match self {
            Self::None | Self::Unavailable(_) => None,
            Self::Restored(restored) => Some(restored.clone()),
            Self::Backup(source) => {
                let pod = pods.iter().find(|pod| is_of_set(pod) && has_restored(pod, source))?;
                let Choice { backup, until: point, shards } = choice(pod).unwrap_or_default();
                let newest_path = backup.map(|name| format!("{}/{name}", source.path));
                let shards = shards.into_iter().max().map(|last| i32::from(last) + 1);
                Some(Restored { newest_path, point, shards, ..source.clone() })
            }
        }
    }
}

/// Removes the path, which `Restored` has in a field of its own.
pub(super) fn without_path(storage: &ObjectStorage) -> ObjectStorage {
    ObjectStorage { path: None, ..storage.clone() }
}

/// Reads from the pod template of `set` which backup is being restored; `None` if `set` belongs to another store.
fn begun(name: &str, store_uid: &str, set: &StatefulSet) -> Option<Restored> {
    set.owner_references().iter().find(|owner| owner.uid == store_uid)?;
    let template = &set.spec.as_ref()?.template;
    if let Some(source) = template.metadata.as_ref().and_then(|metadata| metadata.annotations.as_ref()?.get(RESTORING))
    {
        return serde_json::from_str(source).ok();
    }
    let pod = template.spec.as_ref()?;
    let command = restore_container(pod)?.command.as_ref()?;
    let argument = |flag: &str| command.iter().skip_while(|word| *word != flag).nth(1);
    let path = argument("--from")?.strip_prefix(BACKUP_MOUNT)?.strip_prefix('/')?;
    let volume = pod.volumes.as_ref()?.iter().find(|volume| volume.name == BACKUP_VOLUME)?;
    Some(Restored {
        backup: name.to_owned(),
        sha256: argument("--sha256")?.clone(),
        claim_name: volume.persistent_volume_claim.as_ref()?.claim_name.clone(),
        path: path.to_owned(),
        ..Restored::default()
    })
}

/// Whether a pod is running with `template`. If so, removing the init container would restart that pod.
fn is_in_use(source: &Restored, template: &PodTemplateSpec, live: Option<&StatefulSet>, pods: &[Pod]) -> bool {
    let is_running = |pod: &Pod| {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        phase == Some("Running") && has_restore_container(pod) && !fails_again(pod)
    };
    let live = live.and_then(|live| live.spec.as_ref()).map(|live| json!(live.template));
    // Also check `has_restored`: after the init container exits, the pod is not Running until the server starts.
    live.is_some_and(|live| covers(&live, &json!(template)))
        && pods.iter().any(|pod| is_running(pod) || has_restored(pod, source))
}

/// Whether the init container fails after a restart of its node, for example because the bucket's CA was deleted.
fn fails_again(pod: &Pod) -> bool {
    restore_status(pod).is_some_and(|status| !status.ready && last_exit(status).is_some())
}

/// Whether `live` matches `wanted`, ignoring the defaults that the API server added and the empty fields that it
/// removed.
fn covers(live: &Value, wanted: &Value) -> bool {
    match (live, wanted) {
        (Value::Object(live), Value::Object(wanted)) => wanted.iter().all(|(name, wanted)| match live.get(name) {
            Some(live) => covers(live, wanted),
            None => wanted.as_object().is_some_and(serde_json::Map::is_empty),
        }),
        (Value::Array(live), Value::Array(wanted)) => {
            live.len() == wanted.len() && live.iter().zip(wanted).all(|(live, wanted)| covers(live, wanted))
        }
        _ => live == wanted,
    }
}

/// Whether the init container of a pod has restored this backup.
fn has_restored(pod: &Pod, source: &Restored) -> bool {
    let command = pod.spec.as_ref().and_then(restore_container).and_then(|container| container.command.as_ref());
    // Identify the backup by its hash if it has one, because another backup may have overwritten the same directory.
    let id = if source.sha256.is_empty() { directory(source) } else { source.sha256.clone() };
    let is_of_source = command.is_some_and(|command| command.contains(&id));
    let end = restore_status(pod).and_then(|status| status.state.as_ref()?.terminated.as_ref());
    is_of_source && end.is_some_and(|end| end.exit_code == 0)
}

/// The termination message of an init container that has restored a backup.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Choice {
    /// The name of the backup that it has chosen as the newest one.
    backup: Option<String>,
    /// The point of the archive that it has restored.
    until: Option<String>,
    /// The shards that have a part in the backup.
    shards: Vec<u8>,
}

fn choice(pod: &Pod) -> Option<Choice> {
    serde_json::from_str(restore_status(pod)?.state.as_ref()?.terminated.as_ref()?.message.as_deref()?).ok()
}

fn restore_status(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.init_container_statuses.as_ref()?.iter().find(|status| status.name == RESTORE_CONTAINER)
}

/// The size of the volume that a failed restore asks for, in bytes.
pub(super) fn needed_bytes(pods: &[Pod]) -> Option<u64> {
    let failed = pods.iter().filter_map(restore_status).filter(|status| !status.ready).filter_map(last_exit);
    failed.filter_map(|end| TerminationMessage::parse(end.message.as_deref()?)?.needed_bytes()).max()
}

pub(super) fn has_restore_container(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(restore_container).is_some()
}

pub(super) fn restore_container(pod: &PodSpec) -> Option<&Container> {
    pod.init_containers.as_ref()?.iter().find(|container| container.name == RESTORE_CONTAINER)
}

/// The path or URL of the backup's directory in the init container.
fn directory(source: &Restored) -> String {
    let root = source.object_storage.as_ref().map_or_else(|| BACKUP_MOUNT.to_owned(), ObjectStorage::url);
    format!("{root}/{}", source.path)
}

/// Adds the restore container, and its access to the backup. The restore container is the first init container, so that
/// the others never see partially restored data.
fn add_container(template: &mut PodTemplateSpec, store: &ValidStore, source: &Restored) {
    let mut mounts = vec![mount(DATA_VOLUME, DATA_MOUNT)];
    mounts.extend(source.object_storage.is_none().then(|| mount_read_only(BACKUP_VOLUME, BACKUP_MOUNT)));
    let mut container =
        Container { volume_mounts: Some(mounts), ..store.base_container(RESTORE_CONTAINER, command(store, source)) };
    if let Some(storage) = &source.object_storage {
        bucket_access::grant(storage, Access::WriteIfPossible, &mut container, template);
        if source.standby.is_some() {
            // A standby runs for longer than its keys last.
            let mut own = PodSpec { containers: vec![container], ..PodSpec::default() };
            bucket_access::mount_keys(storage, &mut own);
            template
                .spec
                .get_or_insert_default()
                .volumes
                .get_or_insert_default()
                .extend(own.volumes.unwrap_or_default());
            container = own.containers.remove(0);
        }
        let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
        annotations.insert(RESTORING.to_owned(), json!(source).to_string());
    } else {
        template.spec.get_or_insert_default().volumes.get_or_insert_default().push(backup_volume(&source.claim_name));
    }
    // The pod has the volumes of these settings already.
    Inherited::of(&store.spec).add_to_container(&mut container);
    template.spec.get_or_insert_default().init_containers.get_or_insert_default().insert(0, container);
}

/// Keeps the first of several members from serving the restored data alone, if the operator will replace its pod. A
/// standby and a store with `archive.restoreIfEmpty` always wait, because a server without a group forgets which
/// timeline its data continues.
fn hold_server(template: &mut PodTemplateSpec, store: &ValidStore, source: &Restored) {
    let update = store.spec.update;
    let is_replaced = (update.strategy, update.rollout) == (UpdateStrategy::LeaderLast, RolloutMode::Active);
    let continues_archive = source.standby.is_some() || store.spec.restores_if_empty();
    if !continues_archive && (store.spec.replicas == 1 || !is_replaced) {
        return;
    }
    let mut containers = template.spec.iter_mut().flat_map(|pod| &mut pod.containers);
    if let Some(server) = containers.find(|container| container.name == SERVER_CONTAINER) {
        let (name, value) = (AWAIT_MEMBERS_VARIABLE.to_owned(), Some("true".to_owned()));
        server.env.get_or_insert_default().push(EnvVar { name, value, value_from: None });
    }
}

/// Whether the server of a pod does not serve, because it waits to be restarted as a member.
pub(super) fn awaits_members(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|pod| &pod.containers);
    containers.flat_map(|container| container.env.iter().flatten()).any(|it| it.name == AWAIT_MEMBERS_VARIABLE)
}

fn command(store: &ValidStore, source: &Restored) -> Vec<String> {
    let (from, name) = (directory(source), store.config.store.as_deref().unwrap_or_default());
    let mut command = vec![SERVER_BINARY, "restore", "--from", &from];
    if !source.sha256.is_empty() {
        command.extend(["--sha256", &source.sha256]);
    }
    command.extend(source.object_storage.as_ref().map(|_| "--object-storage"));
    command.extend(source.newest.map(|_| "--newest"));
    command.extend(source.until.iter().flat_map(|until| ["--until", until]));
    command.extend(store.spec.restores_if_empty().then_some(RESTORE_IF_EMPTY_FLAG));
    let admin = format!("0.0.0.0:{ADMIN_PORT}");
    command.extend(source.standby.iter().flat_map(|name| ["--standby", name, "--admin-addr", &admin]));
    if let Some(other) = store.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.from_store.as_deref()) {
        command.extend(["--from-store", other]);
    }
    let shard = store.spec.shard_of.as_ref().map_or(0, |shard| shard.number).to_string();
    if store.spec.has_shards() {
        command.extend(["--shard", &shard]);
    }
    command.extend(["--data-dir", DATA_DIRECTORY, "--engine", "kvs", "--store", name]);
    command.extend(["--termination-log", TERMINATION_LOG]);
    command.into_iter().map(str::to_owned).collect()
}
