//! `Channels` holds the subscriptions of a server's clients, and puts each message into the inboxes of its subscribers.
//! Messages come from the engine's [`Feed`], so they arrive in the order of the writes, on every member of a group.
//!
//! Invariants: a subscriber receives a message at most once for each matching subscription. A subscriber that would miss
//! a message is disconnected instead.

pub(crate) mod change;
mod inbox;
mod lists;
pub(crate) mod notifications;
mod subscriber;
pub(crate) mod tracker;
pub(crate) mod tracking;
mod unconfirmed;

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};

use kvs_engine::database::split;
use kvs_engine::feed::{Event, Feed};
use kvs_protocol::channels::{HIDDEN, SHARD};
use kvs_protocol::link::{Direction, Group, Link, Subject, Subscribers, Subscriptions};
use kvs_protocol::resp::write::{write_array, write_bulk};

use inbox::{Frame, Needed};
pub use inbox::{Inbox, Loss};
use lists::{Audience, Listener, Lists};
use notifications::{Choice, Classes, Notification, PREFIX, Saver, Setting};
pub use subscriber::Subscriber;
use tracking::Tracking;

use crate::rights::Rights;
use crate::statistics::CommandId;
use crate::traffic::Traffic;

/// How long `CONFIG SET` waits for the other members.
const ADOPTION_TIMEOUT: Duration = Duration::from_secs(1);

/// What a subscription names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topic {
    Channel,
    Pattern,
    Shard,
}

impl Topic {
    /// The name under which the server lists a subscription, and publishes a message.
    pub(crate) fn listed(self, name: &[u8]) -> Vec<u8> {
        [if self == Self::Shard { SHARD } else { b"" }, name].concat()
    }

    /// Whether a client may subscribe to a name, and learn of its subscribers.
    pub(crate) fn is_permitted(self, name: &[u8], rights: &Rights) -> bool {
        if self == Self::Pattern { rights.permit_pattern(name) } else { rights.permit_channel(name) }
    }

    /// The command that subscribes.
    const fn command(self) -> CommandId {
        match self {
            Self::Channel => const { CommandId::of("subscribe") },
            Self::Pattern => const { CommandId::of("psubscribe") },
            Self::Shard => const { CommandId::of("ssubscribe") },
        }
    }

    fn subject(self, name: &[u8]) -> Subject {
        if self == Self::Pattern { Subject::Pattern(name.to_vec()) } else { Subject::Channel(self.listed(name)) }
    }
}

/// The subscriptions of one server.
#[derive(Debug, Default)]
pub struct Channels {
    /// Taken under the key locks and under the feed's lock. Only the lock of an inbox is taken under it.
    lists: Mutex<Lists>,
    feed: OnceLock<Weak<Feed>>,
    /// Not set on a single server.
    link: OnceLock<Arc<Link>>,
    subscribers: AtomicUsize,
    pub(crate) notifications: Setting,
    tracking: Tracking,
    traffic: Traffic,
    published: AtomicU64,
    delivered: AtomicU64,
    /// The size of the messages that wait in inboxes.
    held_bytes: Arc<AtomicUsize>,
}

/// The counters of [`Channels`].
#[derive(Debug, Clone, Copy, Default)]
pub struct ChannelFigures {
    /// The connections that have a subscription.
    pub subscribers: usize,
    /// The channels that have a subscriber on this server.
    pub channels: usize,
    /// The patterns that have a subscriber on this server.
    pub patterns: usize,
    /// The messages that were published on any member.
    pub published: u64,
    /// The messages and notifications that were queued for a subscriber.
    pub delivered: u64,
}

impl Channels {
    /// Connects the channels to the feed of the store. Only the first call has an effect.
    pub fn connect(&self, feed: &Arc<Feed>) {
        self.feed.get_or_init(|| Arc::downgrade(feed));
    }

    /// Connects the channels to the group of this member. Only the first call has an effect.
    pub fn join(&self, link: Arc<Link>) {
        self.link.get_or_init(|| link);
    }

    /// `None` on a single server.
    #[must_use]
    pub fn link(&self) -> Option<&Arc<Link>> {
        self.link.get()
    }

    /// The requests that this server keeps for monitors.
    #[inline]
    #[must_use]
    pub const fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// The group of this member; `None` on a single server.
    #[must_use]
    pub fn group(&self) -> Option<Arc<dyn Group>> {
        self.link()?.group()
    }

