//! Defines `Plan`, which says what a restore in place does and how far it has come. It is checked against the store
//! before anything changes.

use std::collections::BTreeMap;

use futures::future::join_all;
use k8s_openapi::jiff::Timestamp;
use kvs_objects::archive::time::{self, Zone};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::arguments::{RestoreFlags, time_left};
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{BACKUP, Cluster, Condition, member_count};
use crate::error::Error;
use crate::kubernetes::backups::{Reader, default_image};
use crate::kubernetes::collect::server_status;
use crate::kubernetes::target::Target;
use crate::kubernetes::{shards, source};

/// The annotation of a KvsStore that holds the plan. The operator reads `step` and `shards`.
pub(super) const ANNOTATION: &str = "kvs.aryavarth.io/restore-in-place";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Step {
    Prepare,
    Swap,
    Start,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Plan {
    /// A part of the names of the Jobs.
    pub(super) id: String,
    pub(super) step: Step,
    /// The flags that have named the data, as they were typed.
    asked: String,
    /// The data, for messages.
    pub(super) description: String,
    /// The directory of the backup or of the archive, as in `spec.bootstrap`.
    pub(super) target: Value,
    /// The further flags of `kvs-server restore`.
    pub(super) flags: Vec<String>,
    /// The number of shards that have a part in the data.
    shards: u32,
    pub(super) image: Value,
    /// The member of each shard that gets the data, unless it is member 0. The others copy from it.
    pub(super) founders: BTreeMap<u32, u32>,
    /// For a store with an archive: a time after its former data, and before the restored data.
    pub(super) undo_ms: Option<u64>,
}

/// The data to restore.
struct Data {
    description: String,
    target: Target,
    flags: Vec<String>,
    shards: u32,
    /// The size of the largest part, or an estimate.
    bytes: u64,
    /// The data has all writes up to this time.
    at_ms: Option<u64>,
}

/// Whether a store has the annotation of a restore.
pub(crate) fn is_unfinished(store: &Value) -> bool {
    Plan::of(store).is_some()
}

impl Plan {
    /// The plan in the annotation of a store.
    pub(super) fn of(store: &Value) -> Option<Self> {
        serde_json::from_str(store["metadata"]["annotations"][ANNOTATION].as_str()?).ok()
    }

    pub(super) fn founder(&self, shard: u32) -> u32 {
        self.founders.get(&shard).copied().unwrap_or(0)
    }

    /// The plan of an interrupted run with the same flags or without any, or else a new one. Also returns its text.
    pub(super) async fn find(
        cluster: &Cluster,
        id: &StoreName,
        store: &Value,
        flags: &RestoreFlags,
    ) -> Result<(Self, Vec<String>), Error> {
        let refuse = |cause: String| Err(ClusterError::WrongState(cause).into());
        if store["spec"]["reconcilePolicy"] == "Paused" {
            return refuse(format!(
                "{id} is paused, so the operator would not stop it; first `{}`",
                id.plugin("unpause")
            ));
        }
        if store["spec"]["engine"] == "sled" {
            return refuse(format!("{id} has the engine sled, which does not support backups"));
        }
        let named = [&flags.from, &flags.until, &flags.target.path, &flags.from_store].into_iter().flatten();
        let asked = named.map(String::as_str).chain(flags.newest.then_some("newest")).collect::<Vec<_>>().join(" ");
        match Self::of(store) {
            Some(plan) if asked.is_empty() || asked == plan.asked => {
                let line = format!("plan: finish the interrupted restore of {id} with {}", plan.description);
                return Ok((plan, vec![line]));
            }
            Some(plan) if plan.step == Step::Swap => {
                return refuse(format!(
                    "an interrupted restore has begun to replace the data; first `{} --in-place`",
                    id.plugin("restore")
                ));
            }
            _ => {}
        }
        let image = default_image(cluster, store).await?;
        let reader = Reader { cluster, store, image: image.as_str(), limit: flags.wait.limit_of_a_step() };
        let data = Data::find(&reader, id, flags).await?;
        let existing = shards::all(store).len();
        if data.shards as usize > existing || data.shards > 1 && store["spec"]["shards"].is_null() {
            return refuse(format!("the data has {0} shards; set spec.shards of {id} to {0} first", data.shards));
        }
        let mut lines = data.check(cluster, id, store).await?;
        lines.extend(
            Self::of(store).map(|old| format!("note: this replaces the interrupted restore with {}", old.description)),
        );
        let Data { description, target, flags, shards, .. } = data;
        let id = format!("{:08x}", time::now() & 0xffff_ffff);
        Ok((
            Self {
                id,
                step: Step::Prepare,
                asked,
                description,
                target: target.to_spec(),
                flags,
                shards,
                image,
                founders: BTreeMap::new(),
                undo_ms: None,
            },
            lines,
        ))
    }
}

impl Data {
    async fn find(reader: &Reader<'_>, id: &StoreName, flags: &RestoreFlags) -> Result<Self, Error> {
        let (from_store, zone) = (flags.from_store.as_deref(), Zone::local());
        if let Some(until) = &flags.until {
            let (until, target) = (source::until(until)?, Target::find_archive(reader.store, &id.name, &flags.target)?);
            let point = source::point(reader, &target, until, id, from_store).await?;
            let owner = point.store.iter().map(|store| format!("--from-store={store}"));
            return Ok(Self {
                description: format!("its state of {} (archive in {})", point.describe(&zone), target.describe()),
                flags: owner.chain([format!("--until={}", point.until)]).collect(),
                shards: point.shards.iter().max().map_or(1, |last| last + 1),
                bytes: point.bytes,
                at_ms: Some(point.at_ms),
                target,
            });
        }
        let (target, sha256) = match &flags.from {
            Some(from) => {
                let backup = reader.cluster.get(BACKUP, from).await?;
                let incomplete = || ClusterError::WrongState(format!("backup {}/{from} is not complete", id.namespace));
                let (status, target) = (&backup["status"], Target::of_spec(&backup["spec"]["target"]));
                let (path, sha256) = status["path"].as_str().zip(status["sha256"].as_str()).ok_or_else(incomplete)?;
                (target.at(path), Some(format!("--sha256={sha256}")))
            }
            None => (Target::find(reader.cluster, Some(&id.name), &flags.target).await?.or_in(&id.name), None),
        };
        let backup = match flags.from.is_some() || flags.target.path.is_some() && !flags.newest {
            true => source::named(reader, &target, id).await?,
            false => source::newest(reader, &target, id, from_store).await?,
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
        Ok(Self { description, target, flags: sha256.into_iter().collect(), shards, bytes, at_ms })
    }

    /// Refuses data that does not fit beside the present data. Returns the text of the plan.
    async fn check(&self, cluster: &Cluster, id: &StoreName, store: &Value) -> Result<Vec<String>, Error> {
        let (members, mut keys) = (member_count(store), Some(0));
        for (_, shard) in shards::all(store) {
            let pods = (0..members).map(|member| format!("{shard}-{member}"));
            let statuses = join_all(pods.map(async |pod| Some((server_status(cluster, &pod).await.ok()?, pod)))).await;
            keys = keys
                .zip(statuses.iter().flatten().filter_map(|(status, _)| status.keys).max())
                .map(|(sum, own)| sum + own);
            for (status, pod) in statuses.into_iter().flatten() {
                if let Some(free) = status.volume.map(|volume| volume.available_bytes).filter(|free| *free < self.bytes)
                {
                    return Err(ClusterError::WrongState(format!(
                        "the volume of {pod} has {free} bytes free, and needs {} beside its present data; raise \
                         spec.storage.size, or restore into a new store",
                        self.bytes
                    ))
                    .into());
                }
            }
        }
        let since = self.at_ms.map(|at| format!(" of the last {}", time_left(time::now().saturating_sub(at))));
        let present = keys.map(|keys| format!("; the store has {keys} keys now"));
        let undo = match Target::of_archive(store) {
            Some(_)
                if Condition::find(store, "Archiving")
                    .is_some_and(|found| found.holds || found.reason == "Hibernated") =>
            {
                "the archive keeps these writes up to 5 s before the stop, so another restore can bring them back"
                    .to_owned()
            }
            _ => format!("the store has no current archive; to keep these writes, run `{}` first", id.plugin("backup")),
        };
        Ok(vec![
            format!("plan: replace the data of {id} with {}", self.description),
            format!("lost: all writes{}{}", since.unwrap_or_default(), present.unwrap_or_default()),
            format!("undo: {undo}"),
            "down: all members stop until the data is restored; the Service and the Secrets stay".to_owned(),
        ])
    }
}
