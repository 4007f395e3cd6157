//! Encodes writes as records, and splits records into their mutations. A record is the JSON payload of one line of the
//! log: `{"set":…}`, `{"rm":…}` or `{"batch":[…]}`. A set begins with the type, unless the value is a string, and
//! then with the expiry time, if the key expires. This module does no I/O.
//!
//! Keys and values are arbitrary bytes. They are stored as JSON strings (`key`, `value`) if they are valid UTF-8, and
//! as base64 (`key64`, `value64`) otherwise. A long value that is full of escapes is stored as base64 too. Newlines
//! are escaped, so a record never contains one. If both the
//! key and the value are UTF-8 and the set has no other field, a compaction rewrites it in the short form `["k","v"]`.
//! The short form saves 22 bytes for each set, which is a tenth of the log if values are short.

pub mod entry_text;
mod parser;

use std::borrow::Cow;
use std::collections::HashSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::execution::draft::{Change, Content, ContentChange};
use crate::interface::kind::Kind;
use crate::interface::limits::MAX_BATCH_OPERATIONS;
use crate::interface::operation::Mutation;
use crate::interface::text::max_escape_bytes;
use crate::log::format::frame::OVERHEAD_BYTES;
use crate::log::format::group;
use crate::pages::head::field_times::{self, FieldTimes};
use crate::pages::head::paged_length;
use parser::{AFTER_BATCH, EXPIRY, TYPE};
pub(crate) use parser::{BEFORE_BATCH, Element, Elements, RecordError, Text, is_single_set};

/// The buffer space that is allocated for a record in addition to its key and value, in bytes. It covers the JSON
/// syntax, the type, the expiry time and a few escapes.
const ROOM_BYTES: usize = 96;
/// If a record has at most this many keys, `parts` finds duplicates by comparing all pairs. For so few keys, that is
/// faster than a hash set.
const FEW_PARTS: usize = 16;
/// The overhead of a batch's line: the frame and the enclosing JSON. Each element is counted with a comma, but the last
/// one has none, so one byte is subtracted.
const BATCH_OVERHEAD_BYTES: usize = OVERHEAD_BYTES + BEFORE_BATCH.len() + AFTER_BATCH.len() - 1;

/// A set or a removal of one key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Write<'a> {
    pub(crate) key: &'a [u8],
    /// The new value; `None` removes the key.
    pub(crate) value: Option<&'a [u8]>,
    /// When the key expires, in milliseconds since 1970.
    pub(crate) expires_at: Option<u64>,
    pub(crate) kind: Kind,
    /// The same value in memory, for the resident of the key.
    pub(crate) content: Option<&'a Content>,
}

impl<'a> Write<'a> {
    /// The write of a content, whose [text](Content::text) is `value`.
    pub(crate) fn of_content((key, content): &'a ContentChange, value: Option<&'a [u8]>) -> Self {
        let Some(content) = content else { return Self::plain(key, None) };
        Self { key, value, expires_at: content.expires_at, kind: content.kind, content: Some(content) }
    }

    /// The set of a string that never expires, or a removal.
    pub(crate) fn plain(key: &'a [u8], value: Option<&'a [u8]>) -> Self {
        Self { key, value, expires_at: None, kind: Kind::String, content: None }
    }

    /// The buffer space that nearly always suffices for the record, in bytes. Base64 needs four bytes for three.
    pub(crate) fn usual_record_bytes(&self) -> usize {
        self.key.len() + self.value.map_or(0, |value| value.len() / 3 * 4) + ROOM_BYTES
    }

    #[inline]
    pub(crate) fn field_times(&self) -> Option<FieldTimes> {
        FieldTimes::of(self.kind, self.value?)
    }

    /// Whether it stores a list or a sorted set.
    #[inline]
    pub(crate) fn is_queue(&self) -> bool {
        matches!(self.kind, Kind::List | Kind::SortedSet)
            && self.value.is_some_and(|value| paged_length(self.kind, value).is_none())
    }

    /// See [`field_times::first_expiry`].
    #[inline]
    pub(crate) fn first_expiry(&self) -> Option<u64> {
        field_times::first_expiry(self.expires_at, self.field_times())
    }
}

impl<'a> From<&'a Mutation> for Write<'a> {
    fn from(mutation: &'a Mutation) -> Self {
        Self::plain(mutation.key(), mutation.value())
    }
}

impl<'a> From<&'a Change> for Write<'a> {
    fn from((key, held): &'a Change) -> Self {
        let Some(held) = held else { return Self::plain(key, None) };
        Self { key, value: Some(&held.value), expires_at: held.expires_at, kind: held.kind, content: None }
    }
}

/// Encodes one write as a record.
pub(crate) fn encode<'a>(write: impl Into<Write<'a>>) -> Vec<u8> {
    let mut payload = Vec::new();
    encode_into(write.into(), &mut payload);
    payload
}

/// Like [`encode`], but replaces the contents of a buffer.
pub(crate) fn encode_into(write: Write<'_>, payload: &mut Vec<u8>) {
    payload.clear();
    payload.reserve(write.usual_record_bytes());
    append(write, payload);
}

