//! The operator of Aryavarth KVS: for each `KvsStore` a StatefulSet, two Services, a ConfigMap, a ServiceAccount and a
//! NetworkPolicy, and optional objects that the spec enables and whose kinds the cluster has.
//!
//! | module | contents |
//! |---|---|
//! | [`crd`] | the custom resources |
//! | [`store`] | the reconcile of a `KvsStore` |
//! | [`backup`] | the reconciles of a `KvsBackup` and of a `KvsBackupSchedule` |
//! | [`runtime`] | calls to the API server, watches, leader election |
//! | [`telemetry`] | metrics and health checks |

#![forbid(unsafe_code)]

pub mod backup;
pub mod cli;
mod condition;
pub mod controllers;
pub mod crd;
pub mod diagnosis;
pub mod error;
pub mod names;
pub mod pod_layout;
pub mod problem;
pub mod quantity;
pub mod run;
pub mod runtime;
pub mod selftest;
pub mod store;
pub mod telemetry;

/// Aliases of [`crd`] and [`telemetry::metrics`].
pub use crate::{crd as resource, telemetry::metrics};
