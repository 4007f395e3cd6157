//! `Waiters` queues the blocked clients of each key. A woken client runs its command again, and keeps its place until
//! the command succeeds.
//!
//! Invariants:
//! * a change wakes the oldest waiter of each of the key's [lines](Line), and all waiters that take nothing away;
//! * a waiter that leaves with an unused wake-up, or after a try that it was woken for, wakes the next one;
//! * if that one is served too, the key probably has more elements, and its next waiters get a [burst](super::bursts);
//! * a change between a command's first try and its registration wakes a waiter too.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use kvs_commands::Request;
use kvs_engine::Kind;
use kvs_engine::feed::Feed;
use kvs_protocol::link::Link;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::bursts::{Burst, Seat};

/// Keys share the time of their last change by their hash. A collision only costs one needless try.
const SLOTS: usize = 4096;
/// The time in which a follower applies an element and its waiter tries again, besides the round trips.
const YIELD_TIME: Duration = Duration::from_millis(25);

/// The blocked clients of one server.
#[derive(Default)]
pub(crate) struct Waiters {
    /// The number of the latest ticket. It serves as the clock.
    tickets: AtomicU64,
    /// The number of waiters.
    count: AtomicUsize,
    /// The number of waiters for streams. Without one, the changes of other keys take no lock.
    consumers: AtomicUsize,
    feed: Weak<Feed>,
    /// `None` on a single server.
    link: Option<Arc<Link>>,
    hasher: RandomState,
    /// See [`crowded_lines`](Self::crowded_lines).
    crowded: OnceLock<UnboundedSender<CrowdedLine>>,
    /// Taken under the feed's lock. No other lock is taken under it.
    state: Mutex<State>,
}

/// The time at which a command began, before its first try. It also gives the order of waiters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

/// The waiters of a key that compete for the same elements.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Line {
    /// Those that take elements: the consumers of the group with this name, or all that pop.
    Takers(Arc<[u8]>),
    /// Those that take nothing away, and so wake together.
    Readers,
}

/// A line whose key probably has elements for several of its waiters. None of them is woken yet.
pub(crate) struct CrowdedLine {
    /// The stored key.
    pub(crate) key: Vec<u8>,
    place: Place,
}

impl CrowdedLine {
    /// The name of the consumer group, if the key is a stream.
    pub(crate) fn group(&self) -> Option<&[u8]> {
        match &self.place {
            (kind, Line::Takers(group), _) if *kind == Kind::Stream as u8 => Some(group),
            _ => None,
        }
    }
}

/// Why a waiter tries again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Turn {
    /// A key has changed.
    #[default]
    Own,
    /// The waiter before it has left.
    Passed,
    FirstOfBurst,
    LaterInBurst,
}

/// The place of a waiter in a queue: the awaited type, the line, and the ticket.
type Place = (u8, Line, Ticket);

struct State {
    queues: HashMap<Vec<u8>, BTreeMap<Place, Arc<Signal>>>,
    /// The waiters by the number of their client.
    clients: HashMap<u64, Arc<Signal>>,
    /// When a key of each slot last changed.
    changed_at: Vec<Ticket>,
}

#[derive(Default)]
struct Signal {
    is_woken: AtomicBool,
    /// Both last until the try has ended. Last in the lock order.
    turn: Mutex<(Turn, Option<Seat>)>,
    /// Set by `CLIENT UNBLOCK`: whether the client gets an error.
    unblocked: OnceLock<bool>,
    connection: AtomicWaker,
}

/// A registered client. Dropping it ends the registration.
pub(crate) struct Waiter {
    waiters: Arc<Waiters>,
    client: u64,
    keys: Vec<Vec<u8>>,
    kind: Kind,
    place: Place,
    signal: Arc<Signal>,
    /// Whether the waiter has used a wake-up, and has not found its keys empty since.
    has_turn: bool,
}

