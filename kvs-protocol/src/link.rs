//! Lets the clients of one member reach the clients of all members. The server implements [`LocalClients`], the
//! replication implements [`Group`], and a [`Link`] connects the two.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What a client subscribes to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The channel with this name.
    Channel(Vec<u8>),
    /// The channels that match this pattern.
    Pattern(Vec<u8>),
}

impl Subject {
    /// The name of the channel, or the text of the pattern.
    #[must_use]
    pub fn name(&self) -> &[u8] {
        let (Self::Channel(name) | Self::Pattern(name)) = self;
        name
    }
}

/// Whether subscriptions begin or end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// They begin.
    Subscribe,
    /// They end.
    Unsubscribe,
}

/// The place among the messages from which the leader counts a [`SubscriptionChange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Boundary {
    /// After the log entry with this index, which this member has applied.
    After(u64),
    /// At once, because the server has no group.
    Now,
    /// No leader has responded in time.
    Unknown,
}

/// One client begins or ends some subscriptions.
pub struct SubscriptionChange {
    /// Each subject at most once.
    pub subjects: Vec<Subject>,
    /// Whether the subscriptions begin or end.
    pub direction: Direction,
    /// Called when the leader counts this change and the earlier ones of this member; `None` if the client has gone.
    pub done: Option<Box<dyn FnOnce(Boundary) + Send>>,
}

/// The subscribers of a server or of a group.
pub trait Subscribers {
    /// How many clients have subscribed to a channel by its name.
    fn of_channel(&self, channel: &[u8]) -> usize;

    /// How many subscriptions to patterns match a channel.
    fn of_patterns(&self, channel: &[u8]) -> usize;

    /// The channels that have a subscriber. A name may occur several times.
    fn channels(&self) -> Vec<Vec<u8>>;

    /// The patterns that have a subscriber. A pattern may occur several times.
    fn patterns(&self) -> Vec<Vec<u8>>;
}

/// A group, as one member sees it. No method waits for another member.
pub trait Group: Send + Sync {
    /// The id of this member.
    fn member(&self) -> u64;

    /// The longest measured round trip to another member.
    fn round_trip(&self) -> Duration;

    /// Reports a change to the leader.
    fn change_subscriptions(&self, change: SubscriptionChange);

    /// The subscribers of the members that respond; `None` unless this member is the leader.
    fn subscribers(&self) -> Option<&dyn Subscribers>;

    /// Passes a question to the [clients](LocalClients::answer) of the other members that respond, and their
    /// answers to `done`.
    fn ask_members(&self, question: String, done: Box<dyn FnOnce(Vec<String>) + Send>);
}

/// The keyspace notifications that the clients of a member want. Each probe reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Subscriptions {
    /// Has the prefix of keyspace notifications while a client listens to them. The number is always 0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub patterns: BTreeMap<String, usize>,
    /// The classes of keyspace notifications that a client has chosen, after the version of that choice. The members
    /// adopt the highest version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<(u64, String)>,
}

/// The clients of this member, as its group sees them. Only [`answer`](Self::answer) may block.
pub trait LocalClients: Send + Sync {
    /// What this member reports to the others.
    fn subscriptions(&self) -> Subscriptions;

    /// Receives what the other members have reported.
    fn follow(&self, _reports: &[Subscriptions]) {}

    /// On the leader: reports that a subject has got its first subscriber on some member, or has lost its last one.
    fn count_subject(&self, _subject: &Subject, _direction: Direction) {}

    /// Answers the [question](Group::ask_members) of another member.
    fn answer(&self, _question: &str) -> Option<String> {
        None
    }
}

/// Connects the clients of one member with its group. Each side is set once, and the link keeps neither alive.
#[derive(Default)]
pub struct Link {
    group: OnceLock<Weak<dyn Group>>,
    clients: OnceLock<Weak<dyn LocalClients>>,
    reports: Mutex<Arc<Vec<Subscriptions>>>,
}

impl Link {
    /// Sets the group.
    pub fn set_group(&self, group: Weak<dyn Group>) {
        self.group.get_or_init(|| group);
    }

    /// `None` after the member has stopped.
    #[must_use]
    pub fn group(&self) -> Option<Arc<dyn Group>> {
        self.group.get()?.upgrade()
    }

    /// Sets the clients.
    pub fn set_clients(&self, clients: Weak<dyn LocalClients>) {
        self.clients.get_or_init(|| clients);
    }

    /// `None` until the server has started.
    #[must_use]
    pub fn clients(&self) -> Option<Arc<dyn LocalClients>> {
        self.clients.get()?.upgrade()
    }

    /// Stores what the other members have reported, and passes it to the clients.
    pub fn set_reports(&self, reports: Vec<Subscriptions>) {
        self.clients().inspect(|clients| clients.follow(&reports));
        *self.reports.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(reports);
    }

    /// What the other members have reported.
    #[must_use]
    pub fn reports(&self) -> Arc<Vec<Subscriptions>> {
        Arc::clone(&self.reports.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl std::fmt::Debug for Link {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Link").finish_non_exhaustive()
    }
}
