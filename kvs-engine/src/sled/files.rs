//! Checks the directory of a sled store and fsyncs its files, because sled does not fsync them reliably. It also
//! deletes snapshots that sled did not finish. If the process runs as root, it gives sled's files to the directory's
//! owner.
//!
//! ```text
//! <dir>/LOCK       created by this engine; locked while the store is open
//! <dir>/conf       sled's parameters
//! <dir>/db         sled's log and pages
//! <dir>/blobs/N    one item (a large value, or a page of them) too large for a segment, named by its log position
//! <dir>/snap.X     a snapshot that speeds up the next opening; recreated from `db` if it is missing
//! <dir>/needs-a-newer-version.log   empty; exists since the first key outside database 0
//! <dir>/collections-need-a-newer-version.log   empty; exists since the first collection
//! <dir>/groups-need-a-newer-version.log        empty; exists since the first consumer group
//! <dir>/a-flush-needs-a-newer-version.log      empty; exists during a flush
//! ```
//!
//! Invariants: three calls make all earlier writes durable: first [`Barrier::prepare`], then sled's flush, then
//! [`Barrier::sync`]. Blobs are fsynced first, because `db` refers to them.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use crate::error::{Error, Result};
use crate::storage::directory::sorted_names;
use crate::storage::{RealStorage, Storage as _, StorageFile, give_to_owner};
use crate::system::sync::Lock as _;

/// If a file or directory has not been modified for this long, the engine assumes that sled has finished writing it.
/// The margin is large because sled writes a blob with two or three calls, and modification times are coarse. Their
/// resolution is up to 10 ms on Linux, and 2 s on old file systems.
const COMPLETE_AFTER: Duration = Duration::from_secs(60);

/// The file that keeps programs without databases from opening the store. Such a program refuses a directory with any
/// `.log` file, and prints the file's name.
pub(super) const DATABASES_MARKER: &str = "needs-a-newer-version.log";
/// The file that keeps programs without collections from opening the store, in the same way.
pub(super) const COLLECTIONS_MARKER: &str = "collections-need-a-newer-version.log";
/// The file that keeps programs without consumer groups from opening the store.
pub(super) const GROUPS_MARKER: &str = "groups-need-a-newer-version.log";
/// The file that keeps programs without the expiry of fields from opening the store.
pub(super) const FIELD_TIMES_MARKER: &str = "expiring-fields-need-a-newer-version.log";
/// The file that keeps programs that would not finish a flush from opening the store.
const FLUSH_MARKER: &str = "a-flush-needs-a-newer-version.log";

/// Fsyncs the data that sled's flush has written. The tests use barriers that block or fail.
pub(super) trait Barrier: Send + 'static {
    /// Call before sled's flush: makes the blobs durable, because the flushed records will refer to them.
    fn prepare(&mut self) -> io::Result<()>;

    /// Call after sled's flush: makes the flushed records durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// Refuses a directory with data of the `kvs` engine, before any write to it.
pub(super) fn refuse_other_engine(storage: &RealStorage) -> Result<()> {
    let is_of_kvs = |name: &String| name == "MANIFEST" || Path::new(name).extension().is_some_and(|end| end == "log");
    let is_marker = |name: &String| {
        [DATABASES_MARKER, COLLECTIONS_MARKER, GROUPS_MARKER, FIELD_TIMES_MARKER, FLUSH_MARKER].contains(&name.as_str())
    };
    let Some(name) = sorted_names(storage)?.into_iter().filter(|name| !is_marker(name)).find(is_of_kvs) else {
        return Ok(());
    };
    let reason =
        format!("holds data of the kvs engine ({name}); open it with --engine kvs, or choose another --data-dir");
    Err(Error::WrongFolder { folder: storage.path(""), reason })
}

/// A file that keeps older programs from opening the store.
pub(super) struct Marker {
    name: &'static str,
    /// Whether this process has made the file durable. Taken after the shards' locks, and held across that I/O.
    is_created: Mutex<bool>,
}

impl Marker {
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, is_created: Mutex::new(false) }
    }

    /// Creates the file durably, unless it exists.
    pub(super) fn create(&self, dir: &Path) -> Result<()> {
        let mut is_created = self.is_created.locked();
        if *is_created {
            return Ok(());
        }
        let path = dir.join(self.name);
        let created = RealStorage::existing(dir).and_then(|storage| {
            let file = if path.exists() { storage.open(self.name) } else { storage.create(self.name) };
            file?.sync_data().and_then(|()| storage.sync_folder())
        });
        *is_created = created.is_ok();
        created.map_err(|error| {
            Error::transient(&error).unwrap_or_else(|| Error::io(format!("creating {}", path.display()), error))
        })
    }
}

