//! Sets the owner of new files and directories.
//!
//! Root may run a command, or a server, on the data directory of a service user. The files that root creates there get
//! the owner and group of the directory, because the service could not open them otherwise.
//!
//! Invariant: this process changes the owner only of files that it has just created. This is a security rule: the
//! directory's owner could have replaced an existing file with a link to another user's file. The exception is
//! `give_to_owner`, for files that sled creates. It changes existing root-owned files, but skips symbolic and hard
//! links.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use rustix::fs::OFlags;
#[cfg(feature = "sled")]
use rustix::fs::{AtFlags, Dir, Mode, openat, statat};
use rustix::process::geteuid;

use super::names::{check_file, parent_of};

/// Only the owner can access data files.
const FILE_MODE: u32 = 0o600;

/// Whether this process is root, and `directory` belongs to another user.
pub(super) fn is_root_in_foreign(directory: &File) -> io::Result<bool> {
    Ok(geteuid().is_root() && directory.metadata()?.uid() != 0)
}

/// Sets the owner and group of a newly created file or directory to those of `directory`.
///
/// Best effort: if root may not change owners, as in some containers, root remains the owner.
pub(super) fn inherit_owner(created: &File, directory: &File) {
    let owner = |file: &File| file.metadata().map(|found| (found.uid(), found.gid()));
    if let (Ok(from @ (0, _)), Ok(to @ (user, group))) = (owner(created), owner(directory))
        && from != to
    {
        let _ = fchown(created, Some(user), Some(group));
    }
}

/// Recursively gives each root-owned file in a directory the owner and group of that directory. Needed for sled, which
/// creates its own files.
///
/// # Errors
/// I/O errors.
#[cfg(feature = "sled")]
pub(crate) fn give_to_owner(directory: &File) -> io::Result<()> {
    if !is_root_in_foreign(directory)? {
        return Ok(());
    }
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let found = statat(directory, name, AtFlags::SYMLINK_NOFOLLOW);
        if name.to_bytes().starts_with(b".") || found.is_ok_and(|found| found.st_uid != 0) {
            continue;
        }
        // Skip symbolic and hard links, because they could point to any file that root owns.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let Ok(created) = openat(directory, name, flags, Mode::empty()).map(File::from) else { continue };
        let kind = created.metadata()?;
        if kind.is_dir() || kind.nlink() == 1 {
            inherit_owner(&created, directory);
        }
        if kind.is_dir() {
            give_to_owner(&created)?;
        }
    }
    Ok(())
}

/// Chooses the directory whose owner a new subdirectory of `parent` gets. This is usually `parent`. If root owns
/// `parent`, as with `/var/lib`, it is `source`, the directory whose data is copied.
pub(super) fn owner_for_new<'a>(parent: &'a Path, source: Option<&'a Path>) -> &'a Path {
    let is_of_root = parent.metadata().is_ok_and(|found| found.uid() == 0);
    source.filter(|source| is_of_root && source.is_dir()).unwrap_or(parent)
}

/// Creates a directory, and gives it the owner and group of the directory `like`.
///
/// # Errors
/// `AlreadyExists`, and other I/O errors.
pub fn create_directory(path: &Path, like: &Path) -> io::Result<File> {
    std::fs::create_dir(path)?;
    // The owner of the parent directory may have replaced the new directory by a link.
    let flags = (OFlags::DIRECTORY | OFlags::NOFOLLOW).bits().cast_signed();
    let created = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    inherit_owner(&created, &File::open(like)?);
    Ok(created)
}

/// Creates or replaces a small file in a data directory, with the owner and group of the directory. Does not fsync.
///
/// # Errors
/// If the name belongs to something other than a file, and other I/O errors.
pub fn write_file(path: &Path, bytes: &[u8]) -> io::Result<File> {
    check_file(path)?;
    // Never open an existing file, because it may be a link. If the removal fails, `create_new` reports an error.
    let _ = std::fs::remove_file(path);
    let mut file = OpenOptions::new().write(true).mode(FILE_MODE).create_new(true).open(path)?;
    inherit_owner(&file, &File::open(parent_of(path))?);
    file.write_all(bytes)?;
    Ok(file)
}
