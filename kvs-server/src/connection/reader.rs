//! Decodes requests from the bytes that a client sends, as JSON lines or RESP.
//!
//! Invariants: the first bytes choose the protocol of a connection; after input that can't be decoded, nothing more is
//! read.

use kvs_protocol::resp::{Decoder, Missing, ProtocolError, Reply as RespReply, Step, What};
use kvs_protocol::{ErrorCode, FrameBuffer, Request, Verb, WireError};

use crate::limits::{CONNECTION_ALLOWANCE_BYTES, READ_AHEAD_BYTES, UNAUTHENTICATED_FRAME_BYTES};
use crate::protocol::{NO_HTTP, Protocol, without_preamble};
use crate::responses::pending::ResponseFormat;
use crate::responses::reply::VALUE_LIMIT_ADVICE;

/// Maximum amount of white space before the JSON object on a line, in bytes. The reader rescans this white space after
/// each read, so an unlimited amount would waste CPU time.
const LEADING_SPACE_BYTES: usize = 64;
/// Advice that is appended to the error for a RESP command that is too long.
const COMMAND_LIMIT_ADVICE: &str = "; send fewer keys at once, or raise the server's maxValueBytes";

/// Advice that is appended to the error for an inline command that is too long.
const INLINE_LIMIT_ADVICE: &str = " for a line of plain text; send the command in RESP, as client libraries do";

/// Buffers the input of a client and decodes it into requests.
pub(super) struct RequestReader {
    frames: FrameBuffer,
    /// The longest request of an authenticated client, in bytes.
    frame_bytes: usize,
    pub(super) protocol: Option<Protocol>,
    /// The decoder, if the connection uses RESP.
    resp: Option<Box<Decoder>>,
    /// Whether a RESP command has been decoded. Until then, the client may turn out to speak HTTP.
    has_sent_command: bool,
    /// The memory that the commands queued after `MULTI` use, in bytes.
    pub(super) queued_bytes: usize,
    /// Whether the client has closed its side of the connection.
    pub(super) has_ended: bool,
    /// The number of complete requests that were received since the last report to the metrics.
    pub(super) received: u64,
}

/// The result of decoding one request.
pub(super) enum Received {
    Request(Verb, ResponseFormat),
    /// A request after which the client wants the connection to be closed.
    LastRequest(Verb, ResponseFormat),
    /// A request that gets an error.
    Refused(WireError, ResponseFormat),
    /// A Redis command that this server does not support, with its error.
    Unsupported(Missing, WireError),
    /// Invalid input, after which nothing can be decoded.
    Unreadable(WireError, ResponseFormat),
    /// Input that needs no response.
    Nothing,
}

impl RequestReader {
    pub(super) fn new(frame_bytes: usize) -> Self {
        let frames = FrameBuffer::new(frame_bytes);
        Self {
            frames,
            frame_bytes,
            protocol: None,
            resp: None,
            has_sent_command: false,
            queued_bytes: 0,
            has_ended: false,
            received: 0,
        }
    }

    /// Detects the protocol, if enough input has arrived. For a RESP client, calls `decoder` to create the decoder.
    pub(super) fn choose_protocol(&mut self, decoder: impl FnOnce() -> Decoder) -> Option<Protocol> {
        if self.protocol.is_none() {
            self.frames.consume(self.pending_bytes() - without_preamble(self.frames.pending()).len());
            self.protocol = Protocol::of(self.frames.pending());
            if self.protocol == Some(Protocol::Resp) {
                self.resp = Some(Box::new(decoder()));
            }
        }
        self.protocol
    }

    /// The next request; `None` if more bytes must arrive.
    pub(super) fn next(&mut self, is_authenticated: bool) -> Option<Received> {
        self.frames.set_limit(if is_authenticated { self.frame_bytes } else { UNAUTHENTICATED_FRAME_BYTES });
        if self.resp.is_some() { self.next_command(is_authenticated) } else { self.next_line(is_authenticated) }
    }

    fn next_line(&mut self, is_authenticated: bool) -> Option<Received> {
        // Check the beginning of the line without waiting for its end, which may never arrive. The response also must
        // not depend on how the bytes are split into packets.
        if is_not_an_object(self.frames.pending()) {
            let message = "the line is not a JSON object: it does not begin with `{`; the connection is closed";
            return Some(self.unreadable(ErrorCode::Malformed, message.to_owned()));
        }
        let received = match self.frames.next_line() {
            Ok(line) => {
                let line = line?;
                // Skip blank lines, which can occur between requests that a user types or pipes from a file.
                if line.trim_ascii_start().is_empty() {
                    return Some(Received::Nothing);
                }
                match Request::decode(line) {
                    Ok(Request { verb, id }) => Received::Request(verb, ResponseFormat::Json(id)),
                    Err(refusal) => {
                        let mut error = refusal.body.expect_err("a refusal is an error");
                        let format = ResponseFormat::Json(refusal.id);
                        if error.code.closes_connection() {
                            error.message.push_str("; the connection is closed");
                            Received::Unreadable(error, format)
                        } else {
                            Received::Refused(error, format)
                        }
                    }
                }
            }
            Err(too_large) => {
                let advice = match is_authenticated {
                    true => VALUE_LIMIT_ADVICE,
                    false => {
                        " for clients that have not authenticated; authenticate first (kvs-client: --token-file FILE)"
                    }
                };
                return Some(
                    self.unreadable(ErrorCode::TooLarge, format!("{too_large}{advice}; the connection is closed")),
                );
            }
        };
        self.received += 1;
        if matches!(received, Received::Request(Verb::Auth { .. }, _)) {
            self.frames.wipe_taken();
        }
        Some(received)
    }

