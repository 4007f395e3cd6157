//! Settings for the test process: CPU affinity and the limit of open files.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Pins this thread and its future children to the last available core, so that the server and the load do not compete
/// for CPU time. Has no effect if there is only one core.
///
/// # Errors
/// If the system call fails.
pub fn keep_to_last_core() -> io::Result<()> {
    let allowed = sched_getaffinity(None)?;
    let cores: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
    let Some(last) = cores.last().filter(|_| cores.len() > 1) else { return Ok(()) };
    let mut only = CpuSet::new();
    only.set(*last);
    Ok(sched_setaffinity(None, &only)?)
}

/// Raises the limit of open files to the hard limit, for this process and its future children.
///
/// # Errors
/// If the system call fails.
pub fn raise_descriptor_limit() -> io::Result<()> {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}
