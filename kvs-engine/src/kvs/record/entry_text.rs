//! Writes and reads a key or a value in the form of [`text`], with the fast escapes of records. The entries of a Raft log
//! consist mostly of such strings.
//!
//! Invariant: [`append`] writes exactly the bytes of [`text::serialize`], and whatever [`parse`] returns,
//! [`text::deserialize`] returns too.

use base64::Engine as _;

use kvs_escapes::{escape, string_end, unescape};

use super::{BASE64, append_base64_digits};
use crate::interface::text;

const BEFORE_BASE64: &[u8] = br#"{"base64":""#;
const AFTER_BASE64: &[u8] = br#""}"#;

/// Appends the bytes as one JSON value.
pub fn append(bytes: &[u8], json: &mut Vec<u8>) {
    let start = json.len();
    json.push(b'"');
    if text::has_few_escapes(bytes) && escape(bytes, usize::MAX, json) {
        return json.push(b'"');
    }

    json.truncate(start);
    json.extend_from_slice(BEFORE_BASE64);
    append_base64_digits(json, bytes);
    json.extend_from_slice(AFTER_BASE64);
}

/// Decodes the first value of `json`, which is a part of valid JSON. Also returns the rest. `None` if the value is not
/// valid, and for base64 with spaces or escapes.
#[must_use]
pub fn parse(json: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let Some(inside) = json.strip_prefix(b"\"") else { return parse_base64(json) };
    let plain_bytes = memchr::memchr2(b'"', b'\\', inside)?;
    if inside[plain_bytes] == b'"' {
        return Some((inside[..plain_bytes].to_vec(), &inside[plain_bytes + 1..]));
    }

    let end = plain_bytes + string_end(&inside[plain_bytes..])?;
    let mut bytes = Vec::new();
    unescape(&inside[..end], &mut bytes).then(|| (bytes, &inside[end + 1..]))
}

fn parse_base64(json: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let inside = json.strip_prefix(BEFORE_BASE64)?;
    let (digits, rest) = inside.split_at(memchr::memchr(b'"', inside)?);
    Some((BASE64.decode(digits).ok()?, rest.strip_prefix(AFTER_BASE64)?))
}
