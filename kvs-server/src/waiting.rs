//! `Waiting` passes the events of the engine's feed to the clients that wait for them: blocked clients ([`waiters`]),
//! subscribers ([`Channels`]) and watchers ([`watcher`]).
//!
//! Invariant: the threads that commit only mark and wake a connection. The connection's own task does the rest.

pub(crate) mod arrivals;
pub(crate) mod bursts;
pub(crate) mod changed_queues;
pub(crate) mod monitor;
pub(crate) mod waiters;
pub(crate) mod watcher;
pub(crate) mod written_holds;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_commands::{ChannelFigures, Channels, ClientQuery, Clients};
use kvs_engine::cache::EVICTED_CHANNEL;
use kvs_engine::expired_fields::ExpiredFields;
use kvs_engine::feed::{Event, Feed, Listener};
use kvs_engine::flushes::{BEGUN_CHANNEL, SWEPT_CHANNEL};
use kvs_engine::{Held, Kind};
use kvs_protocol::link::{Direction, LocalClients, Subject, Subscriptions};
use prometheus::IntCounter;
use tokio::sync::{Notify, watch};

use arrivals::Arrivals;
use changed_queues::ChangedQueues;
use waiters::Waiters;
use written_holds::WrittenHolds;

/// Answers a question of another member that is not about clients.
type AnswerOther = Box<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The waiting clients of one server.
pub(crate) struct Waiting {
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) channels: Arc<Channels>,
    pub(crate) arrivals: Arc<Arrivals>,
    pub(crate) written_holds: WrittenHolds,
    pub(crate) changed_queues: ChangedQueues,
    /// The connections that use RESP, about which other members ask through the feed.
    pub(crate) clients: Arc<Clients>,
    /// Signals that a flush has begun or ended.
    pub(crate) flush_changed: Notify,
    answer_other: AnswerOther,
    /// Notifies the watchers of each change. The value counts the calls of [`interrupt`](Self::interrupt).
    watchers: watch::Sender<u64>,
    evicted_keys: IntCounter,
    expired_fields: IntCounter,
    /// Counts the copies that have replaced the data of this member. The feed has only this one listener.
    copies: Arc<AtomicU64>,
}

/// The numbers of waiting clients and of their messages.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct WaitingFigures {
    pub(crate) blocked_clients: usize,
    pub(crate) watchers: usize,
    pub(crate) tracking_clients: usize,
    pub(crate) channels: ChannelFigures,
}

impl Waiting {
    /// Begins to listen to the feed, if the engine has one.
    pub(crate) fn new(
        feed: Option<Arc<Feed>>,
        channels: Arc<Channels>,
        clients: Arc<Clients>,
        answer_other: AnswerOther,
        evicted_keys: IntCounter,
        expired_fields: IntCounter,
        copies: Arc<AtomicU64>,
    ) -> Arc<Self> {
        let waiters = Arc::new(Waiters::new(feed.as_ref(), channels.link().cloned()));
        let watchers = watch::Sender::new(0);
        let arrivals = Arc::default();
        let waiting = Arc::new(Self {
            waiters,
            channels,
            arrivals,
            written_holds: WrittenHolds::default(),
            changed_queues: ChangedQueues::default(),
            clients,
            flush_changed: Notify::new(),
            answer_other,
            watchers,
            evicted_keys,
            expired_fields,
            copies,
        });
        if let Some(link) = waiting.channels.link() {
            link.set_clients(Arc::downgrade(&waiting) as _);
        }
        if let Some(feed) = feed {
            waiting.channels.connect(&feed);
            feed.listen(Arc::clone(&waiting) as Arc<dyn Listener>);
        }
        waiting
    }

    /// The notifications for a new watcher.
    pub(crate) fn add_watcher(&self) -> watch::Receiver<u64> {
        self.watchers.subscribe()
    }

    /// Ends all waits, because this member has lost its group. Its clients can then connect to another member.
    pub(crate) fn interrupt(&self) {
        self.watchers.send_modify(|interruptions| *interruptions += 1);
        self.wake_all();
    }

    pub(crate) fn figures(&self) -> WaitingFigures {
        WaitingFigures {
            blocked_clients: self.waiters.len(),
            watchers: self.watchers.receiver_count(),
            tracking_clients: self.channels.tracking_clients(),
            channels: self.channels.figures(),
        }
    }

    /// How often a copy has replaced the data of this member.
    pub(crate) fn copies(&self) -> u64 {
        self.copies.load(Ordering::SeqCst)
    }

    /// Acts on a message about removed keys.
    fn note_removals(&self, channel: &[u8], payload: &[u8]) {
        if channel == BEGUN_CHANNEL || channel == SWEPT_CHANNEL {
            self.flush_changed.notify_one();
        } else if channel == EVICTED_CHANNEL {
            self.evicted_keys.inc();
        } else if let Some(fields) = ExpiredFields::of_message(channel, payload) {
            self.expired_fields.inc_by(fields.count);
        }
    }

    /// Tells all waiting clients that they may have missed events.
    fn wake_all(&self) {
        self.waiters.wake_all();
        self.channels.report_gap();
        self.wake_watchers();
    }

    fn wake_watchers(&self) {
        if self.watchers.receiver_count() > 0 {
            self.watchers.send_modify(|_| {});
        }
    }
}

impl WaitingFigures {
    /// The number of waiting clients of all kinds.
    pub(crate) fn clients(&self) -> usize {
        self.blocked_clients + self.watchers + self.tracking_clients + self.channels.subscribers
    }
}

impl Listener for Waiting {
    fn receive(&self, events: &[Event]) {
        for event in events {
            if let Event::Message { channel, payload } = event {
                self.note_removals(channel, payload);
            }
            let Event::Change { key, held, .. } = event else { continue };
            let kind = held.as_ref().map(Held::client_kind);
            match kind {
                Some(kind @ (Kind::List | Kind::SortedSet)) => {
                    self.waiters.wake(key, kind);
                    self.changed_queues.record(key, kind);
                }
                Some(Kind::Stream) => self.waiters.wake(key, Kind::Stream),
                Some(Kind::Hash) => self.written_holds.record(key),
                _ => {}
            }
            if kind != Some(Kind::Stream) {
                self.waiters.wake_consumers(key);
            }
        }
        self.channels.deliver_all(events);
        self.wake_watchers();
    }

    fn gap(&self) {
        self.copies.fetch_add(1, Ordering::SeqCst);
        self.wake_all();
    }

    fn has_clients(&self) -> bool {
        self.figures().clients() > 0
    }
}

impl LocalClients for Waiting {
    fn subscriptions(&self) -> Subscriptions {
        self.channels.subscriptions()
    }

    fn follow(&self, reports: &[Subscriptions]) {
        self.channels.follow(reports);
    }

    fn count_subject(&self, subject: &Subject, direction: Direction) {
        self.channels.count_subject(subject, direction);
    }

    fn answer(&self, question: &str) -> Option<String> {
        let unblock = |number, with_error| self.waiters.unblock(number, with_error);
        match ClientQuery::from_json(question) {
            Some(query) => Some(query.run(&self.clients, &unblock)),
            None => (self.answer_other)(question),
        }
    }
}
