//! `AllKeys` runs the requests that may visit every key of a database: it scans, counts and removes keys. Its methods
//! block until their data is durable.

use std::sync::Arc;

use kvs_commands::{Batch, Channels, KeyPage, Shards, wire_error};
use kvs_engine::database::{DATABASES, DatabaseStats, split, stored_key};
use kvs_engine::dynamic::Store;
use kvs_engine::limits::{CLEAR_BATCH_KEYS, DEFAULT_PAGE_KEYS, MAX_PAGE_KEYS};
use kvs_engine::{Clock, Mutation, Scan};
use kvs_protocol::archive::Flush;
use kvs_protocol::events::{EventKind, RecentEvents};
use kvs_protocol::limits::MAX_PAGE_BYTES;
use kvs_protocol::{Entry, ErrorCode, Page, WireError};

use super::clear_lock::ClearLock;
use super::cursors::Cursors;
use super::group_log::{GroupLog, run_batch};
use super::server_info::ServerInfo;
use crate::audit;
use crate::limits::NUMBERED_PAGE_BYTES;
use crate::responses::peer::Peer;

type Result<T> = std::result::Result<T, WireError>;

/// Access to all keys of a store.
pub(super) struct AllKeys {
    store: Arc<dyn Store>,
    channels: Arc<Channels>,
    shards: Option<Arc<Shards>>,
    cursors: Cursors,
    clear_lock: ClearLock,
    allows_flush: bool,
    log: Option<GroupLog>,
    events: Arc<RecentEvents>,
}

fn for_client<T>(result: kvs_engine::Result<T>) -> Result<T> {
    result.map_err(|error| wire_error(&error))
}

