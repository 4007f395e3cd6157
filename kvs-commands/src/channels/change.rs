//! `Change` begins or ends some subscriptions of one connection. In a group, it takes effect at a place in the log that
//! the leader chooses. The inbox holds all messages until that place is known, and then sorts them around it.
//!
//! Invariant: a subscription is listed during its whole change, because a message can arrive before the leader's response.

use std::sync::Arc;

use kvs_engine::feed::{Boundary, Direction, Subject, SubscriptionChange};
use kvs_engine::{Completion, Error, Outcome};

use super::Channels;
use super::inbox::Inbox;

/// The reply of a command that waits for its change.
pub(crate) struct Later {
    pub(crate) completion: Completion,
    pub(crate) reply: Outcome,
}

impl Later {
    pub(super) fn finish(self, boundary: Boundary) {
        // Libraries subscribe again after a disconnect, but not after an error. This error closes the connection.
        self.completion.complete(if boundary == Boundary::Unknown {
            Err(Error::OutcomeUnknown)
        } else {
            Ok(self.reply)
        });
    }
}

pub(super) struct Change {
    pub(super) channels: Arc<Channels>,
    /// The number of the connection.
    pub(super) number: u64,
    pub(super) inbox: Arc<Inbox>,
    pub(super) direction: Direction,
    /// The subscriptions that begin or end.
    pub(super) subjects: Vec<Subject>,
    pub(super) confirmations: Vec<Vec<u8>>,
}

impl Change {
    /// Makes the change. Without `later`, it takes effect here at once, and on the leader a moment afterwards.
    pub(super) fn run(self, later: Option<Later>) {
        let channels = Arc::clone(&self.channels);
        let mut change = SubscriptionChange { subjects: self.subjects.clone(), direction: self.direction, done: None };
        self.begin();
        match later {
            Some(later) => {
                change.done = Some(Box::new(move |boundary| {
                    self.finish(boundary);
                    later.finish(boundary);
                }));
            }
            None => self.finish(Boundary::Now),
        }
        report(&channels, change);
    }

    fn begin(&self) {
        self.inbox.hold();
        for subject in &self.subjects {
            self.channels.begin_change(subject, self.number, &self.inbox);
        }
    }

    fn finish(self, boundary: Boundary) {
        for subject in &self.subjects {
            self.channels.end_change(subject, self.number, self.direction);
        }
        self.inbox.release(self.direction, boundary, self.confirmations);
    }
}

/// Passes a change to the leader, if there is a group and a count changes.
pub(super) fn report(channels: &Channels, change: SubscriptionChange) {
    match (channels.group().filter(|_| !change.subjects.is_empty()), change) {
        (Some(group), change) => group.change_subscriptions(change),
        (None, SubscriptionChange { done: Some(done), .. }) => done(Boundary::Now),
        (None, _) => {}
    }
}
