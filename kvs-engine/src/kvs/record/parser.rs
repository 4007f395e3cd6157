//! Parses records. The parser accepts the JSON that [`encode`](super::encode) and compactions write, and nothing else.
//!
//! Every get parses a record, so the parser only finds the ends of strings and builds no values. Callers must verify
//! the checksum of a payload first.
//!
//! Invariant: parsing an encoded write returns that write.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use kvs_escapes::unescape;

use crate::interface::kind::Kind;
use crate::pages::head::field_times::{self, FieldTimes};
use crate::pages::head::paged_length;

/// The prefix of a batch's record.
pub(crate) const BEFORE_BATCH: &[u8] = br#"{"batch":["#;
pub(super) const AFTER_BATCH: &[u8] = b"]}";
const BEFORE_SET: &[u8] = br#"{"set":{"#;
/// The start of the type field, which comes first in a set.
pub(super) const TYPE: &str = r#""type":""#;
/// The name of the expiry field, which comes before the key.
pub(super) const EXPIRY: &str = r#""expiresAtMs":"#;
const BEFORE_REMOVAL: &[u8] = br#"{"rm":{"#;
const KEY: &[u8; 7] = br#""key":""#;
const KEY64: &[u8; 9] = br#""key64":""#;
/// The short form of a set: `["k","v"]`.
const BEFORE_PAIR: &[u8] = br#"[""#;

/// Whether a record is one set, judged by its first bytes.
pub(crate) fn is_single_set(payload: &[u8]) -> bool {
    payload.starts_with(BEFORE_SET) || payload.starts_with(BEFORE_PAIR)
}

/// Why the payload of an intact line is not a valid record, or not the expected one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecordError {
    #[error("the record is not JSON as this engine writes it")]
    Shape,
    #[error("a string of the record is damaged")]
    Json,
    #[error("the record's base64 is damaged: {0}")]
    Base64(#[from] base64::DecodeError),
    #[error("the record has more mutations than a batch can have")]
    Long,
    #[error("the index points to another record")]
    Misplaced,
}

/// A string in a record, in its encoded form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Text<'a> {
    /// A JSON string without escapes.
    Plain(&'a [u8]),
    /// A JSON string with escapes.
    Escaped(&'a [u8]),
    /// A JSON string at the end of a record. It is searched for escapes only if it is needed.
    Unsearched(&'a [u8]),
    /// Bytes that are encoded in base64.
    Base64(&'a [u8]),
}

impl<'a> Text<'a> {
    /// Parses a string. `rest` begins after the opening quote. Returns the string and the bytes after the closing
    /// quote, or `None` if that quote is missing.
    pub(crate) fn first(rest: &'a [u8], is_base64: bool) -> Option<(Self, &'a [u8])> {
        let (mut from, mut is_escaped) = (0, false);
        let end = loop {
            let place = from + memchr::memchr2(b'"', b'\\', rest.get(from..)?)?;
            if rest[place] == b'"' {
                break place;
            }
            (from, is_escaped) = (place + 2, true);
        };
        Some((Self::of(&rest[..end], is_base64, is_escaped), &rest[end + 1..]))
    }

    /// Finds out whether the string has escapes. Refuses a quotation mark before the first one.
    #[inline]
    fn searched(self) -> Result<Self, RecordError> {
        let Self::Unsearched(raw) = self else { return Ok(self) };
        match memchr::memchr2(b'"', b'\\', raw).map(|place| raw[place]) {
            None => Ok(Self::Plain(raw)),
            Some(b'\\') => Ok(Self::Escaped(raw)),
            Some(_) => Err(RecordError::Shape),
        }
    }

    fn of(raw: &'a [u8], is_base64: bool, is_escaped: bool) -> Self {
        match (is_base64, is_escaped) {
            (true, _) => Self::Base64(raw),
            (false, true) => Self::Escaped(raw),
            (false, false) => Self::Plain(raw),
        }
    }

    /// Decodes the string.
    pub(crate) fn to_bytes(self) -> Result<Cow<'a, [u8]>, RecordError> {
        let searched = self.searched()?;
        if let Self::Plain(raw) = searched {
            return Ok(Cow::Borrowed(raw));
        }
        let mut bytes = Vec::new();
        searched.decode(&mut bytes)?;
        Ok(Cow::Owned(bytes))
    }

    /// Decodes the string, and replaces the contents of `space` if the result is not a part of the record.
    pub(crate) fn decode<'b>(self, space: &'b mut Vec<u8>) -> Result<&'b [u8], RecordError>
    where
        'a: 'b,
    {
        space.clear();
        match self.searched()? {
            Self::Plain(raw) => return Ok(raw),
            Self::Base64(raw) => BASE64.decode_vec(raw, space)?,
            Self::Escaped(raw) if unescape(raw, space) => {}
            Self::Escaped(_) | Self::Unsearched(_) => return Err(RecordError::Json),
        }
        Ok(space)
    }

    /// Whether the decoded string equals these bytes.
    pub(super) fn is(self, bytes: &[u8]) -> Result<bool, RecordError> {
        match self {
            Self::Plain(raw) => Ok(raw == bytes),
            Self::Base64(raw) if raw.len() != bytes.len().div_ceil(3) * 4 => Ok(false),
            other => Ok(*other.to_bytes()? == *bytes),
        }
    }
}

/// One mutation of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Element<'a> {
    pub(crate) key: Text<'a>,
    /// The new value; `None` for a removal.
    pub(crate) value: Option<Text<'a>>,
    /// When the key expires, in milliseconds since 1970; `None` if the key never expires.
    pub(crate) expires_at: Option<u64>,
    pub(crate) kind: Kind,
    /// The mutation's JSON text: the whole payload, or an element of a batch.
    pub(crate) json: &'a [u8],
}

