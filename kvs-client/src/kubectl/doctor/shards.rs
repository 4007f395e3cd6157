//! Tells which requests of a store with one shard a store with several shards would refuse. That is a note and not a
//! finding, because the store runs them.

use std::collections::BTreeMap;

use crate::kubectl::collect::Collected;

/// The requests across slots on all members, by command; `None` if no member counts them.
pub(super) fn cross_slot_requests(collected: &Collected) -> Option<BTreeMap<&str, u64>> {
    let servers = collected.servers.iter().flatten();
    let mut reports = servers.filter_map(|server| server.status["shards"]["crossSlotRequests"].as_object()).peekable();
    reports.peek()?;
    let mut counts = BTreeMap::new();
    for (command, count) in reports.flatten() {
        *counts.entry(command.as_str()).or_default() += count.as_u64().unwrap_or(0);
    }
    Some(counts)
}

/// The line for the text of `doctor`.
pub(super) fn note(collected: &Collected) -> Option<String> {
    let counts = cross_slot_requests(collected)?;
    let counts: Vec<_> = counts.iter().map(|(command, count)| format!("{command} ({count})")).collect();
    Some(match counts.is_empty() {
        true => "shards: since the members started, each Redis request has stayed in one slot".to_owned(),
        false => format!(
            "shards: several shards would refuse these requests, whose keys are in several slots: {}; give the keys of \
             a request one hash tag",
            counts.join(", ")
        ),
    })
}
