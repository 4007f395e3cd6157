//! Starts the openraft node of this member, finds the leader, and transfers leadership. Also records election results,
//! sets the fatal error of the member if openraft fails, and builds the `Hello` of this member.
//!
//! The node runs on the Raft thread, which `ReplicatedStore::open` starts. Slow requests run on other threads, so
//! they delay no heartbeat.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use kvs_engine::{Error, KvsEngine as _};
use kvs_protocol::link::Link;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, Raft, RaftMetrics};

use crate::base::level::LEVEL;
use crate::base::lock::Lock as _;
use crate::base::tasks::{Instant, sleep};
use crate::base::timing::allowance;
use crate::peers::client::Peers;
use crate::peers::hello::Interests;
use crate::peers::hello::{Hello, Time};
use crate::peers::local_member::LocalMember;
use crate::peers::network::Network;
use crate::requests::frontend::Frontend;
use crate::requests::outbox::Outbox;
use crate::storage::backlog::Backlog;
use crate::storage::leadership::MAX_LAG_ENTRIES;
use crate::storage::local_state::{DIRECTORY, LocalState};
use crate::storage::log::RaftLog;
use crate::storage::mark::Mark;
use crate::storage::state::State;
use crate::storage::types::{Types, Vote};
use crate::subscribers::SubscriberCounts;

/// The usual timeouts have room for an entry of this size.
const LARGE_ENTRY_BYTES: usize = 4 * 1024 * 1024;

/// A member of a group.
pub(crate) struct Node {
    pub(crate) raft: Raft<Types, State>,
    pub(crate) frontend: Arc<Frontend>,
    pub(crate) own: Arc<LocalMember>,
    pub(crate) network: Arc<Network>,
    /// Counts the forwarded requests that are in progress. Each such request holds a clone of this `Arc`.
    pub(crate) forwarded: Arc<()>,
    /// For each member, the outbox of its last connection for forwarded requests. Only that connection is valid.
    pub(crate) forwarders: Mutex<BTreeMap<u64, Weak<Outbox>>>,
    /// On a follower, the entries that wait to be applied.
    pub(crate) backlog: Mutex<Backlog>,
    /// Connects this member with the clients of its server.
    pub(crate) link: Arc<Link>,
    /// On the leader, the subscribers of all members.
    pub(crate) subscribers: Arc<SubscriberCounts>,
    /// Held from the start of a round until its entry is appended, and while `subscribers` takes a report.
    pub(crate) round_lock: tokio::sync::Mutex<()>,
    /// Held during a slow read of another member, so that only one large reply is built at a time.
    pub(crate) slow_read_lock: tokio::sync::Mutex<()>,
    pub(crate) started_at: Instant,
    /// The number of new terms since the start.
    pub(crate) elections: AtomicU64,
    /// The highest term for which another member has requested a vote.
    pub(crate) requested_term: AtomicU64,
    /// How long this member has run rounds outside of the Raft thread, and when the running round began.
    rounds_time: Mutex<(Duration, Option<Instant>)>,
    /// Why this member can't found, join or change its group.
    pub(crate) problem: Mutex<Option<String>>,
    /// Set from the founding of a group whose data has not served clients, until other members vote.
    pub(crate) founding: Mark,
    /// Whether so many other members lack files that the rest is no majority.
    pub(crate) majority_lacks_files: AtomicBool,
    /// See [`Hello::scrubbed_for`].
    pub(crate) scrubbed_for: Mutex<Vec<u64>>,
}

/// The leader of the group: this member (`Local`), another member (`Remote`), or no usable leader.
pub(crate) enum Leader {
    Local { term: u64 },
    Remote { node: u64, address: String },
    Unknown,
}

/// Whether the leader's replication metrics show that `member` has nearly all log entries.
pub(crate) fn has_caught_up(metrics: &RaftMetrics<Types>, member: u64) -> bool {
    let matched = metrics.replication.as_ref().and_then(|members| members.get(&member)?.as_ref());
    matched.is_some_and(|matched| matched.index() + MAX_LAG_ENTRIES >= metrics.last_log_index.unwrap_or(0))
}

