//! `Copier`: makes keys of Redis equal to those of the store, by copying or removing them.
//!
//! Invariants:
//! * without the flags for deleting, it deletes only copies (see `ledger`);
//! * it deletes nothing unless the address still leads to the same store;
//! * the index of held jobs is never copied. It means nothing to Redis, and changes after the application has stopped.

use std::collections::HashSet;

use kvs_protocol::queues::HOLD_INDEX;
use kvs_protocol::{Entry, Expiry};

use super::super::pages::{Page, Pages};
use super::super::redis::{Differences, Route, Target, now_ms, undecided};
use super::ledger::Ledger;
use crate::arguments::ExportFlags;
use crate::connection::redis::KeyScan;
use crate::connection::scan::Scan;
use crate::error::Error;
use crate::transfer::collection::{ExpiryForm, Kind, Reader, STAGING_SUFFIX, Strings, for_each_key};
use crate::transfer::follower::PAGE_KEYS;
use crate::transfer::losses::{ExtraKeys, Finding};
use crate::transfer::presence::{divide, find_written, lasting};
use crate::transfer::progress::Progress;

pub(super) struct Copier<'a> {
    flags: &'a ExportFlags,
    pub(super) target: Target<'a>,
    store_id: Option<String>,
    pub(super) ledger: Ledger,
    /// The losses for the keys that only Redis had at its last scan.
    pub(super) extra: Vec<Finding>,
    pub(super) progress: Progress,
}

impl<'a> Copier<'a> {
    /// Fails unless the flags decide about the keys that Redis has already.
    pub(super) async fn new(mut target: Target<'a>, flags: &'a ExportFlags, total: Option<u64>) -> Result<Self, Error> {
        let store_id = target.session.store_id().await?;
        let mut ledger = Ledger::default();
        // The store may delete such a key before its first copy.
        let extra = target.check(flags, |database, key| ledger.record(database, key, false)).await?;
        Ok(Self { flags, target, store_id, ledger, extra, progress: Progress::new("exported", 0, total) })
    }

    /// Fails if the store was replaced, as by a server that has started with an empty directory.
    pub(super) async fn check_store(&mut self) -> Result<(), Error> {
        if self.target.session.store_id().await? == self.store_id {
            return Ok(());
        }
        let advice = "Redis may now have the only copy, so check the store before you copy again";
        Err(Error::Condition(format!("{} leads to another store now; {advice}", self.target.session.target_name())))
    }

    /// Mirrors all keys.
    pub(super) async fn all(&mut self) -> Result<(), Error> {
        self.ledger.reset_permanence();
        for route in self.target.routes.clone() {
            let prefix = self.target.prefix.to_vec();
            let mut pages =
                Pages::open(self.target.session, Some(route.from), prefix, Some(ExpiryForm::TimeLeft)).await?;
            while let Some(page) = self.next_page(&mut pages).await? {
                self.write(route, page).await?;
            }
        }
        self.remove_extra().await
    }

    /// A cursor is valid in only one process of the store, so an invalid one counts as a broken connection.
    async fn next_page(&mut self, pages: &mut Pages) -> Result<Option<Page>, Error> {
        match pages.next(self.target.session).await {
            Ok(page) => Ok(page.map(|(_, page)| page)),
            Err(error) => {
                let cause = pages.interruption(&error).ok_or(error)?.to_owned();
                Err(Error::Broken { place: self.target.session.target_name(), cause, advice: "copying again is safe" })
            }
        }
    }

    /// Scans Redis, and deletes the keys that the store lacks, as far as they are copies or the flags permit it.
    pub(super) async fn remove_extra(&mut self) -> Result<(), Error> {
        let mut all_strings = Vec::new();
        let mut all_collections = Vec::new();
        for route in self.target.routes.clone() {
            let mut scan = KeyScan::new(route.to, self.target.prefix);
            let mut kept_strings = ExtraKeys::default();
            let mut kept_collections = ExtraKeys::default();
            while let Some(differences) = self.target.compare_page(&mut scan, route).await? {
                let Differences { strings, collections, .. } = differences;
                kept_strings.add(&self.remove(route, strings, self.flags.delete_extra).await?);
                kept_collections.add(&self.remove(route, collections, self.flags.delete_extra_collections).await?);
            }
            all_strings.extend(kept_strings.describe(route.to));
            all_collections.extend(kept_collections.describe(route.to));
        }
        self.extra = undecided(self.flags, &all_strings, &all_collections);
        Ok(())
    }

    /// Mirrors these keys in each database.
    pub(super) async fn keys(&mut self, keys: &[Vec<u8>]) -> Result<(), Error> {
        for route in self.target.routes.clone() {
            for keys in keys.chunks(PAGE_KEYS) {
                let (existing, mut missing) = divide(&mut self.target.store, route.from.into(), keys.to_vec()).await?;
                missing.extend(self.copy(route, existing).await?);
                self.remove(route, missing, false).await?;
            }
        }
        Ok(())
    }

