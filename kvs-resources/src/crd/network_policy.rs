//! Defines `spec.networkPolicy`, which restricts the clients that can connect to the store's pods. The doc comments
//! become descriptions in the CRD.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Network access to the pods. Needs a cluster network that enforces NetworkPolicies.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub struct NetworkPolicyOptions {
    /// Managed: the operator creates a NetworkPolicy for the pods. Disabled: no NetworkPolicy.
    pub mode: NetworkPolicyMode,

    /// Sources that can connect to the client port. If empty: all pods in the same namespace, or everyone for a Service
    /// of type NodePort or LoadBalancer.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub clients: Option<Vec<NetworkPeer>>,

    /// Sources that can connect to the admin port, besides the operator. If empty: only the operator. If unset: everyone.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub monitoring: Option<Vec<NetworkPeer>>,
}

/// Whether the operator creates a NetworkPolicy.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NetworkPolicyMode {
    /// The operator creates a NetworkPolicy.
    #[default]
    Managed,
    /// The operator creates no NetworkPolicy.
    Disabled,
}

/// Pods, namespaces or IP addresses that can connect to a port.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))").message(
    "each source in networkPolicy needs either ipBlock, or podSelector, namespaceSelector or both"
))]
pub struct NetworkPeer {
    /// Selects pods, in the same namespace unless namespaceSelector is set. {} selects all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "selector_schema")]
    pub pod_selector: Option<LabelSelector>,

    /// Selects namespaces. {} selects all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "selector_schema")]
    pub namespace_selector: Option<LabelSelector>,

    /// A range of IP addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_block: Option<AddressBlock>,
}

/// A range of IP addresses.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AddressBlock {
    /// The range in CIDR notation, for example 192.168.1.0/24.
    #[schemars(length(min = 1, max = 64))]
    pub cidr: String,

    /// Ranges inside cidr to exclude.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 64)))]
    pub except: Option<Vec<String>>,
}

/// The schema of a Kubernetes label selector.
pub(super) fn selector_schema(_generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "properties": {
            "matchLabels": {"type": "object", "maxProperties": 32, "additionalProperties": {"type": "string"}},
            "matchExpressions": {
                "type": "array",
                "maxItems": 32,
                "items": {
                    "type": "object",
                    "required": ["key", "operator"],
                    "properties": {
                        "key": {"type": "string", "minLength": 1, "maxLength": 317},
                        "operator": {"type": "string", "enum": ["In", "NotIn", "Exists", "DoesNotExist"]},
                        "values": {"type": "array", "maxItems": 64, "items": {"type": "string", "maxLength": 63}}
                    }
                }
            }
        }
    })
}
