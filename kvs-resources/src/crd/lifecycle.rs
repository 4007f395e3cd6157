//! Defines `spec.reconcilePolicy`, which pauses the operator for one store, and `spec.desiredState`, which hibernates a
//! store. The doc comments become descriptions in the CRD.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether the operator changes the store's objects.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReconcilePolicy {
    /// The operator makes the store match its spec.
    #[default]
    Managed,
    /// The operator only updates the status. The condition Paused lists the pending changes.
    Paused,
}

/// Whether the store runs.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DesiredState {
    /// The pods run.
    #[default]
    Running,
    /// The store has no pods. Its PVCs, Services and configuration stay.
    Hibernated,
}
