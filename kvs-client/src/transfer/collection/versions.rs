//! Defines `Versions`, which lets a restore replace only the keys that have not changed since it has read their versions.
//!
//! Invariant: the store compares the version and replaces the key in one step. A key without a version is never replaced.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use super::endpoint::{Command, Endpoint, command, for_each_key};
use crate::connection::redis::Reply;
use crate::error::Error;

/// The number of versions that one pipeline reads.
const PIPELINE_KEYS: usize = 1_000;
/// Renames the first key to the second, if the second has the version. The first is missing if its TTL has ended.
const RENAME_IF_UNCHANGED: &[u8] =
    b"if redis.call('EXISTS', KEYS[1]) == 1 and redis.call('OBJECT', 'VERSION', KEYS[2]) == ARGV[1] \
                                     then redis.call('RENAME', KEYS[1], KEYS[2]) end";

/// The results of `OBJECT VERSION` for the keys of one database.
#[derive(Default)]
pub(crate) struct Versions {
    hasher: RandomState,
    /// By the hash of the key, so that long keys take no memory.
    by_key: HashMap<u64, u64>,
}

impl Versions {
    /// Adds the present versions of some keys.
    pub(crate) async fn read(
        &mut self,
        store: &mut impl Endpoint,
        database: u32,
        keys: &[Vec<u8>],
    ) -> Result<(), Error> {
        for keys in keys.chunks(PIPELINE_KEYS) {
            let commands = Vec::from_iter(keys.iter().map(|key| command(&[b"OBJECT", b"VERSION", key])));
            let replies = store.send(database, &commands).await?;

            for (key, reply) in keys.iter().zip(replies) {
                let Some(version) = number_in(&reply) else {
                    return Err(store.refused(reply.error().unwrap_or("unexpected reply to OBJECT VERSION")));
                };
                self.by_key.insert(self.hasher.hash_one(&key[..]), version);
            }
        }
        Ok(())
    }

    /// Drops the versions of those keys that exist, so that they are never replaced.
    pub(crate) async fn forget_existing(
        &mut self,
        store: &mut impl Endpoint,
        database: u32,
        keys: &[Vec<u8>],
    ) -> Result<(), Error> {
        for keys in keys.chunks(PIPELINE_KEYS) {
            let replies = for_each_key(store, database, b"EXISTS", keys).await?;
            for (key, _) in keys.iter().zip(replies).filter(|(_, reply)| *reply != Reply::Number(0)) {
                self.by_key.remove(&self.hasher.hash_one(&key[..]));
            }
        }
        Ok(())
    }

    pub(super) fn has(&self, key: &[u8]) -> bool {
        self.by_key.contains_key(&self.hasher.hash_one(key))
    }

    /// The command that renames a staging key to `key`, unless `key` has changed.
    pub(super) fn rename_if_unchanged(&self, staging_key: &[u8], key: &[u8]) -> Command {
        let version = self.by_key.get(&self.hasher.hash_one(key)).map(u64::to_string).unwrap_or_default();
        command(&[b"EVAL", RENAME_IF_UNCHANGED, b"2", staging_key, key, version.as_bytes()])
    }
}

fn number_in(reply: &Reply) -> Option<u64> {
    str::from_utf8(reply.bytes()?).ok()?.parse().ok()
}
