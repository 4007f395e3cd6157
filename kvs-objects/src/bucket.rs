//! Defines the operations on a bucket. They are traits, so that their callers also compile without the feature
//! `object-storage`. A key has no leading or trailing slash, and the empty key is the root of the bucket.

use std::io::{self, Read};
use std::ops::Range;
use std::time::SystemTime;

/// A file or a subdirectory. In a bucket, a subdirectory is a common prefix of keys.
#[derive(Debug)]
pub struct Entry {
    /// The name, without its directory.
    pub name: String,
    /// `None` for a subdirectory.
    pub file: Option<FileInfo>,
}

/// The metadata of a file or an object.
#[derive(Debug, Clone, Copy)]
pub struct FileInfo {
    /// The size, in bytes.
    pub bytes: u64,
    /// The time of the last write.
    pub modified: SystemTime,
}

/// An open file or object.
pub struct Reader {
    /// The size, in bytes.
    pub bytes: u64,
    /// The content.
    pub content: Box<dyn Read + Send>,
}

/// A bucket of a service.
pub trait Bucket: Send + Sync {
    /// The entries directly below a key.
    fn list(&self, key: &str) -> io::Result<Vec<Entry>>;

    /// Starts to download an object.
    fn open(&self, key: &str) -> io::Result<Reader>;

    /// Downloads a part of an object. The result is shorter if the object ends within it.
    fn read_range(&self, key: &str, range: Range<u64>) -> io::Result<Vec<u8>>;

    /// Writes a small object atomically.
    fn put(&self, key: &str, bytes: Vec<u8>) -> io::Result<()>;

    /// Like [`put`](Self::put), but fails if the object exists. The error has the kind `Unsupported` if the service has
    /// no conditional writes, and `ResourceBusy` if another write of the object may be in progress.
    fn create(&self, _key: &str, _bytes: Vec<u8>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Deletes objects, in any order. A missing object is not an error.
    fn delete(&self, keys: &[String]) -> io::Result<()>;

    /// Starts an upload of several objects.
    fn upload(&self) -> Box<dyn Upload>;
}

/// Streams objects into a bucket, one after the other, with bounded memory. Requests run in the background, so a call
/// may return the error of an earlier object.
pub trait Upload {
    /// Ends the current object, and begins the next one.
    fn begin(&mut self, key: &str) -> io::Result<()>;

    /// Appends to the current object.
    fn write(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Ends the current object, and waits until the service has stored all objects.
    fn finish(&mut self) -> io::Result<()>;

    /// Aborts the current object, and deletes the objects of this upload.
    fn abort(&mut self) -> io::Result<()>;
}
