//! `drill`: restores the newest backup of a store, or a time of its archive, into a scratch store, and reports the result. The restore compares
//! every byte with the backup's checksums, and the server then opens the data.
//!
//! Invariant: the store and its backups are not changed.

use std::time::{Duration, Instant};

use serde_json::json;

use super::backups::{Listed, Reader};
use super::scratch::{self, Scratch};
use super::source::{Data, Request};
use super::target::Target;
use super::{collect, shards};
use crate::arguments::DrillFlags;
use crate::cluster::StoreName;
use crate::connection::api_server::Cluster;
use crate::error::Error;
use crate::escape;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};

/// Runs the drill.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &DrillFlags, output: Output) -> Result<(), Error> {
    let limit = Duration::from_secs(flags.wait);
    let store = cluster.store_if_any(&id.name).await?;
    shards::require_whole(&store, id)?;
    let reader = Reader { cluster, store: &store, image: flags.image.as_deref(), limit };
    let Data { listed: backup, target: source, bootstrap, .. } =
        Data::find(&reader, id, &Request::of_drill(flags)?).await?;
    let mut spec = scratch::spec(&store, bootstrap, backup.shard_count());
    if let Some(size) = &flags.size {
        spec["storage"]["size"] = size.as_str().into();
    } else if !store.exists() {
        spec["storage"]["size"] = format!("{}Gi", (backup.bytes >> 30) * 2 + 2).into();
    }
    if let Some(image) = reader.image {
        spec["image"] = image.into();
    }
    let (scratch, began) = (Scratch::new(cluster, id, "drill", backup.shard_count().unwrap_or(1)), Instant::now());
    let verify = async { Ok((verify(cluster, &scratch, &source, limit).await?, began.elapsed().as_secs())) };
    let ((keys, seconds), deleted) = scratch.run(&store, spec, None, &DeferredSignals::begin(), verify).await?;
    let Listed { completed, bytes, .. } = &backup;
    let served = match (keys, scratch.stores().len()) {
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

/// Waits until the scratch store is ready. Returns its number of keys, if the user may forward a port to ask for it.
async fn verify(
    cluster: &Cluster,
    scratch: &Scratch<'_>,
    source: &Target,
    limit: Duration,
) -> Result<Option<u64>, Error> {
    scratch.wait_until_ready(source, limit).await?;
    let mut keys = Some(0);
    for name in scratch.stores() {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::api_server::StoreObject;

    #[test]
    fn a_drill_takes_the_backup_of_its_own_store() {
        let chosen = |namespace: &str, from_store| {
            let backup = |(path, store)| json!({"path": path, "completed": "", "bytes": 1, "store": store});
            let listed = [("orders/own", "prod/orders"), ("orders/later", "staging/orders")].map(backup);
            let id = StoreName { namespace: namespace.into(), name: "orders".into() };
            Listed::newest(
                serde_json::from_value(json!(listed)).unwrap(),
                "orders",
                &StoreObject::missing("orders"),
                &id,
                from_store,
            )
            .map(|it| it.path)
        };
        assert_eq!(chosen("prod", None).unwrap(), "orders/own");
        assert!(chosen("test", None).unwrap_err().unwrap().contains("prod/orders and staging/orders"));
        assert_eq!(chosen("test", Some("staging/orders")).unwrap(), "orders/later");
    }
}
