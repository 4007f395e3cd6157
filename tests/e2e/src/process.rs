//! `Program`: runs a command-line program as a child process, with a time limit.
//!
//! Invariants: a program can't use the personal kubeconfig of the user who runs the tests. The program is killed when
//! its time limit expires or its test ends.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::failure::Failure;

/// The default time limit.
const LIMIT: Duration = Duration::from_secs(60);

/// A program to run.
#[derive(Debug)]
pub struct Program {
    command: Command,
    line: String,
    input: Option<Vec<u8>>,
    limit: Duration,
}

/// The result of a program.
#[derive(Debug)]
pub struct Output {
    /// The command line, for messages.
    pub line: String,
    /// The exit status.
    pub status: ExitStatus,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Program {
    /// A program with `home` as its home directory.
    #[must_use]
    pub fn new(path: &Path, home: &Path) -> Self {
        let mut command = Command::new(path);
        command.kill_on_drop(true).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.env("HOME", home);
        for variable in ["KUBECONFIG", "KVS_ADDR", "KVS_STORE", "HELM_NAMESPACE", "HELM_KUBECONTEXT"] {
            command.env_remove(variable);
        }
        for variable in ["HELM_CONFIG_HOME", "HELM_CACHE_HOME", "HELM_DATA_HOME"] {
            command.env(variable, home.join("helm"));
        }
        let line = path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
        Self { command, line, input: None, limit: LIMIT }
    }

    /// Adds arguments.
    #[must_use]
    pub fn args<A: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = A>) -> Self {
        for argument in arguments {
            self.line = format!("{} {}", self.line, argument.as_ref().to_string_lossy());
            self.command.arg(argument);
        }
        self
    }

