//! Defines `Kind`, the type of a key's value.

use serde::{Deserialize, Serialize};

/// The type of a value. The value of a collection is its [head](crate::collection).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Any bytes.
    #[default]
    String,
    /// Fields with values.
    Hash,
    /// Elements in the order of their positions.
    List,
    /// Distinct members.
    Set,
    /// Distinct members in the order of their scores.
    #[serde(rename = "zset")]
    SortedSet,
    /// Entries in the order of their ids.
    Stream,
}

impl Kind {
    /// All types, in the order of their declaration.
    pub const ALL: [Self; 6] = [Self::String, Self::Hash, Self::List, Self::Set, Self::SortedSet, Self::Stream];

    /// The name in records and in Redis.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Hash => "hash",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
            Self::Stream => "stream",
        }
    }

    /// The type with this name, in upper or lower case.
    #[must_use]
    pub fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| name.eq_ignore_ascii_case(kind.name().as_bytes()))
    }
}
