//! `HoldAges` decides which held jobs return, and which have returned too often. It lives only in memory.
//!
//! Invariants:
//! * time counts in *passes* over the holds, of which there is at most one a second. So no clock matters, and a server
//!   that was frozen, overloaded or without a majority leaves its clients time for their confirmations;
//! * while the *owner* of a hold responds, the other members leave the hold to it. Only the owner has its confirmation;
//! * only the leader returns the jobs of other members;
//! * each member counts the returns of all members.

use std::collections::BTreeMap;

use kvs_commands::holds::{Owner, Queue, Receipt};

/// A job returns after this many passes. A confirmation may have to wait for an election.
const PASSES_UNTIL_RETURN: u64 = 15;
/// A member that responds to probes may still be unable to return its jobs.
const PASSES_FOR_OTHER_OWNER: u64 = 20 * PASSES_UNTIL_RETURN;
/// A member counts as missing after this many passes without a response. A busy one can miss a few probes.
const PASSES_UNTIL_MISSING: u64 = 10;
/// After this many returns, the job itself probably ends its workers.
pub(super) const MAX_RETURNS: u32 = 3;
/// The returns of a job are forgotten about a day after its last one.
const PASSES_UNTIL_FORGOTTEN: u64 = 24 * 60 * 60;
/// The returns of at most this many jobs are counted. Their records take about 4 MB.
const MAX_COUNTED_JOBS: usize = 20_000;

pub(super) struct HoldAges {
    /// This server.
    owner: Owner,
    pass: u64,
    follows: bool,
    /// The first pass that has listed each hold.
    first_listed: BTreeMap<Receipt, u64>,
    /// [`Listing::unconfirmed`] of the last pass.
    unconfirmed: BTreeMap<Queue, u64>,
    /// The last pass in which each other member has responded, unless it is missing.
    responded: BTreeMap<Owner, u64>,
    /// By queue and digest.
    returns: BTreeMap<(Queue, String), Returns>,
}

/// What one pass has found.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) receipts: Vec<Receipt>,
    /// For each queue, the number of jobs that have returned or are abandoned.
    pub(super) unconfirmed: BTreeMap<Queue, u64>,
    /// The other members that respond.
    pub(super) peers: Vec<Owner>,
}

#[derive(Default)]
struct Returns {
    count: u32,
    last_pass: u64,
}

/// A hold that has not been confirmed in time.
pub(super) struct Due {
    pub(super) receipt: Receipt,
    pub(super) has_returned_too_often: bool,
}

impl HoldAges {
    pub(super) fn new(owner: Owner) -> Self {
        Self {
            owner,
            pass: 0,
            follows: false,
            first_listed: BTreeMap::new(),
            unconfirmed: BTreeMap::new(),
            responded: BTreeMap::new(),
            returns: BTreeMap::new(),
        }
    }

    /// Records the next pass, and returns the holds that are due. The latest pop comes first, so that the earliest ends
    /// up at the front of its queue.
    pub(super) fn pass(&mut self, Listing { receipts, unconfirmed, peers }: Listing) -> Vec<Due> {
        self.pass += 1;
        self.responded.extend(peers.into_iter().map(|peer| (peer, self.pass)));
        self.responded.retain(|_, last| self.pass - *last < PASSES_UNTIL_MISSING);

        let mut ended = std::mem::take(&mut self.first_listed);
        for receipt in receipts {
            let first = ended.remove(&receipt).unwrap_or(self.pass);
            self.first_listed.insert(receipt, first);
        }
        self.count_returns(ended, unconfirmed);
        self.forget_old_returns();

        let due = self.first_listed.iter().rev().filter(|(receipt, first)| self.is_due(receipt, self.pass - **first));
        let describe = |(receipt, _): (&Receipt, _)| Due {
            receipt: receipt.clone(),
            has_returned_too_often: self.returns.get(&job_of(receipt)).is_some_and(|it| it.count >= MAX_RETURNS),
        };
        due.map(describe).collect()
    }

    /// Whether this server returns a job that has been held for this many passes.
    fn is_due(&self, receipt: &Receipt, passes: u64) -> bool {
        match receipt.owner() {
            Some(owner) if owner == self.owner => passes >= PASSES_UNTIL_RETURN,
            _ if self.follows => false,
            Some(owner) if self.responded.contains_key(&owner) => passes >= PASSES_FOR_OTHER_OWNER,
            _ => passes >= PASSES_UNTIL_RETURN,
        }
    }

    /// The store tells only how many of the ended holds of a queue were not confirmed. Those are taken to be the oldest.
    fn count_returns(&mut self, ended: BTreeMap<Receipt, u64>, unconfirmed: BTreeMap<Queue, u64>) {
        for (receipt, first) in ended {
            let total = unconfirmed.get(&receipt.queue).copied().unwrap_or(0);
            let Some(counted) = self.unconfirmed.get_mut(&receipt.queue).filter(|counted| **counted < total) else {
                continue;
            };
            *counted += 1;

            let returns = self.returns.entry(job_of(&receipt)).or_default();
            // A job that was already held at the last return is another job with the same content.
            if first >= returns.last_pass {
                *returns = Returns { count: returns.count + 1, last_pass: self.pass };
            }
        }
        self.unconfirmed = unconfirmed;
    }

