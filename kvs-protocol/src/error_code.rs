//! Defines the error codes that a response can contain.
//!
//! Invariants:
//! * Programs identify an error by its code, never by its message.
//! * A published code keeps its meaning.
//! * If a newer server sends an unknown code, the client reads it as [`ErrorCode::Other`] and still gets the message.

#![expect(missing_docs, reason = "strum generates `into_str` without documentation")]

use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr, VariantArray};

/// Why a request failed. PROTOCOL.md has one example of each code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case", const_into_str)]
pub enum ErrorCode {
    /// The key to remove does not exist.
    KeyNotFound,
    /// The value of the key is not a number, or the result of an addition is out of range.
    WrongValue,
    /// The line is JSON but not a request: a field is missing, unknown, given twice or of the wrong type.
    InvalidRequest,
    /// The server has no such verb.
    UnknownVerb,
    /// The client is not authenticated, or its token is unknown. Authenticate, then send the request again.
    Unauthenticated,
    /// The client is authenticated, but its role does not permit the request.
    Forbidden,
    /// The engine of this server does not support the request. The message names an alternative.
    NotSupported,
    /// A frame, key, value or batch exceeds a limit. The message names the limit.
    TooLarge,
    /// The server is overloaded, or out of memory for large requests and responses. The same request can succeed
    /// later.
    Busy,
    /// The volume is full. Reads and removals continue, and writes resume when space is available.
    NoSpace,
    /// The replicated store has no leader. The request was not applied, and can succeed later.
    NoLeader,
    /// The connection to the leader broke. The request may or may not have been applied.
    OutcomeUnknown,
    /// The server is shutting down. Connect again later.
    ShuttingDown,
    /// The store can't acknowledge writes any more, and the server exits.
    Poisoned,
    /// The data of this key is damaged on disk.
    Corruption,
    /// An internal server error. The server's log has the details.
    Internal,
    /// The line is not a JSON object. The server closes the connection.
    Malformed,
    /// The client's first line shows that it uses another protocol. The server closes the connection.
    WrongProtocol,
    /// The server did not receive the whole request in time. The server closes the connection.
    Timeout,
    /// An unknown code, from a newer server.
    #[serde(other)]
    Other,
}

impl ErrorCode {
    /// All variants except [`Other`](Self::Other), in the order of their declaration.
    pub const ALL: &'static [Self] = Self::VARIANTS.split_last().expect("`Other` is the last variant").1;

    /// The name of this variant.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.into_str()
    }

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
