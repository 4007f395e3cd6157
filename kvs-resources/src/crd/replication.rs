//! Defines `spec.replication`, which adapts the members to their network. The doc comments become descriptions in the
//! CRD.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Replication between the members. Has no effect on a store that never had several members.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Replication {
    /// Longest usual round trip between two members, 1 to 1000. Defaults to 50. A higher value prevents needless
    /// elections on a slow network, and makes a failover slower. A change restarts the servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub round_trip_milliseconds: Option<i32>,
}