    /// Records the role of this server. After an election, confirmations may still be on their way.
    pub(super) fn set_follows(&mut self, follows: bool) {
        if std::mem::replace(&mut self.follows, follows) != follows {
            self.restart();
        }
    }

    /// Begins the wait of each hold again.
    pub(super) fn restart(&mut self) {
        self.first_listed.clear();
    }

    fn forget_old_returns(&mut self) {
        let mut max_age = PASSES_UNTIL_FORGOTTEN;
        loop {
            self.returns.retain(|_, returns| self.pass - returns.last_pass < max_age);
            if self.returns.len() <= MAX_COUNTED_JOBS {
                return;
            }
            max_age /= 2;
        }
    }
}

fn job_of(receipt: &Receipt) -> (Queue, String) {
    (receipt.queue.clone(), receipt.digest().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: &str = "here:4001";
    const PEER: &str = "peer:4001";

    fn queue() -> Queue {
        Queue { database: 0, name: b"jobs".to_vec() }
    }

    fn hold(address: &str, number: u32, digest: &str) -> Receipt {
        let id = Owner::at(address).hold_id(number);
        Receipt { queue: queue(), field: format!("{}:{id:016x}:{digest}:right", 1_000 + number) }
    }

    /// A member of a group with one queue.
    struct Scene {
        ages: HoldAges,
        unconfirmed: u64,
        peers: Vec<Owner>,
    }

    impl Scene {
        fn new() -> Self {
            Self { ages: HoldAges::new(Owner::at(HERE)), unconfirmed: 0, peers: vec![Owner::at(PEER)] }
        }

        fn pass(&mut self, holds: &[Receipt]) -> Vec<Due> {
            let unconfirmed = [(queue(), self.unconfirmed)].into();
            self.ages.pass(Listing { receipts: holds.to_vec(), unconfirmed, peers: self.peers.clone() })
        }

        fn passes_until_due(&mut self, hold: Receipt) -> Option<usize> {
            let holds = [hold];
            (0..1_000).position(|_| !self.pass(&holds).is_empty())
        }

        /// Lists the holds until they are due, and returns their jobs. The result has `true` for each abandoned one.
        fn leave_unconfirmed(&mut self, holds: &[Receipt]) -> Vec<bool> {
            assert!((0..PASSES_UNTIL_RETURN).all(|_| self.pass(holds).is_empty()));
            let due = self.pass(holds);
            self.unconfirmed += due.len() as u64;
            due.iter().map(|due| due.has_returned_too_often).collect()
        }
    }

    #[test]
    fn a_job_returns_three_times_within_a_day() {
        let mut scene = Scene::new();
        for number in 0..3 {
            assert_eq!(scene.leave_unconfirmed(&[hold(HERE, number, "poison")]), [false]);
        }
        assert_eq!(scene.leave_unconfirmed(&[hold(HERE, 3, "poison"), hold(HERE, 4, "other")]), [false, true]);

        scene.pass(&[]);
        scene.ages.pass += PASSES_UNTIL_FORGOTTEN;
        assert_eq!(scene.leave_unconfirmed(&[hold(HERE, 5, "poison")]), [false]);
    }

    #[test]
    fn equal_jobs_of_one_fault_count_as_one_return() {
        let mut scene = Scene::new();
        for fault in 0..3 {
            let holds: Vec<_> = (0..5).map(|job| hold(HERE, 10 * fault + job, "same")).collect();
            assert_eq!(scene.leave_unconfirmed(&holds), [false; 5]);
        }
    }

    #[test]
    fn the_returns_of_another_member_count_and_its_confirmations_do_not() {
        let mut scene = Scene::new();
        for turn in 0..3 {
            scene.pass(&[hold(PEER, 2 * turn, "poison"), hold(PEER, 2 * turn + 1, "confirmed")]);
            scene.unconfirmed += 1;
        }
        assert_eq!(scene.leave_unconfirmed(&[hold(HERE, 6, "poison"), hold(HERE, 7, "confirmed")]), [false, true]);
    }

    #[test]
    fn a_member_that_responds_has_time_to_confirm_or_return_its_own_jobs() {
        for (follows, wait_for_peer) in [(false, Some(300)), (true, None)] {
            let mut scene = Scene::new();
            scene.ages.set_follows(follows);
            assert_eq!(scene.passes_until_due(hold(HERE, 0, "job")), Some(15));
            assert_eq!(scene.passes_until_due(hold(PEER, 1, "job")), wait_for_peer);
        }
    }

    #[test]
    fn an_old_job_returns_only_when_its_member_has_missed_several_probes() {
        let mut scene = Scene::new();
        assert!((0..100).all(|_| scene.pass(&[hold(PEER, 0, "job")]).is_empty()));
        scene.peers.clear();
        assert_eq!(scene.passes_until_due(hold(PEER, 0, "job")), Some(9));
    }

    #[test]
    fn only_the_leader_returns_the_job_of_a_missing_member_and_a_new_leader_begins_again() {
        let mut scene = Scene::new();
        scene.peers.clear();
        scene.ages.set_follows(true);
        assert_eq!(scene.passes_until_due(hold(PEER, 0, "job")), None);
        scene.ages.set_follows(false);
        assert_eq!(scene.passes_until_due(hold(PEER, 0, "job")), Some(15));
    }
}
