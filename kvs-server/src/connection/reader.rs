//! Decodes requests from the bytes that a client sends, as JSON lines or RESP.
//!
//! Invariants: the first bytes choose the protocol of a connection; after input that can't be decoded, nothing more is
//! read.

use kvs_commands::json::{Shape, store_keys_in};
use kvs_commands::{Accepted, Format, Reads, Request, Session, VALUE_LIMIT_ADVICE};
use kvs_engine::PlainSet;
use kvs_protocol::resp::{ProtocolError, Splitter};
use kvs_protocol::{ErrorCode, FrameBuffer, Response, Verb, WireError};

use super::subscribing;
use crate::limits::{CONNECTION_ALLOWANCE_BYTES, READ_AHEAD_BYTES, UNAUTHENTICATED_FRAME_BYTES};
use crate::protocol::{NO_HTTP, Protocol, without_preamble};
use crate::responses::pending::ResponseFormat;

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
    /// The framing and the session, if the connection uses RESP.
    resp: Option<Box<(Splitter, Session)>>,
    /// Whether a RESP command has been decoded. Until then, the client may turn out to speak HTTP.
    has_sent_command: bool,
    /// The memory of the commands that the session holds, such as those after `MULTI`, in bytes.
    pub(super) queued_bytes: usize,
    /// Whether the client has closed its side of the connection.
    pub(super) has_ended: bool,
    /// The number of complete requests that were received since the last report to the metrics.
    pub(super) received: u64,
}

/// The result of decoding one request.
pub(super) enum Received {
    Request(Request, ResponseFormat),
    /// A request in JSON.
    Json {
        verb: Verb,
        database: u8,
        shard: Option<u32>,
        format: ResponseFormat,
    },
    /// A request that gets an error.
    Refused(WireError, ResponseFormat),
    /// A Redis command that this server does not support, with its name.
    Unsupported(&'static str, Request, ResponseFormat),
    /// Invalid input, after which nothing can be decoded.
    Unreadable(WireError, ResponseFormat),
    /// Input that needs no response.
    Nothing,
}

impl Received {
    #[inline]
    fn of(Accepted { request, format, unsupported, .. }: Accepted) -> Self {
        match unsupported {
            None => Self::Request(request, ResponseFormat::Resp(format)),
            Some(name) => Self::Unsupported(name, request, ResponseFormat::Resp(format)),
        }
    }

    /// Decodes a line of JSON.
    #[inline]
    fn of_line(line: &[u8]) -> Self {
        let kvs_protocol::Request { mut verb, id, database, shard } = match kvs_protocol::Request::decode(line) {
            Ok(request) => request,
            Err(refusal) => return Self::of_invalid_line(refusal),
        };
        let database = database.unwrap_or(0);
        let format = ResponseFormat::Json(id, Shape::of(&verb));
        match store_keys_in(database, &mut verb) {
            Ok(()) => Self::Json { verb, database, shard, format },
            Err(error) => Self::Refused(error, format),
        }
    }

    fn of_invalid_line(refusal: Response) -> Self {
        let mut error = refusal.body.expect_err("a refusal is an error");
        let format = ResponseFormat::json_error(refusal.id);
        if !error.code.closes_connection() {
            return Self::Refused(error, format);
        }
        error.message.push_str("; the connection is closed");
        Self::Unreadable(error, format)
    }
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

    /// Detects the protocol, if enough input has arrived. For a RESP client, calls `register`.
    pub(super) fn choose_protocol(&mut self, register: impl FnOnce() -> Session) -> Option<Protocol> {
        if self.protocol.is_none() {
            self.frames.consume(self.pending_bytes() - without_preamble(self.frames.pending()).len());
            self.protocol = Protocol::of(self.frames.pending());
            if self.protocol == Some(Protocol::Resp) {
                self.resp = Some(Box::new((Splitter::default(), register())));
            }
        }
        self.protocol
    }

    /// The next request; `None` if more bytes must arrive.
    pub(super) fn next(&mut self, is_authenticated: bool) -> Option<Received> {
        self.frames.set_limit(if is_authenticated { self.frame_bytes } else { UNAUTHENTICATED_FRAME_BYTES });
        if self.resp.is_some() { self.next_command(is_authenticated) } else { self.next_line(is_authenticated) }
    }

    /// See [`Session::set_disk_full`].
    pub(super) fn set_disk_full(&mut self, is_disk_full: bool) {
        self.resp.iter_mut().for_each(|resp| resp.1.set_disk_full(is_disk_full));
    }

