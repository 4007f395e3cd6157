//! Finds what `restore` and `drill` restore: the newest backup, a named one, or a point of the archive.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kvs_objects::archive::Until;
use kvs_objects::archive::time::{self, Zone};
use kvs_resources::{names, reasons};
use serde_json::{Value, json};

use super::backups::{Listed, Reader};
use super::collect::server_status;
use super::target::Target;
use crate::arguments::RestoreFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, StoreObject, is_pod_ready};
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::escape;
use crate::output::print_info;
use crate::transfer::backup::archived::Resolved;
use crate::transfer::restore::CHANGES_WAIT;

/// The archiver uploads the log of an idle store within this time.
const IDLE_WAIT: Duration = Duration::from_secs(75);

/// The data to restore.
pub(super) struct Data {
    pub(super) description: String,
    pub(super) target: Target,
    /// What selects the data in `target`: the flags of `kvs-server restore`, and the value of `spec.bootstrap`.
    pub(super) flags: Vec<String>,
    pub(super) bootstrap: Value,
    pub(super) shards: u32,
    /// The size of the largest part, or an estimate.
    pub(super) bytes: u64,
    /// The data has all writes up to this time.
    pub(super) at_ms: Option<u64>,
    /// Whether it is the end of the store's own archive.
    pub(super) is_latest: bool,
}

impl Data {
    pub(super) async fn find(reader: &Reader<'_>, id: &StoreName, flags: &RestoreFlags) -> Result<Self, Error> {
        let (from_store, zone) = (flags.from_store.as_deref(), Zone::local());
        if let Some(until) = &flags.until {
            let (until, target) = (self::until(until)?, Target::find_archive(reader.store, &id.name, &flags.target)?);
            let point = point(reader, &target, until, id, from_store).await?;
            return Ok(Self {
                description: format!("its state of {} (archive in {})", point.describe(&zone), target.describe()),
                flags: point.server_flags(),
                bootstrap: bootstrap(&target, &point),
                shards: point.shards.iter().max().map_or(1, |last| last + 1),
                bytes: point.bytes,
                at_ms: Some(point.at_ms),
                is_latest: matches!(until, Until::Latest)
                    && from_store.is_none()
                    && Target::of_archive(reader.store).as_ref() == Some(&target),
                target,
            });
        }
        let (target, sha256) = match &flags.from {
            Some(from) => {
                let backup = reader.cluster.backup(from).await?;
                let incomplete = || ClusterError::WrongState(format!("backup {}/{from} is not complete", id.namespace));
                let (path, sha256) =
                    backup.status.path.as_ref().zip(backup.status.sha256.as_ref()).ok_or_else(incomplete)?;
                (Target::of_backup(&backup).at(path), Some(format!("--sha256={sha256}")))
            }
            None => (Target::find(reader.cluster, Some(&id.name), &flags.target).await?.or_in(&id.name), None),
        };
        let backup = match flags.from.is_some() || flags.target.path.is_some() && !flags.newest {
            true => named(reader, &target, id).await?,
            false => newest(reader, &target, id, from_store).await?,
        };
        let at = backup.started.as_ref().unwrap_or(&backup.completed).parse::<Timestamp>().ok();
        let (target, at_ms) = (target.at(&backup.path), at.and_then(|at| u64::try_from(at.as_millisecond()).ok()));
        let owner = backup
            .origin
            .store
            .as_ref()
            .filter(|owner| **owner != id.to_string())
            .map(|owner| format!("store {owner}"));
        let facts = at_ms
            .map(|at| zone.plain(at))
            .into_iter()
            .chain(backup.keys.map(|keys| format!("{keys} keys")))
            .chain(owner);
        let description = format!("the backup {} ({})", target.describe(), facts.collect::<Vec<_>>().join(", "));
        let (shards, bytes) = (backup.shard_count().unwrap_or(1), backup.bytes / backup.shards.len().max(1) as u64);
        let bootstrap =
            flags.from.as_ref().map_or_else(|| target.to_spec(), |name| json!({"backupRef": {"name": name}}));
        Ok(Self {
            description,
            target,
            bootstrap,
            flags: sha256.into_iter().collect(),
            shards,
            bytes,
            at_ms,
            is_latest: false,
        })
    }
}

/// Reads the value of `--until`.
pub(super) fn until(text: &str) -> Result<Until, Error> {
    text.parse().map_err(|cause| Error::Usage(format!("invalid value '{text}' for --until: {cause}")))
}

/// The newest backup of a store in a directory.
pub(super) async fn newest(
    reader: &Reader<'_>,
    target: &Target,
    id: &StoreName,
    from_store: Option<&str>,
) -> Result<Listed, Error> {
    let chosen =
        Listed::newest(reader.list(target).await?, target.path().unwrap_or_default(), reader.store, id, from_store);
    let advice = match Target::of_archive(reader.store) {
        Some(_) => "--until TIME reads the store's archive".to_owned(),
        None => format!("`{}` makes one", id.plugin("backup")),
    };
    let explain = |cause| match cause {
        Some(cause) => format!("cannot choose a backup in {}: {cause}", target.describe()),
        None => format!("there is no complete backup in {}; {advice}", target.describe()),
    };
    Ok(chosen.map_err(|cause| ClusterError::WrongState(explain(cause)))?)
}

