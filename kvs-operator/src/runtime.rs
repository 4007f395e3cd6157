//! Provides the infrastructure that all reconcilers share: calls to the API server, watches, back-off, leader
//! election, conditions and events.

pub(crate) mod backoff;
pub mod cluster;
pub(crate) mod condition;
pub(crate) mod leader;
pub mod reconciler;
pub(crate) mod reporter;
pub(crate) mod watches;
