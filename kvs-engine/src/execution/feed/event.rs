//! Defines `Event`, which is what a feed reports.

use crate::execution::cause::Cause;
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
        /// What has ended the former value.
        cause: Cause,
    },
    /// A message was published.
    Message {
        /// The name of the channel.
        channel: Vec<u8>,
        /// The message.
        payload: Vec<u8>,
    },
}

impl Event {
    /// Names the cause of a change that a request has made on behalf of something else.
    pub(crate) fn attribute_to(&mut self, real_cause: Cause) {
        if let Self::Change { cause: cause @ Cause::Request, .. } = self {
            *cause = real_cause;
        }
    }
}
