//! `GroupId`: identifies a group, so that members with the data of different groups never form one group.

use serde::{Deserialize, Serialize};

use crate::machine::random;

/// One random number for each founding, separated by spaces. A group that is founded by `recover` appends a number to
/// the id of the group that it replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupId(pub(crate) String);

impl GroupId {
    pub(crate) fn new(replaced: Option<&Self>) -> Self {
        Self(replaced.map_or_else(|| random().to_string(), |Self(replaced)| format!("{replaced} {}", random())))
    }

    /// Whether this group was founded by `recover` on a member of `other`.
    pub(crate) fn replaces(&self, other: &Self) -> bool {
        self.0.strip_prefix(&other.0).is_some_and(|rest| rest.starts_with(' '))
    }
}
