//! Provides the file operations that backups, exports and checkpoints share. A file that is written or renamed here is
//! either complete or absent, even after a crash.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

/// The maximum length of a file name on Linux, in bytes.
const MAX_NAME_BYTES: usize = 255;
/// The mode of new files: only the owner can read them, like the data files of a server.
pub(crate) const FILE_MODE: u32 = 0o600;

/// The options that open a file for writing, and create it with [`FILE_MODE`] if it is missing.
pub(crate) fn private() -> OpenOptions {
    let mut options = File::options();
    options.write(true).create(true).mode(FILE_MODE);
    options
}

/// Whether a name is a plain file name, so that it can't refer to a path outside the directory.
pub(crate) fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= MAX_NAME_BYTES && !matches!(name, "." | "..") && !name.contains(['/', '\0'])
}

/// Appends a suffix to the name of a path.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    // `components` drops a trailing slash, as in `monday/`.
    let mut name: OsString = path.components().as_path().as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// The parent directory of a file.
pub(crate) fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Fsyncs a directory, which makes its entries durable.
pub(crate) fn fsync(directory: &Path) -> io::Result<()> {
    File::open(directory).and_then(|directory| directory.sync_all())
}

/// Reads a file, or only its first `max_bytes` bytes if it is longer.
pub(crate) fn read_at_most(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(max_bytes).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Writes a file under a temporary name, and renames it once it is durable.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = with_suffix(path, ".new");
    let mut file = private().truncate(true).open(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&new, path)
}

/// Renames a file durably. Fails if the new name exists.
pub(crate) fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // Some network file systems can't check and rename in one step.
        Err(Errno::INVAL | Errno::NOSYS) if to.try_exists()? => return Err(ErrorKind::AlreadyExists.into()),
        Err(Errno::INVAL | Errno::NOSYS) => fs::rename(from, to)?,
        renamed => renamed?,
    }
    fsync(parent_of(to))
}

/// Removes a file, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    ignore_missing(fs::remove_file(path))
}

/// Ignores the error for a file that does not exist.
pub(crate) fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
