//! `SlowDisk` is a file system on an emulated disk. It needs root and libfuse3. Dropping it unmounts it.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use kvs_bench::{Result, machine};

use crate::emulator;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/server/slow_disk.sh");
const SECTOR_BYTES: u64 = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileSystem {
    Ext4,
    Xfs,
}

impl FileSystem {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
        }
    }
}

/// What has reached a device.
#[derive(Debug, Clone, Copy, Default)]
pub struct Written {
    pub writes: u64,
    pub bytes: u64,
}

pub struct SlowDisk {
    /// The root of the file system.
    pub directory: PathBuf,
    device: String,
    script: Child,
}

impl SlowDisk {
    /// Mounts ext4 in a new directory. A read takes 1 ms, and a write no time. The emulator runs on the core of this
    /// process.
    pub fn with_slow_reads(parent: &Path) -> Result<Self> {
        Self::mount(parent, FileSystem::Ext4, &[])
    }

    /// Mounts a network volume in a new directory. Reads and writes take 1 ms.
    pub fn network_volume(parent: &Path, file_system: FileSystem) -> Result<Self> {
        let mut launcher = emulator::with_priority();
        launcher.extend(["env".to_owned(), "SLOW_WRITES=1".to_owned()]);
        Self::mount(parent, file_system, &launcher)
    }

    fn mount(parent: &Path, file_system: FileSystem, launcher: &[String]) -> Result<Self> {
        fs::create_dir_all(parent)?;
        let program = emulator::compile(parent, "slow_disk", &["-I/usr/include/fuse3", "-lfuse3"])?;
        let mut command = Command::new(SCRIPT);
        command.arg(file_system.as_str()).args(launcher).arg(program).current_dir(parent);
        let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut line = String::new();
        BufReader::new(script.stdout.take().expect("the pipe was requested")).read_line(&mut line)?;
        let disk = Self { directory: parent.join("files"), device: line.trim().to_owned(), script };
        if disk.device.is_empty() {
            return Err("the emulated disk can't be mounted; its error is printed above".into());
        }
        Ok(disk)
    }

    /// Writes back the page cache, and returns the totals of the device.
    pub fn written(&self) -> Result<Written> {
        machine::sync_file_system(&self.directory)?;
        let statistics = fs::read_to_string(format!("/sys/block/{}/stat", self.device))?;
        let fields: Vec<&str> = statistics.split_whitespace().collect();
        let [_, _, _, _, writes, _, sectors, ..] = fields[..] else {
            return Err(format!("unexpected statistics of {}: {statistics}", self.device).into());
        };
        Ok(Written { writes: writes.parse()?, bytes: sectors.parse::<u64>()? * SECTOR_BYTES })
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // `wait` closes the script's input. The script prints its own errors.
        let _ = self.script.wait();
    }
}
