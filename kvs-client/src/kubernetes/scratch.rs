//! `Scratch`: a temporary store with the data of a backup or an archive, for a drill or a restore of some keys.
//!
//! Invariants: it is closed to the network. It is deleted with its volumes at the end, also after a failure or Ctrl-C.

use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kvs_objects::archive::time;
use kvs_resources::crd::{ConditionType, Tls};
use kvs_resources::pods::Size;
use kvs_resources::{names, reasons};
use serde_json::{Value, json};

use super::job::{ADMISSION_ADVICE, Job};
use super::progress::RestoreProgress;
use super::restore;
use super::target::Target;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, Condition, STORE, StoreObject};
use crate::error::Error;
use crate::interrupt::DeferredSignals;
use crate::output::print_info;
use crate::recovery::restore::Report;

/// How many bytes of the store's name are part of the scratch store's name.
const NAME_PREFIX_BYTES: usize = 24;
/// The time limit for the deletion of the scratch store's PVC.
const CLEAN_UP_LIMIT: Duration = Duration::from_secs(60);
/// The reasons of `Degraded` that Kubernetes may still resolve, for example by adding a node or by mounting a volume
/// again. They say nothing about the backup. For `ShardDegraded`, the reason of the shard decides.
const PASSING_REASONS: [&str; 7] = [
    reasons::SHARD_DEGRADED,
    reasons::UNSCHEDULABLE,
    reasons::CONTAINER_NOT_STARTED,
    reasons::STALLED,
    reasons::NODE_SILENT,
    reasons::NODE_LOST,
    reasons::APPLY_FAILED,
];

pub(super) struct Scratch<'a> {
    cluster: &'a Cluster,
    /// The original store.
    id: &'a StoreName,
    stores: Vec<String>,
}

impl<'a> Scratch<'a> {
    /// Names a scratch store for the store `id`.
    pub(super) fn new(cluster: &'a Cluster, id: &'a StoreName, purpose: &str, shards: u32) -> Self {
        let start = id.name.get(..NAME_PREFIX_BYTES).unwrap_or(&id.name).trim_end_matches('-');
        let name = format!("{start}-{purpose}-{:06x}", (time::now() ^ u64::from(std::process::id()) << 8) & 0xff_ffff);
        let further = (1..shards).map(|number| format!("{name}-s{number}"));
        Self { cluster, id, stores: [name.clone()].into_iter().chain(further).collect() }
    }

    pub(super) fn name(&self) -> &str {
        &self.stores[0]
    }

    /// The names of the scratch store and its further shards.
    pub(super) fn stores(&self) -> &[String] {
        &self.stores
    }

