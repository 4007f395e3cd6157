//! `Flushes` makes a flush take effect at one moment, although its keys are removed in many rounds. From that moment on,
//! the flush *hides* each of its keys that has not been written since. A draft treats a hidden key like an expired one:
//! it removes the key, and finds it missing. The flush ends when its sender has had all keys read.
//!
//! The flushes are only in memory, on the server that runs the rounds. If one is interrupted, its remaining keys reappear.
//!
//! Invariants:
//! * a flush begins between two rounds, while all keys are locked;
//! * a write stops hiding its key only if its round is kept, and before its key is unlocked;
//! * while a flush [is running](Flushes::is_running), no request reads or writes a key without a draft.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use crate::interface::database::{DATABASES, is_internal, split};
use crate::system::sync::Lock as _;

/// A flush or a pause ends after this time without a request of its sender, who may have died.
const LEASE_MS: u64 = 10_000;

/// Makes the channel and the payload of the message that accompanies the removal of a stored key.
pub type Notice = fn(&[u8]) -> (Vec<u8>, Vec<u8>);

/// The request to remove the keys with a prefix.
#[derive(Debug, Clone)]
pub struct Flush {
    /// A random number, by which later requests name the flush.
    pub id: u64,
    /// `None` for all databases.
    pub database: Option<u8>,
    /// The beginning of the keys, as clients see them.
    pub prefix: Vec<u8>,
    /// `None` if the removals need no message.
    pub notice: Option<Notice>,
}

/// The flushes of one database, or of all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushState {
    /// Some keys may be hidden.
    Running,
    /// No key is hidden. The number changes with each flush.
    Idle(u64),
}

/// The running flushes of one store.
#[derive(Default)]
pub struct Flushes {
    hasher: RandomState,
    /// Saves the lock while no flush is running.
    is_running: AtomicBool,
    /// Last in the lock order.
    leases: Mutex<Leases>,
}

#[derive(Default)]
struct Leases {
    /// Counts the calls of [`Flushes::clear`].
    term: u64,
    running: Vec<Running>,
    pauses: Vec<Pause>,
    /// The id of the latest flush of each database.
    last_ids: [u64; DATABASES as usize],
}

struct Running {
    flush: Flush,
    until_ms: u64,
    /// The keyed hashes of the keys that were stored after the flush began.
    rewritten: HashSet<u64>,
}

/// Keeps new flushes from beginning, so that a series of them can't starve a reader of all keys.
struct Pause {
    id: u64,
    database: Option<u8>,
    until_ms: u64,
}

/// Whether two choices share a database. `None` stands for all.
fn overlap(one: Option<u8>, other: Option<u8>) -> bool {
    one.is_none() || other.is_none() || one == other
}

impl Flush {
    fn covers(&self, stored_key: &[u8]) -> bool {
        let (database, name) = split(stored_key);
        overlap(self.database, Some(database)) && name.starts_with(&self.prefix) && !is_internal(stored_key)
    }
}

impl Leases {
    fn state(&self, database: Option<u8>) -> FlushState {
        if self.running.iter().any(|running| overlap(running.flush.database, database)) {
            return FlushState::Running;
        }
        match database {
            Some(database) => FlushState::Idle(self.last_ids[usize::from(database)]),
            None => FlushState::Idle(self.last_ids.into_iter().fold(0, u64::wrapping_add)),
        }
    }

    fn begin(&mut self, flush: Flush, until_ms: u64) {
        // The request may have been sent again.
        if self.running.iter().any(|running| running.flush.id == flush.id) {
            return;
        }
        for database in (0..DATABASES).filter(|database| overlap(flush.database, Some(*database))) {
            self.last_ids[usize::from(database)] = flush.id;
        }
        self.running.push(Running { flush, until_ms, rewritten: HashSet::new() });
    }
}

