//! Accepts requests from client threads. The leader serves most reads directly from its local store. All other requests
//! are queued for the Raft thread.

use std::sync::Arc;

use kvs_engine::log::FramedLog;
use kvs_engine::{Completion, Error, KvsEngine as _, Operation, Outcome, Result, Work, Writing};
use tokio::sync::Notify;

use crate::base::keys::{POSITION_KEY, RESERVED_PREFIX};
use crate::ownership::fence::Fence;
use crate::requests::busy::Counters;
use crate::requests::pending::Origin;
use crate::requests::queue::{DirectRead, Queue};
use crate::requests::work::View;
use crate::storage::leadership::Leadership;
use crate::storage::state::Position;
use crate::storage::store::CurrentStore;

/// The state that client threads share with the Raft thread.
pub(crate) struct Frontend {
    pub(crate) store: Arc<CurrentStore>,
    pub(crate) log: FramedLog,
    pub(crate) queue: Arc<Queue>,
    pub(crate) leadership: Arc<Leadership>,
    /// Signals the member to stop.
    pub(crate) stop: Notify,
    /// Counts the direct reads (see `DirectRead`) that wait for a leadership confirmation. Each of them holds a clone
    /// of this `Arc`.
    unconfirmed: Arc<()>,
}

impl Frontend {
    pub(crate) fn new(store: Arc<CurrentStore>, log: FramedLog, queue: Arc<Queue>) -> Self {
        Self { store, log, queue, leadership: Arc::default(), stop: Notify::new(), unconfirmed: Arc::default() }
    }

    /// Submits a request. The leader serves a read directly from its store if its keys and its lane are idle. All other
    /// requests are queued.
    pub(crate) fn enqueue(self: &Arc<Self>, work: Work, origin: Origin, completion: Completion) {
        if self.store.local.failure().is_some() {
            return completion.complete(Err(Error::NoLeader));
        }
        let Some((term, counters, write_count)) = self.may_read_directly(&work, &completion) else {
            return self.queue.push(work, origin, completion);
        };
        let fence = self.store.fence();
        // The round refuses the key, after any handover that is in progress.
        if fence.check_get(&work).is_err() {
            return self.queue.push(work, origin, completion);
        }
        let unconfirmed = Arc::clone(&self.unconfirmed);
        if let Some(value) = self.cached_value(&work) {
            // The slot may have left during the read, and its keys may be gone already.
            let result = self.store.fence().check_get(&work).map(|()| Outcome::Value(value));
            return self.queue.push_read(DirectRead { term, work, write_count, result, completion, unconfirmed });
        }
        if let Work::Operation(get) = &work {
            let (frontend, get) = (Arc::clone(self), get.clone());
            let confirm = move |result| {
                let result = frontend.store.fence().check_get(&work).and(result);
                frontend.confirm_later(DirectRead { term, work, write_count, result, completion, unconfirmed });
            };
            return self.store.get().submit(get, Completion::call(confirm));
        }
        // A write that began during the program may have changed some of its keys, and not yet the others.
        match self.run_directly(&work, &fence).filter(|_| Some(self.queue.busy.write_count(&counters)) == write_count) {
            Some(result) => self.confirm_later(DirectRead { term, work, write_count, result, completion, unconfirmed }),
            None => self.queue.push(work, origin, completion),
        }
    }

    /// If `work` can be a direct read, returns the term, the counters of its keys, and their write count. A read of
    /// `POSITION_KEY` never can, because every write changes that key.
    fn may_read_directly(&self, work: &Work, completion: &Completion) -> Option<(u64, Counters, Option<u64>)> {
        if !work.is_read_only() || matches!(work, Work::Operation(Operation::Get { key }) if key == POSITION_KEY) {
            return None;
        }
        let term = self.serving_term()?;
        if completion.lane().is_some_and(|lane| lane.barriers() > 0) || !completion.has_memory() {
            return None;
        }
        let counters = Some(Counters::of(work)).filter(|counters| !counters.is_all())?;
        let write_count = self.queue.busy.write_count_if_idle(&counters)?;
        Some((term, counters, Some(write_count)))
    }

    /// The result of a get, if the store has it at once.
    fn cached_value(&self, work: &Work) -> Option<Option<Vec<u8>>> {
        let (Work::Operation(Operation::Get { key }), mut shown) = (work, None) else { return None };
        self.store.get().show_values(&[key], &mut |value| shown.replace(value.map(<[u8]>::to_vec)).is_some());
        shown
    }

