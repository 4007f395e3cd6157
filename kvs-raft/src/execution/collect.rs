//! Defines `Collected`, which collects the effects of the requests of a round, and converts them to a log entry.
//!
//! Invariant: the entry has the changes and messages of each request in the order of the requests, because watchers and
//! subscribers receive them in that order. Of an internal key, it has only the last change.

use std::collections::BTreeMap;

use kvs_engine::database::is_internal;
use kvs_engine::{Effects, Held, Kind, Operation};

use crate::base::keys::POSITION_KEY;
use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Message, Proposal};

/// The new value of each key that a round has changed; `None` removes the key.
pub(crate) type Changes = BTreeMap<Vec<u8>, Option<Held>>;

#[derive(Default)]
pub(crate) struct Collected {
    pub(crate) changes: Changes,
    /// Whether a request has stored the head of a collection.
    pub(crate) has_collections: bool,
    /// The size of the keys, values and messages, in bytes.
    pub(crate) bytes: usize,
    /// These three fields become the fields of the [`Batch`].
    operations: Vec<Element>,
    expired: Vec<usize>,
    messages: Vec<Message>,
}

impl Collected {
    /// Adds the effects of the next request.
    pub(crate) fn add(&mut self, Effects { changes, mut expired, messages, .. }: Effects) {
        expired.sort_unstable();
        for (key, held) in changes {
            if expired.binary_search(&key).is_ok() {
                self.expired.push(self.operations.len());
            }
            self.add_change(key, held);
        }
        self.add_messages(messages);
    }

    pub(crate) fn add_messages(&mut self, messages: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) {
        for (channel, payload) in messages {
            self.bytes += channel.len() + payload.len();
            self.messages.push(Message { after: self.operations.len(), channel, payload });
        }
    }

    pub(crate) fn add_change(&mut self, key: Vec<u8>, held: Option<Held>) {
        self.bytes += key.len() + held.as_ref().map_or(0, |held| held.value.len());
        self.has_collections |= held.as_ref().is_some_and(|held| held.kind != Kind::String);
        if !is_internal(&key) {
            self.operations.push(Element::of(key.clone(), held.clone()));
        }
        self.changes.insert(key, held);
    }

    /// Returns the entry and its changes. If `reads_position` is set, its first operation reads [`POSITION_KEY`].
    pub(crate) fn finish(self, at: u64, max_value_bytes: usize, reads_position: bool) -> (Proposal, Changes) {
        let Self { changes, mut operations, mut expired, mut messages, .. } = self;
        if reads_position {
            operations.insert(0, Element::Operation(Operation::Get { key: POSITION_KEY.to_vec() }));
            expired.iter_mut().chain(messages.iter_mut().map(|message| &mut message.after)).for_each(|it| *it += 1);
        }
        let internal = changes.iter().filter(|(key, _)| is_internal(key));
        operations.extend(internal.map(|(key, held)| Element::of(key.clone(), held.clone())));
        (Proposal::new(Batch { at, max_value_bytes, operations, expired, messages }), changes)
    }
}
