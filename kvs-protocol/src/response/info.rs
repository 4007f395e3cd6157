//! Defines the response to `info`, which consists of named sections with numbers and text.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The name of the section that has, for each member, its section `load` and its `connectedClients`; or null.
pub const LOADS_SECTION: &str = "loads";

/// Sections by name, each with its fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Info {
    /// The sections. Later versions of the server may add sections and fields.
    pub sections: BTreeMap<String, BTreeMap<String, Value>>,
}

impl Info {
    /// One field of one section.
    #[must_use]
    pub fn get(&self, section: &str, field: &str) -> Option<&Value> {
        self.sections.get(section)?.get(field)
    }

    /// Estimates the size of the sections as JSON, in bytes, without allocating memory.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        let fields = self.sections.iter().flat_map(|(name, fields)| {
            let fields = fields.iter().map(|(field, value)| field.len() + value_bytes(value) + PUNCTUATION_BYTES);
            fields.chain([name.len() + PUNCTUATION_BYTES])
        });
        fields.sum()
    }
}

/// Size of the punctuation around a field, in bytes.
const PUNCTUATION_BYTES: usize = 4;
/// Maximum size of a number as text, in bytes.
const NUMBER_BYTES: usize = 20;

/// Estimates the size of a value as JSON, in bytes. The recursion depth is bounded, because these values come from the
/// server and never from a client.
fn value_bytes(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(_) => 5,
        Value::Number(_) => NUMBER_BYTES,
        Value::String(text) => text.len(),
        Value::Array(values) => values.iter().map(|value| value_bytes(value) + PUNCTUATION_BYTES).sum(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| name.len() + value_bytes(value) + PUNCTUATION_BYTES).sum()
        }
    }
}
