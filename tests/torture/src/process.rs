//! `Process`: runs the `workload` program as a child process, and reads its reports from a pipe.
//!
//! Invariants: dropping a `Process` kills the workload. Every report written before the kill can still be read.

use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::report::Report;
use crate::task::Task;

/// After this time without a report, a workload counts as hung.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of buffered reports.
const MAX_REPORTS: usize = 4096;

/// A running workload.
#[derive(Debug)]
pub struct Process {
    child: Child,
    reports: Receiver<Report>,
    reader: Option<JoinHandle<()>>,
    stderr_reader: Option<JoinHandle<String>>,
}

impl Process {
    /// Starts the program `workload` with a task.
    ///
    /// # Errors
    /// If it can't be started.
    pub fn start(program: &Path, task: &Task) -> io::Result<Self> {
        let mut child = Command::new(program)
            .args(task.arguments())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (output, mut errors) = (child.stdout.take(), child.stderr.take());
        let (sender, reports) = sync_channel(MAX_REPORTS);
        let reader = std::thread::spawn(move || {
            let Some(output) = output else { return };
            for line in BufReader::with_capacity(64 * 1024, output).lines().map_while(Result::ok) {
                let Some(report) = Report::parse(&line) else { continue };
                if sender.send(report).is_err() {
                    return;
                }
            }
        });
        let stderr_reader = std::thread::spawn(move || {
            let mut text = String::new();
            if let Some(errors) = &mut errors {
                let _ = errors.read_to_string(&mut text);
            }
            text
        });
        Ok(Self { child, reports, reader: Some(reader), stderr_reader: Some(stderr_reader) })
    }

    /// The next report; `None` when the process has ended.
    ///
    /// # Panics
    /// If no report arrives for a minute.
    pub fn next_report(&mut self) -> Option<Report> {
        match self.reports.recv_timeout(TIMEOUT) {
            Ok(report) => Some(report),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("the workload hangs: no report arrived within the timeout"),
        }
    }

    /// Waits up to `time` for the next report. Returns `None` on a timeout, or if the process has ended.
    pub fn next_within(&mut self, time: Duration) -> Option<Report> {
        self.reports.recv_timeout(time).ok()
    }

    /// Kills the process with SIGKILL. Its earlier reports can still be read.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
    }

    /// Waits for the process to exit, and discards unread reports. Returns the exit code (`None` if it was killed) and
    /// the standard error.
    ///
    /// # Errors
    /// If waiting fails.
    pub fn finish(mut self) -> io::Result<(Option<i32>, String)> {
        while self.next_report().is_some() {}
        let code = self.child.wait()?.code();
        let text = self.stderr_reader.take().and_then(|thread| thread.join().ok()).unwrap_or_default();
        Ok((code, text))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        let _ = self.child.wait();
        while self.reports.recv_timeout(TIMEOUT).is_ok() {}
        if let Some(reader) = self.reader.take() {
            let _ = reader.join();
        }
    }
}
