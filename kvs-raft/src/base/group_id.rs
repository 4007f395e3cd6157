//! Defines `GroupId`, which identifies a Raft group. Members compare their ids, so that the data of two different
//! groups is never mixed.

use kvs_protocol::archive::Founding;
use serde::{Deserialize, Serialize};

use crate::base::platform::random;

/// The id of a group: a list of random numbers, separated by spaces. A new group has one number. After `recover`, the
/// new group's id is the old group's id with one more number appended. The word before a number may be the JSON of
/// that group's [`Founding`]; members compare ids only as texts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupId(pub(crate) String);

impl GroupId {
    /// The id of a group that never runs.
    pub(crate) fn unused() -> Self {
        Self(random().to_string())
    }

    pub(crate) fn new(replaced: Option<&Self>, founding: &Founding) -> Self {
        let replaced = replaced.map(|Self(replaced)| format!("{replaced} ")).unwrap_or_default();
        Self(format!("{replaced}{} {}", serde_json::json!(founding), random()))
    }

    /// How the group began; `None` if a server up to 0.5.0 has founded it.
    pub(crate) fn founding(&self) -> Option<Founding> {
        serde_json::from_str(self.0.rsplit(' ').nth(1)?).ok()
    }

    /// The number that distinguishes this group from the groups that it replaces.
    pub(crate) fn own_number(&self) -> &str {
        self.0.rsplit_once(' ').map_or(&self.0, |(_, last)| last)
    }

    /// Whether this group was founded by `recover` on a member of `other`.
    pub(crate) fn replaces(&self, other: &Self) -> bool {
        self.0.strip_prefix(&other.0).is_some_and(|rest| rest.starts_with(' '))
    }
}
