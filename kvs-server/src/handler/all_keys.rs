//! Runs the requests that may visit every key. `KEYS` lists the matching keys. `clear` durably deletes all keys, or the
//! keys that match a prefix or a pattern.

use kvs_engine::limits::{CLEAR_BATCH_KEYS, MAX_PAGE_KEYS};
use kvs_engine::{Mutation, Result, Scan};
use kvs_protocol::limits::MAX_PAGE_BYTES;
use kvs_protocol::resp::Pattern;
use kvs_protocol::{Answer, Entry, ErrorCode, Page, WireError};

use crate::limits::KEYS_BYTES;
use crate::responses::reply::Reply;
use crate::store::Store;

/// All keys that match a pattern, or an error if they exceed [`KEYS_BYTES`].
pub(super) fn keys(store: &dyn Store, pattern: &Pattern) -> Reply {
    let matcher = pattern.matcher();
    let (mut found, mut bytes) = (Vec::new(), 0);
    let prefix = pattern.prefix();
    let scan = Scan { prefix, values: false, max_keys: MAX_PAGE_KEYS, max_bytes: MAX_PAGE_BYTES, ..Scan::default() };
    for entry in store.all_entries(scan) {
        let key = match entry {
            Ok(entry) if matcher.matches(&entry.key) => entry.key,
            Ok(_) => continue,
            Err(error) => return Reply::Engine(Err(error)),
        };
        bytes += key.len() + size_of::<Entry>();
        if bytes > KEYS_BYTES {
            let message = format!("the matching keys take more than {KEYS_BYTES} bytes; use SCAN");
            return Reply::Refused(WireError::new(ErrorCode::TooLarge, message));
        }
        found.push(Entry { key, value: None, expires_at_ms: None });
    }
    Reply::Direct(Answer::Page(Page { entries: found, cursor: None }))
}

/// Removes every key that begins with a prefix, durably.
pub(super) fn clear(store: &dyn Store, prefix: Vec<u8>) -> Result<()> {
    if prefix.is_empty() {
        return store.clear();
    }
    remove(store, prefix, |_| true).map(drop)
}

/// Durably removes every key that matches a pattern. Returns the number of removed keys.
pub(super) fn clear_matching(store: &dyn Store, pattern: &Pattern) -> Result<i64> {
    let matcher = pattern.matcher();
    remove(store, pattern.prefix(), |key| matcher.matches(key))
}

/// Removes the keys with `prefix` for which `is_wanted` is true, and returns their number. Writes one batch for each
/// page of the scan, so the removal is not atomic.
fn remove(store: &dyn Store, prefix: Vec<u8>, is_wanted: impl Fn(&[u8]) -> bool) -> Result<i64> {
    let mut scan = Scan { prefix, values: false, max_keys: CLEAR_BATCH_KEYS, ..Scan::default() };
    let mut removed = 0;
    loop {
        let page = store.scan(&scan)?;
        let keys = page.entries.into_iter().map(|entry| entry.key).filter(|key| is_wanted(key));
        let batch: Vec<Mutation> = keys.map(|key| Mutation::Remove { key }).collect();
        removed += batch.len();
        store.write_batch(batch)?;
        match page.next {
            Some(next) => scan.after = Some(next),
            None => return store.flush().map(|()| i64::try_from(removed).unwrap_or(i64::MAX)),
        }
    }
}
