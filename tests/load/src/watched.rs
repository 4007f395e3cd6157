//! `Watched`: reads CPU time and memory of another process from `/proc`.

use std::fs;
use std::io;
use std::time::Duration;

/// Ticks per second in /proc/PID/stat. Linux guarantees this value, regardless of the kernel's own timer.
const TICKS_PER_SECOND: u64 = 100;

/// A process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watched {
    /// The process ID.
    pub pid: u32,
}

impl Watched {
    /// CPU time so far, user and system, of all current and former threads, in steps of 10 ms.
    ///
    /// # Errors
    /// If the process has exited.
    pub fn cpu_time(self) -> io::Result<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid))?;
        // The process name can contain any character, including `)`, so split at the last `)`.
        let (_, fields) = stat.rsplit_once(')').ok_or_else(|| unexpected(&stat))?;
        let field = |index: usize| fields.split_whitespace().nth(index).and_then(|field| field.parse::<u64>().ok());
        // utime and stime are fields 14 and 15 of the line. Here, index 0 is field 3, which follows the name.
        let (Some(user), Some(system)) = (field(11), field(12)) else { return Err(unexpected(&stat)) };
        Ok(Duration::from_millis((user + system) * 1000 / TICKS_PER_SECOND))
    }

    /// Resident memory in bytes, including pages of files.
    ///
    /// # Errors
    /// If the process has exited.
    pub fn resident_bytes(self) -> io::Result<u64> {
        self.status("VmRSS:")
    }

    /// Anonymous resident memory in bytes, which the kernel can't reclaim.
    ///
    /// # Errors
    /// If the process has exited.
    pub fn anonymous_bytes(self) -> io::Result<u64> {
        self.status("RssAnon:")
    }

    fn status(self, name: &str) -> io::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let line = status.lines().find_map(|line| line.strip_prefix(name)).ok_or_else(|| unexpected(&status))?;
        let kibibytes = line.trim().trim_end_matches(" kB").parse::<u64>().map_err(|_| unexpected(line))?;
        Ok(kibibytes * 1024)
    }
}

fn unexpected(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("unexpected text from the kernel: {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_cpu_time_and_memory_of_this_process() {
        let this = Watched { pid: std::process::id() };
        let before = this.cpu_time().unwrap();
        let mut number = 1_u64;
        while this.cpu_time().unwrap() < before + Duration::from_millis(20) {
            number = std::hint::black_box(number.wrapping_mul(3));
        }
        let (resident, anonymous) = (this.resident_bytes().unwrap(), this.anonymous_bytes().unwrap());
        assert!(resident > anonymous && anonymous > 4096, "{resident} {anonymous}");
    }
}
