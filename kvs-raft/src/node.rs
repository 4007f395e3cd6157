//! Configures and starts the openraft node of this member, proposes writes to it, confirms direct reads, and transfers
//! leadership. Also records election results in `Leadership`, sets the fatal error of the member if openraft fails, and
//! exchanges `Hello` messages, in which members report their state to each other.
//!
//! A *direct read* is a read that the leader serves from its own store, bypassing the log. The client gets the result
//! only after a majority has confirmed that this member is still the leader.
//!
//! The node runs on the Raft thread, which `ReplicatedStore::open` starts. Client work runs on other threads, so it
//! never delays a heartbeat.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::{Error, KvsEngine as _, Operation};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::ClientWriteError;
use openraft::{Config, Instant as _, Raft, RaftMetrics, ReadPolicy, SnapshotPolicy};

use crate::frontend::Frontend;
use crate::leadership::MAX_LAG_ENTRIES;
use crate::log::RaftLog;
use crate::peers::Hello;
use crate::peers::client::Peers;
use crate::peers::connection::LocalMember;
use crate::queue::{DirectRead, PendingBatch};
use crate::state::State;
use crate::tasks::{sleep, timeout};
use crate::types::{Batch, Callback, Proposal, Types};

/// A leader stops reporting itself as the leader after this long without responses from a majority.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a majority to confirm that this member is the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// A member of a group.
pub(crate) struct Node {
    pub(crate) raft: Raft<Types, State>,
    pub(crate) frontend: Arc<Frontend>,
    pub(crate) own: Arc<LocalMember>,
    /// Counts the forwarded requests that are in progress. Each such request holds a clone of this `Arc`.
    pub(crate) forwarded: Arc<()>,
}

/// The leader of the group: this member (`Local`), another member (`Remote`), or no usable leader.
pub(crate) enum Leader {
    Local,
    Remote { node: u64, address: String },
    Unknown,
}

/// Whether the leader's replication metrics show that `member` has nearly all log entries.
pub(crate) fn has_caught_up(metrics: &RaftMetrics<Types>, member: u64) -> bool {
    let matched = metrics.replication.as_ref().and_then(|members| members.get(&member)?.as_ref());
    matched.is_some_and(|matched| matched.index() + MAX_LAG_ENTRIES >= metrics.last_log_index.unwrap_or(0))
}

/// The current leader. A leader that has lost contact with the majority does not count, because the majority may have
/// elected another leader.
pub(crate) fn leader(metrics: &RaftMetrics<Types>) -> Leader {
    match metrics.current_leader {
        None => Leader::Unknown,
        Some(node) if node == metrics.id => {
            let is_alone = metrics.membership_config.membership().voter_ids().count() == 1;
            let is_cut_off = metrics.last_quorum_acked.is_some_and(|last| last.into_inner().elapsed() > QUORUM_TIMEOUT);
            if is_alone || !is_cut_off { Leader::Local } else { Leader::Unknown }
        }
        Some(node) => match metrics.membership_config.membership().get_node(&node) {
            Some(at) => Leader::Remote { node, address: at.addr.clone() },
            None => Leader::Unknown,
        },
    }
}

fn config() -> Config {
    Config {
        cluster_name: "kvs".to_owned(),
        // After a crash of the leader, the next leader usually accepts writes after 0.7 s, and at most after 0.8 s.
        heartbeat_interval: 60,
        election_timeout_min: 200,
        election_timeout_max: 400,
        // log_compaction.rs triggers snapshots and purges, based on the size of the log in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        broadcast_submitted_on_append: Some(true),
        enable_pre_vote: Some(true),
        // A restarted leader must win a new election. In a power failure it may have lost log entries that it had
        // already sent. If it resumed its old term, it would write different entries at the same indexes.
        enable_leader_restore: Some(false),
        // Without this probe, a partial network partition could block every election.
        quorum_loss_probe_interval: Some(1_000),
        ..Config::default()
    }
}

impl Node {
    /// # Errors
    /// The reason why the member can't start.
    pub(crate) async fn start(frontend: Arc<Frontend>, own: Arc<LocalMember>) -> io::Result<Arc<Self>> {
        let config = Arc::new(config().validate().map_err(io::Error::other)?);
        let state = State::open(Arc::clone(&frontend.store), Arc::clone(&frontend.leadership))?;
        let log = RaftLog::new(frontend.log.clone(), Arc::clone(&own.local));
        let peers = Peers { own: Arc::clone(&own), store: Arc::clone(&frontend.store) };
        let raft = Raft::new(own.local.metadata().node, config, peers, log, state).await.map_err(io::Error::other)?;
        Ok(Arc::new(Self { raft, frontend, own, forwarded: Arc::default() }))
    }

    /// Whether this member is still processing operations that another member has forwarded.
    pub(crate) fn has_forwarded_operations(&self) -> bool {
        Arc::strong_count(&self.forwarded) > 1
    }

