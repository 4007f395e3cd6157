//! Defines the errors of the client and their exit codes. Each message says what happened, where, and what to do next.

use std::io;
use std::path::Path;

use kvs_objects::{Cause, InvalidLocation, ServiceError};
use kvs_protocol::refusal::Refusal;
use kvs_protocol::release::{OLDEST_RELEASE, Release};
use kvs_protocol::secrets::without_credentials;
use kvs_protocol::{ErrorCode, WireError, termination};
use serde_json::{Value, json};

use crate::cluster::ClusterError;

/// The exit codes, as `--help` lists them.
pub(crate) const EXIT_CODES: &str = "\
Exit codes:
  0  success (including a get of a missing key)
  1  key not found (but 0 for get), a condition or check does not hold, or a job is only partly done
  2  wrong arguments
  3  cannot connect, or the connection broke
  4  not allowed: token, role or certificate
  5  no response in time
  6  the server refused (busy, no space, closing)
  7  wrong data: bad input, over a limit, or damaged on the server's disk
  8  Kubernetes: no access, no such store, no ready pod; doctor: something is wrong
  9  watch: changes were missed; scan again
  130  interrupted (Ctrl-C); 143 after SIGTERM, 129 after SIGHUP";

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The command line is invalid; the user must change it.
    #[error("{0}")]
    Usage(String),

    /// The key does not exist, but the command requires it.
    #[error("Key not found")]
    KeyNotFound,

    /// The command named several keys, and some of them don't exist.
    #[error("Key not found: {0}")]
    KeysNotFound(String),

    /// The condition of a change does not hold.
    #[error("{0}")]
    Condition(String),

    /// The error was printed already; only the exit code remains.
    #[error("the error was printed already")]
    Reported(u8),

    /// No server listens at the address.
    #[error("cannot connect to {place}: {cause}; is kvs-server running there? (--addr names another address)")]
    Connect { place: String, cause: io::Error },

    /// The connection broke before the response.
    #[error("the connection to {place} broke: {cause}; {advice}")]
    Broken { place: String, cause: String, advice: &'static str },

    /// TLS or authentication can't be set up: a file is unusable, or a certificate is not trusted.
    #[error("{0}")]
    Security(String),

    /// The peer is not an Aryavarth KVS server.
    #[error("{place} is not an Aryavarth KVS server: {cause}; check the address")]
    NotAServer { place: String, cause: String },

    /// No response within the limit of `--timeout`.
    #[error("no response from {place} within {} s; {advice}", limit.as_secs())]
    Timeout { place: String, limit: std::time::Duration, advice: &'static str },

    /// The last attempt of a write failed with the inner error. The write may still have been applied, because an
    /// earlier attempt got no response.
    #[error("{0}; an earlier attempt sent the change, which may have been applied")]
    AfterSending(Box<Self>),

    /// The server refused the request.
    #[error("{place} refused: {error} ({}){}", error.code, advice_of(error))]
    Refused { place: String, error: WireError },

    /// The server is older than [`OLDEST_RELEASE`].
    #[error(
        "{place} runs {release}, but this client needs {OLDEST_RELEASE} or newer, so nothing was changed; use \
         kvs-client {release}, or upgrade the store (docs/reference/versions.md#older-stores)"
    )]
    TooOld { place: String, release: Release },

    /// A member of a replicated store responds, but can't serve requests.
    #[error("{place} is not ready: {causes}")]
    NotReady { place: String, causes: String },

    /// The server no longer has all changes after the position of a watch.
    #[error(
        "{place} no longer has all changes after this position, because it was restarted, slots have moved, the \
         position is too old or of another store, or a long string has changed while nobody watched it; watch again without --after, and then scan the keys"
    )]
    Compacted { place: String },

    /// Slots got another owner during a command, so its result could lack keys.
    #[error("slots of {place} moved to another shard meanwhile; try again when `kvs-client status` shows no move")]
    SlotsMoved { place: String },

    /// The input or the data is invalid. The message says where the problem is.
    #[error("{0}")]
    Data(String),

    /// An archive can't restore the state that was asked for.
    #[error("{1}")]
    NotRestorable(termination::Refusal, String),

    /// A Redis server is still loading its data, or runs a long script.
    #[error("{0}")]
    Loading(String),

    /// A request to object storage failed.
    #[error("{context}: {error}")]
    Storage { context: String, error: ServiceError },

    /// A Kubernetes API call failed, or the operation that the call started failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),

    /// The output could not be written.
    #[error("cannot write to standard output: {0}; check the file or pipe that it is redirected to")]
    Output(#[source] io::Error),

    /// The user pressed Ctrl-C.
    #[error("interrupted")]
    Interrupted,

    /// The process could not initialize.
    #[error("cannot start: {0}; try again")]
    Runtime(#[source] io::Error),
}

impl From<InvalidLocation> for Error {
    fn from(error: InvalidLocation) -> Self {
        Self::Usage(error.to_string())
    }
}

impl Error {
    /// The exit code of this error, see [`EXIT_CODES`].
    pub(crate) fn exit_code(&self) -> u8 {
        self.kind().1
    }

    /// Whether the reader of the output has exited, as `head` does.
    pub(crate) fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Output(cause) if cause.kind() == io::ErrorKind::BrokenPipe)
    }

    /// The error as JSON: a code for programs, the message and the exit code. The field `storage` has the cause of a
    /// failure of object storage, and `refusal` that of a refused restore.
    pub(crate) fn as_json(&self) -> Value {
        let (code, exit) = self.kind();
        let mut error = json!({"code": code, "message": without_credentials(&self.to_string()), "exit": exit});
        if let Self::Storage { error: ServiceError { cause: Some(cause), .. }, .. } = self {
            error["storage"] = <&str>::from(cause).into();
        }
        if let Self::NotRestorable(refusal, _) = self {
            error["refusal"] = <&str>::from(refusal).into();
        }
        json!({"error": error})
    }

    /// The error code for programs, and the exit code.
    fn kind(&self) -> (&'static str, u8) {
        use ErrorCode::{Forbidden, Unauthenticated};
        match self {
            Self::KeyNotFound | Self::KeysNotFound(_) => (ErrorCode::KeyNotFound.as_str(), 1),
            Self::Condition(_) => ("condition", 1),
            Self::Reported(exit) => ("said", *exit),
            Self::Usage(_) => ("usage", 2),
            Self::Connect { .. } => ("connect", 3),
            Self::Broken { .. } => ("broken", 3),
            Self::NotAServer { .. } => ("not_a_server", 3),
            Self::Runtime(_) => ("start", 3),
            Self::Security(_) => ("security", 4),
            Self::Timeout { .. } => ("timeout", 5),
            Self::NotReady { .. } => ("not_ready", 6),
            Self::TooOld { .. } => ("too_old", 6),
            Self::Refused { error, .. } if matches!(error.code, Unauthenticated | Forbidden) => {
                (error.code.as_str(), 4)
            }
            Self::Refused { error, .. } if is_about_data(error.code) => (error.code.as_str(), 7),
            Self::Refused { error, .. } => (error.code.as_str(), 6),
            Self::SlotsMoved { .. } => ("moved", 6),
            Self::Compacted { .. } => ("compacted", 9),
            Self::Data(_) | Self::NotRestorable(..) | Self::Loading(_) => ("data", 7),
            Self::Storage { error, .. } => match error.cause {
                Some(Cause::Unreachable) => ("storage", 3),
                Some(Cause::AccessDenied | Cause::NoCredentials | Cause::CertificateUntrusted) => ("storage", 4),
                Some(Cause::Throttled) | None => ("storage", 6),
                Some(Cause::BucketNotFound) => ("storage", 7),
            },
            Self::Output(_) => ("output", 7),
            Self::Cluster(error) => ("kubernetes", error.exit_code()),
            Self::AfterSending(error) => error.kind(),
            Self::Interrupted => ("interrupted", 130),
        }
    }
}

