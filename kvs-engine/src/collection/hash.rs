//! Implements hashes, as a tree of names with values. A field that expires has its time in its label, and is also in
//! the tree of [`Times`].
//!
//! Invariants:
//! * an expired field is *hidden* until it is *trimmed*: it keeps its rank, but no method returns or counts it. A
//!   method that names such a field usually trims it;
//! * a saved hash has a field that has not expired.

use std::ops::Range;

use super::names::Names;
use super::opened::{Opened, name_of};
use super::times::{MAX_TIME, TIMES_DIFFER, Times};
use crate::error::Result;
use crate::execution::draft::Draft;
use crate::execution::draft::btree::Element;
use crate::execution::draft::btree::label::time_of;
use crate::execution::draft::btree::order::Order;
use crate::execution::draft::btree::pages::Pages;
use crate::execution::expired_fields::ExpiredFields;
use crate::interface::kind::Kind;
use crate::interface::operation::ExpiryCondition;
use crate::pages::head::entry::Entry;

/// A field and its value.
type Pair = (Vec<u8>, Vec<u8>);
/// A field and its value, and when they expire.
type TimedPair = (Pair, Option<u64>);

/// What [`Hash::expire`] has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryChange {
    /// Nothing, because the field does not exist.
    Missing,
    /// Nothing, because the condition does not hold.
    Refused,
    /// The field has the new time.
    Changed,
    /// The field is removed, because the new time has passed.
    Removed,
}

/// Fields with values. A small hash keeps the order of insertion.
pub struct Hash<'a, 's> {
    opened: Opened<'a, 's>,
    /// The number of expired fields that are not trimmed yet.
    hidden: u64,
}