    /// Whether the input may begin with SET or SETEX. Then it does not begin with a read.
    pub(super) fn may_begin_with_set(&self) -> bool {
        matches!(self.frames.pending(), [b'*', _, _, _, b'$', b'3' | b'5', _, _, b's' | b'S', _, b't' | b'T', ..])
    }

    /// See [`subscribing::is_next`].
    pub(super) fn begins_with_subscription(&self) -> bool {
        subscribing::is_next(self.frames.pending())
    }

    /// See [`Session::leading_reads`]; `None` unless the connection uses RESP.
    pub(super) fn leading_reads(&self) -> Option<(Reads<'_>, Vec<usize>)> {
        self.resp.as_deref().map(|(_, session)| session.leading_reads(self.frames.pending()))
    }

    /// See [`Session::leading_sets`]. Also returns the format of their replies.
    pub(super) fn leading_sets(&self) -> Option<(impl Iterator<Item = (PlainSet<'_>, usize)>, Format)> {
        self.resp.as_deref().map(|(_, session)| session.leading_sets(self.frames.pending()))
    }

    /// See [`Session::get_format`]; `None` unless the connection uses RESP.
    pub(super) fn get_format(&self) -> Option<Format> {
        self.resp.as_deref().map(|(_, session)| session.get_format())
    }

    /// Removes `count` leading reads or SETs, which take `bytes` bytes, from the input. `format` is that of the last one.
    pub(super) fn skip_commands(&mut self, count: usize, bytes: usize, format: Format) {
        if count == 0 {
            return;
        }
        let (splitter, session) = &mut **self.resp.as_mut().expect("the protocol is RESP");
        // The splitter may have scanned the start of the first one.
        *splitter = Splitter::default();
        session.record_skipped(&self.frames.pending()[..bytes], format);
        self.frames.consume(bytes);
        self.received += count as u64;
        self.has_sent_command = true;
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
                Received::of_line(line)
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
        if matches!(received, Received::Json { verb: Verb::Auth { .. }, .. }) {
            self.frames.wipe_taken();
        }
        Some(received)
    }

    fn next_command(&mut self, is_authenticated: bool) -> Option<Received> {
        let (splitter, session) = &mut **self.resp.as_mut().expect("the protocol is RESP");
        let limit_bytes = self.frames.limit_bytes();
        let next = splitter.next(self.frames.pending(), limit_bytes, |words| match words {
            Some(words) => session.accept(words, limit_bytes),
            None => Some(session.refuse_quotes()),
        });
        self.queued_bytes = session.held_bytes();
        let (command_bytes, accepted) = match next {
            Ok(Some(next)) => next,
            Ok(None) if self.has_ended && !self.frames.pending().is_empty() => {
                let message = "Protocol error: the connection ended inside a command";
                return Some(self.unreadable(ErrorCode::Malformed, message.to_owned()));
            }
            Ok(None) => return None,
            // The first byte has chosen this protocol, so the decoder refuses the first line only if it is HTTP.
            Err(ProtocolError::Expected { expected: '*', .. }) if !self.has_sent_command => {
                let error = WireError::new(ErrorCode::WrongProtocol, NO_HTTP);
                return Some(Received::Unreadable(error, ResponseFormat::Http));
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
        self.received += u64::from(accepted.is_some());
        self.has_sent_command = true;
        self.frames.consume(command_bytes);
        if accepted.as_ref().is_some_and(|accepted| accepted.is_secret) {
            self.frames.wipe_taken();
        }
        Some(accepted.map_or(Received::Nothing, Received::of))
    }

    /// Whether the commands queued after `MULTI` use more than `CONNECTION_ALLOWANCE_BYTES`.
    pub(super) fn has_large_transaction(&self) -> bool {
        self.queued_bytes > CONNECTION_ALLOWANCE_BYTES
    }

    /// Discards the commands of a [large transaction](Self::has_large_transaction). `EXEC` then returns an error.
    pub(super) fn abandon_large_transaction(&mut self) {
        if self.has_large_transaction()
            && let Some((_, session)) = self.resp.as_deref_mut()
        {
            session.abandon_transaction();
            self.queued_bytes = session.held_bytes();
        }
    }

    fn unreadable(&mut self, code: ErrorCode, message: String) -> Received {
        self.received += 1;
        Received::Unreadable(WireError::new(code, message), self.plain_format())
    }

    /// The format of an error that does not belong to a request.
    pub(super) fn plain_format(&self) -> ResponseFormat {
        match self.resp.as_deref() {
            Some((_, session)) => ResponseFormat::Resp(session.format()),
            None => ResponseFormat::json_error(None),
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

    /// Whether there is input that has not become requests yet.
    pub(super) fn has_input(&self) -> bool {
        self.pending_bytes() > 0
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
