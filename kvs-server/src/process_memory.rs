//! Reads how much memory this process uses and may use, and passes both to its [account](kvs_memory::Account).
//!
//! Invariants:
//! * the machine's memory bounds only the check of a request. Other programs may share it, so defaults and eviction
//!   follow only a limit that was assigned to the server;
//! * no request reads the files of a cgroup, which can take seconds on an old kernel.

use std::fs::read_to_string;
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use kvs_memory::ACCOUNT;
use procfs::process::Status;
use procfs::{FromRead as _, ProcessCGroup, ProcessCGroups};
use serde_json::{Map, Value};

/// A limit of this size or more stands for none. Without a limit, a cgroup of version 1 shows about 2^63.
const UNLIMITED_BYTES: usize = usize::MAX / 4;

/// The setting `memoryLimitBytes`. Like the limit of a cgroup, it applies to the whole process.
static SETTING: AtomicU64 = AtomicU64::new(u64::MAX);
/// The limit of the cgroup at the last [`refresh_limit`].
static CGROUP_BYTES: LazyLock<AtomicUsize> = LazyLock::new(|| memory_limit().into());
/// The memory of the machine at the last [`refresh_limit`].
static MACHINE_BYTES: LazyLock<AtomicUsize> = LazyLock::new(|| machine_bytes().into());

/// The memory that the process may use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) bytes: usize,
    pub(crate) source: Source,
}

/// Where a [`Limit`] comes from.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Source {
    Setting,
    Cgroup,
    Machine,
}

impl Source {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Setting => "setting",
            Self::Cgroup => "cgroup",
            Self::Machine => "machine",
        }
    }
}

/// Gives the account its limit. The setting `memoryLimitBytes` becomes part of [`limit`].
pub(crate) fn open_account(setting: Option<u64>) {
    if let Some(bytes) = setting {
        SETTING.store(bytes, Ordering::Relaxed);
    }
    update_account();
}

fn update_account() {
    let bytes = limit().map_or(usize::MAX, |limit| limit.bytes);
    let is_assigned = assigned_bytes(Some(SETTING.load(Ordering::Relaxed))) < UNLIMITED_BYTES;
    ACCOUNT.set_limit(kvs_memory::Limit { bytes, assigned_bytes: is_assigned.then_some(bytes) }, unreclaimable_bytes);
}

/// Reads the sources of [`limit`] again, because a container or a machine can be resized. May block.
pub(crate) fn refresh_limit() {
    CGROUP_BYTES.store(memory_limit(), Ordering::Relaxed);
    MACHINE_BYTES.store(machine_bytes(), Ordering::Relaxed);
    update_account();
}

/// `procfs` refuses a file that lacks one of many other lines, which a sandbox may leave out.
fn machine_bytes() -> usize {
    read_number(Path::new("/proc/meminfo"), "MemTotal:").map_or(usize::MAX, |kib| kib * 1024)
}

/// The lowest of the setting, the limit of the cgroup, and the memory of the machine.
pub(crate) fn limit() -> Option<Limit> {
    let limits = [
        Limit { bytes: to_size(SETTING.load(Ordering::Relaxed)), source: Source::Setting },
        Limit { bytes: CGROUP_BYTES.load(Ordering::Relaxed), source: Source::Cgroup },
        Limit { bytes: MACHINE_BYTES.load(Ordering::Relaxed), source: Source::Machine },
    ];
    limits.into_iter().filter(|limit| limit.bytes < UNLIMITED_BYTES).min_by_key(|limit| limit.bytes)
}

/// The lower of a setting and the limit of the cgroup; very high if there is neither.
pub(crate) fn assigned_bytes(setting: Option<u64>) -> usize {
    setting.map_or(usize::MAX, to_size).min(CGROUP_BYTES.load(Ordering::Relaxed))
}

/// The memory without mapped files, which the kernel can drop at any time; the memory with them; and its peak.
pub(crate) fn used_bytes() -> [Option<usize>; 3] {
    let Ok(status) = Status::from_file("/proc/self/status") else { return [None; 3] };
    [status.rssanon, status.vmrss, status.vmhwm].map(|kib| kib.map(|kib| to_size(kib * 1024)))
}

/// The memory that the kernel can't take back: the anonymous pages and the page tables. Parsing the whole file would take
/// several times as long.
fn unreclaimable_bytes() -> usize {
    let status = read_to_string("/proc/self/status").unwrap_or_default();
    ["RssAnon:", "VmPTE:"].into_iter().filter_map(|label| number_after(&status, label)).sum::<usize>() * 1024
}

