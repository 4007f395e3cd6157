//! Encodes and decodes the server's responses. Each response is one line of JSON: `{"ok":"v"}`, `{"ok64":".."}` or
//! `{"error":{"code":..,"message":..}}`.
//!
//! Invariants:
//! * Responses come in the order of the requests. Only `backup` and `watch` have more than one response.
//! * A response has exactly one of `ok`, `ok64` and `error`.
//! * A response repeats the request's `id` unchanged.
//! * Clients ignore unknown fields, so that newer servers can add fields.

mod backup;
mod info;
mod page;
pub(crate) mod watch;

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::{Value, from_value};

pub use backup::{BackupEnd, BackupPart};
pub use info::{Info, LOADS_SECTION};
pub use page::{Entry, Page};

use crate::error_code::ErrorCode;
use crate::id::{RequestId, write_id};
use crate::refusal::Refusal;
use crate::text::{self, Base64, write_serialized};

/// The response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Fields")]
pub struct Response {
    /// The result, or the error.
    pub body: Result<Answer, WireError>,
    /// The id of the request, if it had one.
    pub id: Option<RequestId>,
}

/// The result of a successful request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The request succeeded and has no value to return. For a read, this means that the key does not exist.
    Null,
    /// For `get` and `take`: the value. For a `set` with `old`: the old value. For `ping`: `pong`.
    Bytes(Vec<u8>),
    /// For `exists`: whether the key exists. For a `set` or a `batch` with a condition: whether it was applied.
    Bool(bool),
    /// For `count`, `length` and `add`. A client also decodes the result of `ttl` as a number.
    Number(i64),
    /// For `ttl`: the remaining time; `None` if the key never expires. A client receives the milliseconds as a number,
    /// or null.
    Expiry(Option<TimeLeft>),
    /// For `scan`.
    Page(Page),
    /// For `info`.
    Info(Info),
    /// For `backup`, which has many responses. The last one is [`BackupPart::End`] or an error.
    Part(BackupPart),
}

/// The expiry of a key, both as a point in time and as the remaining duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeLeft {
    /// The time of expiry, in milliseconds since 1970.
    pub at_ms: u64,
    /// The time until the key expires, in milliseconds.
    pub left_ms: u64,
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, thiserror::Error)]
#[serde(from = "ReceivedError")]
#[error("{message}")]
pub struct WireError {
    /// The machine-readable error code.
    pub code: ErrorCode,
    /// The message for users: the cause and, if it is not obvious, the solution.
    pub message: String,
    /// The kind of the error, where the code does not tell it.
    pub refusal: Option<Refusal>,
}

impl WireError {
    /// Creates an error from a code and a message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), refusal: None }
    }

    /// An error whose message is the opening of `refusal`, followed by `detail`.
    pub fn refused(code: ErrorCode, refusal: Refusal, detail: impl fmt::Display) -> Self {
        Self { code, message: format!("{}{detail}", refusal.opening()), refusal: Some(refusal) }
    }

    /// An error that may have been written by another program, so that only its message tells its kind.
    #[must_use]
    pub fn received(code: ErrorCode, message: String) -> Self {
        Self { code, refusal: Refusal::of(&message), message }
    }
}

#[derive(Deserialize)]
struct ReceivedError {
    code: ErrorCode,
    message: String,
}

impl From<ReceivedError> for WireError {
    fn from(ReceivedError { code, message }: ReceivedError) -> Self {
        Self::received(code, message)
    }
}

impl From<WireError> for Response {
    fn from(error: WireError) -> Self {
        Self { body: Err(error), id: None }
    }
}

impl Response {
    /// Decodes one line, without its line end.
    ///
    /// # Errors
    /// The line is not a valid response; the message has the reason.
    pub fn decode(line: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(line)
    }

    /// Appends the response to a `get`. Unlike [`encode`](Self::encode), this function only borrows the value.
    pub fn encode_value(value: Option<&[u8]>, id: Option<&RequestId>, out: &mut Vec<u8>) {
        write_value(out, value);
        write_id(out, id);
        out.extend_from_slice(b"}\n");
    }

    /// Appends the response as one line, including the line end.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match &self.body {
            Ok(Answer::Null | Answer::Expiry(None)) => write_value(out, None),
            Ok(Answer::Bool(true)) => out.extend_from_slice(b"{\"ok\":true"),
            Ok(Answer::Bool(false)) => out.extend_from_slice(b"{\"ok\":false"),
            Ok(Answer::Bytes(bytes)) => write_value(out, Some(bytes)),
            Ok(Answer::Number(number)) => write_serialized(out, "ok", number),
            Ok(Answer::Expiry(Some(TimeLeft { left_ms, .. }))) => write_serialized(out, "ok", left_ms),
            Ok(Answer::Page(page)) => {
                out.extend_from_slice(b"{\"ok\":");
                page.encode(out);
            }
            Ok(Answer::Info(info)) => write_serialized(out, "ok", info),
            Ok(Answer::Part(part)) => {
                out.extend_from_slice(b"{\"ok\":");
                part.encode(out);
            }
            Err(error) => write_serialized(out, "error", &SentError::of(error)),
        }
        write_id(out, self.id.as_ref());
        out.extend_from_slice(b"}\n");
    }
}

