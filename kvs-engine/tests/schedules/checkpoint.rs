//! Tests checkpoints during writes, removals and compactions. After a power loss at any moment, the checkpoint and the
//! log together must contain all acknowledged writes and no removed key.

use kvs_engine::KvsEngine;

use crate::disk::Disk;
use crate::responses::{Responses, get, get_after_power_loss, set};
use crate::{go, join, open_with, start_late, try_schedules};

#[test]
fn checkpoint_during_writes_is_consistent_with_the_log() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open_with(&disk, 1);
        for (key, value) in [("key", 1), ("other", 2), ("key", 3)] {
            set(&store, &disk, key, value).unwrap();
        }
        let responses = Responses::new(&disk);
        let writer = {
            let responses = responses.clone();
            go(&store, move |store| {
                start_late();
                responses.submit(store, "key", 4);
                store.remove("other").unwrap();
            })
        };
        let compactor = go(&store, |store| {
            start_late();
            store.compact().unwrap();
        });
        start_late();
        let acknowledged = if responses.has_returned(4) { 4 } else { 3 };
        let value = get_after_power_loss(&disk, "key");
        assert!(value >= Some(acknowledged), "{acknowledged} was acknowledged, but the store has {value:?}");
        join([writer, compactor]);
        assert_eq!(get(&store, &disk, "key"), Some(4));
        store.close().unwrap();
        assert_eq!(get_after_power_loss(&disk, "key"), Some(4));
        assert_eq!(get_after_power_loss(&disk, "other"), None, "a removed key reappeared");
    });
}