/// The fields about memory in `/status`.
pub(crate) fn figures() -> Map<String, Value> {
    let mut figures = Map::new();
    if let [Some(anonymous), ..] = used_bytes() {
        figures.insert("memoryBytes".to_owned(), anonymous.into());
    }
    if let Some(limit) = limit() {
        figures.insert("memoryLimitBytes".to_owned(), limit.bytes.into());
        figures.insert("memoryLimitSource".to_owned(), limit.source.name().into());
    }
    figures
}

/// The lowest memory limit of this process's cgroup and its parents, in bytes; very high if there is none.
#[must_use]
pub(crate) fn memory_limit() -> usize {
    let cgroups = ProcessCGroups::from_file("/proc/self/cgroup");
    cgroups.map_or(usize::MAX, |cgroups| lowest_limit(&cgroups.0, Path::new("/sys/fs/cgroup")))
}

/// In a container, `mount` is the container's own cgroup, which is then found as the last parent.
fn lowest_limit(cgroups: &[ProcessCGroup], mount: &Path) -> usize {
    let nearest_first = |controller: &'static str, file: &'static str, label: &'static str| {
        let groups = path_of(controller, cgroups).into_iter().flat_map(|path| Path::new(path).ancestors());
        groups.filter_map(move |group| read_number(&mount.join(controller).join(group).join(file), label))
    };

    // Beyond `memory.high`, the kernel nearly stops a process whose memory it can't reclaim.
    let of_version_2 = nearest_first("", "memory.max", "").chain(nearest_first("", "memory.high", "")).min();
    let of_version_1 = nearest_first("memory", "memory.limit_in_bytes", "").min();
    // The nearest statistics include the limits of all parents, whose own statistics are slow to read.
    let of_hidden_parent = nearest_first("memory", "memory.stat", "hierarchical_memory_limit ").next();
    [of_version_2, of_version_1, of_hidden_parent].into_iter().flatten().min().unwrap_or(usize::MAX)
}

/// The path of a controller's cgroup below its mount. The cgroup of version 2 names no controller.
fn path_of<'a>(controller: &str, cgroups: &'a [ProcessCGroup]) -> Option<&'a str> {
    cgroups.iter().find(|cgroup| cgroup.controllers.join(",") == controller)?.pathname.strip_prefix('/')
}

/// The number after `label` in a file.
fn read_number(file: &Path, label: &str) -> Option<usize> {
    number_after(&read_to_string(file).ok()?, label)
}

fn number_after(text: &str, label: &str) -> Option<usize> {
    text.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()?.parse().ok())
}

fn to_size(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount_with(files: &[(&str, &str)]) -> tempfile::TempDir {
        let mount = tempfile::tempdir().unwrap();
        for (file, text) in files {
            std::fs::create_dir_all(mount.path().join(file).parent().unwrap()).unwrap();
            std::fs::write(mount.path().join(file), text).unwrap();
        }
        mount
    }

    fn limit_of(cgroups: &str, mount: &Path) -> usize {
        lowest_limit(&ProcessCGroups::from_read(cgroups.as_bytes()).unwrap().0, mount)
    }

    #[test]
    fn the_limit_of_a_parent_counts_in_both_versions_of_cgroups() {
        let mount =
            mount_with(&[("a/b/memory.max", "max\n"), ("a/memory.max", "7\n"), ("memory/memory.limit_in_bytes", "9")]);
        let found = ["0::/a/b", "3:cpu:/a\n4:memory:/outside", "0::/"].map(|cgroups| limit_of(cgroups, mount.path()));
        assert_eq!(found, [7, 9, usize::MAX]);
    }

    #[test]
    fn a_hidden_parent_of_version_1_shows_in_the_statistics() {
        let mount = mount_with(&[
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/memory.stat", "cache 1\nhierarchical_memory_limit 8\nhierarchical_memsw_limit 16\n"),
        ]);
        assert_eq!(limit_of("4:memory:/task/container", mount.path()), 8);
    }

    #[test]
    fn only_the_nearest_statistics_are_read() {
        let mount = mount_with(&[
            ("memory/memory.stat", "hierarchical_memory_limit 1\n"),
            ("memory/task/memory.stat", "hierarchical_memory_limit 8\n"),
        ]);
        assert_eq!(limit_of("4:memory:/task/container", mount.path()), 8);
    }

    #[test]
    fn the_lower_of_a_throttling_limit_and_a_hard_one_counts() {
        let mount = mount_with(&[("a/memory.high", "5\n"), ("a/b/memory.max", "7\n"), ("a/c/memory.max", "3\n")]);
        assert_eq!(["0::/a", "0::/a/b", "0::/a/c"].map(|cgroups| limit_of(cgroups, mount.path())), [5, 5, 3]);
    }
}
