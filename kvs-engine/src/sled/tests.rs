//! Tests behaviour that is specific to `SledEngine`: results wait for the fsync, a failed fsync stops all writes, and
//! the directory is locked.

use std::fs;
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use super::*;
use crate::interface::operation::{Condition, Mutation, Outcome};
use crate::options::SyncPolicy;

/// How long to wait for an expected event. The timeout is generous, because only a failing test reaches it.
const DEADLINE: Duration = Duration::from_secs(30);
/// How long to wait for an event that must not happen.
const WATCH: Duration = Duration::from_millis(100);

/// Replaces the engine's fsync. Each fsync blocks until the test sends the result to return. After the test has dropped
/// the sender, all fsyncs succeed.
struct Gate {
    reached: Sender<()>,
    results: Receiver<io::Result<()>>,
}

impl Barrier for Gate {
    fn prepare(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let _ = self.reached.send(());
        self.results.recv().unwrap_or(Ok(()))
    }
}

/// A store with a `Gate`, and the test's ends of the gate's channels. `results` is dropped before the engine, so that
/// the engine's last fsync succeeds.
struct Gated {
    results: Sender<io::Result<()>>,
    reached: Receiver<()>,
    engine: SledEngine,
    dir: tempfile::TempDir,
}

impl Gated {
    fn new(policy: SyncPolicy) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (reached_sender, reached) = mpsc::channel();
        let (results, results_receiver) = mpsc::channel();
        let options = Options { sync: policy, ..Options::default() };
        let gate = Gate { reached: reached_sender, results: results_receiver };
        let engine = SledEngine::open_with_barrier(dir.path(), options, || Ok(Box::new(gate))).unwrap();
        Self { engine, reached, results, dir }
    }

    fn submit(&self, operation: Operation) -> Receiver<Result<Outcome>> {
        let (sender, receiver) = mpsc::channel();
        self.engine.submit(operation, Completion::call(move |result| drop(sender.send(result))));
        receiver
    }

    /// Waits until the committer thread has begun an fsync.
    fn wait_for_sync(&self) {
        self.reached.recv_timeout(DEADLINE).expect("the committer reaches the barrier");
    }

    fn allow_sync(&self) {
        self.results.send(Ok(())).unwrap();
    }

    fn fail_sync(&self) {
        self.results.send(Err(io::Error::other("the disk is gone"))).unwrap();
    }
}

fn set(key: &str, value: &str) -> Operation {
    Operation::Set { key: key.into(), value: value.into() }
}

fn get(key: &str) -> Operation {
    Operation::Get { key: key.into() }
}

fn remove(key: &str) -> Operation {
    Operation::Remove { key: key.into() }
}

fn assert_held(response: &Receiver<Result<Outcome>>) {
    assert_eq!(response.recv_timeout(WATCH).unwrap_err(), RecvTimeoutError::Timeout, "the response must wait");
}

fn response(response: &Receiver<Result<Outcome>>) -> Result<Outcome> {
    response.recv_timeout(DEADLINE).expect("a response arrives")
}

#[test]
fn only_writes_and_dependent_reads_wait_for_the_fsync() {
    let store = Gated::new(SyncPolicy::Always);
    let written = store.submit(set("key", "new"));
    store.wait_for_sync();
    let read = store.submit(get("key"));
    let removed = store.submit(remove("key"));
    let removed_again = store.submit(remove("key"));
    let in_batch = Mutation::Set { key: "batch".into(), value: "1".into() };
    let batch = store.submit(Operation::Batch(vec![in_batch]));
    let read_of_batch = store.submit(get("batch"));
    let (condition, old) = (Condition::Missing, false);
    let not_set = store.submit(Operation::SetIf { key: "batch".into(), value: "2".into(), condition, old });
    let of_another_key = store.submit(get("another"));
    assert_eq!(response(&of_another_key).unwrap(), Outcome::Value(None));
    for held in [&written, &read, &removed, &removed_again, &batch, &read_of_batch, &not_set] {
        assert_held(held);
    }

    store.allow_sync();
    assert_eq!(response(&written).unwrap(), Outcome::Done);
    store.wait_for_sync();
    assert_held(&read);
    store.allow_sync();
    assert_eq!(response(&read).unwrap(), Outcome::Value(Some(b"new".to_vec())));
    assert_eq!(response(&removed).unwrap(), Outcome::Done);
    assert!(matches!(response(&removed_again), Err(Error::KeyNotFound)));
    assert_eq!(response(&batch).unwrap(), Outcome::Done);
    assert_eq!(response(&read_of_batch).unwrap(), Outcome::Value(Some(b"1".to_vec())));
    assert_eq!(response(&not_set).unwrap(), Outcome::Stored(false));
    assert_eq!(response(&store.submit(get("key"))).unwrap(), Outcome::Value(None), "everything is durable: no wait");
}

