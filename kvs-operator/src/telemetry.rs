//! Provides the operator's metrics and health checks. These modules read the caches and never call the API server.

pub mod backups;
pub mod health;
pub mod metrics;
pub mod stores;
