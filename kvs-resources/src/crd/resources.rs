//! Defines `spec.resources`, which sets the CPU and memory of the server's container. The doc comments become
//! descriptions in the CRD.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Resource requests and limits of a container.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// Resource requests, for example {cpu: 500m, memory: 512Mi}.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "quantities_schema")]
    pub requests: Option<BTreeMap<String, Quantity>>,

    /// Resource limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "quantities_schema")]
    pub limits: Option<BTreeMap<String, Quantity>>,
}

/// The schema of a map with at most 16 quantities. Each quantity is a non-negative number or string.
fn quantities_schema(_generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "maxProperties": 16,
        "additionalProperties": {
            // A CRD has no type for "fraction or string". The bounds below `not` hold for no number and no string, and
            // don't apply to other types. So `not` admits exactly numbers and strings.
            "x-kubernetes-preserve-unknown-fields": true,
            "not": {"minimum": 1, "maximum": 0, "minLength": 1, "maxLength": 0},
            "maxLength": 32,
            "pattern": r"^([0-9]*\.)?[0-9]+(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]{1,2})?$"
        }
    })
}