impl<'a, 's> Hash<'a, 's> {
    /// Opens the hash of a key. Fails if the key has another type.
    #[inline]
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        let now = draft.now();
        let mut hash = Self { opened: Opened::new(draft, key, Kind::Hash)?, hidden: 0 };
        if hash.opened.head.field_times.is_some_and(|times| times.first <= now) {
            hash.hidden = Times::of(&mut hash.opened)?.count_until(now)?;
        }
        Ok(hash)
    }

    /// The number of fields.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.opened.len().saturating_sub(self.hidden)
    }

    /// The ranks of all fields, including the hidden ones.
    #[must_use]
    pub fn ranks(&self) -> Range<u64> {
        0..self.opened.len()
    }

    /// Whether a field has a time.
    #[inline]
    #[must_use]
    pub fn has_times(&self) -> bool {
        self.opened.head.field_times.is_some()
    }

    /// Whether expired fields wait for a trim.
    #[inline]
    #[must_use]
    pub fn has_hidden(&self) -> bool {
        self.hidden > 0
    }

    /// The value of a field.
    pub fn get(&mut self, field: &[u8]) -> Result<Option<Vec<u8>>> {
        let Some(element) = self.find(field)? else { return Ok(None) };
        Ok(Some(self.opened.pages.load(element.entry().value)?.into_owned()))
    }

    /// When a field expires. The outer `None` means that the field is missing.
    pub fn expires_at(&mut self, field: &[u8]) -> Result<Option<Option<u64>>> {
        Ok(self.find(field)?.map(|element| time_of(element.entry().label)))
    }

    /// Sets a field that never expires, and returns whether it is new.
    pub fn insert(&mut self, field: &[u8], value: &[u8]) -> Result<bool> {
        if self.has_times() {
            self.expire(field, None, ExpiryCondition::Always)?;
        }
        self.insert_keeping_time(field, value)
    }

    /// Like [`insert`](Self::insert), but an existing field keeps its time.
    pub fn insert_keeping_time(&mut self, field: &[u8], value: &[u8]) -> Result<bool> {
        self.opened.check_length(field).and(self.opened.check_length(value))?;
        if self.has_hidden() {
            self.trim_field(field)?;
        }
        let found = self.names().find(field)?;
        match &found {
            Ok(old) if self.opened.pages.is_equal(old.entry().value, value)? => {
                self.opened.touch();
                return Ok(false);
            }
            Ok(old) => self.names().set_value(old, value)?,
            Err(rank) => _ = self.names().add(*rank, field, Some(value))?,
        }
        self.save().map(|()| found.is_err())
    }

    /// Sets fields that never expire, and returns how many are new.
    pub fn insert_all(&mut self, pairs: &[[&[u8]; 2]]) -> Result<u64> {
        if !self.names().may_fill(pairs.len()) {
            return pairs.iter().map(|[field, value]| self.insert(field, value).map(u64::from)).sum();
        }
        pairs.as_flattened().iter().try_for_each(|bytes| self.opened.check_length(bytes))?;
        let pairs = pairs.iter().map(|[field, value]| (*field, *value));
        self.names().fill(pairs, |value| Some(value), |_, _, _| {})?;
        self.opened.save_changes(self.len())
    }

    /// Sets or clears the time at which a field expires, in milliseconds since 1970.
    pub fn expire(&mut self, field: &[u8], time: Option<u64>, condition: ExpiryCondition) -> Result<ExpiryChange> {
        let Some(element) = self.find(field)? else { return Ok(ExpiryChange::Missing) };
        let old = time_of(element.entry().label);
        let new = time.map(|time| time.min(MAX_TIME));
        if !condition.holds(old, new) {
            return Ok(ExpiryChange::Refused);
        }
        if new.is_some_and(|new| new <= self.now()) {
            self.remove_element(field, &element)?;
            return self.save().map(|()| ExpiryChange::Removed);
        }
        if new == old {
            self.opened.touch();
            return Ok(ExpiryChange::Changed);
        }
        if let Some(old) = old {
            self.times()?.remove(field, old)?;
        }
        if let Some(new) = new {
            self.times()?.insert(field, element.entry().name.expect("each entry of a leaf has a name"), new)?;
        }
        self.names().set_time(&element, new)?;
        self.save_times().map(|()| ExpiryChange::Changed)
    }

    /// Removes a field, and returns whether it existed.
    pub fn remove(&mut self, field: &[u8]) -> Result<bool> {
        Ok(self.remove_all(&[field])? > 0)
    }

    /// Removes fields, and returns how many existed.
    pub fn remove_all(&mut self, fields: &[&[u8]]) -> Result<u64> {
        if !self.has_times() {
            let count = self.names().remove_all(fields)?;
            return self.opened.save_changes(count);
        }
        let mut count = 0;
        for field in fields {
            if let Some(element) = self.find(field)? {
                self.remove_element(field, &element)?;
                self.save()?;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Removes up to `max_fields` expired fields, the oldest first. Returns their number.
    pub fn trim(&mut self, max_fields: u64) -> Result<u64> {
        self.trim_with(|hash| {
            let mut left = hash.hidden.min(max_fields);
            while left > 0 && hash.opened.pages.draft.may_trim() {
                hash.remove_earliest()?;
                left -= 1;
            }
            Ok(())
        })
    }

    /// The fields and values at these ranks. A change of the hash may change all ranks.
    pub fn range(&mut self, ranks: Range<u64>) -> Result<Vec<Pair>> {
        self.read_visible(ranks, |opened, ranks| opened.range(Order::Hash, ranks, pair_of))
    }

    /// Like [`range`](Self::range), without reading the values.
    pub fn fields(&mut self, ranks: Range<u64>) -> Result<Vec<Vec<u8>>> {
        self.read_visible(ranks, |opened, ranks| opened.names(Order::Hash, ranks))
    }

    /// Like [`range`](Self::range), with the time of each field, and with `None` for a hidden field.
    pub fn range_with_times(&mut self, ranks: Range<u64>) -> Result<Vec<Option<TimedPair>>> {
        let now = self.now();
        self.opened.range(Order::Hash, ranks, |pages, entry| {
            Ok(visible_pair_of(pages, entry, now)?.map(|pair| (pair, time_of(entry.label))))
        })
    }

    /// Those of the ranks whose fields are not hidden. Visits each of them.
    pub fn visible_ranks(&mut self, ranks: Range<u64>) -> Result<Vec<u64>> {
        let now = self.now();
        let mut rank = ranks.start;
        let mut visible = Vec::new();
        self.opened.tree_of_names().visit(ranks, &mut |_, entry| {
            if !is_expired(entry, now) {
                visible.push(rank);
            }
            rank += 1;
            Ok(true)
        })?;
        Ok(visible)
    }

    /// About `count` fields and values, and the next cursor. A scan starts and ends with the cursor 0. It returns each
    /// field that exists throughout at least once. Hidden fields count towards `count`.
    pub fn scan(&mut self, cursor: u64, count: usize) -> Result<(Vec<Pair>, u64)> {
        if !self.has_hidden() {
            return self.names().scan(cursor, count, pair_of);
        }
        let now = self.now();
        let (pairs, next) = self.names().scan(cursor, count, |pages, entry| visible_pair_of(pages, entry, now))?;
        Ok((pairs.into_iter().flatten().collect(), next))
    }

    fn now(&self) -> u64 {
        self.opened.pages.draft.now()
    }

    fn names(&mut self) -> Names<'_, 'a, 's> {
        Names::of(&mut self.opened)
    }

    fn times(&mut self) -> Result<Times<'_, 'a, 's>> {
        Times::of(&mut self.opened)
    }

    /// Searches for a visible field. Trims an expired one if the request has room for that.
    #[inline]
    fn find(&mut self, field: &[u8]) -> Result<Option<Element>> {
        match self.names().find(field)? {
            Ok(element) if self.has_hidden() && is_expired(element.entry(), self.now()) => {
                if self.opened.pages.draft.may_trim() {
                    self.trim_field(field)?;
                }
                Ok(None)
            }
            found => Ok(found.ok()),
        }
    }

    /// Removes a field if it has expired.
    fn trim_field(&mut self, field: &[u8]) -> Result<()> {
        if let Ok(element) = self.names().find(field)?
            && is_expired(element.entry(), self.now())
        {
            self.trim_with(|hash| hash.remove_element(field, &element))?;
        }
        Ok(())
    }

    /// Calls `read` for each run of the ranks that has no hidden field.
    fn read_visible<T>(
        &mut self,
        ranks: Range<u64>,
        read: impl Fn(&mut Opened<'a, 's>, Range<u64>) -> Result<Vec<T>>,
    ) -> Result<Vec<T>> {
        if !self.has_hidden() {
            return read(&mut self.opened, ranks);
        }
        let mut elements = Vec::new();
        for run in self.visible_ranks(ranks)?.chunk_by(|rank, next| rank + 1 == *next) {
            elements.extend(read(&mut self.opened, run[0]..run[0] + run.len() as u64)?);
        }
        Ok(elements)
    }

    /// Lets `remove` take hidden fields out of both trees, and then saves and reports that. Returns their number.
    fn trim_with(&mut self, remove: impl FnOnce(&mut Self) -> Result<()>) -> Result<u64> {
        let before = self.opened.pages.draft.begin_trim(&self.opened.key);
        let stored = self.opened.len();
        remove(self)?;
        let count = stored - self.opened.len();
        if count > 0 {
            self.hidden = self.hidden.saturating_sub(count);
            self.save_times()?;
            self.opened.pages.draft.end_trim(before, ExpiredFields { key: &self.opened.key, count });
        }
        Ok(count)
    }

    fn remove_earliest(&mut self) -> Result<()> {
        let field = self.times()?.earliest_field()?;
        match self.names().find(&field)? {
            Ok(element) if is_expired(element.entry(), self.now()) => self.remove_element(&field, &element),
            _ => Err(self.opened.pages.damaged(TIMES_DIFFER)),
        }
    }

    fn remove_element(&mut self, field: &[u8], element: &Element) -> Result<()> {
        if let Some(time) = time_of(element.entry().label) {
            self.times()?.remove(field, time)?;
        }
        self.names().remove_ranks(vec![element.rank]).map(drop)
    }

    /// Writes the head after a change of the client. The hidden fields go with the last visible one.
    #[inline]
    fn save(&mut self) -> Result<()> {
        if !self.has_times() {
            return self.opened.save();
        }
        self.save_times()?;
        if self.has_hidden() && self.len() == 0 {
            self.trim_with(|hash| {
                hash.opened.tree(Order::Score)?.remove(0..u64::MAX)?;
                hash.opened.tree_of_names().remove(0..u64::MAX).map(drop)
            })?;
        }
        Ok(())
    }

    /// Writes the head with the current times.
    fn save_times(&mut self) -> Result<()> {
        let fields = self.opened.len();
        self.opened.head.field_times = self.times()?.bounds(fields)?;
        self.opened.save()
    }
}

fn is_expired(entry: Entry<'_>, now: u64) -> bool {
    time_of(entry.label).is_some_and(|time| time <= now)
}

fn pair_of(pages: &mut Pages<'_, '_>, entry: Entry<'_>) -> Result<Pair> {
    Ok((name_of(pages, entry)?, pages.load(entry.value)?.into_owned()))
}

fn visible_pair_of(pages: &mut Pages<'_, '_>, entry: Entry<'_>, now: u64) -> Result<Option<Pair>> {
    if is_expired(entry, now) { Ok(None) } else { pair_of(pages, entry).map(Some) }
}
