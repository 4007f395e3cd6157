//! Runs one measurement in a child process. The parent sends a `Job`, and the child returns the metrics.
//!
//! Invariants: the child exits with its parent, even if the parent is killed. Each child opens one store, so its CPU
//! time and memory belong to that store.

use std::any::type_name;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Result;
use crate::data::{Data, Kind};
use crate::measure::Metrics;
use crate::peers::Name;

/// How long the parent lets a child keep writing after the child has reported its metrics. Then the parent kills it.
const WRITING: Duration = Duration::from_millis(300);

/// The parameters and the code of a measurement. `figures::work` must list each implementation.
pub trait Task: Serialize + DeserializeOwned {
    /// Runs the measurement in this process.
    fn run(&self, job: &Job) -> Result<Metrics>;
}

/// A [`Task`] on its way to the child.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Action {
    /// The name of the task's type. Parent and child are the same program, so they use the same names.
    task: String,
    parameters: Value,
}

impl Action {
    /// The action that runs `task`.
    pub fn of<T: Task>(task: &T) -> Self {
        Self { task: type_name::<T>().to_owned(), parameters: json!(task) }
    }
}

/// A store and the measurement to run on it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Job {
    /// The store.
    pub peer: Name,
    /// The store's directory.
    pub directory: PathBuf,
    /// The kind of data.
    pub kind: Kind,
    /// Bytes of a key.
    pub key_bytes: usize,
    /// Bytes of a value.
    pub value_bytes: usize,
    /// Number of keys that the store holds, or that the job loads.
    pub keys: u64,
    /// The measurement to run.
    pub action: Action,
}

impl Job {
    /// A job with the default key and value sizes.
    pub fn new(peer: Name, directory: &Path, kind: Kind, keys: u64, action: Action) -> Self {
        Self {
            peer,
            directory: directory.to_owned(),
            kind,
            key_bytes: crate::data::KEY_BYTES,
            value_bytes: crate::data::VALUE_BYTES,
            keys,
            action,
        }
    }

    /// The job's keys and values.
    pub fn data(&self) -> Data {
        Data::with_sizes(self.kind, self.key_bytes, self.value_bytes)
    }

    /// Runs the job in a child process and returns its metrics.
    pub fn run(&self) -> Result<Metrics> {
        let mut child = Running::start(self)?;
        let metrics = child.metrics()?;
        child.end()?;
        Ok(metrics)
    }

    /// Runs the job in a child process. Shortly after the child has reported its metrics, kills the child while it is
    /// still writing.
    pub fn run_and_kill(&self) -> Result<Metrics> {
        let mut child = Running::start(self)?;
        let metrics = child.metrics()?;
        std::thread::sleep(WRITING);
        child.kill()?;
        Ok(metrics)
    }

    /// Runs the job in this process; `None` if its task is not a `T`.
    pub fn work<T: Task>(&self) -> Option<Result<Metrics>> {
        (self.action.task == type_name::<T>()).then(|| T::deserialize(&self.action.parameters)?.run(self))
    }
}

/// Sends the metrics to the parent.
pub fn send_metrics(metrics: &Metrics) -> Result<()> {
    let mut output = std::io::stdout().lock();
    writeln!(output, "{}", serde_json::to_string(metrics)?)?;
    Ok(output.flush()?)
}

/// A child process that is killed on drop.
struct Running {
    child: Child,
    description: String,
}

impl Running {
    fn start(job: &Job) -> Result<Self> {
        let child = Command::new(std::env::current_exe()?)
            .arg("child")
            .arg(serde_json::to_string(job)?)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()?;
        Ok(Self { child, description: format!("{} {:?}", job.peer, job.action) })
    }

    fn metrics(&mut self) -> Result<Metrics> {
        let output = self.child.stdout.take().ok_or("the child's output was already read")?;
        let mut line = String::new();
        if BufReader::new(output).read_line(&mut line)? == 0 {
            return Err(format!("{}: the child exited without sending its metrics", self.description).into());
        }
        serde_json::from_str(&line).map_err(|error| format!("invalid metrics from the child: {line:?}: {error}").into())
    }

    fn end(mut self) -> Result<()> {
        let status = self.child.wait()?;
        if status.success() { Ok(()) } else { Err(format!("{}: {status}", self.description).into()) }
    }

    fn kill(mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Kill the child if it still runs. An error only means that the child has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
