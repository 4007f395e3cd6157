//! `Mirror`: makes keys of the store equal to those of Redis, by copying or removing them.

use std::collections::BTreeSet;

use kvs_protocol::Expected;

use super::super::queue;
use super::super::redis::RedisSource;
use super::super::storer::Storer;
use crate::connection::redis::{KeyScan, Reply};
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::transfer::collection::{Endpoint, StoreEndpoint, for_each_key};

/// The number of keys in a pipeline.
const PAGE_KEYS: usize = 5000;

pub(super) struct Mirror<'a> {
    pub(super) session: &'a mut Router,
    pub(super) source: RedisSource,
    pub(super) storer: &'a mut Storer,
    pub(super) store: StoreEndpoint,
}

impl Mirror<'_> {
    /// Mirrors all keys.
    pub(super) async fn all(&mut self) -> Result<(), Error> {
        for route @ (from, to) in self.source.routes_with_keys(self.session).await? {
            let mut stored = Scan::new(to, self.source.prefix.clone(), false);
            while let Some(page) = stored.next_page(self.session, PAGE_KEYS as u64).await? {
                self.remove_missing(route, page.into_iter().map(|entry| entry.key).collect()).await?;
            }
            let (scan, source) = (KeyScan::new(from, &self.source.prefix), &mut self.source);
            let (queue, batches) = queue::new(Expected::Anything);
            let reading = async move { source.read_scan(route, scan, &queue).await };
            tokio::try_join!(reading, self.storer.store_all(self.session, batches))?;
        }
        Ok(())
    }

    /// Mirrors these keys in each database. Returns one of them that exists in Redis.
    pub(super) async fn keys(&mut self, keys: Vec<Vec<u8>>) -> Result<Option<Vec<u8>>, Error> {
        let mut existing = None;
        for route in if keys.is_empty() { Vec::new() } else { self.source.known_routes().await? } {
            for keys in keys.chunks(PAGE_KEYS) {
                let keys = self.remove_missing(route, keys.to_vec()).await?;
                self.copy(route, &keys).await?;
                existing = existing.or(keys.into_iter().next());
            }
        }
        Ok(existing)
    }

    /// Copies the streams that have consumer groups on either side, because Redis announces no change of a group.
    pub(super) async fn groups(&mut self) -> Result<(), Error> {
        for (route @ (from, to), streams) in self.source.streams.clone() {
            let (streams, mut grouped) = (Vec::from_iter(streams), BTreeSet::new());
            for streams in streams.chunks(PAGE_KEYS) {
                grouped.extend(with_groups(&mut self.source.redis, from, streams).await?);
                grouped.extend(with_groups(&mut self.store, to.into(), streams).await?);
            }
            self.copy(route, &Vec::from_iter(grouped)).await?;
        }
        Ok(())
    }

    /// Looks for a page of the keys of each database in the store, which reveals a flush or a lost volume.
    pub(super) async fn find_lost_key(&mut self) -> Result<Option<Vec<u8>>, Error> {
        for route @ (from, to) in self.source.known_routes().await? {
            let (mut scan, mut keys) = (KeyScan::new(from, &self.source.prefix), Vec::new());
            while keys.is_empty()
                && let Some(page) = scan.next_page(&mut self.source.redis).await?
            {
                keys = page;
            }
            let (_, missing) = divide(&mut self.store, to.into(), keys).await?;
            // A key that has expired, or that no store can hold, is still missing after a copy.
            self.copy(route, &missing).await?;
            if let Some(lost) = divide(&mut self.store, to.into(), missing).await?.0.pop() {
                return Ok(Some(lost));
            }
        }
        Ok(None)
    }

    async fn copy(&mut self, route: (u32, u8), keys: &[Vec<u8>]) -> Result<(), Error> {
        let ((queue, batches), source) = (queue::new(Expected::Anything), &mut self.source);
        let reading = async move { source.read_keys(route, keys, &queue).await };
        tokio::try_join!(reading, self.storer.store_all(self.session, batches)).map(drop)
    }

    /// Removes those of the keys from the store that Redis lacks, and returns the others.
    async fn remove_missing(&mut self, (from, to): (u32, u8), keys: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, Error> {
        let (existing, missing) = divide(&mut self.source.redis, from, keys).await?;
        for_each_key(&mut self.store, to.into(), b"DEL", &missing).await.map(|_| existing)
    }
}

/// Divides keys into those that exist, and the others.
async fn divide(
    endpoint: &mut impl Endpoint,
    database: u32,
    keys: Vec<Vec<u8>>,
) -> Result<(Vec<Vec<u8>>, Vec<Vec<u8>>), Error> {
    let mut replies = for_each_key(endpoint, database, b"EXISTS", &keys).await?.into_iter();
    Ok(keys.into_iter().partition(|_| replies.next() != Some(Reply::Number(0))))
}

/// A key that is no stream any more gets an error, and has no groups.
async fn with_groups(endpoint: &mut impl Endpoint, database: u32, keys: &[Vec<u8>]) -> Result<Vec<Vec<u8>>, Error> {
    let commands: Vec<_> = keys.iter().map(|key| vec![b"XINFO".into(), b"GROUPS".into(), key.clone()]).collect();
    let replies = endpoint.send(database, &commands).await?;
    let has_groups = |reply: &Reply| matches!(reply, Reply::Array(groups) if !groups.is_empty());
    Ok(keys.iter().zip(replies).filter(|(_, reply)| has_groups(reply)).map(|(key, _)| key.clone()).collect())
}
