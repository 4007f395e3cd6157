//! Encodes and decodes byte strings in JSON. Valid UTF-8 is a plain string, such as `"key":"k"`. Other bytes are base64
//! in a field with the suffix `64`, such as `"key64":"/w=="`.
//!
//! Invariant: the encoder uses exactly one format for a given byte string, but the decoder accepts both formats.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde::de::{Deserialize, Deserializer, Error, Visitor};

/// Bytes that arrive as base64 (RFC 4648 section 4, with padding).
#[derive(Debug)]
pub(crate) struct Base64(pub(crate) Vec<u8>);

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let decode = |text: &str| STANDARD.decode(text).map(Self).map_err(|cause| format!("not base64: {cause}"));
        deserializer.deserialize_str(StrVisitor("a base64 string", decode))
    }
}

/// The bytes of a field that arrives as text or as base64.
pub(crate) fn either(text: Option<String>, base64: Option<Base64>) -> Option<Vec<u8>> {
    text.map(String::into_bytes).or_else(|| base64.map(|Base64(bytes)| bytes))
}

/// A serde visitor that accepts only a string, without copying it. The first field describes the expected input. The
/// second field is a function that converts the string or returns an error message.
pub(crate) struct StrVisitor<F>(pub(crate) &'static str, pub(crate) F);

impl<T, F: FnOnce(&str) -> Result<T, String>> Visitor<'_> for StrVisitor<F> {
    type Value = T;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        self.1(text).map_err(E::custom)
    }
}

/// Strips a leading UTF-8 byte order mark, which some programs write.
#[must_use]
pub fn without_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// Appends `"name":"text"`, or `"name64":"base64"` if the bytes are not UTF-8.
pub fn write_field(out: &mut Vec<u8>, name: &str, bytes: &[u8]) {
    out.push(b'"');
    out.extend_from_slice(name.as_bytes());
    if let Ok(text) = std::str::from_utf8(bytes) {
        out.extend_from_slice(b"\":");
        write_string(out, text);
    } else {
        out.extend_from_slice(b"64\":");
        write_base64(out, bytes);
    }
}

/// Appends `{"name":` and a value, without the closing brace.
pub(crate) fn write_serialized(out: &mut Vec<u8>, name: &str, value: &impl Serialize) {
    out.extend(["{\"", name, "\":"].into_iter().flat_map(str::bytes));
    serde_json::to_writer(out, value).expect("text and numbers always have a JSON form");
}

/// Appends bytes as a JSON string in base64.
pub(crate) fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    STANDARD.encode_slice(bytes, &mut out[start..]).expect("four characters for each three bytes are reserved");
    out.push(b'"');
}

/// The text of the inside of a JSON string; `None` if that is invalid.
pub(crate) fn unescaped(json: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    kvs_escapes::unescape(json, &mut text).then_some(text)
}

/// Appends a JSON string.
pub(crate) fn write_string(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    let is_written = kvs_escapes::escape(text.as_bytes(), usize::MAX, out);
    debug_assert!(is_written, "the text is UTF-8");
    out.push(b'"');
}

/// Appends `,"db":..`. Database 0 is left out.
pub(crate) fn write_database(out: &mut Vec<u8>, database: u8) {
    if database != 0 {
        out.extend_from_slice(format!(",\"db\":{database}").as_bytes());
    }
}
