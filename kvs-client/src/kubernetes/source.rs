//! Finds what `restore` and `drill` restore: the newest backup, a named one, or a point of the archive.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kvs_objects::Source;
use kvs_objects::archive::Until;
use kvs_objects::archive::backlog::{Backlog, Decision};
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::origin::Origin;
use kvs_protocol::archive::Progress;
use kvs_resources::{names, reasons};
use serde_json::{Value, json};

use super::backups::{Listed, Reader};
use super::collect::server_status;
use super::target::Target;
use crate::arguments::{DrillFlags, RestoreFlags, TargetFlags};
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, StoreObject, is_pod_ready};
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::escape;
use crate::output::print_info;
use crate::recovery::backup::archived::Resolved;
use crate::recovery::restore::CHANGES_WAIT;

/// The archiver uploads the log of an idle store within this time.
const IDLE_WAIT: Duration = Duration::from_secs(75);

/// The data that a user asks for.
pub(super) struct Request<'a> {
    pub(super) source: Source,
    /// The KvsBackup that names the target of [`Source::Backup`].
    pub(super) backup: Option<&'a str>,
    pub(super) target: &'a TargetFlags,
    pub(super) from_store: Option<&'a str>,
    /// The only database whose flushes count for `before-flush`.
    pub(super) database: Option<u8>,
}

impl<'a> Request<'a> {
    pub(super) fn of_restore(flags: &'a RestoreFlags) -> Result<Self, Error> {
        let is_newest = flags.newest || flags.from.is_none() && flags.target.path.is_none();
        let source = source(flags.until.as_deref(), is_newest)?;
        Ok(Self {
            source,
            backup: flags.from.as_deref(),
            target: &flags.target,
            from_store: flags.from_store.as_deref(),
            database: None,
        })
    }

    pub(super) fn of_drill(flags: &'a DrillFlags) -> Result<Self, Error> {
        let source = source(flags.until.as_deref(), true)?;
        Ok(Self {
            source,
            backup: None,
            target: &flags.target,
            from_store: flags.from_store.as_deref(),
            database: None,
        })
    }
}

fn source(until: Option<&str>, is_newest: bool) -> Result<Source, Error> {
    let parse = |text: &str| {
        text.parse::<Until>().map_err(|cause| Error::Usage(format!("invalid value '{text}' for --until: {cause}")))
    };
    Ok(Source::of_flags(until.map(parse).transpose()?, is_newest))
}

/// The data to restore.
pub(super) struct Data {
    pub(super) description: String,
    pub(super) target: Target,
    /// What selects the data in `target`: the flags of `kvs-server restore`, and the value of `spec.bootstrap`.
    pub(super) flags: Vec<String>,
    pub(super) bootstrap: Value,
    /// The backup, or the point described as one.
    pub(super) listed: Listed,
    /// `None` for a backup.
    pub(super) point: Option<Resolved>,
    pub(super) shards: u32,
    /// The size of the largest part, or an estimate.
    pub(super) bytes: u64,
    /// The data has all writes up to this time.
    pub(super) at_ms: Option<u64>,
    /// Whether it is the end of the store's own archive.
    pub(super) is_latest: bool,
}

impl Data {
    pub(super) async fn find(reader: &Reader<'_>, id: &StoreName, request: &Request<'_>) -> Result<Self, Error> {
        match request.source {
            Source::Point(until) => Self::of_point(reader, id, request, until).await,
            Source::Backup | Source::Newest => Self::of_backup(reader, id, request).await,
        }
    }

    /// The lines of a plan that name the flushes after this data.
    pub(super) fn flush_lines(&self) -> Vec<String> {
        self.point.as_ref().map(|point| point.flush_lines(&Zone::local())).unwrap_or_default()
    }

