//! Splits a log entry into the changes for the store and the events for the [`Feed`](kvs_engine::feed::Feed).
//!
//! Invariant: the events depend only on the entry and on the entries before it. So all members report the same changes
//! at the same positions, whatever their version. Only the cause of a flush is unknown to members of 0.10.0.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_engine::feed::{Cause, Event};
use kvs_engine::{Change, ContentChange, Held, Kind, Presence, TimedChanges};

use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Message};

/// An entry whose operations are all [effects](Element::is_effect).
pub(crate) struct EntryEffects {
    changes: Vec<Change>,
    /// See [`TimedChanges::contents`].
    pub(crate) contents: Option<Arc<Vec<ContentChange>>>,
    /// For each change that may be an event, the index of its operation.
    indexes: Vec<Option<usize>>,
    /// See [`Batch::expired`].
    expired: Vec<usize>,
    messages: Vec<Message>,
    /// The time at which the entry is applied.
    now: u64,
}

impl EntryEffects {
    pub(crate) fn of(Batch { operations, expired, messages, raw, .. }: Batch<Element>, now: u64) -> Self {
        debug_assert!(operations.iter().all(Element::is_effect), "other operations need a draft");
        let mut changes = Vec::with_capacity(operations.len());
        let mut indexes = Vec::with_capacity(operations.len());
        for (index, element) in operations.into_iter().enumerate() {
            let is_silent = raw || element.is_silent();
            if let Some(change) = element.into_change() {
                changes.push(change);
                indexes.push((!is_silent).then_some(index));
            }
        }
        Self { changes, contents: None, indexes, expired, messages, now }
    }

    pub(crate) fn timed(&self) -> TimedChanges<'_> {
        let contents = self.contents.as_deref().map_or(&[][..], Vec::as_slice);
        TimedChanges { changes: &self.changes, contents, now: self.now }
    }

    /// The keys of the changed paged strings.
    pub(crate) fn paged_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.changes.iter().filter(|(_, held)| held.as_ref().is_some_and(Held::is_paged)).map(|(key, _)| &key[..])
    }

    /// The last change of each key, except for removals of missing keys. `presences` has the state of each change's key
    /// before that change.
    pub(crate) fn stored_changes(&self, presences: &[Presence]) -> Vec<Change> {
        let mut last = BTreeMap::new();
        for ((key, held), presence) in self.changes.iter().zip(presences) {
            if held.is_some() || *presence != Presence::Missing {
                last.insert(key, held.as_ref().filter(|held| is_live(held, self.now)));
            }
        }
        last.into_iter().map(|(key, held)| (key.clone(), held.cloned())).collect()
    }

    /// The events of the entry, once the store has its changes.
    pub(crate) fn into_events(self, presences: &[Presence]) -> Vec<Event> {
        debug_assert_eq!(presences.len(), self.changes.len(), "each change has a presence");
        let mut events = Vec::with_capacity(self.indexes.iter().flatten().count() + self.messages.len());
        let mut messages = self.messages.into_iter().peekable();
        let mut found_expired = BTreeSet::new();

        for (((key, held), index), presence) in self.changes.into_iter().zip(self.indexes).zip(presences) {
            let Some(index) = index else { continue };
            while let Some(message) = messages.next_if(|message| message.after <= index) {
                events.push(message_event(message));
            }

            // The removal of a key that does not exist reports only an expiry. An older leader does not mark it.
            let mut has_expired = self.expired.binary_search(&index).is_ok();
            if held.is_none() && matches!(presence, Presence::Missing | Presence::Expired) {
                if *presence == Presence::Expired {
                    found_expired.insert(key.clone());
                }
                has_expired = has_expired || found_expired.contains(&key);
                if !has_expired {
                    continue;
                }
            }
            let cause = match presence {
                _ if has_expired => Cause::Expiry,
                Presence::Flushed if held.is_none() => Cause::Flush,
                _ => Cause::Request,
            };
            events.push(change_event((key, held), cause, self.now));
        }

        events.extend(messages.map(message_event));
        events
    }
}

/// Turns an applied change into the event that listeners and watchers get.
fn change_event((mut key, held): Change, cause: Cause, now: u64) -> Event {
    let mut held = held.filter(|held| is_live(held, now));
    // The history of watchers keeps the event, and counts no spare capacity.
    key.shrink_to_fit();
    match &mut held {
        Some(string) if string.client_kind() == Kind::String => string.value.shrink_to_fit(),
        Some(head) => head.value = Vec::new(),
        None => {}
    }
    Event::Change { key, held, cause }
}

/// A change whose expiry has passed removes its key.
fn is_live(held: &Held, now: u64) -> bool {
    held.expires_at.is_none_or(|at| at > now)
}

fn message_event(Message { channel, payload, .. }: Message) -> Event {
    Event::Message { channel, payload }
}
