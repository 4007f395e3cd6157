//! Runs the `workload` program in a scratch directory, optionally under the system call tracer. Passes the program's
//! reports to the `Oracle`, which checks them for lost data.
//!
//! Scratch directories are created in the temporary directory or in `/dev/shm`. The first `Scratch` of a process also
//! deletes every `kvs-torture-PID-*` directory in both places whose process has exited.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::time::Duration;

use kvs_engine::backup::restore;
use tempfile::TempDir;

use crate::oracle::Oracle;
use crate::process::Process;
use crate::report::Report;
use crate::task::Task;
use crate::tracer::{self, Plan, Program, Run};

/// The time limit for a small workload under the tracer, on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// The directory for the workload's backup, next to the data.
pub const BACKUP: &str = "backup";
/// The prefix of the names of scratch directories.
const PREFIX: &str = "kvs-torture-";
/// A directory whose files Linux keeps in memory.
const MEMORY_DIRECTORY: &str = "/dev/shm";

/// A temporary directory for one test. It holds the output of programs, and the data directory that the workload
/// creates.
#[derive(Debug)]
pub struct Scratch {
    directory: TempDir,
}

/// A traced run and its reports.
#[derive(Debug)]
pub struct TracedRun {
    /// The result of the run.
    pub run: Run,
    /// The workload's reports. Each is paired with the byte offset in the standard output at which its line ends.
    pub reports: Vec<(u64, Report)>,
    /// The standard error of the workload.
    pub errors: String,
}

impl Scratch {
    /// Creates an empty scratch directory on disk, where fsyncs take time.
    ///
    /// # Errors
    /// If there is no space for temporary files.
    pub fn on_disk() -> io::Result<Self> {
        Self::below(&std::env::temp_dir())
    }

    /// Creates an empty scratch directory in memory if possible, which makes thousands of runs much faster. Use it for
    /// tests that do not depend on real fsyncs.
    ///
    /// # Errors
    /// If there is no space for temporary files.
    pub fn in_memory() -> io::Result<Self> {
        Self::below(Path::new(MEMORY_DIRECTORY)).or_else(|_| Self::on_disk())
    }

    fn below(parent: &Path) -> io::Result<Self> {
        // The process ID in the name lets a later test process detect whether the directory is still in use.
        let prefix = format!("{PREFIX}{}-", std::process::id());
        static SWEPT: Once = Once::new();
        SWEPT.call_once(|| [&std::env::temp_dir(), Path::new(MEMORY_DIRECTORY)].into_iter().for_each(sweep));
        Ok(Self { directory: TempDir::with_prefix_in(prefix, parent)? })
    }

    /// The path of the data directory. The tracer watches its parent, and so also counts the calls that create the
    /// data directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.directory.path().join("watched").join("data")
    }

    /// Copies the data directory into a new scratch directory.
    ///
    /// # Errors
    /// If they can't be copied.
    pub fn copy(&self) -> io::Result<Self> {
        let copy = Self::in_memory()?;
        if !self.data().exists() {
            return Ok(copy);
        }
        std::fs::create_dir_all(copy.data())?;
        for entry in std::fs::read_dir(self.data())? {
            let entry = entry?;
            std::fs::copy(entry.path(), copy.data().join(entry.file_name()))?;
        }
        Ok(copy)
    }

    /// Runs a workload with a fault in its system calls.
    ///
    /// # Errors
    /// If it can't be run.
    pub fn trace(&self, program: &Path, task: &Task, plan: Plan) -> io::Result<TracedRun> {
        let watched = self.directory.path().join("watched");
        std::fs::create_dir_all(&watched)?;
        let (output, errors) = (self.directory.path().join("output"), self.directory.path().join("errors"));
        let program = Program {
            file: program,
            arguments: task.arguments(),
            directory: &watched,
            output: &output,
            errors: &errors,
            time_limit: TIME_LIMIT,
            started: None,
        };
        let run = tracer::run(&program, plan)?;
        let mut reports = Vec::new();
        let mut end = 0;
        for line in std::fs::read_to_string(&output)?.split_inclusive('\n') {
            end += line.len() as u64;
            reports.extend(Report::parse(line.trim_end()).filter(|_| line.ends_with('\n')).map(|report| (end, report)));
        }
        Ok(TracedRun { run, reports, errors: std::fs::read_to_string(&errors)? })
    }
}

/// Deletes the scratch directories of test processes that have exited.
fn sweep(parent: &Path) {
    for entry in std::fs::read_dir(parent).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let owner = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next()).map(str::parse::<u32>);
        if let Some(Ok(owner)) = owner
            && !Path::new("/proc").join(owner.to_string()).exists()
        {
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// Opens a store without faults, checks its contents, and checks that it accepts a write. Returns the number of torn
/// bytes that recovery truncated.
///
/// # Errors
/// A description of the violated guarantee.
pub fn probe(program: &Path, task: &Task, oracle: &mut Oracle) -> Result<u64, String> {
    let mut process = Process::start(program, task).map_err(|error| error.to_string())?;
    oracle.begin(task.run);
    let (mut last, mut torn_bytes) = (None, 0);
    while let Some(report) = process.next_report() {
        oracle.check_report(&report)?;
        if let Report::Opened(bytes) = report {
            torn_bytes += bytes;
        }
        last = Some(report);
    }
    let (code, errors) = process.finish().map_err(|error| error.to_string())?;
    match (code, &last) {
        (Some(0), Some(Report::End(how))) if how == "ok" => Ok(torn_bytes),
        _ => Err(format!("the store did not open and close cleanly: exit code {code:?}, {last:?}, {errors}")),
    }
}

/// Checks the backup that a workload started. A completed backup must restore all data that the store held at backup
/// time. An incomplete backup must either restore that data too, or fail to restore. The check is skipped if the
/// workload wrote after the backup began.
///
/// # Errors
/// A description of the violated guarantee.
pub fn check_backup(program: &Path, task: &Task, traced: &TracedRun, oracle: &Oracle) -> Result<(), String> {
    let reports = || traced.reports.iter().map(|(_, report)| report);
    let Some(begun) = reports().position(|report| *report == Report::Phase("backup".to_owned())) else { return Ok(()) };
    let failed = reports().any(|report| matches!(report, Report::Trouble(text) if text.starts_with("making a backup")));
    let ended = reports().skip(begun + 1).any(|report| matches!(report, Report::Phase(_)));
    if reports().skip(begun).any(|report| matches!(report, Report::Intent(..))) {
        return Ok(());
    }
    let restored = task.directory.with_file_name("restored");
    match restore(task.directory.with_file_name(BACKUP), &restored) {
        Ok(_) => {
            let task = Task { directory: restored, ..task.probe(9) };
            probe(program, &task, &mut oracle.clone())
                .map(|_| ())
                .map_err(|violation| format!("restored from the backup: {violation}"))
        }
        Err(error) if ended && !failed => Err(format!("a completed backup can't be restored: {error}")),
        Err(_) => Ok(()),
    }
}

/// Passes the reports of a run to the oracle.
///
/// # Errors
/// A description of the violated guarantee.
pub fn check_reports(oracle: &mut Oracle, run: u64, reports: &[(u64, Report)]) -> Result<(), String> {
    oracle.begin(run);
    reports.iter().try_for_each(|(_, report)| oracle.check_report(report))
}
