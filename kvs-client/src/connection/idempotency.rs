//! Classifies requests by whether they can be retried safely, and provides the advice for a request that got no
//! response.

use kvs_protocol::{Action, Change, Expected, Verb};

/// The result of sending a request twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Idempotency {
    /// The request only reads, so it changes nothing.
    ReadOnly,
    /// Repeating the request has the same result. However, if the server applies a delayed duplicate, that duplicate
    /// overwrites newer writes.
    Idempotent,
    /// Not idempotent: the result depends on the current state of the store.
    NotIdempotent,
}

impl Idempotency {
    /// Classifies a verb. A verb that is not listed here is not idempotent, which is the safe default.
    pub(crate) fn of(verb: &Verb) -> Self {
        match verb {
            Verb::Get { .. } | Verb::Exists { .. } | Verb::Length { .. } | Verb::Scan { .. } => Self::ReadOnly,
            Verb::Ping | Verb::Auth { .. } | Verb::Count | Verb::Info { .. } | Verb::Backup => Self::ReadOnly,
            Verb::Set { .. } | Verb::Clear { .. } => Self::Idempotent,
            Verb::Batch(changes) if !changes.iter().any(|change| matches!(change, Change::Update(_))) => {
                Self::Idempotent
            }
            Verb::Update(update) => match (&update.condition, &update.action) {
                (_, Action::ReadExpiry) => Self::ReadOnly,
                (Expected::Anything, Action::Set { .. } | Action::Expire { .. }) => Self::Idempotent,
                _ => Self::NotIdempotent,
            },
            _ => Self::NotIdempotent,
        }
    }

    /// Whether a request can be sent again after its connection broke.
    pub(crate) const fn is_repeatable(self) -> bool {
        !matches!(self, Self::NotIdempotent)
    }

    /// Advice for a request that was sent but got no response.
    pub(crate) const fn advice(self) -> &'static str {
        match self {
            Self::ReadOnly => "try again",
            Self::Idempotent => "the change may have been applied: try again",
            Self::NotIdempotent => "the key may have been removed or changed: `get` it before trying again",
        }
    }
}
