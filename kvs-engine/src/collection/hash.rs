//! Implements hashes, as a tree of names with values.

use std::ops::Range;

use super::names::Names;
use super::opened::{Opened, name_of};
use super::order::Order;
use super::pages::Pages;
use crate::draft::Draft;
use crate::error::Result;
use crate::head::entry::Entry;
use crate::kind::Kind;

/// A field and its value.
type Pair = (Vec<u8>, Vec<u8>);

/// Fields with values. A small hash keeps the order of insertion.
pub struct Hash<'a, 's>(Opened<'a, 's>);

impl<'a, 's> Hash<'a, 's> {
    /// Opens the hash of a key. Fails if the key has another type.
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        Opened::new(draft, key, Kind::Hash).map(Self)
    }

    /// The number of fields.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// The value of a field.
    pub fn get(&mut self, field: &[u8]) -> Result<Option<Vec<u8>>> {
        let Ok(element) = Names::of(&mut self.0).find(field)? else { return Ok(None) };
        Ok(Some(self.0.pages.load(element.entry().value)?.into_owned()))
    }

    /// Sets a field, and returns whether it is new.
    pub fn insert(&mut self, field: &[u8], value: &[u8]) -> Result<bool> {
        self.0.check_length(field).and(self.0.check_length(value))?;
        let found = Names::of(&mut self.0).find(field)?;
        match &found {
            Ok(old) if self.0.pages.is_equal(old.entry().value, value)? => return Ok(false),
            Ok(old) => Names::of(&mut self.0).set_value(old, value)?,
            Err(rank) => _ = Names::of(&mut self.0).add(*rank, field, Some(value))?,
        }
        self.0.save().map(|()| found.is_err())
    }

    /// Sets fields, and returns how many are new.
    pub fn insert_all(&mut self, pairs: &[[&[u8]; 2]]) -> Result<u64> {
        if !Names::of(&mut self.0).may_fill(pairs.len()) {
            return pairs.iter().map(|[field, value]| self.insert(field, value).map(u64::from)).sum();
        }
        pairs.as_flattened().iter().try_for_each(|bytes| self.0.check_length(bytes))?;
        let pairs = pairs.iter().map(|[field, value]| (*field, *value));
        Names::of(&mut self.0).fill(pairs, |value| Some(value), |_, _, _| {})?;
        self.0.save_changes(self.len())
    }

    /// Removes a field, and returns whether it existed.
    pub fn remove(&mut self, field: &[u8]) -> Result<bool> {
        Ok(self.remove_all(&[field])? > 0)
    }

    /// Removes fields, and returns how many existed.
    pub fn remove_all(&mut self, fields: &[&[u8]]) -> Result<u64> {
        let count = Names::of(&mut self.0).remove_all(fields)?;
        self.0.save_changes(count)
    }

    /// The fields and values at these ranks. A change of the hash may change all ranks.
    pub fn range(&mut self, ranks: Range<u64>) -> Result<Vec<Pair>> {
        self.0.range(Order::Hash, ranks, pair_of)
    }

    /// Like [`range`](Self::range), without reading the values.
    #[doc(hidden)]
    pub fn fields(&mut self, ranks: Range<u64>) -> Result<Vec<Vec<u8>>> {
        self.0.names(Order::Hash, ranks)
    }

    /// About `count` fields and values, and the next cursor. A scan starts and ends with the cursor 0. It returns each
    /// field that exists throughout at least once.
    pub fn scan(&mut self, cursor: u64, count: usize) -> Result<(Vec<Pair>, u64)> {
        Names::of(&mut self.0).scan(cursor, count, pair_of)
    }
}

fn pair_of(pages: &mut Pages<'_, '_>, entry: Entry<'_>) -> Result<Pair> {
    Ok((name_of(pages, entry)?, pages.load(entry.value)?.into_owned()))
}
