//! Defines `Reply`, the result of one request before it is written.

use kvs_commands::json::answer_of;
use kvs_commands::{Failure, Format};
use kvs_engine::{Error, Outcome, results_of_run};
use kvs_protocol::{Answer, BackupPart, ErrorCode, WireError};
use tokio::sync::mpsc::Receiver;

use crate::waiting::monitor::Monitor;
use crate::waiting::watcher::Watcher;

/// Receives the parts of a backup from the backup thread. An error is always the last part.
pub(crate) type BackupParts = Receiver<Result<BackupPart, WireError>>;

/// The result of one request.
#[derive(Debug)]
pub(crate) enum Reply {
    /// The engine's result, or the encoded reply of a Redis command.
    Engine(Result<Outcome, Error>),
    /// A result that is ready for a JSON client.
    Direct(Answer),
    /// A streamed backup. Each part is sent as soon as the backup thread produces it.
    Backup(BackupParts),
    /// A watch, which sends lines until the connection is closed.
    Watch(Box<Watcher>),
    /// The reply to `MONITOR`, which the lines follow.
    Monitor(Box<Monitor>),
    /// The request was refused.
    Refused(WireError),
    /// The error of a Redis command.
    Failed(Failure),
}

/// A reply that is sent in many lines.
pub(crate) enum Streamed {
    Backup(BackupParts),
    Watch(Box<Watcher>),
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
            Self::Engine(Err(_)) | Self::Direct(_) | Self::Refused(_) | Self::Failed(_) => 0,
            Self::Backup(_) | Self::Watch(_) | Self::Monitor(_) => 0,
        }
    }

    /// Whether the reply is an error. The encoded error of a command that ran on a draft does not count.
    pub(crate) fn is_error(&self) -> bool {
        matches!(self, Self::Engine(Err(_)) | Self::Refused(_) | Self::Failed(_))
    }

    /// Whether the reply refuses the token of a request that has passed the check of its role.
    pub(crate) fn is_wrong_token(&self) -> bool {
        let (Self::Refused(WireError { code, .. }) | Self::Failed(Failure { code, .. })) = self else { return false };
        *code == ErrorCode::Unauthenticated
    }

    /// The result of each request, given the reply to a run of `count` requests.
    pub(crate) fn into_results(self, count: usize) -> Vec<Result<Outcome, Error>> {
        let result = match self {
            Self::Engine(result) => result,
            // Only a panic keeps the engine from answering. Some of the requests may have run.
            _ => Err(Error::OutcomeUnknown),
        };
        results_of_run(result, count)
    }

    /// Converts the reply for a JSON client. The outer `Err` returns a reply that has no single body.
    pub(crate) fn into_body(self) -> Result<Result<Answer, WireError>, Streamed> {
        Ok(match self {
            Self::Engine(result) => answer_of(result),
            Self::Direct(body) => Ok(body),
            Self::Refused(error) => Err(error),
            Self::Failed(failure) => Err(failure.into()),
            Self::Monitor(_) => Err(internal_error()),
            Self::Backup(parts) => return Err(Streamed::Backup(parts)),
            Self::Watch(watcher) => return Err(Streamed::Watch(watcher)),
        })
    }

    /// Converts the reply for a Redis client.
    #[inline]
    pub(crate) fn into_resp(self, format: Format) -> Result<Outcome, Failure> {
        match self {
            Self::Engine(Ok(outcome)) => format.open(outcome),
            Self::Engine(Err(error)) => Err(error.into()),
            Self::Failed(failure) => Err(failure),
            Self::Refused(error) => Err(error.into()),
            Self::Direct(_) | Self::Backup(_) | Self::Watch(_) | Self::Monitor(_) => Err(internal_error().into()),
        }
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
