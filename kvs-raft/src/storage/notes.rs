//! Defines `Notes`, which holds what the servers of a group have told all its members through the log. A note is a
//! message on a reserved channel, so it changes no data and needs no level.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwapOption;
use kvs_engine::Clock;
use kvs_protocol::archive::{Flush, Progress};
use kvs_protocol::channels::{
    ADOPTION_NOTE, FLUSH_NOTE, FORFEIT_NOTE, PROBE_NOTE, PROGRESS_NOTE, RESTORE_NOTE, STOPPING_NOTE,
};
use kvs_protocol::events::{EventKind, RecentEvents};
use kvs_protocol::hand_over::Probe;

use crate::base::lock::Lock as _;
use crate::storage::proposal::Message;

/// How long the note of a stopping member holds, in milliseconds. The member repeats it much more often.
const STOPPING_MS: u64 = 2_000;
/// How long the note of a probe holds, in milliseconds. Its client repeats it much more often.
const PROBE_MS: u64 = 3_000;
/// How long the note of `adopt-shards` holds, in milliseconds. Its client repeats it. A shard 0 counts as gone only after
/// a longer silence, so a command that has failed has no later effect.
const ADOPTION_MS: u64 = 3_000;
/// The maximum number of probes at the same time.
const MAX_PROBES: usize = 8;

/// The last notes that this process has applied.
#[derive(Default)]
pub(crate) struct Notes {
    archive: ArcSwapOption<Progress>,
    is_forfeited: AtomicBool,
    /// The time at which the last note of `adopt-shards` ends.
    adopts_until: AtomicU64,
    /// The address of each member that has announced its shutdown, and the time of its last note.
    stopping: Mutex<BTreeMap<String, u64>>,
    /// Each probe and the time of its last note, oldest first.
    probes: Mutex<Vec<(Probe, u64)>>,
    /// The flushes, and the restores of some keys.
    pub(crate) events: RecentEvents,
}

impl Notes {
    /// Records a note of a committed entry with the time `at`.
    pub(crate) fn record(&self, Message { channel, payload, .. }: &Message, at: u64, clock: &Clock) {
        // The times of entries are ahead after the wall clock was set back.
        let record_event = |kind| self.events.record(at.saturating_sub(clock.lead_ms()), kind);
        match &channel[..] {
            PROGRESS_NOTE => self.archive.store(serde_json::from_slice(payload).ok().map(Arc::new)),
            FORFEIT_NOTE => self.is_forfeited.store(true, Ordering::Relaxed),
            ADOPTION_NOTE => self.adopts_until.store(at + ADOPTION_MS, Ordering::Relaxed),
            STOPPING_NOTE => {
                if let Ok(address) = serde_json::from_slice(payload) {
                    self.stopping.locked().insert(address, at);
                }
            }
            PROBE_NOTE => {
                if let Ok(probe) = serde_json::from_slice(payload) {
                    self.record_probe(probe, at);
                }
            }
            FLUSH_NOTE => {
                if let Ok(Flush { database, keys }) = serde_json::from_slice(payload) {
                    record_event(EventKind::Flush { database, keys: Some(keys) });
                }
            }
            RESTORE_NOTE => {
                if let Ok(keys) = serde_json::from_slice(payload) {
                    record_event(EventKind::Restore { keys: Some(keys) });
                }
            }
            _ => {}
        }
    }

    fn record_probe(&self, probe: Probe, at: u64) {
        let mut probes = self.probes.locked();
        probes.retain(|(known, _)| *known != probe);
        if probes.len() == MAX_PROBES {
            probes.remove(0);
        }
        probes.push((probe, at));
    }

    /// The probes that clients wait for. `now` is the time of the group.
    pub(crate) fn probes(&self, now: u64) -> Vec<Probe> {
        self.probes.locked().iter().filter(|(_, at)| now < at + PROBE_MS).map(|(probe, _)| *probe).collect()
    }

    /// The last report of the archiver; `None` for a store without an archive.
    pub(crate) fn archive(&self) -> Option<Arc<Progress>> {
        self.archive.load_full()
    }

    /// Assumes an empty archive until the archiver reports.
    pub(crate) fn expect_archive(&self) {
        self.archive.rcu(|known| Some(known.clone().unwrap_or_default()));
    }

    /// The members that take no more writes, and wait for the archive. `now` is the time of the group.
    pub(crate) fn stopping_members(&self, now: u64) -> Vec<String> {
        let mut stopping = self.stopping.locked();
        stopping.retain(|_, at| now < *at + STOPPING_MS);
        stopping.keys().cloned().collect()
    }

    /// Whether a user has just said that this shard 0 replaces a former one. `now` is the time of the group.
    pub(crate) fn adopts_shards(&self, now: u64) -> bool {
        now < self.adopts_until.load(Ordering::Relaxed)
    }

    /// Whether a user has given up the keys of this shard, so that it may serve its slots without them.
    pub(crate) fn is_forfeited(&self) -> bool {
        self.is_forfeited.load(Ordering::Relaxed)
    }
}
