//! `Subscriber` holds the subscriptions of one connection, and ends them when it is dropped.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_protocol::link::{Direction, SubscriptionChange};
use kvs_protocol::resp::Version;

use super::change::{Change, Later, report};
use super::inbox::{Inbox, Loss};
use super::{Channels, Topic};
use crate::encoding::write_value;
use crate::limits::MAX_SUBSCRIBED_BYTES;
use crate::registrations::{Registration, Registrations};
use crate::rights::Rights;
use crate::value::{Failure, Result, Value};

const TOPICS: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];
/// The memory that a subscription takes besides the two copies of its name, in bytes.
const OVERHEAD_BYTES: usize = 320;
/// The memory that each byte of a pattern takes once it is parsed.
const PARSED_BYTES: usize = 32;

/// The names of each [`Topic`].
type Names = [BTreeSet<Vec<u8>>; TOPICS.len()];

/// A connection that has sent a command about subscriptions.
#[derive(Debug)]
pub struct Subscriber {
    /// The number of the connection.
    number: u64,
    channels: Arc<Channels>,
    inbox: Arc<Inbox>,
    /// Taken before the lock of `channels`.
    names: Mutex<Names>,
    bytes: AtomicUsize,
    registrations: Arc<Registrations>,
    /// Covers `bytes`. Taken under the lock of `names`.
    registration: Mutex<Registration>,
}

impl Subscriber {
    pub(crate) fn new(
        number: u64,
        channels: Arc<Channels>,
        registrations: Arc<Registrations>,
        rights: &Rights,
    ) -> Self {
        let inbox = Arc::<Inbox>::default();
        inbox.set_rights(rights);
        Self {
            number,
            channels,
            inbox,
            names: Mutex::default(),
            bytes: AtomicUsize::new(0),
            registrations,
            registration: Mutex::default(),
        }
    }

    /// The messages and confirmations for the connection.
    pub fn inbox(&self) -> &Inbox {
        &self.inbox
    }

    /// Applies new rights. As in Redis, the client is disconnected if they forbid one of its subscriptions.
    pub(crate) fn set_rights(&self, rights: &Rights) {
        self.inbox.set_rights(rights);

        let names = self.names();
        let is_permitted =
            |topic: Topic, name: &[u8]| rights.permit_command(topic.command()) && topic.is_permitted(name, rights);
        if !TOPICS.into_iter().all(|topic| names[topic as usize].iter().all(|name| is_permitted(topic, name))) {
            self.inbox.lose(Loss::Forbidden);
        }
    }

    /// The memory of the subscriptions, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether the connection has a subscription.
    pub fn is_subscribed(&self) -> bool {
        self.bytes() > 0
    }

    /// Ends all subscriptions without a confirmation, and drops the messages that were not written.
    pub fn clear(&self) {
        self.reset(None);
    }

    /// Like [`clear`](Self::clear), for a command that replies when the leader has taken note of it.
    pub(crate) fn reset(&self, later: Option<Later>) {
        let mut subjects = Vec::new();
        let mut names = self.names();
        for topic in TOPICS {
            subjects.extend(take(&mut names[topic as usize]).iter().map(|name| topic.subject(name)));
        }
        self.channels.remove_listener(&subjects, self.number, None);
        self.set_bytes(0);
        self.inbox.clear();
        let done = later.map(|later| Box::new(|boundary| later.finish(boundary)) as _);
        report(&self.channels, SubscriptionChange { subjects, direction: Direction::Unsubscribe, done });
    }

    /// The number of subscriptions to channels, patterns and shard channels.
    pub(crate) fn counts(&self) -> [usize; 3] {
        self.names().each_ref().map(BTreeSet::len)
    }

    pub(crate) fn names_of(&self, topic: Topic) -> Vec<Vec<u8>> {
        self.names()[topic as usize].iter().cloned().collect()
    }

