//! `drill`: restores the newest backup of a store into a scratch store, and reports the result. The restore compares
//! every byte with the backup's checksums, and the server then opens the data.
//!
//! Invariants: the store and its backups are not changed. The scratch store is closed to the network. It is deleted
//! with its volume at the end, also after a failure or Ctrl-C.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::backups::{self, Listed};
use super::target::Target;
use super::{collect, restore};
use crate::arguments::DrillFlags;
use crate::cluster::{Cluster, Condition, STORE};
use crate::error::Error;
use crate::escape;
use crate::interrupt::DeferredSignals;
use crate::kubernetes::{ClusterError, StoreName};
use crate::output::{Output, print_info};
use crate::store::secrets::NamedSecrets;

/// How many bytes of the store's name are part of the scratch store's name.
const NAME_PREFIX_BYTES: usize = 24;
/// The time limit for the deletion of the scratch store's PVC.
const CLEAN_UP_LIMIT: Duration = Duration::from_secs(60);

/// Runs the drill.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &DrillFlags, output: Output) -> Result<(), Error> {
    let limit = Duration::from_secs(flags.wait);
    let target = Target::find(cluster, Some(&id.name), &flags.target).await?;
    let directory = target.path().unwrap_or(&id.name);
    let target = target.at(directory);
    let store = backups::store_if_any(cluster, Some(&id.name)).await?;
    let listed = backups::list(cluster, &store, &target, flags.image.as_deref(), limit).await?;
    // A subdirectory may hold the backups of another store.
    let is_own = |backup: &Listed| backup.path.rsplit_once('/').is_some_and(|(parent, _)| parent == directory);
    let Some(backup) = listed.into_iter().rfind(is_own) else {
        let cause =
            format!("there is no complete backup in {}; `{}` makes one", target.describe(), id.plugin("backup"));
        return Err(ClusterError::WrongState(cause).into());
    };
    let (source, scratch) = (target.at(&backup.path), scratch_name(&id.name, Timestamp::now()));
    let (signals, began) = (DeferredSignals::begin(), Instant::now());
    cluster.create(STORE, &scratch, scratch_spec(&store, &source, &backup, flags.image.as_deref())).await?;
    let verified = signals.interruptible(verify(cluster, &scratch, &source, limit)).await;
    let seconds = began.elapsed().as_secs();
    let deleted = delete(cluster, id, &scratch, &signals).await;
    if let (Err(_), Err(error)) = (&verified, &deleted) {
        print_info(&error.to_string());
    }
    let keys = verified?;
    let Listed { completed, bytes, .. } = &backup;
    let served = keys.map_or_else(|| "its server started".to_owned(), |keys| format!("its server has {keys} keys"));
    let text = format!(
        "ok: the backup {} of {completed} was restored in {seconds} s: {bytes} bytes match their checksums, \
         and {served}",
        source.describe()
    );
    let object = json!({"ok": true, "store": id.to_string(), "backup": backup, "keys": keys, "seconds": seconds});
    output.report(&escape::line(&text), &object)?;
    deleted
}

fn scratch_name(store: &str, now: Timestamp) -> String {
    let store = store.get(..NAME_PREFIX_BYTES).unwrap_or(store).trim_end_matches('-');
    format!("{store}-drill-{:06x}", now.as_millisecond() & 0xff_ffff)
}

/// The spec of `store`, with one member that no client can reach. `store` is null if it does not exist.
fn scratch_spec(store: &Value, source: &Target, backup: &Listed, image: Option<&str>) -> Value {
    let mut spec = restore::spec(store, source.to_spec());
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
async fn verify(cluster: &Cluster, scratch: &str, source: &Target, limit: Duration) -> Result<Option<u64>, Error> {
    let poll = async || {
        let store = cluster.get(STORE, scratch).await?;
        // An autoscaler may still add a node for an unschedulable pod.
        match Condition::find(&store, "Degraded").filter(|found| found.holds && found.reason != "Unschedulable") {
            Some(degraded) => {
                let cause = format!("the backup {} was not restored: {}", source.describe(), degraded.summary());
                Err(ClusterError::WrongState(cause).into())
            }
            None => Ok(Condition::ready(&store)),
        }
    };
    cluster.wait_or_give_up(&format!("the scratch store {scratch} is ready"), limit, poll).await?;
    let status = collect::server_status(cluster, &format!("{scratch}-0")).await;
    Ok(status
        .inspect_err(|cause| print_info(&format!("the keys were not counted: {cause}")))
        .ok()
        .and_then(|status| status["keys"].as_u64()))
}

/// Deletes the scratch store. Unless the user has interrupted the drill, waits until Kubernetes has deleted its PVC.
async fn delete(cluster: &Cluster, id: &StoreName, scratch: &str, signals: &DeferredSignals) -> Result<(), Error> {
    cluster.delete(STORE, scratch).await.map_err(|error| {
        let next = id.kubectl(&format!("delete kvsstore {scratch}"));
        ClusterError::WrongState(format!("the scratch store still exists, `{next}` deletes it: {}", error.short()))
    })?;
    let named = ListParams::default().fields(&format!("metadata.name=data-{scratch}-0"));
    let poll = async || {
        let claims = cluster.list(cluster.api::<PersistentVolumeClaim>(), named.clone()).await?;
        Ok(if claims.is_empty() { Ok(()) } else { Err("the scratch store is being deleted".to_owned()) })
    };
    // Kubernetes completes the deletion even if this wait fails.
    let _ = signals.interruptible(cluster.wait_or_give_up("the PVC is deleted", CLEAN_UP_LIMIT, poll)).await;
    Ok(())
}
