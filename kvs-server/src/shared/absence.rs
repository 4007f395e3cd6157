//! `Absence` tells whether a group has lacked the same members for so long that no client still waits for them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kvs_protocol::group_view::GroupView;

/// After this time, clients have given up their connections to a missing member.
const OLD_AFTER: Duration = Duration::from_secs(60);

/// The lock is never held during I/O.
#[derive(Default)]
pub(crate) struct Absence(Mutex<Option<Remainder>>);

/// The part of a group that is left.
struct Remainder {
    term: u64,
    peers: Vec<String>,
    since: Instant,
}

impl Absence {
    /// Call this about once a second.
    pub(crate) fn record(&self, group: &GroupView, now: Instant) {
        let mut remainder = self.remainder();
        remainder.take_if(|remainder| !remainder.describes(group));
        if remainder.is_none() && lacks_only_members(group) {
            *remainder = Some(Remainder { term: group.term, peers: group.peers.clone(), since: now });
        }
    }

    pub(crate) fn is_old(&self, group: &GroupView, now: Instant) -> bool {
        self.remainder().as_ref().is_some_and(|it| it.describes(group) && now.duration_since(it.since) >= OLD_AFTER)
    }

    fn remainder(&self) -> MutexGuard<'_, Option<Remainder>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Remainder {
    fn describes(&self, group: &GroupView) -> bool {
        lacks_only_members(group) && self.term == group.term && self.peers == group.peers
    }
}

fn lacks_only_members(group: &GroupView) -> bool {
    group.time_since_whole.is_none() && group.leader.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remainder(peers: &[&str]) -> GroupView {
        GroupView {
            leader: Some("a".to_owned()),
            time_since_whole: None,
            peers: peers.iter().map(ToString::to_string).collect(),
            ..GroupView::of_single_server()
        }
    }

    #[test]
    fn an_absence_is_old_after_a_minute_without_a_further_change() {
        let (group, start) = (remainder(&["a", "b", "c"]), Instant::now());
        let changes = [
            remainder(&["a", "b"]),
            GroupView { term: 1, ..group.clone() },
            GroupView { leader: None, ..group.clone() },
            GroupView { time_since_whole: Some(Duration::ZERO), ..group.clone() },
        ];
        for changed in changes {
            let absence = Absence::default();
            absence.record(&group, start);
            absence.record(&group, start + OLD_AFTER / 2);
            assert!(!absence.is_old(&group, start + OLD_AFTER / 2));
            assert!(absence.is_old(&group, start + OLD_AFTER));
            assert!(!absence.is_old(&changed, start + OLD_AFTER));

            absence.record(&changed, start + OLD_AFTER);
            absence.record(&group, start + OLD_AFTER);
            assert!(!absence.is_old(&group, start + OLD_AFTER));
        }
    }
}