/// An error as it is sent. Inside of the server, the errors of shards have the code `wrong_value`, so that they do not
/// count as its failures.
#[derive(Serialize)]
struct SentError<'a> {
    code: &'static str,
    message: &'a str,
}

impl<'a> SentError<'a> {
    fn of(WireError { code, message, refusal }: &'a WireError) -> Self {
        let code = match (code, refusal) {
            (ErrorCode::WrongValue, Some(Refusal::Moved)) => "moved",
            (ErrorCode::WrongValue, Some(Refusal::ClusterDown)) => ErrorCode::NoLeader.as_str(),
            _ => code.as_str(),
        };
        Self { code, message }
    }
}

/// Appends a response with a value or null, without the closing brace.
fn write_value(out: &mut Vec<u8>, value: Option<&[u8]>) {
    match value {
        None => out.extend_from_slice(b"{\"ok\":null"),
        Some(bytes) => {
            out.push(b'{');
            text::write_field(out, "ok", bytes);
        }
    }
}

/// The JSON fields of a response. Unknown fields are ignored.
#[derive(Deserialize)]
struct Fields {
    #[serde(default, deserialize_with = "present")]
    ok: Option<Answer>,
    ok64: Option<Base64>,
    error: Option<WireError>,
    id: Option<RequestId>,
}

/// Reads `ok` as `Some`, even if its value is null.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Answer>, D::Error> {
    Answer::deserialize(deserializer).map(Some)
}

impl TryFrom<Fields> for Response {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, &'static str> {
        let body = match fields {
            Fields { ok: Some(result), ok64: None, error: None, .. } => Ok(result),
            Fields { ok: None, ok64: Some(Base64(bytes)), error: None, .. } => Ok(Answer::Bytes(bytes)),
            Fields { ok: None, ok64: None, error: Some(error), .. } => Err(error),
            _ => return Err("a response has exactly one of `ok`, `ok64` and `error`"),
        };
        Ok(Self { body, id: fields.id })
    }
}

/// The JSON fields of an object-valued result, which is a scan page, a backup part or an `info` response.
#[derive(Deserialize)]
struct ObjectFields {
    entries: Option<Vec<Entry>>,
    cursor: Option<String>,
    // `file`, `data64` and `end` belong to a backup part. They accept any JSON type, so that an unknown field with the
    // same name in a scan page does not cause a decoding error.
    file: Option<Value>,
    data64: Option<Value>,
    end: Option<Value>,
    /// All other fields, which are the sections of an `info` response. A section therefore can't be named like one of
    /// the fields above.
    #[serde(flatten)]
    others: serde_json::Map<String, Value>,
}

impl ObjectFields {
    fn into_result(self) -> serde_json::Result<Answer> {
        let no_others = self.others.is_empty();
        Ok(match (self.entries, self.cursor, self.file, self.data64, self.end) {
            (Some(entries), cursor, ..) => Answer::Page(Page { entries, cursor }),
            (None, None, Some(name), None, None) if no_others => Answer::Part(BackupPart::File(from_value(name)?)),
            (None, None, None, Some(data), None) if no_others => {
                Answer::Part(BackupPart::Data(from_value::<Base64>(data)?.0))
            }
            (None, None, None, None, Some(end)) if no_others => Answer::Part(BackupPart::End(from_value(end)?)),
            (None, None, None, None, None) => Answer::Info(from_value(self.others.into())?),
            _ => return Err(Error::custom("the object is not a page, a part of a backup or the result of `info`")),
        })
    }
}

impl<'de> Deserialize<'de> for Answer {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Any;
        impl<'de> Visitor<'de> for Any {
            type Value = Answer;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("null, a string, a whole number, true, false, or the object of a known verb")
            }

            fn visit_unit<E: Error>(self) -> Result<Answer, E> {
                Ok(Answer::Null)
            }

            fn visit_bool<E: Error>(self, value: bool) -> Result<Answer, E> {
                Ok(Answer::Bool(value))
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Answer, E> {
                Ok(Answer::Number(number))
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Answer, E> {
                i64::try_from(number).map(Answer::Number).map_err(|_| E::custom("the number is out of range"))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Answer, A::Error> {
                ObjectFields::deserialize(MapAccessDeserializer::new(map))?.into_result().map_err(A::Error::custom)
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Answer, E> {
                Ok(Answer::Bytes(text.as_bytes().to_vec()))
            }
        }
        deserializer.deserialize_any(Any)
    }
}
