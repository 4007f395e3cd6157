//! `KeyWriter` writes keys of all types into an RDB file, and counts what the target can't get.
//!
//! A list or a set is the number of its elements, and these as strings. In a sorted set, a little-endian double follows
//! each member.

use kvs_engine::collection::{List, Set, SortedSet};
use kvs_engine::database::split;
use kvs_engine::{Backend, Entry, Kind};

use super::collection::Collection;
use super::encoder::{Encoder, Type};
use super::hash::Fields;
use super::stream;
use super::target::Target;
use crate::commands::losses::{Loss, Losses};
use crate::error::ServerError;

/// Writes the keys of one file.
pub(super) struct KeyWriter<'a, 'o> {
    out: &'a mut Encoder<'o>,
    target: Target,
    /// The time of the dump.
    now: u64,
    hashes_without_expiry: Tally,
    left_out_entries: Tally,
}

impl<'a, 'o> KeyWriter<'a, 'o> {
    pub(super) fn new(out: &'a mut Encoder<'o>, target: Target, now: u64) -> Self {
        Self { out, target, now, hashes_without_expiry: Tally::default(), left_out_entries: Tally::default() }
    }

    /// Writes a key of a store. The entry of a string must have its value.
    pub(super) fn write(&mut self, store: &dyn Backend, entry: &Entry, kind: Kind) -> Result<(), ServerError> {
        let collection = Collection { store, key: &entry.key };
        match kind {
            Kind::String => self.write_string(entry),
            Kind::Hash => self.write_hash(entry, collection),
            Kind::List => self.write_list(entry, collection),
            Kind::Set => self.write_set(entry, collection),
            Kind::SortedSet => self.write_sorted_set(entry, collection),
            Kind::Stream => self.write_stream(entry, collection),
        }
    }

    /// What the written keys have lost.
    pub(super) fn into_losses(self) -> Losses {
        let mut losses = Losses::new();
        if let Some(hashes) = self.hashes_without_expiry.describe() {
            let advice = "for Redis 7.4 or Valkey 9 and later, pass --target redis or --target valkey";
            losses.insert(Loss::FieldExpiry, format!("hashes have lost the TTLs of their fields ({hashes}); {advice}"));
        }
        if let Some(entries) = self.left_out_entries.describe() {
            let description = format!(
                "stream entries with a field or value of 16,378 or 2,097,146 bytes are left out ({entries}), because \
                 releases of Redis and Valkey encode them differently; name the release, as in --target valkey-9.1.0"
            );
            losses.insert(Loss::StreamEntries, description);
        }
        losses
    }

    fn write_string(&mut self, entry: &Entry) -> Result<(), ServerError> {
        self.out.key(entry, Type::String)?;
        self.out.string(entry.value.as_deref().expect("the scan has read the values of strings"))
    }

    fn write_hash(&mut self, entry: &Entry, hash: Collection<'_>) -> Result<(), ServerError> {
        let fields = Fields::count(hash, self.now)?;
        let family = self.target.field_expiry();
        if family.is_none() && fields.first_expiry.is_some() {
            self.hashes_without_expiry.add(1, &entry.key);
        }
        fields.write(self.out, entry, family)
    }

    fn write_list(&mut self, entry: &Entry, list: Collection<'_>) -> Result<(), ServerError> {
        let length = list.read(|draft, key| Ok(List::open(draft, key)?.len()))?;
        self.out.key(entry, Type::List)?;
        self.out.number(length)?;
        list.for_each(length, |draft, key, ranks| List::open(draft, key)?.range(ranks), |item| self.out.string(&item))
    }

    fn write_set(&mut self, entry: &Entry, set: Collection<'_>) -> Result<(), ServerError> {
        let length = set.read(|draft, key| Ok(Set::open(draft, key)?.len()))?;
        self.out.key(entry, Type::Set)?;
        self.out.number(length)?;
        set.for_each(length, |draft, key, ranks| Set::open(draft, key)?.range(ranks), |member| self.out.string(&member))
    }

    fn write_sorted_set(&mut self, entry: &Entry, set: Collection<'_>) -> Result<(), ServerError> {
        let length = set.read(|draft, key| Ok(SortedSet::open(draft, key)?.len()))?;
        self.out.key(entry, Type::SortedSet)?;
        self.out.number(length)?;
        set.for_each(
            length,
            |draft, key, ranks| SortedSet::open(draft, key)?.range(ranks),
            |(member, score)| {
                self.out.string(&member)?;
                self.out.bytes(&score.to_le_bytes())
            },
        )
    }

    fn write_stream(&mut self, entry: &Entry, stream: Collection<'_>) -> Result<(), ServerError> {
        self.out.key(entry, Type::Stream)?;
        let left_out = stream::write(self.out, stream, self.target.back_length())?;
        self.left_out_entries.add(left_out, &entry.key);
        Ok(())
    }
}

/// The number of losses of one kind, and the first stored key with such a loss.
#[derive(Default)]
struct Tally {
    count: u64,
    first: Option<Vec<u8>>,
}

impl Tally {
    fn add(&mut self, count: u64, key: &[u8]) {
        if count > 0 {
            self.count += count;
            self.first.get_or_insert_with(|| key.to_vec());
        }
    }

    /// `None` without a loss.
    fn describe(&self) -> Option<String> {
        let (database, key) = split(self.first.as_ref()?);
        Some(format!("{} in all, first in the key '{}' of database {database}", self.count, key.escape_ascii()))
    }
}
