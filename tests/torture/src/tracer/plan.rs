//! The input and the result of a traced run.

use std::ffi::OsString;
use std::path::Path;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::unistd::Pid;

/// The effect on the chosen call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The process is killed as it enters the call.
    Kill,
    /// A write transfers half of its bytes, and the process is killed as the call returns. For any other call, the
    /// process is killed at the entry.
    KillHalfway,
    /// The call fails with this error number, once.
    Once(Errno),
    /// This call fails, and so does every later call with the same name.
    Always(Errno),
    /// A write transfers half of its bytes, but at least one byte. Other calls succeed.
    ShortWrite,
    /// This write and all later writes transfer half of their bytes, but at least one byte. Other calls succeed.
    ShortWrites,
}

/// Which call gets which fault. Calls are numbered from 1; with number 0, all calls succeed and are only counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// The number of the call.
    pub call: u64,
    /// The fault to inject.
    pub fault: Fault,
}

impl Plan {
    /// A plan without a fault.
    pub const NOTHING: Self = Self { call: 0, fault: Fault::Kill };
}

/// The program to run.
#[derive(Debug)]
pub struct Program<'a> {
    /// The executable file.
    pub file: &'a Path,
    /// The program's arguments.
    pub arguments: Vec<OsString>,
    /// Only calls for files in this directory are counted.
    pub directory: &'a Path,
    /// The file that receives the program's standard output.
    pub output: &'a Path,
    /// The file that receives the program's standard error.
    pub errors: &'a Path,
    /// After this time, the program counts as hung and is killed.
    pub time_limit: Duration,
    /// If set, the tracer sends the program's process ID to this channel.
    pub started: Option<Sender<Pid>>,
}

/// One system call.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Call {
    /// The name of the call, such as `fdatasync`.
    pub name: &'static str,
    /// The name of the affected file; empty for the directory itself.
    pub file: String,
    /// The name of the calling thread.
    pub thread: String,
}

/// A call with an injected fault.
#[derive(Debug, Clone)]
pub struct Hit {
    /// The call.
    pub call: Call,
    /// How many bytes the program had written to its standard output before this call.
    pub output_bytes: u64,
    /// The time of the call.
    pub at: Instant,
    /// How often the fault occurred, with [`Fault::Always`].
    pub times: u64,
}

/// The result of a run.
#[derive(Debug)]
pub struct Run {
    /// The number of counted calls.
    pub calls: u64,
    /// The chosen call, if the run reached it.
    pub hit: Option<Hit>,
    /// The exit code; `None` if the process was killed.
    pub code: Option<i32>,
    /// When the process exited.
    pub ended: Instant,
    /// Whether the process exceeded the time limit and was killed.
    pub hung: bool,
}
