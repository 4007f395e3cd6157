//! Helpers for measurements: quantiles, and the costs that are recorded with each result. `Meter` flushes the store's
//! whole file system, and writes a temporary file next to the store to measure the fsync latency.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::Result;
use crate::machine::{self, Probe};

pub use crate::samples::{nanoseconds, quantile};

/// The values that a child measured, by name.
pub type Metrics = BTreeMap<String, f64>;

/// Number of fsync probes that a [`Meter`] runs before a measurement, and again after it.
const PROBES: usize = 100;

/// Adds a prefix to metric names, so that a round can hold several measurements. See
/// [`Row::of_part`](crate::row::Row::of_part).
pub fn of_part(prefix: &str, metrics: Metrics) -> Metrics {
    metrics.into_iter().map(|(name, value)| (format!("{prefix}{name}"), value)).collect()
}

/// Measures the elapsed time, CPU time and device writes between `start` and [`finish`](Self::finish). Also probes the
/// fsync latency before and after the measurement.
pub struct Meter {
    directory: PathBuf,
    probe: Probe,
    device_bytes: Option<u64>,
    cpu_time: Duration,
    start: Instant,
}

impl Meter {
    /// Flushes earlier writes to the device, and starts measuring the store in `directory`.
    pub fn start(directory: &Path) -> Result<Self> {
        let mut probe = Probe::new(directory)?;
        probe.run(PROBES)?;
        machine::sync_file_system(directory)?;
        Ok(Self {
            directory: directory.to_owned(),
            probe,
            device_bytes: machine::device_written_bytes(directory)?,
            cpu_time: machine::cpu_time()?,
            start: Instant::now(),
        })
    }

    /// Records `seconds` and `probe_us`, and the per-operation costs `cpu_us` and `device_bytes`. Flushes the page
    /// cache before it reads the device's counter, so that `device_bytes` includes deferred writes. Returns the
    /// elapsed seconds.
    pub fn finish(mut self, operations: u64, metrics: &mut Metrics) -> Result<f64> {
        let seconds = self.start.elapsed().as_secs_f64();
        let cpu_time = machine::cpu_time()?.saturating_sub(self.cpu_time);
        machine::sync_file_system(&self.directory)?;
        let operations = operations.max(1) as f64;
        metrics.insert("seconds".to_owned(), seconds);
        metrics.insert("cpu_us".to_owned(), cpu_time.as_secs_f64() * 1e6 / operations);
        if let (Some(before), Some(after)) = (self.device_bytes, machine::device_written_bytes(&self.directory)?) {
            metrics.insert("device_bytes".to_owned(), after.saturating_sub(before) as f64 / operations);
        }
        self.probe.run(PROBES)?;
        metrics.insert("probe_us".to_owned(), self.probe.median_us());
        Ok(seconds)
    }
}

/// Waits until this process is nearly idle, which means that the store's background threads have caught up. Gives up
/// after 20 s, so that a store that is never idle is still measured.
pub fn wait_until_idle() -> Result<()> {
    const POLL_INTERVAL: Duration = Duration::from_millis(200);
    const QUIET_SHARE: f64 = 0.05;
    const LONGEST: Duration = Duration::from_secs(20);
    let start = Instant::now();
    let mut before = machine::cpu_time()?;
    while start.elapsed() < LONGEST {
        std::thread::sleep(POLL_INTERVAL);
        let now = machine::cpu_time()?;
        if now.saturating_sub(before).as_secs_f64() < POLL_INTERVAL.as_secs_f64() * QUIET_SHARE {
            break;
        }
        before = now;
    }
    Ok(())
}
