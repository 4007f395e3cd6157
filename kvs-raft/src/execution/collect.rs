//! Converts the effects of a round to a log entry.
//!
//! Invariant: the entry has the round's events in their order, because watchers and subscribers receive them in that
//! order. Of an internal key, it has only the last change.

use std::collections::BTreeMap;

use kvs_engine::database::is_internal;
use kvs_engine::feed::Event;
use kvs_engine::{Held, Operation};

use crate::base::keys::POSITION_KEY;
use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Message};

/// The new value of each key that a round has changed; `None` removes the key.
pub(crate) type Changes = BTreeMap<Vec<u8>, Option<Held>>;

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
    for event in events {
        match event {
            Event::Change { key, held, has_expired } => {
                expired.extend(has_expired.then_some(operations.len()));
                operations.push(Element::of(key, held));
            }
            Event::Message { channel, payload } => messages.push(Message { after: operations.len(), channel, payload }),
        }
    }
    let internal = changes.iter().filter(|(key, _)| is_internal(key));
    operations.extend(internal.map(|(key, held)| Element::of(key.clone(), held.clone())));
    Batch { at, max_value_bytes, operations, expired, messages, raw: false }
}
