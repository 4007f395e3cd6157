//! Names the keys and the fields of holds. FORMAT.md describes them.

use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};

pub(super) use kvs_protocol::queues::HOLD_INDEX as INDEX;
use kvs_protocol::queues::{abandoned_key, held_key};
use serde::{Deserialize, Serialize};

/// A list or a sorted set whose jobs are held.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Queue {
    /// The number of its database.
    pub database: u8,
    /// Its key.
    #[serde(with = "kvs_engine::text")]
    pub name: Vec<u8>,
}

impl Queue {
    /// The hash of its holds.
    pub(crate) fn held(&self) -> Vec<u8> {
        held_key(&self.name)
    }

    /// The key of its jobs that no longer return. It has the type of the queue.
    #[must_use]
    pub fn abandoned(&self) -> Vec<u8> {
        abandoned_key(&self.name)
    }
}

/// The value of a queue in the index: a number, with a `+` before it or without.
#[derive(Default)]
pub(super) struct IndexEntry {
    /// How many jobs have returned to the queue.
    pub(super) returned: u64,
    /// Whether the store has created the key of its abandoned jobs. Otherwise, a key with that name may be a client's.
    pub(super) has_own_abandoned: bool,
}

impl IndexEntry {
    pub(super) fn of(value: &[u8]) -> Self {
        let returned = str::from_utf8(value).ok().and_then(|digits| digits.parse().ok()).unwrap_or(0);
        Self { returned, has_own_abandoned: value.starts_with(b"+") }
    }
}

impl fmt::Display for IndexEntry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", if self.has_own_abandoned { "+" } else { "" }, self.returned)
    }
}

/// Identifies one hold. The receipts of a queue sort in the order of their pops.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receipt {
    /// Where the job came from.
    pub queue: Queue,
    /// `TIME:ID:DIGEST:PLACE`.
    pub field: String,
}

impl Receipt {
    pub(super) fn new(queue: Queue, now: u64, id: u64, job: &[u8], place: Place) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(job);
        Self { queue, field: format!("{now}:{id:016x}:{:016x}:{place}", hasher.finish()) }
    }

    /// The receipt in a [result](crate::CommandResult::Held).
    #[must_use]
    pub fn of(stored_queue: &[u8], field: String) -> Self {
        let (database, name) = kvs_engine::database::split(stored_queue);
        Self { queue: Queue { database, name: name.to_vec() }, field }
    }

    /// A text that is the same for all holds of one job.
    #[must_use]
    pub fn digest(&self) -> &str {
        self.field.split(':').nth(2).unwrap_or_default()
    }

    /// The server whose client has taken the job. The holds of version 0.8.0 have a random one.
    #[must_use]
    pub fn owner(&self) -> Option<Owner> {
        let digits = self.field.split(':').nth(1)?.get(..8)?;
        u32::from_str_radix(digits, 16).ok().map(Owner)
    }
}

/// Identifies a server in the upper half of the ids of its holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner(u32);

impl Owner {
    /// The member with this address in its group.
    #[must_use]
    pub fn at(address: &str) -> Self {
        let [first, second, third, fourth, ..] = sha1_smol::Sha1::from(address).digest().bytes();
        Self(u32::from_be_bytes([first, second, third, fourth]))
    }

    /// The id of one of its holds.
    #[must_use]
    pub fn hold_id(self, number: u32) -> u64 {
        (u64::from(self.0) << u32::BITS) | u64::from(number)
    }
}

/// Where a job was in its queue.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Left,
    Right,
    Score(f64),
}

impl Place {
    /// `None` if the field is not that of a hold.
    pub(super) fn of(field: &[u8]) -> Option<Self> {
        match str::from_utf8(field).ok()?.splitn(4, ':').nth(3)? {
            "left" => Some(Self::Left),
            "right" => Some(Self::Right),
            score => score.parse().ok().filter(|score: &f64| !score.is_nan()).map(Self::Score),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Left => formatter.write_str("left"),
            Self::Right => formatter.write_str("right"),
            Self::Score(score) => write!(formatter, "{score:?}"),
        }
    }
}
