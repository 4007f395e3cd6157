//! Accepts requests from client threads. A read takes one of three ways:
//! * on the leader, it waits until a majority has [confirmed](Frontend::confirm) the leader, and then reads the store;
//! * otherwise, it is queued for a round, like a write;
//! * on a follower, the queue forwards it to the leader, where it takes one of these two ways.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use kvs_engine::log::FramedLog;
use kvs_engine::{Completion, Content, Draft, Error, KvStore, Operation, Outcome, Result, Work, Writing};
use tokio::sync::{Notify, oneshot};

use crate::base::keys::{self, POSITION_KEY, RESERVED_PREFIX};
use crate::ownership::fence::Fence;
use crate::requests::busy::Counters;
use crate::requests::pending::Origin;
use crate::requests::queue::Queue;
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
    /// Each pending confirmation holds a clone.
    unconfirmed: Arc<()>,
}

/// What must stay the same while a leader reads its store without a round.
struct Conditions {
    term: u64,
    fence: Fence,
    /// The counters of the read's keys, and their number of writes.
    counters: Counters,
    write_count: u64,
}

impl Frontend {
    pub(crate) fn new(store: Arc<CurrentStore>, log: FramedLog, queue: Arc<Queue>) -> Self {
        Self { store, log, queue, leadership: Arc::default(), stop: Notify::new(), unconfirmed: Arc::default() }
    }

    /// Submits a request. `is_confirmed` means that a [confirmation](Self::confirm) has begun after the request arrived,
    /// and has succeeded. A read then runs at once, if its keys and its lane are idle. All other requests are queued.
    pub(crate) fn enqueue(&self, work: Work, origin: Origin, completion: Completion, is_confirmed: bool) {
        let result = self.try_at_once(&work, &completion, is_confirmed);
        self.complete_or_queue(result, work, origin, completion);
    }

    /// The first step of [`enqueue`](Self::enqueue): the result of a request that needs no round. It can be repeated.
    pub(crate) fn try_at_once(
        &self,
        work: &Work,
        completion: &Completion,
        is_confirmed: bool,
    ) -> Option<Result<Outcome>> {
        if self.store.local.failure().is_some() {
            return Some(Err(Error::NoLeader));
        }
        let is_next = || completion.lane().is_none_or(|lane| lane.barriers() == 0) && completion.has_memory();
        (is_confirmed && work.is_read_only() && is_next()).then(|| self.read(work)).flatten()
    }

    /// The second step of [`enqueue`](Self::enqueue).
    pub(crate) fn complete_or_queue(
        &self,
        result: Option<Result<Outcome>>,
        work: Work,
        origin: Origin,
        completion: Completion,
    ) {
        match result {
            Some(result) => completion.complete(result),
            None => self.queue.push(work, origin, completion),
        }
    }

    /// Runs a confirmed read on the store. Returns `None` if the read needs a round:
    /// * one of its keys or fields has expired by the end. Only a round can remove it, and its pages may be gone already;
    /// * it has an effect, such as a message, or the cache lacks the journal of its collection;
    /// * a write or a newer leader may have changed some of its keys, and not yet the others;
    /// * it has met damage, a reserved key or a key of another shard, or the slots of this shard may have changed.
    fn read(&self, work: &Work) -> Option<Result<Outcome>> {
        if let Work::Operation(Operation::Get { key }) = work {
            let mut shown = None;
            self.show_confirmed(&[key], &mut |value| shown.replace(value.map(<[u8]>::to_vec)).is_some());
            if shown.is_some() || key == POSITION_KEY {
                return shown.map(|value| Ok(Outcome::Value(value)));
            }
        }
        let conditions = self.conditions(Counters::of(work))?;
        let (store, options, mut first_expiry) = (self.store.get(), &self.store.options, u64::MAX);
        let read = |key: &[u8], wants_value| read_key(&store, key, wants_value, &mut first_expiry);
        let list = |database| store.list_keys(database);
        let page = &|database, cursor, count| store.page_of_keys(database, cursor, count);
        let view = View {
            fence: &conditions.fence,
            cache: (&store, Writing::Nothing),
            feed: &self.store.feed,
            read,
            list,
            page,
            count: &|database| store.count_after(database, Default::default()),
            may_have_collections: true,
            tolerates_damage: false,
            limits: options.limits,
            now: options.clock.now(),
        };
        let mut round = view.run([work], |_| Ok(()), |_| false).ok().filter(|round| !round.has_missed)?;
        let result =
            round.ran.pop().filter(|ran| round.changes.is_empty() && !ran.has_effect && !ran.is_refused)?.result;
        let is_unchanged = self.still_hold(&conditions, first_expiry);
        (is_unchanged && !matches!(result, Err(Error::Corruption { .. }))).then_some(result)
    }

    /// Implements [`Backend::read_confirmed`](kvs_engine::Backend::read_confirmed), with the checks of
    /// [`read`](Self::read).
    pub(crate) fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        let Some(conditions) = self.conditions(Counters::of_keys(keys)) else { return false };
        let store = self.store.get();
        let options = &self.store.options;