    async fn of_point(reader: &Reader<'_>, id: &StoreName, request: &Request<'_>, until: Until) -> Result<Self, Error> {
        let zone = Zone::local();
        let target = Target::find_archive(reader.store, &id.name, request.target)?;
        let point = point(reader, &target, until, id, request).await?;
        let listed = Listed {
            path: target.path().unwrap_or_default().to_owned(),
            completed: zone.exact(point.at_ms),
            bytes: point.bytes,
            origin: Origin { store: point.store.clone(), ..Origin::default() },
            shards: point.shards.clone(),
            started: None,
            keys: None,
        };
        Ok(Self {
            description: format!("its state of {} (archive in {})", point.describe(&zone), target.describe()),
            flags: point.server_flags(),
            bootstrap: bootstrap(&target, &point),
            shards: listed.shard_count().unwrap_or(1),
            bytes: point.bytes,
            at_ms: Some(point.at_ms),
            is_latest: until == Until::Latest
                && request.from_store.is_none()
                && Target::of_archive(reader.store).as_ref() == Some(&target),
            target,
            listed,
            point: Some(point),
        })
    }

    async fn of_backup(reader: &Reader<'_>, id: &StoreName, request: &Request<'_>) -> Result<Self, Error> {
        let (target, sha256) = match request.backup {
            Some(from) => {
                let backup = reader.cluster.backup(from).await?;
                let incomplete = || ClusterError::WrongState(format!("backup {}/{from} is not complete", id.namespace));
                let (path, sha256) =
                    backup.status.path.as_ref().zip(backup.status.sha256.as_ref()).ok_or_else(incomplete)?;
                (Target::of_backup(&backup).at(path), Some(format!("--sha256={sha256}")))
            }
            None => (Target::find(reader.cluster, Some(&id.name), request.target).await?.or_in(&id.name), None),
        };
        let backup = if request.source == Source::Newest {
            newest(reader, &target, id, request.from_store).await?
        } else {
            named(reader, &target, id).await?
        };
        let at = backup.started.as_ref().unwrap_or(&backup.completed).parse::<Timestamp>().ok();
        let at_ms = at.and_then(|at| u64::try_from(at.as_millisecond()).ok());
        let target = target.at(&backup.path);
        let owner = backup.origin.store.as_ref().filter(|owner| **owner != id.to_string());
        let facts = at_ms
            .map(|at| Zone::local().plain(at))
            .into_iter()
            .chain(backup.keys.map(|keys| format!("{keys} keys")))
            .chain(owner.map(|owner| format!("store {owner}")));
        Ok(Self {
            description: format!("the backup {} ({})", target.describe(), facts.collect::<Vec<_>>().join(", ")),
            bootstrap: request.backup.map_or_else(|| target.to_spec(), |name| json!({"backupRef": {"name": name}})),
            target,
            flags: sha256.into_iter().collect(),
            shards: backup.shard_count().unwrap_or(1),
            bytes: backup.bytes / backup.shards.len().max(1) as u64,
            listed: backup,
            point: None,
            at_ms,
            is_latest: false,
        })
    }
}

