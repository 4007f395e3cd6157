//! Exports the replication metrics of a member, which are copied from the same state that `/status` shows.
//!
//! Invariant: a server without replication exports none of these series; a former leader stops exporting the leader's
//! series.

use std::collections::BTreeSet;

use prometheus::IntGaugeVec;
use serde_json::Value;

use super::registry::Builder;
use super::{catalogue, int};

/// The metrics of the replication.
pub(crate) struct ReplicationMetrics {
    members: IntGaugeVec,
    leader: IntGaugeVec,
    spare_members: IntGaugeVec,
    missing_entries: IntGaugeVec,
}

impl ReplicationMetrics {
    pub(super) fn new(builder: &Builder) -> Self {
        Self {
            members: builder.gauges(&catalogue::REPLICATION_MEMBERS),
            leader: builder.gauges(&catalogue::REPLICATION_LEADER),
            spare_members: builder.gauges(&catalogue::REPLICATION_SPARE_MEMBERS),
            missing_entries: builder.gauges(&catalogue::REPLICATION_MISSING_ENTRIES),
        }
    }

    pub(super) fn copy(&self, status: &Value) {
        let members = status["members"].as_array().map_or(&[][..], Vec::as_slice);
        let voters = members.iter().filter(|member| member["votes"] == true).count();
        let set = |gauge: &IntGaugeVec, value| gauge.with_label_values::<&str>(&[]).set(value);
        set(&self.members, int(voters));
        set(&self.leader, (status["role"] == "leader").into());
        self.spare_members.reset();
        if let Some(spare) = status["spareMembers"].as_u64() {
            set(&self.spare_members, int(spare));
        }
        self.missing_entries.reset();
        let addresses: Vec<&str> = members.iter().filter_map(|member| member["address"].as_str()).collect();
        for (member, name) in members.iter().zip(names(&addresses)) {
            if let Some(missing) = member["missingEntries"].as_u64()
                && member["address"] != status["leader"]
            {
                self.missing_entries.with_label_values(&[name]).set(int(missing));
            }
        }
    }
}

/// The label of each member: the first part of its host name, which is the name of its pod. If these parts are not
/// unique, or if the addresses are IP addresses, the labels are the whole addresses.
fn names<'a>(addresses: &[&'a str]) -> Vec<&'a str> {
    let first = |address: &&'a str| address.split(['.', ':']).next().unwrap_or_default();
    let is_name = |part: &&str| part.contains(|letter: char| letter.is_ascii_alphabetic()) && !part.starts_with('[');
    let hosts: BTreeSet<&str> = addresses.iter().map(first).filter(is_name).collect();
    if hosts.len() == addresses.len() { addresses.iter().map(first).collect() } else { addresses.to_vec() }
}

#[cfg(test)]
mod tests {
    use super::*;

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
