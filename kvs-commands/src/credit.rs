//! Decides which requests may use the reserve of a full disk, so that workers finish their jobs or put them back.
//!
//! The rule: each connection has credit for a few writes, and regains it slowly while it writes nothing. Taking an element
//! restores the whole credit, and makes the connection a *worker* until that credit is spent. The engine gives a worker
//! all of the reserve, and other writes on credit half of it; see [`ReserveShare`].

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use foldhash::fast::RandomState;
use kvs_engine::ReserveShare;

use crate::value::Value;

/// The credit of a connection. It covers the start of a worker, and the end of a job.
const WRITES: u64 = 32;
/// A pause of this length earns one write. A refused write ends the pause too, so retrying earns nothing.
const PAUSE_MS: u64 = 2_000;
/// Beyond this many accounts, the older half is forgotten. These connections then count as new.
const MAX_ACCOUNTS: usize = 32 * 1024;

/// What a command does with the jobs of a queue. The access in its row says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobStep {
    Pop,
    Fetch,
    Claim,
    Finish,
    Delete,
}

impl JobStep {
    /// Whether the command asks for the next element of a queue.
    pub(crate) const fn asks(self) -> bool {
        matches!(self, Self::Pop | Self::Fetch)
    }
}

/// What the commands of one request have taken.
#[derive(Default)]
pub(crate) struct Taken {
    /// It has asked for a job, even in vain. In a pool, another connection may have got the job.
    is_worker: Cell<bool>,
    has_removed: Cell<bool>,
    /// It has removed an element that now only its client has.
    has_popped: Cell<bool>,
    has_deleted: Cell<bool>,
    /// It stores only results of jobs. A job that was handed out must be able to do so.
    pub(crate) has_stored_result: Cell<bool>,
    /// For a request with a hold: the members that `ZREM` has removed while they were the lowest.
    pub(crate) members: Option<RefCell<Vec<RemovedMember>>>,
}

/// A former member of a sorted set.
pub(crate) struct RemovedMember {
    pub(crate) stored_key: Vec<u8>,
    pub(crate) member: Vec<u8>,
    pub(crate) score: f64,
}

impl Taken {
    pub(crate) fn new(has_hold: bool) -> Self {
        Self { members: has_hold.then(RefCell::default), ..Self::default() }
    }

    /// Records a command that has succeeded.
    pub(crate) fn record(&self, step: JobStep, reply: &Value) {
        let has_found = match reply {
            Value::Nil | Value::NilArray | Value::Integer(0) | Value::Blocked(_) => false,
            Value::Array(items) | Value::Set(items) => !items.is_empty(),
            Value::Pairs(pairs) => !pairs.is_empty(),
            _ => true,
        };
        let add = |flag: &Cell<bool>, is_set: bool| flag.set(flag.get() || is_set);
        let has_popped = has_found && matches!(step, JobStep::Pop | JobStep::Claim);
        add(&self.is_worker, step.asks() || has_popped);
        add(&self.has_popped, has_popped);
        add(if step == JobStep::Delete { &self.has_deleted } else { &self.has_removed }, has_found);
    }
}

/// What a request may use of the reserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Credit {
    Spent,
    Ordinary,
    Worker,
}

#[derive(Clone, Copy)]
struct Account {
    writes: u64,
    is_worker: bool,
    /// The time of its last request, in milliseconds since 1970.
    used_at: u64,
}

/// The credit of each connection. A leader keeps the accounts of the clients of all members.
#[derive(Default)]
pub(crate) struct Accounts(Mutex<HashMap<u64, Account, RandomState>>);

impl Accounts {
    /// Charges a request that has run, and marks its draft. This happens with any amount of free space, so that a busy
    /// producer has no credit when the disk fills up.
    pub(crate) fn settle(&self, client: Option<u64>, taken: &Taken, draft: &mut kvs_engine::Draft<'_>) {
        let (is_worker, has_removed) = (taken.is_worker.get(), taken.has_removed.get());
        let credit = (is_worker || draft.needs_space() && !has_removed)
            .then(|| client.map_or(Credit::Ordinary, |client| self.charge(client, is_worker, draft.now())));
        // A clean-up deletes the jobs that it removes, and must work however full the disk is.
        if taken.has_popped.get() && !taken.has_deleted.get() {
            draft.grant(ReserveShare::Handout);
        } else if has_removed || taken.has_stored_result.get() || credit == Some(Credit::Worker) {
            draft.grant(ReserveShare::All);
        } else if draft.needs_space() && credit == Some(Credit::Ordinary) {
            draft.grant(ReserveShare::Credit);
        }
    }

    fn charge(&self, client: u64, is_worker: bool, now: u64) -> Credit {
        let mut accounts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if accounts.len() >= MAX_ACCOUNTS {
            let mut times: Vec<u64> = accounts.values().map(|account| account.used_at).collect();
            let middle = *times.select_nth_unstable(MAX_ACCOUNTS / 2).1;
            accounts.retain(|_, account| account.used_at > middle);
        }
        let full = Account { writes: WRITES, is_worker, used_at: now };
        let account = accounts.entry(client).or_insert(full);
        if is_worker {
            *account = full;
            return Credit::Worker;
        }
        let writes = WRITES.min(account.writes + now.saturating_sub(account.used_at) / PAUSE_MS);
        *account =
            Account { writes: writes.saturating_sub(1), is_worker: account.is_worker && writes > 0, used_at: now };
        match (writes, account.is_worker) {
            (0, _) => Credit::Spent,
            (_, false) => Credit::Ordinary,
            (_, true) => Credit::Worker,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credit_returns_with_a_take_or_a_pause_and_not_with_retries() {
        let accounts = Accounts::default();
        let spend = |now| {
            let writes = std::iter::repeat_with(|| accounts.charge(7, false, now));
            let credits: Vec<_> = writes.take_while(|credit| *credit != Credit::Spent).collect();
            (credits.len() as u64, credits.last().copied())
        };
        assert_eq!(spend(0), (WRITES, Some(Credit::Ordinary)));
        assert!((1..=10).all(|step| spend(step * PAUSE_MS / 2) == (0, None)));
        assert_eq!(spend(8 * PAUSE_MS), (3, Some(Credit::Ordinary)));
        assert_eq!(accounts.charge(7, true, 8 * PAUSE_MS), Credit::Worker);
        assert_eq!(spend(8 * PAUSE_MS), (WRITES, Some(Credit::Worker)));
        assert_eq!(spend(9 * PAUSE_MS), (1, Some(Credit::Ordinary)));
    }

    #[test]
    fn only_the_accounts_of_old_connections_are_forgotten() {
        let accounts = Accounts::default();
        for now in 1..3 * MAX_ACCOUNTS as u64 {
            accounts.charge(now, false, now);
            if now % 1_000 == 1 {
                accounts.charge(0, true, now);
            }
        }
        assert!(accounts.0.lock().unwrap().len() <= MAX_ACCOUNTS);
        assert_eq!(accounts.charge(0, false, 3 * MAX_ACCOUNTS as u64), Credit::Worker);
    }
}
