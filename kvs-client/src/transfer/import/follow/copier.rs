//! `Copier`: makes keys of the store equal to those of Redis, by copying or removing them.

use kvs_protocol::Expected;

use super::super::queue;
use super::super::redis::RedisSource;
use super::super::storer::Storer;
use crate::connection::databases;
use crate::connection::redis::{Info, KeyScan};
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::transfer::collection::{StoreEndpoint, for_each_key};
use crate::transfer::follower::PAGE_KEYS;
use crate::transfer::presence::{divide, find_written, lasting};

pub(super) struct Copier<'a> {
    pub(super) session: &'a mut Router,
    pub(super) source: RedisSource,
    pub(super) storer: Storer,
    pub(super) store: StoreEndpoint,
}

impl Copier<'_> {
    /// Mirrors all keys.
    pub(super) async fn all(&mut self) -> Result<(), Error> {
        self.source.forget_all();
        for route @ (from, to) in self.source.known_routes().await? {
            let mut stored = Scan::new(to, self.source.prefix.clone(), false);
            while let Some(page) = stored.next_page(self.session, PAGE_KEYS as u64).await? {
                let keys = page.into_iter().map(|entry| entry.key).collect();
                let (_, missing) = divide(&mut self.source.redis, from, keys).await?;
                self.remove(to, missing).await?;
            }
            let (scan, source) = (KeyScan::new(from, &self.source.prefix), &mut self.source);
            let (queue, batches) = queue::new(Expected::Anything);
            let reading = async move { source.read_scan(route, scan, &queue).await };
            tokio::try_join!(reading, self.storer.store_all(self.session, batches))?;
        }
        Ok(())
    }

    /// Mirrors these keys in each database. Returns one of them that was written or deleted, and has not just expired.
    pub(super) async fn keys(&mut self, keys: Vec<Vec<u8>>) -> Result<Option<Vec<u8>>, Error> {
        let mut written = None;
        self.source.forget(&keys);
        for route @ (from, to) in if keys.is_empty() { Vec::new() } else { self.source.known_routes().await? } {
            for keys in keys.chunks(PAGE_KEYS) {
                let (existing, missing) = divide(&mut self.source.redis, from, keys.to_vec()).await?;
                let deleted = self.remove(to, missing).await?;
                self.copy(route, &existing).await?;
                written = written.or(existing.into_iter().next()).or(deleted);
            }
        }
        Ok(written)
    }

    /// Whether Redis has only hashes among these keys, and the copies lack no change but the expiry of keys and fields.
    pub(super) async fn differ_only_by_expiry(&mut self, keys: &[Vec<u8>]) -> Result<bool, Error> {
        for (from, to) in self.source.known_routes().await? {
            for keys in keys.chunks(PAGE_KEYS) {
                if find_written((&mut self.source.redis, from), (&mut self.store, to.into()), keys).await?.is_some() {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Removes the outdated copies of keys that were left out later, such as a string that has grown too long.
    pub(super) async fn remove_left_out(&mut self) -> Result<(), Error> {
        for (from, to) in self.source.known_routes().await? {
            for keys in self.source.left_out(from).chunks(PAGE_KEYS) {
                self.remove(to, keys.to_vec()).await?;
            }
        }
        Ok(())
    }

    /// Whether the server of the store has had to evict its cache.
    pub(super) async fn has_evicted(&mut self) -> Result<bool, Error> {
        match self.session.info(Some("store")).await {
            Err(Error::Refused { .. }) => Ok(false),
            info => Ok(info?.get("store", "evictionCause").is_some()),
        }
    }

    /// Checks that the store still has the copies: by a page of each database, and by the number of lasting keys.
    pub(super) async fn check_store(&mut self, info: &Info) -> Result<(), Error> {
        let lost = |which: String| {
            let advice = "check that nothing flushes or evicts them, and that it has a volume";
            Err(Error::Condition(format!("the store has lost keys that were copied, {which}; {advice}")))
        };
        for route @ (from, to) in self.source.known_routes().await? {
            if let Some(key) = self.find_lost_key(route).await? {
                return lost(format!("such as '{}'", excerpt(&key)));
            }
            let expiring = info.of_database(from, "expires") + info.hashes_with_times(from);
            let excused = expiring + self.source.left_out(from).len() as u64;
            if self.source.prefix.is_empty()
                && databases::count(self.session, to).await? + excused < info.of_database(from, "keys")
            {
                return lost(format!("in database {to}"));
            }
        }
        Ok(())
    }

    async fn find_lost_key(&mut self, route @ (from, to): (u32, u8)) -> Result<Option<Vec<u8>>, Error> {
        let (mut scan, mut keys) = (KeyScan::new(from, &self.source.prefix), Vec::new());
        while keys.is_empty()
            && let Some(page) = scan.next_page(&mut self.source.redis).await?
        {
            keys = page;
        }
        let (_, missing) = divide(&mut self.store, to.into(), keys).await?;
        if self.differ_only_by_expiry(&missing).await? {
            return Ok(None);
        }
        // A key that has expired, or that no store can hold, is still missing after a copy.
        self.copy(route, &missing).await?;
        self.find_lasting(to, &missing).await
    }

    /// One of these keys that the store has, and that is not about to expire.
    async fn find_lasting(&mut self, to: u8, keys: &[Vec<u8>]) -> Result<Option<Vec<u8>>, Error> {
        Ok(lasting(&mut self.store, to, keys.to_vec()).await?.into_iter().next())
    }

    async fn copy(&mut self, route: (u32, u8), keys: &[Vec<u8>]) -> Result<(), Error> {
        let ((queue, batches), source) = (queue::new(Expected::Anything), &mut self.source);
        let reading = async move { source.read_keys(route, keys, &queue).await };
        tokio::try_join!(reading, self.storer.store_all(self.session, batches)).map(drop)
    }

    /// Removes keys from the store, unless Redis may have lost them. Returns one that was not about to expire.
    async fn remove(&mut self, to: u8, keys: Vec<Vec<u8>>) -> Result<Option<Vec<u8>>, Error> {
        if keys.is_empty() {
            return Ok(None);
        }
        self.source.check().await?;
        let lasting = self.find_lasting(to, &keys).await?;
        for_each_key(&mut self.store, to.into(), b"DEL", &keys).await.map(|_| lasting)
    }
}
