//! Defines `spec.storage`, which configures the volume of each member. The doc comments become descriptions in the CRD.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Storage of each member.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(
    "!isQuantity(self.size) || !isQuantity(oldSelf.size) || quantity(self.size).compareTo(quantity(oldSelf.size)) >= 0"
).message("storage.size can only grow, because a volume can't shrink"))]
#[x_kube(validation = Rule::new(
    "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)"
).message("storage.storageClassName is immutable; set it when you create the store"))]
pub struct Storage {
    /// Size of the volume, for example 1Gi. A larger value expands the PVC, if its storage class allows volume
    /// expansion.
    #[serde(default = "default_size")]
    #[schemars(length(max = 20))]
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))").message(
        "storage.size must be a positive quantity, such as 1Gi"
    ))]
    pub size: String,

    /// Storage class of the PVC. Defaults to the default storage class of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,

    /// Whether the PVC is kept after the store is deleted.
    #[serde(default)]
    pub retention_policy: RetentionPolicy,
}

impl Default for Storage {
    fn default() -> Self {
        Self { size: default_size(), storage_class_name: None, retention_policy: RetentionPolicy::default() }
    }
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
