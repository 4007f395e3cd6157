//! Records the operations of concurrent callers on keys, and checks that the history is linearizable: some sequential
//! order of the operations must explain the results.
//!
//! The search uses the algorithm of Wing and Gong ("Testing and verifying concurrent objects", 1993), with Lowe's cache
//! of visited configurations. Keys are checked one by one, because linearizability is compositional. The exception is a
//! history with multi-key batches, where all keys are checked as one object.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::Condition;

/// An operation with its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Set(Vec<u8>),
    Got(Option<Vec<u8>>),
    Removed,
    NotFound,
    /// A removal whose result does not say whether the key existed.
    Cleared,
    /// A take and the value that it returned; `None` if the key was missing.
    Took(Option<Vec<u8>>),
    /// A conditional set, and whether it stored the value.
    SetIf(Condition, Vec<u8>, bool),
    /// A conditional set, and the old value that it returned.
    Swapped(Condition, Vec<u8>, Option<Vec<u8>>),
    /// An addition: the amount, and the sum if the store returned one. A missing key counts as zero.
    Added(i64, Option<i64>),
    /// A compare-and-swap: the expected value, the new value (`None` removes the key), and whether it succeeded.
    Compared(Vec<u8>, Option<Vec<u8>>, bool),
}

/// An atomic operation: an action on one key or, in a batch, on several.
pub type Step = Vec<(&'static str, Action)>;

/// A `Step`, with the times at which it was called and returned.
#[derive(Debug, Clone)]
pub struct Event {
    pub called: u64,
    pub answered: u64,
    pub step: Step,
    /// Whether a crash interrupted the operation. If so, `answered` is the time of the crash, and the operation took
    /// effect either before the crash or never.
    pub optional: bool,
}

/// Collects the events of all keys.
#[derive(Debug, Default)]
pub struct Recorder {
    /// A logical clock: each call and each result gets the next number.
    clock: AtomicU64,
    events: Mutex<HashMap<&'static str, Vec<Event>>>,
}

impl Recorder {
    /// Runs an operation and records the times of its call and its result.
    pub fn record(&self, key: &'static str, action: impl FnOnce() -> Action) {
        let called = self.clock.fetch_add(1, Ordering::SeqCst);
        let action = action();
        let answered = self.clock.fetch_add(1, Ordering::SeqCst);
        self.events.lock().expect("no thread panics while holding the lock").entry(key).or_default().push(Event {
            called,
            answered,
            step: vec![(key, action)],
            optional: false,
        });
    }

    /// Whether some order of the events of `key` explains all their results. The key is initially missing.
    pub fn is_linearizable(&self, key: &str) -> bool {
        let events = self.events.lock().expect("no thread panics while holding the lock");
        events.get(key).is_none_or(|events| is_explained(events))
    }
}

/// The current value of each existing key.
type Values<'a> = BTreeMap<&'a str, Cow<'a, [u8]>>;

/// Whether some order of `events` explains all their results. All keys are initially missing.
pub fn is_explained(events: &[Event]) -> bool {
    search(events, 0, &Values::new(), &mut HashSet::new())
}

/// Whether some order of the remaining events explains their results, starting from `values`. `done` is a bit mask of
/// the events that are already ordered.
fn search<'a>(events: &'a [Event], done: u128, values: &Values<'a>, seen: &mut HashSet<(u128, Values<'a>)>) -> bool {
    assert!(events.len() < 128, "a history must fit a 128-bit mask");
    let open = || events.iter().enumerate().filter(|(index, _)| done >> index & 1 == 0);
    // An event can come next only if it was called before any other remaining event returned.
    let Some(first_response) = open().filter(|(_, event)| !event.optional).map(|(_, event)| event.answered).min()
    else {
        return true;
    };
    if !seen.insert((done, values.clone())) {
        return false;
    }
    // Try optional events last, because each of them doubles the search space.
    let ready = |optional| open().filter(move |(_, event)| event.optional == optional && event.called < first_response);
    ready(false).chain(ready(true)).any(|(index, event)| {
        // If `event` was called after a crash, the operations that the crash interrupted can't take effect later. So
        // mark the interrupted operations as done.
        let too_late = open().filter(|(_, other)| other.optional && other.answered < event.called);
        let done = too_late.fold(done | 1 << index, |done, (index, _)| done | 1 << index);
        let mut next = values.clone();
        event.step.iter().all(|(key, action)| apply(&mut next, key, action)) && search(events, done, &next, seen)
    })
}

