//! Defines the trait `Storage`, through which the `kvs` engine does all its file I/O, so that tests can inject lost
//! writes, torn writes and errors.
//!
//! The contract between an implementation and the engine:
//! * bytes are on stable storage only after [`StorageFile::sync_data`] of that file returned;
//! * the creation, renaming or removal of a file is durable only after [`Storage::sync_folder`] returned;
//! * a failed call may have done part of its work.

pub(crate) mod direct;
pub(crate) mod directory;
mod memory;
mod names;
mod overlay;
mod owner;
mod real;
mod testing {
    pub(super) mod faulty;
}

use std::io;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::Arc;

pub use memory::MemoryStorage;
pub use owner::{create_directory, write_file};
pub use real::RealStorage;
pub use testing::faulty::{Fault, FaultKind, FaultyStorage};

pub use names::check_file;
pub(crate) use names::{is_not_regular_file, length_by_name};
pub(crate) use overlay::Overlay;
#[cfg(feature = "sled")]
pub(crate) use owner::give_to_owner;

/// One flat directory of files. Names are plain file names, without a path.
pub trait Storage: Send + Sync + 'static {
    /// Locks the directory for this process until the returned guard is dropped; `None` if another process has locked
    /// it.
    ///
    /// # Errors
    /// I/O errors.
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// As [`lock`](Self::lock), for a caller that only reads: creates no file, and works in a read-only directory.
    ///
    /// # Errors
    /// I/O errors.
    fn lock_to_read(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.lock()
    }

    /// Creates a file that must not exist yet, for reading and writing.
    ///
    /// # Errors
    /// `AlreadyExists`, and other I/O errors.
    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// `NotFound`, and other I/O errors.
    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>>;

    /// Opens an existing file for reading only, which also works in a read-only directory.
    ///
    /// # Errors
    /// `NotFound`, and other I/O errors.
    fn open_to_read(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.open(name)
    }

    /// Hard-links the file `name` of `source` into this directory, under the same name. Afterwards, the file must not
    /// be written through either link.
    ///
    /// # Errors
    /// `Unsupported` if there are no hard links, `CrossesDevices`, and other I/O errors.
    fn link_from(&self, _source: &dyn Storage, _name: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The file descriptor of the directory, if there is one. Unlike the path, the descriptor still refers to this
    /// directory after a move.
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    /// The names of all files in the directory, in arbitrary order. Subdirectories and other special entries are left
    /// out.
    ///
    /// # Errors
    /// I/O errors.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Renames a file atomically. Replaces the file `to` if it exists.
    ///
    /// # Errors
    /// I/O errors.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Unlinks a file. Programs that have opened the file can still read it.
    ///
    /// # Errors
    /// I/O errors.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Fsyncs the directory, which makes all earlier creations, renames and removals durable.
    ///
    /// # Errors
    /// I/O errors; after an error, it is unknown which changes are durable.
    fn sync_folder(&self) -> io::Result<()>;

    /// The free space for this directory, in bytes; 0 if it is unknown.
    fn free_bytes(&self) -> u64 {
        0
    }

    /// The size of the volume, in bytes; 0 if it is unknown.
    fn volume_bytes(&self) -> u64 {
        0
    }

    /// The full path of a name, for messages only: the directory may have been moved since it was opened.
    fn path(&self, name: &str) -> PathBuf;
}

/// A file's bytes, mapped into memory. Copy the bytes before use and verify the copy, because another program could
/// change the mapped bytes.
pub type Mapped = Box<dyn AsRef<[u8]> + Send + Sync>;