/// Like [`encode`], but appends to a buffer.
pub(crate) fn append(write: Write<'_>, payload: &mut Vec<u8>) {
    let Write { key, value, expires_at, kind, .. } = write;
    match value {
        Some(value) => {
            payload.extend_from_slice(br#"{"set":{"#);
            if kind != Kind::String {
                for part in [TYPE, kind.name(), "\","] {
                    payload.extend_from_slice(part.as_bytes());
                }
            }
            if let Some(at) = expires_at {
                payload.extend_from_slice(EXPIRY.as_bytes());
                serde_json::to_writer(&mut *payload, &at).expect("a number can be serialized as JSON");
                payload.push(b',');
            }
            append_field(payload, "key", key);
            payload.push(b',');
            append_field_within(payload, "value", value, max_escape_bytes(value).unwrap_or(usize::MAX));
        }
        None => {
            payload.extend_from_slice(br#"{"rm":{"#);
            append_field(payload, "key", key);
        }
    }
    payload.extend_from_slice(b"}}");
}

/// Appends a field. The value is a JSON string if the bytes are UTF-8, otherwise base64 with `64` appended to the
/// field's name.
pub(crate) fn append_field(payload: &mut Vec<u8>, name: &str, bytes: &[u8]) {
    append_field_within(payload, name, bytes, usize::MAX);
}

/// Like [`append_field`], but also uses base64 if escapes would add more than `max_escape_bytes`.
#[inline]
fn append_field_within(payload: &mut Vec<u8>, name: &str, bytes: &[u8], max_escape_bytes: usize) {
    payload.push(b'"');
    payload.extend_from_slice(name.as_bytes());
    let end_of_name = payload.len();
    payload.extend_from_slice(b"\":\"");
    if kvs_escapes::escape(bytes, max_escape_bytes, payload) {
        return payload.push(b'"');
    }

    payload.truncate(end_of_name);
    payload.extend_from_slice(b"64\":\"");
    append_base64_digits(payload, bytes);
    payload.push(b'"');
}

fn append_base64_digits(payload: &mut Vec<u8>, bytes: &[u8]) {
    let start = payload.len();
    payload.resize(start + bytes.len().div_ceil(3) * 4, 0);
    BASE64.encode_slice(bytes, &mut payload[start..]).expect("the buffer has four bytes for each three");
}

/// Combines several records into one batch record, as a compaction does with the rest of such a record. A single record
/// is returned unchanged.
pub(crate) fn join(elements: &[impl AsRef<[u8]>]) -> Vec<u8> {
    if let [alone] = elements {
        return alone.as_ref().to_vec();
    }
    let bytes: usize = elements.iter().map(|element| element.as_ref().len() + 1).sum();
    let mut payload = Vec::with_capacity(BEFORE_BATCH.len() + bytes + AFTER_BATCH.len());
    payload.extend_from_slice(BEFORE_BATCH);
    for (place, element) in elements.iter().enumerate() {
        if place > 0 {
            payload.push(b',');
        }
        payload.extend_from_slice(element.as_ref());
    }
    payload.extend_from_slice(AFTER_BATCH);
    payload
}

/// Returns the bytes that a mutation adds to the totals of live and reclaimable bytes, given the length of its JSON. In
/// a batch, the size includes the element's comma and a share of the line's overhead. So if all elements of a line are
/// live, no byte of the line counts as reclaimable. `sharing` is the number of elements that share the overhead, or
/// `None` for a mutation with its own line.
pub(crate) fn counted_bytes(json_bytes: usize, sharing: Option<usize>) -> u64 {
    let overhead_bytes = match sharing {
        Some(sharing) => 1 + BATCH_OVERHEAD_BYTES.div_ceil(sharing.max(1)),
        None => OVERHEAD_BYTES,
    };
    (json_bytes + overhead_bytes) as u64
}

/// The last mutation of one key in a record, with the decoded key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part<'a> {
    pub(crate) key: Cow<'a, [u8]>,
    pub(crate) element: Element<'a>,
}

impl Part<'_> {
    /// Whether the mutation is a set instead of a removal.
    pub(crate) fn sets(&self) -> bool {
        self.element.value.is_some()
    }
}

/// The last mutation of each key in a record, and whether the record is a batch.
///
/// # Errors
/// The payload is not a valid record.
pub(crate) fn parts(payload: &[u8]) -> Result<(Vec<Part<'_>>, bool), RecordError> {
    let elements = Elements::of(payload);
    let is_batch = elements.is_batch;
    let mut parts = Vec::with_capacity(1);
    for element in elements {
        let element = element?;
        element.check_value_end()?;
        parts.push(Part { key: element.key.to_bytes()?, element });
    }
    if parts.len() > MAX_BATCH_OPERATIONS {
        return Err(RecordError::Long);
    }
    let is_new = |place: usize| parts[..place].iter().all(|earlier| earlier.key != parts[place].key);
    let is_each_once = parts.len() <= FEW_PARTS && (1..parts.len()).all(is_new);
    if !is_each_once {
        let mut seen = HashSet::with_capacity(parts.len());
        parts.reverse();
        parts.retain(|part| seen.insert(part.key.clone()));
        parts.reverse();
    }
    Ok((parts, is_batch))
}

/// Checks that the payload of an intact line is either a record or the first line of an atomic group (see
/// `log/format/group.rs`).
///
/// # Errors
/// The reason why the payload is invalid.
pub(crate) fn check(payload: &[u8]) -> Result<(), RecordError> {
    if group::announced(payload).is_some() {
        return Ok(());
    }
    for part in parts(payload)?.0 {
        part.element.value.map(Text::to_bytes).transpose()?;
    }
    Ok(())
}

/// Whether a record has a mutation of a key. Copies no value.
pub(crate) fn has_key(payload: &[u8], key: &[u8]) -> Result<bool, RecordError> {
    Ok(last_element(payload, key)?.is_some())
}

/// The last mutation of a key in a record; `None` if the record has only other keys.
#[inline]
pub(crate) fn last_element<'a>(payload: &'a [u8], key: &[u8]) -> Result<Option<Element<'a>>, RecordError> {
    let mut last = None;
    for element in Elements::of(payload) {
        let element = element?;
        if element.key.is(key)? {
            last = Some(element);
        }
    }
    Ok(last)
}

#[cfg(test)]
mod tests;
