//! Confirms direct reads: asks a majority whether this member is still the leader.
//!
//! Invariant: only the response to a heartbeat that was sent after a read arrived confirms that read. openraft's
//! own confirmation does not ensure this. It takes the response to an earlier append for the response to a later one, if
//! both end with the same entry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use openraft::{Instant as _, RaftMetrics};

use crate::base::tasks::{Instant, sleep, timeout};
use crate::node::{Leader, Node};
use crate::peers::raft_messages::Appended;
use crate::peers::{Request, Response};
use crate::storage::types::{Membership, Types, Vote};

/// How long the fastest majority has to respond, before the other voters are asked too.
const HEAD_START: Duration = Duration::from_millis(2);

/// Answers the waiting confirmations, with one heartbeat for all of them. Runs until the member stops.
pub(crate) async fn confirm_reads(node: Arc<Node>) {
    let mut confirmer = Confirmer { node: &node, fastest: BTreeSet::new(), compared_at: Instant::now() };
    loop {
        let confirmations = node.frontend.queue.next_confirmations().await;
        let confirmed_term = confirmer.confirm().await;
        confirmations.into_iter().for_each(|report| report(confirmed_term));
    }
}

/// Whether the request of a follower confirms this leader without a heartbeat. The follower has read `term` from its vote
/// after its client's request arrived. If both members are a majority, a newer leader would have needed one of their votes.
pub(crate) fn is_confirmed_by(node: &Node, follower: u64, term: u64) -> bool {
    let pair = BTreeSet::from([*node.raft.node_id(), follower]);
    let is_pair_enough = is_majority(node.raft.metrics().borrow_watched().membership_config.membership(), &pair);
    is_pair_enough && node.frontend.serving_term() == Some(term) && node.local().term() == term
}

/// A joint membership needs a majority of each of its parts.
fn is_majority(members: &Membership, some: &BTreeSet<u64>) -> bool {
    members.get_joint_config().iter().all(|voters| voters.intersection(some).count() > voters.len() / 2)
}

/// Asks no more voters than a majority needs, as long as they respond quickly.
struct Confirmer<'a> {
    node: &'a Node,
    /// The majority of the last confirmation; empty to ask all voters at once.
    fastest: BTreeSet<u64>,
    /// When all voters were last asked at once.
    compared_at: Instant,
}

impl Confirmer<'_> {
    /// The term in which a majority confirms this member as its leader.
    async fn confirm(&mut self) -> Option<u64> {
        // A confirmation sends heartbeats, which a leader without a majority must not do.
        let Leader::Local { term } = self.node.leader() else { return None };
        let (timing, metrics) = (self.node.own.timing, self.node.raft.metrics().borrow_watched().clone());
        // The metrics have only the durable vote, which may be older than the election.
        if metrics.vote != Vote::new_committed(term, metrics.id) {
            return None;
        }
        if self.compared_at.elapsed() >= timing.heartbeat() {
            (self.fastest, self.compared_at) = (BTreeSet::new(), Instant::now());
        }
        self.fastest = timeout(timing.silence(), self.find_majority(&metrics)).await.ok()??;
        // The majority may include this member, and the metrics show its vote for a successor late.
        (self.node.local().term() == term).then_some(term)
    }

    /// The first majority that accepts a heartbeat.
    async fn find_majority(&self, metrics: &RaftMetrics<Types>) -> Option<BTreeSet<u64>> {
        let (members, mut accepted) = (metrics.membership_config.membership(), BTreeSet::from([metrics.id]));
        let others = members.voter_ids().filter(|voter| *voter != metrics.id);
        let mut responses: FuturesUnordered<_> = others.map(|voter| self.ask(voter, metrics)).collect();
        while !is_majority(members, &accepted) {
            match responses.next().await? {
                Some((voter, Response::Append(Appended::Success))) => drop(accepted.insert(voter)),
                Some((_, Response::Append(Appended::HigherVote(_)))) => return None,
                _ => {}
            }
        }
        Some(accepted)
    }

    /// Sends a heartbeat of the same form as openraft's, which members of every version answer.
    async fn ask(&self, voter: u64, metrics: &RaftMetrics<Types>) -> Option<(u64, Response)> {
        if !self.fastest.is_empty() && !self.fastest.contains(&voter) {
            sleep(HEAD_START).await;
        }
        let heartbeat = Request::Append(AppendEntriesRequest {
            vote: metrics.vote,
            prev_log_id: *metrics.replication.as_ref()?.get(&voter)?,
            entries: Vec::new(),
            leader_commit: metrics.last_applied,
        });
        let address = &metrics.membership_config.membership().get_node(&voter)?.addr;
        let mut connection = self.node.network.take(address, voter).await.ok()?;
        Some((voter, connection.call(&heartbeat).await.ok()?))
    }
}
