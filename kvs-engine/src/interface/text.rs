//! Serializes keys and values as JSON; use it with `#[serde(with = "kvs_engine::text")]`. Bytes that are valid UTF-8
//! become a string. Other bytes become `{"base64":"…"}`, and so does long text that would consist largely of escapes.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::de::{Deserializer, Error as _, MapAccess, Visitor};
use serde::ser::{SerializeMap as _, Serializer};

const BASE64_FIELD: &str = "base64";
/// Text up to this length stays readable, whatever its escapes cost.
const MAX_SHORT_BYTES: usize = 1024;

/// A key in a list.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Key(#[serde(with = "self")] pub Vec<u8>);

/// How many bytes the escapes of JSON may add to text. With more, long text is shorter in base64, as an array of small
/// numbers is. `None` for short text.
pub(crate) fn max_escape_bytes(bytes: &[u8]) -> Option<usize> {
    (bytes.len() > MAX_SHORT_BYTES).then_some(bytes.len() / 3)
}

/// Whether the bytes are short, or their escapes take less room than base64.
#[inline]
pub(crate) fn has_few_escapes(bytes: &[u8]) -> bool {
    max_escape_bytes(bytes).is_none_or(|max_bytes| escape_bytes(bytes) <= max_bytes)
}

/// The bytes as text; `None` if they need base64.
fn as_text(bytes: &[u8]) -> Option<&str> {
    simdutf8::compat::from_utf8(bytes).ok().filter(|_| has_few_escapes(bytes))
}

/// About how many bytes [`serialize`] adds.
pub(crate) fn added_bytes(bytes: &[u8]) -> usize {
    if as_text(bytes).is_some() { escape_bytes(bytes) } else { bytes.len() / 3 }
}

/// About how many bytes the escapes of JSON add.
pub(crate) fn escape_bytes(bytes: &[u8]) -> usize {
    let added_by = |&byte: &u8| {
        let (is_quoted, is_space) = ((byte == b'"') | (byte == b'\\'), (b'\t'..=b'\r').contains(&byte));
        u8::from(is_quoted | is_space) + 5 * u8::from((byte < b' ') & !is_space)
    };
    // The sum of a chunk fits into a byte, which lets the compiler vectorize it.
    let of_chunk = |chunk: &[u8]| usize::from(chunk.iter().map(added_by).fold(0, u8::wrapping_add));
    bytes.chunks(48).map(of_chunk).sum()
}

/// Serializes bytes as a string or as a base64 object.
///
/// # Errors
/// Errors of the serializer.
pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    if let Some(text) = as_text(bytes) {
        return serializer.serialize_str(text);
    }
    let mut map = serializer.serialize_map(Some(1))?;
    map.serialize_entry(BASE64_FIELD, &BASE64.encode(bytes))?;
    map.end()
}

/// Deserializes bytes from a string or from a base64 object.
///
/// # Errors
/// Errors of the deserializer, and an error if the value is not a string or a base64 object.
pub fn deserialize<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    deserializer.deserialize_any(Bytes)
}

struct Bytes;

impl<'a> Visitor<'a> for Bytes {
    type Value = Vec<u8>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string, or an object with the field base64")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Vec<u8>, E> {
        Ok(text.as_bytes().to_vec())
    }

    fn visit_string<E: serde::de::Error>(self, text: String) -> Result<Vec<u8>, E> {
        Ok(text.into_bytes())
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Vec<u8>, A::Error> {
        match map.next_entry::<String, String>()? {
            Some((field, text)) if field == BASE64_FIELD => BASE64.decode(text).map_err(A::Error::custom),
            _ => Err(A::Error::custom("expected an object with the single field base64")),
        }
    }
}

/// Applies this module's encoding to the keys in a list of `(key, T)` pairs.
pub(crate) mod pairs {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Deserialize)]
    struct Pair<T>(#[serde(with = "super")] Vec<u8>, T);

    #[derive(Serialize)]
    struct PairOf<'a, T>(#[serde(serialize_with = "super::serialize")] &'a [u8], &'a T);

    pub(crate) fn serialize<S: Serializer, T: Serialize>(
        pairs: &[(Vec<u8>, T)],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(pairs.iter().map(|(key, value)| PairOf(key, value)))
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>, T: Deserialize<'a>>(
        deserializer: D,
    ) -> Result<Vec<(Vec<u8>, T)>, D::Error> {
        let pairs = Vec::<Pair<T>>::deserialize(deserializer)?;
        Ok(pairs.into_iter().map(|Pair(key, value)| (key, value)).collect())
    }
}
