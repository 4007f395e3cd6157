//! Defines the error codes that a response can contain.
//!
//! Invariants:
//! * Programs identify an error by its code, never by its message.
//! * A published code keeps its meaning.
//! * If a newer server sends an unknown code, the client reads it as [`ErrorCode::Other`] and still gets the message.

use crate::words::words;

words! {
    /// Why a request failed. PROTOCOL.md has one example of each code.
    ErrorCode {
        /// The key to remove does not exist.
        KeyNotFound => "key_not_found",
        /// The value of the key is not a number, or the result of an addition is out of range.
        WrongValue => "wrong_value",
        /// The line is JSON but not a request: a field is missing, unknown, given twice or of the wrong type.
        InvalidRequest => "invalid_request",
        /// The server has no such verb.
        UnknownVerb => "unknown_verb",
        /// The client is not authenticated, or its token is unknown. Authenticate, then send the request again.
        Unauthenticated => "unauthenticated",
        /// The client is authenticated, but its role does not permit the request.
        Forbidden => "forbidden",
        /// The engine of this server does not support the request. The message names an alternative.
        NotSupported => "not_supported",
        /// A frame, key, value or batch exceeds a limit. The message names the limit.
        TooLarge => "too_large",
        /// The server is overloaded, or out of memory for large requests and responses. The same request can succeed
        /// later.
        Busy => "busy",
        /// The volume is full. Reads and removals continue, and writes resume when space is available.
        NoSpace => "no_space",
        /// The replicated store has no leader. The request was not applied, and can succeed later.
        NoLeader => "no_leader",
        /// The connection to the leader broke. The request may or may not have been applied.
        OutcomeUnknown => "outcome_unknown",
        /// The server is shutting down. Connect again later.
        ShuttingDown => "shutting_down",
        /// The store can't acknowledge writes any more, and the server exits.
        Poisoned => "poisoned",
        /// The data of this key is damaged on disk.
        Corruption => "corruption",
        /// An internal server error. The server's log has the details.
        Internal => "internal",
        /// The line is not a JSON object. The server closes the connection.
        Malformed => "malformed",
        /// The client's first byte shows that it uses another protocol. The server closes the connection.
        WrongProtocol => "wrong_protocol",
        /// The server did not receive the whole request in time. The server closes the connection.
        Timeout => "timeout",
    } else
    /// An unknown code, from a newer server.
    Other => "other"
}

impl ErrorCode {
    /// Whether the server closes the connection after it has sent this code in response to an invalid line.
    #[must_use]
    pub const fn closes_connection(self) -> bool {
        matches!(self, Self::Malformed | Self::WrongProtocol | Self::Timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_the_same_in_json_and_display() {
        for code in ErrorCode::ALL {
            let word = serde_json::to_string(code).unwrap();
            assert_eq!(word, format!("\"{code}\""));
            assert_eq!(serde_json::from_str::<ErrorCode>(&word).unwrap(), *code);
        }
    }

    #[test]
    fn a_code_of_a_newer_server_is_read_as_other() {
        assert_eq!(serde_json::from_str::<ErrorCode>("\"not_leader\"").unwrap(), ErrorCode::Other);
    }
}