/// The newest backup of a store in a directory.
async fn newest(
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
async fn point(
    reader: &Reader<'_>,
    target: &Target,
    until: Until,
    id: &StoreName,
    request: &Request<'_>,
) -> Result<Resolved, Error> {
    let limit = match until {
        Until::Time(at) if at <= time::now() => Some(IDLE_WAIT),
        Until::Time(_) | Until::LatestBy(_) => None,
        Until::Latest | Until::BeforeFlush(_) => Some(CHANGES_WAIT),
    };
    if let Some(limit) = limit.filter(|_| Target::of_archive(reader.store).as_ref() == Some(target)) {
        match drain(reader.cluster, reader.store, until, limit).await {
            Decision::Current | Decision::Wait => {}
            Decision::Warn(lack) => print_info(&escape::line(&lack)),
            Decision::Refuse { missing, cause } => {
                let advice =
                    format!("wait until it has caught up, or name a time that `{}` lists", id.plugin("backups"));
                return Err(ClusterError::WrongState(format!("{cause}, so it may lack {missing}; {advice}")).into());
            }
        }
    }
    reader.resolve(target, until, id, request.from_store, request.database).await
}

/// Waits until the archive of a store has its last changes. Returns what the archive lacks if it does not keep up.
pub(super) async fn last_writes(cluster: &Cluster, store: &StoreObject) -> Option<String> {
    writes_by(cluster, store, time::now()).await
}

/// Like [`last_writes`], for the changes up to the time `at`.
pub(super) async fn writes_by(cluster: &Cluster, store: &StoreObject, at: u64) -> Option<String> {
    warning(drain(cluster, store, Until::LatestBy(at), CHANGES_WAIT).await)
}

/// What the archive of a store lacks now, if it does not keep up.
pub(super) async fn lack(cluster: &Cluster, store: &StoreObject) -> Option<String> {
    warning(drain(cluster, store, Until::Latest, Duration::ZERO).await)
}

fn warning(decision: Decision) -> Option<String> {
    if let Decision::Warn(lack) = decision { Some(lack) } else { None }
}

/// Waits until the archive of a running store reaches `until`, or has not advanced for `limit`.
async fn drain(cluster: &Cluster, store: &StoreObject, until: Until, limit: Duration) -> Decision {
    let archiving = store
        .condition(reasons::ARCHIVING)
        .filter(|found| !matches!(&found.reason[..], reasons::HIBERNATED | reasons::HANDED_OVER));
    let Some(archiving) = archiving else { return Decision::Current };
    let reported = (!archiving.holds).then(|| format!("the archive is not current ({})", archiving.summary()));
    let ready = store.status.members.iter().find(|member| member.ready);
    let pod = ready.map_or_else(|| names::member(store.name(), 0), |member| member.name.clone());
    let asked_ms = time::now();
    let mut retry = Retry::new(limit);
    let mut known = None;
    loop {
        let status = match server_status(cluster, &pod).await {
            Ok(status) => status,
            Err(cause) => {
                // The condition still holds for minutes after the last upload.
                if archiving.holds && until == Until::BeforeFlush(None) {
                    print_info(&format!(
                        "cannot tell whether the archive has the last flush, so check its time: {cause}"
                    ));
                }
                return Backlog { fault: reported, ..Backlog::default() }.decide(until, asked_ms);
            }
        };
        let archive = status.replication.and_then(|replication| replication.archive).unwrap_or_default();
        let end = archive.range_ms.map(|(_, end)| end);
        let backlog = Backlog { end_ms: end.filter(|_| !archive.is_halted), can_wait: true, ..Backlog::default() };
        if backlog.decide(until, asked_ms) == Decision::Current {
            return Decision::Current;
        }
        if std::mem::replace(&mut known, end) < end {
            retry.restart();
        }
        if !retry.pause().await {
            let fault = match backlog.end_ms {
                Some(end) => lateness(cluster, store, archive, end).await,
                None => reported.or_else(|| archive.fault(time::now())),
            };
            return Backlog { can_wait: false, fault, ..backlog }.decide(until, asked_ms);
        }
        retry.announce("the archive gets the last writes");
    }
}

/// What an archive that ends at `end` lacks, and why; `None` if its store is only idle.
async fn lateness(cluster: &Cluster, store: &StoreObject, archive: Progress, end: u64) -> Option<String> {
    let is_silent = archive.fault(time::now()).is_some() || is_archiver_down(cluster, store).await;
    let cause = archive.problem.or_else(|| is_silent.then(|| "the archiver does not report".to_owned()))?;
    let seconds = time::now().saturating_sub(end).div_ceil(1000);
    Some(format!("the archive lacks the writes of the last {seconds} s ({cause})"))
}

/// Whether the archiver has no ready pod. For a minute, its last report can't be told from that of an idle store.
pub(super) async fn is_archiver_down(cluster: &Cluster, store: &StoreObject) -> bool {
    let pods = cluster.pods(&names::archiver_selector(store.name())).await;
    pods.is_ok_and(|pods| !pods.iter().any(is_pod_ready))
}

/// The value of `spec.bootstrap` for a point of the archive in `target`.
fn bootstrap(target: &Target, point: &Resolved) -> Value {
    let mut bootstrap = target.to_spec();
    bootstrap["until"] = point.until.as_str().into();
    if let Some(store) = &point.store {
        bootstrap["fromStore"] = store.as_str().into();
    }
    bootstrap
}
