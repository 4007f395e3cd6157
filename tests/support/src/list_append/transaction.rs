//! `Transaction`: one atomic request, as its client recorded it. All times come from one shared counter.

use std::fmt;

/// The number of a key.
pub type Key = u64;
/// An element of a list. Each is appended at most once.
pub type Element = u64;

/// An access to one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    Append(Key, Element),
    /// A read of the whole list. Its result counts only if the transaction has committed.
    Read(Key, Vec<Element>),
}

impl Operation {
    pub fn key(&self) -> Key {
        let (Self::Append(key, _) | Self::Read(key, _)) = self;
        *key
    }
}

/// The result of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The client had received the reply at this time.
    Committed(u64),
    /// The reply promises that the transaction has no effect.
    Aborted,
    /// The transaction may take effect at any later time, or never.
    Unknown,
}

/// A single command, a script, or the commands between `MULTI` and `EXEC`.
#[derive(Debug, Clone)]
pub struct Transaction {
    /// A client that reconnects takes a new number.
    pub connection: u64,
    /// A time before the request was sent. It grows with each request of a connection.
    pub sent: u64,
    pub outcome: Outcome,
    pub operations: Vec<Operation>,
}

impl Transaction {
    /// The time of the reply, if the transaction has committed.
    pub fn acknowledged(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Committed(time) => Some(time),
            Outcome::Aborted | Outcome::Unknown => None,
        }
    }

    /// The elements that the transaction appends to a key, in their order.
    pub fn appends(&self, key: Key) -> impl Iterator<Item = Element> {
        self.operations.iter().filter_map(move |operation| match operation {
            Operation::Append(target, element) if *target == key => Some(*element),
            _ => None,
        })
    }

    /// Whether all reads of a key return the same elements of other transactions, followed by the own appends so far.
    pub(super) fn has_consistent_reads(&self, key: Key) -> bool {
        let mut appended = Vec::new();
        let mut snapshot = None;
        for operation in self.operations.iter().filter(|operation| operation.key() == key) {
            match operation {
                Operation::Append(_, element) => appended.push(*element),
                Operation::Read(_, elements) => {
                    let Some(before) = elements.strip_suffix(appended.as_slice()) else { return false };
                    if *snapshot.get_or_insert(before) != before {
                        return false;
                    }
                }
            }
        }
        snapshot.is_none_or(|before| !appended.iter().any(|own| before.contains(own)))
    }
}

impl fmt::Display for Transaction {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "connection {}, sent at {}, {:?}", self.connection, self.sent, self.outcome)?;
        for operation in &self.operations {
            match operation {
                Operation::Append(key, element) => write!(out, "; append k{key} {element}")?,
                Operation::Read(key, _) if self.acknowledged().is_none() => write!(out, "; read k{key}")?,
                Operation::Read(key, elements) => write!(out, "; read k{key} {elements:?}")?,
            }
        }
        Ok(())
    }
}
