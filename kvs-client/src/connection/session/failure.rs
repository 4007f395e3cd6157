//! Describes a failed attempt of a call, and selects the error to report after the last attempt.
//!
//! Invariant: if any attempt may have applied a change, the reported error says so.

use crate::connection::idempotency::Idempotency;
use crate::error::Error;

/// The effect of a failed attempt on the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The store is unchanged: the request was not sent, was refused, or only reads.
    Unchanged,
    /// An idempotent change may have been applied.
    UnknownRepeatable,
    /// A change that is not idempotent may have been applied. It must not be sent again.
    UnknownFinal,
}

impl Effect {
    /// The effect of a request whose outcome is unknown.
    pub(super) const fn unknown(idempotency: Idempotency) -> Self {
        match idempotency {
            Idempotency::ReadOnly => Self::Unchanged,
            Idempotency::Idempotent => Self::UnknownRepeatable,
            Idempotency::NotIdempotent => Self::UnknownFinal,
        }
    }
}

/// A failed attempt.
pub(super) struct Failure {
    pub(super) error: Error,
    pub(super) effect: Effect,
    /// Whether the connection had worked before it failed.
    pub(super) has_worked: bool,
}

/// The step after a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Try again at once, on a new connection.
    Reconnect,
    /// Try again after a pause, if the time limit allows it.
    Pause,
    GiveUp,
}

/// The earlier attempts of a call.
#[derive(Default)]
pub(super) struct History {
    /// The error that caused the pause before the current attempt.
    cause_of_pause: Option<Error>,
    /// Whether one of the attempts may have applied a change.
    may_be_applied: bool,
}

impl History {
    /// Records a failed attempt that will be retried.
    pub(super) fn record(&mut self, failure: Failure, next: Next) {
        self.may_be_applied |= failure.effect != Effect::Unchanged;
        self.cause_of_pause = (next == Next::Pause).then_some(failure.error);
    }

    /// Selects the error to report when the final attempt, `last`, has failed.
    pub(super) fn into_error(self, last: Failure) -> Error {
        if last.effect != Effect::Unchanged {
            // This error already says that the change may have been applied.
            return last.error;
        }
        let error = match (last.error, self.cause_of_pause) {
            // The last attempt only ran out of time, so the previous error is more informative.
            (Error::Timeout { .. }, Some(previous)) => previous,
            (error, _) => error,
        };
        if self.may_be_applied { Error::AfterSending(Box::new(error)) } else { error }
    }
}
