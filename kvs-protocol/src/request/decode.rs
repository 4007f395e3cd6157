//! Decodes the outer object of a request, which holds the verb, the id, the database and the shard. Also decodes
//! the changes of a batch.
//!
//! Invariants:
//! * unknown, missing and repeated fields are refused, whether or not the request has an `id`;
//! * decoding takes one pass and builds no tree of JSON values, so the length of the line bounds the memory use;
//! * an error quotes only a short part of the input, so the response to a long invalid line is short;
//! * a line that is not a JSON object is [`ErrorCode::Malformed`] and ends the connection. Otherwise a web page could
//!   send requests in the body of an HTTP POST, because the server would skip the HTTP headers as invalid lines;
//! * if a line is a valid JSON object but an invalid request, the connection stays open. This holds even if the object
//!   contains a number or a string that no Rust type can represent.

use std::fmt;

use serde::Deserialize;
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::body::{Body, cause_of};
use super::options::{Database, ShardNumber};
use super::visitors::{STRING, Seed, next_name, put, quoted, visit_line};
use super::{Action, Change, Condition, Expiry, Request, Update, Verb, VerbName};
use crate::error_code::ErrorCode;
use crate::id::RequestId;
use crate::limits::MAX_BATCH_CHANGES;
use crate::response::{Response, WireError};

/// The error for an invalid element of a batch.
const INVALID_BATCH_ELEMENT: &str = "a change in a batch is `{\"set\":{..}}` or `{\"rm\":{..}}`";
/// The error for an element of a batch that names a database.
const DATABASE_IN_BATCH: &str = "all changes of a batch are in one database; put `db` beside `batch`";

/// Decodes a line, or returns the error response.
pub(super) fn parse(line: &[u8]) -> Result<Request, Response> {
    let envelope =
        visit_line(line, EnvelopeVisitor { is_change: false }).map_err(|error| error_response(&error, line))?;
    let Envelope { verb, id, database, shard, unknown, changes } = envelope;
    let (code, message) = match (verb, unknown) {
        (Some(_), None) if changes > MAX_BATCH_CHANGES => {
            (ErrorCode::TooLarge, format!("batch of {changes} changes is larger than the limit of {MAX_BATCH_CHANGES}"))
        }
        (Some(verb), None) => return Ok(Request { verb, id, database, shard }),
        (Some(_), Some(word)) => (ErrorCode::InvalidRequest, format!("unknown field {}", quoted(&word))),
        (None, Some(word)) => {
            (ErrorCode::UnknownVerb, format!("unknown verb {}; use one of {}", quoted(&word), verbs()))
        }
        (None, None) => (ErrorCode::InvalidRequest, format!("a request has no verb; use one of {}", verbs())),
    };
    Err(Response { body: Err(WireError::new(code, message)), id })
}

// This block is here instead of in `verb.rs`, so that `verb.rs` does not depend on the parser.
impl Change {
    /// Decodes a single change on a line, in the format of a batch.
    ///
    /// # Errors
    /// A message that explains why the line is invalid.
    pub fn decode(line: &[u8]) -> Result<Self, String> {
        let no_change =
            || "expected {\"set\":{\"key\":\"..\",\"value\":\"..\"}} or {\"rm\":{\"key\":\"..\"}}".to_owned();
        match parse(line) {
            Ok(Request { verb, id: None, database: None, shard: None }) => Self::of(verb).ok_or_else(no_change),
            // Replace the `UnknownVerb` message. It lists all verbs, and most of them are not allowed in a batch.
            Ok(_) | Err(Response { body: Err(WireError { code: ErrorCode::UnknownVerb, .. }), .. }) => Err(no_change()),
            Err(response) => Err(response.body.err().map_or_else(String::new, |error| error.message)),
        }
    }

    /// Converts a verb to a batch change; `None` if a batch can't contain the verb.
    fn of(verb: Verb) -> Option<Self> {
        Some(match verb {
            Verb::Set { key, value } => Self::Set { key, value },
            Verb::Remove { key } => Self::Remove { key },
            // Refuse the field `old` in a batch, even as `"old":false`. `Condition::Always` implies that the request
            // had this field, because a `set` without `if` and `old` decodes to `Verb::Set`.
            Verb::SetIf { key, value, condition, old: false } if condition != Condition::Always => {
                let action = Action::Set { value, expiry: Expiry::Never };
                Self::Update(Box::new(Update { key, condition: condition.into(), action }))
            }
            Verb::Update(update) if matches!(update.action, Action::Set { .. } | Action::Remove) => {
                Self::Update(update)
            }
            _ => return None,
        })
    }
}

/// Lists the verbs for users, in error messages.
fn verbs() -> String {
    let names = VerbName::ALL.iter().filter(|name| !name.is_maintenance());
    names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// The response to a line that could not be decoded.
fn error_response(error: &serde_json::Error, line: &[u8]) -> Response {
    if let Some(cause) = json_syntax_error(line) {
        let message = format!("the line is not a JSON object: {cause}");
        return Response { body: Err(WireError::new(ErrorCode::Malformed, message)), id: None };
    }
    // Parses the line again, only for its id. This is slow, but happens only for invalid requests.
    #[derive(Deserialize)]
    struct OnlyId {
        id: Option<RequestId>,
    }
    let object = line.iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b'{');
    let code = if object { ErrorCode::InvalidRequest } else { ErrorCode::Malformed };
    let id = serde_json::from_slice::<OnlyId>(line).ok().and_then(|only| only.id);
    Response { body: Err(WireError::new(code, cause_of(error))), id }
}

