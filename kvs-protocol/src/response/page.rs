//! Encodes and decodes a page of a `scan`, such as `{"entries":[{"key":"k","value":"v"}],"cursor":"..."}`. An entry
//! that expires also has the field `expiresAtMs`.

use serde::Deserialize;

use crate::text::{self, Base64};

/// One page of a scan. An empty page is not necessarily the last one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// The entries, in no particular order.
    pub entries: Vec<Entry>,
    /// The cursor for the next request; `None` if the scan is complete.
    pub cursor: Option<String>,
}

/// One key that a scan found.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Fields")]
pub struct Entry {
    /// The key.
    pub key: Vec<u8>,
    /// The value, if the request asked for values.
    pub value: Option<Vec<u8>>,
    /// When the key expires, in milliseconds since 1970; `None` if it never does.
    pub expires_at_ms: Option<u64>,
}

impl Page {
    /// The size of the keys and values, in bytes.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.key.len() + entry.value.as_ref().map_or(0, Vec::len)).sum()
    }

    /// Appends the page to `out` as a JSON object.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"entries\":[");
        for (index, entry) in self.entries.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            entry.encode(0, out);
        }
        out.extend_from_slice(b"],\"cursor\":");
        match &self.cursor {
            Some(cursor) => text::write_string(out, cursor),
            None => out.extend_from_slice(b"null"),
        }
        out.push(b'}');
    }
}

impl Entry {
    /// Appends the entry as a JSON object, without a line break. It has the field `db`, unless the database is 0.
    pub fn encode(&self, database: u8, out: &mut Vec<u8>) {
        out.push(b'{');
        text::write_field(out, "key", &self.key);
        if let Some(value) = &self.value {
            out.push(b',');
            text::write_field(out, "value", value);
        }
        if let Some(time) = self.expires_at_ms {
            out.extend_from_slice(format!(",\"expiresAtMs\":{time}").as_bytes());
        }
        text::write_database(out, database);
        out.push(b'}');
    }
}

/// The JSON fields of an entry.
#[derive(Deserialize)]
struct Fields {
    key: Option<String>,
    key64: Option<Base64>,
    value: Option<String>,
    value64: Option<Base64>,
    #[serde(rename = "expiresAtMs")]
    expires_at_ms: Option<u64>,
}

impl TryFrom<Fields> for Entry {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, &'static str> {
        let key = text::either(fields.key, fields.key64).ok_or("an entry has `key` or `key64`")?;
        Ok(Self { key, value: text::either(fields.value, fields.value64), expires_at_ms: fields.expires_at_ms })
    }
}
