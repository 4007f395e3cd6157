//! Tests that an open store reports a file as missing if another program has deleted it. The store must not report
//! files that it deleted itself.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::io;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_engine::storage::{RealStorage, Storage, StorageFile};
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine as _, Options};

type Event = Box<dyn FnOnce() + Send>;

type Hook = Arc<Mutex<Option<Event>>>;

/// A directory with two hooks: one runs before the check for missing files, the other before a rename.
struct Watched {
    inner: RealStorage,
    before_check: Hook,
    before_rename: Hook,
}

fn run(hook: &Hook) {
    let event = hook.lock().unwrap_or_else(PoisonError::into_inner).take();
    if let Some(event) = event {
        event();
    }
}

impl Storage for Watched {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.inner.lock()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.inner.create(name)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.inner.open(name)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        run(&self.before_check);
        self.inner.descriptor()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        run(&self.before_rename);
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.inner.sync_folder()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.inner.path(name)
    }
}

fn options() -> Options {
    Options { segment_bytes: 8 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn fill(store: &KvStore) {
    (0..50).for_each(|number| store.set(format!("key-{}", number % 30), vec![b'v'; 500]).unwrap());
}

/// The check for missing files first lists the segments. A compaction then deletes, renames and rewrites segment files
/// before the check finishes.
#[test]
fn files_deleted_by_a_concurrent_compaction_are_not_reported_missing() {
    let directory = tempfile::tempdir().unwrap();
    let before_check = Hook::default();
    let storage = Watched {
        inner: RealStorage::create(directory.path()).unwrap(),
        before_check: Arc::clone(&before_check),
        before_rename: Hook::default(),
    };
    let store = KvStore::open_storage(Arc::new(storage), options()).unwrap();
    for _ in 0..3 {
        fill(&store);
        let compacting = store.clone();
        let event: Event = Box::new(move || compacting.compact().unwrap());
        *before_check.lock().unwrap() = Some(event);
        assert_eq!(store.missing_files().unwrap(), Vec::<PathBuf>::new());
        assert!(before_check.lock().unwrap().is_none(), "the compaction must have run");
    }
}

/// `rm -r` on the data directory can delete the new manifest before the store renames it over the old manifest.
#[test]
fn store_recovers_after_another_program_deletes_its_new_manifest() {
    let directory = tempfile::tempdir().unwrap();
    let before_rename = Hook::default();
    let storage = Watched {
        inner: RealStorage::create(directory.path()).unwrap(),
        before_check: Hook::default(),
        before_rename: Arc::clone(&before_rename),
    };
    let store = KvStore::open_storage(Arc::new(storage), options()).unwrap();
    let manifest = directory.path().join("MANIFEST.new");
    *before_rename.lock().unwrap() = Some(Box::new(move || std::fs::remove_file(manifest).unwrap()));
    for number in 0..50 {
        // Sets are refused until the manifest is written again.
        while let Err(error) = store.set(format!("key-{number}"), vec![b'v'; 500]) {
            assert!(matches!(error, Error::NoSpace), "{error}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    assert!(before_rename.lock().unwrap().is_none(), "the manifest must have been deleted");
    store.close().unwrap();
    assert_eq!(KvStore::open(directory.path()).unwrap().count(None).unwrap(), 50);
}

#[test]
fn a_compaction_replaces_a_missing_segment() {
    let directory = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(directory.path(), options()).unwrap();
    fill(&store);
    let first = directory.path().join("00000001.log");
    std::fs::remove_file(&first).unwrap();
    assert_eq!(store.missing_files().unwrap(), [first]);
    store.compact().unwrap();
    assert_eq!(store.missing_files().unwrap(), Vec::<PathBuf>::new(), "the compaction moved the records to a new file");
    store.close().unwrap();
    assert_eq!(KvStore::open(directory.path()).unwrap().count(None).unwrap(), 30);
}

/// After the close, another process may open the directory and delete files. The closed store must not report those
/// files as missing.
#[test]
fn a_closed_store_reports_the_files_that_were_missing_when_it_was_closed() {
    for is_removed in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let store = KvStore::open_with(directory.path(), options()).unwrap();
        fill(&store);
        let first = directory.path().join("00000001.log");
        if is_removed {
            std::fs::remove_file(&first).unwrap();
        }
        // The close writes a new manifest.
        std::fs::remove_file(directory.path().join("MANIFEST")).unwrap();
        store.close().unwrap();
        std::fs::remove_file(directory.path().join("MANIFEST")).unwrap();
        let missing = if is_removed { vec![first] } else { Vec::new() };
        assert_eq!(store.missing_files().unwrap(), missing);
    }
}