/// Returns the JSON syntax error of a line, or `None` if the line is valid JSON. The line must be parsed again for
/// this, because the request parser also fails on some valid JSON, such as `1e999` or `"\ud800"`.
fn json_syntax_error(line: &[u8]) -> Option<String> {
    if let Err(error) = std::str::from_utf8(line) {
        return Some(format!("it is not UTF-8, at byte {}", error.valid_up_to() + 1));
    }
    serde_json::from_slice::<IgnoredAny>(line).err().map(|error| cause_of(&error))
}

/// A name in a request's outer object.
enum OuterName {
    Id,
    Database,
    Shard,
    Verb(VerbName),
    Unknown(String),
}

fn outer_name(word: &str) -> OuterName {
    match VerbName::ALL.iter().find(|name| name.as_str() == word) {
        Some(name) => OuterName::Verb(*name),
        None if word == "id" => OuterName::Id,
        None if word == "db" => OuterName::Database,
        None if word == "shard" => OuterName::Shard,
        None => OuterName::Unknown(word.to_owned()),
    }
}

/// The outer object of a request, before it is checked.
struct Envelope {
    verb: Option<Verb>,
    id: Option<RequestId>,
    database: Option<u8>,
    shard: Option<u32>,
    /// The first name that is not a verb, `id`, `db` or `shard`.
    unknown: Option<String>,
    /// The total number of changes in the batch. `verb` stores at most `MAX_BATCH_CHANGES` of them.
    changes: usize,
}

/// Reads a request, or a change of a batch, which has the same format.
struct EnvelopeVisitor {
    /// Whether this request is an element of a batch. A nested batch is refused before it is read, because every nested
    /// batch could contain the maximum number of changes.
    is_change: bool,
}

impl<'de> Visitor<'de> for EnvelopeVisitor {
    type Value = Envelope;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a request object")
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Envelope, E> {
        Err(E::invalid_type(STRING, &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Envelope, A::Error> {
        let mut envelope = Envelope { verb: None, id: None, database: None, shard: None, unknown: None, changes: 0 };
        // Many programs write null for a missing value.
        let mut id: Option<Option<RequestId>> = None;
        while let Some(name) = next_name(&mut map, |word| Ok(outer_name(word)))? {
            let verb = match name {
                OuterName::Id => {
                    put(&mut id, map.next_value()?, "id")?;
                    continue;
                }
                OuterName::Database if self.is_change => return Err(Error::custom(DATABASE_IN_BATCH)),
                OuterName::Database => {
                    put(&mut envelope.database, map.next_value_seed(Seed(Database { takes_null: false }))?, "db")?;
                    continue;
                }
                OuterName::Shard if self.is_change => return Err(Error::custom(INVALID_BATCH_ELEMENT)),
                OuterName::Shard => {
                    put(&mut envelope.shard, map.next_value_seed(Seed(ShardNumber))?, "shard")?;
                    continue;
                }
                OuterName::Unknown(word) => {
                    map.next_value::<IgnoredAny>()?;
                    envelope.unknown.get_or_insert(word);
                    continue;
                }
                OuterName::Verb(VerbName::Batch) if self.is_change => return Err(Error::custom(INVALID_BATCH_ELEMENT)),
                OuterName::Verb(VerbName::Batch) => {
                    let (list, count) = map.next_value_seed(Seed(Changes))?;
                    envelope.changes = count;
                    Verb::Batch(list)
                }
                OuterName::Verb(VerbName::Log) => Verb::Log(next_arguments(&mut map)?),
                OuterName::Verb(VerbName::Compact) => Verb::Compact(next_arguments(&mut map)?),
                OuterName::Verb(name) => map.next_value_seed(Seed(Body(name)))?,
            };
            if envelope.verb.replace(verb).is_some() {
                return Err(Error::custom("a request must have only one verb"));
            }
        }
        envelope.id = id.flatten();
        Ok(envelope)
    }
}

/// Reads arguments with their derived parser. Its error is left out, because it could quote a long part of the input.
fn next_arguments<'de, A: MapAccess<'de>, T: Deserialize<'de>>(map: &mut A) -> Result<T, A::Error> {
    map.next_value().map_err(|_| Error::custom("the request has an unknown or invalid field"))
}

/// Reads the array after `batch`, and returns the changes and their number. Changes beyond `MAX_BATCH_CHANGES` are
/// counted but not stored.
struct Changes;

impl<'de> Visitor<'de> for Changes {
    type Value = (Vec<Change>, usize);

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array of `{\"set\":{..}}` and `{\"rm\":{..}}`")
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(STRING, &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while list.len() < MAX_BATCH_CHANGES
            && let Some(envelope) = sequence.next_element_seed(Seed(EnvelopeVisitor { is_change: true }))?
        {
            let verb = envelope.verb.filter(|_| envelope.id.is_none() && envelope.unknown.is_none());
            list.push(verb.and_then(Change::of).ok_or_else(|| Error::custom(INVALID_BATCH_ELEMENT))?);
        }
        let mut count = list.len();
        while count >= MAX_BATCH_CHANGES && sequence.next_element::<IgnoredAny>()?.is_some() {
            count += 1;
        }
        Ok((list, count))
    }
}
