//! Defines `spec.scheduling`, which selects the nodes on which the members run. The doc comments become descriptions in
//! the CRD.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Toleration, TopologySpreadConstraint};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::network_policy::selector_schema;

/// Scheduling of the pods. A change restarts the server.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub struct Scheduling {
    /// Whether several members run on different nodes: Preferred, Required or Disabled. Has no effect with one member.
    pub spread: Spread,

    /// Node label across whose values the members are spread.
    #[schemars(length(min = 1, max = 317))]
    pub topology_key: String,

    /// Node selector of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 32))]
    pub node_selector: Option<BTreeMap<String, String>>,

    /// Tolerations of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "tolerations_schema")]
    pub tolerations: Option<Vec<Toleration>>,

    /// Affinity of the pods. The operator rejects unknown fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object_schema")]
    pub affinity: Option<Value>,

    /// Additional topology spread constraints of the pods. A constraint with the same topologyKey and whenUnsatisfiable
    /// replaces the constraint that `spread` creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "constraints_schema")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,

    /// Priority class of the pods.
    #[serde(deserialize_with = "super::values::optional_name", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub priority_class_name: Option<String>,
}

impl Default for Scheduling {
    fn default() -> Self {
        Self {
            spread: Spread::default(),
            topology_key: "kubernetes.io/hostname".to_owned(),
            node_selector: None,
            tolerations: None,
            affinity: None,
            topology_spread_constraints: None,
            priority_class_name: None,
        }
    }
}

/// Whether several members run on different nodes.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spread {
    /// The members run on different nodes and in different zones if possible.
    #[default]
    Preferred,
    /// The members always run on different nodes. A pod without a suitable node stays Pending.
    Required,
    /// Several members may run on the same node.
    Disabled,
}

/// A schema that accepts any object. It is used for Kubernetes types whose full schema would be larger than the rest of
/// the CRD.
pub(super) fn any_object_schema(_generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// The schema of a pod's tolerations.
fn tolerations_schema(_generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "array",
        "maxItems": 32,
        "items": {
            "type": "object",
            "properties": {
                "key": {"type": "string", "maxLength": 317},
                "operator": {"type": "string", "enum": ["Exists", "Equal", "Lt", "Gt"]},
                "value": {"type": "string", "maxLength": 63},
                "effect": {"type": "string", "enum": ["NoSchedule", "PreferNoSchedule", "NoExecute"]},
                "tolerationSeconds": {"type": "integer", "format": "int64"}
            }
        }
    })
}

/// The schema of a pod's topology spread constraints.
fn constraints_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    let selector = selector_schema(generator);
    schemars::json_schema!({
        "type": "array",
        "maxItems": 16,
        "items": {
            "type": "object",
            "required": ["maxSkew", "topologyKey", "whenUnsatisfiable"],
            "properties": {
                "maxSkew": {"type": "integer", "format": "int32", "minimum": 1},
                "topologyKey": {"type": "string", "minLength": 1, "maxLength": 317},
                "whenUnsatisfiable": {"type": "string", "enum": ["DoNotSchedule", "ScheduleAnyway"]},
                "labelSelector": selector,
                "matchLabelKeys": {"type": "array", "maxItems": 16, "items": {"type": "string", "maxLength": 317}},
                "minDomains": {"type": "integer", "format": "int32", "minimum": 1},
                "nodeAffinityPolicy": {"type": "string", "enum": ["Honor", "Ignore"]},
                "nodeTaintsPolicy": {"type": "string", "enum": ["Honor", "Ignore"]}
            }
        }
    })
}
