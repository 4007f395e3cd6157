//! Defines the levels of members. A group may use an entry or a message only if its receivers have the level for it.
//!
//! | level | adds |
//! |--:|---|
//! | 1 | entries with operations, and the messages of Raft |
//! | 2 | the optional fields of `Hello`; the member refuses entries and operations that it does not know |
//! | 3 | forwarded programs; the effect `put`, which stores a key outside of database 0 |

use kvs_engine::{Error, database};

/// The level of this member.
pub(crate) const LEVEL: u32 = 3;
/// The level of a member that reports none.
pub(crate) const FIRST_LEVEL: u32 = 1;
/// The level from which a leader runs programs.
pub(crate) const PROGRAM_LEVEL: u32 = 3;
/// The level from which a member applies `put`.
pub(crate) const PUT_LEVEL: u32 = 3;

/// The reasons why a group refuses its first `put`.
pub(crate) const OLD_MEMBER: Error = Error::WrongValue {
    reason: "a member of the group runs an older version, which has only database 0; upgrade all members",
};
pub(crate) const SILENT_MEMBER: Error = Error::WrongValue {
    reason: "the first write outside of database 0 needs every member of the group, and one does not respond; \
             start that member, or remove it from replication.members",
};

/// Whether storing this key takes a `put`.
pub(crate) fn needs_put(key: &[u8]) -> bool {
    database::split(key).0 != 0
}