/// An open file. All methods take `&self`: positions are explicit, and the engine orders its own writes.
pub trait StorageFile: Send + Sync + 'static {
    /// Reads into `buffer` from `offset`; returns the number of bytes, which is zero at the end of the file.
    ///
    /// # Errors
    /// I/O errors.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes some of `bytes` at `offset`; returns the number of bytes written.
    ///
    /// # Errors
    /// I/O errors.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;

    /// Makes the file's bytes and length durable.
    ///
    /// # Errors
    /// I/O errors. After an error, any byte written since the last success may be lost, even if a later call succeeds.
    fn sync_data(&self) -> io::Result<()>;

    /// Hints that the kernel should start writing these cached bytes to the device. This shortens a later
    /// [`sync_data`](Self::sync_data). That matters because a long fsync delays the fsyncs of other files.
    fn begin_writeback(&self, _offset: u64, _bytes: u64) {}

    /// Hints that the whole file will be read soon, so that the kernel starts caching it. Does not wait.
    fn begin_reading(&self) {}

    /// Disables copy-on-write for the file, so that overwriting needs no new space. Call it only for an empty file. The
    /// call has no effect if the file system does not use copy-on-write or can't disable it.
    fn write_in_place(&self) {}

    /// Reserves space for the first `bytes` bytes, and makes the file at least that long. Unwritten parts read as zero.
    /// If this is not supported, the caller writes zeros instead.
    ///
    /// # Errors
    /// `Unsupported`, and other I/O errors.
    fn reserve(&self, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Maps the file into memory. Call it only for a file that is never written or truncated again, unless
    /// [`map_shows_writes`](Self::map_shows_writes). Returns `None` if mapping is not possible; `read_at` still works in
    /// that case.
    fn map(&self) -> Option<Mapped> {
        None
    }

    /// Whether a [map](Self::map) shows the bytes that are written later. The caller must then read only bytes that
    /// never change again.
    fn map_shows_writes(&self) -> bool {
        false
    }

    /// Copies this file to an empty file as a reflink. The two files share their blocks until either file is written.
    ///
    /// # Errors
    /// `Unsupported`, and other I/O errors.
    fn reflink_to(&self, _target: BorrowedFd<'_>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The number of hard links of the file. If there are several, another directory shares it.
    ///
    /// # Errors
    /// `Unsupported`, and other I/O errors. After `Unsupported`, assume that the file may be shared.
    fn links(&self) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The file descriptor, if there is one. Unlike the name, the descriptor still refers to this file after a rename.
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    /// The file's length in bytes.
    ///
    /// # Errors
    /// I/O errors.
    fn length(&self) -> io::Result<u64>;

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// I/O errors.
    fn set_length(&self, bytes: u64) -> io::Result<()>;
}

/// The maximum number of retries after `Interrupted`. Signals are rare, so only a faulty file reaches this limit.
/// Without the limit, such a file would block a thread forever.
const MAX_INTERRUPTIONS: u32 = 100;

/// Runs a file operation, and retries it if a signal interrupts it.
fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 0..MAX_INTERRUPTIONS {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            done => return done,
        }
    }
    call()
}

/// Fills `buffer` from `offset`.
///
/// # Errors
/// `UnexpectedEof` if the file ends before `buffer` is full, and other I/O errors.
pub(crate) fn read_exact_at(file: &dyn StorageFile, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
    while !buffer.is_empty() {
        let count = uninterrupted(|| file.read_at(buffer, offset))?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer = &mut buffer[count..];
        offset += count as u64;
    }
    Ok(())
}

/// Writes all of `bytes` at `offset`. Continues after a short write, and repeats an interrupted one. All other errors
/// are returned.
///
/// # Errors
/// `WriteZero` if the file accepts no more bytes, and other I/O errors.
pub(crate) fn write_all_at(file: &dyn StorageFile, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        let count = uninterrupted(|| file.write_at(bytes, offset))?;
        if count == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        bytes = &bytes[count..];
        offset += count as u64;
    }
    Ok(())
}

/// Reserves space, as [`StorageFile::reserve`] does; repeats an interrupted call.
///
/// # Errors
/// `Unsupported`, and other I/O errors.
pub(crate) fn reserve_all(file: &dyn StorageFile, bytes: u64) -> io::Result<()> {
    uninterrupted(|| file.reserve(bytes))
}

/// Removes a file if it exists.
///
/// # Errors
/// I/O errors.
pub(crate) fn remove_if_exists(storage: &dyn Storage, name: &str) -> io::Result<()> {
    match storage.remove(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

/// The unit that a disk writes atomically, in bytes. A torn write loses only whole sectors.
pub(crate) const SECTOR_BYTES: usize = 512;

/// Whether all bytes are zero.
pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    // Check whole sectors, because the compiler does not vectorize a loop that can exit after any byte.
    bytes.chunks(SECTOR_BYTES).all(|sector| sector.iter().fold(0_u8, |all, byte| all | byte) == 0)
}

/// The first `length` bytes of a file.
///
/// # Errors
/// As [`read_exact_at`].
pub(crate) fn read_all(file: &dyn StorageFile, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize_of(length)?];
    read_exact_at(file, &mut bytes, 0)?;
    Ok(bytes)
}

fn usize_of(bytes: u64) -> io::Result<usize> {
    usize::try_from(bytes).map_err(|_| io::ErrorKind::FileTooLarge.into())
}
