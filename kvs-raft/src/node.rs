//! `Node`: the member's part of the group. It runs on a thread of its own, so that no work of clients delays a heartbeat.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::{Error, KvsEngine as _, Operation};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::ClientWriteError;
use openraft::{Config, Instant as _, Raft, RaftMetrics, ReadPolicy, SnapshotPolicy};

use crate::front::Front;
use crate::leading::LAG;
use crate::log::RaftLog;
use crate::peers::Hello;
use crate::peers::client::Peers;
use crate::peers::connection::Own;
use crate::queue::{Group, Read};
use crate::state::State;
use crate::tasks::{sleep, timeout};
use crate::types::{Batch, Callback, Proposal, Types};

/// A leader counts as lost after this long without responses from a majority.
const QUORUM_PATIENCE: Duration = Duration::from_secs(1);
/// How long other members may take to confirm that this one leads.
const CONFIRM_PATIENCE: Duration = Duration::from_secs(1);

/// A member of a group.
pub(crate) struct Node {
    pub(crate) raft: Raft<Types, State>,
    pub(crate) front: Arc<Front>,
    pub(crate) own: Arc<Own>,
    /// Each request with operations of another member holds a copy until it is answered.
    pub(crate) forwarded: Arc<()>,
}

/// The leader of the group.
pub(crate) enum Leader {
    Here,
    There { node: u64, address: String },
    Nobody,
}

/// Whether another member has nearly all entries, according to the leader.
pub(crate) fn has_caught_up(metrics: &RaftMetrics<Types>, member: u64) -> bool {
    let matched = metrics.replication.as_ref().and_then(|members| members.get(&member)?.as_ref());
    matched.is_some_and(|matched| matched.index() + LAG >= metrics.last_log_index.unwrap_or(0))
}

/// A leader that most members can't reach does not count: they may have another one.
pub(crate) fn leader(metrics: &RaftMetrics<Types>) -> Leader {
    match metrics.current_leader {
        None => Leader::Nobody,
        Some(node) if node == metrics.id => {
            let is_alone = metrics.membership_config.membership().voter_ids().count() == 1;
            let is_cut_off =
                metrics.last_quorum_acked.is_some_and(|last| last.into_inner().elapsed() > QUORUM_PATIENCE);
            if is_alone || !is_cut_off { Leader::Here } else { Leader::Nobody }
        }
        Some(node) => match metrics.membership_config.membership().get_node(&node) {
            Some(at) => Leader::There { node, address: at.addr.clone() },
            None => Leader::Nobody,
        },
    }
}

fn config() -> Config {
    Config {
        cluster_name: "kvs".to_owned(),
        // A new leader takes writes 0.7 s after the old one died, and at most 0.8 s.
        heartbeat_interval: 60,
        election_timeout_min: 200,
        election_timeout_max: 400,
        // shortening.rs takes snapshots and purges the log, by bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        broadcast_submitted_on_append: Some(true),
        enable_pre_vote: Some(true),
        // A leader that lost entries in a power failure would use their numbers again.
        enable_leader_restore: Some(false),
        // Without this, a member that only some others can reach can block each election.
        quorum_loss_probe_interval: Some(1_000),
        ..Config::default()
    }
}

impl Node {
    /// # Errors
    /// The cause why the member can't start.
    pub(crate) async fn start(front: Arc<Front>, own: Arc<Own>) -> io::Result<Arc<Self>> {
        let config = Arc::new(config().validate().map_err(io::Error::other)?);
        let state = State::open(Arc::clone(&front.store), Arc::clone(&front.leading))?;
        let log = RaftLog::new(front.log.clone(), Arc::clone(&own.home));
        let peers = Peers { own: Arc::clone(&own), store: Arc::clone(&front.store) };
        let raft = Raft::new(own.home.facts().node, config, peers, log, state).await.map_err(io::Error::other)?;
        Ok(Arc::new(Self { raft, front, own, forwarded: Arc::default() }))
    }

    /// Whether another member waits for the results of its operations.
    pub(crate) fn has_forwarded_operations(&self) -> bool {
        Arc::strong_count(&self.forwarded) > 1
    }

    pub(crate) fn leader(&self) -> Leader {
        leader(&self.raft.metrics().borrow_watched())
    }

