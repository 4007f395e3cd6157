//! Stress tests of the `kvs` engine in real processes. The tests kill a process at any moment, simulate power losses
//! and disk failures, and check the results from outside. Other tests run a real server with misbehaving clients.
//!
//! The `workload` program opens a store and reports its contents. It then reports each operation twice: before the
//! operation begins, and after the store acknowledges it. The test passes these reports to the [`Oracle`], so the
//! killed process never checks its own results.
//!
//! Invariant: tests measure their coverage, such as the number of kills during a compaction, by inspecting the files
//! that a killed process left behind. A test fails if its coverage is below the required count.

pub mod crowd;
pub mod evidence;
pub mod judge;
pub mod machine;
pub mod mount;
pub mod oracle;
pub mod process;
pub mod random;
pub mod report;
pub mod server;
pub mod size;
pub mod task;
pub mod tracer;

pub use evidence::Evidence;
pub use mount::{FileSystem, LoopMount};
pub use oracle::Oracle;
pub use process::Process;
pub use random::Random;
pub use report::{Change, Report};
pub use server::Server;
pub use size::{is_full, say};
pub use task::{Script, Task};
