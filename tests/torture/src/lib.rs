//! Runs real processes with the `kvs` engine, kills them at any moment, cuts their power or lets their disk fail, and
//! checks the results from outside. Also runs a real server with misbehaving clients.
//!
//! The `workload` program opens a store and reports its contents. It then reports each operation twice: before the
//! operation begins, and after the store acknowledges it. The test passes these reports to the [`Oracle`], so the
//! killed process never checks its own results.
//!
//! Invariant: coverage, such as the number of kills during a compaction, is counted from the files that the killed
//! process left. A test fails if its coverage is below the required count.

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
