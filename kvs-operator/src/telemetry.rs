//! Provides the operator's metrics and health checks. These modules read the watch caches and never call the API
//! server. `health` serves HTTP on the admin port.

pub(crate) mod backups;
pub(crate) mod health;
pub mod metrics;
pub mod stores;
