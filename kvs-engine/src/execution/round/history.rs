//! Defines `History`, the events of a round.
//!
//! Invariant: the events keep the order of the requests. Only consecutive changes of a collection's elements become one
//! event, and those of a [paged string](super::paged_strings) that nobody watches in a group.

use crate::execution::draft::{Changed, Content, Held, Slot};
use crate::execution::feed::{Cause, Event};
use crate::interface::kind::Kind;

/// The changes of the clients' keys and the messages of a round, in the order of its requests.
#[derive(Default)]
pub struct History {
    /// `None` for a change that a later one has replaced.
    steps: Vec<Option<Step>>,
    /// For each slot of the draft, the position of its last change.
    last_steps: Vec<Option<usize>>,
    /// The size of the keys, values and messages, in bytes.
    pub(super) bytes: usize,
    /// The number of keys that the requests found expired.
    pub(crate) expired_keys: u64,
}

pub(super) enum Step {
    Change(KeyStep),
    Message { channel: Vec<u8>, payload: Vec<u8> },
}

/// The change of a key.
pub(super) struct KeyStep {
    pub(super) key: Vec<u8>,
    pub(super) content: Option<Content>,
    pub(super) cause: Cause,
    /// Whether the entry of a group must keep the bytes that this change gives a paged string.
    pub(super) is_pinned: bool,
}

impl History {
    pub(super) fn with_capacity(steps: usize) -> Self {
        Self { steps: Vec::with_capacity(steps), ..Self::default() }
    }

    /// Whether the round has neither changed a key of a client nor published a message.
    #[cfg(feature = "sled")]
    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// All events, each with its value.
    pub fn into_events(self) -> impl Iterator<Item = Event> {
        self.steps.into_iter().flatten().map(|step| step.into_event(true))
    }

    /// The events for a [`Feed`](crate::execution::feed::Feed), as
    /// [`events_of`](crate::execution::feed::Feed::events_of) chooses them.
    pub(crate) fn into_feed_events(self, wants_strings: bool) -> Vec<Event> {
        let is_wanted = |step: &Step| match step {
            Step::Change(change) => wants_strings || change.content.as_ref().is_some_and(is_collection),
            Step::Message { .. } => true,
        };
        self.steps.into_iter().flatten().filter(is_wanted).map(|step| step.into_event(false)).collect()
    }

    /// The last change of a key in the round.
    #[inline]
    pub(super) fn last_change(&self, slot: Slot) -> Option<&KeyStep> {
        match &self.steps[(*self.last_steps.get(slot)?)?] {
            Some(Step::Change(change)) => Some(change),
            _ => None,
        }
    }

    /// Whether a change needs no event besides the last one of its key, because both change only elements.
    #[inline]
    pub(super) fn only_changes_elements_again(&self, Changed { slot, content, .. }: Changed<'_>) -> bool {
        let Some(last) = self.last_change(slot).filter(|last| last.cause == Cause::Request) else { return false };
        last.content.as_ref().zip(content).is_some_and(|(old, new)| {
            is_collection(old) && is_collection(new) && old.kind == new.kind && old.expires_at == new.expires_at
        })
    }

    /// Removes the last change of a key.
    pub(super) fn take_last_change(&mut self, slot: Slot) -> Option<KeyStep> {
        let step = self.steps[self.last_steps.get_mut(slot)?.take()?].take()?;
        self.bytes -= step.bytes();
        if let Step::Change(change) = step { Some(change) } else { None }
    }

    pub(super) fn push_change(&mut self, slot: Slot, change: KeyStep) {
        if self.last_steps.len() <= slot {
            self.last_steps.resize(2 * slot + 1, None);
        }
        self.last_steps[slot] = Some(self.steps.len());
        self.push(Step::Change(change));
    }

    pub(super) fn push(&mut self, step: Step) {
        self.bytes += step.bytes();
        self.steps.push(Some(step));
    }

    /// Gives the last change of a key another content, unless it has a joined string. Returns `false` if no request has
    /// changed the key.
    pub(super) fn amend(&mut self, slot: Slot, content: Content) -> bool {
        let Some(&Some(position)) = self.last_steps.get(slot) else { return false };
        if let Some(Step::Change(KeyStep { content: Some(old), .. })) = &mut self.steps[position]
            && old.kind != Kind::String
        {
            self.bytes = self.bytes - old.bytes() + content.bytes();
            *old = content;
        }
        true
    }
}

impl Step {
    fn bytes(&self) -> usize {
        match self {
            Self::Change(KeyStep { key, content, .. }) => key.len() + content.as_ref().map_or(0, Content::bytes),
            Self::Message { channel, payload } => channel.len() + payload.len(),
        }
    }

    fn into_event(self, wants_heads: bool) -> Event {
        let held_of = |content: Content| match wants_heads || !is_collection(&content) {
            true => content.into_held(),
            false => Held::of_kind(content.kind, Vec::new(), content.expires_at),
        };
        match self {
            Self::Change(KeyStep { key, content, cause, .. }) => {
                Event::Change { key, held: content.map(held_of), cause }
            }
            Self::Message { channel, payload } => Event::Message { channel, payload },
        }
    }
}

fn is_collection(content: &Content) -> bool {
    content.client_kind() != Kind::String
}
