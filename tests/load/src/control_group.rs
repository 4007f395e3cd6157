//! `ControlGroup`: limits the memory or the CPU time of a process. Creates a cgroup (v1 or v2) under `/sys/fs/cgroup`,
//! which requires root. With v2, also enables the controller in the root cgroup and leaves it enabled.
//!
//! Invariant: dropping a `ControlGroup` removes the cgroup, once its processes have exited.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The root of all cgroups. In v1, each controller has a directory in it.
const ROOT: &str = "/sys/fs/cgroup";
/// The period of a CPU limit, in microseconds. A process that has used its share pauses for the rest of the period.
const CPU_PERIOD_US: u32 = 50_000;
/// Maximum time for the kernel to empty a group after its process has exited.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A group of processes with a limit.
#[derive(Debug)]
pub struct ControlGroup {
    directory: PathBuf,
    is_v2: bool,
}

impl ControlGroup {
    /// Creates an empty group. The name must be unique within this process.
    ///
    /// # Errors
    /// Fails without root, or if the kernel has no cgroups.
    pub fn new(name: &str, limit_bytes: Option<u64>) -> io::Result<Self> {
        let group = Self::create(name, "memory")?;
        let is_v2 = group.is_v2;
        if let Some(bytes) = limit_bytes {
            group.write(if is_v2 { "memory.max" } else { "memory.limit_in_bytes" }, &bytes.to_string())?;
            if is_v2 {
                // Above the limit, a process must fail instead of swapping.
                let _ = group.write("memory.swap.max", "0");
            }
        }
        Ok(group)
    }

    /// Creates an empty group that may use this share of a core. It does not measure memory.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with_cpu_limit(name: &str, cores: f64) -> io::Result<Self> {
        let group = Self::create(name, "cpu")?;
        let quota_us = (cores * f64::from(CPU_PERIOD_US)).round();
        if group.is_v2 {
            group.write("cpu.max", &format!("{quota_us} {CPU_PERIOD_US}"))?;
        } else {
            group.write("cpu.cfs_period_us", &CPU_PERIOD_US.to_string())?;
            group.write("cpu.cfs_quota_us", &quota_us.to_string())?;
        }
        Ok(group)
    }

    fn create(name: &str, controller: &str) -> io::Result<Self> {
        let is_v2 = Path::new(ROOT).join("cgroup.controllers").exists();
        let root = Path::new(ROOT).join(if is_v2 { "" } else { controller });
        if is_v2 {
            fs::write(root.join("cgroup.subtree_control"), format!("+{controller}"))?;
        }
        let directory = root.join(format!("{name}-{}", std::process::id()));
        fs::create_dir(&directory)?;
        Ok(Self { directory, is_v2 })
    }

    /// The cgroup's process list file. A process joins the group by writing its pid, or `0`, to this file.
    #[must_use]
    pub fn procs_file(&self) -> PathBuf {
        self.directory.join("cgroup.procs")
    }

    /// The current anonymous memory of the group in bytes, including pages that a fork has copied.
    ///
    /// # Errors
    /// If the kernel does not report it.
    pub fn anonymous_bytes(&self) -> io::Result<u64> {
        self.number("memory.stat", if self.is_v2 { "anon" } else { "total_rss" })
    }

    /// How often the kernel killed a process of the group because of the memory limit.
    ///
    /// # Errors
    /// If the kernel does not report it.
    pub fn kills(&self) -> io::Result<u64> {
        self.number(if self.is_v2 { "memory.events" } else { "memory.oom_control" }, "oom_kill")
    }

    /// The peak memory use of the group in bytes, including the page cache.
    ///
    /// # Errors
    /// If the kernel does not report it.
    pub fn highest_bytes(&self) -> io::Result<u64> {
        let name = if self.is_v2 { "memory.peak" } else { "memory.max_usage_in_bytes" };
        let text = fs::read_to_string(self.directory.join(name))?;
        text.trim().parse().map_err(|_| io::Error::new(io::ErrorKind::InvalidData, text))
    }

    fn number(&self, file: &str, name: &str) -> io::Result<u64> {
        let text = fs::read_to_string(self.directory.join(file))?;
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok());
        value.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("no {name} in {file}: {text}")))
    }

    fn write(&self, file: &str, text: &str) -> io::Result<()> {
        fs::write(self.directory.join(file), text)
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        let began = Instant::now();
        // The group stays busy for a moment after its process was killed.
        while fs::remove_dir(&self.directory).is_err() && self.directory.exists() && began.elapsed() < REMOVE_TIMEOUT {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
