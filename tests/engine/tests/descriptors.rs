//! Tests a process that has reached its limit of open files. Reads continue, and writes fail with an error that
//! mentions `ulimit`. The store is not poisoned, and writes resume automatically. Reopening a store must not need more
//! file descriptors than the running store used.
//!
//! The tests lower `RLIMIT_NOFILE`. That limit applies to the whole process, so the tests run one after another, in
//! their own test binary.

mod support;

use std::sync::Mutex;

use kvs_engine::{Backend as _, Error, KvStore, KvsEngine, Options, SyncPolicy};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use support::wait_until;

/// The running test holds this lock, because the limit of open files applies to the whole process.
static LIMIT: Mutex<()> = Mutex::new(());

/// A segment has room for a dozen values of this size.
const VALUE_BYTES: usize = 300;

fn options() -> Options {
    Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn key(number: u64) -> String {
    format!("key-{number}")
}

/// The highest open file descriptor plus one.
fn used_descriptors() -> u64 {
    let open = std::fs::read_dir("/proc/self/fd").expect("a list of descriptors");
    let number = |entry: std::io::Result<std::fs::DirEntry>| entry.ok()?.file_name().to_str()?.parse::<u64>().ok();
    open.filter_map(number).max().unwrap_or(0) + 1
}

/// Sets the soft limit of open files for the whole process. `None` raises the soft limit to the hard limit.
fn limit(descriptors: Option<u64>) {
    let Rlimit { current: _, maximum } = getrlimit(Resource::Nofile);
    let current = descriptors.or(maximum);
    setrlimit(Resource::Nofile, Rlimit { current, maximum }).expect("below the hard limit");
}

/// Whether the error mentions `ulimit`, and is marked as temporary.
fn names_the_limit(error: &Error) -> bool {
    error.is_temporary() && matches!(error, Error::TooManyFiles) && error.to_string().contains("ulimit")
}

#[test]
fn writes_fail_at_the_open_file_limit_and_resume_afterwards() {
    let _alone = LIMIT.lock().expect("the other test succeeded");
    // The number of free descriptors decides which file can't be opened: the segment, the ballast or the manifest.
    for left in [1, 2, 3] {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let store = KvStore::open_with(directory.path(), options()).expect("a new store");
        wait_until("the next segment is prepared", || store.stats().segments == 2);
        limit(Some(used_descriptors() + left));
        let mut written = 0;
        let error = loop {
            match store.set(key(written), "v".repeat(VALUE_BYTES)) {
                Ok(()) => written += 1,
                Err(error) => break error,
            }
            assert!(written < 10_000, "{left} left: the limit of open files was never reached");
        };
        assert!(names_the_limit(&error), "{left} left: {error}");
        assert!(!store.stats().read_only, "{left} left: the statistics report a full disk");
        let removed = store.remove(key(0));
        assert!(removed.as_ref().err().is_none_or(names_the_limit), "{left} left: {removed:?}");
        // `compact` is slow here, because it waits for a segment to be sealed. So call it in only one iteration.
        let compacted = if left == 2 { store.compact() } else { Ok(()) };
        assert!(compacted.as_ref().err().is_none_or(names_the_limit), "{left} left: {compacted:?}");
        for number in 1..written {
            assert!(store.get(key(number)).expect("reads still work").is_some(), "{left} left: key {number}");
        }
        assert!(store.fatal().is_none(), "{left} left: {:?}", store.fatal());
        limit(None);
        let mut last = Ok(());
        wait_until("writing resumes by itself", || {
            last = store.set("later", "goes on");
            assert!(last.as_ref().err().is_none_or(names_the_limit), "{left} left: {last:?}");
            last.is_ok()
        });
        wait_until("the store leaves read-only mode", || !store.is_read_only());
        let keys = store.stats().keys;
        assert_eq!(keys, written + 1 - u64::from(removed.is_ok()));
        store.close().expect("a clean shutdown");
        drop(store);
        let store = KvStore::open_with(directory.path(), options()).expect("the store reopens");
        assert_eq!(store.stats().keys, keys, "{left} left");
    }
}

/// The records after the checkpoint overwrite keys in every segment. Recovery compares the new records with the old
/// ones, and must not need a second file descriptor for each segment.
#[test]
fn reopening_needs_no_additional_descriptors() {
    const KEYS: u64 = 600;
    let _alone = LIMIT.lock().expect("the other test succeeded");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let open = |checkpoint_bytes| KvStore::open_with(directory.path(), Options { checkpoint_bytes, ..options() });
    let store = open(1).expect("a new store");
    (0..KEYS).for_each(|number| store.set(key(number), "v".repeat(VALUE_BYTES)).expect("there is space"));
    drop(store);
    let store = open(u64::MAX).expect("the store reopens");
    (0..KEYS).step_by(10).for_each(|number| store.set(key(number), "again").expect("there is space"));
    assert!(store.stats().segments > 40, "{:?}", store.stats());
    // The count must include the prepared segment, which is the newest file and has no records.
    wait_until("the next segment is open", || {
        let files = std::fs::read_dir(directory.path()).expect("the directory exists");
        let paths = files.map(|entry| entry.expect("the directory is readable").path());
        let newest = paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")).max();
        let content = std::fs::read(newest.expect("the store has segments")).expect("the file is readable");
        !String::from_utf8_lossy(&content).contains("key-")
    });
    let used = used_descriptors();
    drop(store);
    limit(Some(used));
    let opened = open(u64::MAX);
    limit(None);
    let store = opened.expect("the store reopens with the same number of descriptors");
    let replayed_bytes = store.stats().replayed_bytes;
    assert!(
        (1..KEYS * VALUE_BYTES as u64 / 10).contains(&replayed_bytes),
        "{replayed_bytes} bytes after the checkpoint"
    );
    assert_eq!(store.get(key(10)).expect("nothing is damaged"), Some(b"again".to_vec()));
}

/// A merge needs two descriptors, which the next segment would otherwise take.
#[test]
fn small_segments_that_hold_nearly_all_descriptors_are_merged() {
    const KEYS: u64 = 300;
    let _alone = LIMIT.lock().expect("the other test succeeded");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let store =
        KvStore::open_with(directory.path(), Options { sync: SyncPolicy::Os, ..options() }).expect("a new store");
    (0..KEYS).for_each(|number| store.set(key(number), "v".repeat(VALUE_BYTES)).expect("there is space"));
    drop(store);
    let larger = Options { segment_bytes: 256 * 1024, ..Options::default() };
    let reader = KvStore::open_to_read(directory.path(), larger.clone()).expect("the store reopens");
    assert!(reader.stats().segments > 20, "{:?}", reader.stats());
    let used = used_descriptors();
    drop(reader);

    limit(Some(used + 2));
    let opened = KvStore::open_with(directory.path(), larger);
    let stats = opened.as_ref().map(|store| store.stats());
    limit(None);
    let stats = stats.expect("the store reopens");
    assert!(stats.segments <= 4 && stats.keys == KEYS, "{stats:?}");
}
