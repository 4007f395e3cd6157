//! Streams a backup to a client over its existing connection. The engine reads the store's files and writes them into
//! `StreamStorage`. This [`Storage`] creates no files on disk, and instead sends each file as a sequence of parts.
//!
//! Invariants:
//! * a streamed backup passes the same checks as a backup on disk;
//! * a backup has no part of a flush;
//! * each backup runs on its own thread, and at most [`STREAM_PARTS`] parts wait in its channel. A slow client
//!   therefore delays only that thread;
//! * after the client has disconnected, the thread exits at the next part.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use kvs_commands::wire_error;
use kvs_engine::storage::{MemoryStorage, Storage, StorageFile};
use kvs_engine::{Backend, Error};
use kvs_protocol::limits::BACKUP_PART_BYTES;
use kvs_protocol::{BackupEnd, BackupPart, ErrorCode, WireError};
use tokio::sync::mpsc::{Sender, channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::data_dir::identity::IDENTITY_NAME;
use crate::limits::STREAM_PARTS;
use crate::responses::reply::BackupParts;

type Part = Result<BackupPart, WireError>;

/// Starts a backup on a thread of its own. The backup holds one of the `slots` while it runs.
///
/// # Errors
/// [`ErrorCode::Busy`] while another backup is running. An engine without backups reports [`ErrorCode::NotSupported`],
/// either here or as the only part of the stream.
pub(super) fn begin(store: &Arc<dyn Backend>, slots: &Arc<Semaphore>) -> Result<BackupParts, WireError> {
    let slot = Arc::clone(slots).try_acquire_owned().map_err(|_| refusal(&**store))?;
    let store = Arc::clone(store);
    spawn(slot, move |target| {
        store.backup_into(target, &[IDENTITY_NAME]).map(|backup| backup.last_sequence).map_err(for_client)
    })
}

/// Streams the files that `write` creates, from a thread of its own. `write` returns their last sequence number.
pub(super) fn spawn(
    slot: OwnedSemaphorePermit,
    write: impl FnOnce(&StreamStorage) -> Result<u64, WireError> + Send + 'static,
) -> Result<BackupParts, WireError> {
    let (sender, parts) = channel(STREAM_PARTS);
    let thread = thread::Builder::new().name("kvs-backup".to_owned());
    thread.spawn(move || run(write, sender, slot)).map(|_| parts).map_err(|error| {
        tracing::error!(%error, "cannot start the thread of a backup");
        WireError::new(ErrorCode::Busy, "cannot start a thread for the backup; try again later")
    })
}

/// The error for a backup request while all backup slots are taken: `busy`, or `not_supported` if the engine does not
/// support backups.
fn refusal(store: &dyn Backend) -> WireError {
    // Probe for backup support by requesting a backup into a target that is already locked. Every engine fails at once,
    // but only an engine without backup support returns `NotSupported`.
    let target = MemoryStorage::new();
    let _taken = target.lock();
    match store.backup_into(&target, &[]) {
        Err(error @ Error::NotSupported { .. }) => wire_error(&error),
        _ => WireError::new(ErrorCode::Busy, "another backup is in progress; try again later"),
    }
}

fn run(write: impl FnOnce(&StreamStorage) -> Result<u64, WireError>, sender: Sender<Part>, slot: OwnedSemaphorePermit) {
    let stream = Stream { sender: sender.clone(), staged: HashMap::new(), files: 0, bytes: 0, crc32c: 0 };
    let target = StreamStorage { stream: Arc::new(Mutex::new(stream)) };
    let last = write(&target).map(|last_sequence| {
        let Stream { files, bytes, crc32c, .. } = *target.stream.lock().unwrap_or_else(PoisonError::into_inner);
        BackupPart::End(BackupEnd { files, bytes, crc32c, last_sequence })
    });
    // The slot is released before the last part is sent, so that the client may then request the next backup.
    drop(slot);
    // The send fails only if the client has disconnected.
    let _ = sender.blocking_send(last);
}

/// The error of a stream for its client.
pub(super) fn for_client(error: Error) -> WireError {
    match &error {
        // The store has cancelled the backup, and the client may repeat it.
        Error::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull => {
            WireError::new(ErrorCode::NoSpace, error.to_string())
        }
        _ => wire_error(&error),
    }
}

/// The storage into which the engine writes. It sends the files to the client as parts, in the order in which they are
/// written.
pub(super) struct StreamStorage {
    stream: Arc<Mutex<Stream>>,
}

/// The state of the stream.
struct Stream {
    sender: Sender<Part>,
    /// Files that are held in memory until the engine renames them to their final name. These files are short
    /// manifests.
    staged: HashMap<String, Vec<u8>>,
    files: u64,
    bytes: u64,
    crc32c: u32,
}

/// A file that is written sequentially and only once.
struct StreamFile {
    stream: Arc<Mutex<Stream>>,
    name: String,
}

/// The suffix of files that are renamed when they are complete.
const STAGED_SUFFIX: &str = ".new";

impl Stream {
    fn send(&mut self, part: BackupPart) -> io::Result<()> {
        self.sender.blocking_send(Ok(part)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn begin(&mut self, name: &str) -> io::Result<()> {
        self.files += 1;
        self.send(BackupPart::File(name.to_owned()))
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        for piece in bytes.chunks(BACKUP_PART_BYTES) {
            self.bytes += piece.len() as u64;
            self.crc32c = crc32c::crc32c_append(self.crc32c, piece);
            self.send(BackupPart::Data(piece.to_vec()))?;
        }
        Ok(())
    }
}

impl Storage for StreamStorage {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        Ok(Some(Box::new(())))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        if name.ends_with(STAGED_SUFFIX) {
            stream.staged.insert(name.to_owned(), Vec::new());
        } else {
            stream.begin(name)?;
        }
        Ok(Arc::new(StreamFile { stream: Arc::clone(&self.stream), name: name.to_owned() }))
    }

    fn open(&self, _name: &str) -> io::Result<Arc<dyn StorageFile>> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = stream.staged.remove(from).ok_or(io::ErrorKind::NotFound)?;
        stream.begin(to)?;
        stream.put(&bytes)
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        Err(io::ErrorKind::NotFound.into())
    }

    /// Does nothing, because the client is responsible for making the backup durable.
    fn sync_folder(&self) -> io::Result<()> {
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from("the client").join(name)
    }
}

impl StorageFile for StreamFile {
    fn read_at(&self, _buffer: &mut [u8], _offset: u64) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn write_at(&self, bytes: &[u8], _offset: u64) -> io::Result<usize> {
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        match stream.staged.get_mut(&self.name) {
            Some(staged) => staged.extend_from_slice(bytes),
            None => stream.put(bytes)?,
        }
        Ok(bytes.len())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn set_length(&self, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
