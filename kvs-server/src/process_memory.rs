//! Reads how much memory this process uses and may use.

use std::fs::read_to_string;
use std::path::Path;

/// The memory without mapped files, which the kernel can drop at any time; the memory with them; and its peak.
pub(crate) fn used_bytes() -> [Option<usize>; 3] {
    read_bytes("/proc/self/status", ["RssAnon:", "VmRSS:", "VmHWM:"])
}

/// The limit of the cgroup, or the memory of the machine if that is less.
pub(crate) fn limit_bytes() -> Option<usize> {
    let [machine] = read_bytes("/proc/meminfo", ["MemTotal:"]);
    Some(machine?.min(memory_limit()))
}

/// The memory that the process can take before it reaches the limit of its cgroup.
pub(crate) fn free_bytes() -> usize {
    let [anonymous, ..] = used_bytes();
    memory_limit().saturating_sub(anonymous.unwrap_or(0))
}

/// The lowest memory limit of this process's cgroup and its parents, in bytes; very high if there is none.
#[must_use]
pub fn memory_limit() -> usize {
    lowest_limit(&read_to_string("/proc/self/cgroup").unwrap_or_default(), Path::new("/sys/fs/cgroup"))
}

/// In a container, `mount` is the container's own cgroup, which is then found as the last parent.
fn lowest_limit(cgroups: &str, mount: &Path) -> usize {
    let limit_of = |line: &str| {
        let (controller, path) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controller {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };
        let read =
            |group: &Path| read_to_string(mount.join(controller).join(group).join(file)).ok()?.trim().parse().ok();
        Path::new(path).ancestors().filter_map(read).min()
    };
    cgroups.lines().filter_map(limit_of).min().unwrap_or(usize::MAX)
}

fn read_bytes<const N: usize>(path: &str, names: [&str; N]) -> [Option<usize>; N] {
    let text = read_to_string(path).unwrap_or_default();
    names.map(|name| {
        let kib = text.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_suffix(" kB"))?;
        Some(kib.parse::<usize>().ok()? * 1024)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_parent_counts_in_both_versions_of_cgroups() {
        let mount = tempfile::tempdir().unwrap();
        for (file, limit) in
            [("a/b/memory.max", "max\n"), ("a/memory.max", "7\n"), ("memory/memory.limit_in_bytes", "9")]
        {
            std::fs::create_dir_all(mount.path().join(file).parent().unwrap()).unwrap();
            std::fs::write(mount.path().join(file), limit).unwrap();
        }
        let found =
            ["0::/a/b", "3:cpu:/a\n4:memory:/outside", "0::/"].map(|cgroups| lowest_limit(cgroups, mount.path()));
        assert_eq!(found, [7, 9, usize::MAX]);
    }
}