    /// Sets the working directory.
    #[must_use]
    pub fn current_directory(mut self, current_directory: &Path) -> Self {
        self.command.current_dir(current_directory);
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env_var(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.command.env(name, value);
        self
    }

    /// Sets the standard input.
    #[must_use]
    pub fn input(mut self, input: impl Into<Vec<u8>>) -> Self {
        self.input = Some(input.into());
        self.command.stdin(Stdio::piped());
        self
    }

    /// Sets the time limit.
    #[must_use]
    pub const fn limit(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// Runs the program and returns its result, even if it fails.
    ///
    /// # Errors
    /// If it can't be started or exceeds its time limit.
    pub async fn run(mut self) -> Result<Output, Failure> {
        let mut child = self.command.spawn().map_err(Failure::io(format!("starting {}", self.line)))?;
        let input = child.stdin.take().zip(self.input.take());
        let write_input = async {
            if let Some((mut pipe, input)) = input {
                // Ignore a write error. If the program exits before reading all input, its output explains why.
                let _ = pipe.write_all(&input).await;
            }
        };
        let outcome = async { tokio::join!(write_input, child.wait_with_output()).1 };
        let Ok(output) = timeout(self.limit, outcome).await else {
            let outcome = format!("did not exit within {} s", self.limit.as_secs());
            return Err(Failure::Program { line: self.line, outcome, output: String::new() });
        };
        let output = output.map_err(Failure::io(format!("waiting for {}", self.line)))?;
        Ok(Output {
            line: self.line,
            status: output.status,
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Runs the program, which must succeed, and returns its standard output.
    ///
    /// # Errors
    /// The errors of [`run`](Self::run). Also returns an error if the program fails.
    pub async fn succeed(self) -> Result<String, Failure> {
        let output = self.run().await?;
        if output.status.success() { Ok(output.stdout) } else { Err(output.into_failure()) }
    }

    /// Runs the program, which must fail, and returns its result.
    ///
    /// # Errors
    /// The errors of [`run`](Self::run). Also returns an error if the program succeeds.
    pub async fn fail(self) -> Result<Output, Failure> {
        let output = self.run().await?;
        if output.status.success() { Err(output.into_failure()) } else { Ok(output) }
    }

    /// Starts the program in the background, and keeps its standard input open. Standard error is read only at the end,
    /// so the program must not write more to it than a pipe buffer holds.
    ///
    /// # Errors
    /// If it can't be started.
    pub fn start(mut self) -> Result<Background, Failure> {
        self.command.stdin(Stdio::piped());
        let mut child = self.command.spawn().map_err(Failure::io(format!("starting {}", self.line)))?;
        let (Some(input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(Failure::Unexpected(format!("{} has no pipes", self.line)));
        };
        Ok(Background {
            child,
            line: self.line,
            limit: self.limit,
            input: Some(input),
            lines: BufReader::new(output).lines(),
        })
    }
}

impl Output {
    /// A failure that contains the exit status and the output of the program.
    #[must_use]
    pub fn into_failure(self) -> Failure {
        let Self { line, status, stdout, stderr } = self;
        let output = [stdout, stderr].map(|text| text.trim().to_owned()).join("\n").trim().to_owned();
        let output = if output.is_empty() { output } else { format!(":\n{output}") };
        Failure::Program { line, outcome: format!("exited with {status}"), output }
    }
}

/// A program that runs in the background. Dropping this value kills it.
#[derive(Debug)]
pub struct Background {
    child: Child,
    line: String,
    limit: Duration,
    /// The program's standard input. Dropping the handle closes the pipe.
    pub input: Option<ChildStdin>,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Background {
    /// Reads the next line of the program's standard output.
    ///
    /// # Errors
    /// If no line arrives within the time limit, or the program exits.
    pub async fn next_line(&mut self) -> Result<String, Failure> {
        let failure = |outcome: &str| Failure::Program {
            line: self.line.clone(),
            outcome: outcome.into(),
            output: String::new(),
        };
        match timeout(self.limit, self.lines.next_line()).await {
            Ok(Ok(Some(line))) => Ok(line),
            Ok(Ok(None)) => Err(failure("exited too early")),
            Ok(Err(error)) => Err(Failure::io(format!("reading from {}", self.line))(error)),
            Err(_elapsed) => Err(failure("printed no line in time")),
        }
    }

    /// The process id; `None` after the exit.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until the program has exited successfully, and returns its standard error.
    ///
    /// # Errors
    /// If it fails or exceeds the time limit.
    pub async fn finish(self) -> Result<String, Failure> {
        let Self { child, line, limit, input, lines } = self;
        drop((input, lines));
        let Ok(output) = timeout(limit, child.wait_with_output()).await else {
            let outcome = format!("did not exit within {} s", limit.as_secs());
            return Err(Failure::Program { line, outcome, output: String::new() });
        };
        let output = output.map_err(Failure::io(format!("waiting for {line}")))?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() {
            return Ok(stderr);
        }
        Err(Output { line, status: output.status, stdout: String::new(), stderr }.into_failure())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::unix::pipe::pipe;

    use super::*;

    fn shell(script: &str) -> Program {
        Program::new(Path::new("/bin/sh"), Path::new("/nonexistent")).args(["-c", script])
    }

    #[tokio::test]
    async fn program_reads_stdin_and_reports_output_and_status() {
        assert_eq!(shell("cat; echo $HOME").input("in ").succeed().await.unwrap(), "in /nonexistent\n");
        let failure = shell("echo why >&2; exit 3").succeed().await.unwrap_err().to_string();
        assert!(failure.contains("exit status: 3") && failure.ends_with("why"), "{failure}");
        assert_eq!(shell("exit 3").fail().await.unwrap().status.code(), Some(3));
        assert!(shell("true").fail().await.is_err());
    }

    #[tokio::test]
    async fn program_is_killed_at_its_time_limit() {
        // The program holds the only write end of this pipe, so the pipe closes when the program exits.
        let (write_end, mut read_end) = pipe().unwrap();
        let mut program = shell("exec sleep 600").limit(Duration::from_millis(50));
        program.command.stdin(write_end.into_blocking_fd().unwrap());
        let failure = program.run().await.unwrap_err().to_string();
        assert!(failure.contains("did not exit"), "{failure}");
        let mut bytes = Vec::new();
        timeout(LIMIT, read_end.read_to_end(&mut bytes)).await.expect("the program must be killed").unwrap();
    }

    #[tokio::test]
    async fn background_program_reads_and_writes_lines() {
        let mut program = shell("read word; echo $word; read more || echo end >&2").start().unwrap();
        program.input.as_mut().unwrap().write_all(b"hello\n").await.unwrap();
        assert_eq!(program.next_line().await.unwrap(), "hello");
        assert_eq!(program.finish().await.unwrap(), "end\n");
    }
}