/// The [marker](Marker) of the flushes whose end is not durable yet.
pub(super) struct FlushMarker {
    dir: PathBuf,
    marker: Marker,
    /// The number of these flushes. Taken before the lock of the marker.
    flushes: Mutex<usize>,
}

impl FlushMarker {
    pub(super) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), marker: Marker::new(FLUSH_MARKER), flushes: Mutex::new(0) }
    }

    pub(super) fn exists(&self) -> bool {
        self.dir.join(FLUSH_MARKER).exists()
    }

    /// Creates the file for one more flush.
    pub(super) fn acquire(&self) -> Result<()> {
        let mut flushes = self.flushes.locked();
        self.marker.create(&self.dir)?;
        *flushes += 1;
        Ok(())
    }

    /// Deletes the file after the last flush.
    pub(super) fn release(&self) {
        let mut flushes = self.flushes.locked();
        *flushes -= 1;
        if *flushes > 0 {
            return;
        }
        *self.marker.is_created.locked() = false;
        if let Err(error) = fs::remove_file(self.dir.join(FLUSH_MARKER)) {
            tracing::warn!(%error, "cannot record the end of a flush, so older programs can't open the store");
        }
    }
}

/// Deletes incomplete snapshots. sled would treat such a snapshot as complete and then refuse to open the store. If the
/// snapshot is missing, sled rebuilds it from the log. The directory's lock must be held.
pub(super) fn remove_unfinished_snapshots(storage: &RealStorage) -> Result<()> {
    for name in sorted_names(storage)?.iter().filter(|name| name.starts_with("snap.") && name.ends_with(".generating"))
    {
        let path = storage.path(name);
        tracing::warn!(file = %path.display(), "removing a snapshot that sled did not finish");
        storage.remove(name).map_err(|error| Error::io(format!("removing {}", path.display()), error))?;
    }
    Ok(())
}

/// An open file and its name.
pub(super) type NamedFile = (&'static str, Arc<dyn StorageFile>);

/// Opens the files that sled keeps under fixed names while it is open. Blobs are excluded, because sled creates and
/// deletes them all the time.
pub(super) fn open_named(storage: &RealStorage) -> Result<Vec<NamedFile>> {
    let files = ["conf", "db"].into_iter().map(|name| Ok((name, storage.open_to_read(name)?)));
    let failed = |error| Error::io(format!("cannot open the files of {}", storage.path("").display()), error);
    files.collect::<io::Result<_>>().map_err(failed)
}

/// The engine's own handles for sled's files. They are opened before the first write, so the kernel reports every
/// failed write to the engine. That includes errors that sled's own thread received and only logged.
pub(super) struct Files {
    db: File,
    blobs: PathBuf,
    /// The blobs that the last `prepare` call found, and the durable length of each blob. A blob is written only once,
    /// from front to back, so an unchanged length means no new data.
    durable_blobs: HashMap<i64, Blob>,
    /// The modification time of the blob directory at the last `prepare` call; `None` before the first call.
    last_modified: Option<SystemTime>,
    /// Whether `prepare` may skip checking the blobs if the blob directory is unchanged.
    is_idle: bool,
}

#[derive(Clone, Copy)]
struct Blob {
    durable_bytes: u64,
    /// Whether sled has finished writing the blob.
    complete: bool,
}

impl Files {
    /// Opens the files of a directory that sled has just opened, and makes their names and contents durable.
    pub(super) fn open(dir: &Path) -> io::Result<Self> {
        let db = File::open(dir.join("db"))?;
        File::open(dir.join("conf"))?.sync_all()?;
        db.sync_all()?;
        let blobs = dir.join("blobs");
        let mut files = Self { db, blobs, durable_blobs: HashMap::new(), last_modified: None, is_idle: false };
        files.prepare()?;
        sync_directory(dir)?;
        if let Some(parent) = dir.canonicalize()?.parent() {
            File::open(parent)?.sync_all()?;
        }
        Ok(files)
    }
}

impl Barrier for Files {
    /// Fsyncs the blobs that are new or have grown since the last call.
    fn prepare(&mut self) -> io::Result<()> {
        let modified = match fs::metadata(&self.blobs) {
            // Another program has removed the directory. A failure would end the process that has the only copy.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            found => found?.modified()?,
        };
        if self.is_idle && self.last_modified == Some(modified) {
            return Ok(());
        }
        let now = SystemTime::now();
        let mut is_idle = is_complete(modified, now);
        let mut found = HashMap::with_capacity(self.durable_blobs.len());
        let mut created = self.last_modified.is_none();
        for entry in fs::read_dir(&self.blobs)? {
            let entry = entry?;
            let Some(position) = entry.file_name().to_str().and_then(|name| name.parse::<i64>().ok()) else { continue };
            let known = self.durable_blobs.get(&position).copied();
            created |= known.is_none();
            let blob = match known {
                Some(blob) if blob.complete => blob,
                _ => match sync_blob(&entry.path(), known.map_or(0, |blob| blob.durable_bytes), now) {
                    Ok(blob) => blob,
                    // sled may have deleted the blob, because nothing refers to it any more.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Err(error) => return Err(error),
                },
            };
            is_idle &= blob.complete;
            found.insert(position, blob);
        }
        if created {
            sync_directory(&self.blobs)?;
        }
        self.durable_blobs = found;
        self.last_modified = Some(modified);
        self.is_idle = is_idle;
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.db.sync_data()
    }
}

/// Gives the root-owned files in a directory to the directory's owner, and fsyncs the directory.
fn sync_directory(path: &Path) -> io::Result<()> {
    let directory = File::open(path)?;
    give_to_owner(&directory)?;
    directory.sync_all()
}

/// Makes a blob durable up to its current length.
fn sync_blob(path: &Path, durable_bytes: u64, now: SystemTime) -> io::Result<Blob> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if metadata.len() != durable_bytes || durable_bytes == 0 {
        file.sync_all()?;
    }
    Ok(Blob { durable_bytes: metadata.len(), complete: is_complete(metadata.modified()?, now) })
}

