//! Checks what a file name in a directory refers to: the open file, another file, or something that is not a file.

use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, fstat, statat};

use super::{Storage, StorageFile};

/// Returns the length of `file` in bytes if `name` still refers to it, and `None` if the name is missing or refers to
/// another file. Skips the name check for a storage without file descriptors, because other programs can't change such
/// a storage.
///
/// # Errors
/// I/O errors.
pub(crate) fn length_by_name(storage: &dyn Storage, name: &str, file: &dyn StorageFile) -> io::Result<Option<u64>> {
    let (Some(dir), Some(open)) = (storage.descriptor(), file.descriptor()) else {
        return file.length().map(Some);
    };
    let named = match statat(dir, name, AtFlags::empty()).map_err(io::Error::from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        found => found?,
    };
    let open = fstat(open)?;
    let is_same = (named.st_dev, named.st_ino) == (open.st_dev, open.st_ino);
    Ok(is_same.then(|| u64::try_from(open.st_size).unwrap_or(0)))
}

/// The error for a name that does not belong to a regular file.
#[derive(Debug, thiserror::Error)]
#[error("{0} is not a regular file; move it away")]
struct NotRegularFile(String);

/// Returns an error if the path exists and is not a regular file. Opening a pipe, for example, would block until
/// another program opens its other end.
///
/// # Errors
/// Fails if the path is not a regular file. A missing path passes the check, because opening it reports that error.
pub fn check_file(path: &Path) -> io::Result<()> {
    check_file_in(CWD, path)
}

/// As [`check_file`], for a path relative to this directory.
pub(super) fn check_file_in(dir: impl AsFd, path: &Path) -> io::Result<()> {
    match statat(dir, path, AtFlags::empty()) {
        Ok(file) if !FileType::from_raw_mode(file.st_mode).is_file() => Err(not_regular_file(path)),
        _ => Ok(()),
    }
}

pub(super) fn not_regular_file(path: &Path) -> io::Error {
    io::Error::other(NotRegularFile(path.file_name().unwrap_or_default().to_string_lossy().into_owned()))
}

/// Whether an error says that a name does not belong to a regular file.
pub(crate) fn is_not_regular_file(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<NotRegularFile>())
}

/// The parent directory of a path.
pub(super) fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::storage::{RealStorage, write_all_at};

    #[test]
    fn length_by_name_detects_a_moved_or_replaced_file() {
        let dir = tempfile::tempdir().unwrap();
        let storage = RealStorage::create(dir.path()).unwrap();
        let file = storage.create("file").unwrap();
        write_all_at(file.as_ref(), b"text", 0).unwrap();
        let length = || length_by_name(&storage, "file", file.as_ref()).unwrap();
        assert_eq!(length(), Some(4));
        let path = dir.path().join("file");
        fs::rename(&path, dir.path().join("moved")).unwrap();
        assert_eq!(length(), None, "the name is missing");
        fs::write(&path, "text").unwrap();
        assert_eq!(length(), None, "the name refers to a copy, which does not receive later writes");
        fs::rename(dir.path().join("moved"), &path).unwrap();
        assert_eq!(length(), Some(4));
    }
}
