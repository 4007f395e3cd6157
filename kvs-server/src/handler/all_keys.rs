//! `AllKeys` runs the requests that may visit every key of a database: it scans, counts and removes keys. Its methods
//! block until their data is durable.

use std::sync::Arc;

use kvs_commands::{KeyPage, wire_error};
use kvs_engine::database::{DATABASES, DatabaseStats, split, stored_key};
use kvs_engine::dynamic::Store;
use kvs_engine::limits::{CLEAR_BATCH_KEYS, DEFAULT_PAGE_KEYS, MAX_PAGE_KEYS};
use kvs_engine::{Clock, Mutation, Scan};
use kvs_protocol::limits::MAX_PAGE_BYTES;
use kvs_protocol::{Entry, ErrorCode, Page, WireError};

use super::clear_lock::ClearLock;
use super::cursors::Cursors;
use crate::limits::NUMBERED_PAGE_BYTES;

type Result<T> = std::result::Result<T, WireError>;

/// Access to all keys of a store.
pub(super) struct AllKeys {
    store: Arc<dyn Store>,
    cursors: Cursors,
    clear_lock: ClearLock,
}

fn for_client<T>(result: kvs_engine::Result<T>) -> Result<T> {
    result.map_err(|error| wire_error(&error))
}

impl AllKeys {
    pub(super) fn new(store: Arc<dyn Store>) -> Self {
        Self { store, cursors: Cursors::default(), clear_lock: ClearLock::default() }
    }

    /// One page of a scan, for a JSON client.
    pub(super) fn page(
        &self,
        database: u8,
        prefix: Vec<u8>,
        cursor: Option<&str>,
        limit: Option<u32>,
        values: bool,
    ) -> Result<Page> {
        let after = for_client(cursor.map(str::parse).transpose())?;
        let max_keys = limit.map_or(DEFAULT_PAGE_KEYS, |limit| limit as usize);
        let scan = Scan { prefix, after, max_keys, max_bytes: MAX_PAGE_BYTES, values };
        let page = for_client(self.store.scan_database(database, &scan))?;
        let entry = |kvs_engine::Entry { key, value, expires_at }| Entry { key, value, expires_at_ms: expires_at };
        Ok(Page {
            entries: page.entries.into_iter().map(entry).collect(),
            cursor: page.next.map(|next| next.to_string()),
        })
    }

    /// One page of keys, for a Redis client, which expects numbers as cursors.
    pub(super) fn numbered_page(&self, database: u8, prefix: &[u8], cursor: u64, max_keys: usize) -> Result<KeyPage> {
        let after = (cursor != 0).then(|| self.cursors.cursor_of(cursor));
        let scan = Scan { prefix: prefix.to_vec(), after, max_keys, max_bytes: NUMBERED_PAGE_BYTES, values: false };
        let (page, kinds) = for_client(self.store.scan_kinds(database, &scan))?;
        let next = page.next.map_or(0, |next| self.cursors.number_of(next));
        Ok((page.entries.into_iter().map(|entry| entry.key).zip(kinds).collect(), next))
    }

    /// Passes the keys with a prefix to `visit`, at most `max_keys` at once, until `visit` returns `false`.
    pub(super) fn visit(
        &self,
        database: u8,
        prefix: Vec<u8>,
        max_keys: usize,
        mut visit: impl FnMut(Vec<Vec<u8>>) -> Result<bool>,
    ) -> Result<()> {
        let mut scan = Scan { prefix, values: false, max_keys, ..Scan::default() };
        loop {
            let page = for_client(self.store.scan_database(database, &scan))?;
            scan.after = page.next;
            if !visit(page.entries.into_iter().map(|entry| entry.key).collect())? || scan.after.is_none() {
                return Ok(());
            }
        }
    }

    pub(super) fn count(&self, database: u8) -> Result<u64> {
        for_client(self.store.count_database(database))
    }

    /// The statistics of the databases, including every write that was acknowledged before the call.
    pub(super) fn current_stats(&self) -> Result<Vec<DatabaseStats>> {
        if self.store.database_stats().is_some() {
            // A member of a replicated store catches up before it counts.
            return self.count(0).map(|_| self.store.database_stats().unwrap_or_default());
        }
        let mut databases: Vec<_> =
            (0..DATABASES).map(|database| (DatabaseStats { database, ..DatabaseStats::default() }, 0)).collect();
        let now = Clock::default().now();
        let mut scan = Scan { values: false, max_keys: MAX_PAGE_KEYS, ..Scan::default() };
        loop {
            let page = for_client(self.store.scan(&scan))?;
            for entry in page.entries {
                let (stats, total_ttl_ms) = &mut databases[usize::from(split(&entry.key).0)];
                stats.keys += 1;
                if let Some(at) = entry.expires_at {
                    stats.expiring_keys += 1;
                    *total_ttl_ms += u128::from(at.saturating_sub(now));
                    stats.mean_ttl_ms =
                        u64::try_from(*total_ttl_ms / u128::from(stats.expiring_keys)).unwrap_or(u64::MAX);
                }
            }
            let Some(next) = page.next else { return Ok(databases.into_iter().map(|(stats, _)| stats).collect()) };
            scan.after = Some(next);
        }
    }

    /// Durably removes the keys with `prefix` for which `is_wanted` is true, and returns their number. Writes one batch
    /// for each page of the scan, so the removal is not atomic.
    pub(super) fn remove(&self, database: u8, prefix: Vec<u8>, is_wanted: impl Fn(&[u8]) -> bool) -> Result<u64> {
        self.alone(|| {
            let mut removed = 0;
            self.visit(database, prefix, CLEAR_BATCH_KEYS, |keys| {
                let remove = |key: &Vec<u8>| Mutation::Remove { key: stored_key(database, key).into_owned() };
                let batch: Vec<Mutation> = keys.iter().filter(|key| is_wanted(key)).map(remove).collect();
                removed += batch.len() as u64;
                for_client(self.store.write_batch(batch)).map(|()| true)
            })?;
            for_client(self.store.flush()).map(|()| removed)
        })
    }

    /// Durably removes the keys of all databases.
    pub(super) fn remove_all(&self) -> Result<()> {
        self.alone(|| for_client(self.store.clear()))
    }

    /// Runs a request that removes many keys. Releases the `ClearLock` before the response is sent, so that the client
    /// may then send the next `clear`.
    fn alone<T>(&self, clear: impl FnOnce() -> Result<T>) -> Result<T> {
        let busy = || WireError::new(ErrorCode::Busy, "another clear request is in progress; try again later");
        let _guard = self.clear_lock.acquire().ok_or_else(busy)?;
        clear()
    }
}
