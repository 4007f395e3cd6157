//! Defines `spec.limits`, and the schema of `spec.maxValueBytes`. The fields have the names and the bounds of the
//! server's settings. The doc comments become descriptions in the CRD.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::values::bounded_bytes_schema;

/// Limits for clients. Unset fields have the server's defaults.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of client connections of each member.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_048_576))]
    pub connections: Option<i32>,

    /// Maximum number of pending requests per connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_048_576))]
    pub pipeline_requests: Option<i32>,

    /// Maximum size of the keys and values in a connection's pending requests, 4Ki to 1Gi.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pipeline_bytes_schema")]
    pub pipeline_bytes: Option<Quantity>,

    /// Size of a connection's unread responses above which its further requests wait, 4Ki to 1Gi.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "output_bytes_schema")]
    pub output_bytes: Option<Quantity>,

    /// Memory for large requests and responses of all connections. The largest request must fit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "in_flight_bytes_schema")]
    pub in_flight_bytes: Option<Quantity>,

    /// Maximum number of jobs that wait for a worker of the thread pool.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_048_576))]
    pub queue_jobs: Option<i32>,

    /// Maximum time between the first and the last byte of a request, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 3_600_000))]
    pub frame_deadline_ms: Option<i32>,

    /// Maximum time for a client to read its responses, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 3_600_000))]
    pub write_deadline_ms: Option<i32>,

    /// Time after which an idle client is disconnected, in milliseconds: at least 100, or 0 for no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 604_800_000))]
    pub idle_deadline_ms: Option<i32>,

    /// Maximum time for a client to authenticate, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 3_600_000))]
    pub auth_deadline_ms: Option<i32>,

    /// Maximum time for a TLS handshake, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 3_600_000))]
    pub handshake_deadline_ms: Option<i32>,

    /// Maximum time to wait for pending requests at shutdown, in milliseconds. The pod's grace period is 60 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 3_600_000))]
    pub drain_deadline_ms: Option<i32>,

    /// Duration above which a request is listed in the slow log, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3_600_000))]
    pub slow_request_ms: Option<i32>,
}

pub(super) fn max_value_bytes_schema(_generator: &mut SchemaGenerator) -> Schema {
    bounded_bytes_schema("maxValueBytes", "1", "64Mi", "8Mi")
}

pub(super) fn max_change_bytes_schema(_generator: &mut SchemaGenerator) -> Schema {
    bounded_bytes_schema("maxChangeBytes", "1Mi", "128Mi", "64Mi")
}

fn pipeline_bytes_schema(_generator: &mut SchemaGenerator) -> Schema {
    bounded_bytes_schema("limits.pipelineBytes", "4Ki", "1Gi", "4Mi")
}

fn output_bytes_schema(_generator: &mut SchemaGenerator) -> Schema {
    bounded_bytes_schema("limits.outputBytes", "4Ki", "1Gi", "4Mi")
}

fn in_flight_bytes_schema(_generator: &mut SchemaGenerator) -> Schema {
    bounded_bytes_schema("limits.inFlightBytes", "1", "1Ti", "256Mi")
}
