//! The doctor's findings and notes about shards. The requests that several shards refuse are a note and not a finding,
//! because only the application can change them.

use std::collections::BTreeMap;

use kvs_resources::crd::ConditionType;
use kvs_resources::reasons;

use crate::cluster::StoreName;
use crate::connection::api_server::StoreObject;
use crate::kubernetes::collect::Collected;
use crate::kubernetes::finding::Finding;

/// Adds the findings of a shard, except those that the whole store has too. They replace the findings of the store that
/// only point to a shard.
pub(super) fn add_findings(findings: &mut Vec<Finding>, mut of_shard: Vec<Finding>, shard: &StoreName) {
    of_shard.retain(|new| new.cause != "NotReady" && findings.iter().all(|known| known.description != new.description));
    if !of_shard.is_empty() {
        findings.retain(|known| known.cause != reasons::SHARD_DEGRADED && known.cause != "NotReady");
    }
    let named =
        |found: Finding| Finding { description: format!("shard {}: {}", shard.name, found.description), ..found };
    for found in of_shard.into_iter().map(named) {
        findings.retain(|known| known.description != found.description);
        findings.push(found);
    }
}

/// Detects slots that no shard serves. The operator calls the store degraded for that only after a deadline.
pub(super) fn outage(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let evidence = collected.store.ready().err()?;
    let mut maps = collected.servers.iter().flatten().filter_map(|server| server.status.shards.as_ref()?.map.as_ref());
    let problem = maps.find(|map| !map.without_owner.is_empty())?.problem.as_deref()?;
    Some(Finding::new(reasons::SLOTS_WITHOUT_OWNER, problem, evidence, id.plugin("logs")))
}

/// The line about a change of the number of shards.
pub(super) fn progress(store: &StoreObject) -> Option<String> {
    let moving = store.condition(ConditionType::Progressing).filter(|found| found.reason == reasons::MOVING_SLOTS)?;
    Some(format!("shards: {}", moving.message))
}

/// The requests across slots on all members, by command; `None` if no member counts them.
pub(super) fn cross_slot_requests(collected: &Collected) -> Option<BTreeMap<&str, u64>> {
    let servers = collected.servers.iter().flatten();
    let mut reports = servers.filter_map(|server| Some(&server.status.shards.as_ref()?.cross_slot_requests)).peekable();
    reports.peek()?;
    let mut counts = BTreeMap::new();
    for (command, count) in reports.flatten() {
        *counts.entry(command.as_str()).or_default() += count;
    }
    Some(counts)
}

/// The line for the text of `doctor`.
pub(super) fn note(collected: &Collected) -> Option<String> {
    let counts = cross_slot_requests(collected)?;
    let counts: Vec<_> = counts.iter().map(|(command, count)| format!("{command} ({count})")).collect();
    let is_split = collected.store.status.shards.as_ref().is_some_and(|shards| shards.count > 1);
    let verb = if is_split { "the shards refuse" } else { "several shards would refuse" };
    Some(match counts.is_empty() {
        true => "shards: since the members started, each Redis request has stayed in one slot".to_owned(),
        false => format!(
            "shards: {verb} these requests, whose keys are in several slots: {}; give the keys of \
             a request one hash tag",
            counts.join(", ")
        ),
    })
}