/// Applies `action` to `key`. Returns whether the action's recorded result is consistent with the key's previous value.
fn apply<'a>(values: &mut Values<'a>, key: &'a str, action: &'a Action) -> bool {
    let value = values.get(key).map(Cow::as_ref);
    // `left` is the key's new state: `None` if the key is unchanged, and `Some(None)` if it is removed.
    let leaves = |new: &'a [u8]| Some(Some(Cow::Borrowed(new)));
    let (fits, left) = match action {
        Action::Set(new) => (true, leaves(new)),
        Action::Got(got) => (got.as_deref() == value, None),
        Action::Removed => (value.is_some(), Some(None)),
        Action::NotFound => (value.is_none(), None),
        Action::Cleared => (true, Some(None)),
        Action::Took(taken) => (taken.as_deref() == value, Some(None)),
        Action::SetIf(condition, new, stored) => {
            (condition.holds(value.is_some()) == *stored, if *stored { leaves(new) } else { None })
        }
        Action::Swapped(condition, new, old) => {
            (old.as_deref() == value, if condition.holds(value.is_some()) { leaves(new) } else { None })
        }
        Action::Compared(old, new, done) => {
            let left = if *done { Some(new.as_deref().map(Cow::Borrowed)) } else { None };
            ((value == Some(&old[..])) == *done, left)
        }
        Action::Added(by, returned) => {
            let old = value.map_or(Some(0), |value| std::str::from_utf8(value).ok()?.parse::<i64>().ok());
            let Some(sum) = old.and_then(|old| old.checked_add(*by)) else { return false };
            (returned.is_none_or(|returned| returned == sum), Some(Some(Cow::Owned(sum.to_string().into_bytes()))))
        }
    };
    match left {
        Some(Some(new)) => drop(values.insert(key, new)),
        Some(None) => drop(values.remove(key)),
        None => {}
    }
    fits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(called: u64, answered: u64, action: Action) -> Event {
        Event { called, answered, step: vec![("key", action)], optional: false }
    }

    fn explains(events: &[Event]) -> bool {
        is_explained(events)
    }

    /// An operation that a crash interrupted.
    fn lost(called: u64, crashed: u64, action: Action) -> Event {
        Event { optional: true, ..event(called, crashed, action) }
    }

    fn set(value: &str) -> Action {
        Action::Set(value.into())
    }

    fn got(value: &str) -> Action {
        Action::Got(Some(value.into()))
    }

    #[test]
    fn overlapping_calls_may_take_either_order() {
        let overlapping = [event(0, 3, set("a")), event(1, 2, Action::Got(None)), event(4, 5, got("a"))];
        assert!(explains(&overlapping));
    }

    #[test]
    fn stale_read_is_rejected() {
        assert!(!explains(&[event(0, 1, set("a")), event(2, 3, set("b")), event(4, 5, got("a"))]));
        assert!(!explains(&[event(0, 1, set("a")), event(2, 3, Action::Got(None))]));
    }

    #[test]
    fn two_successful_removals_of_one_set_are_rejected() {
        let twice = [event(0, 1, set("a")), event(2, 5, Action::Removed), event(3, 4, Action::Removed)];
        assert!(!explains(&twice));
        let once = [event(0, 1, set("a")), event(2, 5, Action::Removed), event(3, 4, Action::NotFound)];
        assert!(explains(&once));
    }

    #[test]
    fn double_set_if_missing_and_double_take_are_rejected() {
        let nx = |value: &str, stored| Action::SetIf(Condition::Missing, value.into(), stored);
        assert!(explains(&[event(0, 3, nx("a", true)), event(1, 2, nx("b", false))]));
        assert!(!explains(&[event(0, 3, nx("a", true)), event(1, 2, nx("b", true))]));
        let took = |value: Option<&str>| Action::Took(value.map(Into::into));
        assert!(explains(&[event(0, 1, set("a")), event(2, 5, took(Some("a"))), event(3, 4, took(None))]));
        assert!(!explains(&[event(0, 1, set("a")), event(2, 5, took(Some("a"))), event(3, 4, took(Some("a")))]));
        let swap = |value: &str, old: &str| Action::Swapped(Condition::Always, value.into(), Some(old.into()));
        assert!(explains(&[event(0, 1, set("a")), event(2, 5, swap("b", "a")), event(3, 4, swap("c", "b"))]));
        assert!(!explains(&[event(0, 1, set("a")), event(2, 5, swap("b", "a")), event(3, 4, swap("c", "a"))]));
    }

    #[test]
    fn lost_addition_and_wrong_comparison_are_rejected() {
        let add = |by, sum| Action::Added(by, Some(sum));
        assert!(explains(&[event(0, 3, add(1, 3)), event(1, 2, add(2, 2)), event(4, 5, got("3"))]));
        assert!(!explains(&[event(0, 3, add(1, 1)), event(1, 2, add(2, 2))]));
        assert!(explains(&[lost(0, 1, Action::Added(1, None)), event(2, 3, add(2, 3))]));
        let compare = |old: &str, new: Option<&str>, done| Action::Compared(old.into(), new.map(Into::into), done);
        let set_and = |next| explains(&[event(0, 1, set("a")), event(2, 3, next), event(4, 5, Action::Got(None))]);
        assert!(set_and(compare("a", None, true)));
        assert!(!set_and(compare("b", None, true)) && !set_and(compare("a", None, false)));
        assert!(!set_and(compare("a", Some("b"), true)));
    }

    #[test]
    fn non_monotonic_reads_are_rejected() {
        let back = [event(0, 9, set("a")), event(1, 2, got("a")), event(3, 4, Action::Got(None))];
        assert!(!explains(&back));
    }

    #[test]
    fn clear_applies_whether_or_not_the_key_exists() {
        let clears = [event(0, 1, Action::Cleared), event(2, 3, set("a")), event(4, 5, Action::Cleared)];
        let then = |action| [&clears[..], &[event(6, 7, action)]].concat();
        assert!(explains(&then(Action::Got(None))) && !explains(&then(got("a"))));
    }

    #[test]
    fn partial_batch_is_rejected() {
        let batch = |called: u64, answered: u64, value: &str| Event {
            step: vec![("one", set(value)), ("two", set(value))],
            ..event(called, answered, set(value))
        };
        let read = |called: u64, key: &'static str, value: &str| Event {
            step: vec![(key, got(value))],
            ..event(called, called + 1, got(value))
        };
        let then = |two: &str| [batch(0, 1, "a"), batch(2, 9, "b"), read(3, "one", "b"), read(5, "two", two)];
        assert!(explains(&then("b")) && !explains(&then("a")));
    }

    #[test]
    fn write_interrupted_by_a_crash_is_applied_at_once_or_never() {
        let set_and_lost = [event(0, 1, set("a")), lost(2, 5, set("b"))];
        let then = |action| [&set_and_lost[..], &[event(6, 7, action)]].concat();
        assert!(explains(&then(got("a"))) && explains(&then(got("b"))));
        assert!(!explains(&then(Action::Got(None))));
        let mut late = then(got("a"));
        late.push(event(8, 9, got("b")));
        assert!(!explains(&late), "the interrupted write took effect after a later read");
    }

    #[test]
    fn value_read_before_a_crash_must_survive_it() {
        let shown = [lost(0, 5, set("a")), event(1, 2, got("a")), event(6, 7, Action::Got(None))];
        assert!(!explains(&shown));
    }
}
