//! `Ledger`: what a copy records about the keys of one database: those that it has left out, and the state of each
//! stream, because Redis announces no change of a consumer group or of a last id.

use std::collections::BTreeMap;

use crate::connection::redis::Redis;
use crate::error::Error;
use crate::transfer::collection::{Kind, Part, Reader, hash_of_groups};

#[derive(Default)]
pub(super) struct Ledger {
    /// The keys that were not copied, each with its type.
    pub(super) left_out: BTreeMap<Vec<u8>, String>,
    /// For each stream, the hash of its groups as they were read.
    streams: BTreeMap<Vec<u8>, u64>,
}

impl Ledger {
    pub(super) fn record(&mut self, part: &Part) {
        if part.kind == Kind::Stream {
            let hash = self.streams.entry(part.key.clone()).or_default();
            *hash = hash_of_groups(*hash, part);
        }
    }

    pub(super) fn forget(&mut self, key: &[u8]) {
        self.left_out.remove(key);
        self.streams.remove(key);
    }

    /// The streams whose groups or last id have changed since they were read.
    pub(super) async fn changed_streams(&self, redis: &mut Redis, database: u32) -> Result<Vec<Vec<u8>>, Error> {
        let (mut reader, mut now) = (Reader::of_groups(database, self.streams.keys().cloned()), Self::default());
        while !reader.is_idle() {
            reader.next(redis).await?.iter().for_each(|part| now.record(part));
        }
        now.streams.retain(|key, hash| self.streams.get(key) != Some(hash));
        Ok(now.streams.into_keys().collect())
    }
}
