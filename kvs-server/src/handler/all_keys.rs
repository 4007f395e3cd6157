//! `AllKeys` runs the requests that may visit every key of a database: it scans, counts and removes keys. Its methods
//! block until their data is durable, but never wait for a sweep. They note such a wait in a [`WaitSlot`].
//!
//! Invariants:
//! * a result shows the keys wholly before or wholly after each flush;
//! * neither a list nor its cursor reveals the name of a key that the client's token forbids.

use std::sync::Arc;

use kvs_commands::{Batch, KeyPage, Request, Rights, wire_error};
use kvs_engine::database::{DATABASES, DatabaseStats, split};
use kvs_engine::flushes::{Flush, Flushes};
use kvs_engine::limits::{DEFAULT_PAGE_KEYS, MAX_PAGE_KEYS};
use kvs_engine::{Backend, Clock, Cursor, Error, Kind, Listing, Scan};
use kvs_protocol::events::{EventKind, RecentEvents};
use kvs_protocol::limits::MAX_PAGE_BYTES;
use kvs_protocol::{Entry, ErrorCode, Page, WireError};

use super::cursors::Cursors;
use super::flush_waits::{FlushWait, Purpose, WaitSlot};
use super::own_batch::run_batch;
use super::server_info::ServerInfo;
use crate::audit;
use crate::limits::NUMBERED_PAGE_BYTES;
use crate::responses::peer::Peer;

type Result<T> = std::result::Result<T, WireError>;

/// Access to all keys of a store.
pub(super) struct AllKeys {
    store: Arc<dyn Backend>,
    cursors: Cursors,
    allows_flush: bool,
    is_member: bool,
    events: Arc<RecentEvents>,
}

fn for_client<T>(result: kvs_engine::Result<T>) -> Result<T> {
    result.map_err(|error| wire_error(&error))
}

impl AllKeys {
    pub(super) fn new(store: Arc<dyn Backend>, server: &ServerInfo) -> Self {
        Self {
            store,
            cursors: Cursors::default(),
            allows_flush: server.allows_flush,
            is_member: server.read_log.is_some(),
            events: Arc::clone(&server.events),
        }
    }

    /// One page of a scan, for a JSON client.
    pub(super) fn page(
        &self,
        database: u8,
        prefix: Vec<u8>,
        cursor: Option<&str>,
        limit: Option<u32>,
        values: bool,
        rights: &Rights,
    ) -> Result<Page> {
        let after = for_client(cursor.map(|text| self.read_cursor(text, rights)).transpose())?;
        let max_keys = limit.map_or(DEFAULT_PAGE_KEYS, |limit| limit as usize);
        let scan = Scan { prefix, after, max_keys, max_bytes: MAX_PAGE_BYTES, values, only_queues: false };
        let (page, kinds) = self.scan(database, &scan, rights)?;
        let listed = page.entries.into_iter().zip(kinds).filter(|(_, kind)| !values || *kind == Kind::String);
        let entry = |kvs_engine::Entry { key, value, expires_at }| Entry { key, value, expires_at_ms: expires_at };
        Ok(Page {
            entries: listed.map(|(listed, _)| entry(listed)).collect(),
            cursor: page.next.map(|next| self.write_cursor(next, rights)),
        })
    }

    /// The cursor of an engine with sorted keys contains a key, so a token with `keys` gets a number instead.
    fn write_cursor(&self, cursor: Cursor, rights: &Rights) -> String {
        if rights.limit_keys() { self.cursors.number_of(cursor).to_string() } else { cursor.to_string() }
    }

    fn read_cursor(&self, text: &str, rights: &Rights) -> kvs_engine::Result<Cursor> {
        if !rights.limit_keys() {
            return text.parse();
        }
        text.parse().map(|number| self.cursors.cursor_of(number)).map_err(|_| Error::WrongCursor)
    }

    /// One page of keys, for a Redis client, which expects numbers as cursors.
    pub(super) fn numbered_page(
        &self,
        database: u8,
        prefix: &[u8],
        cursor: u64,
        max_keys: usize,
        rights: &Rights,
    ) -> Result<KeyPage> {
        let after = (cursor != 0).then(|| self.cursors.cursor_of(cursor));
        let scan = Scan {
            prefix: prefix.to_vec(),
            after,
            max_keys,
            max_bytes: NUMBERED_PAGE_BYTES,
            values: false,
            only_queues: false,
        };
        let (page, kinds) = self.scan(database, &scan, rights)?;
        let next = page.next.map_or(0, |next| self.cursors.number_of(next));
        Ok((page.entries.into_iter().map(|entry| entry.key).zip(kinds).collect(), next))
    }

    /// Passes the keys of a scan to `visit`, until `visit` returns `false`.
    pub(super) fn visit(&self, database: u8, rights: &Rights, mut visit: impl FnMut(Vec<u8>) -> bool) -> Result<()> {
        let mut scan = Scan { values: false, max_keys: MAX_PAGE_KEYS, ..Scan::default() };
        loop {
            let (page, _) = self.scan(database, &scan, rights)?;
            scan.after = page.next;
            if !page.entries.into_iter().all(|entry| visit(entry.key)) || scan.after.is_none() {
                return Ok(());
            }
        }
    }

    fn scan(&self, database: u8, scan: &Scan, rights: &Rights) -> Result<(kvs_engine::Page, Vec<Kind>)> {
        let read = |scan| self.read_page(database, scan);
        if !rights.limit_keys() {
            return read(scan);
        }

        // The end of a page would tell whether a forbidden key has the prefix.
        let prefix = if rights.permit_key_prefix(&scan.prefix) { scan.prefix.clone() } else { Vec::new() };
        let wider = Scan { prefix, ..scan.clone() };
        let (page, kinds) = read(&wider)?;

        let is_listed = |key: &[u8]| key.starts_with(&scan.prefix) && rights.permit_key(database, key);
        let (entries, kinds) = page.entries.into_iter().zip(kinds).filter(|(entry, _)| is_listed(&entry.key)).unzip();
        Ok((kvs_engine::Page { entries, next: page.next }, kinds))
    }

