//! Defines `Event`, which is what a feed reports.

use crate::execution::draft::Held;

/// A change or a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A key was written or removed.
    Change {
        /// The stored key.
        key: Vec<u8>,
        /// `None` if the key was removed. A collection has no value here. A string is still
        /// [paged](Held::is_paged) unless its key is [watched](super::Watches).
        held: Option<Held>,
        /// Whether the request found the key expired.
        has_expired: bool,
    },
    /// A message was published.
    Message {
        /// The name of the channel.
        channel: Vec<u8>,
        /// The message.
        payload: Vec<u8>,
    },
}
