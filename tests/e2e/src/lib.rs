//! The infrastructure of the end-to-end tests in tests/stories and tests/faults: a real cluster, processes with time
//! limits, polling, and diagnostics.
//!
//! Invariants: every wait polls a condition until a deadline, and every process has a time limit. A test uses only its
//! own namespace and the kubeconfig of the test cluster. A failure contains the last observed state.
//!
//! ```text
//! cluster -> namespace -> store -> forward -> (kvs-protocol, admin)
//! proxy -> operator_process: an operator with a faulty API server (tests/faults)
//! page -> terminal: runs the commands of a document
//! runner: runs tests one by one or in parallel, with diagnostics after a failure
//! ```

pub mod admin;
pub mod audit;
pub mod cluster;
pub mod diagnosis;
mod failure;
pub mod forward;
pub mod kubelet;
mod names;
pub mod namespace;
pub mod operator_process;
pub mod page;
pub mod process;
pub mod proxy;
pub mod runner;
pub mod server_process;
mod settings;
pub mod store;
pub mod terminal;
pub mod unicode;
mod waiting;

pub use failure::Failure;
pub use settings::{Settings, is_torture, repository};
pub use waiting::{NotYet, until};
