//! Defines `Swap`, which replaces a data directory (`DATA`) by one that was filled beside it, and keeps the former one.
//!
//! | command             | fills            | keeps the former data as |
//! |---------------------|------------------|--------------------------|
//! | `repair --replace`  | `DATA.repairing` | `DATA.damaged`           |
//! | `restore --replace` | `DATA.replacing` | `DATA.before-restore`    |
//!
//! Invariants:
//! * a swap deletes no data;
//! * between the two renames of a swap, a server refuses to start, and the command can finish the swap.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use kvs_engine::KvStore;
use kvs_engine::storage::create_directory;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::small_file::{sync_parent, with_suffix};
use crate::error::ServerError;

/// The file that only a member of a replicated store has.
pub(super) const MEMBER_FILE: &str = "raft/member.json";

pub(super) struct Swap<'a> {
    command: &'static str,
    pub(super) data: &'a Path,
    /// The directory that the command fills.
    pub(super) next: PathBuf,
    /// The first name for the former data. Further names have a number.
    pub(super) former: PathBuf,
}

impl<'a> Swap<'a> {
    pub(super) fn of_repair(data: &'a Path) -> Self {
        Self { command: "repair", data, next: with_suffix(data, ".repairing"), former: with_suffix(data, ".damaged") }
    }

    pub(super) fn of_restore(data: &'a Path) -> Self {
        let (next, former) = (with_suffix(data, ".replacing"), with_suffix(data, ".before-restore"));
        Self { command: "restore", data, next, former }
    }

    /// Refuses a mount point, which can't be renamed.
    pub(super) fn refuse_mounted(&self, advice: &str) -> Result<(), ServerError> {
        let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
        if device(self.data) == device(&self.data.join("..")) {
            return Ok(());
        }
        let place = self.data.display();
        let cause = format!("{place} is the root of a volume and can't be replaced; {advice}, and use that one");
        Err(ServerError::Configuration(cause))
    }

    /// Creates the directory to fill, with the owner and the permissions of the present one, if there is one.
    pub(super) fn create_next(&self) -> io::Result<()> {
        let Some(present) = self.present() else { return Ok(()) };
        create_directory(&self.next, &present)?.set_permissions(fs::metadata(present)?.permissions())
    }

    /// The directory with the present data. An interrupted swap may have renamed it, and a service manager may have
    /// created an empty one since.
    pub(super) fn present(&self) -> Option<PathBuf> {
        let renamed = self.kept().last().filter(|_| !has_data(self.data));
        renamed.or_else(|| self.data.exists().then(|| self.data.to_owned()))
    }

    /// The directories with former data, the oldest first.
    pub(super) fn kept(&self) -> impl Iterator<Item = PathBuf> {
        (1..).map(|number| self.former_name(number)).take_while(|name| name.exists())
    }

    /// Gives a directory, if it exists, the next name for former data.
    pub(super) fn keep(&self, directory: &Path) -> io::Result<()> {
        if directory.exists() { rename(directory, &self.former_name(self.kept().count() + 1)) } else { Ok(()) }
    }

    /// Swaps with two renames, or finishes an interrupted swap.
    pub(super) fn finish(&self) -> io::Result<()> {
        // The name of the filled directory must be durable before the data directory disappears.
        sync_parent(self.data)?;
        // This removes only an empty directory, such as that of a service manager.
        let _ = fs::remove_dir(self.data);
        self.keep(self.data).and_then(|()| rename(&self.next, self.data))
    }

    /// Swaps in one system call, which NFS and CephFS lack. A crash may leave the former data in `next`, so the caller
    /// must be able to tell it from the new data.
    pub(super) fn exchange(&self) -> io::Result<()> {
        match renameat_with(CWD, &self.next, CWD, self.data, RenameFlags::EXCHANGE) {
            Ok(()) => sync_parent(self.data).and_then(|()| self.keep(&self.next)),
            Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => self.finish(),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether the swap was interrupted between its two renames.
    pub(super) fn is_interrupted(&self) -> bool {
        self.next.exists() && self.former.exists() && !has_data(self.data)
    }

    fn former_name(&self, number: usize) -> PathBuf {
        if number == 1 { self.former.clone() } else { with_suffix(&self.former, &format!(".{number}")) }
    }
}

/// Refuses a data directory whose data an interrupted swap has left under another name.
pub(super) fn refuse_interrupted(data: &Path) -> Result<(), ServerError> {
    let interrupted = [Swap::of_repair(data), Swap::of_restore(data)].into_iter().find(Swap::is_interrupted);
    let (Some(Swap { command, .. }), place) = (interrupted, data.display()) else { return Ok(()) };
    Err(ServerError::Configuration(format!(
        "the {command} of {place} was interrupted; run `kvs-server {command} --replace --data-dir {place}` again"
    )))
}

pub(super) fn has_data(directory: &Path) -> bool {
    KvStore::is_in(directory) || directory.join(MEMBER_FILE).exists()
}

/// Renames a directory durably.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).and_then(|()| sync_parent(to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_points_are_detected() {
        let directory = tempfile::tempdir().unwrap();
        let paths = [Path::new("/proc"), directory.path(), &directory.path().join("missing")];
        assert_eq!(paths.map(|path| Swap::of_repair(path).refuse_mounted("").is_err()), [true, false, false]);
    }
}
