//! Locks a directory against other processes, with `flock` on both the lock file and the directory itself.

use std::fs::{File, TryLockError};
use std::io;
use std::sync::Arc;

/// The locked file and directory. They are unlocked explicitly, because closing them is not enough: if another thread
/// forks, the child has copies of the file descriptors until it calls `exec`.
struct DirectoryLock {
    file: Option<File>,
    /// The directory is locked too, because the lock file alone is not enough. If a user deleted that file, a second
    /// process could create and lock a new one.
    dir: Arc<File>,
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Unlock in reverse order. If that fails, closing the files releases the locks.
        let _ = self.dir.unlock();
        let _ = self.file.as_ref().map(File::unlock);
    }
}

/// Locks the lock file, if there is one, and the directory; `None` if another process holds either lock.
///
/// # Errors
/// I/O errors.
pub(super) fn lock(dir: &Arc<File>, file: Option<File>) -> io::Result<Option<Box<dyn Send + Sync>>> {
    match file.as_ref().map(File::try_lock) {
        None | Some(Ok(())) => {}
        Some(Err(TryLockError::WouldBlock)) => return Ok(None),
        Some(Err(TryLockError::Error(error))) => return Err(error),
    }
    // Create the guard first, so that the file is unlocked explicitly even if the directory is already locked.
    let lock = DirectoryLock { file, dir: Arc::clone(dir) };
    match dir.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(None),
        // Some file systems can't lock directories.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(Box::new(lock))),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;

    use super::*;
    use crate::storage::real::LOCK_NAME;
    use crate::storage::{RealStorage, Storage as _};

    #[test]
    fn lock_is_released_even_if_a_duplicate_descriptor_is_open() {
        let dir = tempfile::tempdir().unwrap();
        let storage = RealStorage::create(dir.path()).unwrap();
        let file =
            OpenOptions::new().create(true).truncate(false).write(true).open(dir.path().join(LOCK_NAME)).unwrap();
        // Simulate a forked child process, which holds a copy of the file descriptor until it calls `exec`.
        let _copy = file.try_clone().unwrap();
        let lock = lock(&Arc::new(File::open(dir.path()).unwrap()), Some(file)).unwrap().unwrap();
        assert!(storage.lock().unwrap().is_none(), "the directory is locked");
        drop(lock);
        assert!(storage.lock().unwrap().is_some(), "the directory is unlocked");
    }

    #[test]
    fn directory_stays_locked_when_the_lock_file_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let lock = || RealStorage::create(dir.path()).unwrap().lock().unwrap();
        let taken = lock().expect("the directory is not locked");
        std::fs::remove_file(dir.path().join(LOCK_NAME)).unwrap();
        assert!(lock().is_none(), "two processes would write the same files");
        drop(taken);
        assert!(lock().is_some(), "the directory is unlocked");
    }
}
