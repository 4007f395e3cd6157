//! Defines `spec.update`, which controls when pods are replaced after a change. The doc comments become descriptions in
//! the CRD.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How a change of the pod template is rolled out.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct UpdateOptions {
    /// LeaderLast: replace the pods one after the other, the leader last. OnDelete: replace a pod when you delete it.
    pub strategy: UpdateStrategy,

    /// Paused: keep the current pod template and configuration. Active: resume the rollout.
    pub rollout: RolloutMode,
}

/// Update strategy of the pods.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpdateStrategy {
    /// The pods are replaced one after the other, the leader last.
    #[default]
    LeaderLast,
    /// A pod is replaced when you delete it.
    OnDelete,
}

/// Whether changes are rolled out.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RolloutMode {
    /// Changes are rolled out.
    #[default]
    Active,
    /// Changes are not rolled out until the mode is Active again.
    Paused,
}
