//! Defines `spec.storage`, which configures the volume of each member. The doc comments become descriptions in the CRD.

use kube::core::Rule;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::values::{self, cel_is_quantity, cel_quantity};

/// Storage of each member.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of the volume, for example 1Gi. A larger value expands the PVC, if its storage class allows volume
    /// expansion. You can lower the value down to status.storage.capacity.
    #[serde(default = "default_size", deserialize_with = "values::quantity")]
    #[schemars(schema_with = "size_schema")]
    pub size: String,

    /// If set, the volumes grow by half whenever one of them is 80% full, up to this size. With a cache, they grow
    /// when two thirds are used, before any key is evicted. Their storage class must allow volume expansion.
    #[serde(default, deserialize_with = "values::optional_quantity", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "grow_up_to_schema")]
    pub grow_up_to: Option<String>,

    /// Storage class of the PVC. Defaults to the default storage class of the cluster. As in a PVC, an empty name
    /// selects volumes without a class.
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

/// The rule for a change of `size`. It is a rule of the whole KvsStore, because it reads the status.
pub(super) fn size_rule() -> Rule {
    let (size, is_valid) = (cel_quantity("self.spec.storage.size"), cel_is_quantity("self.spec.storage.size"));
    let rule = format!(
        "!{is_valid} || {size}.compareTo({}) >= 0 || {} && {size}.compareTo(quantity(oldSelf.status.storage.capacity)) >= 0",
        cel_quantity("oldSelf.spec.storage.size"),
        cel_has_status("capacity")
    );
    Rule::new(rule).field_path(".spec.storage.size").message(
        "storage.size can only grow, because a volume can't shrink; to take back a growth, set at least status.storage.capacity",
    )
}

/// The rule for a change of `storageClassName`: a user may name the class in use, or leave it out again.
pub(super) fn class_rule() -> Rule {
    let (new, old) = ("self.spec.storage.storageClassName", "oldSelf.spec.storage.storageClassName");
    let is_same = format!("has({new}) == has({old}) && (!has({new}) || {new} == {old})");
    let is_in_use = format!("(!has({new}) || {new} == oldSelf.status.storage.storageClassName)");
    Rule::new(format!("{is_same} || {} && {is_in_use}", cel_has_status("storageClassName")))
        .field_path(".spec.storage.storageClassName")
        .message("storage.storageClassName is immutable; set it when you create the store, or name the class in use")
}

fn cel_has_status(field: &str) -> String {
    format!("has(oldSelf.status) && has(oldSelf.status.storage) && has(oldSelf.status.storage.{field})")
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
