//! `Info`: the response to `info`, which has sections with numbers and text.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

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

    /// The size as JSON, in bytes.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        serde_json::to_vec(self).map_or(0, |json| json.len())
    }
}
