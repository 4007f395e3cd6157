//! Tests closing a store during writes. Each write must either become durable or be refused, and no caller may wait
//! forever.

use kvs_engine::{Completion, KvsEngine, Operation};

use crate::disk::Disk;
use crate::responses::{Responses, get_after_power_loss, is_closed, set};
use crate::{go, join, open, try_schedules};

#[test]
fn write_racing_with_close_is_durable_or_refused() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let responses = Responses::new(&disk);
        let submitting = {
            let responses = responses.clone();
            go(&store, move |store| {
                for value in 1..=3 {
                    responses.submit(store, "submitted", value);
                }
            })
        };
        let blocking = {
            let disk = disk.clone();
            go(&store, move |store| {
                let closed = is_closed(&set(store, &disk, "waited for", 4));
                let found = get_after_power_loss(&disk, "waited for");
                assert!(closed || found == Some(4), "an acknowledged write is lost");
            })
        };
        let closing = go(&store, |store| store.close().unwrap());
        join([submitting, blocking, closing]);
        // No wait is needed, because `close` delivers the results of all previously submitted writes before it returns.
        let acknowledged = (1..=3).filter(|value| !is_closed(&responses.of(*value))).max();
        let found = get_after_power_loss(&disk, "submitted");
        assert!(found >= acknowledged, "{acknowledged:?} was acknowledged, but the store has {found:?}");
    });
}

#[test]
fn completion_may_drop_the_last_handle() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let (sender, receiver) = shuttle::sync::mpsc::channel();
        let last = store.clone();
        let completion = Completion::call(move |result| {
            drop(last);
            sender.send(result.is_ok()).unwrap();
        });
        store.submit(Operation::Set { key: "key".into(), value: "1".into() }, completion);
        drop(store);
        assert!(receiver.recv().unwrap(), "a write submitted before the drop must succeed");
        assert_eq!(get_after_power_loss(&disk, "key"), Some(1));
    });
}