impl Waiters {
    pub(super) fn new(feed: Option<&Arc<Feed>>, link: Option<Arc<Link>>) -> Self {
        Self { feed: feed.map(Arc::downgrade).unwrap_or_default(), link, ..Self::default() }
    }

    /// Call this before a command's first try.
    pub(crate) fn ticket(&self) -> Ticket {
        self.feed.upgrade().inspect(|feed| feed.expect_client());
        Ticket(self.tickets.fetch_add(1, Ordering::SeqCst) + 1)
    }

    /// How long a client that has yielded an element waits for the older waiter on another member.
    pub(crate) fn yield_time(&self) -> Duration {
        let group = self.link.as_ref().and_then(|link| link.group());
        YIELD_TIME + 2 * group.map(|group| group.round_trip()).unwrap_or_default()
    }

    /// Registers a client whose first try has found nothing in these keys.
    pub(crate) fn add(
        self: &Arc<Self>,
        client: u64,
        ticket: Ticket,
        keys: Vec<Vec<u8>>,
        kind: Kind,
        line: Line,
    ) -> Waiter {
        let (signal, place) = (Arc::<Signal>::default(), (kind as u8, line, ticket));
        let mut state = self.lock();
        self.consumers.fetch_add(usize::from(kind == Kind::Stream), Ordering::SeqCst);
        state.clients.insert(client, Arc::clone(&signal));
        self.count.store(state.clients.len(), Ordering::Relaxed);
        for key in &keys {
            state.queues.entry(key.clone()).or_default().insert(place.clone(), Arc::clone(&signal));
            match (state.changed_at[self.slot_of(key)] >= ticket, &place.1) {
                (true, Line::Readers) => signal.wake(),
                (true, Line::Takers(_)) => state.line(key, &place).take(1).for_each(Signal::wake),
                (false, _) => {}
            }
        }
        Waiter { waiters: Arc::clone(self), client, keys, kind, place, signal, has_turn: false }
    }

    /// Wakes the waiters of a push that is about to be queued. Their tries follow it, and so can share its commit. A try
    /// that comes too early finds nothing, and the change wakes its client again.
    #[inline]
    pub(crate) fn expect_push(&self, request: &Request) {
        if self.len() > 0 {
            request.awaited_keys().for_each(|(key, kind)| self.wake(&key, kind));
        }
    }

    /// Reports the change of a key that has this type.
    pub(super) fn wake(&self, key: &[u8], kind: Kind) {
        let slot = self.slot_of(key);
        let mut state = self.lock();
        state.changed_at[slot] = self.now();
        let Some(queue) = state.queues.get(key) else { return };
        let mut after = (kind as u8, Line::Takers(Arc::default()), Ticket(0));
        while let Some(((found, line, ticket), signal)) = queue.range((Excluded(&after), Unbounded)).next()
            && *found == kind as u8
        {
            signal.wake();
            after = (*found, line.clone(), if *line == Line::Readers { *ticket } else { Ticket(u64::MAX) });
        }
    }

    /// The lines that need a [burst](Self::begin_burst). Until the first call, their waiters are served one by one.
    pub(crate) fn crowded_lines(&self) -> UnboundedReceiver<CrowdedLine> {
        let (sender, receiver) = unbounded_channel();
        self.crowded.get_or_init(|| sender);
        receiver
    }

    /// Wakes one waiter of a line for each element, and at least one. Returns their burst if they are several.
    pub(crate) fn begin_burst(&self, CrowdedLine { key, place }: &CrowdedLine, elements: usize) -> Option<Burst> {
        let state = self.lock();
        let oldest = state.line(key, place).next()?;
        if elements < 2 || oldest.is_in_burst() {
            oldest.pass_turn();
            return None;
        }

        let (burst, seats) = Burst::new();
        let signals = state.line(key, place).take(elements).filter(|signal| !signal.is_in_burst());
        for (position, (signal, seat)) in signals.zip(seats).enumerate() {
            *signal.turn() = (if position == 0 { Turn::FirstOfBurst } else { Turn::LaterInBurst }, Some(seat));
            signal.wake();
        }
        Some(burst)
    }

