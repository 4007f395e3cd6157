//! Defines `spec.shardOf` and `status.shards`, and the rules for a store with shards. The doc comments become
//! descriptions in the CRD.

use kube::core::Rule;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The store that a shard belongs to.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ShardOf {
    /// Name of the KvsStore with spec.shards, which is shard 0.
    #[schemars(length(min = 1, max = 44))]
    pub name: String,

    /// Number of this shard.
    #[schemars(range(min = 1, max = 31))]
    pub number: i32,

    /// The Secret with which the shards authenticate each other.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub secret_name: String,
}

/// The shards of a store.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ShardsStatus {
    /// Number of shards that get slots. It stays below spec.shards while a new shard can't be used.
    pub count: i32,
    /// Number of shards that run while the store runs, including emptied shards that still redirect clients.
    pub active: i32,
    /// Number of slots, of 16384, that still need another owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slots_to_move: Option<i32>,
    /// When the shards beyond count gave away their last slots. They are hibernated ten minutes later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub emptied_at: Option<String>,
    /// True until the shards from the backup in spec.bootstrap serve all slots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restoring: Option<bool>,
    /// The KvsStores of the shards, in the order of their numbers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub stores: Vec<ShardStatus>,
}

/// One shard of a store.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ShardStatus {
    /// Number of the shard.
    pub number: i32,
    /// Name of its KvsStore.
    pub name: String,
    /// Number of slots that it owns, by the last report of shard 0.
    pub slots: i32,
    /// Whether all its members are ready and up to date.
    pub ready: bool,
}

/// The rule for the name of a store with shards. The name of a shard is up to four characters longer.
pub(super) fn name_rule() -> Rule {
    Rule::new("!has(self.spec.shards) || size(self.metadata.name) <= 44").message(
        "shards needs a metadata.name of at most 44 characters, because the names of the shards are made from it",
    )
}

/// The rule for the name of a shard. It can't check the number, because the API server sets no bound on the cost of
/// converting a number to text.
pub(super) fn shard_rule() -> Rule {
    let is_named = "self.metadata.name.startsWith(self.spec.shardOf.name)";
    Rule::new(format!("!has(self.spec.shardOf) || !has(self.spec.shards) && {is_named}"))
        .message("shardOf is set by the operator; to get shards, set shards in the store itself")
}

/// The rule for removing `shards`. It is a rule of the whole KvsStore, because it reads the status.
pub(super) fn removal_rule() -> Rule {
    let is_alone = "!has(oldSelf.status) || !has(oldSelf.status.shards) || oldSelf.status.shards.active <= 1";
    Rule::new(format!("has(self.spec.shards) || !has(oldSelf.spec.shards) || oldSelf.spec.shards == 1 && ({is_alone})"))
        .message("shards can't be removed while other shards may have keys; set it to 1, and wait until status.shards.active is 1")
}
