//! Reads how much memory this process uses and may use, for `INFO` and `/status`.

use std::fs::read_to_string;

use crate::settings::programs::memory_limit;

/// The memory without mapped files, which the kernel can drop at any time; the memory with them; and its peak.
pub(crate) fn used_bytes() -> [Option<usize>; 3] {
    read_bytes("/proc/self/status", ["RssAnon:", "VmRSS:", "VmHWM:"])
}

/// The limit of the cgroup, or the memory of the machine if that is less.
pub(crate) fn limit_bytes() -> Option<usize> {
    let [machine] = read_bytes("/proc/meminfo", ["MemTotal:"]);
    Some(machine?.min(memory_limit()))
}

fn read_bytes<const N: usize>(path: &str, names: [&str; N]) -> [Option<usize>; N] {
    let text = read_to_string(path).unwrap_or_default();
    names.map(|name| {
        let kib = text.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_suffix(" kB"))?;
        Some(kib.parse::<usize>().ok()? * 1024)
    })
}