    pub(crate) fn leader(&self) -> Leader {
        leader(&self.raft.metrics().borrow_watched())
    }

    /// The state that this member reports to other members.
    pub(crate) fn hello(&self) -> Hello {
        let (has_group, voters, learners) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let is_leader = matches!(leader(&metrics), Leader::Local) && self.frontend.accepts_operations();
            let members = metrics.membership_config.membership();
            let voters = members.voter_ids().filter(|_| is_leader).collect();
            (metrics.last_log_index.is_some() || metrics.current_term > 0, voters, members.learner_ids().collect())
        };
        Hello {
            node: *self.raft.node_id(),
            has_group,
            group: self.frontend.store.group(),
            has_data: self.frontend.store.get().stats().keys > 0 || self.own.local.metadata().former_group.is_some(),
            has_space: self.frontend.has_space(),
            members: self.own.members.clone(),
            voters,
            learners,
        }
    }

    /// Like [`LocalMember::request_hello`], but also accepts the address of this member.
    pub(crate) async fn request_hello(&self, address: &str) -> Result<Hello, String> {
        if address == self.own.address { Ok(self.hello()) } else { self.own.request_hello(address).await }
    }

    /// Waits until all direct reads are confirmed, and then transfers leadership to `next`.
    pub(crate) async fn transfer_leader(&self, next: u64) -> Result<(), String> {
        self.frontend.leadership.disable_direct_reads();
        while self.frontend.has_unconfirmed_reads() {
            sleep(Duration::from_millis(1)).await;
        }
        self.raft.trigger().transfer_leader(next).await.map_err(|error| error.to_string())
    }

    /// Keeps [`Leadership`](crate::leadership::Leadership) up to date, and sets the fatal error if openraft fails.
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
                        Some(node) => {
                            tracing::info!(leader = node.addr, term = metrics.current_term, "a leader was elected")
                        }
                        None => tracing::warn!(term = metrics.current_term, "the group has no leader"),
                    }
                }
                if let Err(error) = &metrics.running_state {
                    let reason = format!("the replication has stopped: {error}");
                    self.own.local.fail(Error::Poisoned { reason });
                }
                (metrics.current_leader == Some(metrics.id)).then_some(metrics.current_term)
            };
            self.frontend.leadership.record_election(elected);
            if metrics.changed().await.is_err() {
                return self.frontend.leadership.record_election(None);
            }
        }
    }

    /// Appends operations to the log of all members. The operations complete when this member has applied them.
    pub(crate) async fn propose(&self, batch: PendingBatch) {
        let options = &self.frontend.store.options;
        let proposal = Proposal::new(&Batch {
            at: options.clock.now(),
            max_value_bytes: options.limits.value_bytes,
            operations: batch.operations.iter().map(|operation| &**operation).collect(),
        });
        let (queue, sent) = (Arc::clone(&self.frontend.queue), self.frontend.queue.mark_sent(batch));
        let callback = Callback(Box::new(move |result: openraft::raft::ClientWriteResult<Types>| {
            let Some(batch) = sent.take() else { return };
            match result {
                Ok(response) => batch.complete(response.data.of_operations),
                // The entry was not appended, because this member is not the leader.
                Err(ClientWriteError::ForwardToLeader(_)) => queue.requeue(batch),
                Err(_) => batch.fail(&Error::OutcomeUnknown),
            }
        }));
        if let Err(error) = self.raft.client_write_ff(proposal, Some(callback)).await {
            tracing::error!(%error, "the replication has stopped");
        }
    }

    /// Completes direct reads, after a majority has confirmed that this member is still the leader. If the confirmation
    /// fails, retries each read through the log, unless its key was written in the meantime.
    pub(crate) async fn confirm_reads(self: Arc<Self>) {
        while let Some(reads) = self.frontend.queue.next_reads().await {
            let confirmed = timeout(CONFIRM_TIMEOUT, self.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await;
            let confirmed_term =
                confirmed.ok().and_then(Result::ok).map(|read| **read.read_log_id().committed_leader_id());
            for DirectRead { term: read_term, key, write_count, result, completion, unconfirmed } in reads {
                if confirmed_term == Some(read_term) {
                    completion.complete(result);
                } else if self.frontend.queue.busy.write_count(&key) == write_count {
                    // `write_count` changes with each write of the key. It is unchanged, so no write was queued since
                    // the read began, and a retry is safe. The `0` is `stored_bytes`: the size of the value does not
                    // count toward the size limit of the batch.
                    self.frontend.queue.push(&Operation::Get { key }, 0, completion);
                } else {
                    // Fail the read instead of retrying it, because a retry could return the value of a write that the
                    // client sent after this read.
                    completion.complete(Err(Error::NoLeader));
                }
                // Stop counting this read as unconfirmed. `transfer_leader` waits until that count is zero.
                drop(unconfirmed);
            }
            self.frontend.queue.wake();
        }
    }
}
