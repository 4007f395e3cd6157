//! `Task`: the parameters of the `workload` program, and their conversion to and from command-line arguments.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use kvs_engine::Options;

/// The operations that a workload runs after it has reported the store's contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Script {
    /// Opens the store, writes once to check that this works, and closes it.
    Probe,
    /// One operation of every kind, in a fixed order on one thread. Used to inject a fault into a chosen system call.
    EveryOperation,
    /// As [`Script::EveryOperation`], with fewer steps, for large values.
    Short,
    /// Many threads run random operations on shared keys, until the process is killed or all operations are done.
    Mixed,
    /// Reads all keys in turn from their files, until the process is killed.
    Read,
}

const SCRIPTS: [(&str, Script); 5] = [
    ("probe", Script::Probe),
    ("every-operation", Script::EveryOperation),
    ("short", Script::Short),
    ("mixed", Script::Mixed),
    ("read", Script::Read),
];

/// The parameters of a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// The data directory.
    pub directory: PathBuf,
    /// The operations to run.
    pub script: Script,
    /// The run number, which distinguishes this run's values from the values of other runs.
    pub run: u64,
    /// The seed for the random choice of keys and operations.
    pub seed: u64,
    /// Number of writing threads in [`Script::Mixed`].
    pub writers: u64,
    /// Number of keys.
    pub keys: usize,
    /// Number of operations for each thread.
    pub operations: u64,
    /// As [`Options::segment_bytes`].
    pub segment_bytes: u64,
    /// As [`Options::compaction_threshold_bytes`].
    pub threshold_bytes: u64,
    /// As [`Options::checkpoint_bytes`].
    pub checkpoint_bytes: u64,
    /// Values are padded to this many bytes.
    pub value_bytes: usize,
}

impl Task {
    /// A small task for a directory.
    #[must_use]
    pub fn new(directory: &Path, script: Script) -> Self {
        Self {
            directory: directory.to_path_buf(),
            script,
            run: 1,
            seed: 1,
            writers: 1,
            keys: 12,
            operations: 0,
            segment_bytes: 4096,
            threshold_bytes: u64::MAX,
            checkpoint_bytes: 1,
            value_bytes: 0,
        }
    }

    /// Returns a task that runs `Script::Probe` on the same directory and keys, with the run number `run`.
    #[must_use]
    pub fn probe(&self, run: u64) -> Self {
        Self { script: Script::Probe, run, ..self.clone() }
    }

    /// The options for opening the store.
    #[must_use]
    pub fn options(&self) -> Options {
        Options {
            segment_bytes: self.segment_bytes,
            compaction_threshold_bytes: self.threshold_bytes,
            checkpoint_bytes: self.checkpoint_bytes,
            // Otherwise, repeated reads would not reach the files.
            node_cache_bytes: (self.script == Script::Read).then_some(0),
            ..Options::default()
        }
    }

    /// The arguments for the program.
    #[must_use]
    pub fn arguments(&self) -> Vec<OsString> {
        let script = SCRIPTS.iter().find(|(_, script)| *script == self.script).map_or("", |(name, _)| name);
        let numbers = [
            self.run,
            self.seed,
            self.writers,
            self.keys as u64,
            self.operations,
            self.segment_bytes,
            self.threshold_bytes,
            self.checkpoint_bytes,
            self.value_bytes as u64,
        ];
        let mut arguments = vec![self.directory.clone().into_os_string(), script.into()];
        arguments.extend(numbers.iter().map(|number| number.to_string().into()));
        arguments
    }

    /// Parses the arguments of a program; `None` if they are not valid.
    #[must_use]
    pub fn parse(arguments: &[OsString]) -> Option<Self> {
        let [directory, script, numbers @ ..] = arguments else { return None };
        let (_, script) = SCRIPTS.iter().find(|(name, _)| script.to_str() == Some(name))?;
        let numbers: Option<Vec<u64>> = numbers.iter().map(|number| number.to_str()?.parse().ok()).collect();
        let [run, seed, writers, keys, operations, segment_bytes, threshold_bytes, checkpoint_bytes, value_bytes] =
            *numbers?
        else {
            return None;
        };
        Some(Self {
            directory: directory.into(),
            script: *script,
            run,
            seed,
            writers,
            keys: usize::try_from(keys).ok()?,
            operations,
            segment_bytes,
            threshold_bytes,
            checkpoint_bytes,
            value_bytes: usize::try_from(value_bytes).ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_round_trips_through_arguments() {
        let task = Task { seed: 7, threshold_bytes: 9000, ..Task::new(Path::new("/some/directory"), Script::Mixed) };
        assert_eq!(Task::parse(&task.arguments()), Some(task));
    }
}
