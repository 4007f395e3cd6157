//! Defines `Subscriptions`, in which the members of a group tell each other which keyspace notifications are wanted,
//! and which prefixes are watched.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::interface::text::Key;

/// What a member reports in each probe.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Subscriptions {
    /// Has the prefix of keyspace notifications while a client listens to them. The number is always 0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub patterns: BTreeMap<String, usize>,
    /// The classes of keyspace notifications that a client has chosen, after the version of that choice. The members
    /// adopt the highest version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<(u64, String)>,
    /// The prefixes of the running watches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) watched: Vec<Key>,
}

impl Subscriptions {
    /// Whether the server has nothing to report.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty() && self.notifications.is_none() && self.watched.is_empty()
    }
}
