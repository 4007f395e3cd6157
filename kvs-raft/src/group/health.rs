//! Builds `Health`, which says whether this member can serve, and what it measures of the other members. Logs a warning
//! when their clocks or their distance are a risk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_protocol::status::{self, Peer, Replication, Unreachable};
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use serde::Serialize;

use crate::base::level::FIRST_LEVEL;
use crate::base::lock::Lock as _;
use crate::group::clocks::MAX_CLOCK_OFFSET_MS;
use crate::group::damage;
use crate::group::status::{MemberStatus, Status, is_voter};
use crate::group::view::readiness;
use crate::node::{Leader, Node};
use crate::storage::diverged;
use crate::storage::leadership::MAX_LAG_ENTRIES;

/// How often the measurements are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const FOUNDING: &str = "the group is new, and accepts writes when the other members have their copies of the store";

/// The fields of `/status` that complement [`Status`](crate::Status).
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// Why clients should not use this member; `None` if they can.
    pub not_ready: Option<&'static str>,
    /// On a follower, the committed entries that it has not applied. On the leader, the entries that the slowest member
    /// lacks.
    lag: u64,
    /// The lowest level of all members. A member that does not respond counts with the first level.
    level: u32,
    problem: Option<String>,
    unreachable: Vec<Unreachable>,
    peers: Vec<Peer>,
    elections: u64,
    failed_proposals: u64,
}

impl Health {
    pub(crate) fn of(node: &Node) -> Self {
        let (contacts, metrics) = (node.network.contacts(), node.raft.metrics().borrow_watched().clone());
        let slowest = metrics.replication.iter().flatten().map(|(_, last)| last.map_or(0, |last| last.index())).min();
        let peers = contacts.iter().map(|(address, contact)| Peer {
            address: address.clone(),
            level: contact.hello.level(),
            round_trip_seconds: contact.round_trip.as_secs_f64(),
            clock_offset_seconds: contact.clock_offset_ms.map(|offset_ms| offset_ms as f64 / 1e3),
            silent_seconds: Some(contact.at.elapsed().as_secs_f64()),
        });
        Self {
            not_ready: not_ready(node),
            lag: match slowest {
                Some(index) => metrics.last_log_index.unwrap_or(0).saturating_sub(index),
                None => node.frontend.leadership.lag(),
            },
            level: node.lowest_level(&metrics).unwrap_or(FIRST_LEVEL),
            problem: node.problem.locked().clone().or_else(|| node.awaits_majority().then(|| FOUNDING.to_owned())),
            unreachable: node.network.unreachable(),
            peers: peers.collect(),
            elections: node.elections.load(Ordering::Relaxed),
            failed_proposals: node.frontend.queue.failures(),
        }
    }
}

/// Joins [`Status`] and [`Health`] for `/status`.
pub(crate) fn report(node: &Node) -> Replication {
    let Status { role, leader, term, last_entry, spare_members, members } = Status::of(node);
    let Health { not_ready, lag, level, problem, unreachable, peers, elections, failed_proposals } = Health::of(node);
    let member = |MemberStatus { address, votes, missing_entries }| status::Member {
        lag: lag_of(node, &address),
        client_address: client_address_of(node, &address),
        address,
        votes,
        missing_entries,
    };
    let report = Replication {
        address: node.own.address.clone(),
        role: role.for_report(),
        leader,
        term,
        last_entry,
        spare_members,
        members: members.into_iter().map(member).collect(),
        not_ready: not_ready.map(str::to_owned),
        lag,
        level,
        problem,
        unreachable,
        peers,
        elections,
        failed_proposals,
        archive: node.frontend.store.notes.archive().as_deref().cloned(),
        sealed_for: node.frontend.store.ownership.sealed_for(),
        has_stopping_member: !node.frontend.store.notes.stopping_members(node.own.clock.now()).is_empty(),
        // The server sets this field.
        unarchived_for_ms: None,
        warnings: Vec::new(),
    };
    Replication { warnings: warnings(node, &report), ..report }
}

/// Everything that the group or its archive lacks.
fn warnings(node: &Node, report: &Replication) -> Vec<String> {
    let mut warnings: Vec<_> = report.unreachable.iter().map(|member| member.message.clone()).collect();
    // The problem usually repeats a member that does not respond.
    warnings.extend(report.problem.clone().filter(|problem| !warnings.contains(problem)));
    if report.leader.is_none() {
        warnings.push("the group has no leader".to_owned());
    } else {
        warnings.extend(node.own.members.iter().filter_map(|address| warning_about(node, address)));
    }
    warnings.extend(open_members(node));
    warnings.extend(damage::warnings(node));
    warnings.extend(node.local().lack_of_room.locked().clone());
    warnings.extend(node.local().data_aside.locked().as_deref().map(diverged::advice));
    warnings.extend(report.sealed_for.map(|to| format!("the store was handed over to {to}, and serves no key")));
    warnings.extend(report.archive.as_ref().and_then(|archive| archive.fault(node.own.clock.machine_time())));
    warnings
}

