//! Defines `Facts`, the input of the decisions about a store with a valid spec.
//!
//! Invariant: a decision never changes its facts. Add a new fact to `Evidence`, because `Observed` is released.

pub use super::evidence::Evidence;

use super::observe::Observed;
use super::validate::ValidStore;

/// The desired and the actual state of a store.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// The spec to apply, with the next step of its members, volumes and shards.
    pub valid: &'a ValidStore,
    /// The existing objects.
    pub observed: &'a Observed,
    /// The views of the members, and the causes of a stall.
    pub evidence: &'a Evidence,
}
