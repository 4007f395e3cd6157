//! Begins and sweeps [flushes](crate::execution::flushes) on a [`Draft`].

use super::{Draft, Held, Source as _};
use crate::error::Result;
use crate::execution::flushes::{BEGUN_CHANNEL, Flush};

impl Draft<'_> {
    /// Whether a flush of a database is running; `None` stands for all databases.
    #[must_use]
    pub fn is_flushing(&self, database: Option<u8>) -> bool {
        self.flushes.as_ref().is_some_and(|flushes| flushes.is_running_in(database))
    }

    /// Begins a flush, also on a full disk. Returns the number of keys in its databases, if the source can count them.
    /// The request must lock all keys, and must change nothing else.
    ///
    /// # Errors
    /// The errors of the [`Source`](super::Source).
    ///
    /// # Panics
    /// If a flush of the same database [is running](Self::is_flushing).
    pub fn begin_flush(&mut self, flush: Flush) -> Result<Option<u64>> {
        assert!(!self.is_flushing(flush.database), "two running flushes never share a database");
        let keys: Option<u64> = flush.databases().map(|database| self.count_keys(database)).sum::<Result<_>>()?;

        self.may_use_reserve(true);
        if keys != Some(0) {
            self.put_head(flush.record_key(), Some(Held::new(flush.to_record(), None)))?;
        }
        self.publish(BEGUN_CHANNEL.to_vec(), Vec::new());
        self.request.flush = Some(Box::new(flush));
        Ok(keys)
    }

    /// Removes a key if a flush hides it. Unlike a read, the request then fails if the removal can't be stored.
    pub(crate) fn sweep(&mut self, key: &[u8]) -> Result<()> {
        self.read(key, false)?;
        self.request.is_changed |= matches!(self.changes.get(key), Some(None));
        Ok(())
    }
}
