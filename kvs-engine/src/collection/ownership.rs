//! `Ownership` finds the owner of each page of a store, for `verify` and `repair`. An owner is a collection or a trash
//! record.
//!
//! Invariants: a page has at most one owner, and a broken collection owns no page.

use std::collections::HashSet;

use crate::collection::page_keys;
use crate::error::{Error, Result};
use crate::execution::draft::{Held, Source};
use crate::interface::kind::Kind;
use crate::pages::head::Head;

/// The pages that have no owner yet.
pub(crate) struct Ownership {
    pub(crate) unowned: HashSet<Vec<u8>>,
    /// The ids of the collections so far. Two collections with one id would overwrite each other's pages.
    ids: HashSet<u128>,
}

impl Ownership {
    /// `pages` has the keys of all pages of a store that does not change.
    pub(crate) fn new(pages: HashSet<Vec<u8>>) -> Self {
        Self { unowned: pages, ids: HashSet::new() }
    }

    /// Checks a head or a trash record, and assigns its pages to it. If it is broken, returns the reason.
    ///
    /// # Errors
    /// The errors of the source, except [`Error::Corruption`].
    pub(crate) fn claim(&mut self, source: &mut dyn Source, held: &Held) -> Result<Option<String>> {
        let mut pages = Vec::new();
        if let Some(reason) = damage_of(source, held, &mut |page| pages.push(page.to_vec()))? {
            return Ok(Some(reason));
        }
        let id = id_of(held).filter(|_| held.kind != Kind::String);
        if !pages.iter().all(|page| self.unowned.contains(page)) || id.is_some_and(|id| !self.ids.insert(id)) {
            return Ok(Some("its pages belong to another key".to_owned()));
        }
        for page in &pages {
            self.unowned.remove(page);
        }
        Ok(None)
    }
}

/// Checks a head or a trash record, and passes its pages to `visit`. If it is broken, returns the reason.
///
/// # Errors
/// As [`Ownership::claim`].
pub(crate) fn damage_of(source: &mut dyn Source, held: &Held, visit: &mut dyn FnMut(&[u8])) -> Result<Option<String>> {
    match page_keys(source, held, visit) {
        Err(Error::Corruption { reason, .. }) => Ok(Some(reason)),
        checked => checked.map(|()| None),
    }
}

/// The id in the keys of a head's pages; `None` if the collection has never had a page.
pub(crate) fn id_of(head: &Held) -> Option<u128> {
    Head::parse(&head.value).map(|head| head.id).filter(|id| *id != 0)
}
