//! Defines `GroupId`, which identifies a Raft group. Members compare their ids, so that the data of two different
//! groups is never mixed.

use serde::{Deserialize, Serialize};

use crate::base::platform::random;

/// The id of a group: a list of random numbers, separated by spaces. A new group has one number. After `recover`, the
/// new group's id is the old group's id with one more number appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupId(pub(crate) String);

impl GroupId {
    pub(crate) fn new(replaced: Option<&Self>) -> Self {
        Self(replaced.map_or_else(|| random().to_string(), |Self(replaced)| format!("{replaced} {}", random())))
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