    /// Subscribes to each name, or to none if they would take too much memory. `command` is the first word of each
    /// confirmation.
    pub(crate) fn subscribe(
        &self,
        command: &str,
        topic: Topic,
        wanted: &[&[u8]],
        version: Version,
        later: impl FnOnce() -> Option<Later>,
    ) -> Result<()> {
        let mut names = self.names();
        let new: BTreeSet<&[u8]> =
            wanted.iter().copied().filter(|name| !names[topic as usize].contains(*name)).collect();
        self.reserve(new.into_iter().map(|name| bytes_of(topic, name)).sum())?;

        let mut change = self.change();
        for name in wanted {
            if names[topic as usize].insert(name.to_vec()) {
                change.subjects.push(topic.subject(name));
            }
            change.confirmations.push(confirmation(command, Some(name), count(&names, topic), version));
        }
        change.subscribe(later());
        Ok(())
    }

    /// Ends the subscription to each name. Without names, ends all subscriptions of this topic.
    pub(crate) fn unsubscribe(
        &self,
        command: &str,
        topic: Topic,
        unwanted: &[&[u8]],
        version: Version,
        later: Option<Later>,
    ) {
        let mut names = self.names();
        let mut change = self.change();
        let unwanted: Vec<Vec<u8>> = match unwanted {
            [] => names[topic as usize].iter().cloned().collect(),
            some => some.iter().map(|name| name.to_vec()).collect(),
        };
        if unwanted.is_empty() {
            change.confirmations.push(confirmation(command, None, count(&names, topic), version));
        }
        for name in &unwanted {
            if names[topic as usize].remove(name) {
                self.set_bytes(self.bytes() - bytes_of(topic, name));
                change.subjects.push(topic.subject(name));
            }
            change.confirmations.push(confirmation(command, Some(name), count(&names, topic), version));
        }
        change.unsubscribe(later);
    }

    fn change(&self) -> Change {
        let channels = Arc::clone(&self.channels);
        let inbox = Arc::clone(&self.inbox);
        Change { channels, number: self.number, inbox, subjects: Vec::new(), confirmations: Vec::new() }
    }

    /// Adds the memory of new subscriptions, if this connection and the server have room.
    fn reserve(&self, new_bytes: usize) -> Result<()> {
        let bytes = self.bytes() + new_bytes;
        if bytes > MAX_SUBSCRIBED_BYTES {
            return Err(Failure::too_large(format_args!(
                "the subscriptions of a connection may take at most {MAX_SUBSCRIBED_BYTES} bytes"
            )));
        }

        self.registration().grow_to(bytes, &self.registrations)?;
        self.set_bytes(bytes);
        Ok(())
    }

    fn set_bytes(&self, bytes: usize) {
        self.registration().shrink_to(bytes);
        if (self.bytes.swap(bytes, Ordering::Relaxed) > 0) != (bytes > 0) {
            self.channels.count_subscriber(bytes > 0);
        }
    }

    fn registration(&self) -> MutexGuard<'_, Registration> {
        self.registration.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.clear();
    }
}

fn confirmation(command: &str, name: Option<&[u8]>, count: usize, version: Version) -> Vec<u8> {
    let words = vec![Value::bytes(command), name.map_or(Value::Nil, Value::bytes), Value::count(count)];
    let mut frame = Vec::new();
    write_value(&mut frame, &Value::Array(words), version);
    frame
}

/// The count in a confirmation. Redis counts shard channels apart from the other subscriptions.
fn count([channels, patterns, shards]: &Names, topic: Topic) -> usize {
    if topic == Topic::Shard { shards.len() } else { channels.len() + patterns.len() }
}

fn bytes_of(topic: Topic, name: &[u8]) -> usize {
    let parsed_bytes = if topic == Topic::Pattern { PARSED_BYTES * name.len() } else { 0 };
    2 * name.len() + OVERHEAD_BYTES + parsed_bytes
}
