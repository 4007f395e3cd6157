//! Defines `spec.cache`, which names the keys that a store may evict. The doc comments become descriptions in the CRD.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The keys that are cache.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Cache {
    /// The databases, 0 to 15, whose keys are all cache.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(range(min = 0, max = 15)))]
    pub databases: Vec<i32>,

    /// The prefixes of the keys that are cache, in any database. A prefix has no comma, no white space and no final *.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 256), regex(pattern = r"^[^,\s]*[^,\s*]$")))]
    pub prefixes: Vec<String>,
}
