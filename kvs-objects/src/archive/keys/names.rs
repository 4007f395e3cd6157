//! Names and lists the objects in the directory `keys` of a timeline. Names that don't fit are ignored.

use std::io;

use crate::archive::layout::{Directory, list};
use crate::bucket::Entry;
use crate::location::Location;

/// What a list covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// Some segments of the base with the entries up to `from`. `part` tells the lists of one base apart.
    Base { from: u64, part: u64 },
    /// Objects of the log with these entries. `at` is the time of the first object.
    Log { first: u64, last: u64, at: u64 },
}

/// The name of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ListName {
    pub(super) subject: Subject,
    /// The length of the first gzip member.
    pub(super) header_bytes: u64,
}

impl ListName {
    fn parse(name: &str) -> Option<Self> {
        let (kind, numbers) = name.strip_suffix(".gz")?.split_once('-')?;
        let numbers: Vec<u64> = numbers.split('-').map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let (subject, header_bytes) = match (kind, &numbers[..]) {
            ("base", &[from, part, header_bytes]) => (Subject::Base { from, part }, header_bytes),
            ("log", &[first, last, at, header_bytes]) => (Subject::Log { first, last, at }, header_bytes),
            _ => return None,
        };
        Some(Self { subject, header_bytes })
    }
}

impl Directory {
    /// The directory of the key lists.
    #[must_use]
    pub fn keys(&self) -> Location {
        self.location.join("keys")
    }

    /// The names of the lists that may cover a base before the one with the entries up to `from`, or its log.
    pub fn key_lists_before(&self, from: u64) -> io::Result<Vec<String>> {
        let is_before = |name: &ListName| match name.subject {
            Subject::Base { from: own, .. } => own < from,
            Subject::Log { first, .. } => first <= from,
        };
        Ok(self.list_names()?.into_iter().filter(is_before).map(|name| self.key_list(name).name()).collect())
    }

    pub(super) fn key_list(&self, ListName { subject, header_bytes }: ListName) -> Location {
        self.keys().join(&match subject {
            Subject::Base { from, part } => format!("base-{from:012}-{part}-{header_bytes}.gz"),
            Subject::Log { first, last, at } => format!("log-{first:012}-{last:012}-{at}-{header_bytes}.gz"),
        })
    }

    pub(super) fn list_names(&self) -> io::Result<Vec<ListName>> {
        let name_of = |Entry { name, .. }| ListName::parse(&name);
        let mut names: Vec<_> = list(&self.keys())?.into_iter().filter_map(name_of).collect();
        names.sort_unstable();
        Ok(names)
    }
}
