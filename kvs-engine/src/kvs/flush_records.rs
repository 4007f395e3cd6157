//! Keeps the [flushes](crate::execution::flushes) in memory equal to their records in the log, and the manifest's mark
//! with them.
//!
//! Invariant: the manifest has the mark of flushes from before the append of a record until its removal is fsynced.

use super::key_locks::KeyLocks;
use super::read::Reader;
use super::record::Write;
use crate::error::{Error, Result};
use crate::execution::flushes::{Flush, record_keys};
use crate::execution::write_rules::WriteRules;

/// Reads the records of a store that has just been opened.
///
/// # Errors
/// [`Error::Corruption`] if a record is damaged, because its keys would return.
pub(super) fn load(reader: &Reader) -> Result<()> {
    let segments = &reader.log.segments;
    for key in record_keys().filter(|_| segments.has_flush_mark()) {
        let found = reader.find(reader.index.hash(&key), &key, true)?;
        let Some(record) = found.content.filter(|_| segments.counts_flush_at(found.sequence)) else { continue };
        let invalid = || Error::corrupt(reader.log.storage.path(""), "the record of a flush is not valid");
        reader.flushes.begin(Flush::of_record(&key, &record.text()).ok_or_else(invalid)?, found.sequence);
    }
    Ok(())
}

/// Follows the write of a record. Call it under the locks of all shards of its batch.
#[cold]
pub(super) fn follow(reader: &Reader, rules: &WriteRules, write: &Write<'_>, sequence: u64) {
    match write.value.and_then(|value| Flush::of_record(write.key, value)) {
        Some(flush) => {
            reader.flushes.begin(flush.clone(), sequence);
            rules.begin_flush(&flush);
        }
        None => reader.flushes.end(write.key),
    }
}

/// Removes the manifest's mark if no flush is running, so that older programs can open the store again.
pub(super) fn unmark_if_idle(Reader { log, flushes, .. }: &Reader, key_locks: &KeyLocks) -> Result<()> {
    if !log.segments.has_flush_mark() {
        return Ok(());
    }

    // Under these locks, no flush is between its mark and its append.
    let locks = key_locks.lock_all();
    let (is_running, marks) = (flushes.is_running(), log.segments.flush_marks());
    drop(locks);
    if is_running {
        return Ok(());
    }
    log.commit.flush()?;
    log.unmark_flush(marks)
}
