//! Provides the infrastructure that all reconcilers share: calls to the API server, watches, back-off and leader
//! election.

pub mod backoff;
pub mod cluster;
pub mod leader;
pub mod reconciler;
pub mod reporter;
pub mod watches;
