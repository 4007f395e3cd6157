//! Converts the effects of a round to a log entry.
//!
//! Invariant: the entry has the round's events in their order, because watchers and subscribers receive them in that
//! order. Of an internal key, it has only the last change.

use std::sync::{Arc, Weak};

use kvs_engine::database::is_internal;
use kvs_engine::feed::{Cause, Event};
use kvs_engine::{Content, ContentChange, Operation};
use kvs_protocol::channels::SWEPT;

use crate::base::keys::POSITION_KEY;
use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Message};

/// The new value of each key that a round has changed; `None` removes the key.
pub(crate) struct Changes(Arc<Vec<ContentChange>>);

impl Changes {
    /// The keys must ascend.
    pub(crate) fn new(changes: Vec<ContentChange>) -> Self {
        debug_assert!(changes.is_sorted_by_key(|(key, _)| key), "a search needs the order");
        Self(Arc::new(changes))
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Option<Content>> {
        let place = self.0.binary_search_by_key(&key, |(key, _)| key).ok()?;
        Some(&self.0[place].1)
    }

    pub(crate) fn all(&self) -> &[ContentChange] {
        &self.0
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.0.iter().map(|(key, _)| key)
    }

    /// A reference that does not keep the memory of the changes.
    pub(crate) fn downgrade(&self) -> Weak<Vec<ContentChange>> {
        Arc::downgrade(&self.0)
    }
}

/// The entry of a round. If `reads_position` is set, its first operation reads [`POSITION_KEY`].
pub(crate) fn batch_of(
    events: impl IntoIterator<Item = Event>,
    changes: &Changes,
    at: u64,
    max_value_bytes: usize,
    reads_position: bool,
) -> Batch<Element> {
    let position = reads_position.then(|| Element::Operation(Operation::Get { key: POSITION_KEY.to_vec() }));
    let (mut operations, mut expired, mut messages) = (Vec::from_iter(position), Vec::new(), Vec::new());
    let mut swept = Vec::new();
    for event in events {
        match event {
            Event::Change { key, held, cause } => {
                swept.extend(cause.is_flush().then_some(operations.len()));
                expired.extend((cause == Cause::Expiry).then_some(operations.len()));
                operations.push(Element::of(key, held));
            }
            Event::Message { channel, payload } => messages.push(Message { after: operations.len(), channel, payload }),
        }
    }
    if !swept.is_empty() {
        let payload = serde_json::to_vec(&swept).expect("numbers can be written as JSON");
        messages.push(Message { after: operations.len(), channel: SWEPT.to_vec(), payload });
    }
    let internal = changes.all().iter().filter(|(key, _)| is_internal(key));
    operations.extend(internal.map(|(key, content)| Element::of(key.clone(), content.clone().map(Content::into_held))));
    Batch { at, max_value_bytes, operations, expired, messages, raw: false }
}
