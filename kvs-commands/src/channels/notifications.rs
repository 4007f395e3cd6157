//! Defines the classes of keyspace notifications, the setting that chooses them, and the hidden messages that carry
//! the notifications of commands to all members.

use std::collections::HashSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::UNIX_EPOCH;

use kvs_engine::cache::EVICTED_CHANNEL;
use kvs_engine::expired_fields::{ENDED_HASH_CHANNEL, ExpiredFields};
use kvs_engine::feed::{Cause, Event};
use kvs_protocol::channels::KEYSPACE;
use kvs_protocol::link::Subscriptions;

/// The channels of notifications begin with these bytes. Until a client chooses the classes, only a pattern that begins
/// with them too receives notifications. So a subscriber of `*` gets none that it would not get from a new Redis.
pub(super) const PREFIX: &str = "__key";
/// The event by which a leader of 0.10.0 replaces the event `del` of a flushed key. It is never delivered.
const FLUSHED: &str = "flush";
/// The letters of the classes, in the order in which Redis prints them. `A` stands for the first ten.
const LETTERS: &[u8] = b"g$lshzxetdnKE";

/// A set of classes. `K` and `E`, the two kinds of channels, count as classes too.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Classes(u16);

impl Classes {
    const DEFAULT: Self = Self::of(b"gxKE");
    const ALL: Self = Self::of(b"g$lshzxetd");

    /// The classes with these letters. Ignores unknown letters.
    pub(crate) const fn of(mut letters: &[u8]) -> Self {
        let mut bits = 0;
        while let [letter, rest @ ..] = letters {
            let mut index = 0;
            while index < LETTERS.len() {
                bits |= ((LETTERS[index] == *letter) as u16) << index;
                index += 1;
            }
            letters = rest;
        }
        Self(bits)
    }

    /// Parses the value of `notify-keyspace-events`; `None` if it has another letter.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let classes = if text.contains(&b'A') { Self::of(text).and(Self::ALL) } else { Self::of(text) };
        text.iter().all(|letter| *letter == b'A' || LETTERS.contains(letter)).then_some(classes)
    }

    pub(crate) const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    #[inline]
    pub(crate) const fn has_any(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) const fn has(self, letter: u8) -> bool {
        self.has_any(Self::of(&[letter]))
    }

    #[inline]
    pub(crate) const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for Classes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_all = self.and(Self::ALL) == *self;
        let letters = LETTERS.iter().filter(|letter| self.has(**letter) && !(has_all && Self::ALL.has(**letter)));
        let letters = has_all.then_some(&b'A').into_iter().chain(letters);
        formatter.write_str(&letters.map(|letter| char::from(*letter)).collect::<String>())
    }
}

/// The version and the text of a client's choice of classes.
pub(super) type Choice = (u64, String);

/// Makes a choice durable.
pub(super) struct Saver(pub(super) Box<dyn Fn(&Choice) + Send + Sync>);

impl fmt::Debug for Saver {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Saver")
    }
}

/// The setting `notify-keyspace-events`: the classes of the server's configuration, and those that a client has chosen.
#[derive(Debug, Default)]
pub(crate) struct Setting {
    choice: Mutex<Option<Choice>>,
    pub(super) save: OnceLock<Saver>,
    configured: AtomicU16,
    /// Copies of `choice`, which every write reads.
    is_chosen: AtomicBool,
    chosen: AtomicU16,
    /// The subscriptions that begin with [`PREFIX`] on this server, plus those that it counts as the leader. Also whether
    /// another member has reported one in its last probe.
    pub(super) listeners: AtomicUsize,
    has_remote_listeners: AtomicBool,
}

impl Setting {
    #[inline]
    pub(super) fn is_chosen(&self) -> bool {
        self.is_chosen.load(Ordering::SeqCst)
    }

    pub(crate) fn classes(&self) -> Classes {
        if self.is_chosen() {
            Classes(self.chosen.load(Ordering::SeqCst) | self.configured.load(Ordering::SeqCst))
        } else {
            Classes::DEFAULT
        }
    }

    /// The value for `CONFIG GET`. It is empty until someone has chosen, because some clients choose only then.
    pub(crate) fn text(&self) -> String {
        if self.is_chosen() { self.classes().to_string() } else { String::new() }
    }

