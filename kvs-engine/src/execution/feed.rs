//! `Feed` reports the durable changes and the messages of a store. It passes each event to one [`Listener`], which
//! wakes blocked clients and delivers messages. It also keeps the recent changes in a ring, from which watchers read.
//!
//! Invariants:
//! * an event is released only after its request is durable;
//! * the events of one key are released in the order of its writes;
//! * the listener receives every event, so only a watcher can fall behind.

mod event;
mod history;
mod watches;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

pub use super::cause::Cause;
pub use event::Event;
pub use history::{Entry, Position, Reading};
pub use watches::{RunningWatch, WatchedKeys, Watches};

use self::history::History;
use crate::execution::draft::{Change, Held};
use crate::execution::write_rules::WriteRules;
use crate::interface::completion::Completion;
use crate::interface::database::is_internal;
use crate::interface::kind::Kind;
use crate::system::random::random_id;
use crate::system::sync::Lock as _;

/// Receives the events of a feed. The methods run on the threads that commit, so they must not block, and must not call
/// the feed or the engine.
pub trait Listener: Send + Sync + 'static {
    /// Receives the events of one request, or of one entry of a group's log.
    fn receive(&self, events: &[Event]);

    /// Reports that the next events belong to the entry of a group's log with this index.
    fn begin_entry(&self, _index: u64) {}

    /// Reports that an unknown number of events was skipped.
    fn gap(&self);

    /// Whether a client waits for events.
    fn has_clients(&self) -> bool {
        true
    }
}

/// The events of a store.
#[derive(Default)]
pub struct Feed {
    /// What each write must do besides changing its keys.
    pub write_rules: WriteRules,
    /// The prefixes under which the events of paged strings have their values.
    pub watches: Arc<Watches>,
    wants_strings: AtomicBool,
    listener: OnceLock<Arc<dyn Listener>>,
    on_expected_client: OnceLock<Box<dyn Fn() + Send + Sync>>,
    /// Taken under the key locks, and held while the listener runs. No I/O happens under it.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The events of each request that is not released yet; `None` until the request has finished.
    reserved: VecDeque<Option<Vec<Event>>>,
    /// The number of requests that have left `reserved`.
    released: u64,
    /// `None` on a single server before the first watch, and on a member before its first entry.
    history: Option<History>,
}

impl Feed {
    /// Whether the changes of strings and the removals are events too.
    #[inline]
    #[must_use]
    pub(crate) fn wants_strings(&self) -> bool {
        self.wants_strings.load(Ordering::Relaxed)
    }

    /// Makes the changes of strings and the removals events too, from now on, for an [expected](Self::expect_client)
    /// client.
    pub fn keep_strings(&self) {
        self.wants_strings.store(true, Ordering::SeqCst);
        self.expect_client();
    }

    /// Reports that a client is about to wait for changes. A follower without such clients gets its changes late.
    pub fn expect_client(&self) {
        self.on_expected_client.get().inspect(|report| report());
    }

    /// Sets the receiver of [`expect_client`](Self::expect_client). Only the first call has an effect.
    pub fn when_client_is_expected(&self, report: impl Fn() + Send + Sync + 'static) {
        self.on_expected_client.get_or_init(|| Box::new(report));
    }

    /// See [`Listener::has_clients`].
    #[must_use]
    pub fn has_clients(&self) -> bool {
        self.listener.get().is_some_and(|listener| listener.has_clients())
    }

    /// The events for the effects of a request. `expired` has the keys that the request found expired.
    #[must_use]
    pub fn events_of(&self, changes: &[Change], expired: &[Vec<u8>], messages: &[(Vec<u8>, Vec<u8>)]) -> Vec<Event> {
        let wants_strings = self.wants_strings();
        let is_collection = |held: &Held| held.kind != Kind::String;
        let without_head =
            |held: &Held| if is_collection(held) { Held { value: Vec::new(), ..*held } } else { held.clone() };
        let mut expired: Vec<&Vec<u8>> = expired.iter().collect();
        expired.sort_unstable();
        let changes = changes
            .iter()
            .filter(|(key, held)| (wants_strings || held.as_ref().is_some_and(is_collection)) && !is_internal(key))
            .map(|(key, held)| Event::Change {
                key: key.clone(),
                held: held.as_ref().map(without_head),
                cause: if expired.binary_search(&key).is_ok() { Cause::Expiry } else { Cause::Request },
            });
        let messages = messages.iter().cloned().map(|(channel, payload)| Event::Message { channel, payload });
        changes.chain(messages).collect()
    }

    /// Reserves a place for the events of a request on a single server. Call it under the request's key locks. The
    /// returned completion releases the events, unless it gets an error.
    #[must_use]
    pub fn when_durable(self: &Arc<Self>, events: Vec<Event>, completion: Completion) -> Completion {
        if events.is_empty() {
            return completion;
        }
        let mut state = self.state.locked();
        let place = state.released + state.reserved.len() as u64;
        state.reserved.push_back(None);
        drop(state);
        let feed = Arc::clone(self);
        Completion::call(move |result| {
            feed.release(place, if result.is_ok() { events } else { Vec::new() });
            completion.complete(result);
        })
    }

