//! Tests linearizability across power losses, with many threads on few keys.
//!
//! Invariants:
//! - If an operation returned before a crash, its effect survives the crash. Any value that a read returned is also
//!   durable.
//! - If a crash interrupted an operation, the operation took effect either before the crash or never.
//! - A batch counts as one operation on all its keys.
//! - A scan counts as one operation per key, in any order.
//!
//! The checker is in `kvs_testing::history`. The contract tests use the same checker without crashes.

use crate::support;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Condition, Error, Expected, Expiry, KvStore, KvsEngine, Mutation, Operation, Outcome};
use kvs_testing::history::{Action, Event, Step, is_explained};
use kvs_testing::sized;
use kvs_testing::{EngineCalls as _, FlushCalls as _};
use support::slow::Slow;
use support::{Random, figure, tiny, wait_until};

/// The test with batches checks `histories() / BATCHED_SHARE` histories.
const BATCHED_SHARE: u64 = 3;
/// Number of crashes in each history.
const CRASHES: u64 = 3;
const WORKERS: u64 = 5;
/// With batches, the checker treats all keys as one object. Fewer threads keep a history below the checker's limit of
/// 128 events, and keep the search fast.
const BATCHING_WORKERS: u64 = 3;
const ACTIONS: u64 = 6;
const KEYS: [&str; 2] = ["even", "odd"];
/// The size of a filler value, in bytes. The filler makes a batch span several sectors of the log.
const FILLER_BYTES: usize = 1_400;

