//! Lists the reasons for closing a connection, as the metrics report them.

use crate::labels::labels;

labels! {
    /// Why a connection was closed; the label `reason` of the metrics.
    CloseReason {
        /// The client closed the connection.
        Client => "client",
        /// The client sent `QUIT`.
        Quit => "quit",
        /// The client sent input that can't be decoded.
        Protocol => "protocol",
        /// The client was idle, or too slow in sending a request.
        Timeout => "timeout",
        /// The client did not read its responses.
        Unread => "unread",
        /// There was no memory for the client's large request.
        Busy => "busy",
        /// The TLS handshake failed.
        Tls => "tls",
        /// The client did not authenticate in time, or sent too many invalid tokens.
        Unauthenticated => "unauthenticated",
        /// The server is shutting down.
        Drain => "drain",
        /// The replicated store lost its leader during a write of a Redis client, so the outcome of the write is
        /// unknown.
        OutcomeUnknown => "outcome_unknown",
        /// Reading or writing failed.
        Error => "error",
    }
}
