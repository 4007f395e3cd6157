//! `drill`: restores the newest backup of a store, or a time of its archive, into a scratch store, and reports the result. The restore compares
//! every byte with the backup's checksums, and the server then opens the data.
//!
//! Invariants: the store and its backups are not changed. The scratch store is closed to the network. It is deleted
//! with its volume at the end, also after a failure or Ctrl-C.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kvs_objects::archive::time::Zone;
use kvs_objects::origin::Origin;
use serde_json::{Value, json};

use super::backups::{self, Listed, Reader};
use super::target::Target;
use super::{collect, restore, shards, source};
use crate::arguments::DrillFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, Condition, STORE};
use crate::connection::store::secrets::NamedSecrets;
use crate::error::Error;
use crate::escape;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};

/// How many bytes of the store's name are part of the scratch store's name.
const NAME_PREFIX_BYTES: usize = 24;
/// The time limit for the deletion of the scratch store's PVC.
const CLEAN_UP_LIMIT: Duration = Duration::from_secs(60);
/// The reasons of `Degraded` that Kubernetes may still resolve, for example by adding a node or by mounting a volume
/// again. They say nothing about the backup. For `ShardDegraded`, the reason of the shard decides.
const PASSING_REASONS: [&str; 7] =
    ["ShardDegraded", "Unschedulable", "ContainerNotStarted", "Stalled", "NodeSilent", "NodeLost", "ApplyFailed"];

/// Runs the drill.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &DrillFlags, output: Output) -> Result<(), Error> {
    let limit = Duration::from_secs(flags.wait);
    let store = backups::store_if_any(cluster, Some(&id.name)).await?;
    shards::require_whole(&store, id)?;
    let reader = Reader { cluster, store: &store, image: flags.image.as_deref(), limit };
    let ((backup, source, bootstrap), scratch) =
        (choose(&reader, id, flags).await?, scratch_name(&id.name, Timestamp::now()));
    let (signals, began) = (DeferredSignals::begin(), Instant::now());
    cluster.create(STORE, &scratch, scratch_spec(&store, bootstrap, &backup, flags.image.as_deref())).await?;
    let parts = (1..backup.shard_count().unwrap_or(1)).map(|number| format!("{scratch}-s{number}"));
    let stores: Vec<String> = [scratch.clone()].into_iter().chain(parts).collect();
    let verified = signals.interruptible(verify(cluster, &stores, &source, limit)).await;
    let seconds = began.elapsed().as_secs();
    let deleted = delete(cluster, id, &stores, &signals).await;
    if let (Err(_), Err(error)) = (&verified, &deleted) {
        print_info(&error.to_string());
    }
    let keys = verified?;
    let Listed { completed, bytes, .. } = &backup;
    let served = match (keys, stores.len()) {
        (None, 1) => "its server started".to_owned(),
        (None, count) => format!("its {count} shards started"),
        (Some(keys), 1) => format!("its server has {keys} keys"),
        (Some(keys), count) => format!("its {count} shards have {keys} keys"),
    };
    let owner = backup.origin.store.as_ref().filter(|owner| **owner != id.to_string());
    let owner = owner.map(|owner| format!("; it is a backup of the store {owner}")).unwrap_or_default();
    let text = format!(
        "ok: the backup {} of {completed} was restored in {seconds} s: {bytes} bytes match their checksums, \
         and {served}{owner}",
        source.describe()
    );
    let object = json!({"ok": true, "store": id.to_string(), "backup": backup, "keys": keys, "seconds": seconds});
    output.report(&escape::line(&text), &object)?;
    deleted
}

/// The backup or the point of the archive to restore: its description, where it is, and the value of `bootstrap`.
async fn choose(reader: &Reader<'_>, id: &StoreName, flags: &DrillFlags) -> Result<(Listed, Target, Value), Error> {
    let from_store = flags.from_store.as_deref();
    let Some(until) = flags.until.as_deref().map(source::until).transpose()? else {
        let target = Target::find(reader.cluster, Some(&id.name), &flags.target).await?.or_in(&id.name);
        let backup = source::newest(reader, &target, id, from_store).await?;
        let target = target.at(&backup.path);
        return Ok((backup, target.clone(), target.to_spec()));
    };
    let target = Target::find_archive(reader.store, &id.name, &flags.target)?;
    let point = source::point(reader, &target, until, id, from_store).await?;
    let (path, origin) =
        (target.path().unwrap_or_default().to_owned(), Origin { store: point.store.clone(), ..Origin::default() });
    let (completed, bootstrap) = (Zone::local().exact(point.at_ms), source::bootstrap(&target, &point));
    Ok((
        Listed { path, completed, bytes: point.bytes, origin, shards: point.shards, started: None, keys: None },
        target,
        bootstrap,
    ))
}

