//! Defines the recent events in `/status`, which the status page lists.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

/// How many events a [`RecentEvents`] keeps.
const MAX_EVENTS: usize = 10;

/// Something that has happened to a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    /// Its time by the wall clock, in milliseconds since 1970.
    pub at_ms: u64,
    /// What has happened.
    #[serde(flatten)]
    pub kind: EventKind,
}

/// What an [`Event`] stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
#[non_exhaustive]
pub enum EventKind {
    /// The group has elected a leader.
    Election {
        /// The address of that member.
        leader: String,
    },
    /// This member has been without a leader for some seconds.
    NoLeader,
    /// A client has begun `FLUSHALL`, `FLUSHDB`, or `clear` without a prefix.
    Flush {
        /// `None` for all databases.
        database: Option<u8>,
        /// The number of keys before the flush; `None` unless the log of a group has a mark for `before-flush`.
        keys: Option<u64>,
    },
    /// A restore has ended.
    Restore {
        /// The number of restored keys; `None` if the store has started with restored or recovered data.
        keys: Option<u64>,
    },
    /// The server has begun to refuse writes, because its volume is full.
    VolumeFull,
    /// The server accepts writes again.
    VolumeFreed,
    /// An event of a newer server.
    #[serde(other)]
    Other,
}

/// The latest events of one source. The lock is never held during I/O.
#[derive(Debug, Default)]
pub struct RecentEvents(Mutex<VecDeque<Event>>);

impl RecentEvents {
    /// Adds an event, and drops the oldest one if there are too many.
    pub fn record(&self, at_ms: u64, kind: EventKind) {
        let mut events = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if events.len() == MAX_EVENTS {
            events.pop_front();
        }
        events.push_back(Event { at_ms, kind });
    }

    /// The events, in the order in which they were recorded.
    pub fn all(&self) -> Vec<Event> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_latest_events_are_kept() {
        let events = RecentEvents::default();
        for at_ms in 1..=25 {
            events.record(at_ms, EventKind::VolumeFull);
        }
        let times: Vec<u64> = events.all().iter().map(|event| event.at_ms).collect();
        assert_eq!(times, Vec::from_iter(16..=25));
    }

    #[test]
    fn an_event_of_a_newer_server_parses() {
        let event = Event::deserialize(json!({"atMs": 7, "kind": "new", "detail": 1})).unwrap();
        assert_eq!(event, Event { at_ms: 7, kind: EventKind::Other });
    }
}
