//! Defines `Reply`, the result of one request before it is encoded, and converts the engine's results for clients.

use kvs_engine::{Error, Outcome};
use kvs_protocol::{Answer, BackupPart, ErrorCode, TimeLeft, WireError};
use tokio::sync::mpsc::Receiver;

use crate::clock::{clock_lead_ms, now_ms};
use crate::operation::OperationName;

/// Advice that is appended to the error for a value that is too long.
pub(crate) const VALUE_LIMIT_ADVICE: &str = "; the server's setting maxValueBytes sets this limit";

/// Receives the parts of a backup from the backup thread. An error is always the last part.
pub(crate) type BackupParts = Receiver<Result<BackupPart, WireError>>;

/// The result of one request.
#[derive(Debug)]
pub(crate) enum Reply {
    /// The engine's result.
    Engine(Result<Outcome, Error>),
    /// A result that is ready for the client.
    Direct(Answer),
    /// A streamed backup. Each part is sent as soon as the backup thread produces it.
    Backup(BackupParts),
    /// The request was refused.
    Refused(WireError),
}

impl Reply {
    /// The size of the values in the reply, in bytes. This size counts toward the memory of the connection. Scan pages
    /// and `info` responses count as values, because they can be long. All other replies are short, or are produced
    /// only as fast as the client reads them.
    pub(crate) fn value_bytes(&self) -> usize {
        match self {
            Self::Engine(Ok(outcome)) => outcome_bytes(outcome),
            // The vector of entries is counted too. If the keys are short, the vector uses several times as much memory
            // as the keys.
            Self::Direct(Answer::Page(page)) => page.payload_bytes() + size_of_val(&page.entries[..]),
            Self::Direct(Answer::Info(info)) => info.payload_bytes(),
            Self::Engine(Err(_)) | Self::Direct(_) | Self::Backup(_) | Self::Refused(_) => 0,
        }
    }

    /// Wraps the result of a request that the engine returned directly, without a completion callback.
    pub(crate) fn direct(result: Result<Answer, Error>) -> Self {
        result.map_or_else(|error| Self::Engine(Err(error)), Self::Direct)
    }

    /// Strips the data that the operation does not return to the client. For example, `exists` and `length` drop the
    /// value, and an unconditional `set` drops the flag in `Outcome::Stored`. If `expire` stored nothing, the reply
    /// becomes `KeyNotFound`.
    pub(crate) fn without_unused_value(self, operation: OperationName) -> Self {
        match (operation, self) {
            (OperationName::Exists, Self::Engine(Ok(Outcome::Value(value)))) => {
                Self::Direct(Answer::Bool(value.is_some()))
            }
            (OperationName::Length, Self::Engine(Ok(Outcome::Value(Some(value))))) => {
                Self::Direct(Answer::Number(i64::try_from(value.len()).unwrap_or(i64::MAX)))
            }
            (OperationName::Set, Self::Engine(Ok(Outcome::Stored(_)))) => Self::Direct(Answer::Null),
            (OperationName::Batch, Self::Engine(Ok(Outcome::All(_)))) => Self::Direct(Answer::Null),
            (OperationName::Expire, Self::Engine(Ok(Outcome::Stored(false)))) => Self::Engine(Err(Error::KeyNotFound)),
            (OperationName::Expire, Self::Engine(Ok(Outcome::Stored(true)))) => Self::Direct(Answer::Null),
            (_, reply) => reply,
        }
    }

    /// Converts the reply to a response body. A backup has no single body, so the outer `Err` returns its part stream.
    pub(crate) fn into_body(self) -> Result<Result<Answer, WireError>, BackupParts> {
        Ok(match self {
            Self::Engine(result) => body_of(result),
            Self::Direct(body) => Ok(body),
            Self::Refused(error) => Err(error),
            Self::Backup(parts) => return Err(parts),
        })
    }
}

/// The error that a client receives when a server bug, such as a panic, interrupts its request.
pub(crate) fn internal_error() -> WireError {
    WireError::new(ErrorCode::Internal, "internal error; see the server's log")
}

/// The size of the values in a result, in bytes.
#[inline]
fn outcome_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Value(Some(value)) => value.len(),
        Outcome::All(results) => all_bytes(results),
        _ => 0,
    }
}

/// The size of the results of a transaction, in bytes.
fn all_bytes(results: &[Result<Outcome, Error>]) -> usize {
    size_of_val(results) + results.iter().flatten().map(outcome_bytes).sum::<usize>()
}

/// Converts an engine result to a response body.
fn body_of(result: Result<Outcome, Error>) -> Result<Answer, WireError> {
    match result {
        Ok(Outcome::Value(Some(value))) => Ok(Answer::Bytes(value)),
        Ok(Outcome::Value(None) | Outcome::Done) => Ok(Answer::Null),
        Ok(Outcome::Stored(stored)) => Ok(Answer::Bool(stored)),
        Ok(Outcome::Number(number)) => Ok(Answer::Number(number)),
        Ok(Outcome::ExpiresAt(time)) => {
            let left = |at_ms: u64| TimeLeft {
                at_ms: at_ms.saturating_sub(clock_lead_ms()),
                left_ms: at_ms.saturating_sub(now_ms()),
            };
            Ok(Answer::Expiry(time.map(left)))
        }
        Ok(Outcome::All(results)) => Ok(Answer::All(results.into_iter().map(body_of).collect())),
        Err(error) => Err(wire_error(&error)),
    }
}

/// Converts an error of the engine for clients.
pub(crate) fn wire_error(error: &Error) -> WireError {
    let mut message = error.to_string();
    // Only the limit for values is configurable, so errors about keys and batches get no advice.
    if matches!(error, Error::TooLarge { what: "value", .. }) {
        message.push_str(VALUE_LIMIT_ADVICE);
    }
    WireError::new(code_of(error), message)
}

/// Maps an error of the engine to the error code that clients receive.
const fn code_of(error: &Error) -> ErrorCode {
    match error {
        Error::KeyNotFound => ErrorCode::KeyNotFound,
        Error::TooLarge { .. } => ErrorCode::TooLarge,
        Error::WrongCursor => ErrorCode::InvalidRequest,
        Error::WrongValue { .. } => ErrorCode::WrongValue,
        Error::NotSupported { .. } => ErrorCode::NotSupported,
        Error::NoSpace => ErrorCode::NoSpace,
        Error::TooManyFiles => ErrorCode::Busy,
        Error::NoLeader => ErrorCode::NoLeader,
        Error::OutcomeUnknown => ErrorCode::OutcomeUnknown,
        Error::Closed => ErrorCode::ShuttingDown,
        Error::Poisoned { .. } => ErrorCode::Poisoned,
        Error::Corruption { .. } => ErrorCode::Corruption,
        Error::Locked { .. }
        | Error::WrongFolder { .. }
        | Error::NotALine { .. }
        | Error::NotInLog { .. }
        | Error::Io { .. }
        | Error::Sled(_) => ErrorCode::Internal,
    }
}

#[cfg(test)]
mod tests {
    use kvs_protocol::{Entry, Page};

    use super::*;

    #[test]
    fn page_size_includes_the_overhead_of_entries() {
        let entries = vec![Entry { key: b"k".to_vec(), value: None, expires_at_ms: None }; 1_000];
        let page = Reply::Direct(Answer::Page(Page { entries, cursor: None }));
        assert!(page.value_bytes() >= 1_000 * size_of::<Entry>(), "{} bytes", page.value_bytes());
    }
}