    fn next_command(&mut self, is_authenticated: bool) -> Option<Received> {
        let decoder = self.resp.as_mut().expect("the protocol is RESP");
        let limit_bytes = self.frames.limit_bytes();
        let Step { taken_bytes, what } = match decoder.next(self.frames.pending(), limit_bytes) {
            Ok(Some(step)) => step,
            Ok(None) if self.has_ended && !self.frames.pending().is_empty() => {
                let message = "Protocol error: the connection ended inside a command";
                return Some(self.unreadable(ErrorCode::Malformed, message.to_owned()));
            }
            Ok(None) => return None,
            // The first byte has chosen this protocol, so the decoder refuses the first line only if it is HTTP.
            Err(ProtocolError::Expected { expected: '*', .. }) if !self.has_sent_command => {
                let error = WireError::new(ErrorCode::WrongProtocol, NO_HTTP);
                return Some(Received::Unreadable(error, ResponseFormat::Json(None)));
            }
            Err(error @ ProtocolError::TooLarge { limit_bytes: exceeded }) => {
                let advice = match is_authenticated {
                    true if exceeded < limit_bytes => INLINE_LIMIT_ADVICE,
                    true => COMMAND_LIMIT_ADVICE,
                    false => " for clients that have not authenticated",
                };
                return Some(self.unreadable(ErrorCode::TooLarge, format!("{error}{advice}")));
            }
            Err(error) => return Some(self.unreadable(ErrorCode::Malformed, error.to_string())),
        };
        // A command with many keys is decoded into one request per key. Only the last of these requests consumes the
        // command's bytes, so the command is counted once.
        self.received += u64::from(taken_bytes > 0 && !matches!(what, What::Nothing));
        self.has_sent_command = true;
        self.queued_bytes = decoder.queued_bytes();
        self.frames.consume(taken_bytes);
        let is_secret = matches!(what, What::Ask(Verb::Auth { .. }, _));
        if is_secret {
            self.frames.wipe_taken();
        }
        Some(match what {
            What::Nothing => Received::Nothing,
            What::Ask(verb, reply) => Received::Request(verb, ResponseFormat::Resp(reply)),
            What::Last(verb, reply) => Received::LastRequest(verb, ResponseFormat::Resp(reply)),
            What::Refuse(error) => Received::Refused(error, ResponseFormat::Resp(RespReply::Value)),
            What::Unsupported(missing, error) => Received::Unsupported(missing, error),
        })
    }

    /// Discards the commands queued after `MULTI`, if they use more than `CONNECTION_ALLOWANCE_BYTES`. `EXEC` then
    /// returns an error.
    pub(super) fn abandon_large_transaction(&mut self) {
        if self.queued_bytes > CONNECTION_ALLOWANCE_BYTES
            && let Some(decoder) = &mut self.resp
        {
            decoder.abandon_transaction();
            self.queued_bytes = 0;
        }
    }

    /// The name of the client's library, if it sent one.
    pub(super) fn library(&self) -> Vec<u8> {
        self.resp.as_ref().map(|decoder| decoder.library()).unwrap_or_default()
    }

    fn unreadable(&mut self, code: ErrorCode, message: String) -> Received {
        self.received += 1;
        Received::Unreadable(WireError::new(code, message), self.plain_format())
    }

    /// The format of an error that does not belong to a request.
    pub(super) fn plain_format(&self) -> ResponseFormat {
        match self.resp {
            Some(_) => ResponseFormat::Resp(RespReply::Value),
            None => ResponseFormat::Json(None),
        }
    }

    /// Handles the end of the input. The last line of JSON may lack its line break.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
        if self.resp.is_none() && !self.frames.pending().is_empty() {
            self.frames.space()[0] = b'\n';
            self.frames.filled(1);
        }
    }

    /// Discards all undecoded input, and frees the buffer's memory.
    pub(super) fn discard(&mut self) {
        self.frames.consume(self.frames.pending().len());
        self.frames.shrink_fully();
    }

    /// The number of received bytes that are not decoded yet.
    pub(super) fn pending_bytes(&self) -> usize {
        self.frames.pending().len()
    }

    /// Whether the read-ahead limit is reached, because the client sends requests without reading responses.
    pub(super) fn is_full(&self) -> bool {
        self.pending_bytes() >= READ_AHEAD_BYTES
    }

    /// Lets the input buffer grow to `READ_AHEAD_BYTES`, so that it can hold many requests. Without this call, the
    /// buffer grows only for a single long request.
    pub(super) fn read_ahead(&mut self) {
        self.frames.set_limit(READ_AHEAD_BYTES);
    }

    pub(super) fn buffer(&mut self) -> &mut FrameBuffer {
        &mut self.frames
    }

    pub(super) fn capacity_bytes(&self) -> usize {
        self.frames.capacity_bytes()
    }
}

/// Whether a complete or partial line starts with something other than a JSON object. Returns `false` for a blank line.
fn is_not_an_object(line: &[u8]) -> bool {
    let mut beginning = line.iter().take(LEADING_SPACE_BYTES);
    beginning.find(|byte| !matches!(byte, b' ' | b'\t' | b'\r')).is_some_and(|byte| !matches!(byte, b'{' | b'\n'))
}
