//! Describes the shards of a store for `status`.

use std::collections::BTreeMap;

use kvs_protocol::Info;
use kvs_protocol::shards::{Slots, Status};
use serde_json::{Value, json};

use crate::connection::shards::{self, Router};
use crate::error::Error;

/// Adds the section `shards`, and one for each shard that owns slots. `own` is the status of the first server. Returns
/// the reasons why keys can't be served.
pub(super) async fn describe(session: &mut Router, own: Status, info: &mut Info) -> Vec<String> {
    let map = own.map.unwrap_or_default();
    let mut summary = json!({"count": own.count, "own": own.number, "epoch": map.epoch, "settled": map.is_settled});
    if let Some(plan) = &map.moving {
        summary["moving"] = format!("{} slots from {} to {}", plan.slots.len(), plan.source, plan.target).into();
    }
    if let Some(problem) = &own.problem {
        summary["problem"] = problem.as_str().into();
    }
    info.sections.insert("shards".to_owned(), fields(summary));
    let mut causes = Vec::new();
    if map.shards.is_empty() && own.slots != Slots::all() {
        causes.push(own.problem.unwrap_or_else(|| "shard 0 has not reached all shards yet".to_owned()));
    }
    for shard in map.owners() {
        let mut section = json!({"address": shard.address, "slots": shard.slots.len()});
        match keys_of(session, shard.number).await {
            Ok(keys) => section["keys"] = keys,
            Err(error) => causes.push(format!("shard {}: {error}", shard.number)),
        }
        info.sections.insert(format!("shard{}", shard.number), fields(section));
    }
    causes
}

/// The number of keys of a shard. Fails unless the shard serves.
async fn keys_of(session: &mut Router, number: u32) -> Result<Value, Error> {
    let session = session.shard(number)?;
    let (status, replication) = (shards::status_of(session, number).await?, session.info(Some("replication")).await?);
    let not_ready = replication.get("replication", "notReady").and_then(Value::as_str).map(str::to_owned);
    if let Some(causes) = not_ready.or(status.problem.filter(|_| status.slots.is_empty())) {
        return Err(Error::NotReady { place: session.place(), causes });
    }
    Ok(session.info(Some("store")).await?.get("store", "keys").cloned().unwrap_or_default())
}

fn fields(object: Value) -> BTreeMap<String, Value> {
    serde_json::from_value(object).expect("a section is an object")
}