/// Whether a modification time is old enough that no write is in progress. Returns `false` for a time in the future,
/// which can occur after the clock was set back.
fn is_complete(modified: SystemTime, now: SystemTime) -> bool {
    now.duration_since(modified).is_ok_and(|age| age > COMPLETE_AFTER)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sled_directory() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("db"), "").unwrap();
        fs::write(dir.path().join("conf"), "segment_size: 1").unwrap();
        fs::create_dir(dir.path().join("blobs")).unwrap();
        dir
    }

    #[test]
    fn a_blob_is_synced_again_when_it_grows() {
        let dir = sled_directory();
        let blob = dir.path().join("blobs/4096");
        let mut files = Files::open(dir.path()).unwrap();
        assert!(files.durable_blobs.is_empty());

        fs::write(&blob, "half").unwrap();
        files.prepare().unwrap();
        assert_eq!(files.durable_blobs[&4096].durable_bytes, 4);
        assert!(!files.durable_blobs[&4096].complete, "it was written a moment ago");

        fs::write(&blob, "half and half").unwrap();
        files.prepare().unwrap();
        assert_eq!(files.durable_blobs[&4096].durable_bytes, 13, "it grew, so it was synced again");

        fs::remove_file(&blob).unwrap();
        files.prepare().unwrap();
        assert!(files.durable_blobs.is_empty());
    }

    #[test]
    fn an_old_blob_directory_is_idle_until_it_changes() {
        let dir = sled_directory();
        let blobs = dir.path().join("blobs");
        let old = SystemTime::now() - COMPLETE_AFTER * 2;
        fs::write(blobs.join("1"), "old").unwrap();
        File::open(blobs.join("1")).unwrap().set_modified(old).unwrap();
        File::open(&blobs).unwrap().set_modified(old).unwrap();
        let mut files = Files::open(dir.path()).unwrap();
        assert!(files.is_idle);

        fs::write(blobs.join("2"), "new").unwrap();
        files.prepare().unwrap();
        assert!(files.durable_blobs.contains_key(&2), "a new blob is detected in an idle directory");
        assert!(!files.is_idle);
    }

    #[test]
    fn only_unfinished_snapshots_are_deleted() {
        let dir = sled_directory();
        fs::write(dir.path().join("snap.000A.generating"), "half").unwrap();
        fs::write(dir.path().join("snap.0009"), "whole").unwrap();
        remove_unfinished_snapshots(&RealStorage::existing(dir.path()).unwrap()).unwrap();
        assert!(!dir.path().join("snap.000A.generating").exists());
        assert!(dir.path().join("snap.0009").exists());
    }
}
