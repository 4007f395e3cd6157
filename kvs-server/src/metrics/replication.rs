//! Exports the replication metrics of a member. Their values come from the state that `/status` shows.
//!
//! Invariant: a server without replication exports none of these series; a former leader stops exporting the leader's
//! series.

use std::collections::{BTreeMap, BTreeSet};

use kvs_protocol::status::{Replication, Role};

use super::catalogue::{self, Metric};
use super::registry::Builder;

/// Registers the values of one scrape.
pub(super) fn export(to: &Builder, status: &Replication) {
    to.value(&catalogue::REPLICATION_MEMBERS, status.voters().count() as u64);
    to.value(&catalogue::REPLICATION_LEADER, (status.role == Role::Leader).into());
    if let Some(spare) = status.spare_members {
        to.value(&catalogue::REPLICATION_SPARE_MEMBERS, spare as u64);
    }
    to.value(&catalogue::REPLICATION_ELECTIONS, status.elections);
    to.value(&catalogue::REPLICATION_FAILED_PROPOSALS, status.failed_proposals);
    // After a hand-over, the successor reports the archive.
    if let Some(archive) = status.archive.as_ref().filter(|archive| archive.handed_over.is_none()) {
        let (start, end) = archive.range_ms.unwrap_or_default();
        to.value(&catalogue::ARCHIVE_TIMESTAMP, end / 1000);
        to.value(&catalogue::ARCHIVE_START_TIMESTAMP, start / 1000);
        to.value(&catalogue::ARCHIVE_GAPS, archive.gaps.into());
        to.value(&catalogue::ARCHIVE_GAP_TIMESTAMP, archive.last_gap_ms.map_or(0, |(_, end)| end / 1000));
    }

    let addresses: BTreeSet<&str> = status.members.iter().map(|member| &member.address[..]).collect();
    let addresses = Vec::from_iter(addresses);
    let names: BTreeMap<&str, &str> = addresses.iter().copied().zip(names(&addresses)).collect();
    let by_member = |metric: &Metric, values: &mut dyn Iterator<Item = (&String, Option<f64>)>| {
        let named = values.filter_map(|(address, value)| Some((*names.get(&address[..])?, value?)));
        to.floats(metric, &named.collect::<Vec<_>>());
    };
    let followers = status.members.iter().filter(|member| Some(&member.address) != status.leader.as_ref());
    let mut missing = followers.map(|member| (&member.address, member.missing_entries.map(|count| count as f64)));
    by_member(&catalogue::REPLICATION_MISSING_ENTRIES, &mut missing);
    let peers = || status.peers.iter();
    by_member(&catalogue::REPLICATION_ROUND_TRIP, &mut peers().map(|it| (&it.address, Some(it.round_trip_seconds))));
    by_member(&catalogue::REPLICATION_CLOCK_OFFSET, &mut peers().map(|it| (&it.address, it.clock_offset_seconds)));
}

/// Returns the metric label of each member. The label is usually the pod name, which is the first part of the host
/// name. If pod names collide or any member has an IP address, all labels are full addresses instead.
fn names<'a>(addresses: &[&'a str]) -> Vec<&'a str> {
    let first = |address: &&'a str| address.split(['.', ':']).next().unwrap_or_default();
    let is_name = |part: &&str| part.contains(|letter: char| letter.is_ascii_alphabetic()) && !part.starts_with('[');
    let hosts: BTreeSet<&str> = addresses.iter().map(first).filter(is_name).collect();
    if hosts.len() == addresses.len() { addresses.iter().map(first).collect() } else { addresses.to_vec() }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_archive_of_a_sealed_store_can_be_late_only_until_it_has_ended() {
        for (end, is_exported) in [(Value::Null, true), (json!({"to": "west", "index": 7}), false)] {
            let (scrape, status) = (Builder::default(), json!({"sealedFor": "west", "archive": {"handedOver": end}}));
            export(&scrape, &serde_json::from_value(status).unwrap());
            assert_eq!(scrape.registry.gather().iter().any(|it| it.name().starts_with("kvs_archive_")), is_exported);
        }
    }

    #[test]
    fn only_the_leader_exports_spare_members_and_missing_entries() {
        let text = |status: Value| {
            let scrape = Builder::default();
            export(&scrape, &serde_json::from_value(status).unwrap());
            let text = prometheus::TextEncoder::new().encode_to_string(&scrape.registry.gather()).unwrap();
            text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect::<Vec<_>>()
        };
        let members = |missing: Option<u64>| {
            ["a:1", "b:1"].map(|address| json!({"address": address, "votes": true, "missingEntries": missing}))
        };
        assert_eq!(
            text(json!({"role": "leader", "leader": "a:1", "spareMembers": 0, "members": members(Some(7))})),
            [
                "kvs_replication_elections_total 0",
                "kvs_replication_failed_proposals_total 0",
                "kvs_replication_leader 1",
                "kvs_replication_members 2",
                "kvs_replication_missing_entries{member=\"b\"} 7",
                "kvs_replication_spare_members 0"
            ]
        );
        let peers = [json!({"address": "b:1", "roundTripSeconds": 0.05, "clockOffsetSeconds": -2.5})];
        let follower = json!({
            "role": "follower", "leader": "b:1", "members": members(None), "peers": peers, "elections": 4, "failedProposals": 3,
        });
        assert_eq!(
            text(follower),
            [
                "kvs_replication_clock_offset_seconds{member=\"b\"} -2.5",
                "kvs_replication_elections_total 4",
                "kvs_replication_failed_proposals_total 3",
                "kvs_replication_leader 0",
                "kvs_replication_members 2",
                "kvs_replication_round_trip_seconds{member=\"b\"} 0.05"
            ]
        );
    }

    #[test]
    fn member_label_is_the_pod_name_or_else_the_address() {
        let pods = ["db-0.db-peers.shop.svc:4001", "db-1.db-peers.shop.svc:4001", "db-2:4001"];
        assert_eq!(names(&pods), ["db-0", "db-1", "db-2"]);
        for addresses in [
            ["10.0.0.1:4001", "11.0.0.1:4001"],
            ["[fd00::1]:4001", "[fd01::1]:4001"],
            ["localhost:5001", "localhost:5002"],
            ["db.north.example:4001", "db.south.example:4001"],
        ] {
            assert_eq!(names(&addresses), addresses);
        }
    }
}
