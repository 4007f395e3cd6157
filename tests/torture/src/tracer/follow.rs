//! Follows the system calls of a process with ptrace(2), and injects the planned fault.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Instant;

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::calls;
use super::plan::{Call, Fault, Hit, Plan, Program, Run};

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
