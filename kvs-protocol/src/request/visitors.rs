//! Provides helper functions for the serde visitors that decode requests.

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Unexpected, Visitor};

use crate::text::StrVisitor;

/// An error message quotes at most this many characters of an unknown name.
const QUOTED_CHARACTERS: usize = 32;
/// Describes an unexpected string without quoting it. serde's default error quotes the whole string, which can be as
/// long as the request. The decoder therefore calls each visitor through `deserialize_any`, so that the visitor's own
/// `visit_str` receives the string and returns an error with this description.
pub(super) const STRING: Unexpected<'static> = Unexpected::Other("string");

/// Truncates, escapes and quotes a name from a client, for use in an error message.
pub(super) fn quoted(word: &str) -> String {
    let beginning: String = word.chars().take(QUOTED_CHARACTERS).collect();
    format!("`{}`", beginning.escape_debug())
}

/// Adapts a visitor to `DeserializeSeed`.
pub(super) struct Seed<V>(pub(super) V);

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for Seed<V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        deserializer.deserialize_any(self.0)
    }
}

/// Decodes a whole line with a visitor.
pub(super) fn visit_line<'de, V: Visitor<'de>>(line: &'de [u8], visitor: V) -> serde_json::Result<V::Value> {
    let mut deserializer = serde_json::Deserializer::from_slice(line);
    let value = deserializer.deserialize_any(visitor)?;
    deserializer.end().map(|()| value)
}

/// Reads the next field name of an object. `convert` checks the name, and returns a value or an error message.
pub(super) fn next_name<'de, A: MapAccess<'de>, T>(
    map: &mut A,
    convert: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, A::Error> {
    map.next_key_seed(Seed(StrVisitor("a field name", convert)))
}

/// Stores a field's value in `slot`. Returns a duplicate-field error if `slot` is already set.
pub(super) fn put<T, E: Error>(slot: &mut Option<T>, value: T, field: &'static str) -> Result<(), E> {
    if slot.replace(value).is_some() { Err(E::duplicate_field(field)) } else { Ok(()) }
}
