//! Defines `spec.storage`, which configures the volume of each member. The doc comments become descriptions in the CRD.

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::values;
use crate::quantity::Amount;

/// Storage of each member.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of the volume, for example 1Gi. A larger value expands the PVC, if its storage class allows volume
    /// expansion. A smaller value takes effect with kubectl kvs replace-volumes.
    #[serde(default = "default_size", deserialize_with = "values::quantity")]
    #[schemars(schema_with = "size_schema")]
    pub size: String,

    /// If set, the volumes grow by half whenever one of them is 80% full, up to this size. With a cache, they grow
    /// when two thirds are used, before any key is evicted. Their storage class must allow volume expansion.
    #[serde(default, deserialize_with = "values::optional_quantity", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "grow_up_to_schema")]
    pub grow_up_to: Option<String>,

    /// Storage class of the PVC. Defaults to the default storage class of the cluster. As in a PVC, an empty name
    /// selects volumes without a class. A change takes effect with kubectl kvs replace-volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,

    /// The namespace in which the volumes were created, if they were moved or restored from there. Without this field,
    /// the servers refuse the volumes of another namespace. Keep it for as long as the store has this data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub moved_from_namespace: Option<String>,

    /// Whether the PVC is kept after the store is deleted.
    #[serde(default)]
    pub retention_policy: RetentionPolicy,
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            size: default_size(),
            grow_up_to: None,
            storage_class_name: None,
            moved_from_namespace: None,
            retention_policy: RetentionPolicy::default(),
        }
    }
}

impl Storage {
    /// Whether a volume of this size is larger than both `size` and `growUpTo`.
    pub fn is_exceeded_by(&self, size: &str) -> bool {
        self.grow_up_to.iter().chain([&self.size]).all(|limit| Amount::parse(size).ok() > Amount::parse(limit).ok())
    }
}

fn size_schema(_generator: &mut SchemaGenerator) -> Schema {
    values::positive_bytes_schema("storage.size", ", such as 1Gi")
}

fn grow_up_to_schema(_generator: &mut SchemaGenerator) -> Schema {
    values::positive_bytes_schema("storage.growUpTo", ", such as 20Gi")
}

/// The default of `size`.
fn default_size() -> String {
    "1Gi".to_owned()
}

/// Whether the PVC is kept after the store is deleted.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct RetentionPolicy {
    /// What happens to the PVC when the store is deleted. Retain: the PVC stays, and a new store with the same name
    /// uses its data. Delete: the PVC and its data are deleted.
    pub when_deleted: ClaimRetention,
}

/// Whether the PVC stays when its store is deleted.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClaimRetention {
    /// The PVC and its data stay.
    #[default]
    Retain,
    /// The PVC and its data are deleted.
    Delete,
}

impl ClaimRetention {
    /// The name of this policy in a StatefulSet.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Retain => "Retain",
            Self::Delete => "Delete",
        }
    }
}
