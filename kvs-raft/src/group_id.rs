//! `GroupId`: the name of a group, by which members with the data of different groups never work together.

use serde::{Deserialize, Serialize};

use crate::machine::random;

/// A random number for each founding, with spaces between them: a group that begins with `recover` adds one to the name of
/// the group that it replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupId(pub(crate) String);

impl GroupId {
    pub(crate) fn new(replaced: Option<&Self>) -> Self {
        Self(replaced.map_or_else(|| random().to_string(), |Self(replaced)| format!("{replaced} {}", random())))
    }

    /// Whether this group began with `recover` on a member of the other one.
    pub(crate) fn replaces(&self, other: &Self) -> bool {
        self.0.strip_prefix(&other.0).is_some_and(|rest| rest.starts_with(' '))
    }
}
