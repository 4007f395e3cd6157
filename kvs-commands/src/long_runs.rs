//! Defines `LongRuns`, the latest commands, transactions and scripts that have run for long on this server. Other requests
//! wait meanwhile, so a slow log has mostly their victims.
//!
//! Invariant: an entry has no key and no value.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kvs_protocol::slow::LongRun;

use crate::limits::SLOW_LOG_ENTRIES;

/// A run of at least this time is long.
pub(crate) const MIN_TIME: Duration = Duration::from_millis(10);
/// How much of the name of a function is kept, in bytes.
pub(crate) const MAX_NAME_BYTES: usize = 64;

/// The runs, oldest first.
#[derive(Default)]
pub struct LongRuns(Mutex<VecDeque<LongRun>>);

impl LongRuns {
    pub(crate) fn add(&self, run: LongRun) {
        let mut runs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if runs.len() >= SLOW_LOG_ENTRIES {
            runs.pop_front();
        }
        runs.push_back(run);
    }

    /// A copy of the runs.
    #[must_use]
    pub fn list(&self) -> Vec<LongRun> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    /// Removes all runs.
    pub fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}