/// The error for a file, an object or standard input that can't be read.
pub(crate) fn cannot_read(name: impl AsRef<Path>, cause: &io::Error) -> Error {
    file_error(format!("cannot read {}", name.as_ref().display()), cause, "check its name and its permissions")
}

/// The error for a file, a directory or an object that can't be written.
pub(crate) fn cannot_write(name: impl AsRef<Path>, cause: &io::Error) -> Error {
    let advice = "check its directory, the free space there and the permissions";
    file_error(format!("cannot write {}", name.as_ref().display()), cause, advice)
}

/// A failure of object storage brings its own advice.
fn file_error(context: String, cause: &io::Error, advice: &str) -> Error {
    match ServiceError::within(cause) {
        Some(error) => Error::Storage { context, error: error.clone() },
        None => Error::Data(format!("{context}: {cause}; {advice}")),
    }
}

/// Whether an error code reports a problem with the data in the request or with the data on disk.
pub(crate) fn is_about_data(code: ErrorCode) -> bool {
    use ErrorCode::{Corruption, InvalidRequest, Malformed, TooLarge, WrongValue};
    matches!(code, TooLarge | InvalidRequest | Malformed | WrongValue | Corruption)
}

/// Returns advice to append to the server's error message. The server can't give this advice, because the advice is
/// about the client's flags.
fn advice_of(error: &WireError) -> &'static str {
    match error.code {
        ErrorCode::Unauthenticated => "; give the server's token with --token-file FILE",
        ErrorCode::Forbidden if Refusal::Database.is_quoted_in(&error.message) => {
            "; --db selects a database, and a backup needs all of them"
        }
        ErrorCode::Forbidden if Refusal::Role.is_quoted_in(&error.message) => {
            "; use a token or a certificate with a higher role"
        }
        ErrorCode::UnknownVerb => "; use the kvs-client of the server's release, or upgrade the server",
        ErrorCode::ShuttingDown => "; try again when it is back",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Whether an error has a row in the table below. The match is exhaustive, so a new variant causes a compile error
    /// here.
    fn has_row(error: &Error) -> bool {
        match error {
            Error::Data(_) | Error::Connect { .. } | Error::Broken { .. } | Error::NotAServer { .. } => true,
            Error::Timeout { .. } | Error::Refused { .. } | Error::Output(_) | Error::Runtime(_) => true,
            Error::Compacted { .. } | Error::SlotsMoved { .. } | Error::TooOld { .. } => true,
            // This variant repeats the message of its inner error and appends a warning.
            Error::AfterSending(error) => has_row(error),
            // These errors need no advice.
            Error::KeyNotFound | Error::KeysNotFound(_) | Error::Condition(_) => false,
            Error::Reported(_) | Error::Interrupted => false,
            // For these variants, the code that creates the error writes the complete message.
            Error::Usage(_) | Error::Security(_) | Error::Cluster(_) | Error::NotReady { .. } => false,
            Error::Storage { .. } | Error::NotRestorable(..) | Error::Loading(_) => false,
        }
    }

    #[test]
    fn every_error_names_cause_place_and_next_step() {
        let (place, cause) = (|| "here".to_owned(), || io::Error::other("a cause"));
        let refused = |code| Error::Refused { place: place(), error: WireError::new(code, "a cause") };
        let of_role = WireError::refused(ErrorCode::Forbidden, Refusal::Role, "a cause");
        for (error, cause, place, next) in [
            (cannot_read("here", &cause()), "a cause", "here", "check its name"),
            (cannot_write("here", &cause()), "a cause", "here", "check its directory"),
            (Error::Connect { place: place(), cause: cause() }, "a cause", "here", "--addr"),
            (
                Error::Broken { place: place(), cause: "a cause".into(), advice: "do this" },
                "a cause",
                "here",
                "do this",
            ),
            (Error::NotAServer { place: place(), cause: "a cause".into() }, "a cause", "here", "check the address"),
            (
                Error::Timeout { place: place(), limit: Duration::from_secs(7), advice: "do this" },
                " 7 s",
                "here",
                "do this",
            ),
            (refused(ErrorCode::Unauthenticated), "a cause", "here", "--token-file"),
            (Error::Refused { place: place(), error: of_role }, "a cause", "here", "higher role"),
            (refused(ErrorCode::ShuttingDown), "a cause", "here", "try again"),
            (refused(ErrorCode::UnknownVerb), "a cause", "here", "upgrade"),
            (Error::TooOld { place: place(), release: Release::new(0, 8, 0) }, "0.8.0", "here", "upgrade"),
            (Error::Compacted { place: place() }, "too old", "here", "scan"),
            (Error::SlotsMoved { place: place() }, "another shard", "here", "try again"),
            (Error::Output(cause()), "a cause", "standard output", "redirected"),
            (Error::Runtime(cause()), "a cause", "cannot start", "try again"),
        ] {
            let line = error.to_string();
            assert!(has_row(&error) && line.contains(cause) && line.contains(place), "{line}");
            assert!(line.split_once("; ").is_some_and(|(_, behind)| behind.contains(next)), "{line}");
        }
    }
}
