//! Describes the shards of a store for `status`.

use std::collections::BTreeMap;

use kvs_protocol::shards::{Slots, Status};
use serde_json::{Value, json};

use super::survey::Survey;
use crate::connection::shards::{self, Router};
use crate::error::Error;

/// Adds the section `shards`, and one for each shard that owns slots. `own` is the status of the first server. Also
/// adds the outages and the warnings of the other shards.
pub(super) async fn describe(session: &mut Router, own: Status, Survey { info, outages, warnings }: &mut Survey) {
    let map = own.map.unwrap_or_default();
    let mut summary = json!({"count": own.count, "own": own.number, "epoch": map.epoch, "settled": map.is_settled});
    if let Some(plan) = &map.moving {
        summary["moving"] = format!("{} slots from {} to {}", plan.slots.len(), plan.source, plan.target).into();
    }
    if let Some(problem) = &own.problem {
        summary["problem"] = problem.as_str().into();
    }
    info.sections.insert("shards".to_owned(), fields(summary));
    let is_ready = outages.is_empty();
    if map.shards.is_empty() && own.slots != Slots::all() {
        outages.push(own.problem.clone().unwrap_or_else(|| "shard 0 has not reached all shards yet".to_owned()));
    }
    for shard in map.owners() {
        let mut section = json!({"address": shard.address, "slots": shard.slots.len()});
        match survey_of(session, shard.number).await {
            Ok(found) => {
                section["keys"] = found.info.get("store", "keys").cloned().unwrap_or_default();
                let further = found.warnings.iter().filter(|it| shard.number != own.number && !warnings.contains(it));
                warnings.extend(further.map(|it| format!("shard {}: {it}", shard.number)).collect::<Vec<_>>());
            }
            Err(_) if shard.number == own.number && !is_ready => {}
            Err(error) => outages.push(format!("shard {}: {error}", shard.number)),
        }
        info.sections.insert(format!("shard{}", shard.number), fields(section));
    }
    let problem = own.problem.or(map.problem).filter(|_| outages.is_empty());
    if map.without_owner.is_empty() { warnings.extend(problem) } else { outages.extend(problem) }
}

/// Fails unless the shard serves.
async fn survey_of(session: &mut Router, number: u32) -> Result<Survey, Error> {
    let session = session.shard(number)?;
    let (status, mut survey) = (shards::status_of(session, number).await?, Survey::of(session).await?);
    survey.outages.extend(status.problem.filter(|_| status.slots.is_empty()));
    if survey.outages.is_empty() {
        return Ok(survey);
    }
    Err(Error::NotReady { place: session.place(), causes: survey.outages.join(". ") })
}

fn fields(object: Value) -> BTreeMap<String, Value> {
    serde_json::from_value(object).expect("a section is an object")
}
