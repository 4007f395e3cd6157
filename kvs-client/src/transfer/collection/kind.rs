//! `Kind`: the type of a collection.

use serde::Deserialize;

/// The type of a collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Hash,
    List,
    Set,
    #[serde(rename = "zset")]
    SortedSet,
    Stream,
}

impl Kind {
    /// The type that a reply to `TYPE` names; `None` for a string, a missing key, and the types of modules.
    pub(crate) fn named(name: &[u8]) -> Option<Self> {
        let all = [Self::Hash, Self::List, Self::Set, Self::SortedSet, Self::Stream];
        all.into_iter().find(|kind| kind.name().as_bytes() == name)
    }

    /// The name in Redis and in files.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Hash => "hash",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
            Self::Stream => "stream",
        }
    }

    /// The command of Redis that counts the elements.
    pub(crate) const fn counting_command(self) -> &'static str {
        match self {
            Self::Hash => "HLEN",
            Self::List => "LLEN",
            Self::Set => "SCARD",
            Self::SortedSet => "ZCARD",
            Self::Stream => "XLEN",
        }
    }

    /// The command of Redis with which a user reads all elements.
    pub(crate) const fn reading_command(self) -> &'static str {
        match self {
            Self::Hash => "HGETALL KEY",
            Self::List => "LRANGE KEY 0 -1",
            Self::Set => "SMEMBERS KEY",
            Self::SortedSet => "ZRANGE KEY 0 -1 WITHSCORES",
            Self::Stream => "XRANGE KEY - +",
        }
    }
}
