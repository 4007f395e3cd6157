//! The monitoring of Aryavarth KVS: alert rules and dashboards for the server and the operator. Both programs list
//! their metrics in a catalogue. `kvs-monitoring generate` writes the rule files, the dashboards and their
//! documentation.
//!
//! * [`metrics`]: both catalogues, and the metrics that an expression uses.
//! * [`rules`]: the alerts, as rules for Prometheus and as tests for `promtool`.
//! * [`dashboards`]: the dashboards, as JSON for Grafana.
//! * [`document`]: the text of docs/metrics.md and docs/dashboards.md.
//! * [`lint`]: finds mistakes that the compiler can't detect.
//! * [`prometheus`]: starts and queries a Prometheus; [`ask`] runs all queries; [`picture`] draws the dashboards.
//!
//! Invariants: expressions use only metrics of the catalogues; the generated files depend only on the code.

#![forbid(unsafe_code)]

pub mod ask;
pub mod dashboards;
pub mod document;
pub mod generated;
pub mod lint;
pub mod metrics;
pub mod picture;
pub mod prometheus;
pub mod rules;
mod space;
