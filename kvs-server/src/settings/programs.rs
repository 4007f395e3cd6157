//! Derives the limits of a Redis request, and the size of the cache of collections, from the memory limit of the server's cgroup.

use std::fs::read_to_string;
use std::path::Path;

use kvs_engine::limits::{MAX_BATCH_BYTES, ProgramLimits};

/// The default of `maxChangeBytes` with enough memory.
const AMPLE_CHANGE_BYTES: usize = 64 * 1024 * 1024;
/// The size of the cache of collections with enough memory.
const AMPLE_NODE_CACHE_BYTES: usize = 128 * 1024 * 1024;

/// A single server holds about 4 copies of a request's changes, and a leader 8 to 10. Both hold fewer of a reply.
pub(super) fn limits(change_bytes: Option<u64>, memory_bytes: usize, is_replicated: bool) -> ProgramLimits {
    let share = (memory_bytes / if is_replicated { 16 } else { 8 }).max(MAX_BATCH_BYTES);
    let change_bytes =
        change_bytes.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(share.min(AMPLE_CHANGE_BYTES));
    ProgramLimits { change_bytes, result_bytes: 2 * share.max(change_bytes) }
}

pub(super) fn node_cache_bytes(memory_bytes: usize) -> usize {
    (memory_bytes / 8).min(AMPLE_NODE_CACHE_BYTES)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_changes_follows_the_memory_limit() {
        let mebibytes = |memory: usize, is_replicated| limits(None, memory << 20, is_replicated).change_bytes >> 20;
        assert_eq!([64, 256, 4096].map(|memory| mebibytes(memory, false)), [16, 32, 64]);
        assert_eq!([256, 512].map(|memory| mebibytes(memory, true)), [16, 32]);
    }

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
