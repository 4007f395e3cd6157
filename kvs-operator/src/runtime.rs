//! Provides the infrastructure that all reconcilers share: calls to the API server, watches, back-off, leader
//! election, conditions and events.

pub mod backoff;
pub mod cluster;
pub(crate) mod condition;
pub mod leader;
pub mod reconciler;
pub mod reporter;
pub mod watches;
