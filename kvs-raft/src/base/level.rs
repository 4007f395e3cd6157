//! Defines the levels of members. A group may use an entry or a message only if its receivers have the level for it.
//!
//! | level | adds |
//! |--:|---|
//! | 1 | entries with operations, and the messages of Raft |
//! | 2 | the optional fields of `Hello`; the member refuses entries and operations that it does not know |
//! | 3 | forwarded programs; the effect `put`, which stores a key outside of database 0 |
//! | 4 | `put` with a type, and of the pages of collections; messages and expiries in entries; subscriptions in `Hello` |
//! | 5 | receipts, and results in parts, if a forwarder asks for them; pages of a scan that began on another member |
//! | 6 | `put` of a stream with consumer groups; the classes of keyspace notifications in `Hello` |
//! | 7 | raw entries; requests of other shards |
//! | 8 | forwarded programs name their client; `put` of a collection with a journal |
//! | 9 | a connection carries each attachment of its programs once; a follower reports its listeners; the seal |
//! | 10 | reads without receipts; the leader counts subscribers, and lets blocked clients take turns; questions about clients |
//! | 11 | `put` of a hash with fields that expire; the program `trim` |
//! | 12 | forwarded programs carry the stamps of watched keys, and ask for holds of jobs; damage and scrubs in `Hello` |
//! | 13 | `put` of a paged string |

use kvs_engine::{Error, Kind, database};

/// The level of this member.
pub(crate) const LEVEL: u32 = 13;
/// The level of a member that reports none.
pub(crate) const FIRST_LEVEL: u32 = 1;
/// The level from which a leader runs programs.
pub(crate) const PROGRAM_LEVEL: u32 = 3;

/// The level from which a member continues its scans for other members.
pub(crate) const SCAN_LEVEL: u32 = 5;

/// The level that every member of a shard needs.
pub(crate) const SHARD_LEVEL: u32 = 7;

/// The level that every member needs before a collection gets a journal.
pub(crate) const JOURNAL_LEVEL: u32 = 8;

/// The level from which a leader takes the client of a forwarded program.
pub(crate) const CLIENT_LEVEL: u32 = 8;

/// The level from which a leader keeps the attachments of forwarded programs.
pub(crate) const ATTACHMENT_LEVEL: u32 = 9;

/// The level from which a follower tells its leader that it has listeners.
pub(crate) const LISTEN_LEVEL: u32 = 9;

/// The level from which a member obeys a seal.
pub(crate) const SEAL_LEVEL: u32 = 9;

/// The level from which the members serve their clients as one server would.
pub(crate) const ONE_SERVER_LEVEL: u32 = 10;

/// The level from which a leader records the writes of watched keys.
pub(crate) const STAMP_LEVEL: u32 = 12;

/// The level from which a leader holds the jobs that clients take.
pub(crate) const HOLD_LEVEL: u32 = 12;
/// From this level on, a member scrubs its store when another one reports damage.
pub(crate) const SCRUB_LEVEL: u32 = 12;

/// The level that every member needs before a string is turned into pages.
pub(crate) const PAGED_STRING_LEVEL: u32 = 13;

/// A kind of data that only a `put` can store. Its first `put` needs its level from every member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feature {
    Databases,
    Collections,
    /// Consumer groups. Only the value of a stream shows them.
    Groups,
    /// Fields that expire. Only the value of a hash shows them.
    FieldTimes,
}

impl Feature {
    /// What storing a key of this type needs; `None` if every member can store it.
    pub(crate) fn of(key: &[u8], kind: Kind) -> Option<Self> {
        if kind != Kind::String || database::is_internal(key) {
            return Some(Self::Collections);
        }
        (database::split(key).0 != 0).then_some(Self::Databases)
    }

    pub(crate) const fn level(self) -> u32 {
        match self {
            Self::Databases => 3,
            Self::Collections => 4,
            Self::Groups => 6,
            Self::FieldTimes => 11,
        }
    }

    /// The refusal of the first `put` if a member has a lower level.
    pub(crate) const fn old_member(self) -> Error {
        let reason = match self {
            Self::Databases => {
                "a member of the group runs an older version, which has only database 0; upgrade all members"
            }
            Self::Collections => {
                "a member of the group runs an older version, which has only strings; upgrade all members"
            }
            Self::Groups => {
                "a member of the store runs an older version, which has no consumer groups; upgrade all members"
            }
            Self::FieldTimes => {
                "a member of the store runs an older version, in which fields can't expire; upgrade all members"
            }
        };
        Error::wrong_value(reason)
    }

    /// The refusal of the first `put` if the level of a member is unknown.
    pub(crate) const fn silent_member(self) -> Error {
        let reason = match self {
            Self::Databases => {
                "the first write outside of database 0 needs every member of the group, and one does not respond; \
                 start that member, or remove it from replication.members"
            }
            Self::Collections => {
                "the first write of a hash, list, set, sorted set or stream needs every member of the group, and one \
                 does not respond; start that member, or remove it from replication.members"
            }
            Self::Groups => {
                "the first consumer group needs every member of the store, and one does not respond; start that \
                 member, or remove it from replication.members"
            }
            Self::FieldTimes => {
                "the first field that expires needs every member of the store, and one does not respond; start that \
                 member, or remove it from replication.members"
            }
        };
        Error::wrong_value(reason)
    }
}