impl Node {
    /// # Errors
    /// The reason why the member can't start.
    pub(crate) async fn start(
        frontend: Arc<Frontend>,
        own: Arc<LocalMember>,
        network: Arc<Network>,
    ) -> io::Result<Arc<Self>> {
        let config = Arc::new(own.timing.config().validate().map_err(io::Error::other)?);
        let Frontend { store, log, leadership, .. } = &*frontend;
        let founding = Mark::read(&store.data.join(DIRECTORY), "FOUNDING");
        let state = State::open(Arc::clone(store), Arc::clone(leadership))?;
        let log = RaftLog::new(log.clone(), Arc::clone(&store.local), Arc::clone(leadership));
        // If the vote named a winner, openraft would refuse all elections for one lease after the start. That protects
        // reads that rely on a lease, and members confirm their reads instead.
        if let Some(vote) = store.local.metadata().vote() {
            store.local.remember_vote(&Vote::new(vote.leader_id().term, vote.leader_id().voted_for));
        }
        let peers = Peers { network: Arc::clone(&network), own: Arc::clone(&own), store: Arc::clone(store) };
        let raft = Raft::new(store.local.metadata().node, config, peers, log, state).await.map_err(io::Error::other)?;
        own.metrics.get_or_init(|| raft.metrics());
        let link = Arc::<Link>::default();
        let subscribers = Arc::new(SubscriberCounts::new(Arc::clone(&link)));
        Ok(Arc::new(Self {
            raft,
            frontend,
            own,
            network,
            forwarded: Arc::default(),
            forwarders: Mutex::default(),
            backlog: Mutex::default(),
            link,
            subscribers,
            round_lock: tokio::sync::Mutex::default(),
            slow_read_lock: tokio::sync::Mutex::default(),
            started_at: Instant::now(),
            elections: AtomicU64::new(0),
            requested_term: AtomicU64::new(0),
            rounds_time: Mutex::default(),
            problem: Mutex::default(),
            founding,
            majority_lacks_files: AtomicBool::new(false),
            scrubbed_for: Mutex::default(),
        }))
    }

    pub(crate) fn local(&self) -> &LocalState {
        &self.frontend.store.local
    }

    /// Whether this member has founded a group of several members, and must not write while it is the only voter.
    pub(crate) fn awaits_majority(&self) -> bool {
        self.founding.is_set()
            && self.own.members.len() > 1
            && self.raft.metrics().borrow_watched().membership_config.membership().voter_ids().count() == 1
    }

    /// Whether a write that this leader commits could be missing from a majority after their next start.
    pub(crate) fn would_lose_writes(&self) -> bool {
        self.local().lacks_files.load(Ordering::Relaxed) || self.majority_lacks_files.load(Ordering::Relaxed)
    }

    /// Whether this member is still processing operations that another member has forwarded.
    pub(crate) fn has_forwarded_operations(&self) -> bool {
        Arc::strong_count(&self.forwarded) > 1
    }

    /// The current leader. A leader that is silent or has lost its majority does not count, because the majority may
    /// have elected another leader.
    pub(crate) fn leader(&self) -> Leader {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        match metrics.current_leader.filter(|_| self.own.liveness.is_usable(metrics.current_term)) {
            None => Leader::Unknown,
            Some(node) if node == metrics.id => Leader::Local { term: metrics.current_term },
            Some(node) => match metrics.membership_config.membership().get_node(&node) {
                Some(at) => Leader::Remote { node, address: at.addr.clone() },
                None => Leader::Unknown,
            },
        }
    }

    fn interests(&self) -> Interests {
        Interests {
            subscriptions: self.link.clients().map(|clients| clients.subscriptions()).unwrap_or_default(),
            watched: self.frontend.store.feed.watches.running().into_iter().map(kvs_engine::text::Key).collect(),
        }
    }

    /// The lowest level of all voters and learners; `None` if one of them does not respond.
    pub(crate) fn lowest_level(&self, metrics: &RaftMetrics<Types>) -> Option<u32> {
        let mut others = metrics.membership_config.membership().nodes().filter(|(member, _)| **member != metrics.id);
        others.try_fold(LEVEL, |level, (_, at)| Some(level.min(self.network.contact(&at.addr)?.hello.level())))
    }

    /// Starts the time of a round, for [`Hello::rounds_ms`].
    pub(crate) fn begin_round(&self) {
        self.rounds_time.locked().1 = Some(Instant::now());
    }

    /// Ends the time of a round. The other members need time for its entry of `bytes` bytes too.
    pub(crate) fn end_round(&self, bytes: usize) {
        let time = self.rounds_time() + if bytes > LARGE_ENTRY_BYTES { allowance(bytes) } else { Duration::ZERO };
        *self.rounds_time.locked() = (time, None);
    }