#[test]
fn writes_during_one_fsync_share_the_next_fsync() {
    let store = Gated::new(SyncPolicy::Always);
    let first = store.submit(set("first", "value"));
    store.wait_for_sync();
    let others: Vec<_> = (0..500).map(|number| store.submit(set(&format!("key {number}"), "value"))).collect();
    store.allow_sync();
    response(&first).unwrap();
    store.wait_for_sync();
    store.allow_sync();
    for other in &others {
        response(other).unwrap();
    }
    assert_eq!(store.engine.stats().syncs, 2);
}

#[test]
fn a_failed_fsync_poisons_the_store() {
    let store = Gated::new(SyncPolicy::Always);
    let written = store.submit(set("key", "value"));
    store.wait_for_sync();
    let next_group = store.submit(set("later", "value"));
    let read = store.submit(get("key"));
    let engine = store.engine.clone();
    let page = thread::spawn(move || engine.scan(&Scan::default()));
    thread::sleep(WATCH);
    assert!(!page.is_finished(), "a page with the key must wait");
    store.fail_sync();
    assert!(matches!(page.join().unwrap(), Err(Error::Poisoned { .. })));
    for failed in [&written, &next_group, &read] {
        assert!(matches!(response(failed), Err(Error::Poisoned { .. })));
    }
    assert!(store.engine.fatal().unwrap().to_string().contains("the disk is gone"));
    assert!(matches!(store.engine.set("key", "again"), Err(Error::Poisoned { .. })));
    assert!(matches!(store.engine.get("key"), Err(Error::Poisoned { .. })));
    assert!(matches!(store.engine.flush(), Err(Error::Poisoned { .. })));
    assert!(matches!(store.engine.close(), Err(Error::Poisoned { .. })));
    assert!(store.reached.try_recv().is_err(), "a failed sync is never tried again");
}

#[test]
fn policy_os_fsyncs_only_on_flush() {
    let store = Gated::new(SyncPolicy::Os);
    store.engine.set("key", "value").unwrap();
    assert_eq!(store.engine.get("key").unwrap(), Some(b"value".to_vec()));
    assert_eq!(store.engine.stats().syncs, 0);

    store.allow_sync();
    store.engine.flush().unwrap();
    assert_eq!(store.engine.stats().syncs, 1);
}

#[test]
fn policy_interval_acknowledges_at_once_and_fsyncs_in_the_background() {
    let store = Gated::new(SyncPolicy::Interval(Duration::from_millis(20)));
    store.engine.set("key", "value").unwrap();
    store.wait_for_sync();
    store.allow_sync();

    store.engine.set("key", "newer").unwrap();
    store.wait_for_sync();
    store.fail_sync();
    let begin = Instant::now();
    while store.engine.fatal().is_none() {
        assert!(begin.elapsed() < DEADLINE, "a failed sync in the background poisons too");
        thread::sleep(Duration::from_millis(1));
    }
}

/// The sync interval begins with the first unsynced write. Later writes do not restart it.
#[test]
fn policy_interval_fsyncs_under_continuous_writes() {
    let store = Gated::new(SyncPolicy::Interval(WATCH));
    // Allow more fsyncs than the store needs.
    (0..100).for_each(|_| store.allow_sync());
    store.engine.set("key", "value").unwrap();
    let begin = Instant::now();
    while begin.elapsed() < WATCH {
        store.engine.set("key", "value").unwrap();
    }
    store.engine.set("key", "last").unwrap();
    assert!(store.engine.stats().syncs > 0, "the first write is older than the policy allows");
}

/// A `Barrier` that fails in `prepare`, the step that fsyncs the blobs (sled's files for large values).
struct Unprepared;

