//! Defines `Value`, the reply of a command, and `Failure`, its error.

use std::borrow::Cow;
use std::time::Duration;

use kvs_engine::limits::ProgramLimits;
use kvs_engine::{Error, Measure};
use kvs_memory::Loan;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, WireError};
use serde::{Deserialize, Serialize};

use crate::errors::wire_error;
use crate::limits::MAX_REPLY_BYTES;

/// The result of a command. An error undoes the changes of the command.
pub(crate) type Result<T> = std::result::Result<T, Failure>;

/// The reply `OK`.
pub(crate) const OK: Value = Value::status("OK");

/// The reply of a command, in the shapes of RESP3. RESP2 has a simpler shape for each.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A missing value.
    Nil,
    /// A missing array. Only RESP2 distinguishes it from [`Nil`](Self::Nil).
    NilArray,
    /// A short text, such as `OK`.
    Status(Cow<'static, str>),
    /// An error, as a whole reply or as an element.
    Error(Failure),
    /// A whole number.
    Integer(i64),
    /// A string of any bytes.
    Bytes(Vec<u8>),
    /// A list.
    Array(Vec<Value>),
    /// Pairs of a name and a value.
    Map(Vec<(Value, Value)>),
    /// A list of pairs, which is flat in RESP2 and nested in RESP3.
    Pairs(Vec<(Value, Value)>),
    /// Pairs of a key and its reply, which are an array of arrays in RESP2, and a map in RESP3.
    ByKey(Vec<(Value, Value)>),
    /// A list without an order.
    Set(Vec<Value>),
    /// A floating-point number.
    Double(f64),
    /// True or false.
    Bool(bool),
    /// The digits of a whole number of any size.
    BigNumber(String),
    /// A text for a user, with its format, such as `txt`.
    Verbatim([u8; 3], Vec<u8>),
    /// A blocking command has found nothing.
    Blocked(Box<Blocked>),
}

/// What a blocking command waits for.
#[derive(Debug, Clone, PartialEq)]
pub struct Blocked {
    /// The stored keys. The command is tried again when one of them changes.
    pub keys: Vec<Vec<u8>>,
    /// How long to wait; `None` for ever.
    pub timeout: Option<Duration>,
    /// The reply in a transaction or a script, which never waits. After a timeout, the reply is a null array.
    pub otherwise: Value,
    /// The words for the next tries, if they differ from the command.
    pub retry_with: Option<Vec<Vec<u8>>>,
    /// Whether the command takes nothing away, so that a change serves all waiting clients.
    pub wakes_all: bool,
}

impl Value {
    pub(crate) const fn status(text: &'static str) -> Self {
        Self::Status(Cow::Borrowed(text))
    }

    /// A number of things.
    pub fn count(count: impl TryInto<i64>) -> Self {
        Self::Integer(count.try_into().unwrap_or(i64::MAX))
    }

    /// 1 or 0. Redis uses these numbers instead of booleans, even in RESP3.
    pub(crate) fn flag(is_set: bool) -> Self {
        Self::Integer(is_set.into())
    }

    pub(crate) fn bytes(bytes: impl Into<Vec<u8>>) -> Self {
        Self::Bytes(bytes.into())
    }

    /// A report of several lines, which is a verbatim string in RESP3.
    pub(crate) fn report(text: impl Into<Vec<u8>>) -> Self {
        Self::Verbatim(*b"txt", text.into())
    }

    pub(crate) fn bytes_or_nil(bytes: Option<Vec<u8>>) -> Self {
        bytes.map_or(Self::Nil, Self::Bytes)
    }

    /// An array of strings.
    pub(crate) fn strings(strings: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Self {
        Self::Array(strings.into_iter().map(Self::bytes).collect())
    }

    /// A set of strings.
    pub(crate) fn members(members: impl IntoIterator<Item = Vec<u8>>) -> Self {
        Self::Set(members.into_iter().map(Self::Bytes).collect())
    }

    /// An array of replies that may be long. Stops at the first error, and when the reply is too large.
    pub(crate) fn bounded(items: impl Iterator<Item = Result<Self>>) -> Result<Self> {
        let (mut bytes, mut loan) = (0, Loan::default());
        let checked = items.map(|item| {
            Failure::check_reply(bytes, ProgramLimits::default(), &mut loan)?;
            bytes += item.as_ref().map_or(0, Self::string_bytes);
            item
        });
        checked.collect::<Result<_>>().map(Self::Array)
    }

    /// The size of the strings in this value and in its arrays.
    fn string_bytes(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Array(items) => items.iter().map(Self::string_bytes).sum(),
            _ => 0,
        }
    }

    /// Adds this part of a reply to `total_bytes`, and fails beyond [`MAX_REPLY_BYTES`]. The first part always fits.
    pub(crate) fn counted(self, total_bytes: &mut usize) -> Result<Self> {
        let before_bytes = std::mem::replace(total_bytes, *total_bytes + self.string_bytes());
        if before_bytes > 0 && *total_bytes > MAX_REPLY_BYTES { Err(Failure::reply_too_large()) } else { Ok(self) }
    }

    /// Pairs as an array of arrays.
    pub(crate) fn nested(pairs: impl IntoIterator<Item = (Self, Self)>) -> Self {
        Self::Array(pairs.into_iter().map(|pair| Self::Array(<[Self; 2]>::from(pair).into())).collect())
    }

