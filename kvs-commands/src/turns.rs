//! `Turns` lets the blocked clients of several members take elements in the order in which they began to wait.
//!
//! Each member wakes its oldest waiter, and the one on the leader would always be first. So the leader keeps a *line* of
//! the clients that have found a key empty. A client that would take one of a few elements *yields* if the line begins
//! with a client of another member. It then waits, and soon makes an [overdue](AttemptCause::Overdue) try, which never
//! yields.
//!
//! Invariant: the lines decide only who gets an element, so a new leader may begin without them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_memory::caps;
use kvs_protocol::forwarded::{Attempt, AttemptCause};

/// The memory of one place. Beyond their cap, all lines are forgotten.
const PLACE_BYTES: usize = 128;

/// Names the line of a key, or of a consumer group in it. A collision only delays an element until an overdue try.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Line(u64);

impl Line {
    pub(crate) fn of(stored_key: &[u8], group: Option<&[u8]>) -> Self {
        let mut hasher = DefaultHasher::new();
        (stored_key, group).hash(&mut hasher);
        Self(hasher.finish())
    }
}

/// One try of a client.
#[derive(Clone, Copy)]
pub(crate) struct Try {
    pub(crate) client: u64,
    pub(crate) attempt: Attempt,
    /// The time, in milliseconds since 1970.
    pub(crate) now: u64,
}

/// The order of the blocked clients of a group.
#[derive(Default)]
pub struct Turns(Mutex<Lines>);

#[derive(Default)]
struct Lines {
    /// The waiters of each line, by their tickets.
    places: BTreeMap<(Line, u64), Waiter>,
    /// The places of each client.
    waits: BTreeMap<u64, Places>,
    /// The time at which each client times out, and that client.
    timeouts: BTreeSet<(u64, u64)>,
    last_ticket: u64,
}

struct Places {
    ticket: u64,
    until: u64,
    lines: Vec<Line>,
    /// Whether the client got the ticket at its first try. After a failover, it gets one later, behind newer clients.
    is_from_arrival: bool,
}

#[derive(Clone, Copy)]
struct Waiter {
    client: u64,
    member: u64,
    /// When the client times out, in milliseconds since 1970.
    until: u64,
}

impl Turns {
    /// Whether a client must leave the next element of a line to another one.
    pub(crate) fn must_yield(&self, Try { client, attempt, now }: Try, line: Line) -> bool {
        let all = &mut *self.lock();
        // A member wakes its oldest waiter, so the older ones of that member have gone.
        if attempt.cause != AttemptCause::Sent && all.waits.get(&client).is_some_and(|wait| wait.is_from_arrival) {
            while let Some(gone) = all.first(line, now).filter(|it| it.member == attempt.member && it.client != client)
            {
                all.remove(gone.client);
            }
        }
        let first = all.first(line, now);
        attempt.cause != AttemptCause::Overdue && first.is_some_and(|first| first.member != attempt.member)
    }

    /// Records a try that has found nothing, or has yielded. A client that waits already keeps its place.
    pub(crate) fn wait(&self, Try { client, attempt, now }: Try, lines: Vec<Line>, timeout: Option<Duration>) {
        let all = &mut *self.lock();
        if attempt.cause != AttemptCause::Sent && all.waits.contains_key(&client) {
            return;
        }
        all.remove(client);
        all.remove_timed_out(now);
        if all.places.len() * PLACE_BYTES >= caps::WAITING_ORDER.bytes() {
            *all = Lines::default();
        }
        let timeout_ms = timeout.and_then(|timeout| timeout.as_millis().try_into().ok()).unwrap_or(u64::MAX);
        let waiter = Waiter { client, member: attempt.member, until: now.saturating_add(timeout_ms) };
        all.last_ticket += 1;
        for line in &lines {
            all.places.insert((*line, all.last_ticket), waiter);
        }
        let is_from_arrival = attempt.cause == AttemptCause::Sent;
        all.waits.insert(client, Places { ticket: all.last_ticket, until: waiter.until, lines, is_from_arrival });
        all.timeouts.insert((waiter.until, client));
    }

    /// Records a try that has ended the command. `sources` has the lines that it has taken from. A woken client uses up
    /// the first place there. If that belongs to another member, its waiters are probably gone, and lose their places.
    pub(crate) fn leave(&self, Try { client, attempt, now }: Try, sources: &[Line]) {
        let all = &mut *self.lock();
        for line in sources.iter().filter(|_| attempt.cause != AttemptCause::Sent) {
            match all.first(*line, now) {
                Some(first) if first.member == attempt.member => all.remove(first.client),
                Some(first) => all.remove_waiters(*line, |waiter| waiter.member == first.member),
                None => {}
            }
        }
        all.remove(client);
    }

    /// Forgets the waiters of keys that have many elements.
    pub(crate) fn dissolve(&self, lines: &[Line]) {
        let all = &mut *self.lock();
        for line in lines {
            all.remove_waiters(*line, |_| true);
        }
    }

