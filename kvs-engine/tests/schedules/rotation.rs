//! Tests segment rotation. Writers that fill a segment must get the next segment. A close must wake all writers that
//! are waiting for a segment.

use kvs_engine::KvsEngine;

use crate::disk::Disk;
use crate::responses::is_closed;
use crate::{go, join, open, try_schedules};

/// Two records with a value of this size fill a segment.
const LARGE_VALUE_BYTES: usize = 1900;

/// A unique value for each writer and key.
fn large_value(letter: char, key: u8) -> String {
    letter.to_string().repeat(LARGE_VALUE_BYTES) + &key.to_string()
}

fn name(letter: char, key: u8) -> String {
    format!("{letter}{key}")
}

#[test]
fn writers_that_fill_segments_get_the_next_one() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let writers = ['a', 'b'].map(|letter| {
            go(&store, move |store| {
                for key in 0..3 {
                    store.set(name(letter, key), large_value(letter, key)).unwrap();
                }
            })
        });
        let compactor = go(&store, |store| store.compact().unwrap());
        join(writers.into_iter().chain([compactor]));
        let later = open(&disk.after_power_loss());
        for store in [&store, &later] {
            for letter in ['a', 'b'] {
                for key in 0..3 {
                    assert_eq!(store.get(name(letter, key)).unwrap(), Some(large_value(letter, key).into()));
                }
            }
            store.close().unwrap();
        }
    });
}

#[test]
fn close_wakes_writers_that_wait_for_a_segment() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        let writers = ['a', 'b'].map(|letter| {
            let disk = disk.clone();
            go(&store, move |store| {
                for key in 0..3 {
                    if is_closed(&store.set(name(letter, key), large_value(letter, key))) {
                        return;
                    }
                    assert!(disk.is_durable(&large_value(letter, key)), "acknowledged before it was durable");
                }
            })
        });
        let closing = go(&store, |store| store.close().unwrap());
        join(writers.into_iter().chain([closing]));
    });
}

/// A failed seal is retried later. Writers that need the next segment must not wait for the retry.
#[test]
fn postponed_seal_does_not_block_writers() {
    try_schedules(|| {
        let disk = Disk::default();
        let store = open(&disk);
        disk.fail_next_length();
        let writers = ['a', 'b'].map(|letter| {
            go(&store, move |store| {
                for key in 0..3 {
                    // Each record needs its own segment.
                    store.set(name(letter, key), large_value(letter, key).repeat(2)).unwrap();
                }
            })
        });
        join(writers);
        // Ignore the result: if no segment was sealed earlier, the injected fault makes the close fail.
        let _ = store.close();
    });
}
