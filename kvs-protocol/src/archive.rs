//! Defines what a server and the archiver exchange: the request `log`, the description of the entries that it returns,
//! and the progress of the archive. Times are milliseconds since 1970, by the clock of the group's leader.
//!
//! Invariant: the time of an entry is the highest time of all entries up to it, so it never decreases. It is ahead
//! of the wall clock by its [`Lead`].

use serde::{Deserialize, Serialize};

use crate::hand_over::{HandOver, Probe, ProbeReport, Successor};
use crate::shards::Slots;

/// The file of a response to `log` that has the entries, one on each line.
pub const ENTRIES_FILE: &str = "entries";
/// The file of a response to `log` that has the [`Page`].
pub const PAGE_FILE: &str = "page";
/// An archive that ends longer ago is late, in milliseconds. That of an idle store gets an object once a minute.
pub const MAX_LAG_MS: u64 = 90_000;
/// The [problem](Progress::problem) of an archive that is halted only until its next base is complete.
pub const WAITS_FOR_BASE: &str = "it waits for a new base";

/// Asks a member for the entries of its Raft log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct LogRequest {
    /// The last entry that the client has; `None` asks for no entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<EntryName>,
    /// What the archive has. All members then report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// First seals the store for this successor, unless it is sealed already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seal: Option<Successor>,
    /// Asks the archiver to pass this probe to a standby. The request holds for a few seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<Probe>,
    /// Tells all members that the client has restored this many keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<u64>,
    /// Lets this shard 0 take over the shards of a former one at other addresses. The request holds for a few seconds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adopt_shards: bool,
}

/// Names an entry of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EntryName {
    /// The number of the group. A restore or `recover` founds a new group.
    pub group: u64,
    /// The index in the log of that group.
    pub index: u64,
}

/// The state of a member after all earlier writes, and the entries that it has sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Page {
    /// The last applied entry.
    pub head: EntryName,
    /// The time of `head`.
    pub head_at: u64,
    /// The slots of the shard at `head`.
    pub slots: Slots,
    /// The number of members.
    pub members: usize,
    /// Whether this member lacks the entry that follows `after`.
    pub is_purged: bool,
    /// The number of entries that were sent. They follow `after` without a hole.
    pub entries: u64,
    /// The highest time in these entries.
    pub at: u64,
    /// Whether any of them changes a key.
    pub has_changes: bool,
    /// The flushes and the changes of slots among them.
    pub marks: Vec<Mark>,
    /// The lead of the first of them that has a time, and each change of the lead.
    pub leads: Vec<Lead>,
    /// The lead at `head`.
    pub lead_ms: u64,
    /// The CRC-32C of the entry `after`, if this member has it.
    pub after_crc32c: Option<u32>,
    /// The CRC-32C of the last entry that was sent.
    pub last_crc32c: Option<u32>,
    /// The CRC-32C of `head`.
    pub head_crc32c: Option<u32>,
    /// How the group began; `None` if an older server has founded it.
    pub founding: Option<Founding>,
    /// The `namespace/name` of the shard's store.
    pub store: Option<String>,
    /// The entry after which the group changes no key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seal: Option<HandOver>,
    /// The last report of the archiver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The probes that clients wait for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub probes: Vec<Probe>,
    /// The number of keys at `head`.
    pub keys: u64,
    /// The addresses at which clients reach the members that respond.
    pub addresses: Vec<String>,
}

/// With which data a group was founded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Founding {
    /// The time of the founder's wall clock.
    pub at: u64,
    /// Whether the data comes from a restore or from `recover`.
    pub is_restored: bool,
    /// Whether there were any keys.
    pub has_keys: bool,
    /// The group, the index and the time of the last entry that the data had.
    pub parent: Option<(u64, u64, u64)>,
    /// The group whose data a restore in place or `recover` has replaced.
    pub replaced: Option<u64>,
}

/// From this entry on, the times of the entries are ahead of the leader's wall clock, which was set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lead {
    /// The index of the entry.
    pub index: u64,
    /// Its time.
    pub at: u64,
    /// Its time minus that of the wall clock.
    pub lead_ms: u64,
}

impl Lead {
    /// Leads that differ by less count as equal, in milliseconds. Each new leader has a slightly different one.
    pub const TOLERANCE_MS: u64 = 100;

    /// Whether this lead is another one than `lead_ms`.
    #[must_use]
    pub const fn differs_from(&self, lead_ms: u64) -> bool {
        self.lead_ms.abs_diff(lead_ms) >= Self::TOLERANCE_MS
    }
}

/// An entry that matters for the choice of a restore point.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The index of the entry.
    pub index: u64,
    /// Its time.
    pub at: u64,
    /// What happened.
    #[serde(flatten)]
    pub event: Event,
}

/// What a [`Mark`] stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Event {
    /// A flush removes its first key after the entry.
    Flush(Flush),
    /// The shard owns these slots from the entry on.
    Slots(Slots),
    /// A backup has no write after the entry.
    Base(Base),
}

/// `FLUSHALL`, `FLUSHDB`, or `clear` without a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flush {
    /// `None` for all databases.
    pub database: Option<u8>,
    /// The number of keys before the flush.
    pub keys: u64,
}

/// A backup of one shard, from which the log is replayed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Base {
    /// The backup has all entries up to this index.
    pub from: u64,
    /// The time of that entry.
    pub from_at: u64,
    /// The slots of the shard at the entry of the mark.
    pub slots: Slots,
    /// The size of the backup.
    pub bytes: u64,
    /// The `namespace/name` of the whole store.
    pub store: Option<String>,
    /// The id of the shard's data.
    pub store_id: Option<String>,
    /// The [`Lead`] at the entry of the mark.
    #[serde(default)]
    pub lead_ms: u64,
    /// The address that the archiver was given, and those of the members.
    #[serde(default)]
    pub addresses: Vec<String>,
}

/// How far the archive of a store reaches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Progress {
    /// The last archived entry of this shard.
    pub index: u64,
    /// The earliest and the latest time to which the store can be restored; `None` before the first base.
    pub range_ms: Option<(u64, u64)>,
    /// The number of places where entries of the running groups are missing.
    pub gaps: u32,
    /// The times before and after the last gap.
    pub last_gap_ms: Option<(u64, u64)>,
    /// The last error of the archiver, until it succeeds again.
    pub problem: Option<String>,
    /// Whether the present data can't be restored, whatever `range_ms` says. `problem` has the cause.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_halted: bool,
    /// If the store has started empty or with other data: the last time of the former data in the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_data_ms: Option<u64>,
    /// Where the archive has ended the log of this group for a successor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handed_over: Option<HandOver>,
    /// The probes of the last page that the archive has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub probes: Vec<ProbeReport>,
    /// The archiver's environment variable `HOSTNAME`, which is the name of its pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

impl Progress {
    /// Why a restore of the last minute would not work at the time `now_ms`; `None` if it would.
    #[must_use]
    pub fn fault(&self, now_ms: u64) -> Option<String> {
        let fault = match self.range_ms.map(|(_, end)| now_ms.saturating_sub(end)) {
            _ if self.handed_over.is_some() => return None,
            _ if self.is_halted => "the archive lacks the present data".to_owned(),
            None => "the archiver has not reported a time that can be restored".to_owned(),
            Some(lag_ms) if lag_ms > MAX_LAG_MS => format!("the archive lacks the last {} s", lag_ms / 1000),
            Some(_) => return None,
        };
        Some(self.problem.iter().fold(fault, |fault, problem| format!("{fault}: {problem}")))
    }
}