    /// One of these changed keys that has not just expired. Call it before they are mirrored.
    pub(super) async fn find_written(&mut self, keys: &[Vec<u8>]) -> Result<Option<Vec<u8>>, Error> {
        let Target { store, redis, routes, .. } = &mut self.target;
        for route in routes {
            for keys in keys.chunks(PAGE_KEYS) {
                let written = find_written((&mut *store, route.from.into()), (&mut *redis, route.to), keys).await?;
                if written.is_some() {
                    return Ok(written);
                }
            }
        }
        Ok(None)
    }

    /// The first page of the store's keys in a database; empty only if there is no such key.
    async fn sample(&mut self, route: Route) -> Result<Vec<Vec<u8>>, Error> {
        let mut scan = Scan::new(route.from, self.target.prefix.to_vec(), false);
        while let Some(mut page) = scan.next_page(self.target.session, PAGE_KEYS as u64).await? {
            page.retain(|entry| entry.key != HOLD_INDEX);
            if !page.is_empty() {
                return Ok(page.into_iter().map(|entry| entry.key).collect());
            }
        }
        Ok(Vec::new())
    }

    /// A key of the sample that Redis lacks.
    pub(super) async fn find_lost_key(&mut self, route: Route) -> Result<Option<Vec<u8>>, Error> {
        let sample = self.sample(route).await?;
        let (_, missing) = divide(&mut self.target.redis, route.to, sample).await?;
        Ok(lasting(&mut self.target.store, route.from, missing).await?.pop())
    }

    /// Copies keys. Returns those that have gone meanwhile, because Redis may have older values of them.
    async fn copy(&mut self, route: Route, keys: Vec<Vec<u8>>) -> Result<HashSet<Vec<u8>>, Error> {
        let from = route.from.into();
        let (mut strings, others) = Strings::among(&mut self.target.store, from, &keys, usize::MAX).await?;
        let mut gone = HashSet::from_iter(keys);
        while let Some(texts) = strings.next(&mut self.target.store).await? {
            let mut entries = Vec::new();
            for text in texts {
                gone.remove(&text.key);
                let expires_at_ms = text.ttl_ms.map(|left| now_ms().saturating_add(left));
                entries.push(Entry { key: text.key, value: Some(text.value), expires_at_ms });
            }
            self.write(route, Page::Strings(entries)).await?;
        }

        let kind_of = |name: &str| Kind::named(name.as_bytes()).expect("a store has only strings and collections");
        let mut reader = Reader::new(ExpiryForm::TimeLeft);
        reader.begin(from, others.into_iter().map(|(key, name)| (key, kind_of(&name))).collect());
        while !reader.is_idle() {
            let parts = reader.next(&mut self.target.store).await?;
            for part in parts.iter().filter(|part| part.is_last) {
                // The reader ends a collection that has gone meanwhile with a time in the past.
                if !matches!(part.expiry, Expiry::At(_) | Expiry::After(0)) {
                    gone.remove(&part.key);
                }
            }
            self.write(route, Page::Collections(parts)).await?;
        }
        Ok(gone)
    }

    async fn write(&mut self, route: Route, mut page: Page) -> Result<(), Error> {
        match &mut page {
            Page::Strings(entries) => {
                for entry in entries {
                    self.ledger.record(route.to, &entry.key, entry.expires_at_ms.is_none());
                }
            }
            Page::Collections(parts) => {
                parts.retain(|part| part.key != HOLD_INDEX);
                for part in parts {
                    let has_permanent_start = part.before == 0 || self.ledger.get(route.to, &part.key) == Some(true);
                    self.ledger.record(route.to, &part.key, has_permanent_start && !part.has_expiry());
                }
            }
            Page::LeftOut(_) => unreachable!("these pages read the elements of collections"),
        }
        self.target.write_page(route.to, &mut page, &self.flags.accept_loss).await?;
        self.progress.count(page.keys(), self.progress.done + page.keys());
        Ok(())
    }

    /// Deletes those of the keys in Redis that are copies, or all if it `deletes_extra`. Returns the others.
    async fn remove(&mut self, route: Route, keys: Vec<Vec<u8>>, deletes_extra: bool) -> Result<Vec<Vec<u8>>, Error> {
        // A broken connection leaves the staging key of a large collection behind.
        let is_ours = |key: &[u8]| self.ledger.get(route.to, key).is_some() || key.ends_with(STAGING_SUFFIX);
        let (deleted, kept): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| deletes_extra || is_ours(key));
        if !deleted.is_empty() {
            self.check_store().await?;
            for_each_key(&mut self.target.redis, route.to, b"DEL", &deleted).await?;
            deleted.iter().for_each(|key| self.ledger.forget(route.to, key));
        }
        Ok(kept)
    }
}
