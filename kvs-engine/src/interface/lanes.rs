//! Defines `Lanes`, the queue in which requests wait for their [round](crate::Round), on a single server and on a member.
//! A *lane* is a connection of a client, or of a member that forwards requests.
//!
//! Invariant: the requests of a lane leave the queue in the order of their arrival, also after some were put back.
//! Those of different lanes may pass each other.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// Identifies a lane. The requests without a lane share the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaneId(u64);

/// Counts the requests of a connection that its later ones must not pass.
#[derive(Debug)]
pub struct Lane {
    id: LaneId,
    barriers: Arc<AtomicUsize>,
    is_confirmed: AtomicBool,
    sends_scripts: AtomicBool,
}

/// Counts as requests of its lane, until it is dropped.
#[derive(Debug)]
pub struct Barrier {
    of_lane: Arc<AtomicUsize>,
    requests: usize,
}

impl Default for Lane {
    fn default() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let id = LaneId(NEXT.fetch_add(1, Ordering::Relaxed));
        Self { id, barriers: Arc::default(), is_confirmed: false.into(), sends_scripts: false.into() }
    }
}

impl Lane {
    /// Differs from the id of every other lane of the process.
    #[must_use]
    pub fn id(&self) -> LaneId {
        self.id
    }

    /// Sets whether the next requests have arrived before a successful [confirmation](crate::Backend::confirm).
    pub fn set_confirmed(&self, is_confirmed: bool) {
        self.is_confirmed.store(is_confirmed, Ordering::Relaxed);
    }

    /// See [`set_confirmed`](Self::set_confirmed).
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Records a request that may access any key, as a script does.
    pub fn record_script(&self) {
        self.sends_scripts.store(true, Ordering::Relaxed);
    }

    /// Whether the lane has ever had such a [request](Self::record_script).
    #[must_use]
    pub fn sends_scripts(&self) -> bool {
        self.sends_scripts.load(Ordering::Relaxed)
    }

    /// Counts another request.
    #[must_use]
    pub fn barrier(&self) -> Barrier {
        self.barrier_of(1)
    }

    /// Counts further requests.
    pub(crate) fn barrier_of(&self, requests: usize) -> Barrier {
        self.barriers.fetch_add(requests, Ordering::Relaxed);
        Barrier { of_lane: Arc::clone(&self.barriers), requests }
    }

    /// The number of barriers. The caller sees the effects of the requests whose barriers are gone.
    #[inline]
    #[must_use]
    pub fn barriers(&self) -> usize {
        self.barriers.load(Ordering::Acquire)
    }
}

impl Drop for Barrier {
    fn drop(&mut self) {
        self.of_lane.fetch_sub(self.requests, Ordering::Release);
    }
}

/// The place of a request in its queue. The request takes it along, so that it can return there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// `false` after [`Lanes::prefer`].
    is_ordinary: bool,
    number: u64,
    lane: LaneId,
}

impl Place {
    /// The lane of the request.
    #[must_use]
    pub fn lane(self) -> LaneId {
        self.lane
    }
}

/// What [`Lanes::take`] does with a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// It leaves the queue.
    Take,
    /// It stays, and so do the later requests of its lane.
    Hold,
    /// It stays, and so do all later requests.
    Stop,
}

/// Waiting requests.
#[derive(Debug)]
pub struct Lanes<T> {
    /// Sorted by place.
    waiting: VecDeque<(Place, T)>,
    last_number: u64,
    slow: Option<LaneId>,
}

impl<T> Default for Lanes<T> {
    fn default() -> Self {
        Self { waiting: VecDeque::new(), last_number: 0, slow: None }
    }
}

impl<T> Lanes<T> {
    /// Adds a request at the end.
    pub fn push(&mut self, lane: LaneId, request: T) {
        self.last_number += 1;
        self.waiting.push_back((Place { is_ordinary: true, number: self.last_number, lane }, request));
    }

