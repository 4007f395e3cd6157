//! Defines `spec.cache`, which names the keys that a store may evict. The doc comments become descriptions in the CRD.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::values::bounded_bytes_schema;

/// The keys that are cache.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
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

    /// Size of all data of a shard, cache or not, above which the cache is evicted; at least 32Mi. By default, a quarter
    /// of the volume stays free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "max_data_bytes_schema")]
    pub max_data_bytes: Option<Quantity>,

    /// If true, only keys with an expiry are evicted. If false, all keys of the cache are, also jobs and tags. If unset,
    /// a key without an expiry is evicted only if it is a string under prefixes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_expiring: Option<bool>,
}

// A quantity is compared as text, but lacks this trait.
impl Eq for Cache {}

fn max_data_bytes_schema(_generator: &mut SchemaGenerator) -> Schema {
    bounded_bytes_schema("cache.maxDataBytes", "32Mi", "1Pi", "2Gi")
}
