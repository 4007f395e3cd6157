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

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

pub use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
pub use nix::unistd::Pid;

#[cfg(target_arch = "x86_64")]
mod calls;
#[cfg(not(target_arch = "x86_64"))]
mod calls {
    //! Other architectures use different registers.
    compile_error!("kvs-torture reads system calls from the registers of x86-64; it can't be built for this machine");
}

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

/// Runs a program until it ends.
///
/// # Errors
/// If it can't be started or traced.
pub fn run(program: &Program<'_>, plan: Plan) -> io::Result<Run> {
    // The shell waits until it is traced, and then executes the program.
    let mut child = Command::new("sh")
        .args(["-c", "read go && exec \"$@\"", "sh"])
        .arg(program.file)
        .args(&program.arguments)
        .stdin(Stdio::piped())
        .stdout(File::create(program.output)?)
        .stderr(File::create(program.errors)?)
        .spawn()?;
    let pid = Pid::from_raw(i32::try_from(child.id()).map_err(io::Error::other)?);
    let options = Options::PTRACE_O_TRACESYSGOOD | Options::PTRACE_O_TRACECLONE | Options::PTRACE_O_EXITKILL;
    if let Err(error) = ptrace::seize(pid, options).and_then(|()| ptrace::interrupt(pid)) {
        let _ = child.kill();
        let _ = child.wait();
        return Err(error.into());
    }
    if let Some(mut input) = child.stdin.take() {
        input.write_all(b"go\n")?;
    }
    if let Some(started) = &program.started {
        let _ = started.send(pid);
    }
    let (ended, watch) = channel::<()>();
    std::thread::scope(|scope| {
        let watchdog = scope.spawn(move || {
            let hung = watch.recv_timeout(program.time_limit) == Err(RecvTimeoutError::Timeout);
            if hung {
                let _ = kill(pid, Signal::SIGKILL);
            }
            hung
        });
        let mut tracer = Tracer { program, plan, pid, inside: HashMap::new(), calls: 0, hit: None };
        let result = tracer.follow();
        if result.is_err() {
            let _ = kill(pid, Signal::SIGKILL);
        }
        drop(ended);
        let hung = watchdog.join().unwrap_or(true);
        Ok(Run { calls: tracer.calls, hit: tracer.hit, code: result?, ended: Instant::now(), hung })
    })
}

/// What to do when the current call of a thread returns.
#[derive(Debug, Clone, Copy)]
enum AtExit {
    Nothing,
    Fail(Errno),
    /// Restore the original byte count in the register, because the program may read it.
    RestoreCount(u64),
    Kill,
}

struct Tracer<'a> {
    program: &'a Program<'a>,
    plan: Plan,
    pid: Pid,
    /// The threads that are inside a system call, each with the action to take when the call returns.
    inside: HashMap<Pid, AtExit>,
    calls: u64,
    hit: Option<Hit>,
}

impl Tracer<'_> {
    /// Traces the process until it ends; returns its exit code.
    fn follow(&mut self) -> io::Result<Option<i32>> {
        loop {
            // Wait only for this thread's children, because other threads trace their own programs.
            let status = match waitpid(None, Some(WaitPidFlag::__WALL | WaitPidFlag::__WNOTHREAD)) {
                Err(Errno::EINTR) => continue,
                status => status?,
            };
            let (thread, signal) = match status {
                WaitStatus::Exited(thread, code) if thread == self.pid => return Ok(Some(code)),
                WaitStatus::Signaled(thread, ..) if thread == self.pid => return Ok(None),
                WaitStatus::PtraceSyscall(thread) => {
                    // If the thread was killed meanwhile, the next `waitpid` reports its exit.
                    ignore_gone(self.system_call(thread))?;
                    (thread, None)
                }
                WaitStatus::PtraceEvent(thread, ..) => (thread, None),
                WaitStatus::Stopped(thread, signal) => (thread, Some(signal)),
                _ => continue,
            };
            ignore_gone(ptrace::syscall(thread, signal).map_err(io::Error::from))?;
        }
    }

    /// Handles the entry or the return of a system call.
    fn system_call(&mut self, thread: Pid) -> io::Result<()> {
        let mut registers = ptrace::getregs(thread)?;
        if let Some(at_exit) = self.inside.remove(&thread) {
            match at_exit {
                AtExit::Nothing => return Ok(()),
                AtExit::Fail(errno) => calls::set_result(&mut registers, errno),
                AtExit::RestoreCount(count) => calls::set_count(&mut registers, count),
                AtExit::Kill => return Ok(kill(self.pid, Signal::SIGKILL)?),
            }
            return Ok(ptrace::setregs(thread, registers)?);
        }
        if !calls::is_entry(&registers) {
            return Ok(());
        }
        self.inside.insert(thread, AtExit::Nothing);
        if calls::is_io_uring_setup(&registers) {
            return Err(io::Error::other("the program uses io_uring, whose writes the tracer can't observe"));
        }
        let Some((name, paths)) = calls::changes_files(self.pid, &registers) else { return Ok(()) };
        let Some(path) = paths.iter().find(|path| path.starts_with(self.program.directory)) else { return Ok(()) };
        if name == calls::UNSEEN {
            return Err(io::Error::other(format!(
                "{} is changed in a way that the tracer can't observe",
                path.display()
            )));
        }
        self.calls += 1;
        if !self.fault_applies(name) {
            return Ok(());
        }
        self.record_hit(thread, name, path)?;
        match self.plan.fault {
            Fault::Kill => Ok(kill(self.pid, Signal::SIGKILL)?),
            Fault::Once(errno) | Fault::Always(errno) => {
                calls::skip(&mut registers);
                self.inside.insert(thread, AtExit::Fail(errno));
                Ok(ptrace::setregs(thread, registers)?)
            }
            Fault::ShortWrite | Fault::ShortWrites | Fault::KillHalfway => {
                let dies = self.plan.fault == Fault::KillHalfway;
                let Some(count) = calls::count_of_write(&registers).filter(|count| *count > 1) else {
                    return if dies { Ok(kill(self.pid, Signal::SIGKILL)?) } else { Ok(()) };
                };
                calls::set_count(&mut registers, count / 2);
                self.inside.insert(thread, if dies { AtExit::Kill } else { AtExit::RestoreCount(count) });
                Ok(ptrace::setregs(thread, registers)?)
            }
        }
    }

    /// Whether the fault applies to the current call.
    fn fault_applies(&self, name: &str) -> bool {
        if self.calls == self.plan.call {
            return true;
        }
        let again = matches!(self.plan.fault, Fault::Always(_) | Fault::ShortWrites);
        again && self.hit.as_ref().is_some_and(|hit| hit.call.name == name)
    }

    fn record_hit(&mut self, thread: Pid, name: &'static str, path: &Path) -> io::Result<()> {
        if let Some(hit) = &mut self.hit {
            hit.times += 1;
            return Ok(());
        }
        let is_directory = path == self.program.directory;
        let file = if is_directory { None } else { path.file_name() };
        let file = file.map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let comm = std::fs::read_to_string(format!("/proc/{}/task/{thread}/comm", self.pid)).unwrap_or_default();
        let call = Call { name, file, thread: comm.trim().to_owned() };
        let output_bytes = std::fs::metadata(self.program.output)?.len();
        self.hit = Some(Hit { call, output_bytes, at: Instant::now(), times: 1 });
        Ok(())
    }
}

/// Ignores the error that ptrace returns if the traced thread has been killed.
fn ignore_gone(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.raw_os_error() == Some(Errno::ESRCH as i32) => Ok(()),
        other => other,
    }
}