    /// The seat of a client whose try belongs to a burst.
    pub(crate) fn take_seat(&self, client: u64) -> Option<Seat> {
        self.lock().clients.get(&client)?.turn().1.take()
    }

    /// Gives the next waiters of a line their turn, after one has left.
    fn pass_turn(&self, state: &State, key: &[u8], place: &Place, was_passed: bool) {
        let mut line = state.line(key, place);
        let Some(oldest) = line.next() else { return };

        let is_crowded = was_passed && !oldest.is_in_burst() && line.next().is_some();
        let report =
            |lines: &UnboundedSender<_>| lines.send(CrowdedLine { key: key.to_vec(), place: place.clone() }).is_ok();
        if !(is_crowded && self.crowded.get().is_some_and(report)) {
            oldest.pass_turn();
        }
    }

    /// Reports that a key holds no stream. Its consumers must get their error.
    pub(super) fn wake_consumers(&self, key: &[u8]) {
        if self.consumers.load(Ordering::SeqCst) > 0 {
            self.wake(key, Kind::Stream);
        }
    }

    /// Reports that any key may have changed.
    pub(crate) fn wake_all(&self) {
        let mut state = self.lock();
        state.changed_at.fill(self.now());
        state.clients.values().for_each(|signal| signal.wake());
    }

    /// Ends the wait of a client; returns whether it was blocked.
    pub(crate) fn unblock(&self, client: u64, with_error: bool) -> bool {
        let signal = self.lock().clients.get(&client).cloned();
        signal.filter(|signal| signal.unblocked.set(with_error).is_ok()).map(|it| it.connection.wake()).is_some()
    }