    /// How this member introduces itself.
    pub(crate) fn hello(&self) -> Hello {
        let (has_group, leads, learners) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let leads = matches!(leader(&metrics), Leader::Here) && self.front.takes_operations();
            let members = metrics.membership_config.membership();
            let voters = members.voter_ids().filter(|_| leads).collect();
            (metrics.last_log_index.is_some() || metrics.current_term > 0, voters, members.learner_ids().collect())
        };
        Hello {
            node: *self.raft.node_id(),
            has_group,
            group: self.front.store.group(),
            has_data: self.front.store.get().stats().keys > 0 || self.own.home.facts().former_group.is_some(),
            has_space: self.front.has_space(),
            members: self.own.members.clone(),
            leads,
            learners,
        }
    }

    /// As [`Own::ask`], also for the address of this member.
    pub(crate) async fn ask(&self, address: &str) -> Result<Hello, String> {
        if address == self.own.address { Ok(self.hello()) } else { self.own.ask(address).await }
    }

    /// Asks another member to lead. Reads that wait for their confirmation get it first.
    pub(crate) async fn transfer_leader(&self, next: u64) -> Result<(), String> {
        self.front.leading.end_reads();
        while self.front.has_unconfirmed_reads() {
            sleep(Duration::from_millis(1)).await;
        }
        self.raft.trigger().transfer_leader(next).await.map_err(|error| error.to_string())
    }

    /// Keeps [`Leading`](crate::leading::Leading) up to date.
    pub(crate) async fn watch_leader(self: Arc<Self>) {
        let mut metrics = self.raft.metrics();
        let mut leader = None;
        loop {
            let elected = {
                let metrics = metrics.borrow_and_update();
                if leader != metrics.current_leader {
                    leader = metrics.current_leader;
                    let node = leader.and_then(|node| metrics.membership_config.membership().get_node(&node).cloned());
                    match node {
                        Some(node) => tracing::info!(leader = node.addr, term = metrics.current_term, "a member leads"),
                        None => tracing::warn!(term = metrics.current_term, "no member leads"),
                    }
                }
                if let Err(error) = &metrics.running_state {
                    let reason = format!("the replication has stopped: {error}");
                    self.own.home.fail(Error::Poisoned { reason });
                }
                (metrics.current_leader == Some(metrics.id)).then_some(metrics.current_term)
            };
            self.front.leading.elected(elected);
            if metrics.changed().await.is_err() {
                return self.front.leading.elected(None);
            }
        }
    }

    /// Appends operations to the log of all members. Their results come when this member has applied them.
    pub(crate) async fn propose(&self, group: Group) {
        let options = &self.front.store.options;
        let proposal = Proposal::new(&Batch {
            at: options.clock.now(),
            max_value_bytes: options.limits.value_bytes,
            operations: group.operations.iter().map(|operation| &**operation).collect(),
        });
        let (queue, ticket) = (Arc::clone(&self.front.queue), self.front.queue.send(group));
        let answer = Callback(Box::new(move |result: openraft::raft::ClientWriteResult<Types>| {
            let Some(group) = ticket.take() else { return };
            match result {
                Ok(response) => group.answer(response.data.of_operations),
                // Not appended, because this member does not lead any more.
                Err(ClientWriteError::ForwardToLeader(_)) => queue.put_back(group),
                Err(_) => group.refuse(&Error::OutcomeUnknown),
            }
        }));
        if let Err(error) = self.raft.client_write_ff(proposal, Some(answer)).await {
            tracing::error!(%error, "the replication has stopped");
        }
    }

    /// Confirms that this member leads, and then returns the values that were read before.
    pub(crate) async fn confirm_reads(self: Arc<Self>) {
        while let Some(reads) = self.front.queue.next_reads().await {
            let confirmed = timeout(CONFIRM_PATIENCE, self.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await;
            let term = confirmed.ok().and_then(Result::ok).map(|read| **read.read_log_id().committed_leader_id());
            for Read { term: read_in, key, writes, result, completion, unconfirmed } in reads {
                if term == Some(read_in) {
                    completion.complete(result);
                } else if self.front.queue.busy.writes_so_far(&key) == writes {
                    self.front.queue.push(&Operation::Get { key }, 0, completion);
                } else {
                    // Another attempt could return a write that the client sent after this read.
                    completion.complete(Err(Error::NoLeader));
                }
                drop(unconfirmed);
            }
            self.front.queue.kick();
        }
    }
}
