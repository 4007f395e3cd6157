//! Classifies requests by whether they can be retried safely, and provides the advice for a request that got no
//! response.

use kvs_protocol::{Action, Verb};

/// The result of sending a request twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Idempotency {
    /// The request only reads, so it changes nothing.
    ReadOnly,
    /// A write of an import or of `bench`, which is repeated although it may overwrite a newer write.
    Idempotent,
    /// Any other change. Even a second `set` could overwrite what another client wrote after the first one.
    NotIdempotent,
}

impl Idempotency {
    /// Classifies a verb. A verb that is not listed here counts as a change, which is the safe default.
    pub(crate) fn of(verb: &Verb) -> Self {
        match verb {
            Verb::Get { .. } | Verb::Exists { .. } | Verb::Length { .. } | Verb::Scan { .. } => Self::ReadOnly,
            Verb::Ping | Verb::Auth { .. } | Verb::Count | Verb::Info { .. } | Verb::Backup => Self::ReadOnly,
            Verb::Update(update) if matches!(update.action, Action::ReadExpiry) => Self::ReadOnly,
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