        let mut first_expiry = u64::MAX;
        let mut source = |key: &[u8], wants_value| {
            keys::check_key(key)?;
            conditions.fence.check(key)?;
            read_key(&store, key, wants_value, &mut first_expiry)
        };
        let mut draft = Draft::new(&mut source, options.limits, options.clock.now());
        store.share_cache(&mut draft, Writing::Nothing);
        read(&mut draft);

        draft.has_only_read() && self.still_hold(&conditions, first_expiry)
    }

    /// The conditions before a read; `None` unless this member may read directly, and the read's keys are idle.
    fn conditions(&self, counters: Counters) -> Option<Conditions> {
        let term = self.serving_term().filter(|_| !counters.is_all())?;
        let fence = self.store.fence();
        let write_count = self.queue.busy.write_count_if_idle(&counters)?;
        Some(Conditions { term, fence, counters, write_count })
    }

    /// Whether a read that has ended may be answered. `first_expiry` is the earliest expiry of its keys and fields.
    fn still_hold(&self, Conditions { term, fence, counters, write_count }: &Conditions, first_expiry: u64) -> bool {
        self.queue.busy.write_count_if_idle(counters) == Some(*write_count)
            && self.store.local.term() == *term
            && fence.is_same(&self.store.fence())
            && first_expiry > self.store.options.clock.now()
    }

    /// Asks a majority, after this call, whether this member is still the leader.
    pub(crate) fn confirm(&self, report: impl FnOnce(bool) + Send + 'static) {
        let unconfirmed = Arc::clone(&self.unconfirmed);
        let Some(term) = self.serving_term() else { return report(false) };
        self.queue.push_confirmation(Box::new(move |confirmed_term| {
            report(confirmed_term == Some(term));
            drop(unconfirmed);
        }));
    }

    /// Waits for a [confirmation](Self::confirm).
    pub(crate) async fn is_confirmed(&self) -> bool {
        let (sender, confirmed) = oneshot::channel();
        self.confirm(|is_confirmed| _ = sender.send(is_confirmed));
        confirmed.await == Ok(true)
    }

    /// Checks, after this call, that this member is still the leader of `term`. This needs a log entry only if the
    /// heartbeats fail.
    pub(crate) fn confirm_term(&self, term: u64, report: impl FnOnce(Result<()>) + Send + 'static) {
        let is_in_term =
            move |position: &[u8]| serde_json::from_slice(position).is_ok_and(|it: Position| it.term == term);
        let (queue, is_current) = (Arc::clone(&self.queue), self.serving_term() == Some(term));
        self.confirm(move |is_confirmed| {
            if is_confirmed && is_current {
                return report(Ok(()));
            }
            let completion = Completion::call(move |result| match result {
                Ok(Outcome::Value(Some(position))) if is_in_term(&position) => report(Ok(())),
                result => report(result.and(Err(Error::NoLeader))),
            });
            queue.push(Work::Operation(Operation::Get { key: POSITION_KEY.to_vec() }), Origin::Local, completion);
            queue.wake();
        });
    }

    /// Shows values for gets that began before a [confirmation](Self::confirm), as long as their keys are idle and
    /// belong to this shard. The store of a leader has all that was committed at that time, and nothing uncommitted.
    pub(crate) fn show_confirmed(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let (term, store, fence) = (self.serving_term(), self.store.get(), self.store.fence());
        let may_show = |key: &&&[u8]| {
            !key.starts_with(RESERVED_PREFIX) && fence.check(key).is_ok() && self.queue.busy.is_idle(key)
        };
        if term.is_some() && term == self.serving_term() {
            // The slot may leave during the read, and some keys may be gone already.
            let keys = &keys[..keys.iter().take_while(may_show).count()];
            store.show_applied(keys, &mut |value| fence.is_same(&self.store.fence()) && show(value));
        }
    }

    /// The term in which this member may read directly.
    pub(crate) fn serving_term(&self) -> Option<u64> {
        let is_serving = |term: &u64| !self.leadership.has_handed_over(*term) && self.store.local.failure().is_none();
        self.leadership.leader_term().filter(is_serving)
    }

    pub(crate) fn has_unconfirmed_reads(&self) -> bool {
        Arc::strong_count(&self.unconfirmed) > 1
    }

    /// Fails if this member lacks the files, the disk space or the file descriptors for writes.
    pub(crate) fn check_space(&self) -> Result<()> {
        if self.store.local.lacks_files.load(Ordering::Relaxed) {
            return Err(Error::MissingFiles);
        }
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

/// Reads a key, and lowers `first_expiry` to the time at which the key or the first of its fields expires.
fn read_key(store: &KvStore, key: &[u8], wants_value: bool, first_expiry: &mut u64) -> Result<Option<Content>> {
    let content = store.load(key, wants_value)?;
    if let Some(expiry) = content.as_ref().and_then(Content::first_expiry) {
        *first_expiry = expiry.min(*first_expiry);
    }
    Ok(content)
}
