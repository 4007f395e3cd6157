//! The thread that runs a completion callback may drop the last handle of the store, for example when a server closes a
//! connection. The store must close cleanly, whatever its background threads are doing.

use crate::support;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Completion, Error, KvStore, KvsEngine as _, Operation, Options, Outcome, Run, Work};
use kvs_testing::Hooked;
use support::wait_until;

/// How long a test waits for a result. This is longer than the timeout of `wait_until`, so that `wait_until` fails
/// first, with its more specific message.
const TIMEOUT: Duration = Duration::from_secs(60);
const EIO: i32 = 5;
/// One value of this size fills more than half of a segment.
const LARGE_BYTES: usize = 600 * 1024;

fn options() -> Options {
    Options { segment_bytes: 1024 * 1024, compaction_threshold_bytes: LARGE_BYTES as u64 / 2, ..Options::default() }
}

fn set(key: &str) -> Operation {
    Operation::Set { key: key.into(), value: b"value".to_vec() }
}

/// The thread that runs the completion closes the store.
#[test]
fn last_handle_can_be_dropped_in_a_completion() {
    let disk = MemoryStorage::new();
    let sync = Arc::new(AtomicBool::new(true));
    let storage = {
        let sync = Arc::clone(&sync);
        Hooked::new(&disk, move |call, name| {
            if call == "sync" && name == "00000001.log" {
                wait_until("the sync may continue", || sync.load(Ordering::SeqCst));
            }
            Ok(())
        })
    };
    let store = KvStore::open_storage(storage, options()).unwrap();
    sync.store(false, Ordering::SeqCst);
    let last = store.clone();
    let closed = Arc::new(Mutex::new(None));
    let told = Arc::clone(&closed);
    let on_result = move |_| {
        let result = last.close();
        drop(last);
        *told.lock().unwrap() = Some(result);
    };
    store.submit(set("key"), Completion::call(on_result));
    drop(store);
    sync.store(true, Ordering::SeqCst);
    wait_until("the store is closed", || closed.lock().unwrap().is_some());
    assert!(matches!(*closed.lock().unwrap(), Some(Ok(()))), "{closed:?}");
    let mut found = None;
    wait_until("the directory is unlocked", || {
        found = KvStore::open_storage(Arc::new(disk.clone()), options()).ok();
        found.is_some()
    });
    assert_eq!(found.expect("the store reopened").get("key").unwrap(), Some(b"value".to_vec()));
}

#[test]
fn last_handle_can_be_dropped_during_a_directory_change() {
    for thread in ["kvs-segments", "kvs-compact"] {
        assert!(drop_last_handle_during(thread, "create", false).is_ok(), "{thread}: the write failed");
    }
    let result = drop_last_handle_during("kvs-compact", "rename", true);
    assert!(matches!(result, Err(Error::Poisoned { .. })), "{result:?}");
}

/// Once it is armed, blocks one thread before its next storage call of one kind.
struct Gate {
    thread: &'static str,
    call: &'static str,
    is_armed: AtomicBool,
    is_reached: AtomicBool,
    is_open: AtomicBool,
}

impl Gate {
    fn before(thread: &'static str, call: &'static str) -> Arc<Self> {
        Arc::new(Self { thread, call, is_armed: false.into(), is_reached: false.into(), is_open: false.into() })
    }

    /// Blocks until the gate is open if this is the gate's call. Returns whether it is.
    fn pass(&self, call: &str) -> bool {
        let is_here = call == self.call && std::thread::current().name() == Some(self.thread);
        if !is_here || !self.is_armed.swap(false, Ordering::SeqCst) {
            return false;
        }
        self.is_reached.store(true, Ordering::SeqCst);
        self.wait_until_open();
        true
    }

    fn arm(&self) {
        self.is_armed.store(true, Ordering::SeqCst);
    }

    fn open(&self) {
        self.is_open.store(true, Ordering::SeqCst);
    }

    fn wait_until_reached(&self) {
        wait_until(&format!("{} is at {}", self.thread, self.call), || self.is_reached.load(Ordering::SeqCst));
    }

    fn wait_until_open(&self) {
        wait_until(&format!("{} may {}", self.thread, self.call), || self.is_open.load(Ordering::SeqCst));
    }
}

/// Blocks `thread` before its next storage call of the kind `call`, until the completion callback of a write holds the
/// store's last handle. The storage call then succeeds or fails. Checks that no data is lost, and returns the result of
/// the write.
fn drop_last_handle_during(thread: &'static str, call: &'static str, fails: bool) -> Result<Outcome, Error> {
    let context = format!("{thread} at {call}");
    let disk = MemoryStorage::new();
    let change = Gate::before(thread, call);
    let commit = Gate::before("kvs-commit", "sync");
    let storage = {
        let (change, commit) = (Arc::clone(&change), Arc::clone(&commit));
        Hooked::new(&disk, move |name, _| {
            commit.pass(name);
            if change.pass(name) && fails { Err(io::Error::from_raw_os_error(EIO)) } else { Ok(()) }
        })
    };
    let store = KvStore::open_storage(storage, options()).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    change.arm();
    // The second value goes into the next segment, and makes the first value reclaimable.
    let large = |byte| vec![byte; LARGE_BYTES];
    store.set("large", large(b'1')).unwrap();
    store.set("large", large(b'2')).unwrap();
    change.wait_until_reached();

    if fails {
        // An earlier write occupies the commit thread, so that the next write is still queued when the call fails.
        commit.arm();
        store.submit(set("earlier"), Completion::call(drop));
        commit.wait_until_reached();
    }

    let (sender, receiver) = mpsc::channel();
    let (last, copied, blocked) = (store.clone(), disk.clone(), Arc::clone(&change));
    let on_result = move |result| {
        // The test drops its own handle before it opens this gate.
        blocked.wait_until_open();
        commit.open();
        drop(last);
        // Take a snapshot of the directory. The snapshot must open with all data, whether or not the close has
        // finished.
        sender.send((result, copied.after_kill())).unwrap();
    };
    store.begin(Run::now(Work::Operation(set("key")), Completion::call(on_result)));
    drop(store);
    change.open();

    let (result, left) = receiver.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("{context}: no result"));
    let found = KvStore::open_storage(Arc::new(left), options()).unwrap();
    assert!(found.get("large").unwrap() == Some(large(b'2')), "{context}: the large value is lost");
    assert!(result.is_err() || found.get("key").unwrap().is_some(), "{context}: an acknowledged write is lost");
    let mut closed = None;
    wait_until("the directory is unlocked", || {
        closed = KvStore::open_storage(Arc::new(disk.clone()), options()).ok();
        closed.is_some()
    });
    assert!(closed.unwrap().get("large").unwrap() == Some(large(b'2')), "{context}: lost after the close");
    result
}
