//! Defines the result of decoding one command, and the constructors and argument parsers that all commands share.

use super::reply::{Reply, Steps};
use super::unsupported::Missing;
use crate::error_code::ErrorCode;
use crate::pattern::{MAX_PATTERN_BYTES, Pattern};
use crate::request::{Action, Expected, Update, Verb};
use crate::resp::frame::Words;
use crate::response::WireError;

/// An error message quotes at most this many bytes of an unknown word.
pub(super) const QUOTED_BYTES: usize = 64;

/// What the caller of a [`Decoder`](super::Decoder) must do next.
#[derive(Debug, PartialEq, Eq)]
pub enum What {
    /// An empty command, which needs no response.
    Nothing,
    /// Run the `Verb`, and encode its response in the format that `Reply` specifies.
    Ask(Verb, Reply),
    /// Like [`Ask`](Self::Ask), but read no further input.
    Last(Verb, Reply),
    /// Send this error after the replies to earlier commands. The connection stays open.
    Refuse(WireError),
    /// Like [`Refuse`](Self::Refuse), for a Redis command or script that this server does not support.
    Unsupported(Missing, WireError),
}

/// A decoded command.
pub(super) enum Decoded {
    /// A command that changes no state of the decoder. An error in this variant aborts an open transaction.
    Plain(What),
    /// The error for an invalid argument. This error does not abort an open transaction. Instead, EXEC returns it as
    /// the reply to this command.
    InvalidArgument(WireError),
    /// `CLIENT SETINFO` set the name of the client library.
    Library(Vec<u8>),
    Multi,
    Exec,
    Discard,
    /// MGET, EXISTS or DEL.
    PerKey(PerKey),
}

/// A decoded command, or the error for the client.
pub(super) type DecodeResult = Result<Decoded, WireError>;

/// The operation for each key of a [`PerKey`].
#[derive(Debug, Clone, Copy)]
pub(super) enum Each {
    Get,
    Exists,
    Remove,
}

/// A command that becomes one request for each key. This struct stores only offsets; the keys stay in the input buffer.
#[derive(Debug)]
pub(super) struct PerKey {
    each: Each,
    /// The position of the next key in the command.
    at: usize,
    /// The number of keys that `next_request` has not returned yet.
    pub(super) left: usize,
    total: usize,
}

impl PerKey {
    /// Reads the next key from `command`, and returns the request for that key. At least one key must be left.
    pub(super) fn next_request(&mut self, command: &[u8]) -> (Verb, Reply) {
        let mut keys = Words::resume(command, self.at, self.left);
        let (key, is_first, is_last) = (keys.owned(), self.left == self.total, self.left == 1);
        (self.at, self.left) = (keys.position(), keys.left());
        match self.each {
            Each::Get => (Verb::Get { key }, Reply::Element { of: is_first.then_some(self.total) }),
            Each::Exists => (Verb::Exists { key }, Reply::Tally { is_last }),
            Each::Remove => (Verb::Remove { key }, Reply::Tally { is_last }),
        }
    }
}

pub(super) fn per_key(each: Each, keys: &Words<'_>) -> DecodeResult {
    Ok(Decoded::PerKey(PerKey { each, at: keys.position(), left: keys.left(), total: keys.left() }))
}

pub(super) fn ask(verb: Verb, reply: Reply) -> DecodeResult {
    Ok(Decoded::Plain(What::Ask(verb, reply)))
}

/// Builds the result for a command that does not access the store. The command runs as a ping, so that its reply is
/// sent after the replies to earlier commands.
pub(super) fn local(reply: Reply) -> DecodeResult {
    ask(Verb::Ping, reply)
}

/// Refuses a command or a script that this server does not support.
pub(super) fn unsupported(missing: Missing, error: WireError) -> DecodeResult {
    Ok(Decoded::Plain(What::Unsupported(missing, error)))
}

pub(super) fn update(key: Vec<u8>, condition: Expected, action: Action) -> Verb {
    Update { key, condition, action }.into()
}

/// Builds a command that runs several requests atomically. Only one of the requests writes a reply.
pub(super) fn steps(steps: Vec<(Verb, Reply)>) -> DecodeResult {
    transaction(Vec::new(), steps, None, "")
}

/// Builds a command that runs several requests atomically if the conditions hold. `length` and `otherwise` are the
/// fields of [`Steps`].
pub(super) fn transaction(
    conditions: Vec<(Vec<u8>, Expected)>,
    steps: Vec<(Verb, Reply)>,
    length: Option<usize>,
    otherwise: &'static str,
) -> DecodeResult {
    let (verbs, parts) = steps.into_iter().unzip();
    let reply = Reply::Steps(Box::new(Steps { length, parts, otherwise }));
    ask(Verb::Transaction { conditions, verbs, watched: false }, reply)
}

/// Truncates `word`, and converts it to lower-case text.
pub(super) fn lower(word: &[u8]) -> String {
    let word = &word[..word.len().min(QUOTED_BYTES)];
    String::from_utf8_lossy(word).to_ascii_lowercase()
}

/// Parses a whole number in decimal digits.
pub(super) fn number<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    std::str::from_utf8(word).ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()
}

const NOT_AN_INTEGER: &str = "value is not an integer or out of range";

/// Like [`number`], but accepts negative numbers.
pub(super) fn signed(word: &[u8]) -> Result<i64, WireError> {
    let (sign, digits) = word.strip_prefix(b"-").map_or((1, word), |digits| (-1, digits));
    number(digits).map(|number: i64| sign * number).ok_or_else(|| invalid(NOT_AN_INTEGER))
}

/// Parses a whole number like Redis: without leading zeros, spaces or a plus sign.
pub(super) fn integer(word: &[u8]) -> Result<i64, WireError> {
    let number = std::str::from_utf8(word).ok().and_then(|text| text.parse::<i64>().ok());
    number.filter(|number| number.to_string().as_bytes() == word).ok_or_else(|| invalid(NOT_AN_INTEGER))
}

pub(super) fn invalid(message: impl Into<String>) -> WireError {
    WireError::new(ErrorCode::InvalidRequest, message)
}

/// Truncates and escapes `word` for use in an error message.
pub(super) fn quoted(word: &[u8]) -> String {
    word[..word.len().min(QUOTED_BYTES)].escape_ascii().to_string()
}

pub(super) fn pattern(text: &[u8]) -> Result<Pattern, WireError> {
    Pattern::new(text).ok_or_else(|| {
        let bytes = text.len();
        let message = format!("pattern of {bytes} bytes is larger than the limit of {MAX_PATTERN_BYTES} bytes");
        WireError::new(ErrorCode::TooLarge, message)
    })
}