/// Names the members that admit every client, if another one does not.
fn open_members(node: &Node) -> Option<String> {
    let checks_clients = |address: &String| match node.network.contact(address) {
        _ if *address == node.own.address => Some(node.own.checks_clients),
        contact => contact?.hello.checks_clients,
    };
    let members = &node.own.members;
    let open = Vec::from_iter(members.iter().filter(|it| checks_clients(it) == Some(false)).map(String::as_str));
    let differ = !open.is_empty() && members.iter().any(|it| checks_clients(it) == Some(true));
    differ.then(|| format!("clients need no token on {}, unlike on the other members", open.join(" and ")))
}

/// Why a member that responds does not store the writes of the group.
fn warning_about(node: &Node, address: &str) -> Option<String> {
    let id = match node.network.contact(address) {
        _ if address == node.own.address => *node.raft.node_id(),
        Some(contact) if contact.hello.lacks_files => return Some(format!("data files of {address} are missing")),
        Some(contact) if !contact.hello.has_space => return Some(format!("{address} has no space for writes")),
        contact => contact?.hello.node,
    };
    if !is_voter(node.raft.metrics().borrow_watched().membership_config.membership(), id) {
        return Some(format!("{address} does not vote yet"));
    }
    let missing = lag_of(node, address)?;
    (missing > MAX_LAG_ENTRIES).then(|| format!("{address} lacks {missing} entries of the log"))
}

/// How many committed entries a member that responds lacks.
fn lag_of(node: &Node, address: &str) -> Option<u64> {
    let id = if address == node.own.address { *node.raft.node_id() } else { node.network.contact(address)?.hello.node };
    // A follower has the leader's figures from its probes.
    let lead = match node.leader() {
        Leader::Remote { address, .. } => node.network.contact(&address)?.hello.lead.clone()?,
        _ => node.own.lead()?,
    };
    Some(lead.committed?.1.saturating_sub(lead.acknowledged.get(&id).map_or(0, |(_, index)| *index)))
}

fn client_address_of(node: &Node, address: &str) -> Option<String> {
    if address == node.own.address {
        return node.own.client_address.get().cloned();
    }
    node.network.last_contact(address)?.hello.client_address.clone()
}

/// Why clients should not use this member; `None` if they can.
pub(crate) fn not_ready(node: &Node) -> Option<&'static str> {
    readiness(node).cause()
}

/// What a warning is about.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Risk {
    Clock,
    Distance,
}

/// Logs each warning once, when its cause appears. Runs until the member stops.
pub(crate) async fn log_warnings(node: Arc<Node>) {
    let (mut logged, mut was_outage) = (BTreeSet::new(), true);
    loop {
        node.own.ticker.tick(CHECK_INTERVAL).await;
        let is_outage = node.own.liveness.is_outage();
        if is_outage && !was_outage {
            let causes: Vec<String> = node.network.unreachable().into_iter().map(|member| member.message).collect();
            let cause = (!causes.is_empty()).then(|| causes.join(". "));
            tracing::warn!(cause, "this member has no leader, and is not ready");
        }
        was_outage = is_outage;
        for (address, contact) in node.network.contacts() {
            let mut is_new = |risk: Risk, is_present: bool| {
                let warning = (address.clone(), risk);
                let was_present = if is_present { !logged.insert(warning) } else { logged.remove(&warning) };
                is_present && !was_present
            };
            let offset_ms = contact.clock_offset_ms.unwrap_or(0);
            if is_new(Risk::Clock, offset_ms.unsigned_abs() > MAX_CLOCK_OFFSET_MS) {
                tracing::warn!(address, offset_ms, "the clock of another member differs; synchronize the clocks");
            }
            // Heartbeats fail if the round trip is longer than their interval.
            if is_new(Risk::Distance, 2 * contact.round_trip > node.own.timing.heartbeat()) {
                let round_trip_ms = contact.round_trip.as_millis();
                tracing::warn!(address, round_trip_ms, "another member is far away; raise replication.roundTripMs");
            }
        }
    }
}