impl Flushes {
    /// Whether some keys may be hidden.
    #[inline]
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.is_running.load(Ordering::SeqCst)
    }

    /// Whether a stored key counts as missing, whatever the store has.
    #[must_use]
    pub fn hides(&self, key: &[u8]) -> bool {
        self.is_running() && self.hiding(key, |_| ()).is_some()
    }

    /// Interrupts all flushes. Call it when the keys may have been written elsewhere, as after a change of the leader.
    pub fn clear(&self) {
        self.change(|leases| *leases = Leases { term: leases.term + 1, ..Leases::default() });
    }

    /// Passes a flush that hides the key to `inspect`.
    fn hiding<T>(&self, key: &[u8], inspect: impl FnOnce(&Flush) -> T) -> Option<T> {
        let hash = self.hasher.hash_one(key);
        let leases = self.leases.locked();
        let hides = |running: &&Running| running.flush.covers(key) && !running.rewritten.contains(&hash);
        leases.running.iter().find(hides).map(|running| inspect(&running.flush))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Leases) -> T) -> T {
        let mut leases = self.leases.locked();
        let result = change(&mut leases);
        self.is_running.store(!leases.running.is_empty(), Ordering::SeqCst);
        result
    }
}

/// The flushes as one draft sees them. A draft that serves no client, such as a rehearsal, sees none.
#[derive(Default)]
pub struct DraftFlushes {
    shared: Option<Arc<Flushes>>,
    is_running: bool,
    now: u64,
    /// The flushes that begin after this draft, each with the term in which it was requested.
    requested: Vec<(Flush, u64)>,
    /// The hashes of the keys that this draft stores, if a flush is running.
    rewritten: Vec<u64>,
}

impl DraftFlushes {
    #[inline]
    pub(crate) fn share(&mut self, flushes: &Arc<Flushes>, now: u64) {
        if flushes.is_running() {
            flushes.change(|leases| leases.running.retain(|running| running.until_ms > now));
            self.is_running = flushes.is_running();
        }
        self.shared = Some(Arc::clone(flushes));
        self.now = now;
    }

    /// Begins a flush when this draft is kept. The request must lock all keys. Returns `false` during a pause.
    pub fn begin(&mut self, flush: Flush) -> bool {
        let (is_paused, term) = self.change(|leases| {
            let is_in_the_way = |pause: &Pause| pause.until_ms > self.now && overlap(pause.database, flush.database);
            (leases.pauses.iter().any(is_in_the_way), leases.term)
        });
        if !is_paused {
            self.requested.push((flush, term));
        }
        !is_paused
    }

    /// Extends the lease of a flush, and replaces its notice. Returns `false` if the flush was interrupted.
    #[must_use]
    pub fn renew(&self, id: u64, notice: Option<Notice>) -> bool {
        self.change(|leases| {
            let Some(running) = leases.running.iter_mut().find(|running| running.flush.id == id) else { return false };
            running.until_ms = self.now + LEASE_MS;
            running.flush.notice = notice;
            true
        })
    }

    /// Begins or extends a pause, in which no further flush of a database begins. The request must lock all keys.
    pub fn pause(&self, id: u64, database: Option<u8>) {
        self.change(|leases| {
            leases.pauses.retain(|pause| pause.id != id && pause.until_ms > self.now);
            leases.pauses.push(Pause { id, database, until_ms: self.now + LEASE_MS });
        });
    }

    /// Ends a flush or a pause.
    pub fn end(&self, id: u64) {
        self.change(|leases| {
            leases.running.retain(|running| running.flush.id != id);
            leases.pauses.retain(|pause| pause.id != id);
        });
    }

    /// The flushes of a database; `None` stands for all databases.
    #[must_use]
    pub fn state(&self, database: Option<u8>) -> FlushState {
        if self.requested.iter().any(|(flush, _)| overlap(flush.database, database)) {
            return FlushState::Running;
        }
        self.change(|leases| leases.state(database))
    }

    /// Whether a key that the draft has not changed counts as missing.
    #[inline]
    pub(crate) fn hides(&self, key: &[u8]) -> bool {
        self.is_running && self.shared.as_ref().is_some_and(|shared| shared.hides(key))
    }

    /// Whether the index of a database may count hidden keys.
    pub(crate) fn may_hide_in(&self, database: u8) -> bool {
        self.is_running && self.state(Some(database)) == FlushState::Running
    }

