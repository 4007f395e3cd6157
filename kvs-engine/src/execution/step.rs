//! Defines `Step`, one part of an entry of a replicated log.

use crate::error::Result;
use crate::execution::draft::{Draft, Effects, Held};
use crate::interface::limits::Limits;
use crate::interface::operation::{Operation, Outcome};

/// What a member of a group applies to its store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// An operation.
    Operation(Operation),
    /// Stores a value of any type under a key. Its result is [`Outcome::Done`].
    Put(Vec<u8>, Held),
}

/// The steps of one entry, with the time and the limits of its leader.
#[derive(Debug)]
pub struct Steps(pub Vec<Step>, pub u64, pub Limits);

/// The result of each step of an entry, and what the entry has changed.
pub(crate) type Applied = (Vec<Result<Outcome>>, Effects);

impl Step {
    /// The keys that the step reads or changes.
    #[must_use]
    pub fn keys(&self) -> Vec<&[u8]> {
        match self {
            Self::Operation(operation) => operation.keys(),
            Self::Put(key, _) => vec![key],
        }
    }

    /// Applies the step to a draft that [repeats effects](Draft::repeat_effects).
    pub(crate) fn apply(self, draft: &mut Draft<'_>) -> Result<Outcome> {
        match self {
            Self::Operation(operation) => draft.apply(operation),
            Self::Put(key, held) => draft.replace(key, held).map(|()| Outcome::Done),
        }
    }
}
