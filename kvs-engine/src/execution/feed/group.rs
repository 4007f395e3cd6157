//! Defines `Group`, through which the clients of one member reach the clients of all members.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What a client subscribes to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Subject {
    /// The channel with this name.
    Channel(#[serde(with = "crate::interface::text")] Vec<u8>),
    /// The channels that match this pattern.
    Pattern(#[serde(with = "crate::interface::text")] Vec<u8>),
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

    /// Passes a question to the [listeners](super::Listener::answer) of the other members that respond, and their
    /// answers to `done`.
    fn ask_members(&self, question: String, done: Box<dyn FnOnce(Vec<String>) + Send>);
}
