//! The Kubernetes operator of Aryavarth KVS. For each `KvsStore`, it manages a StatefulSet, two Services, a ConfigMap,
//! a ServiceAccount and a NetworkPolicy. It also manages optional objects, such as a PodMonitor, if the spec enables
//! them and the cluster supports them.
//!
//! | module | contents |
//! |---|---|
//! | [`crd`] | the custom resources |
//! | [`store`] | the reconcile of a `KvsStore` |
//! | [`backup`] | the reconciles of a `KvsBackup` and of a `KvsBackupSchedule` |
//! | [`runtime`] | calls to the API server, watches, leader election, conditions and events |
//! | [`telemetry`] | metrics and health checks |

#![forbid(unsafe_code)]

pub mod backup;
pub mod cli;
mod controllers;
mod diagnosis;
pub mod error;
pub mod problem;
mod redaction;
pub mod run;
pub mod runtime;
mod schedule_rules;
mod selftest;
pub mod store;
pub mod telemetry;

#[doc(no_inline)]
pub use kvs_resources::crd;
use kvs_resources::{names, pod_layout, quantity};
