//! `OperatorProcess`: the operator as a local process, which a test can kill, suspend and restart.
//!
//! Invariants: dropping an `OperatorProcess` stops the process. Signals are sent through a pidfd, so they can't reach
//! another process that reuses the process id. Only the last lines of the log are kept.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::waiting::{NotYet, until};

/// The number of log lines to keep.
const MAX_LINES: usize = 200;
/// How long to wait for the operator's first log line.
const START_LIMIT: Duration = Duration::from_secs(30);
/// A substring of the error message that the operator logs when it exits after failing to renew its Lease.
const LEASE_LOST_MESSAGE: &str = "was not renewed in time";

/// A running operator.
pub struct OperatorProcess {
    child: Child,
    handle: Arc<OwnedFd>,
    lines: Arc<Mutex<VecDeque<String>>>,
    /// The task that reads the operator's log until EOF.
    reader: Option<JoinHandle<()>>,
}

/// The options for starting an operator.
#[derive(Debug, Clone, Copy)]
pub struct Options<'a> {
    /// The path of the operator's executable.
    pub program: &'a Path,
    /// The kubeconfig that the operator uses.
    pub kubeconfig: &'a Path,
    /// The namespace that the operator manages. The operator's Lease is in the same namespace.
    pub namespace: &'a str,
    /// The operator's identity in the leader election. If a dead operator held the Lease under the same identity, the
    /// new process takes over the Lease at once.
    pub identity: &'a str,
    /// Further settings, as environment variables.
    pub settings: &'a [(&'a str, &'a str)],
}

impl OperatorProcess {
    /// Starts the operator, without waiting for its first log line.
    ///
    /// # Errors
    /// If it can't be started.
    pub fn start(options: Options<'_>) -> Result<Self, Failure> {
        let Options { program, kubeconfig, namespace, identity, settings } = options;
        let mut command = Command::new(program);
        command
            .args(["run", "--admin-addr", "127.0.0.1:0", "--watch-namespace", namespace])
            .env_clear()
            .env("KUBECONFIG", kubeconfig)
            // Use an environment variable instead of a flag. The upgrade test runs an older operator, which would
            // reject a flag that it does not support.
            .env("KVS_LEASE_NAMESPACE", namespace)
            .envs([("POD_NAME", identity), ("POD_UID", "0"), ("RUST_LOG", "info,kube=warn")])
            .envs(settings.iter().copied())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        let mut child = command.spawn().map_err(Failure::io(format!("starting {}", program.display())))?;
        let pid = child.id().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| Failure::Unexpected("the operator has no process".into()))?;
        let handle = pidfd_open(pid, PidfdFlags::empty());
        let handle = Arc::new(handle.map_err(|error| Failure::io("opening a pidfd for the operator")(error.into()))?);
        let lines = Arc::new(Mutex::new(VecDeque::new()));
        let reader = child.stderr.take().map(|stderr| {
            let lines = Arc::clone(&lines);
            tokio::spawn(async move {
                let mut reader = BufReader::new(stderr).lines();
                while let Ok(Some(line)) = reader.next_line().await {
                    let mut lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
                    if lines.len() == MAX_LINES {
                        lines.pop_front();
                    }
                    lines.push_back(line);
                }
            })
        });
        Ok(Self { child, handle, lines, reader })
    }

    /// A function that sends SIGKILL to the operator, from any thread.
    pub fn killer(&self) -> impl Fn() + Send + Sync + 'static {
        let handle = Arc::clone(&self.handle);
        move || {
            // The process may have exited already.
            let _ = pidfd_send_signal(&*handle, Signal::KILL);
        }
    }

    /// Sends a signal to the operator.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        pidfd_send_signal(&*self.handle, signal).map_err(|error| Failure::io("signalling the operator")(error.into()))
    }

    /// Waits until the process has exited. The log is then complete.
    ///
    /// # Errors
    /// If it does not exit in time.
    pub async fn wait_for_exit(&mut self, limit: Duration) -> Result<ExitStatus, Failure> {
        let exit = async {
            let status = self.child.wait().await;
            if let Some(reader) = &mut self.reader {
                // Ignore the result, because the task never panics and is never cancelled.
                let _ = reader.await;
            }
            self.reader = None;
            status
        };
        match timeout(limit, exit).await {
            Ok(status) => status.map_err(Failure::io("waiting for the operator")),
            Err(_elapsed) => Err(Failure::Unexpected(format!("the operator did not exit:\n{}", self.log()))),
        }
    }

    /// The exit status, or `None` while the operator is running.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>, Failure> {
        self.child.try_wait().map_err(Failure::io("checking whether the operator has exited"))
    }

    /// Whether the operator exited because it could not renew its Lease for 10 s. This is the intended behaviour, and
    /// an overloaded machine can cause it without any injected fault. Call this after [`Self::wait_for_exit`].
    #[must_use]
    pub fn lost_lease(&self) -> bool {
        self.log().contains(LEASE_LOST_MESSAGE)
    }

    /// Waits until the operator has logged a line with this text.
    ///
    /// # Errors
    /// If the line does not appear in time. The error contains the log.
    pub async fn wait_for_log(&self, text: &str, limit: Duration) -> Result<String, Failure> {
        until(format!("the operator logs '{text}'"), limit, async || {
            let log = self.log();
            let found = log.lines().find(|line| line.contains(text)).map(str::to_owned);
            found.ok_or(NotYet(log))
        })
        .await
    }

    /// The address of the operator's admin port.
    ///
    /// # Errors
    /// If it does not log the address in time.
    pub async fn admin_address(&self) -> Result<SocketAddr, Failure> {
        let line = self.wait_for_log("\"admin_addr\"", START_LIMIT).await?;
        let line: Value = serde_json::from_str(&line).unwrap_or_default();
        let address = line["admin_addr"].as_str().and_then(|address| address.parse().ok());
        address.ok_or_else(|| Failure::Unexpected(format!("no address in {line}")))
    }

    /// The process id.
    #[must_use]
    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// The last lines of the log.
    #[must_use]
    pub fn log(&self) -> String {
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        lines.iter().map(|line| format!("{line}\n")).collect()
    }
}