/// The backup whose directory is `target`.
async fn named(reader: &Reader<'_>, target: &Target, id: &StoreName) -> Result<Listed, Error> {
    let found = reader.list(&target.parent()).await?.into_iter().find(|backup| Some(&backup.path[..]) == target.path());
    let missing = || format!("{} is not a complete backup; `{}` lists them", target.describe(), id.plugin("backups"));
    Ok(found.ok_or_else(|| ClusterError::WrongState(missing()))?)
}

/// The point of the archive in `target`. If the reader's store writes that archive, waits for its last writes first.
pub(super) async fn point(
    reader: &Reader<'_>,
    target: &Target,
    until: Until,
    id: &StoreName,
    from_store: Option<&str>,
) -> Result<Resolved, Error> {
    if Target::of_archive(reader.store).as_ref() == Some(target) {
        match until {
            Until::Time(at) if at <= time::now() => drop(drain(reader.cluster, reader.store, at, IDLE_WAIT).await),
            Until::Time(_) | Until::LatestBy(_) => {}
            Until::Latest | Until::BeforeFlush(_) => match last_writes(reader.cluster, reader.store).await {
                Some(lack) if matches!(until, Until::BeforeFlush(None)) => {
                    let cause = format!(
                        "{lack}, so it may lack the last flush; wait until it has caught up, or name a time that `{}` lists",
                        id.plugin("backups")
                    );
                    return Err(ClusterError::WrongState(cause).into());
                }
                lack => lack.iter().for_each(|lack| print_info(&escape::line(lack))),
            },
        }
    }
    reader.resolve(target, until, id, from_store).await
}

/// Waits until the archive of a store has its last changes. Returns what the archive lacks if it does not keep up.
pub(super) async fn last_writes(cluster: &Cluster, store: &StoreObject) -> Option<String> {
    writes_by(cluster, store, time::now()).await
}

/// Like [`last_writes`], for the changes up to the time `at`.
pub(super) async fn writes_by(cluster: &Cluster, store: &StoreObject, at: u64) -> Option<String> {
    drain(cluster, store, at, CHANGES_WAIT).await
}

/// What the archive of a store lacks now, if it does not keep up.
pub(super) async fn lack(cluster: &Cluster, store: &StoreObject) -> Option<String> {
    drain(cluster, store, time::now(), Duration::ZERO).await
}

/// Waits until the archive of a running store reaches the time `at`, or has not advanced for `limit`. Returns what the
/// archive lacks if it is late or has a problem.
async fn drain(cluster: &Cluster, store: &StoreObject, at: u64, limit: Duration) -> Option<String> {
    let archiving = store
        .condition(reasons::ARCHIVING)
        .filter(|found| !matches!(&found.reason[..], reasons::HIBERNATED | reasons::HANDED_OVER))?;
    let reported = (!archiving.holds).then(|| format!("the archive is not current ({})", archiving.summary()));
    let ready = store.status.members.iter().find(|member| member.ready);
    let pod = ready.map_or_else(|| names::member(store.name(), 0), |member| member.name.clone());
    let mut retry = Retry::new(limit);
    let mut known = None;
    loop {
        let Ok(status) = server_status(cluster, &pod).await else { return reported };
        let archive = status.replication.and_then(|replication| replication.archive).unwrap_or_default();
        let end = archive.range_ms.map(|(_, end)| end);
        if end >= Some(at) && !archive.is_halted {
            return None;
        }
        if std::mem::replace(&mut known, end) < end {
            retry.restart();
        }
        if !retry.pause().await {
            let Some(end) = end.filter(|_| !archive.is_halted) else {
                return reported.or_else(|| archive.fault(time::now()));
            };
            let is_silent = archive.fault(time::now()).is_some() || is_archiver_down(cluster, store).await;
            let cause = archive.problem.or_else(|| is_silent.then(|| "the archiver does not report".to_owned()))?;
            let seconds = time::now().saturating_sub(end).div_ceil(1000);
            return Some(format!("the archive lacks the writes of the last {seconds} s ({cause})"));
        }
        retry.announce("the archive gets the last writes");
    }
}

/// Whether the archiver has no ready pod. For a minute, its last report can't be told from that of an idle store.
pub(super) async fn is_archiver_down(cluster: &Cluster, store: &StoreObject) -> bool {
    let pods = cluster.pods(&names::archiver_selector(store.name())).await;
    pods.is_ok_and(|pods| !pods.iter().any(is_pod_ready))
}

/// The value of `spec.bootstrap` for a point of the archive in `target`.
pub(super) fn bootstrap(target: &Target, point: &Resolved) -> Value {
    let mut bootstrap = target.to_spec();
    bootstrap["until"] = point.until.as_str().into();
    if let Some(store) = &point.store {
        bootstrap["fromStore"] = store.as_str().into();
    }
    bootstrap
}
