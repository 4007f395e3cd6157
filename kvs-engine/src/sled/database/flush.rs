//! Carries out a [flush](crate::execution::flushes) while all keys are locked. sled has no sequences, so the record
//! hides no key. It only makes the next opening finish a flush that was interrupted.
//!
//! Invariants:
//! * no other write comes between a record and its removal;
//! * the marker exists from before a record until its removal is durable.

use std::ops::Bound;
use std::sync::Arc;

use super::Database;
use crate::error::Result;
use crate::execution::draft::Held;
use crate::execution::flushes::{Flush, record_keys};
use crate::execution::round::Work;
use crate::execution::write_rules::Permit;
use crate::interface::completion::Completion;
use crate::interface::limits::CLEAR_BATCH_KEYS;
use crate::sled::commit::Queued;
use crate::sled::pending::Locked;

impl Database {
    /// Stores the record, removes the keys, and removes the record. After a success, the caller must release the marker.
    pub(super) fn carry_out(&self, flush: &Flush, shards: &mut Locked<'_>) -> Result<()> {
        self.flush_marker.acquire()?;
        let record_key = flush.record_key();

        self.flushes.begin(flush.clone(), 0);
        let result = self
            .write(Permit::of_upkeep(), &[(record_key.clone(), Some(Held::new(flush.to_record(), None)))])
            .and_then(|()| self.remove_keys(flush, shards))
            .and_then(|()| self.write(Permit::of_upkeep(), &[(record_key.clone(), None)]));
        // No request may see half of a flush.
        let result = result.map_err(|error| self.queue.set_poison(format!("a flush failed: {error}")));
        self.flushes.end(&record_key);
        result
    }

    /// A completion that releases the marker once the end of its flush is durable.
    pub(super) fn release_marker_before(&self, completion: Completion) -> Completion {
        let marker = Arc::clone(&self.flush_marker);
        Completion::call(move |result| {
            if result.is_ok() {
                marker.release();
            }
            completion.complete(result);
        })
    }

    /// Finishes the flush of a store that has just been opened.
    pub(in crate::sled) fn finish_interrupted_flush(&self) -> Result<()> {
        if !self.flush_marker.exists() {
            return Ok(());
        }
        self.flush_marker.acquire()?;
        for key in record_keys() {
            if let Some(flush) = self.held(&key)?.and_then(|record| Flush::of_record(&key, &record.value)) {
                tracing::info!("finishing a flush that was interrupted");
                self.carry_out(&flush, &mut self.pending.lock_all())?;
                self.flush_marker.release();
            }
        }
        self.queue.push_marker(&Queued::Flush).wait()?;
        self.flush_marker.release();
        Ok(())
    }

    fn remove_keys(&self, flush: &Flush, shards: &mut Locked<'_>) -> Result<()> {
        let start = flush.stored_prefix();
        let mut keys = Vec::with_capacity(CLEAR_BATCH_KEYS);
        for entry in self.entries(Bound::Included(start.clone()), flush.database == Some(0)) {
            let (key, _value) = entry?;
            if !key.starts_with(&start) {
                break;
            }
            if flush.covers(&key) {
                keys.push(key);
            }
            if keys.len() == CLEAR_BATCH_KEYS {
                self.remove_batch(flush, &keys, shards)?;
                keys.clear();
            }
        }
        self.remove_batch(flush, &keys, shards)
    }

    fn remove_batch(&self, flush: &Flush, keys: &[::sled::IVec], shards: &mut Locked<'_>) -> Result<()> {
        let removal = Work::removal_of(keys.iter().map(|key| key.to_vec()));
        self.run_round(shards, flush.cause(), &removal, &mut Some(Completion::call(drop))).map(drop)
    }
}
