//! Defines `spec.podTemplate`, which holds a user's overrides for the pod template. The operator validates and
//! applies them. Also defines `spec.userIds`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::scheduling::any_object_schema;

/// Overrides for the pod template, applied like a strategic merge patch. Maps are merged. Lists with a key (containers,
/// volumes, ports, env) are merged by that key, and other lists are replaced. You can't override the fields that the
/// operator sets: its labels and annotations, the server's command, image, ports and KVS_ environment variables, and
/// the names of its volumes and containers.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PodTemplateOverlay {
    /// Labels and annotations of the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<OverlayMetadata>,

    /// Fields of a PodSpec. The operator rejects unknown fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object_schema")]
    pub spec: Option<Value>,
}

/// Labels and annotations of the pods.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct OverlayMetadata {
    /// Labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: Option<BTreeMap<String, String>>,

    /// Annotations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// The source of the user and group ids of the pods.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UserIds {
    /// The pods run as user and group 65532.
    Fixed,
    /// The platform assigns the user and the groups.
    Platform,
}
