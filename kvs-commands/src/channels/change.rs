//! `Change` begins or ends some subscriptions of one connection. In a group, its command is confirmed when the leader
//! counts the change, and this member has applied the log up to that point.
//!
//! Invariants:
//! * a subscription begins when its command runs, because libraries publish without waiting for the confirmation;
//! * a subscription lasts until its end is confirmed, so it gets each message that was acknowledged before that command.

use std::sync::Arc;

use kvs_engine::{Completion, Error, Outcome};
use kvs_protocol::link::{Boundary, Direction, Subject, SubscriptionChange};

use super::Channels;
use super::inbox::Inbox;
use super::lists::Listener;
use super::unconfirmed::Span;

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
    /// The subscriptions that begin or end.
    pub(super) subjects: Vec<Subject>,
    pub(super) confirmations: Vec<Vec<u8>>,
}

impl Change {
    /// Begins the subscriptions. Without `later`, the confirmations don't wait for the leader.
    pub(super) fn subscribe(self, later: Option<Later>) {
        let Self { channels, number, inbox, subjects, confirmations } = self;
        let begin = match later {
            Some(_) => inbox.hold_confirmations(confirmations),
            None => inbox.push_confirmations(confirmations),
        };
        for subject in &subjects {
            let listener = Listener { number, inbox: Arc::clone(&inbox), span: Span { begin, end: None } };
            channels.add_listener(subject, listener);
        }

        let done = later.map(|later| Box::new(|boundary| later.finish(boundary)) as _);
        report(&channels, SubscriptionChange { subjects, direction: Direction::Subscribe, done });
    }

    /// Ends the subscriptions. Without `later`, they end at once.
    pub(super) fn unsubscribe(self, later: Option<Later>) {
        let Self { channels, number, inbox, subjects, confirmations } = self;
        let mut change =
            SubscriptionChange { subjects: subjects.clone(), direction: Direction::Unsubscribe, done: None };
        if let Some(later) = later {
            let command = inbox.hold_confirmations(confirmations);
            for subject in &subjects {
                channels.lock().set_end(subject, number, command);
            }
            let channels = Arc::clone(&channels);
            change.done = Some(Box::new(move |boundary| {
                channels.remove_listener(&subjects, number, Some(command));
                later.finish(boundary);
            }));
        } else {
            channels.remove_listener(&subjects, number, None);
            inbox.push_confirmations(confirmations);
        }
        report(&channels, change);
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
