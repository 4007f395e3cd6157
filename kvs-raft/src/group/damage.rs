//! Decides when a running member with damaged data gets a new copy. The member reports the damage in its `Hello`, hands
//! over its leadership, and keeps voting. Each other member then scrubs its store, and reports that. When all have, the
//! damaged member exits, and its next start rebuilds it (see `rebuild.rs`).
//!
//! Invariant: a member that can apply entries keeps its data until each other member responds, and has found no damage
//! in a pass that began after the report. No clocks are compared.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use kvs_engine::{Error, KvsEngine as _};

use crate::base::lock::Lock as _;
use crate::group::hand_over::successor;
use crate::group::rebuild::others_have_everything;
use crate::node::{Leader, Node};
use crate::peers::hello::Hello;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the member stops.
pub(crate) async fn watch(node: Arc<Node>) {
    // When this member first received the report of each damaged member.
    let mut reports: BTreeMap<u64, Instant> = BTreeMap::new();
    loop {
        node.own.ticker.tick(CHECK_INTERVAL).await;
        // A member that still waits for its data has nothing to verify.
        let damaged = node.network.damaged().into_iter().filter(|_| node.frontend.leadership.has_joined());
        let received_at = |member| reports.get(&member).copied().unwrap_or_else(Instant::now);
        reports = damaged.map(|(_, contact)| (contact.hello.node, received_at(contact.hello.node))).collect();
        publish_scrubs(&node, &reports);
        // The warning about data that was set aside ends when a user has deleted it.
        if node.local().data_aside.locked().is_some() {
            node.local().find_data_aside();
        }
        if node.local().damaged.is_set() && node.frontend.is_open() {
            match node.leader() {
                Leader::Local { .. } => step_down(&node).await,
                Leader::Remote { .. } => exit_if_replaceable(&node).await,
                Leader::Unknown => {}
            }
        }
    }
}

fn publish_scrubs(node: &Node, reports: &BTreeMap<u64, Instant>) {
    let store = node.frontend.store.get();
    let passed = reports.iter().filter(|(_, since)| store.scrub_since(**since)).map(|(member, _)| *member).collect();
    // In this order, no `Hello` has a pass without the damage that the pass has found.
    if store.stats().damaged_segments > 0 {
        node.local().record_damage();
    }
    *node.scrubbed_for.locked() = passed;
}

/// The leader serves all reads and sends all copies, so an intact member takes over at once.
async fn step_down(node: &Node) {
    let is_intact = |next: &u64| node.network.damaged().iter().all(|(_, contact)| contact.hello.node != *next);
    let Some(next) = successor(node).await.filter(is_intact) else { return };
    tracing::warn!(next, "this member has damaged data, and another member takes over");
    if let Err(error) = node.transfer_leader(next).await {
        tracing::warn!(%error, "can't transfer the leadership yet");
    }
}

async fn exit_if_replaceable(node: &Node) {
    let hellos: Vec<Hello> = node.network.request_hellos().collect().await;
    let (own, store) = (*node.raft.node_id(), &node.frontend.store);
    let verified = hellos.iter().filter(|hello| !hello.is_damaged && hello.scrubbed_for.contains(&own)).count();
    let others = node.own.members.iter().filter(|address| **address != node.own.address).count();
    if verified == others && others_have_everything(&hellos, own, None) {
        let cause = "it has damaged data, and the other members have verified theirs; start the server again, and it \
                     gets a new copy from the leader";
        store.local.request_rebuild();
        // A service manager does not restart a server that exits with `Corruption`.
        store.local.fail(Error::io(store.data.display().to_string(), io::Error::other(cause)));
    }
}

/// The number of damaged members. A member that does not respond counts as it has reported last.
pub(crate) fn count(node: &Node) -> u64 {
    node.network.damaged().len() as u64 + u64::from(node.local().damaged.is_set())
}

/// Names each damaged member, and says what happens next.
pub(super) fn warnings(node: &Node) -> Vec<String> {
    let next = match count(node) {
        1 if node.own.members.len() > 2 => "it gets a new copy when all other members are up and have passed a scrub",
        _ => "no member gets a new copy automatically; follow the runbook KvsMembersDamaged",
    };
    let own = node.local().damaged.is_set().then(|| (node.own.address.clone(), node.frontend.leadership.last_entry()));
    let others = node.network.damaged().into_iter().map(|(address, contact)| (address, contact.hello.last_entry));
    // Users compare the last entries before they run `recover`.
    let is_stopped = matches!(node.leader(), Leader::Unknown);
    let warnings = own.into_iter().chain(others).map(|(address, last)| match last.filter(|_| is_stopped) {
        Some((term, index)) => format!("{address} has damaged data, and its last entry is [{term}, {index}]; {next}"),
        None => format!("{address} has damaged data; {next}"),
    });
    warnings.collect()
}
