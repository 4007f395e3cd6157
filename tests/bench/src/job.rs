//! Runs one measurement in a child process. The parent sends a `Job`, and the child returns the metrics.
//!
//! Invariants: the child exits with its parent, even if the parent is killed. Each child opens one store, so its CPU
//! time and memory belong to that store.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::{Data, Kind};
use crate::figures;
use crate::measure::Metrics;
use crate::peer::Name;

/// How long the parent lets a child keep writing after the child has reported its metrics. Then the parent kills it.
const WRITING: Duration = Duration::from_millis(300);

/// The measurement that a child runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Action {
    /// Many threads, each setting one value after another.
    DurableMany(figures::durable_many::Work),
    /// One thread that alternates between sets and the fsync probe.
    DurableOne(figures::durable_one::Work),
    /// Loads a store.
    Load(figures::bulk_load::Work),
    /// Random reads.
    Get(figures::random_get::Work),
    /// Opens a store.
    Open(figures::reopen::Work),
    /// Overwrites every key.
    Overwrite(figures::overwrite::Work),
    /// Sets and gets during a compaction.
    Compact(figures::compaction::Work),
    /// The phases of redb's benchmark.
    RedbShape(figures::redb_shape::Work),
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

    /// Runs the job in this process. The child calls this.
    pub fn work(&self) -> Result<Metrics> {
        match &self.action {
            Action::DurableMany(work) => work.run(self),
            Action::DurableOne(work) => work.run(self),
            Action::Load(work) => work.run(self),
            Action::Get(work) => work.run(self),
            Action::Open(work) => work.run(self),
            Action::Overwrite(work) => work.run(self),
            Action::Compact(work) => work.run(self),
            Action::RedbShape(work) => work.run(self),
        }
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
