//! `HoldAges` decides which held jobs return, and which have returned too often. It lives only in memory.
//!
//! Invariant: time counts in *passes* over the holds, of which there is at most one a second. So no clock matters, and
//! a server that was frozen or without a majority leaves its clients time for their confirmations.

use std::collections::BTreeMap;

use kvs_commands::holds::{Queue, Receipt};

/// A job returns after this many passes. A confirmation may have to wait for an election.
const PASSES_UNTIL_RETURN: u64 = 15;
/// A follower returns a job only if its leader does not, as when the leader lacks the setting.
const PASSES_ON_FOLLOWER: u64 = 2 * PASSES_UNTIL_RETURN;
/// After this many returns, the job itself probably ends its workers.
pub(super) const MAX_RETURNS: u32 = 3;
/// The returns of a job are forgotten about a day after its last one.
const PASSES_UNTIL_FORGOTTEN: u64 = 24 * 60 * 60;
/// The returns of at most this many jobs are counted. Their records take about 4 MB.
const MAX_COUNTED_JOBS: usize = 20_000;

#[derive(Default)]
pub(super) struct HoldAges {
    pass: u64,
    follows: bool,
    /// The first pass that has listed each hold.
    first_listed: BTreeMap<Receipt, u64>,
    /// By queue and digest.
    returns: BTreeMap<(Queue, String), Returns>,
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
    /// Records the holds of the next pass, and returns those that are due. The latest pop comes first, so that the
    /// earliest ends up at the front of its queue.
    pub(super) fn pass(&mut self, receipts: impl Iterator<Item = Receipt>) -> Vec<Due> {
        self.pass += 1;
        let with_first_pass = |receipt| {
            let first = self.first_listed.get(&receipt).copied().unwrap_or(self.pass);
            (receipt, first)
        };
        self.first_listed = receipts.map(with_first_pass).collect();
        self.forget_old_returns();

        let passes = if self.follows { PASSES_ON_FOLLOWER } else { PASSES_UNTIL_RETURN };
        let due = self.first_listed.iter().rev().filter(|(_, first)| self.pass - **first >= passes);
        let describe = |(receipt, _): (&Receipt, _)| Due {
            receipt: receipt.clone(),
            has_returned_too_often: self.returns.get(&job_of(receipt)).is_some_and(|it| it.count >= MAX_RETURNS),
        };
        due.map(describe).collect()
    }

    /// Records that the job of a due hold has returned.
    pub(super) fn record_return(&mut self, receipt: &Receipt) {
        let returns = self.returns.entry(job_of(receipt)).or_default();
        // A job that was already held at the last return is another job with the same content.
        if self.first_listed.get(receipt).is_some_and(|first| *first > returns.last_pass) {
            *returns = Returns { count: returns.count + 1, last_pass: self.pass };
        }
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

    fn hold(id: u32, digest: &str) -> Receipt {
        Receipt { queue: Queue { database: 0, name: b"jobs".to_vec() }, field: format!("1:{id}:{digest}:right") }
    }

    /// Lists the holds until they are due, and returns their jobs. The result has `true` for each abandoned one.
    fn leave_unconfirmed(ages: &mut HoldAges, holds: &[Receipt]) -> Vec<bool> {
        assert!((0..PASSES_UNTIL_RETURN).all(|_| ages.pass(holds.iter().cloned()).is_empty()));
        let due = ages.pass(holds.iter().cloned());
        due.iter().filter(|due| !due.has_returned_too_often).for_each(|due| ages.record_return(&due.receipt));
        due.iter().map(|due| due.has_returned_too_often).collect()
    }

    #[test]
    fn a_job_returns_three_times_within_a_day() {
        let mut ages = HoldAges::default();
        for id in 0..3 {
            assert_eq!(leave_unconfirmed(&mut ages, &[hold(id, "poison")]), [false]);
        }
        assert_eq!(leave_unconfirmed(&mut ages, &[hold(3, "poison"), hold(4, "other")]), [false, true]);

        ages.pass += PASSES_UNTIL_FORGOTTEN;
        assert_eq!(leave_unconfirmed(&mut ages, &[hold(5, "poison")]), [false]);
    }

    #[test]
    fn equal_jobs_of_one_fault_count_as_one_return() {
        let mut ages = HoldAges::default();
        for fault in 0..3 {
            let holds: Vec<_> = (0..5).map(|job| hold(10 * fault + job, "same")).collect();
            assert_eq!(leave_unconfirmed(&mut ages, &holds), [false; 5]);
        }
    }

    #[test]
    fn a_follower_waits_twice_as_long_and_a_new_leader_begins_again() {
        let mut ages = HoldAges::default();
        ages.set_follows(true);
        assert_eq!((0..100).position(|_| !ages.pass([hold(0, "job")].into_iter()).is_empty()), Some(30));
        ages.set_follows(false);
        assert_eq!(leave_unconfirmed(&mut ages, &[hold(0, "job")]), [false]);
    }
}