    /// A map with fixed names.
    pub(crate) fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, Self)>) -> Self {
        Self::Map(fields.into_iter().map(|(name, value)| (Self::bytes(name), value)).collect())
    }
}

/// The error of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The kind of the error, for the metrics and the log.
    pub code: ErrorCode,
    /// The text that the client receives. Clients identify the error by its first word, such as `ERR`.
    pub text: String,
}

impl Failure {
    /// An error in the client's request. `text` includes the first word.
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { code: ErrorCode::InvalidRequest, text: text.into() }
    }

    /// An error in the client's request. The text begins with `ERR`, followed by `message`.
    pub(crate) fn invalid(message: impl std::fmt::Display) -> Self {
        Self::new(format!("ERR {message}"))
    }

    /// Whether the error reports a limit that Redis does not have. Libraries don't expect such an error in the middle of
    /// a transaction or a script, so it undoes the whole request.
    pub(crate) fn is_own_limit(&self) -> bool {
        matches!(self.code, ErrorCode::TooLarge | ErrorCode::NotSupported)
            && !Refusal::StringTooLong.is_quoted_in(&self.text)
    }

    /// Adds that the error has undone a request.
    pub(crate) fn undoing(self, request: impl std::fmt::Display) -> Self {
        Self { text: format!("{}; {request} changed nothing", self.text), ..self }
    }

    pub(crate) fn syntax() -> Self {
        Self::invalid("syntax error")
    }

    pub(crate) fn no_such_key() -> Self {
        Self::invalid("no such key")
    }

    pub(crate) fn wrong_count(command: &str) -> Self {
        Self::invalid(format_args!("wrong number of arguments for '{command}' command"))
    }

    /// The error for a command that Redis accepts with any number of these `things`.
    pub(crate) fn too_many(command: &str, limit: usize, things: &str) -> Self {
        Self::too_large(format_args!("the '{command}' command exceeds the limit of {limit} {things}"))
    }

    /// Refuses a reply that has grown beyond its limit, or beyond its memory. The loan gets the memory for its copies.
    #[inline]
    pub(crate) fn check_reply(bytes: usize, limits: ProgramLimits, loan: &mut Loan) -> Result<()> {
        if bytes > MAX_REPLY_BYTES {
            return Err(Self::reply_too_large());
        }
        let fits = if bytes > limits.result_bytes { Err(limits.result_bytes) } else { loan.grow_for_reply(bytes) };
        fits.map_err(|limit_bytes| Error::TooLarge { what: Measure::ReplyInMemory, bytes, limit_bytes }.into())
    }

    pub(crate) fn reply_too_large() -> Self {
        Self::too_large(format_args!("the reply is larger than the limit of {MAX_REPLY_BYTES} bytes"))
    }

    /// The error for an exceeded limit. The text begins with `ERR`, followed by `message`.
    pub(crate) fn too_large(message: impl std::fmt::Display) -> Self {
        Self { code: ErrorCode::TooLarge, text: format!("ERR {message}") }
    }
}

impl From<WireError> for Failure {
    fn from(WireError { code, message, refusal }: WireError) -> Self {
        let has_redis_word = matches!(
            refusal,
            Some(Refusal::Moved | Refusal::ClusterDown | Refusal::CrossSlot | Refusal::ReadOnly | Refusal::WrongType)
        );

        let text = match code {
            // The messages of these two errors name the verbs of JSON.
            ErrorCode::Unauthenticated => "NOAUTH Authentication required.".to_owned(),
            ErrorCode::Forbidden if refusal != Some(Refusal::Role) => format!("NOPERM {message}"),
            ErrorCode::Forbidden => {
                "NOPERM the role `read` does not permit this command; use a token with the role `write`".to_owned()
            }
            _ if has_redis_word => message,
            ErrorCode::Busy => format!("BUSY {message}"),
            ErrorCode::NoSpace | ErrorCode::Poisoned => format!("MISCONF {message}"),
            // Redis clients retry after this error.
            ErrorCode::NoLeader => format!("LOADING {message}"),
            _ => format!("ERR {message}"),
        };
        Self { code, text }
    }
}

/// The failure of a program comes from the leader, as a part of its encoded reply.
impl From<Failure> for WireError {
    fn from(Failure { code, text }: Failure) -> Self {
        Self::received(code, text)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        if matches!(error, Error::Overtaken) {
            // After `LOADING`, redis-py and go-redis send the whole pipeline again, and its writes would run twice.
            return Self { code: ErrorCode::NoLeader, text: format!("ERR {error}") };
        }
        let advice = match error {
            Error::TooLarge { what: Measure::Batch, .. } => "; the server's setting maxChangeBytes sets this limit",
            Error::TooLarge { what: Measure::ReplyInMemory, .. } => {
                "; read it in parts, or raise the server's memory limit"
            }
            Error::TooLarge { what: Measure::ListedKeys, limit_bytes: keys, .. } => {
                return Self::too_large(format_args!(
                    "in a script or a transaction, KEYS, and SCAN with the engine sled, need a database of at most \
                     {keys} keys; give the library a database of its own"
                ));
            }
            _ => "",
        };
        let failure = Self::from(wire_error(&error));
        Self { text: failure.text + advice, ..failure }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overtaken_request_gets_no_error_after_which_libraries_repeat_a_pipeline() {
        assert!(Failure::from(Error::Overtaken).text.starts_with("ERR the leader was lost"));
        assert_eq!(wire_error(&Error::Overtaken).code, ErrorCode::NoLeader);
    }
}