    /// The message for the removal of a hidden key.
    pub(crate) fn notice_of(&self, key: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let notice = self.shared.as_ref()?.hiding(key, |flush| flush.notice)??;
        Some(notice(key))
    }

    /// Records the keys that the draft stores.
    #[inline]
    pub(crate) fn record_stored<'k>(&mut self, keys: impl Iterator<Item = &'k [u8]>) {
        if let Some(shared) = self.shared.as_ref().filter(|_| self.is_running) {
            self.rewritten.extend(keys.filter(|key| !is_internal(key)).map(|key| shared.hasher.hash_one(key)));
        }
    }

    /// Stops hiding the keys that the draft has stored, and then begins the requested flushes.
    #[inline]
    pub fn commit(self) {
        if !self.rewritten.is_empty() || !self.requested.is_empty() {
            self.commit_changes();
        }
    }

    fn commit_changes(self) {
        self.change(|leases| {
            for running in &mut leases.running {
                running.rewritten.extend(&self.rewritten);
            }
            for (flush, term) in &self.requested {
                if *term == leases.term {
                    leases.begin(flush.clone(), self.now + LEASE_MS);
                }
            }
        });
    }

    fn change<T>(&self, change: impl FnOnce(&mut Leases) -> T) -> T {
        match &self.shared {
            Some(shared) => shared.change(change),
            None => change(&mut Leases::default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draft_at(flushes: &Arc<Flushes>, now: u64) -> DraftFlushes {
        let mut draft = DraftFlushes::default();
        draft.share(flushes, now);
        draft
    }

    fn requesting(flushes: &Arc<Flushes>, id: u64) -> DraftFlushes {
        let mut draft = draft_at(flushes, 0);
        assert!(draft.begin(Flush { id, database: Some(0), prefix: b"a".to_vec(), notice: None }));
        draft
    }

    fn storing(flushes: &Arc<Flushes>, key: &[u8]) -> DraftFlushes {
        let mut draft = draft_at(flushes, 0);
        draft.record_stored([key].into_iter());
        draft
    }

    #[test]
    fn a_flush_hides_its_keys_until_a_kept_round_stores_them() {
        let flushes = Arc::<Flushes>::default();
        drop(requesting(&flushes, 1));
        assert!(!flushes.hides(b"a1"), "the round was discarded");

        requesting(&flushes, 1).commit();
        drop(storing(&flushes, b"a1"));
        storing(&flushes, b"a2").commit();
        let keys: [&[u8]; 4] = [b"a1", b"a2", b"b", b"\0kvs/1/a1"];
        assert_eq!(keys.map(|key| flushes.hides(key)), [true, false, false, false]);

        requesting(&flushes, 1).commit();
        assert!(!flushes.hides(b"a2"), "a request that is sent again begins no second flush");
        requesting(&flushes, 2).commit();
        assert!(flushes.hides(b"a2"));
    }

    #[test]
    fn a_flush_ends_with_its_lease_or_its_term() {
        let flushes = Arc::<Flushes>::default();
        requesting(&flushes, 1).commit();
        assert!(draft_at(&flushes, LEASE_MS - 1).renew(1, None));
        assert!(draft_at(&flushes, LEASE_MS).hides(b"a"));
        assert!(!draft_at(&flushes, 2 * LEASE_MS).renew(1, None));
        assert!(!flushes.is_running());

        let late = requesting(&flushes, 2);
        flushes.clear();
        late.commit();
        assert!(!flushes.is_running());
    }

    #[test]
    fn a_pause_delays_only_the_flushes_of_its_database() {
        let flushes = Arc::<Flushes>::default();
        draft_at(&flushes, 0).pause(1, Some(3));
        let begins =
            |database, now| draft_at(&flushes, now).begin(Flush { id: 2, database, prefix: Vec::new(), notice: None });
        assert_eq!([Some(3), None, Some(4)].map(|database| begins(database, 0)), [false, false, true]);
        assert!(begins(Some(3), LEASE_MS));
    }
}
