//! Defines `spec.engineConfig`, which sets when writes are durable and when the log is compacted. The doc comments
//! become descriptions in the CRD.

use kube::KubeSchema;
use kvs_protocol::names::SyncMode;
use serde::{Deserialize, Serialize};

/// Settings of the storage engine. A change restarts the server.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct EngineConfig {
    /// Reclaimable space in the log that triggers a compaction, for example 1Mi. Only for engine kvs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))").message(
        "engineConfig.compactionThreshold must be a positive quantity of bytes, such as 1Mi"
    ))]
    pub compaction_threshold: Option<String>,

    /// Size of the page cache, for example 256Mi. Only for engine sled. Defaults to 64Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    #[x_kube(validation = Rule::new(
        "isQuantity(self) && quantity(self).compareTo(quantity('1Mi')) >= 0 && quantity(self).compareTo(quantity('1Ti')) <= 0"
    ).message("engineConfig.cacheCapacity must be a quantity of 1Mi to 1Ti, such as 256Mi"))]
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
