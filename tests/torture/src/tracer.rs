//! Runs a program and injects a fault into a chosen system call. The tracer can kill the process at the call, make the
//! call fail, or cause a short write.
//!
//! Invariants:
//! - Calls are numbered across all threads, in the order of entry. Only calls that can change or fsync a file in the
//!   watched directory count. So a test reaches every call by repeating the run with the next number.
//! - A call has no effect if the tracer makes it fail, or kills the process at its entry.
//! - If the program creates a shared writable mapping of a watched file, the run fails, because the tracer can't
//!   observe writes to the mapping.
//! - If the program calls `io_uring_setup`, the run fails.
//!
//! The tracer uses ptrace(2) and reads each system call from the registers, so it works only on x86-64.

#[cfg(target_arch = "x86_64")]
mod calls;
#[cfg(target_arch = "x86_64")]
mod follow;
mod plan;

#[cfg(target_arch = "x86_64")]
pub use follow::run;
pub use nix::errno::Errno;
pub use nix::unistd::Pid;
pub use plan::{Call, Fault, Hit, Plan, Program, Run};

/// Runs a program until it ends, on x86-64.
///
/// # Errors
/// Always on this architecture, where the tests that trace a program are ignored.
#[cfg(not(target_arch = "x86_64"))]
pub fn run(_program: &Program<'_>, _plan: Plan) -> std::io::Result<Run> {
    Err(std::io::Error::new(std::io::ErrorKind::Unsupported, "the tracer reads the registers of x86-64"))
}
