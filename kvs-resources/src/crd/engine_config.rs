//! Defines `spec.engineConfig`, which sets when writes are durable and when the log is compacted. The doc comments
//! become descriptions in the CRD.

use kube::KubeSchema;
use kvs_protocol::names::SyncMode;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::values;

/// Settings of the storage engine. A change restarts the server.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct EngineConfig {
    /// Reclaimable space in the log that triggers a compaction, for example 1Mi. Only for engine kvs.
    #[serde(default, deserialize_with = "values::optional_quantity", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "compaction_threshold_schema")]
    pub compaction_threshold: Option<String>,

    /// Size of the page cache, for example 256Mi. Only for engine sled. Defaults to 64Mi.
    #[serde(default, deserialize_with = "values::optional_quantity", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "cache_capacity_schema")]
    pub cache_capacity: Option<String>,

    /// Controls how soon writes become durable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_policy: Option<SyncPolicy>,
}

/// Controls how soon writes become durable.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(self.mode == 'interval') == has(self.intervalMilliseconds)").message(
    "syncPolicy.intervalMilliseconds is required if mode is interval, and forbidden otherwise"
))]
pub struct SyncPolicy {
    /// `always`: fsync before each acknowledgement. `interval`: fsync every intervalMilliseconds. `os`: the operating
    /// system decides.
    #[serde(default)]
    pub mode: SyncMode,

    /// Time between two fsyncs, 1 to 60000. A power failure can lose the writes that were acknowledged after the last
    /// fsync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 60_000))]
    pub interval_milliseconds: Option<i32>,
}

fn compaction_threshold_schema(_generator: &mut SchemaGenerator) -> Schema {
    values::positive_bytes_schema("engineConfig.compactionThreshold", " of bytes, such as 1Mi")
}

fn cache_capacity_schema(_generator: &mut SchemaGenerator) -> Schema {
    values::bounded_bytes_schema("engineConfig.cacheCapacity", "1Mi", "1Ti", "256Mi")
}