impl AllKeys {
    pub(super) fn new(
        store: Arc<dyn Store>,
        channels: Arc<Channels>,
        server: &ServerInfo,
        log: Option<GroupLog>,
    ) -> Self {
        let (shards, allows_flush) = (server.shards.clone(), server.allows_flush);
        Self {
            store,
            channels,
            shards,
            cursors: Cursors::default(),
            clear_lock: ClearLock::default(),
            allows_flush,
            log,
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
    ) -> Result<Page> {
        let after = for_client(cursor.map(str::parse).transpose())?;
        let max_keys = limit.map_or(DEFAULT_PAGE_KEYS, |limit| limit as usize);
        let scan = Scan { prefix, after, max_keys, max_bytes: MAX_PAGE_BYTES, values };
        let (page, kinds) = for_client(self.store.scan_kinds(Some(database), &scan))?;
        let listed =
            page.entries.into_iter().zip(kinds).filter(|(_, kind)| !values || *kind == kvs_engine::Kind::String);
        let entry = |kvs_engine::Entry { key, value, expires_at }| Entry { key, value, expires_at_ms: expires_at };
        Ok(Page {
            entries: listed.map(|(listed, _)| entry(listed)).collect(),
            cursor: page.next.map(|next| next.to_string()),
        })
    }

    /// One page of keys, for a Redis client, which expects numbers as cursors.
    pub(super) fn numbered_page(&self, database: u8, prefix: &[u8], cursor: u64, max_keys: usize) -> Result<KeyPage> {
        let after = (cursor != 0).then(|| self.cursors.cursor_of(cursor));
        let scan = Scan { prefix: prefix.to_vec(), after, max_keys, max_bytes: NUMBERED_PAGE_BYTES, values: false };
        let (page, kinds) = for_client(self.store.scan_kinds(Some(database), &scan))?;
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
            let (page, _) = for_client(self.store.scan_kinds(Some(database), &scan))?;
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

    /// Durably removes the keys with `prefix` that match, and returns their number. Writes one batch for each page of
    /// the scan, so the removal is not atomic.
    pub(super) fn remove(
        &self,
        database: u8,
        prefix: Vec<u8>,
        matches: &dyn Fn(&[u8]) -> bool,
        peer: &Peer,
    ) -> Result<u64> {
        let _alone = self.begin_flush(Some(database), !prefix.is_empty(), peer)?;
        // Like a loop of DEL, a removal by prefix is reported to subscribers.
        let has_listeners = prefix.is_empty() && self.reports_removals()?;
        self.remove_pages(database, prefix, matches, has_listeners)
    }

    /// Durably removes the keys of all databases.
    pub(super) fn remove_all(&self, peer: &Peer) -> Result<()> {
        let _alone = self.begin_flush(None, false, peer)?;
        if !self.reports_removals()? {
            return for_client(self.store.clear());
        }
        (0..DATABASES).try_for_each(|database| self.remove_pages(database, Vec::new(), &|_| true, true).map(drop))
    }

    /// Whether a subscriber may wait for the notification `del`. Only the leader has the newest subscribers of all members.
    fn reports_removals(&self) -> Result<bool> {
        if self.channels.reports_removals() || self.channels.group().is_none() {
            return Ok(self.channels.reports_removals());
        }
        let (question, yes) = Batch::wants_removals();
        Ok(for_client(run_batch(&*self.store, question.with_channels(&self.channels)))? == yes)
    }

    /// Takes the `ClearLock`, and logs the flush before it can be interrupted. The caller releases the lock before the
    /// response is sent, so that the client may then send the next `clear`.
    fn begin_flush(&self, database: Option<u8>, has_prefix: bool, peer: &Peer) -> Result<impl Sized> {
        if !self.allows_flush {
            let message = "this store forbids flushes with allowFlush: false; remove single keys";
            return Err(WireError::new(ErrorCode::Forbidden, message));
        }
        if self.shards.as_ref().is_some_and(|shards| shards.is_moving()) {
            return Err(WireError::new(
                ErrorCode::Busy,
                "slots are moving between shards; flush when they have arrived",
            ));
        }
        let busy = || WireError::new(ErrorCode::Busy, "another clear request is in progress; try again later");
        let guard = self.clear_lock.acquire().ok_or_else(busy)?;
        let keys = match (database, has_prefix) {
            (None, _) => "all keys of all databases",
            (Some(_), false) => "all keys of a database",
            (Some(_), true) => "the keys with a prefix",
        };
        audit::act(peer, "flush", database, &format!("flushes {keys}"));
        if !has_prefix {
            self.record_flush(database)?;
        }
        Ok(guard)
    }

    /// Marks a flush in the log of the group. If that is not possible, only this server has the flush among its events.
    fn record_flush(&self, database: Option<u8>) -> Result<()> {
        if let Some(log) = &self.log {
            let flushed = self.current_stats()?.into_iter().filter(|it| database.is_none_or(|one| one == it.database));
            let keys = flushed.map(|stats| stats.keys).sum();
            // A second flush must not hide the first one from `before-flush`.
            if keys == 0 || for_client(log.mark_flush(Flush { database, keys }))? {
                return Ok(());
            }
        }
        self.events.record(Clock::default().machine_time(), EventKind::Flush { database, keys: None });
        Ok(())
    }

    fn remove_pages(
        &self,
        database: u8,
        prefix: Vec<u8>,
        matches: &dyn Fn(&[u8]) -> bool,
        has_listeners: bool,
    ) -> Result<u64> {
        let (is_flush, mut count) = (prefix.is_empty(), 0);
        self.visit(database, prefix, CLEAR_BATCH_KEYS, |mut keys| {
            keys.retain(|key| matches(key));
            count += keys.len() as u64;
            if is_flush && !keys.is_empty() && (has_listeners || self.channels.reports_removals()) {
                return self.remove_quietly(database, &keys).map(|()| true);
            }
            let remove = |key: &Vec<u8>| Mutation::Remove { key: stored_key(database, key).into_owned() };
            for_client(self.store.write_batch(keys.iter().map(remove).collect())).map(|()| true)
        })?;
        for_client(self.store.flush()).map(|()| count)
    }

    /// Removes keys without the notification `del`, which Redis does not send for a flush.
    fn remove_quietly(&self, database: u8, keys: &[Vec<u8>]) -> Result<()> {
        let batch = Batch::of_flush(database, keys, Arc::default()).with_channels(&self.channels);
        let outcome = for_client(run_batch(&*self.store, batch))?;
        Batch::check(outcome).map_err(|failure| WireError::new(failure.code, failure.text))
    }
}