fn scratch_name(store: &str, now: Timestamp) -> String {
    let store = store.get(..NAME_PREFIX_BYTES).unwrap_or(store).trim_end_matches('-');
    format!("{store}-drill-{:06x}", now.as_millisecond() & 0xff_ffff)
}

/// The spec of `store`, with one member in each shard, which no client can reach. `store` is null if it does not exist.
fn scratch_spec(store: &Value, bootstrap: Value, backup: &Listed, image: Option<&str>) -> Value {
    let mut spec = restore::spec(store, bootstrap);
    if store.is_null() {
        spec["storage"]["size"] = format!("{}Gi", (backup.bytes >> 30) * 2 + 2).into();
    }
    if let Some(secret) = NamedSecrets::of(store).certificate {
        // With an issuer, cert-manager would leave a Secret behind.
        spec["tls"] = json!({"mode": spec["tls"]["mode"], "secretName": secret});
    }
    if let Some(image) = image {
        spec["image"] = image.into();
    }
    spec["replicas"] = 1.into();
    // With as many shards as the backup has, no slot moves.
    if let Some(fields) = spec.as_object_mut() {
        fields.remove("shards");
        fields.extend(backup.shard_count().map(|count| ("shards".to_owned(), count.into())));
    }
    spec["storage"]["retentionPolicy"] = json!({"whenDeleted": "Delete"});
    spec["monitoring"] = json!({"podMonitor": "Disabled"});
    // An empty list of clients would admit the whole namespace.
    spec["networkPolicy"] =
        json!({"clients": [{"podSelector": {"matchLabels": {"kvs.aryavarth.io/drill": "client"}}}]});
    for field in ["service", "update"] {
        spec[field] = json!({});
    }
    spec
}

/// Waits until the scratch store is ready. Returns its number of keys, if the user may forward a port to ask for it.
/// `stores` has the names of the scratch store and its further shards.
async fn verify(cluster: &Cluster, stores: &[String], source: &Target, limit: Duration) -> Result<Option<u64>, Error> {
    let scratch = &stores[0];
    let poll = async || {
        for name in stores {
            let store = backups::store_if_any(cluster, Some(name)).await?;
            let is_final = |found: &Condition| found.holds && !PASSING_REASONS.contains(&found.reason.as_str());
            if let Some(degraded) = Condition::find(&store, "Degraded").filter(is_final) {
                let cause = format!("the backup {} was not restored: {}", source.describe(), degraded.summary());
                return Err(ClusterError::WrongState(cause).into());
            }
        }
        let store = cluster.get(STORE, scratch).await?;
        // Until the shards have purged the copies of an unfinished move, they count some keys twice.
        let moving = Condition::find(&store, "Progressing").filter(|found| found.reason == "MovingSlots");
        Ok(moving.map_or_else(|| Condition::ready(&store), |moving| Err(moving.summary())))
    };
    cluster.wait_or_give_up(&format!("the scratch store {scratch} is ready"), limit, poll).await?;
    let mut keys = Some(0);
    for name in stores {
        match collect::server_status(cluster, &format!("{name}-0")).await {
            Ok(status) => keys = keys.zip(status.keys).map(|(before, own)| before + own),
            Err(cause) => {
                print_info(&format!("the keys were not counted: {cause}"));
                return Ok(None);
            }
        }
    }
    Ok(keys)
}

/// Deletes the scratch store. Unless the user has interrupted the drill, waits until Kubernetes has deleted its PVCs.
async fn delete(cluster: &Cluster, id: &StoreName, stores: &[String], signals: &DeferredSignals) -> Result<(), Error> {
    let scratch = &stores[0];
    cluster.delete(STORE, scratch).await.map_err(|error| {
        let next = id.kubectl(&format!("delete kvsstore {scratch}"));
        ClusterError::WrongState(format!("the scratch store still exists, `{next}` deletes it: {}", error.short()))
    })?;
    let poll = async || {
        for name in stores {
            let named = ListParams::default().fields(&format!("metadata.name=data-{name}-0"));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drill_takes_the_backup_of_its_own_store() {
        let chosen = |namespace: &str, from_store| {
            let backup = |(path, store)| json!({"path": path, "completed": "", "bytes": 1, "store": store});
            let listed = [("orders/own", "prod/orders"), ("orders/later", "staging/orders")].map(backup);
            let id = StoreName { namespace: namespace.into(), name: "orders".into() };
            Listed::newest(serde_json::from_value(json!(listed)).unwrap(), "orders", &Value::Null, &id, from_store)
                .map(|it| it.path)
        };
        assert_eq!(chosen("prod", None).unwrap(), "orders/own");
        assert!(chosen("test", None).unwrap_err().unwrap().contains("prod/orders and staging/orders"));
        assert_eq!(chosen("test", Some("staging/orders")).unwrap(), "orders/later");
    }
}
