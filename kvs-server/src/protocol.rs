//! Detects the protocol of a connection from its first byte, after blanks and a byte order mark. HTTP begins like an
//! inline command of Redis, so the reader recognizes it later, at the end of its first line.
//!
//! Invariant: a client of an unsupported protocol gets one line with an error, and the connection is closed. The rest
//! of its input is never read as a request.

use kvs_protocol::resp::begins_inline;
use kvs_protocol::{ErrorCode, Response, WireError, without_byte_order_mark};

/// The protocol of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// One JSON object per line.
    JsonLines,
    /// Redis' protocol.
    Resp,
    /// The beginning of a TLS handshake.
    Tls,
    /// Input that matches no known protocol.
    Unknown,
}

/// The first byte of a TLS handshake record.
pub(crate) const TLS_HANDSHAKE: u8 = 0x16;

/// The message of the error `wrong_protocol` for an HTTP client.
pub(crate) const NO_HTTP: &str = "this port speaks JSON lines and RESP2, not HTTP; the status page and the metrics are on the \
                                  admin port (--admin-addr); the connection is closed";
/// Precedes that error, so that a browser shows it. The end of the connection ends the body.
pub(crate) const HTTP_HEAD: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n";

/// Skips the blanks and byte order marks that editors and shells write before the first request.
pub(crate) fn without_preamble(mut input: &[u8]) -> &[u8] {
    loop {
        let rest = without_byte_order_mark(input.trim_ascii_start());
        if rest.len() == input.len() {
            return rest;
        }
        input = rest;
    }
}

impl Protocol {
    /// Detects the protocol from the first bytes of a connection; `None` if more bytes are needed.
    pub(crate) const fn of(beginning: &[u8]) -> Option<Self> {
        match beginning {
            // The last two patterns are parts of a byte order mark.
            [] | [0xef] | [0xef, 0xbb] => None,
            [b'{', ..] => Some(Self::JsonLines),
            [first, ..] if *first == b'*' || begins_inline(*first) => Some(Self::Resp),
            [TLS_HANDSHAKE, ..] => Some(Self::Tls),
            _ => Some(Self::Unknown),
        }
    }

    /// The one line that a client of an unsupported protocol gets; `None` if the protocol is supported.
    pub(crate) fn refusal(self) -> Option<Vec<u8>> {
        let cause = match self {
            Self::JsonLines | Self::Resp => return None,
            Self::Tls => "this port speaks JSON lines and RESP2, without TLS",
            Self::Unknown => {
                "this port speaks JSON lines and RESP2; each JSON line begins with `{`, and each RESP2 command with `*` or its name"
            }
        };
        let mut line = Vec::new();
        let message = format!("{cause}; the connection is closed");
        Response::from(WireError::new(ErrorCode::WrongProtocol, message)).encode(&mut line);
        Some(line)
    }
}