    /// Reports that a member has applied an entry of its group's log. Call it for every entry.
    pub fn append_entry(&self, group: &str, index: u64, events: Vec<Event>) {
        let mut state = self.state.locked();
        if !state.history.as_ref().is_some_and(|history| history.continues_with(group, index)) {
            state.history = Some(History::new(group, index));
        }
        if let Some(listener) = self.listener.get() {
            listener.begin_entry(index);
        }
        self.announce(&mut state, index, events);
    }

    /// Reports that a member has skipped entries, because it has installed a snapshot.
    pub fn gap(&self) {
        let mut state = self.state.locked();
        state.history = None;
        if let Some(listener) = self.listener.get() {
            listener.gap();
        }
    }

    /// Ends all watches at the next entry, because keys have come or gone without events.
    pub fn forget_history(&self) {
        self.state.locked().history = None;
    }

    /// Sets the listener. Only the first call has an effect.
    pub fn listen(&self, listener: Arc<dyn Listener>) {
        self.listener.get_or_init(|| listener);
    }

    /// Makes a single server keep its changes from now on, unless it already does.
    pub fn start_history(&self) {
        let mut state = self.state.locked();
        let next_index = state.released;
        let start_id = || format!("{:016x}", random_id());
        state.history.get_or_insert_with(|| History::new(&start_id(), next_index));
    }

    /// The position after the latest change; `None` while there is no history.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        self.state.locked().history.as_ref().map(History::end)
    }

    /// Reads some of the changes after a position; `None` while there is no history.
    #[must_use]
    pub fn read(&self, after: &Position) -> Option<Reading> {
        self.state.locked().history.as_ref().map(|history| history.read(after))
    }

    /// Fills a reserved place, and announces all requests before the first one that has not finished.
    fn release(&self, place: u64, events: Vec<Event>) {
        let mut state = self.state.locked();
        let offset = usize::try_from(place - state.released).expect("the place is in the queue");
        debug_assert!(state.reserved[offset].is_none(), "each place is released once");
        state.reserved[offset] = Some(events);
        while let Some(events) = state.reserved.front_mut().and_then(Option::take) {
            let index = state.released;
            state.reserved.pop_front();
            state.released += 1;
            self.announce(&mut state, index, events);
        }
    }

    fn announce(&self, state: &mut State, index: u64, events: Vec<Event>) {
        if let Some(listener) = self.listener.get() {
            listener.receive(&events);
        }
        if let Some(history) = &mut state.history {
            history.append(index, events);
        }
    }
}

impl std::fmt::Debug for Feed {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Feed").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Error;
    use crate::interface::operation::Outcome;

    fn set(key: &str, bytes: usize) -> Event {
        Event::Change { key: key.into(), held: Some(Held::new(vec![b'v'; bytes], None)), cause: Cause::Request }
    }

    /// The changes after a position, each with its own position; `None` if they are no longer known.
    fn changes(feed: &Feed, after: &Position) -> Option<Vec<(Position, Event)>> {
        let Reading::Entries { entries, .. } = feed.read(after).unwrap() else { return None };
        let changes = entries.iter().flat_map(|entry| entry.changes_after(after));
        Some(changes.map(|(position, event)| (position, event.clone())).collect())
    }

    #[test]
    fn events_are_released_in_the_order_of_their_places_and_only_if_stored() {
        let feed = Arc::new(Feed::default());
        feed.start_history();
        let start = feed.position().unwrap();
        let [a, b, c] = ["a", "b", "c"].map(|key| feed.when_durable(vec![set(key, 1)], Completion::call(drop)));
        c.complete(Ok(Outcome::Done));
        b.complete(Err(Error::NoSpace));
        assert_eq!(changes(&feed, &start), Some(Vec::new()));
        a.complete(Ok(Outcome::Done));
        let events: Vec<Event> = changes(&feed, &start).unwrap().into_iter().map(|(_, event)| event).collect();
        assert_eq!(events, [set("a", 1), set("c", 1)]);
    }

    #[test]
    fn a_position_resumes_on_a_member_that_was_behind() {
        let (ahead, behind) = (Feed::default(), Feed::default());
        let apply = |feed: &Feed, index| feed.append_entry("group", index, vec![set("a", 1), set("b", 1)]);
        apply(&ahead, 7);
        apply(&behind, 7);
        let start = ahead.position().unwrap();
        apply(&ahead, 8);
        let seen = changes(&ahead, &start).unwrap();
        let resumed = Position::parse(&seen[0].0.to_string()).unwrap();
        assert_eq!(changes(&behind, &resumed), Some(Vec::new()));
        apply(&behind, 8);
        assert_eq!(changes(&behind, &resumed).unwrap(), seen[1..]);

        behind.gap();
        apply(&behind, 20);
        assert_eq!(changes(&behind, &resumed), None);
    }

    #[test]
    fn the_ring_drops_its_oldest_changes() {
        let feed = Feed::default();
        feed.append_entry("group", 1, Vec::new());
        let start = feed.position().unwrap();
        feed.append_entry("group", 2, vec![set("a", kvs_memory::caps::HISTORY.bytes())]);
        let middle = changes(&feed, &start).unwrap().remove(0).0;
        feed.append_entry("group", 3, vec![set("b", 1)]);
        assert_eq!(changes(&feed, &start), None);
        assert_eq!(changes(&feed, &middle).unwrap().len(), 1);
        assert_eq!(changes(&feed, &Position::parse("other:3:0").unwrap()), None);
    }
}
