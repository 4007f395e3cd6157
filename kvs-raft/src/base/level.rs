//! Defines the levels of members. Each release has its own level, and works with members of the release before it.
//! FORMAT.md lists what each level adds.
//!
//! Invariant: no Raft message passes between this member and one below [`OLDEST_LEVEL`].

use std::fmt;

use kvs_protocol::release::OLDEST_RELEASE;

/// The level of this member. A gate compares with a constant that names its release instead, because this one grows.
pub(crate) const LEVEL: u32 = 15;
/// The lowest level of a member that this one works with: that of [`OLDEST_RELEASE`].
pub(crate) const OLDEST_LEVEL: u32 = 14;
/// The level of 0.10.0, whose members ignore the records of flushes.
pub(crate) const LEVEL_OF_0_10: u32 = 14;
/// The level of a member that reports none.
pub(crate) const FIRST_LEVEL: u32 = 1;

// The levels that have added a kind of entry. The applied position records the highest one that a group has used.
pub(crate) const DATABASE_LEVEL: u32 = 3;
pub(crate) const COLLECTION_LEVEL: u32 = 4;
pub(crate) const CONSUMER_GROUP_LEVEL: u32 = 6;
pub(crate) const SHARD_LEVEL: u32 = 7;
pub(crate) const JOURNAL_LEVEL: u32 = 8;
pub(crate) const FIELD_TIME_LEVEL: u32 = 11;
pub(crate) const PAGED_STRING_LEVEL: u32 = 13;

/// Another member is below [`OLDEST_LEVEL`]. The message follows the name of that member.
#[derive(Debug)]
pub(crate) struct TooOld;

impl fmt::Display for TooOld {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "runs a release before {OLDEST_RELEASE}, which is too old for this one; start the former release again, \
             and then upgrade release by release, or with all members stopped; see docs/reference/versions.md#older-stores"
        )
    }
}

impl std::error::Error for TooOld {}

/// Checks the level of another member.
pub(crate) const fn check(level: u32) -> Result<(), TooOld> {
    if level < OLDEST_LEVEL { Err(TooOld) } else { Ok(()) }
}
