//! Exports the metrics of a shard. Their values come from the state that `/status` shows.
//!
//! Invariant: a server without shards exports none of these series.

use kvs_protocol::shards::{Map, Status};

use super::catalogue;
use super::registry::Builder;

/// Registers the values of one scrape.
pub(super) fn export(to: &Builder, status: &Status) {
    let (shard, map) = (status.number.to_string(), status.map.as_ref());
    // Before there is a map, shard 0 has all slots.
    let is_resharding = map.map_or(status.count > 1, |map| !map.is_settled);
    let unmapped = || status.slots.len().saturating_sub(Map { count: status.count, ..Map::default() }.share(0));
    let has_problem = status.problem.is_some() || map.is_some_and(|map| map.problem.is_some());
    for (metric, value) in [
        (catalogue::SHARD_SLOTS, status.slots.len().into()),
        (catalogue::SHARD_SLOTS_WITHOUT_OWNER, map.map_or(0, |map| map.without_owner.len()).into()),
        (catalogue::SHARD_SLOTS_TO_MOVE, map.map_or_else(unmapped, Map::slots_to_move).into()),
        (catalogue::SHARD_RESHARDING, is_resharding.into()),
        (catalogue::SHARD_RESHARDING_BLOCKED, (is_resharding && has_problem).into()),
        (catalogue::SHARD_COPIED_RECORDS, status.copied_records.unwrap_or(0)),
    ] {
        to.values(&metric, &[(&shard, value)]);
    }
}
