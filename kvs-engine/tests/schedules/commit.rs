//! Group commit: which thread commits, which callers are notified, and the effect of a failed fsync.

use kvs_engine::{Backend as _, Error, KvsEngine};
use shuttle::rand::{Rng, thread_rng};

use crate::disk::Disk;
use crate::responses::{Responses, get, get_after_power_loss, set};
use crate::{go, join, open, try_schedules};

#[test]
fn every_write_completes_once_and_only_when_durable() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let responses = Responses::new(&disk);
        let blocking = [1, 2].map(|value| {
            let disk = disk.clone();
            go(&store, move |store| set(store, &disk, "key", value).expect("the disk works"))
        });
        let submitting = [[3, 4], [5, 6]].map(|values| {
            let responses = responses.clone();
            go(&store, move |store| values.map(|value| responses.submit(store, "other", value)).into_iter().collect())
        });
        // Wait for the results before closing the store, because the close would hide a missing wake-up.
        responses.wait_for(4);
        join(blocking.into_iter().chain(submitting));
        (3..=6).for_each(|value| drop(responses.of(value).expect("the disk works")));
        store.close().unwrap();
    });
}

#[test]
fn enqueued_writes_complete_after_a_kick() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let responses = Responses::new(&disk);
        let enqueuing = [[1, 2], [3, 4]].map(|values| {
            let responses = responses.clone();
            go(&store, move |store| {
                for value in values {
                    responses.enqueue(store, "other", value);
                }
                store.kick();
            })
        });
        // These threads commit their own writes. Their commits may include the enqueued writes, or fall between two
        // enqueued writes.
        let blocking = [5, 6].map(|value| {
            let disk = disk.clone();
            go(&store, move |store| set(store, &disk, "key", value).expect("the disk works"))
        });
        responses.wait_for(4);
        join(enqueuing.into_iter().chain(blocking));
        (1..=4).for_each(|value| drop(responses.of(value).expect("the disk works")));
        store.close().unwrap();
    });
}

#[test]
fn reads_return_only_durable_state() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        set(&store, &disk, "key", 1).unwrap();
        let writer = go(&store, |store| {
            store.remove("key").unwrap();
            store.set("key", "2").unwrap();
        });
        let readers = [(); 2].map(|()| {
            let disk = disk.clone();
            go(&store, move |store| {
                for _ in 0..2 {
                    if get(store, &disk, "key").is_none() {
                        assert!(
                            disk.is_durable(r#"{"rm":{"key":"key"}}"#),
                            "a removal was visible before it was durable"
                        );
                    }
                }
            })
        });
        join(readers.into_iter().chain([writer]));
        store.close().unwrap();
    });
}

#[test]
fn flush_returns_and_makes_earlier_writes_durable() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let responses = Responses::new(&disk);
        let writers = [[1, 2], [3, 4]].map(|values| {
            let (responses, disk) = (responses.clone(), disk.clone());
            go(&store, move |store| {
                for value in values {
                    responses.submit(store, "key", value);
                }
                store.flush().unwrap();
                for value in values {
                    assert!(
                        disk.is_durable(&format!(r#""value":"{value}"}}"#)),
                        "write {value} is not durable after a flush"
                    );
                }
            })
        });
        join(writers);
        responses.wait_for(4);
        store.close().unwrap();
    });
}

#[test]
fn failed_fsync_completes_all_writes_without_a_false_acknowledgement() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let responses = Responses::new(&disk);
        disk.fail_sync_after(thread_rng().gen_range(0..4));
        let blocking = [1, 2].map(|value| {
            let disk = disk.clone();
            go(&store, move |store| is_fatal_or_fine(set(store, &disk, "key", value)))
        });
        let submitting = {
            let responses = responses.clone();
            go(&store, move |store| [3, 4].map(|value| responses.submit(store, "other", value)).into_iter().collect())
        };
        responses.wait_for(2);
        join(blocking.into_iter().chain([submitting]));
        is_fatal_or_fine(responses.of(3));
        is_fatal_or_fine(responses.of(4));
        if responses.of(4).is_ok() {
            assert_eq!(get_after_power_loss(&disk, "other"), Some(4), "an acknowledged write is lost");
        }
        let poisoned = store.fatal().is_some();
        assert!(!poisoned || disk.has_failed());
        if poisoned {
            is_fatal(store.set("key", "5"));
            is_fatal(store.close());
        } else {
            // The injected fault may hit the last fsync, or an fsync that only prepares the next segment.
            is_fatal_or_fine(store.close());
        }
    });
}

fn is_fatal(result: Result<(), Error>) {
    let error = result.expect_err("a poisoned store must fail every call");
    assert!(error.is_fatal(), "{error}");
}

fn is_fatal_or_fine<T>(result: Result<T, Error>) {
    if let Err(error) = result {
        assert!(error.is_fatal(), "{error}");
    }
}