    pub(super) fn configure(&self, classes: Classes) {
        self.configured.store(classes.0, Ordering::SeqCst);
        self.is_chosen.store(true, Ordering::SeqCst);
    }

    /// The classes that a subscriber may wait for.
    #[inline]
    pub(crate) fn wanted(&self) -> Classes {
        let has_listeners =
            self.listeners.load(Ordering::Relaxed) > 0 || self.has_remote_listeners.load(Ordering::Relaxed);
        let classes = (self.is_chosen() || has_listeners).then(|| self.classes());
        classes.filter(|classes| classes.has_any(const { Classes::of(b"KE") })).unwrap_or_default()
    }

    pub(super) fn choice(&self) -> Option<Choice> {
        self.choice.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn choose(&self, classes: Classes) {
        let now = UNIX_EPOCH.elapsed().map_or(0, |now| now.as_millis().try_into().unwrap_or(0));
        self.adopt(&(
            self.choice().map_or(now, |(version, _)| now.max(version.saturating_add(1))),
            classes.to_string(),
        ));
    }

    /// Takes note of what the other members have reported.
    pub(super) fn follow(&self, reports: &[Subscriptions]) {
        let mut names = reports.iter().flat_map(|report| report.patterns.keys());
        self.has_remote_listeners.store(names.any(|name| name.starts_with(PREFIX)), Ordering::Relaxed);
        reports.iter().flat_map(|report| &report.notifications).for_each(|choice| self.adopt(choice));
    }

    pub(super) fn adopt(&self, new: &Choice) {
        let mut choice = self.choice.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(classes) = Classes::parse(new.1.as_bytes()).filter(|_| choice.as_ref() < Some(new)) {
            self.save.get().inspect(|save| save.0(new));
            *choice = Some(new.clone());
            self.chosen.store(classes.0, Ordering::SeqCst);
            self.is_chosen.store(true, Ordering::SeqCst);
        }
    }
}

/// One event of a key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Notification<'a> {
    pub(crate) class: u8,
    pub(crate) event: &'a str,
    /// The stored key.
    pub(crate) key: &'a [u8],
}

impl<'a> Notification<'a> {
    /// The payload for the channel [`KEYSPACE`].
    pub(crate) fn encode(self) -> Vec<u8> {
        [&[self.class], self.event.as_bytes(), b" ", self.key].concat()
    }

    fn decode(payload: &'a [u8]) -> Option<Self> {
        let (class, rest) = payload.split_first()?;
        let (event, key) = rest.split_at(rest.iter().position(|byte| *byte == b' ')?);
        Some(Self { class: *class, event: str::from_utf8(event).ok()?, key: &key[1..] })
    }

    /// The notification of each event, if it has one. A removal counts as `del`, unless the command that has caused it
    /// reports it. The messages of a request follow its changes, so this goes through the events backwards.
    pub(super) fn of_all(events: &'a [Event]) -> Vec<Option<Self>> {
        let mut reported = HashSet::new();
        let of_event = |event: &'a Event| match event {
            Event::Message { channel, payload: key } if channel == EVICTED_CHANNEL => {
                reported.insert(&key[..]);
                Some(Self { class: b'e', event: "evicted", key })
            }
            Event::Message { channel, payload: key } if channel == ENDED_HASH_CHANNEL => {
                reported.insert(&key[..]);
                Some(Self { class: b'g', event: "del", key })
            }
            Event::Message { channel, payload } if let Some(fields) = ExpiredFields::of_message(channel, payload) => {
                Some(Self { class: b'h', event: "hexpired", key: fields.key })
            }
            Event::Message { channel, payload } => {
                let notification = Self::decode(payload).filter(|_| channel == KEYSPACE)?;
                if matches!(notification.event, "del" | "rename_from" | "move_from" | FLUSHED) {
                    reported.insert(notification.key);
                }
                (notification.event != FLUSHED).then_some(notification)
            }
            Event::Change { key, held, cause } => match (reported.remove(&key[..]), cause) {
                (_, Cause::Expiry) => Some(Self { class: b'x', event: "expired", key }),
                (_, Cause::Flush) => None,
                (is_reported, Cause::Request | Cause::PrefixFlush) => {
                    (held.is_none() && !is_reported).then_some(Self { class: b'g', event: "del", key })
                }
            },
        };
        let mut notifications: Vec<_> = events.iter().rev().map(of_event).collect();
        notifications.reverse();
        notifications
    }
}