    /// Whether no request waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Takes up to `max` requests from the front. [Preferred](Self::prefer) requests leave without others.
    pub fn take(&mut self, max: usize, mut choose: impl FnMut(&mut T) -> Choice) -> Vec<(Place, T)> {
        if let Some(slow) = self.slow.take() {
            self.extract(|place, _| place.lane == slow).into_iter().for_each(|(_, request)| self.push(slow, request));
        }
        let mut taken: Vec<(Place, T)> = Vec::with_capacity(max.min(self.waiting.len()));
        let (mut held, mut held_lanes) = (Vec::new(), BTreeSet::new());
        while taken.len() < max
            && let Some((place, request)) = self.waiting.front_mut()
            && taken.first().is_none_or(|(first, _)| first.is_ordinary == place.is_ordinary)
        {
            match if held_lanes.contains(&place.lane) { Choice::Hold } else { choose(request) } {
                Choice::Take => taken.extend(self.waiting.pop_front()),
                Choice::Hold => {
                    held_lanes.insert(place.lane);
                    held.extend(self.waiting.pop_front());
                }
                Choice::Stop => break,
            }
        }
        held.into_iter().rev().for_each(|request| self.waiting.push_front(request));
        taken
    }

    /// Returns requests to their places.
    pub fn put_back(&mut self, requests: impl DoubleEndedIterator<Item = (Place, T)>) {
        for (place, request) in requests.rev() {
            self.waiting.insert(self.waiting.partition_point(|(other, _)| *other < place), (place, request));
        }
    }

    /// Records that a lane has made a round slow. At the next [`take`](Self::take), its requests go behind all others.
    pub fn put_last(&mut self, lane: LaneId) {
        self.slow = Some(lane);
    }

    /// Moves requests before all others. `is_preferred` must give one answer for all requests of a lane.
    pub fn prefer(&mut self, is_preferred: impl Fn(&T) -> bool) {
        let preferred = self.extract(|place, request| place.is_ordinary && is_preferred(request));
        self.put_back(preferred.into_iter().map(|(place, request)| (Place { is_ordinary: false, ..place }, request)));
    }

    fn extract(&mut self, is_wanted: impl Fn(&Place, &T) -> bool) -> VecDeque<(Place, T)> {
        let all = std::mem::take(&mut self.waiting).into_iter();
        let (wanted, others) = all.partition(|(place, request)| is_wanted(place, request));
        self.waiting = others;
        wanted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tens of a request are its lane.
    fn queue_of(requests: &[u64]) -> Lanes<u64> {
        let mut lanes = Lanes::default();
        requests.iter().for_each(|request| lanes.push(LaneId(request / 10), *request));
        lanes
    }

    fn take(lanes: &mut Lanes<u64>, choose: impl Fn(u64) -> Choice) -> Vec<u64> {
        lanes.take(usize::MAX, |request| choose(*request)).into_iter().map(|(_, request)| request).collect()
    }

    #[test]
    fn a_held_request_keeps_only_its_own_lane_back() {
        let mut lanes = queue_of(&[10, 11, 20, 12, 21, 30]);
        let choose = |request| match request {
            11 => Choice::Hold,
            21 => Choice::Stop,
            _ => Choice::Take,
        };
        assert_eq!(take(&mut lanes, choose), [10, 20]);
        assert_eq!(take(&mut lanes, |_| Choice::Take), [11, 12, 21, 30]);
    }

    #[test]
    fn a_slow_lane_goes_last_and_keeps_its_order() {
        let mut lanes = queue_of(&[10, 11, 12]);
        let [first, second] = [(); 2].map(|()| lanes.take(1, |_| Choice::Take));
        lanes.put_last(LaneId(1));
        lanes.push(LaneId(2), 20);
        assert_eq!(take(&mut lanes, |request| if request == 20 { Choice::Take } else { Choice::Stop }), [20]);
        lanes.put_back(first.into_iter());
        lanes.put_back(second.into_iter());
        assert_eq!(take(&mut lanes, |_| Choice::Take), [10, 11, 12]);
    }

    #[test]
    fn preferred_requests_leave_first_and_alone() {
        let mut lanes = queue_of(&[10, 20, 11, 21]);
        lanes.prefer(|request| *request >= 20);
        assert_eq!([(); 2].map(|()| take(&mut lanes, |_| Choice::Take)), [[20, 21], [10, 11]]);
    }
}