    /// Whether a line begins with another client.
    pub(crate) fn has_older_waiter(&self, Try { client, now, .. }: Try, line: Line) -> bool {
        self.lock().first(line, now).is_some_and(|first| first.client != client)
    }

    /// The number of places of all clients.
    #[must_use]
    pub fn places(&self) -> usize {
        self.lock().places.len()
    }

    /// The ids of the clients that have a place.
    #[must_use]
    pub fn clients(&self) -> Vec<u64> {
        self.lock().waits.keys().copied().collect()
    }

    /// Forgets a client that has disconnected.
    pub fn forget(&self, client: u64) {
        self.lock().remove(client);
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lines {
    fn waiters(&self, line: Line) -> impl Iterator<Item = Waiter> {
        self.places.range((line, 0)..=(line, u64::MAX)).map(|(_, waiter)| *waiter)
    }

    /// The oldest waiter that has not timed out.
    fn first(&mut self, line: Line, now: u64) -> Option<Waiter> {
        loop {
            let first = self.waiters(line).next()?;
            if first.until > now {
                return Some(first);
            }
            self.remove(first.client);
        }
    }

    fn remove_timed_out(&mut self, now: u64) {
        while let Some(&(until, client)) = self.timeouts.first()
            && until <= now
        {
            self.remove(client);
        }
    }

    fn remove(&mut self, client: u64) {
        let Some(Places { ticket, until, lines, .. }) = self.waits.remove(&client) else { return };
        self.timeouts.remove(&(until, client));
        for line in lines {
            self.places.remove(&(line, ticket));
        }
    }

    fn remove_waiters(&mut self, line: Line, is_chosen: impl Fn(&Waiter) -> bool) {
        let chosen: Vec<Waiter> = self.waiters(line).filter(is_chosen).collect();
        for waiter in chosen {
            self.remove(waiter.client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use AttemptCause::{Overdue, Sent, Woken};

    /// The tens of a client are its member.
    fn try_of(client: u64, cause: AttemptCause) -> Try {
        Try { client, attempt: Attempt { member: client / 10, cause }, now: 0 }
    }

    fn waiting(clients: &[u64], timeout: Option<Duration>) -> (Turns, Line) {
        let (turns, line) = (Turns::default(), Line::of(b"jobs", None));
        for client in clients {
            turns.wait(try_of(*client, Sent), vec![line], timeout);
        }
        (turns, line)
    }

    #[test]
    fn only_the_member_of_the_oldest_waiter_takes_the_next_element() {
        let (turns, line) = waiting(&[20, 10, 30], None);
        let yields = || [10, 20, 30].map(|client| turns.must_yield(try_of(client, Woken), line));
        assert_eq!(yields(), [true, false, true]);
        turns.wait(try_of(10, Woken), vec![line], None);
        turns.leave(try_of(20, Woken), &[line]);
        turns.wait(try_of(20, Sent), vec![line], None);
        assert_eq!(yields(), [false, true, true]);
    }

    #[test]
    fn a_waiter_does_not_inherit_the_place_of_one_that_has_gone() {
        let (turns, line) = waiting(&[20, 10, 21], None);
        assert!(turns.must_yield(try_of(21, Woken), line) && !turns.must_yield(try_of(10, Woken), line));
    }

    #[test]
    fn a_waiter_from_before_a_failover_uses_up_only_one_place_of_its_member() {
        let (turns, line) = waiting(&[21, 22, 10], None);
        turns.wait(try_of(20, Woken), vec![line], None);
        assert!(!turns.must_yield(try_of(20, Woken), line));
        turns.leave(try_of(20, Woken), &[line]);
        assert!(turns.must_yield(try_of(10, Woken), line));
    }

    #[test]
    fn the_waiters_of_a_dead_member_delay_only_one_element() {
        let (turns, line) = waiting(&[20, 10, 21, 11], None);
        assert!(turns.must_yield(try_of(10, Woken), line) && !turns.must_yield(try_of(10, Overdue), line));
        turns.leave(try_of(10, Overdue), &[line]);
        assert!(!turns.must_yield(try_of(11, Woken), line));
    }

    #[test]
    fn the_next_wait_for_any_key_frees_the_places_of_clients_that_have_timed_out() {
        let (turns, _) = waiting(&[20, 21], Some(Duration::from_secs(1)));
        turns.wait(Try { now: 1_000, ..try_of(10, Sent) }, vec![Line::of(b"other", None)], None);
        assert_eq!((turns.clients(), turns.places()), (vec![10], 1));
    }

    #[test]
    fn a_waiter_that_has_timed_out_delays_nothing() {
        let (turns, line) = waiting(&[20], Some(Duration::from_secs(1)));
        let yields_at = |now| turns.must_yield(Try { now, ..try_of(10, Sent) }, line);
        assert_eq!([999, 1_000].map(yields_at), [true, false]);
    }
}