    fn rounds_time(&self) -> Duration {
        let (ended, running) = *self.rounds_time.locked();
        ended + running.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// The state that this member reports to other members.
    pub(crate) fn hello(&self) -> Hello {
        let Frontend { store, leadership, .. } = &*self.frontend;
        let is_leader = matches!(self.leader(), Leader::Local { term } if leadership.leader_term() == Some(term));
        let (has_group, voters, learners) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let members = metrics.membership_config.membership();
            let voters = members.voter_ids().filter(|_| is_leader && self.frontend.is_open()).collect();
            (
                metrics.last_log_index.is_some() || metrics.current_term > 0,
                voters,
                members.non_write_voter_ids().collect(),
            )
        };
        let clock = &self.own.clock;
        Hello {
            node: *self.raft.node_id(),
            has_group,
            group: store.group(),
            has_data: store.get().stats().keys > 0 || self.local().metadata().former_group.is_some(),
            reset_steps: if has_group { Vec::new() } else { self.own.reset_steps.clone() },
            has_space: self.frontend.has_space(),
            members: self.own.members.clone(),
            is_damaged: self.local().damaged.is_set(),
            lacks_files: self.local().lacks_files.load(Ordering::Relaxed),
            scrubbed_for: self.scrubbed_for.locked().clone(),
            voters,
            learners,
            level: Some(LEVEL),
            last_entry: leadership.last_entry(),
            lead: self.own.lead(),
            rounds_ms: u64::try_from(self.rounds_time().as_millis()).ok(),
            receipts_term: None,
            volume_bytes: store.options.cache.as_ref().and_then(|_| self.local().volume_bytes()),
            checks_clients: Some(self.own.checks_clients),
            client_address: self.own.client_address.get().cloned(),
            subscriptions: Some(self.interests()).filter(|it| *it != Interests::default()),
            time: Some(Time { machine: clock.machine_time(), store: clock.now(), lead_ms: clock.lead_ms() }),
        }
    }

    /// Like [`Network::request_hello`], but also accepts the address of this member.
    pub(crate) async fn request_hello(&self, address: &str) -> Result<Hello, String> {
        if address == self.own.address { Ok(self.hello()) } else { self.network.request_hello(address).await }
    }

    /// Sets the fatal error if `recover` has replaced the group of this member. A member calls this before it votes, so
    /// that the members of the old group elect no leader and serve no outdated data.
    pub(crate) fn fail_if_replaced(&self) {
        let Some(own) = self.frontend.store.group() else { return };
        let mut contacts = self.network.contacts().into_iter();
        if let Some((address, _)) = contacts.find(|(_, it)| it.hello.group.as_ref().is_some_and(|id| id.replaces(&own)))
        {
            let cause =
                format!("`recover` has replaced its group; move this directory away to join the group of {address}");
            self.local().fail(Error::io(self.frontend.store.data.display().to_string(), io::Error::other(cause)));
        }
    }

    /// Waits until all direct reads are confirmed, and then transfers leadership to `next`.
    pub(crate) async fn transfer_leader(&self, next: u64) -> Result<(), String> {
        self.frontend.leadership.record_hand_over();
        self.raft.voter_ids().for_each(|voter| self.own.followers.hurry(voter, self.own.timing.patience()));
        while self.frontend.has_unconfirmed_reads() {
            sleep(Duration::from_millis(1)).await;
        }
        self.raft.trigger().transfer_leader(next).await.map_err(|error| error.to_string())
    }

    /// Keeps [`Leadership`](crate::storage::leadership::Leadership) up to date, and sets the fatal error if openraft
    /// fails.
    pub(crate) async fn watch_leader(self: Arc<Self>) {
        // The full metrics change several times for each entry.
        let (metrics, mut roles) = (self.raft.metrics(), self.raft.server_metrics());
        let (mut term, mut leader) = (metrics.borrow_watched().current_term, None);
        loop {
            let elected = {
                let metrics = metrics.borrow_watched();
                let is_new_term = std::mem::replace(&mut term, metrics.current_term) != term;
                // The first term that a new member sees is not an election.
                self.elections.fetch_add(u64::from(is_new_term && metrics.last_applied.is_some()), Ordering::Relaxed);
                if std::mem::replace(&mut leader, metrics.current_leader) != leader || is_new_term {
                    self.record_leader(&metrics);
                }
                if let Err(error) = &metrics.running_state {
                    let reason = format!("the replication has stopped: {error}");
                    self.local().fail(Error::Poisoned { reason });
                }
                (leader == Some(metrics.id)).then_some(term)
            };
            self.frontend.leadership.record_election(elected);
            if roles.changed().await.is_err() {
                return self.frontend.leadership.record_election(None);
            }
        }
    }

    /// Reacts to a change of the leader.
    fn record_leader(&self, metrics: &RaftMetrics<Types>) {
        self.own.ticker.record_activity();
        self.frontend.store.feed.write_rules.forget();
        let term = metrics.current_term;
        match metrics.current_leader.and_then(|node| metrics.membership_config.membership().get_node(&node)) {
            Some(node) => tracing::info!(leader = node.addr, term, "a leader was elected"),
            None => tracing::warn!(term, "the group has no leader"),
        }
        if metrics.current_leader == Some(metrics.id) {
            self.own.clock.stop_following();
            self.own.liveness.record_message(term);
            self.raft.runtime_config().heartbeat(true);
        }
        // The probes set the clock by the new leader's.
        self.network.hurry();
    }
}
