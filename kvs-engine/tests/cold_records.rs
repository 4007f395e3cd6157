//! Tests that the store finds the records which are not in the page cache, and reads them without changing them.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::fs::{self, File};
use std::time::Duration;

use kvs_engine::{KvStore, KvsEngine as _, Options};
use rustix::fs::{Advice, fadvise};

#[test]
fn a_record_needs_the_disk_until_it_has_been_read() {
    // The usual directory for temporary files may be in memory.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let options = || Options { segment_bytes: 256 * 1024, ..Options::default() };
    let value = |number: u8| vec![b'a' + number % 26; 20_000];
    let store = KvStore::open_with(directory.path(), options()).unwrap();
    (0..60).for_each(|number| store.set([number], value(number)).unwrap());
    store.close().unwrap();
    drop(store);
    let store = KvStore::open_with(directory.path(), options()).unwrap();
    for entry in fs::read_dir(directory.path()).unwrap() {
        let file = File::open(entry.unwrap().path()).unwrap();
        file.sync_all().unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    }

    let read_for = |keys: &[u8]| store.disk_read_for(&mut keys.iter().map(|key| vec![*key].into()));
    read_for(&[200, 3, 20]).expect("the records were dropped from the page cache")();
    assert!(read_for(&[3, 20]).is_none());
    assert!(read_for(&[200]).is_none(), "a missing key needs no disk");
    assert!(read_for(&[3, 30]).is_some(), "only the records that were asked for are read");

    // After many cached reads, the first read that takes as long as a disk does is enough to notice a cold one.
    assert!((0..20_000).all(|_| read_for(&[3]).is_none()));
    std::thread::sleep(Duration::from_millis(1));
    assert!(read_for(&[40]).is_some());
    assert_eq!(store.get([20]).unwrap(), Some(value(20)));
}
