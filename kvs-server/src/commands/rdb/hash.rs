//! Writes a hash without its expired fields. Redis and Valkey have different encodings for the TTLs of fields.
//!
//! | hash | content |
//! |---|---|
//! | without TTLs | the number of fields; each field and its value |
//! | for Redis | the first expiry as a time; the number of fields; each field's offset, the field and its value |
//! | for Valkey | the number of fields; each field, its value, and its expiry as a time, or -1 |
//!
//! An offset is the field's expiry minus the first one, plus 1. It is 0 for a field without a TTL.

use kvs_engine::Entry;
use kvs_engine::collection::Hash;

use super::collection::Collection;
use super::encoder::{Encoder, Type};
use super::target::Family;
use crate::error::ServerError;

/// The latest expiry of a field that Redis loads, in the year 10889.
const MAX_EXPIRY: u64 = (1 << 48) - 1;
/// Valkey's expiry of a field without a TTL.
const NO_EXPIRY: i64 = -1;

/// The fields of a hash that have not expired at one time.
pub(super) struct Fields<'a> {
    hash: Collection<'a>,
    now: u64,
    /// The number of stored fields, including the expired ones.
    stored: u64,
    /// The number of fields that have not expired.
    live: u64,
    /// The earliest expiry among them.
    pub(super) first_expiry: Option<u64>,
}

impl<'a> Fields<'a> {
    /// Counts the fields. If some of them have a TTL, that reads the whole hash.
    pub(super) fn count(hash: Collection<'a>, now: u64) -> Result<Self, ServerError> {
        let (stored, has_times) = hash.read(|draft, key| {
            let hash = Hash::open(draft, key)?;
            Ok((hash.ranks().end, hash.has_times()))
        })?;
        let all = Self { hash, now, stored, live: stored, first_expiry: None };
        if !has_times {
            return Ok(all);
        }

        let mut live = 0;
        let mut first_expiry = None;
        all.for_each(|_, _, expiry| {
            live += 1;
            first_expiry = first_expiry.into_iter().chain(expiry).min();
            Ok(())
        })?;
        Ok(Self { live, first_expiry, ..all })
    }

    /// Writes the key and its value, unless all fields have expired. Without a `family`, the fields lose their TTLs.
    pub(super) fn write(
        &self,
        out: &mut Encoder<'_>,
        entry: &Entry,
        family: Option<Family>,
    ) -> Result<(), ServerError> {
        match family.zip(self.first_expiry) {
            None if self.live == 0 => Ok(()),
            None => self.write_plain(out, entry),
            Some((Family::Redis, first_expiry)) => self.write_for_redis(out, entry, first_expiry),
            Some((Family::Valkey, _)) => self.write_for_valkey(out, entry),
        }
    }

    fn write_plain(&self, out: &mut Encoder<'_>, entry: &Entry) -> Result<(), ServerError> {
        out.key(entry, Type::Hash)?;
        out.number(self.live)?;
        self.for_each(|field, value, _| {
            out.string(field)?;
            out.string(value)
        })
    }

    fn write_for_redis(&self, out: &mut Encoder<'_>, entry: &Entry, first_expiry: u64) -> Result<(), ServerError> {
        out.key(entry, Type::RedisHashWithExpiry)?;
        out.time(first_expiry)?;
        out.number(self.live)?;
        self.for_each(|field, value, expiry| {
            out.number(expiry.map_or(0, |expiry| expiry - first_expiry + 1))?;
            out.string(field)?;
            out.string(value)
        })
    }

    fn write_for_valkey(&self, out: &mut Encoder<'_>, entry: &Entry) -> Result<(), ServerError> {
        out.key(entry, Type::ValkeyHashWithExpiry)?;
        out.number(self.live)?;
        self.for_each(|field, value, expiry| {
            out.string(field)?;
            out.string(value)?;
            match expiry {
                Some(expiry) => out.time(expiry),
                None => out.bytes(&NO_EXPIRY.to_le_bytes()),
            }
        })
    }

    /// Passes each field that has not expired to `visit`, with its value and its expiry.
    fn for_each(
        &self,
        mut visit: impl FnMut(&[u8], &[u8], Option<u64>) -> Result<(), ServerError>,
    ) -> Result<(), ServerError> {
        self.hash.for_each(
            self.stored,
            |draft, key, ranks| Hash::open(draft, key)?.range_with_times(ranks),
            |stored| match stored {
                Some(((field, value), expiry)) if expiry.is_none_or(|expiry| expiry > self.now) => {
                    visit(&field, &value, expiry.map(|expiry| expiry.min(MAX_EXPIRY)))
                }
                _ => Ok(()),
            },
        )
    }
}