    /// Records that a subject has gained or lost a subscriber, if that is one for keyspace notifications.
    pub fn count_subject(&self, subject: &Subject, direction: Direction) {
        if subject.name().starts_with(PREFIX.as_bytes()) {
            match direction {
                Direction::Subscribe => self.notifications.listeners.fetch_add(1, Ordering::SeqCst),
                Direction::Unsubscribe => self.notifications.listeners.fetch_sub(1, Ordering::SeqCst),
            };
        }
    }

    /// Delivers the messages and the keyspace notifications of some requests.
    #[inline]
    pub fn deliver_all(&self, events: &[Event]) {
        self.tracking.report(self, events);
        let wanted = self.notifications.wanted();
        let mut notifications = if wanted.is_empty() { Vec::new() } else { Notification::of_all(events) }.into_iter();
        for event in events {
            if let Some(notification) = notifications.next().flatten().filter(|it| wanted.has(it.class)) {
                self.notify(notification, wanted);
            }
            if let Event::Message { channel, payload } = event
                && !channel.starts_with(HIDDEN)
            {
                self.published.fetch_add(1, Ordering::Relaxed);
                self.send(channel, payload, b"", Needed::Channel(channel.strip_prefix(SHARD).unwrap_or(channel)));
            }
        }
    }

    /// Takes note of what the other members have reported.
    pub fn follow(&self, reports: &[Subscriptions]) {
        self.notifications.follow(reports);
        if self.notifications.is_chosen() {
            self.keep_strings();
        }
    }

    /// Makes the feed report the changes of strings and the removals too, from now on.
    pub fn keep_strings(&self) {
        self.feed().inspect(|feed| feed.keep_strings());
    }

    /// Chooses the classes of notifications.
    pub(crate) fn choose_notifications(&self, classes: Classes) {
        self.keep_strings();
        if !self.notifications.is_chosen() || self.notifications.classes() != classes {
            self.notifications.choose(classes);
        }
    }

    /// Whether a text is a value of `notify-keyspace-events`.
    #[must_use]
    pub fn are_classes(text: &str) -> bool {
        Classes::parse(text.as_bytes()).is_some()
    }

    /// Turns on classes of notifications that no client can turn off.
    pub fn configure_notifications(&self, classes: &str) {
        self.keep_strings();
        self.notifications.configure(Classes::parse(classes.as_bytes()).unwrap_or_default());
    }

    /// Restores a `saved` choice of classes, with its version, and passes each later one to `save`.
    pub fn keep_choice(&self, saved: Option<Choice>, save: impl Fn(&Choice) + Send + Sync + 'static) {
        saved.inspect(|saved| self.notifications.adopt(saved)).inspect(|_| self.keep_strings());
        self.notifications.save.get_or_init(|| Saver(Box::new(save)));
    }

    /// Blocks until this many other members have adopted the classes of notifications, for a second at most.
    pub(crate) fn await_adoption(&self, members: u64) {
        let (began, choice) = (Instant::now(), self.notifications.choice());
        let adopters = || self.remote().iter().filter(|member| member.notifications >= choice).count() as u64;
        if let Some(group) = self.group().filter(|_| adopters() < members) {
            // The classes travel in probes, which idle members rarely send. Any question ends their idleness.
            group.ask_members(String::new(), Box::new(drop));
        }

        while adopters() < members && began.elapsed() < ADOPTION_TIMEOUT {
            std::thread::sleep(ADOPTION_TIMEOUT / 100);
        }
    }

    /// Disconnects all subscribers, because the server has skipped messages.
    pub fn report_gap(&self) {
        self.tracking.report_gap();
        let lists = self.lock();
        let audiences = lists.channels.values().chain(lists.patterns.values());
        audiences.flat_map(|audience| &audience.listeners).for_each(|listener| listener.inbox.lose(Loss::Gap));
    }

    /// Tells the clients that cache values to drop them all, because keys have come or gone without events.
    pub fn invalidate_all(&self) {
        self.tracking.invalidate_all(self);
    }

    /// The number of connections that track keys.
    #[must_use]
    pub fn tracking_clients(&self) -> usize {
        self.tracking.clients()
    }

    /// The keyspace notifications that are wanted here, for the other members.
    #[must_use]
    pub fn subscriptions(&self) -> Subscriptions {
        let mut report = Subscriptions::default();
        if self.notifications.listeners.load(Ordering::SeqCst) > 0 {
            // The other members look for a name with this prefix.
            report.patterns.insert(PREFIX.to_owned(), 0);
        }
        report.notifications = self.notifications.choice();
        report
    }

    /// The current counters.
    #[must_use]
    pub fn figures(&self) -> ChannelFigures {
        let lists = self.lock();
        ChannelFigures {
            subscribers: self.subscribers.load(Ordering::Relaxed),
            channels: lists.channels.len(),
            patterns: lists.patterns.len(),
            published: self.published.load(Ordering::Relaxed),
            delivered: self.delivered.load(Ordering::Relaxed),
        }
    }