impl Barrier for Unprepared {
    fn prepare(&mut self) -> io::Result<()> {
        Err(io::Error::other("the disk is gone"))
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_failed_blob_fsync_poisons_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options::default();
    let engine = SledEngine::open_with_barrier(dir.path(), options, || Ok(Box::new(Unprepared))).unwrap();
    assert!(matches!(engine.set("key", "value"), Err(Error::Poisoned { .. })));
}

#[test]
fn closing_fsyncs_under_every_policy() {
    for policy in [SyncPolicy::Os, SyncPolicy::Interval(Duration::MAX)] {
        let store = Gated::new(policy);
        store.engine.set("key", "early").unwrap();
        store.engine.set("key", "value").unwrap();
        store.allow_sync();
        store.engine.close().unwrap();
        assert_eq!(store.engine.stats().syncs, 1, "{policy:?}");

        let engine = SledEngine::open(store.dir.path()).unwrap();
        assert_eq!(engine.get("key").unwrap(), Some(b"value".to_vec()), "{policy:?}");
    }
}

#[test]
fn a_directory_cannot_be_opened_twice() {
    let dir = tempfile::tempdir().unwrap();
    let engine = SledEngine::open(dir.path()).unwrap();
    let error = SledEngine::open(dir.path()).unwrap_err();
    assert!(matches!(&error, Error::Locked { folder: locked } if locked == dir.path()), "{error}");
    drop(engine);
    SledEngine::open(dir.path()).unwrap();
}

#[test]
fn a_directory_locked_by_plain_sled_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let _foreign = ::sled::open(dir.path()).unwrap();
    assert!(matches!(SledEngine::open(dir.path()), Err(Error::Locked { .. })));
}

#[test]
fn a_kvs_directory_is_refused_and_left_unchanged() {
    for name in ["MANIFEST", "0000000000000001.log"] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(name), "precious").unwrap();
        let error = SledEngine::open(dir.path()).unwrap_err();
        assert!(matches!(error, Error::WrongFolder { .. }), "{error}");
        assert!(error.to_string().contains("--engine kvs"), "{error}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing was written");
    }
}

#[test]
fn has_data_detects_a_sled_directory() {
    let dir = tempfile::tempdir().unwrap();
    assert!(!SledEngine::has_data(dir.path()));
    drop(SledEngine::open(dir.path()).unwrap());
    assert!(SledEngine::has_data(dir.path()));
}

#[test]
fn a_damaged_conf_file_returns_an_error() {
    let dir = tempfile::tempdir().unwrap();
    drop(SledEngine::open(dir.path()).unwrap());
    fs::write(dir.path().join("conf"), "segment_size: none of your business\n").unwrap();
    let error = SledEngine::open(dir.path()).unwrap_err();
    assert!(matches!(error, Error::Corruption { .. } | Error::Sled(_)), "{error}");
}

#[test]
fn large_values_in_blobs_survive_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let engine = SledEngine::open(dir.path()).unwrap();
    let value = vec![0xA5; 1024 * 1024];
    for number in 0..8_u8 {
        engine.set([number], value.clone()).unwrap();
    }
    assert!(fs::read_dir(dir.path().join("blobs")).unwrap().count() > 0, "the test must reach the blobs");
    drop(engine);
    let engine = SledEngine::open(dir.path()).unwrap();
    for number in 0..8_u8 {
        assert_eq!(engine.get([number]).unwrap().as_deref(), Some(&value[..]));
    }
}

#[test]
fn a_completion_may_drop_the_last_handle() {
    let dir = tempfile::tempdir().unwrap();
    let (sender, receiver) = mpsc::channel();
    {
        let engine = SledEngine::open(dir.path()).unwrap();
        let last = engine.clone();
        let completion = Completion::call(move |result| {
            drop(last);
            drop(sender.send(result));
        });
        engine.submit(set("key", "value"), completion);
    }
    receiver.recv_timeout(DEADLINE).unwrap().unwrap();
    let begin = Instant::now();
    let engine = loop {
        match SledEngine::open(dir.path()) {
            Ok(engine) => break engine,
            Err(error) => assert!(begin.elapsed() < DEADLINE, "{error}"),
        }
    };
    assert_eq!(engine.get("key").unwrap(), Some(b"value".to_vec()));
}
