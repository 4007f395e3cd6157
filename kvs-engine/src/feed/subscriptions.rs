//! Defines `Subscriptions`, which the members of a group report to each other, so that `PUBLISH` and `PUBSUB` can count
//! the subscribers of the whole group.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The size of the names in each map of a report. Names beyond it are left out.
const MAX_BYTES: usize = 16 * 1024;
/// The size of an entry in JSON, besides its name.
const ENTRY_BYTES: usize = 8;

/// The number of a server's subscribers for each channel and each pattern.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Subscriptions {
    /// The subscribers of each channel.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub channels: BTreeMap<String, usize>,
    /// The subscribers of each pattern.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub patterns: BTreeMap<String, usize>,
    /// The classes of keyspace notifications that a client has chosen, after the version of that choice. The members
    /// adopt the highest version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<(u64, String)>,
}

impl Subscriptions {
    /// Creates a report of a bounded size. It leaves out names that are not UTF-8.
    pub fn new<'a>(
        channels: impl Iterator<Item = (&'a [u8], usize)>,
        patterns: impl Iterator<Item = (&'a [u8], usize)>,
    ) -> Self {
        Self { channels: bounded(channels), patterns: bounded(patterns), notifications: None }
    }

    /// Whether the server has nothing to report.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.channels.is_empty() && self.patterns.is_empty() && self.notifications.is_none()
    }
}

fn bounded<'a>(counts: impl Iterator<Item = (&'a [u8], usize)>) -> BTreeMap<String, usize> {
    let mut room = MAX_BYTES;
    let fitting = counts.take(MAX_BYTES / ENTRY_BYTES).filter_map(|(name, count)| {
        let name = std::str::from_utf8(name).ok()?;
        room = room.checked_sub(name.len() + ENTRY_BYTES)?;
        Some((name.to_owned(), count))
    });
    fitting.collect()
}
