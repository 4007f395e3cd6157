//! Decides how many shards run, from the spec and the map that shard 0 reports. This module is pure.
//!
//! Invariant: the number falls only while shard 0 reports that it has applied the current count and moved all slots.
//! Its servers get a new count with a delay, so they may still give slots to a shard that the spec no longer names.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kvs_protocol::shards::{MAX_SHARDS, Status};

use crate::crd::ShardsStatus;
use crate::store::restore::BootstrapSource;

/// How long an emptied shard redirects clients that have an old map.
const REDIRECT_TIME: SignedDuration = SignedDuration::from_mins(10);

/// The numbers of shards. Each number `n` stands for the shards 0 to `n - 1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan {
    /// The shards that should own slots.
    pub(super) count: i32,
    /// The shards that must exist, because the spec, the map or the backup names them.
    pub(super) needed: i32,
    /// The shards that run. Those beyond `needed` only redirect clients.
    pub(super) active: i32,
    /// Since when the shards beyond `needed` are empty.
    pub(super) emptied_at: Option<Timestamp>,
    /// Whether each shard below `count` has its share of the slots.
    pub(super) is_settled: bool,
    /// Whether new shards start from the store's backup. Later ones start empty, because their part is outdated.
    pub(super) is_restoring: bool,
}

impl Plan {
    /// `wanted` is `spec.shards`, and `count` is the part of it that may get slots.
    pub(super) fn new(
        wanted: i32,
        count: i32,
        previous: &ShardsStatus,
        report: Option<&Status>,
        source: &BootstrapSource,
        now: Timestamp,
    ) -> Self {
        let is_pending = matches!(source, BootstrapSource::Backup(_) | BootstrapSource::Unavailable(_));
        // A store that has looked for data in its archive may have found none.
        let was_restoring = previous.restoring == Some(true) && *source != BootstrapSource::None;
        let is_restoring = is_pending || was_restoring && !report.is_some_and(serves_all_slots);
        // A restored shard 0 has no map until it has reached all shards of the backup.
        let parts = match source {
            BootstrapSource::Restored(restored) if is_restoring => restored.shards.unwrap_or(1),
            _ => 1,
        };
        let last_owners = previous.stores.iter().filter(|shard| shard.slots > 0).map(|shard| shard.number + 1).max();
        let needed = report.map(named).or(last_owners).unwrap_or(1).max(wanted).max(number(parts.unsigned_abs()));
        let is_settled = report.is_some_and(|report| is_settled(report, count));
        let since = previous.emptied_at.as_ref().and_then(|time| time.parse().ok());
        let emptied_at = match report {
            _ if needed >= previous.active => None,
            None => since,
            Some(_) => is_settled.then(|| since.unwrap_or(now)),
        };
        let is_over = is_settled && emptied_at.is_some_and(|since| now.duration_since(since) >= REDIRECT_TIME);
        Self {
            count,
            needed,
            active: if is_over { needed } else { needed.max(previous.active) },
            emptied_at: emptied_at.filter(|_| !is_over),
            is_settled,
            is_restoring,
        }
    }
}

/// The highest count that the servers may already have.
pub(super) fn reached_count(previous: &ShardsStatus, report: Option<&Status>) -> i32 {
    previous.count.max(report.map_or(1, |report| number(report.count))).max(1)
}

/// Whether every slot has an owner that serves it. Shard 0 always has a share, and serves it last after a restore.
pub(super) fn serves_all_slots(report: &Status) -> bool {
    !report.slots.is_empty() && report.map.as_ref().is_none_or(|map| map.without_owner.is_empty())
}

fn is_settled(report: &Status, count: i32) -> bool {
    let is_balanced = report.map.as_ref().map_or(count == 1, |map| map.is_settled && number(map.count) == count);
    number(report.count) == count && is_balanced
}

/// The number of shards up to the last one that has slots or may get some.
fn named(report: &Status) -> i32 {
    let of_map = report.map.iter().flat_map(|map| {
        let moving = map.moving.iter().flat_map(|moving| [moving.source, moving.target]);
        map.owners().map(|shard| shard.number).chain(moving).map(|last| last.saturating_add(1)).chain([map.count])
    });
    number(of_map.fold(report.count, u32::max))
}

/// A number of shards from a server's report, within the limit.
fn number(reported: u32) -> i32 {
    reported.min(MAX_SHARDS).cast_signed()
}