    /// How many subscriptions match a [listed](Topic::listed) channel.
    pub(crate) fn receivers(&self, channel: &[u8]) -> usize {
        self.count(|all| {
            all.of_channel(channel) + if channel.starts_with(SHARD) { 0 } else { all.of_patterns(channel) }
        })
    }

    /// How many clients have subscribed to a [listed](Topic::listed) channel.
    pub(crate) fn subscribers_of(&self, channel: &[u8]) -> usize {
        self.count(|all| all.of_channel(channel))
    }

    /// The names that have a subscriber, in ascending order.
    pub(crate) fn names(&self, topic: Topic) -> Vec<Vec<u8>> {
        let mut names = self.count(|all| if topic == Topic::Pattern { all.patterns() } else { all.channels() });
        names.sort_unstable();
        names.dedup();
        let unlisted = |name: Vec<u8>| match (topic, name.strip_prefix(SHARD)) {
            (Topic::Shard, rest) => rest.map(<[u8]>::to_vec),
            (Topic::Channel, Some(_)) => None,
            _ => Some(name),
        };
        names.into_iter().filter_map(unlisted).collect()
    }

    /// Counts the subscribers of all members on a leader, and those of this server otherwise.
    fn count<T>(&self, count: impl FnOnce(&dyn Subscribers) -> T) -> T {
        match self.group().as_deref().and_then(Group::subscribers) {
            Some(of_group) => count(of_group),
            None => count(&*self.lock()),
        }
    }

    /// See [`Lists::add`].
    fn add_listener(&self, subject: &Subject, listener: Listener) {
        if subject.name().starts_with(PREFIX.as_bytes()) {
            self.keep_strings();
        }
        if self.lock().add(subject, listener) {
            self.count_subject(subject, Direction::Subscribe);
        }
    }

    /// See [`Lists::remove`].
    fn remove_listener(&self, subjects: &[Subject], number: u64, end: Option<u64>) {
        for subject in subjects {
            if self.lock().remove(subject, number, end) {
                self.count_subject(subject, Direction::Unsubscribe);
            }
        }
    }

    /// Counts a connection that has got its first subscription, or has lost its last one.
    fn count_subscriber(&self, is_subscribed: bool) {
        match is_subscribed {
            true => self.subscribers.fetch_add(1, Ordering::Relaxed),
            false => self.subscribers.fetch_sub(1, Ordering::Relaxed),
        };
    }

    fn notify(&self, Notification { event, key, .. }: Notification, wanted: Classes) {
        let (database, key) = split(key);
        let prefix = if self.notifications.is_chosen() { "" } else { PREFIX }.as_bytes();
        let send = |channel: &[u8], payload| self.send(channel, payload, prefix, Needed::Key { database, name: key });
        if wanted.has(b'K') {
            send(&[format!("__keyspace@{database}__:").as_bytes(), key].concat(), event.as_bytes());
        }
        if wanted.has(b'E') {
            send(format!("__keyevent@{database}__:{event}").as_bytes(), key);
        }
    }

    /// Sends a message to the subscribers of its channel, and of the matching patterns that begin with `prefix`. Skips
    /// the subscribers whose tokens don't permit the `needed` name.
    fn send(&self, channel: &[u8], payload: &[u8], prefix: &[u8], needed: Needed) {
        let send = |audience: &Audience, words: &[&[u8]]| {
            let mut frame = Vec::new();
            write_array(&mut frame, words.len());
            words.iter().for_each(|word| write_bulk(&mut frame, word));
            let frame = Frame::of_message(frame, &self.held_bytes);
            for listener in &audience.listeners {
                listener.inbox.push_message(&frame, needed, listener.span);
            }
            self.delivered.fetch_add(audience.listeners.len() as u64, Ordering::Relaxed);
        };
        let lists = self.lock();
        match (lists.channels.get(channel), channel.strip_prefix(SHARD)) {
            (Some(audience), Some(name)) => send(audience, &[b"smessage", name, payload]),
            (Some(audience), None) => send(audience, &[b"message", channel, payload]),
            (None, _) => {}
        }
        for (pattern, audience) in lists.matching(channel, prefix) {
            send(audience, &[b"pmessage", pattern, channel, payload]);
        }
    }

    fn feed(&self) -> Option<Arc<Feed>> {
        self.feed.get()?.upgrade()
    }

    fn remote(&self) -> Arc<Vec<Subscriptions>> {
        self.link().map(|link| link.reports()).unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, Lists> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
