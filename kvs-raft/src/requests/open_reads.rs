//! `OpenReads` tracks the reads that a follower has sent to the leader without a [receipt](crate::storage::receipts),
//! which keeps their values out of the log. If its response is lost, such a read runs again, or fails if a later write
//! of its client may have run.
//!
//! Invariant: a request stays in the queue while an open read of its client must not run after it. A read that went
//! [beside the writes](OpenReads::begin_apart) holds all later requests, and any other holds the writes of its keys.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use kvs_engine::Work;
use kvs_engine::lanes::LaneId;

use crate::base::lock::Lock as _;
use crate::requests::busy::Counters;

/// Takes the place of a key's counter for a read that holds all requests of its lane.
const WHOLE_LANE: usize = usize::MAX;

/// The number of open reads, by their lane and the [counter](Counters) of each key. Clones share the numbers.
#[derive(Clone, Default)]
pub(crate) struct OpenReads(Arc<Mutex<BTreeMap<(LaneId, usize), usize>>>);

/// A read is open until this value is dropped.
pub(super) struct OpenRead {
    all: OpenReads,
    lane: LaneId,
    counters: Counters,
}

impl OpenReads {
    /// Opens a read that keeps its place among the forwarded writes.
    pub(super) fn begin(&self, lane: LaneId, read: &Work) -> OpenRead {
        self.add(lane, Counters::of(read))
    }

    /// Opens a read that takes the connection for reads.
    pub(super) fn begin_apart(&self, lane: LaneId) -> OpenRead {
        self.add(lane, Counters::One(WHOLE_LANE))
    }

    /// Whether a request must wait for an open read of its lane.
    pub(super) fn hold(&self, lane: LaneId, work: &Work) -> bool {
        let open = self.0.locked();
        let Some(((_, last), _)) = open.range((lane, 0)..=(lane, WHOLE_LANE)).next_back() else { return false };
        if *last == WHOLE_LANE {
            return true;
        }
        if work.is_read_only() {
            return false;
        }
        let written = Counters::of(work);
        written.is_all() || written.indexes().iter().any(|counter| open.contains_key(&(lane, *counter)))
    }

    fn add(&self, lane: LaneId, counters: Counters) -> OpenRead {
        let mut open = self.0.locked();
        for counter in counters.indexes() {
            *open.entry((lane, *counter)).or_default() += 1;
        }
        OpenRead { all: self.clone(), lane, counters }
    }
}

impl Drop for OpenRead {
    fn drop(&mut self) {
        let mut open = self.all.0.locked();
        for counter in self.counters.indexes() {
            let key = (self.lane, *counter);
            let count = open.get_mut(&key).expect("this read has added the counter");
            *count -= 1;
            if *count == 0 {
                open.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::Operation;
    use kvs_engine::lanes::Lane;

    use super::*;

    #[test]
    fn a_read_holds_only_the_requests_of_its_lane_that_must_not_pass_it() {
        let reads = OpenReads::default();
        let [lane, other] = [(); 2].map(|()| Lane::default().id());
        let get = |key: &str| Work::Operation(Operation::Get { key: key.into() });
        let remove = |key: &str| Work::Operation(Operation::Remove { key: key.into() });
        let requests = [get("a"), remove("a"), remove("b"), Work::Operation(Operation::Batch(Vec::new()))];
        let held = |lane| requests.each_ref().map(|work| reads.hold(lane, work));

        let among_writes = reads.begin(lane, &get("a"));
        assert_eq!(held(lane), [false, true, false, true]);
        let apart = reads.begin_apart(lane);
        assert_eq!([held(lane), held(other)], [[true; 4], [false; 4]]);
        drop((among_writes, apart));
        assert_eq!(held(lane), [false; 4]);
    }
}