    /// Runs a read-only program on the store. Returns `None` if the program needs a round:
    /// * one of its keys has expired by the end. Only a round can remove that key, and its pages may be gone already;
    /// * it has an effect, such as a message, or the cache lacks the journal of its collection;
    /// * it has met damage, which may only be a page that a newer leader has changed;
    /// * it has met a key of another shard, or the slots of this shard may have changed.
    fn run_directly(&self, work: &Work, fence: &Fence) -> Option<Result<Outcome>> {
        let (store, options, mut first_expiry) = (self.store.get(), &self.store.options, u64::MAX);
        let read = |key: &[u8], wants_value| {
            let held = store.read(key, wants_value)?;
            first_expiry = first_expiry.min(held.as_ref().and_then(|held| held.expires_at).unwrap_or(u64::MAX));
            Ok(held)
        };
        let list = |database| store.list_keys(database);
        let page = &|database, cursor, count| store.page_of_keys(database, cursor, count);
        let view = View {
            fence,
            cache: (&store, Writing::Nothing),
            read,
            list,
            page,
            may_have_collections: true,
            limits: options.limits,
            now: options.clock.now(),
        };
        let mut round = view.run([work], |_| Ok(()), |_| false).ok().filter(|round| !round.has_missed)?;
        let result =
            round.ran.pop().filter(|ran| round.changes.is_empty() && !ran.has_effect && !ran.is_refused)?.result;
        if !fence.is_same(&self.store.fence()) {
            return None;
        }
        (first_expiry > options.clock.now() && !matches!(result, Err(Error::Corruption { .. }))).then_some(result)
    }

    /// Checks, after this call, that this member is still the leader of `term`. This needs a log entry only if the
    /// heartbeats fail.
    pub(crate) fn confirm_term(&self, term: u64, report: impl FnOnce(Result<()>) + Send + 'static) {
        let is_in_term =
            move |position: &[u8]| serde_json::from_slice(position).is_ok_and(|it: Position| it.term == term);
        let completion = Completion::call(move |result| match result {
            Ok(Outcome::Done) => report(Ok(())),
            Ok(Outcome::Value(Some(position))) if is_in_term(&position) => report(Ok(())),
            result => report(result.and(Err(Error::NoLeader))),
        });
        let (work, unconfirmed) =
            (Work::Operation(Operation::Get { key: POSITION_KEY.to_vec() }), Arc::clone(&self.unconfirmed));
        self.queue.push_read(DirectRead {
            term,
            work,
            write_count: None,
            result: Ok(Outcome::Done),
            completion,
            unconfirmed,
        });
        self.queue.wake();
    }

    /// Asks a majority whether this member is the leader, and does not try again through the log.
    pub(crate) fn confirm_reads(&self, confirmed: impl FnOnce(bool) + Send + 'static) {
        let Some(term) = self.serving_term() else { return confirmed(false) };
        self.confirm_later(DirectRead {
            term,
            work: Work::Operation(Operation::Get { key: POSITION_KEY.to_vec() }),
            write_count: Some(u64::MAX),
            result: Ok(Outcome::Done),
            completion: Completion::call(move |result| confirmed(result.is_ok())),
            unconfirmed: Arc::clone(&self.unconfirmed),
        });
    }

    /// Shows values for gets that began before a [confirmation](Self::confirm_reads), as long as their keys are idle and
    /// belong to this shard. The store of a leader has all that was committed at that time, and nothing uncommitted.
    pub(crate) fn show_confirmed(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let (term, store, fence) = (self.serving_term(), self.store.get(), self.store.fence());
        let may_show = |key: &&&[u8]| {
            !key.starts_with(RESERVED_PREFIX) && fence.check(key).is_ok() && self.queue.busy.is_idle(key)
        };
        if term.is_some() && term == self.serving_term() {
            // The slot may leave during the read, and its keys may be gone already.
            let keys = &keys[..keys.iter().take_while(may_show).count()];
            store.show_values(keys, &mut |value| fence.is_same(&self.store.fence()) && show(value));
        }
    }

    /// The term in which this member may read directly.
    fn serving_term(&self) -> Option<u64> {
        let is_serving = |term: &u64| !self.leadership.has_handed_over(*term) && self.store.local.failure().is_none();
        self.leadership.leader_term().filter(is_serving)
    }

    /// Queues the result of a direct read until a majority has confirmed the leader.
    fn confirm_later(&self, read: DirectRead) {
        if let Err(error @ Error::Corruption { .. }) = read.result {
            // The local value is damaged, so this member exits. The client can retry on the next leader.
            self.store.local.fail(error);
            return read.completion.complete(Err(Error::NoLeader));
        }
        self.queue.push_read(read);
        self.queue.wake();
    }

    pub(crate) fn has_unconfirmed_reads(&self) -> bool {
        Arc::strong_count(&self.unconfirmed) > 1
    }

    /// Fails if this member lacks the disk space or the file descriptors for writes.
    pub(crate) fn check_space(&self) -> Result<()> {
        self.store.get().check_growth().and(self.log.check_growth()).and(self.store.local.stalls.check())
    }

    /// Whether [`check_space`](Self::check_space) succeeds.
    pub(crate) fn has_space(&self) -> bool {
        self.check_space().is_ok()
    }

    /// Whether this member accepts operations.
    pub(crate) fn is_open(&self) -> bool {
        !self.queue.is_closed() && self.store.local.failure().is_none()
    }
}
