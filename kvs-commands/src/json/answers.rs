//! Converts the results of the engine to the answers of the JSON protocol.

use kvs_engine::{Clock, Error, Outcome, Result};
use kvs_protocol::{Action, Answer, Change, ErrorCode, Expected, TimeLeft, Verb, WireError};

use crate::errors::wire_error;

/// The message for a request about strings that finds another type.
const HOLDS_COLLECTION: &str = "the key holds a collection, not a string; with a Redis client, TYPE names its type, \
                                and HGETALL, LRANGE, SMEMBERS, ZRANGE or XRANGE reads it";

/// The part of an operation's result that the client receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// The result as it is.
    Whole,
    /// Whether there is a value.
    Exists,
    /// The length of the value.
    Length,
    /// Null, because the request has no condition.
    Done,
    /// Null, or an error if the key is missing.
    Found,
}

impl Shape {
    /// The shape of the answer to a verb.
    #[inline]
    #[must_use]
    pub fn of(verb: &Verb) -> Self {
        let is_conditional =
            |change: &Change| matches!(change, Change::Update(it) if it.condition != Expected::Anything);
        match verb {
            Verb::Exists { .. } => Self::Exists,
            Verb::Length { .. } => Self::Length,
            Verb::Batch(changes) if !changes.iter().any(is_conditional) => Self::Done,
            Verb::Update(update) => match update.action {
                Action::Set { .. } if update.condition == Expected::Anything => Self::Done,
                Action::Expire { .. } => Self::Found,
                _ => Self::Whole,
            },
            _ => Self::Whole,
        }
    }

    /// Drops the rest of a result, so that an unused value takes no memory while the response waits.
    #[inline]
    pub fn apply(self, result: Result<Outcome>) -> Result<Outcome> {
        if self == Self::Exists && matches!(result, Err(Error::WrongType)) {
            return Ok(Outcome::Stored(true));
        }
        match (self, result?) {
            (Self::Exists, Outcome::Number(_)) => Ok(Outcome::Stored(true)),
            (Self::Exists, Outcome::Value(None)) => Ok(Outcome::Stored(false)),
            (Self::Found, Outcome::Stored(false)) => Err(Error::KeyNotFound),
            (Self::Done | Self::Found, _) => Ok(Outcome::Done),
            (_, outcome) => Ok(outcome),
        }
    }
}

/// Converts a result of the engine to the body of a response.
///
/// # Errors
/// The error of the result.
pub fn answer_of(result: Result<Outcome>) -> std::result::Result<Answer, WireError> {
    let for_client = |error: Error| match error {
        Error::WrongType => WireError::new(ErrorCode::WrongValue, HOLDS_COLLECTION),
        error => wire_error(&error),
    };
    Ok(match result.map_err(for_client)? {
        Outcome::Value(Some(value)) => Answer::Bytes(value),
        Outcome::Value(None) | Outcome::Done => Answer::Null,
        Outcome::Stored(stored) => Answer::Bool(stored),
        Outcome::Number(number) => Answer::Number(number),
        Outcome::ExpiresAt(time) => Answer::Expiry(time.map(|at_ms| {
            // The engine's clock never goes back, so it can be ahead of the system clock, whose times clients use.
            let clock = Clock::default();
            TimeLeft { at_ms: at_ms.saturating_sub(clock.lead_ms()), left_ms: at_ms.saturating_sub(clock.now()) }
        })),
        // All conditions of a batch were met.
        Outcome::All(_) => Answer::Bool(true),
    })
}