    pub(super) fn len(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    fn now(&self) -> Ticket {
        Ticket(self.tickets.load(Ordering::SeqCst))
    }

    fn slot_of(&self, key: &[u8]) -> usize {
        usize::try_from(self.hasher.hash_one(key) % SLOTS as u64).expect("the remainder is small")
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for State {
    fn default() -> Self {
        Self { queues: HashMap::new(), clients: HashMap::new(), changed_at: vec![Ticket(0); SLOTS] }
    }
}

impl State {
    /// The waiters in the line of a place, oldest first.
    fn line(&self, key: &[u8], (kind, line, _): &Place) -> impl Iterator<Item = &Signal> {
        let places = (*kind, line.clone(), Ticket(0))..=(*kind, line.clone(), Ticket(u64::MAX));
        self.queues.get(key).map(|queue| queue.range(places)).into_iter().flatten().map(|(_, signal)| &**signal)
    }
}

impl Signal {
    fn wake(&self) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.connection.wake();
    }

    fn pass_turn(&self) {
        if let (turn @ Turn::Own, _) = &mut *self.turn() {
            *turn = Turn::Passed;
        }
        self.wake();
    }

    fn is_in_burst(&self) -> bool {
        matches!(self.turn().0, Turn::FirstOfBurst | Turn::LaterInBurst)
    }

    fn turn(&self) -> MutexGuard<'_, (Turn, Option<Seat>)> {
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiter {
    /// Waits until the client is woken or unblocked.
    pub(crate) fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        self.signal.connection.register(context.waker());
        let is_ready = self.signal.is_woken.load(Ordering::SeqCst) || self.unblocked().is_some();
        if is_ready { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Uses the wake-up, if there is one. The caller must then try the command again.
    pub(crate) fn take_turn(&mut self) -> bool {
        let is_woken = self.signal.is_woken.swap(false, Ordering::SeqCst);
        self.has_turn |= is_woken;
        is_woken
    }

    /// Records a try that has got no element. Returns whether the waiter keeps its turn, because it has
    /// [yielded](kvs_commands::CommandResult::Blocked) an element that is due to it next. Otherwise, nothing is left for it or
    /// for the next waiter.
    pub(crate) fn end_try(&mut self, has_yielded: bool) -> bool {
        let mut turn = self.signal.turn();
        // A seat that has arrived during this try belongs to the next one.
        let ended = if turn.1.is_some() && self.signal.is_woken.load(Ordering::SeqCst) {
            Turn::Own
        } else {
            std::mem::take(&mut *turn).0
        };

        let keeps_turn = has_yielded && ended != Turn::LaterInBurst;
        self.has_turn &= keeps_turn;
        keeps_turn
    }

    /// After `CLIENT UNBLOCK`: whether the client gets an error.
    pub(crate) fn unblocked(&self) -> Option<bool> {
        self.signal.unblocked.get().copied()
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut state = self.waiters.lock();
        state.clients.remove(&self.client);
        self.waiters.count.store(state.clients.len(), Ordering::Relaxed);
        self.waiters.consumers.fetch_sub(usize::from(self.kind == Kind::Stream), Ordering::SeqCst);
        let wakes_next =
            self.place.1 != Line::Readers && (self.has_turn || self.signal.is_woken.load(Ordering::SeqCst));
        let was_passed = std::mem::take(&mut *self.signal.turn()).0 != Turn::Own;
        for key in &self.keys {
            let Some(queue) = state.queues.get_mut(key) else { continue };
            queue.remove(&self.place);
            if queue.is_empty() {
                state.queues.remove(key);
            } else if wakes_next {
                self.waiters.pass_turn(&state, key, &self.place, was_passed);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_for(waiters: &Arc<Waiters>, ticket: Ticket, kind: Kind) -> Waiter {
        waiters.add(ticket.0, ticket, vec![b"key".to_vec()], kind, Line::Takers(Arc::default()))
    }

    #[test]
    fn an_entry_wakes_all_readers_and_one_consumer_of_each_group() {
        let (waiters, group) = (Arc::<Waiters>::default(), |name: &str| Line::Takers(name.as_bytes().into()));
        let mut all = [group("a"), Line::Readers, group("b"), group("a"), Line::Readers, group("b")].map(|line| {
            let ticket = waiters.ticket();
            waiters.add(ticket.0, ticket, vec![b"key".to_vec()], Kind::Stream, line)
        });
        waiters.wake(b"key", Kind::Stream);
        assert_eq!(all.each_mut().map(Waiter::take_turn), [true, true, true, false, true, false]);
        let [first, _, _, mut second, _, mut other] = all;
        drop(first);
        assert!(second.take_turn() && !other.take_turn());
    }

    #[test]
    fn the_feed_expects_a_client_before_its_first_try() {
        let (feed, (sender, expected)) = (Arc::<Feed>::default(), std::sync::mpsc::channel());
        feed.when_client_is_expected(move || sender.send(()).unwrap());
        Waiters::new(Some(&feed), None).ticket();
        assert_eq!(expected.try_recv(), Ok(()));
    }

    #[test]
    fn a_change_before_the_registration_is_not_lost() {
        let waiters = Arc::<Waiters>::default();
        let ticket = waiters.ticket();
        waiters.wake(b"key", Kind::List);
        assert!(wait_for(&waiters, ticket, Kind::List).take_turn());
        assert!(!wait_for(&waiters, waiters.ticket(), Kind::List).take_turn());
    }

    #[test]
    fn the_oldest_waiter_for_the_type_wakes_and_passes_its_turn_on() {
        let waiters = Arc::<Waiters>::default();
        let [mut other, first, mut second, mut third] = [Kind::SortedSet, Kind::List, Kind::List, Kind::List]
            .map(|kind| wait_for(&waiters, waiters.ticket(), kind));
        waiters.wake(b"key", Kind::List);
        assert!(!other.take_turn() && !second.take_turn());
        drop(first);
        assert!(second.take_turn() && !third.take_turn());
        drop(second);
        assert!(third.take_turn());
    }
}