impl<'a> Element<'a> {
    /// Parses the first mutation of `rest`; returns the mutation and the remaining bytes. If `is_last` is true, the
    /// mutation must end exactly at the end of `rest`.
    #[inline]
    fn first(rest: &'a [u8], is_last: bool) -> Option<(Self, &'a [u8])> {
        let (mut kind, mut expires_at) = (Kind::String, None);
        let (key, value, behind) = if let Some(body) = rest.strip_prefix(BEFORE_PAIR) {
            let (key, body) = Text::first(body, false)?;
            let (value, behind) = value(body.strip_prefix(br#",""#)?, false, is_last, b"]")?;
            (key, Some(value), behind)
        } else if let Some(mut body) = rest.strip_prefix(BEFORE_SET) {
            if !body.starts_with(KEY) {
                (kind, expires_at, body) = optional_fields(body)?;
            }
            let (is_base64, body) = field(body, KEY, KEY64)?;
            let (key, body) = Text::first(body, is_base64)?;
            let (is_base64, body) = field(body, br#","value":""#, br#","value64":""#)?;
            let (value, behind) = value(body, is_base64, is_last, b"}}")?;
            (key, Some(value), behind)
        } else {
            let (is_base64, body) = field(rest.strip_prefix(BEFORE_REMOVAL)?, KEY, KEY64)?;
            let (key, body) = Text::first(body, is_base64)?;
            (key, None, body.strip_prefix(b"}}")?)
        };
        let is_whole = !is_last || behind.is_empty();
        is_whole.then(|| (Self { key, value, expires_at, kind, json: &rest[..rest.len() - behind.len()] }, behind))
    }

    /// Refuses a value that ends before its record does, as with an unknown field after it. If the value has an escape
    /// before that end, only decoding reports it.
    pub(super) fn check_value_end(&self) -> Result<(), RecordError> {
        match self.value {
            Some(Text::Unsearched(raw) | Text::Base64(raw)) => Text::Unsearched(raw).searched().map(drop),
            _ => Ok(()),
        }
    }

    /// The times at the start of a hash's head. Decodes no more than these.
    #[inline]
    pub(crate) fn field_times(&self) -> Option<FieldTimes> {
        match self.value.filter(|_| self.kind == Kind::Hash)? {
            Text::Plain(raw) | Text::Escaped(raw) | Text::Unsearched(raw) => FieldTimes::of(self.kind, raw),
            // `@` is encoded as `Q`, and a digit is not.
            Text::Base64(raw @ [b'Q', ..]) => {
                let start = raw.get(..FieldTimes::MAX_BYTES.div_ceil(3) * 4).unwrap_or(raw);
                FieldTimes::of(self.kind, &BASE64.decode(start).ok()?)
            }
            Text::Base64(_) => None,
        }
    }

    /// See [`Held::is_paged`](crate::Held::is_paged). Such a head needs neither escapes nor base64.
    #[inline]
    pub(crate) fn is_paged(&self) -> bool {
        self.paged_length().is_some()
    }

    /// The length of a [paged](Self::is_paged) string.
    #[inline]
    pub(crate) fn paged_length(&self) -> Option<usize> {
        match self.value {
            Some(Text::Plain(raw) | Text::Unsearched(raw)) => paged_length(self.kind, raw),
            _ => None,
        }
    }

    /// The type that clients see.
    pub(crate) fn client_kind(&self) -> Kind {
        if self.is_paged() { Kind::String } else { self.kind }
    }

    /// Whether it stores a list or a sorted set.
    pub(crate) fn is_queue(&self) -> bool {
        matches!(self.client_kind(), Kind::List | Kind::SortedSet)
    }

    /// See [`field_times::first_expiry`].
    pub(crate) fn first_expiry(&self) -> Option<u64> {
        field_times::first_expiry(self.expires_at, self.field_times())
    }

    /// See [`field_times::ends_at`].
    pub(crate) fn ends_at(&self) -> Option<u64> {
        field_times::ends_at(self.expires_at, self.field_times())
    }

    /// The mutation's JSON in the shortest form. A set with base64, a type or an expiry keeps its long form, because
    /// it needs field names.
    pub(crate) fn shortest(&self) -> Cow<'a, [u8]> {
        match (self.key, self.value.filter(|_| self.expires_at.is_none() && self.kind == Kind::String)) {
            (
                Text::Plain(key) | Text::Escaped(key),
                Some(Text::Plain(value) | Text::Escaped(value) | Text::Unsearched(value)),
            ) => Cow::Owned([BEFORE_PAIR, key, br#"",""#, value, br#""]"#].concat()),
            _ => Cow::Borrowed(self.json),
        }
    }
}

/// Parses the type and the expiry time at the start of a set. Also returns the bytes after these fields.
fn optional_fields(mut body: &[u8]) -> Option<(Kind, Option<u64>, &[u8])> {
    let mut kind = Kind::String;
    if let Some(name) = body.strip_prefix(TYPE.as_bytes()) {
        let after = |kind: Kind| Some((kind, name.strip_prefix(kind.name().as_bytes())?.strip_prefix(b"\",")?));
        (kind, body) = Kind::ALL.into_iter().filter(|kind| *kind != Kind::String).find_map(after)?;
    }
    match body.strip_prefix(EXPIRY.as_bytes()) {
        Some(time) => number(time).map(|(at, behind)| (kind, Some(at), behind)),
        None => Some((kind, None, body)),
    }
}

/// Parses a number followed by a comma, in the form that `encode` writes. Returns the number and the bytes after the
/// comma.
fn number(rest: &[u8]) -> Option<(u64, &[u8])> {
    let (digits, behind) = rest.split_at(memchr::memchr(b',', rest)?);
    let number = std::str::from_utf8(digits).ok()?.parse::<u64>().ok()?;
    matches!(digits, [b'0'] | [b'1'..=b'9', ..]).then_some((number, &behind[1..]))
}

/// Parses a field's name, including the opening quotation mark of its value. Returns whether the value is base64, and
/// the remaining bytes. The lengths are const generics, so that the comparisons are inlined instead of calling
/// `memcmp`.
fn field<'a, const P: usize, const B: usize>(
    rest: &'a [u8],
    plain: &[u8; P],
    base64: &[u8; B],
) -> Option<(bool, &'a [u8])> {
    match rest.strip_prefix(plain) {
        Some(value) => Some((false, value)),
        None => Some((true, rest.strip_prefix(base64)?)),
    }
}

/// Parses the value of a set, which must be followed by `end`. Returns the value and the bytes after `end`.
fn value<'a, const E: usize>(
    body: &'a [u8],
    is_base64: bool,
    is_last: bool,
    end: &[u8; E],
) -> Option<(Text<'a>, &'a [u8])> {
    if is_last {
        // The string ends where the record ends, so no search for the closing quote is needed.
        let raw = body.strip_suffix(end)?.strip_suffix(b"\"")?;
        return Some((if is_base64 { Text::Base64(raw) } else { Text::Unsearched(raw) }, &[]));
    }
    let (text, behind) = Text::first(body, is_base64)?;
    Some((text, behind.strip_prefix(end)?))
}

/// Iterates over the mutations of a record. Ends after the first error.
#[derive(Debug, Clone)]
pub(crate) struct Elements<'a> {
    /// The bytes that are not parsed yet; `None` after the last mutation.
    rest: Option<&'a [u8]>,
    pub(crate) is_batch: bool,
}

impl<'a> Elements<'a> {
    pub(crate) fn of(payload: &'a [u8]) -> Self {
        let batch = payload.strip_prefix(BEFORE_BATCH).and_then(|rest| rest.strip_suffix(AFTER_BATCH));
        Self { rest: Some(batch.unwrap_or(payload)), is_batch: batch.is_some() }
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = Result<Element<'a>, RecordError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let Some((element, behind)) = Element::first(self.rest.take()?, !self.is_batch) else {
            return Some(Err(RecordError::Shape));
        };
        match behind.split_first() {
            None => {}
            Some((b',', rest)) => self.rest = Some(rest),
            Some(_) => return Some(Err(RecordError::Shape)),
        }
        Some(Ok(element))
    }
}
