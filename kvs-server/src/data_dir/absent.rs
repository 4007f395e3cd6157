//! Finds the selected keys that restored data has, but that a client would not see: expired keys, and keys of other
//! databases.
//!
//! Invariant: the data is only read.

use std::path::Path;

use kvs_engine::backup::is_of_group;
use kvs_engine::database::split;
use kvs_engine::limits::{HIGHEST_MAX_VALUE_BYTES, MAX_PAGE_KEYS};
use kvs_engine::{KvStore, KvsEngine as _, Limits, Options, Scan};
use kvs_objects::archive::time;
use kvs_objects::selection::{Absent, Selection};

/// Scans the store in a directory, which has the data of the time `at_ms`.
pub(crate) fn find(directory: &Path, selection: &Selection, at_ms: u64) -> kvs_engine::Result<Absent> {
    let limits = Limits { value_bytes: HIGHEST_MAX_VALUE_BYTES, ..Limits::default() };
    let store = KvStore::open_to_read(directory, Options { limits, ..Options::default() })?;
    let now = time::now();
    let mut scan = Scan { max_keys: MAX_PAGE_KEYS, values: false, ..Scan::default() };
    let mut absent = Absent::default();
    loop {
        let (page, _) = store.scan_stored(&scan, false)?;
        for entry in page.entries.iter().filter(|entry| !is_of_group(&entry.key)) {
            let (database, key) = split(&entry.key);
            let end = store.ends_at(entry)?.unwrap_or(u64::MAX);
            if end <= at_ms || !selection.has(selection.database, key) {
                continue;
            }
            if database != selection.database {
                absent.other_databases.insert(database);
            } else if end <= now {
                absent.expired_keys += 1;
            }
        }
        let Some(next) = page.next else { return store.close().map(|()| absent) };
        scan.after = Some(next);
    }
}
