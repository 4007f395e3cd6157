//! Detects the protocol of a connection from its first byte. After a `P`, the second byte distinguishes `PING` from
//! HTTP's `POST`.
//!
//! Invariant: a client of an unsupported protocol gets one line with an error, and the connection is closed. The rest
//! of its input is never read as a request.

use kvs_protocol::{ErrorCode, Response, WireError};

/// The protocol of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// One JSON object per line.
    JsonLines,
    /// Redis' protocol.
    Resp,
    /// The beginning of a TLS handshake.
    Tls,
    /// Input that begins with an upper-case letter, which is HTTP or a Redis inline command other than `PING`.
    Text,
    /// Input that matches no known protocol.
    Unknown,
}

/// The first byte of a TLS handshake record.
pub(crate) const TLS_HANDSHAKE: u8 = 0x16;

impl Protocol {
    /// Detects the protocol from the first bytes of a connection; `None` if more bytes are needed.
    pub(crate) const fn of(beginning: &[u8]) -> Option<Self> {
        match beginning {
            [] | [b'P' | b'p'] => None,
            [b'{', ..] => Some(Self::JsonLines),
            // A RESP client may begin with a command, or with one of two lines of plain text: an empty line or `PING`.
            [b'*' | b'\r', ..] | [b'P' | b'p', b'I' | b'i', ..] => Some(Self::Resp),
            [TLS_HANDSHAKE, ..] => Some(Self::Tls),
            [b'A'..=b'Z', ..] => Some(Self::Text),
            _ => Some(Self::Unknown),
        }
    }

    /// The one line that a client of an unsupported protocol gets; `None` if the protocol is supported.
    pub(crate) fn refusal(self) -> Option<Vec<u8>> {
        let cause = match self {
            Self::JsonLines | Self::Resp => return None,
            Self::Tls => "this port speaks JSON lines and RESP2, without TLS",
            Self::Text => {
                "this port speaks JSON lines and RESP2, neither HTTP nor commands in plain text; health and metrics are on the \
                 admin port"
            }
            Self::Unknown => {
                "this port speaks JSON lines and RESP2; each JSON line begins with `{`, and each RESP2 command with `*`"
            }
        };
        let mut line = Vec::new();
        let message = format!("{cause}; the connection is closed");
        Response::from(WireError::new(ErrorCode::WrongProtocol, message)).encode(&mut line);
        Some(line)
    }
}
