//! Defines `Hints`, which explains a history without changes by the keys that did change.

use std::collections::BTreeSet;

use super::changes::counted;
use crate::selection::Pattern;

/// A name is a likely typo if it differs from a changed key in at most this many adjacent bytes.
const MAX_TYPO_BYTES: usize = 2;

/// The changed keys that resemble the wanted ones.
pub struct Hints<'a> {
    database: u8,
    pattern: &'a Pattern,
    other_databases: BTreeSet<u8>,
    /// Whether keys begin with the name, or with its part before a `*`.
    is_prefix: bool,
    /// The most similar name, after the number of bytes in which it differs.
    similar: Option<(usize, Vec<u8>)>,
    changes: u64,
}

impl<'a> Hints<'a> {
    /// Begins the search for a key or a prefix that has no change in `database`.
    #[must_use]
    pub const fn new(database: u8, pattern: &'a Pattern) -> Self {
        Self { database, pattern, other_databases: BTreeSet::new(), is_prefix: false, similar: None, changes: 0 }
    }

    /// Takes note of a change of any key.
    pub fn add(&mut self, database: u8, key: &[u8]) {
        if database != self.database {
            if self.pattern.matches(key) {
                self.other_databases.insert(database);
            }
            return;
        }
        self.changes += 1;
        self.is_prefix |= key.starts_with(self.stem());
        let wanted = &self.pattern.start;
        let name = if self.pattern.is_prefix { &key[..key.len().min(wanted.len())] } else { key };
        let distance = distance(wanted, name);
        let is_typo = distance <= MAX_TYPO_BYTES && distance < wanted.len();
        if is_typo && self.similar.as_ref().is_none_or(|(least, _)| distance < *least) {
            self.similar = Some((distance, name.to_vec()));
        }
    }

    fn stem(&self) -> &[u8] {
        self.pattern.start.split(|byte| *byte == b'*').next().unwrap_or_default()
    }

    /// What the archive has instead, and the next step.
    #[must_use]
    pub fn text(&self) -> String {
        let stem = crate::shell::quoted(self.stem());
        match &self.similar {
            _ if !self.other_databases.is_empty() => {
                let numbers = Vec::from_iter(self.other_databases.iter().map(u8::to_string)).join(" or ");
                format!("the name has changes in another database; try --db {numbers}")
            }
            _ if self.is_prefix && self.pattern.start.contains(&b'*') => {
                format!("`*` is not a wildcard; try --prefix {stem}")
            }
            _ if self.is_prefix => format!("longer keys have changes; try --prefix {stem}"),
            Some((_, name)) => format!(
                "the most similar name with changes is '{}', and --since searches earlier times",
                name.escape_ascii()
            ),
            None => format!(
                "database {} has {} of other keys; --since searches earlier times",
                self.database,
                counted(self.changes, "change")
            ),
        }
    }
}

/// The length of the longer name without the start and the end that both share.
fn distance(one: &[u8], other: &[u8]) -> usize {
    let start = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let ends = one[start..].iter().rev().zip(other[start..].iter().rev());
    one.len().max(other.len()) - start - ends.take_while(|(one, other)| one == other).count()
}
