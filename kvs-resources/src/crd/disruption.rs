//! Defines `spec.disruption`, which controls whether the store stays available while nodes are drained. The doc
//! comments become descriptions in the CRD.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Availability of the store while nodes are drained.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Disruption {
    /// Managed: the operator creates a PodDisruptionBudget that allows one eviction at a time. Disabled: no
    /// PodDisruptionBudget. A store with one member never gets a budget, because the budget would block the drain of
    /// the member's node.
    pub budget: DisruptionBudget,
}

/// Whether the operator creates a PodDisruptionBudget.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DisruptionBudget {
    /// The operator creates a PodDisruptionBudget if the store has several members.
    #[default]
    Managed,
    /// The operator creates no PodDisruptionBudget.
    Disabled,
}