    /// Creates the store, runs `work`, and deletes the store. Returns the results of the work and of the deletion.
    pub(super) async fn run<T>(
        &self,
        original: &StoreObject,
        spec: Value,
        owner: Option<&Job<'_>>,
        signals: &DeferredSignals,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<(T, Result<(), Error>), Error> {
        let mut metadata = original.user_metadata();
        metadata.owner_references = owner.and_then(|job| job.as_owner.clone()).map(|owner| vec![owner]);
        self.cluster.create(STORE, self.name(), metadata, spec).await?;
        let (result, deleted) = (signals.interruptible(work).await, self.delete(signals).await);
        if let (Err(_), Err(error)) = (&result, &deleted) {
            print_info(&error.to_string());
        }
        Ok((result?, deleted))
    }

    /// Waits until all shards serve, or their restores make no progress for `limit`.
    /// Returns the sum of the reports of their restores.
    pub(super) async fn wait_until_ready(&self, source: &Target, limit: Duration) -> Result<Report, Error> {
        let (Self { cluster, stores, .. }, scratch) = (self, self.name());
        let mut reports = vec![None; stores.len()];
        let progress = RestoreProgress::default();
        let mut poll = async || {
            for (name, report) in stores.iter().zip(&mut reports) {
                let store = cluster.store_if_any(name).await?;
                // The operator may replace the pod that has restored the data.
                let pods = cluster.pods(&store.selector()).await.unwrap_or_default();
                *report = report.take().or_else(|| pods.iter().find_map(report_of));
                progress.follow_store(cluster, &pods).await;
                let is_final = |found: &Condition| found.holds && !PASSING_REASONS.contains(&found.reason.as_str());
                if let Some(degraded) = store.condition(ConditionType::Degraded).filter(is_final) {
                    let mut cause =
                        format!("the backup {} was not restored: {}", source.describe(), degraded.summary());
                    if degraded.reason == reasons::POD_REFUSED {
                        cause += &format!("; --size chooses the volume of the scratch store; {ADMISSION_ADVICE}");
                    }
                    return Err(ClusterError::WrongState(cause).into());
                }
            }
            let store = cluster.store(scratch).await?;
            // Until the shards have purged the copies of an unfinished move, they count some keys twice.
            let moving =
                store.condition(ConditionType::Progressing).filter(|found| found.reason == reasons::MOVING_SLOTS);
            Ok(moving.map_or_else(|| store.ready(), |moving| Err(moving.summary())))
        };
        let awaited = format!("the scratch store {scratch} is ready");
        progress.while_advancing(async || cluster.wait_or_give_up(&awaited, limit, &mut poll).await).await?;
        let mut sum = Report::default();
        for report in reports.into_iter().flatten() {
            sum.add(report);
        }
        Ok(sum)
    }

    /// Deletes the scratch store. Unless the user has interrupted the command, waits until Kubernetes has deleted its PVCs.
    async fn delete(&self, signals: &DeferredSignals) -> Result<(), Error> {
        let (Self { cluster, id, stores }, scratch) = (self, self.name());
        cluster.delete(STORE, scratch).await.map_err(|error| {
            let next = id.kubectl(&format!("delete kvsstore {scratch}"));
            ClusterError::WrongState(format!("the scratch store still exists, `{next}` deletes it: {}", error.short()))
        })?;
        let poll = async || {
            for name in stores {
                let named = ListParams::default().fields(&format!("metadata.name={}", names::claim(name, 0)));
                if !cluster.list(cluster.api::<PersistentVolumeClaim>(), named).await?.is_empty() {
                    return Ok(Err("the scratch store is being deleted".to_owned()));
                }
            }
            Ok(Ok(()))
        };
        // Kubernetes completes the deletion even if this wait fails.
        let _ = signals.interruptible(cluster.wait_or_give_up("the PVC is deleted", CLEAN_UP_LIMIT, poll)).await;
        Ok(())
    }
}

fn report_of(pod: &Value) -> Option<Report> {
    let containers = pod["status"]["initContainerStatuses"].as_array()?.iter();
    let mut messages = containers.filter_map(|container| container["state"]["terminated"]["message"].as_str());
    messages.find_map(|message| serde_json::from_str(message).ok())
}

/// The spec of `store`, with one member in each shard, which no client can reach. `store` may be missing.
pub(super) fn spec(store: &StoreObject, bootstrap: Value, shards: Option<u32>) -> Value {
    let mut spec = restore::spec(store, bootstrap);
    // The certificate lacks the names of the scratch store, so its shards would not start. Only forwarded ports reach
    // it, and a token takes the place of client certificates.
    remove(&mut spec, "tls");
    let is_mutual = store.spec.tls.as_ref().is_some_and(Tls::is_mutual);
    if is_mutual || store.json().is_null() {
        spec["auth"] = json!({"mode": "Token", "generateToken": true});
    } else if spec["auth"]["mode"].is_null() {
        spec["auth"] = json!({"mode": "None"});
    }
    spec["replicas"] = 1.into();
    // It runs beside the members, for which a quota may have just enough room.
    spec["resources"] = json!(Size::Burstable.resources(&store.spec));
    // It must not evict a key.
    remove(&mut spec, "cache");
    // With as many shards as the backup has, no slot moves.
    remove(&mut spec, "shards");
    if let Some(count) = shards {
        spec["shards"] = count.into();
        // A store with shards refuses this field.
        remove(&mut spec, "redeliver");
    }
    spec["storage"]["retentionPolicy"] = json!({"whenDeleted": "Delete"});
    spec["monitoring"] = json!({"podMonitor": "Disabled"});
    // An empty list of clients would admit the whole namespace.
    spec["networkPolicy"] =
        json!({"clients": [{"podSelector": {"matchLabels": {"kvs.aryavarth.io/drill": "client"}}}]});
    if store.spec.network_policy.monitoring.is_some() {
        spec["networkPolicy"]["monitoring"] = json!([]);
    }
    for field in ["service", "update"] {
        spec[field] = json!({});
    }
    spec
}

fn remove(spec: &mut Value, field: &str) {
    if let Some(fields) = spec.as_object_mut() {
        fields.remove(field);
    }
}