/// The next operation of a worker.
#[derive(Debug, Clone)]
enum Request {
    Get(&'static str),
    /// Reads a key with `show_values`. If that call does not deliver a result, falls back to a get.
    Show(&'static str),
    Set(&'static str, Vec<u8>),
    SetIf(&'static str, Condition, Vec<u8>),
    Remove(&'static str),
    Take(&'static str),
    Add(&'static str, i64),
    /// Compare-and-swap: reads a key, then sets or removes it if its value is unchanged.
    Compare(&'static str, Option<Vec<u8>>),
    /// A batch of sets and removals. The second field is the size in bytes of a filler value, inserted after the first
    /// mutation.
    Batch(Step, usize),
    Scan,
    Clear,
}

/// Chooses a worker's next operation. The second argument is the value to use if the operation is a write.
type Choice = fn(&mut Random, Vec<u8>) -> Request;

impl Request {
    /// Chooses an operation on one key.
    fn single(random: &mut Random, value: Vec<u8>) -> Self {
        let key = KEYS[random.index(KEYS.len())];
        match random.below(11) {
            0 => Self::Get(key),
            1 => Self::Show(key),
            2 => Self::Remove(key),
            3 => Self::Take(key),
            4 => Self::SetIf(key, Condition::Missing, value),
            5 => Self::SetIf(key, Condition::Present, value),
            6 => Self::Add(key, 1),
            7 => Self::Compare(key, Some(value)),
            8 => Self::Compare(key, None),
            _ => Self::Set(key, value),
        }
    }

    /// Chooses an operation on all keys with a probability of 50%, and otherwise an operation on one key.
    fn any(random: &mut Random, value: Vec<u8>) -> Self {
        match random.below(12) {
            0 => Self::Scan,
            1 => Self::Clear,
            2..6 => {
                let filler_bytes = if random.below(2) == 0 { 0 } else { FILLER_BYTES };
                let step = KEYS.map(|key| match random.below(3) {
                    0 => (key, Action::Cleared),
                    _ => (key, Action::Set(value.clone())),
                });
                Self::Batch(step.into(), filler_bytes)
            }
            _ => Self::single(random, value),
        }
    }

    /// The steps to record if a crash interrupted this operation before the operation returned.
    fn steps(self) -> Vec<Step> {
        match self {
            Self::Get(_) | Self::Show(_) | Self::Scan => Vec::new(),
            Self::Add(key, by) => vec![vec![(key, Action::Added(by, None))]],
            // If an interrupted set took effect, it stored its value.
            Self::Set(key, value) | Self::Compare(key, Some(value)) => vec![vec![(key, Action::Set(value))]],
            Self::SetIf(key, condition, value) => vec![vec![(key, Action::SetIf(condition, value, true))]],
            Self::Remove(key) | Self::Take(key) | Self::Compare(key, None) => vec![vec![(key, Action::Removed)]],
            Self::Batch(step, _) => vec![step],
            Self::Clear => vec![KEYS.map(|key| (key, Action::Cleared)).into()],
        }
    }

    /// Applies the operation to a store, and returns the steps to record, with their results.
    fn ask(self, store: &KvStore) -> kvs_engine::Result<Vec<Step>> {
        let (key, action) = match self {
            Self::Get(key) => (key, Action::Got(store.get(key)?)),
            Self::Show(key) => {
                let mut shown = None;
                store.show_values(&[key.as_bytes()], &mut |value| {
                    shown = Some(value.map(<[u8]>::to_vec));
                    true
                });
                (key, Action::Got(shown.map_or_else(|| store.get(key), Ok)?))
            }
            Self::Set(key, value) => {
                store.set(key, value.clone())?;
                (key, Action::Set(value))
            }
            Self::SetIf(key, condition, value) => {
                let stored = store.set_if(key, value.clone(), condition)?;
                (key, Action::SetIf(condition, value, stored))
            }
            Self::Take(key) => (key, Action::Took(store.take(key)?)),
            Self::Add(key, by) => (key, Action::Added(by, Some(store.add(key, by)?))),
            Self::Compare(key, new) => {
                let old = store.get(key)?;
                let got = vec![(key, Action::Got(old.clone()))];
                let Some(old) = old else { return Ok(vec![got]) };
                let action = match new.clone() {
                    Some(value) => kvs_engine::Action::Set { value, expiry: Expiry::Never },
                    None => kvs_engine::Action::Remove,
                };
                let condition = Expected::Value(old.clone());
                let outcome = store.execute(Operation::Update { key: key.into(), condition, action })?;
                let done = outcome == Outcome::Stored(true);
                return Ok(vec![got, vec![(key, Action::Compared(old, new, done))]]);
            }
            Self::Remove(key) => match store.remove(key) {
                Err(Error::KeyNotFound) => (key, Action::NotFound),
                removed => (key, removed.map(|()| Action::Removed)?),
            },
            Self::Batch(step, filler_bytes) => {
                let mutation = |(key, action): &(&str, Action)| match action {
                    Action::Set(value) => Mutation::Set { key: (*key).into(), value: value.clone() },
                    _ => Mutation::Remove { key: (*key).into() },
                };
                let mut mutations: Vec<_> = step.iter().map(mutation).collect();
                mutations.insert(1, Mutation::Set { key: "filler".into(), value: vec![b'x'; filler_bytes] });
                store.write_batch(mutations)?;
                return Ok(vec![step]);
            }
            Self::Scan => {
                let entries = store.entries("").map(|entry| entry.map(|entry| (entry.key, entry.value)));
                let found: BTreeMap<_, _> = entries.collect::<kvs_engine::Result<_>>()?;
                let got = |key: &str| Action::Got(found.get(key.as_bytes()).cloned().flatten());
                return Ok(KEYS.map(|key| vec![(key, got(key))]).into());
            }
            Self::Clear => {
                store.clear()?;
                return Ok(Self::Clear.steps());
            }
        };
        Ok(vec![vec![(key, action)]])
    }
}

/// An operation, and its results if it returned.
struct Call {
    called: u64,
    request: Request,
    response: Option<(u64, Vec<Step>)>,
}

/// All calls, with logical timestamps.
#[derive(Default)]
struct Journal {
    clock: AtomicU64,
    calls: Mutex<Vec<Call>>,
}

impl Journal {
    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }

    fn call(&self, store: &KvStore, request: Request) {
        let place = {
            let mut calls = self.calls.lock().expect("no thread panics while holding the lock");
            calls.push(Call { called: self.tick(), request: request.clone(), response: None });
            calls.len() - 1
        };
        let steps = request.ask(store).expect("the disk works");
        let answered = self.tick();
        self.calls.lock().expect("no thread panics while holding the lock")[place].response = Some((answered, steps));
    }

    fn responses(&self) -> usize {
        self.calls
            .lock()
            .expect("no thread panics while holding the lock")
            .iter()
            .filter(|call| call.response.is_some())
            .count()
    }

    /// Converts the calls of one run into events. The power failed between the times `before` and `after`.
    fn events(&self, before: u64, after: u64) -> Vec<Event> {
        let mut events = Vec::new();
        for Call { called, request, response } in
            self.calls.lock().expect("no thread panics while holding the lock").drain(..)
        {
            let (answered, steps, optional) = match response {
                Some((answered, steps)) if answered < before => (answered, steps, false),
                _ if called > after => continue,
                _ => (after, request.steps(), true),
            };
            events.extend(steps.into_iter().map(|step| Event { called, answered, step, optional }));
        }
        events
    }
}

/// Runs workers on a store until the power fails. Returns the surviving disk, and the times before and after the
/// failure.
fn run_until_power_loss(
    disk: &MemoryStorage,
    journal: &Journal,
    random: &mut Random,
    workers: u64,
    choice: Choice,
) -> (MemoryStorage, u64, u64) {
    let store = KvStore::open_storage(Arc::new(Slow(disk.clone())), tiny()).expect("the store opens after any crash");
    for key in KEYS {
        journal.call(&store, Request::Get(key));
    }
    let dead = AtomicBool::new(false);
    let last_response = journal.responses() + random.index(usize::try_from(workers * ACTIONS).expect("a small number"));
    std::thread::scope(|scope| {
        for _ in 0..workers {
            let mut random = Random::new(random.number());
            let (store, dead) = (&store, &dead);
            scope.spawn(move || {
                for _ in 0..ACTIONS {
                    if dead.load(Ordering::SeqCst) {
                        break;
                    }
                    // The value is numeric, so that `add` works on it.
                    let value = (random.number() >> 8).to_string().into_bytes();
                    journal.call(store, choice(&mut random, value));
                }
            });
        }
        wait_until("enough operations have returned", || journal.responses() >= last_response);
        let before = journal.tick();
        let kept = random.below(101);
        let left = disk.after_power_loss(|| random.below(100) < kept);
        let after = journal.tick();
        dead.store(true, Ordering::SeqCst);
        (left, before, after)
    })
}

/// The events of several runs of a store, followed by a final read of all keys.
fn events_of(seed: u64, workers: u64, choice: Choice) -> Vec<Event> {
    let mut random = Random::new(seed);
    let journal = Journal::default();
    let mut disk = MemoryStorage::new();
    let mut events = Vec::new();
    for _ in 0..CRASHES {
        let (left, before, after) = run_until_power_loss(&disk, &journal, &mut random, workers, choice);
        events.append(&mut journal.events(before, after));
        disk = left;
    }
    let store = KvStore::open_storage(Arc::new(disk), tiny()).expect("the store opens after any crash");
    for key in KEYS {
        journal.call(&store, Request::Get(key));
    }
    let end = journal.tick();
    events.append(&mut journal.events(end, end));
    events
}

fn histories() -> u64 {
    sized(21, 120, 3_000)
}

#[test]
fn histories_across_power_losses_are_linearizable() {
    let wanted = histories();
    for seed in 0..wanted {
        let events = events_of(seed, WORKERS, Request::single);
        for key in KEYS {
            let events: Vec<_> = events.iter().filter(|event| event.step[0].0 == key).cloned().collect();
            assert!(is_explained(&events), "history {seed}, key {key}: {events:#?}");
        }
    }
    figure(&format!("{wanted} histories"));
}

#[test]
fn histories_with_batches_scans_and_clears_are_linearizable() {
    let wanted = histories() / BATCHED_SHARE;
    for seed in 0..wanted {
        let events = events_of(seed, BATCHING_WORKERS, Request::any);
        assert!(is_explained(&events), "history {seed}: {events:#?}");
    }
    figure(&format!("{wanted} histories with batches"));
}
