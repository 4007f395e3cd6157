//! Lists the reasons for closing a connection, as the metrics report them.

use strum::{IntoStaticStr, VariantArray};

/// Why a connection was closed; the label `reason` of the metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case", const_into_str)]
pub(crate) enum CloseReason {
    /// The client closed the connection.
    Client,
    /// The client sent `QUIT`.
    Quit,
    /// The client sent input that can't be decoded.
    Protocol,
    /// The client was idle, or too slow in sending a request.
    Timeout,
    /// The client did not read its responses.
    Unread,
    /// A subscriber or a watcher has missed messages or changes.
    Lagged,
    /// There was no memory for the client's large request.
    Busy,
    /// The TLS handshake failed.
    Tls,
    /// The client did not authenticate in time, or sent too many invalid tokens.
    Unauthenticated,
    /// The server is shutting down.
    Drain,
    /// The replicated store lost its leader during a write of a Redis client, so the outcome of the write is
    /// unknown.
    OutcomeUnknown,
    /// This member has been without a leader for some seconds, so a Redis client should connect to another one.
    NoLeader,
    /// A client has sent `CLIENT KILL` for this connection.
    Killed,
    /// Reading or writing failed.
    Error,
}