    /// Reads a page during which no flush of its database has begun.
    fn read_page(&self, database: u8, scan: &Scan) -> Result<(kvs_engine::Page, Vec<Kind>)> {
        loop {
            let before = self.store.flushes();
            let page = for_client(self.store.scan_kinds(Some(database), scan))?;
            if !self.has_changed_since(&before, Some(database)) {
                return Ok(page);
            }
        }
    }

    fn has_changed_since(&self, before: &Flushes, database: Option<u8>) -> bool {
        self.store.flushes().changes_in(database) != before.changes_in(database)
    }

    /// See [`Backend::list_at_once`](kvs_engine::Backend::list_at_once).
    pub(super) fn list_at_once(&self, listing: Listing<'_>, rights: &Rights) -> Result<Option<Vec<Vec<u8>>>> {
        let is_wanted = |key: &[u8]| rights.permit_key(listing.database, key) && (listing.is_wanted)(key);
        for_client(self.store.list_at_once(Listing { is_wanted: &is_wanted, ..listing }))
    }

    pub(super) fn count(&self, database: u8, wait: &WaitSlot) -> Result<u64> {
        self.between_flushes(Some(database), wait, || for_client(self.store.count(Some(database))))
    }

    /// The statistics of the databases, including every write that was acknowledged before the call.
    pub(super) fn current_stats(&self, wait: &WaitSlot) -> Result<Vec<DatabaseStats>> {
        self.between_flushes(None, wait, || self.stored_stats())
    }

    /// The result of a `count` during which no flush of its database has run.
    fn between_flushes<T>(&self, database: Option<u8>, wait: &WaitSlot, count: impl Fn() -> Result<T>) -> Result<T> {
        loop {
            let before = self.store.flushes();
            if before.is_running_in(database) {
                wait.set(Some(FlushWait::new(&before, database, Purpose::Count)));
                return Err(flush_is_running());
            }
            let result = count()?;
            if !self.has_changed_since(&before, database) {
                return Ok(result);
            }
        }
    }

    /// The wait that saves a transaction from reading hidden keys.
    #[inline]
    pub(super) fn wait_before(&self, request: &Request) -> Option<FlushWait> {
        request.listed_databases().find_map(|database| {
            let flushes = self.store.flushes();
            flushes.is_running_in(Some(database)).then(|| FlushWait::new(&flushes, Some(database), Purpose::Listing))
        })
    }

    /// Like [`current_stats`](Self::current_stats), with the keys that a flush hides.
    fn stored_stats(&self) -> Result<Vec<DatabaseStats>> {
        if self.store.database_stats().is_some() {
            // A member of a replicated store catches up before it counts.
            return for_client(self.store.count(Some(0))).map(|_| self.store.database_stats().unwrap_or_default());
        }
        let mut databases = Vec::new();
        for database in 0..DATABASES {
            let hashes_with_times = for_client(self.store.count_hashes_with_times(database))?;
            databases.push((DatabaseStats { database, hashes_with_times, ..DatabaseStats::default() }, 0));
        }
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

    /// Durably removes the keys with a prefix, from one database or from all. Clients see all of them go at one moment.
    pub(super) fn remove(&self, database: Option<u8>, prefix: &[u8], peer: &Peer, wait: &WaitSlot) -> Result<()> {
        if !self.allows_flush {
            let message = "this store forbids flushes with allowFlush: false; remove single keys";
            return Err(WireError::new(ErrorCode::Forbidden, message));
        }

        let flush = Flush { id: kvs_engine::random_id(), database, prefix: prefix.to_vec() };
        let has_begun = !self.store.flushes().is_running_in(database) && self.begin_flush(&flush, peer)?;
        // A member catches up before it counts, and then has the running flush. Without it, there is nothing to wait for.
        if self.is_member {
            let _ = self.store.count(Some(0));
        }

        let purpose = if has_begun { Purpose::OwnFlush } else { Purpose::NextFlush };
        wait.set(Some(FlushWait::new(&self.store.flushes(), database, purpose)));
        if has_begun { Ok(()) } else { Err(flush_is_running()) }
    }

    /// Returns `false` if another flush is in the way. Logs the flush before it can be interrupted.
    fn begin_flush(&self, flush: &Flush, peer: &Peer) -> Result<bool> {
        let keys = match (flush.database, flush.prefix.is_empty()) {
            (None, _) => "all keys of all databases",
            (Some(_), true) => "all keys of a database",
            (Some(_), false) => "the keys with a prefix",
        };
        audit::act(peer, "flush", flush.database, &format!("flushes {keys}"));

        // In a group, the log tells all members.
        let is_event = flush.prefix.is_empty() && !self.is_member && self.has_keys(flush.database);
        let has_begun = Batch::has_flushed(for_client(run_batch(&*self.store, Batch::of_flush(flush)))?)?;
        // A flush is durable with each setting of `sync`.
        for_client(self.store.flush())?;
        if has_begun && is_event {
            let event = EventKind::Flush { database: flush.database, keys: None };
            self.events.record(Clock::default().machine_time(), event);
        }
        Ok(has_begun)
    }

    /// An error counts as keys, because it must not prevent a flush.
    fn has_keys(&self, database: Option<u8>) -> bool {
        !matches!(self.store.count(database), Ok(0))
    }
}

fn flush_is_running() -> WireError {
    WireError::new(ErrorCode::Busy, "an earlier flush is still removing its keys; try again later")
}
