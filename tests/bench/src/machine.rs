//! System statistics for a measurement: CPU time, memory, bytes written to the device, load average, and the current
//! fsync latency. Reads /proc, and writes a temporary file to measure fsync. `sync_file_system` flushes a whole file
//! system, and `Highest` starts a sampling thread.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};

use crate::Result;

/// Bytes that the fsync probe writes before each fsync.
const PROBE_BYTES: usize = 200;
/// The size of the probe's file, which is filled with zeros in advance.
const PROBE_FILE_BYTES: usize = 4 << 20;
/// The sector size in /proc/diskstats, which is the same for all devices.
const SECTOR_BYTES: u64 = 512;

/// The user and system CPU time of all threads of this process so far.
pub fn cpu_time() -> Result<Duration> {
    let usage = getrusage(UsageWho::RUSAGE_SELF)?;
    let duration = |seconds: i64, microseconds: i64| {
        Duration::from_secs(seconds.unsigned_abs()) + Duration::from_micros(microseconds.unsigned_abs())
    };
    let (user, system) = (usage.user_time(), usage.system_time());
    Ok(duration(user.tv_sec(), user.tv_usec()) + duration(system.tv_sec(), system.tv_usec()))
}

/// The anonymous memory of this process, which the kernel can't reclaim, in bytes.
pub fn anonymous_bytes() -> Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line =
        status.lines().find_map(|line| line.strip_prefix("RssAnon:")).ok_or("no RssAnon in /proc/self/status")?;
    let kibibytes: u64 = line.trim().trim_end_matches(" kB").trim().parse()?;
    Ok(kibibytes * 1024)
}

/// The load average of the last minute.
pub fn load() -> f64 {
    let line = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    line.split(' ').next().and_then(|word| word.parse().ok()).unwrap_or(f64::NAN)
}

/// The number of cores in the machine, regardless of this process's CPU affinity.
pub fn cores() -> usize {
    let information = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    information.lines().filter(|line| line.starts_with("processor")).count().max(1)
}

/// A one-line description of the machine.
pub fn description() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let information = read("/proc/cpuinfo");
    let cores = cores();
    let model =
        information.lines().find(|line| line.starts_with("model name")).and_then(|line| line.split(": ").nth(1));
    let kernel = read("/proc/sys/kernel/osrelease");
    format!("{cores} cores ({}), Linux {}", model.unwrap_or("unknown"), kernel.trim())
}

/// Flushes the whole file system that contains a directory.
pub fn sync_file_system(directory: &Path) -> Result<()> {
    Ok(nix::unistd::syncfs(File::open(directory)?)?)
}

/// Bytes written so far to the device that contains a directory; `None` if the file system does not expose its device.
/// /proc/PID/io is unsuitable, because it counts dirtied pages.
pub fn device_written_bytes(directory: &Path) -> Result<Option<u64>> {
    let device = fs::metadata(directory)?.dev();
    let (major, minor) = (nix::sys::stat::major(device).to_string(), nix::sys::stat::minor(device).to_string());
    for line in fs::read_to_string("/proc/diskstats")?.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        if words.len() > 9 && words[0] == major && words[1] == minor {
            return Ok(Some(words[9].parse::<u64>()? * SECTOR_BYTES));
        }
    }
    Ok(None)
}

/// The disk usage of a directory, in bytes.
pub fn disk_bytes(directory: &Path) -> u64 {
    // Ignore errors, because the store creates and deletes files concurrently.
    let Ok(entries) = fs::read_dir(directory) else { return 0 };
    let of_entry = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
        Ok(metadata) => metadata.blocks() * SECTOR_BYTES,
        Err(_) => 0,
    };
    entries.flatten().map(of_entry).sum()
}

/// Samples a number on a separate thread and keeps the maximum.
pub struct Highest {
    is_over: Arc<AtomicBool>,
    thread: JoinHandle<u64>,
}

impl Highest {
    /// Starts a thread that calls `sample` once per `interval`.
    pub fn watch(interval: Duration, mut sample: impl FnMut() -> u64 + Send + 'static) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&is_over);
        let thread = std::thread::spawn(move || {
            let mut highest = sample();
            while !stop.load(Ordering::Relaxed) {
                std::thread::sleep(interval);
                highest = highest.max(sample());
            }
            highest
        });
        Self { is_over, thread }
    }

    /// Stops sampling and returns the maximum.
    pub fn end(self) -> Result<u64> {
        self.is_over.store(true, Ordering::Relaxed);
        self.thread.join().map_err(|_| "the sampling thread panicked".into())
    }
}

/// The fsync probe: small writes to a preallocated file, each followed by an fsync.
pub struct Probe {
    file: File,
    offset: usize,
    times: Vec<Duration>,
}

impl Probe {
    /// Creates a probe whose file is next to a store's directory, on the same file system.
    pub fn new(store: &Path) -> Result<Self> {
        let directory = store.parent().unwrap_or(store);
        let path = directory.join("sync-probe");
        let mut file = File::create(&path)?;
        // Copy the zeros in small pieces. Freeing a large buffer would change the behaviour of `malloc`, which would
        // affect the store under test.
        io::copy(&mut io::repeat(0).take(PROBE_FILE_BYTES as u64), &mut file)?;
        file.sync_all()?;
        // Unlink the file now, so that it is deleted when its descriptor is closed.
        fs::remove_file(&path)?;
        File::open(directory)?.sync_all()?;
        Ok(Self { file, offset: 0, times: Vec::new() })
    }

    /// Writes and fsyncs `count` times.
    pub fn run(&mut self, count: usize) -> Result<()> {
        for _ in 0..count {
            if self.offset + PROBE_BYTES > PROBE_FILE_BYTES {
                self.offset = 0;
            }
            let start = Instant::now();
            self.file.write_all_at(&[b'p'; PROBE_BYTES], self.offset as u64)?;
            self.file.sync_data()?;
            self.times.push(start.elapsed());
            self.offset += PROBE_BYTES;
        }
        Ok(())
    }

    /// The median latency of all probes so far, in microseconds.
    pub fn median_us(&self) -> f64 {
        let nanoseconds: Vec<u64> = self.times.iter().map(crate::samples::nanoseconds).collect();
        crate::samples::quantile(nanoseconds, 0.5) / 1e3
    }
}
