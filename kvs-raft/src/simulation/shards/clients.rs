//! The load on a simulated store of shards: counters, queues, and large lists that are removed or expire.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use futures::future::{join_all, join4};
use kvs_engine::{Action as Change, Error, Expected, Expiry, ExpiryCondition, Operation, Outcome, Work};

use super::store::Store;
use crate::simulation::ADD_ONE;
use crate::simulation::bank::Script;
use crate::simulation::chance::{random_below, wait_up_to};
use kvs_testing::history::{Action, Event, is_explained};

const QUEUES: usize = 6;
/// The queues start with this many elements, so that they have several levels of pages, and journals.
const BACKLOG: i64 = 40;
const IDLE_KEYS: usize = 60;
const LARGE_LISTS: usize = 6;
/// The clients switch to another counter after this many operations.
const OPERATIONS_PER_KEY: u64 = 20;

#[derive(Default)]
pub(super) struct Clients {
    is_over: Cell<bool>,
    /// A logical clock that advances at each call and each result.
    clock: Cell<u64>,
    operations: Cell<u64>,
    events: RefCell<BTreeMap<u64, Vec<Event>>>,
    queues: [Queue; QUEUES],
}

/// What one producer and one consumer know about a list.
#[derive(Default)]
struct Queue {
    last_pushed: Cell<i64>,
    /// The acknowledged elements.
    pushed: RefCell<Vec<i64>>,
    popped: RefCell<Vec<i64>>,
    /// The pops without a result. Each may have taken one element.
    lost_pops: Cell<usize>,
}

fn program(script: &Script) -> Work {
    Work::Program(Box::new(script.clone()))
}

impl Clients {
    /// Writes keys that no client changes later, and the backlogs of the queues.
    pub(super) async fn fill(&self, store: &Store) {
        let set = async |number: usize| {
            let set = || Work::Operation(Operation::Set { key: format!("idle {number}").into(), value: b"1".into() });
            assert_eq!(store.execute(set).await, Some(Ok(Outcome::Done)));
        };
        join_all((0..IDLE_KEYS).map(set)).await;
        for _ in 0..BACKLOG {
            join_all((0..QUEUES).map(|queue| self.push(store, queue))).await;
        }
    }

    pub(super) async fn run(&self, store: &Store) {
        let counters = join_all((0..2).map(|_| self.repeat(100, async || self.count(store, None).await)));
        let queues = join_all((0..QUEUES).map(|queue| {
            self.repeat(400, async move || match random_below(21) {
                0 => store.execute(|| program(&Script::Retire(format!("queue {queue}")))).await.is_some(),
                1..=10 => self.push(store, queue).await,
                _ => self.pop(store, queue).await.is_some(),
            })
        }));
        let sweeps = self.repeat(1_000, async || store.sweep().await);
        join4(counters, queues, self.repeat(1_000, async || churn(store).await), sweeps).await;
    }

    pub(super) fn stop(&self) {
        self.is_over.set(true);
    }

    /// Reads everything, and checks that no element was lost, doubled or reordered.
    pub(super) async fn finish(&self, store: &Store) {
        for number in 0..IDLE_KEYS {
            let get = || Work::Operation(Operation::Get { key: format!("idle {number}").into() });
            assert_eq!(store.execute(get).await, Some(Ok(Outcome::Value(Some(b"1".into())))), "idle {number}");
        }
        let counters: Vec<u64> = self.events.borrow().keys().copied().collect();
        assert!(join_all(counters.into_iter().map(|key| self.count(store, Some(key)))).await.iter().all(|it| *it));
        for (number, queue) in self.queues.iter().enumerate() {
            while self.pop(store, number).await.unwrap() > 0 {}
            let (pushed, popped) = (queue.pushed.take(), queue.popped.take());
            assert_eq!(BTreeSet::from_iter(&popped).len(), popped.len(), "queue {number}: {popped:?}");
            // A push without a result may take effect after later ones.
            assert!(popped.iter().filter(|it| pushed.contains(it)).is_sorted(), "queue {number}: {popped:?}");
            let lost: Vec<_> = pushed.iter().filter(|it| !popped.contains(it)).collect();
            assert!(lost.len() <= queue.lost_pops.get(), "queue {number} has lost {lost:?}");
        }
    }

    pub(super) fn check_histories(&self) {
        assert!(self.events.borrow().len() > 1, "the clients were served");
        for (key, events) in &*self.events.borrow() {
            assert!(is_explained(events), "counter {key}: no order explains {events:#?}");
        }
    }

    async fn repeat(&self, pause_ms: u64, step: impl AsyncFn() -> bool) {
        while !self.is_over.get() {
            step().await;
            wait_up_to(pause_ms).await;
        }
    }

    /// Reads or increments the current counter, or reads the counter `only`. Returns whether there was a result.
    async fn count(&self, store: &Store, only: Option<u64>) -> bool {
        let name = only.unwrap_or_else(|| self.operations.replace(self.operations.get() + 1) / OPERATIONS_PER_KEY);
        let (key, is_read) = (format!("counter {name}").into_bytes(), only.is_some() || random_below(2) == 0);
        let operation = match is_read {
            true => Operation::Get { key },
            false => Operation::Update { key, condition: Expected::Anything, action: ADD_ONE },
        };
        let tick = || self.clock.replace(self.clock.get() + 1);
        let called = tick();
        let action = match store.execute(|| Work::Operation(operation.clone())).await {
            Some(Ok(Outcome::Value(value))) => Action::Got(value),
            Some(Ok(Outcome::Number(sum))) => Action::Added(1, Some(sum)),
            Some(Err(Error::OutcomeUnknown)) | None if !is_read => Action::Added(1, None),
            Some(Err(Error::NoLeader | Error::Closed)) | None => return false,
            other => panic!("{operation:?}: {other:?}"),
        };
        let optional = matches!(action, Action::Added(_, None));
        let event =
            Event { called, answered: if optional { u64::MAX } else { tick() }, step: vec![("key", action)], optional };
        self.events.borrow_mut().entry(name).or_default().push(event);
        !optional
    }

    async fn push(&self, store: &Store, number: usize) -> bool {
        let queue = &self.queues[number];
        let element = queue.last_pushed.replace(queue.last_pushed.get() + 1) + 1;
        let script = Script::Enqueue(format!("queue {number}"), element);
        let is_pushed = matches!(store.execute(|| program(&script)).await, Some(Ok(_)));
        queue.pushed.borrow_mut().extend(is_pushed.then_some(element));
        is_pushed
    }

    /// The number of the popped element; 0 if the queue is empty.
    async fn pop(&self, store: &Store, number: usize) -> Option<i64> {
        let (queue, script) = (&self.queues[number], Script::Dequeue(format!("queue {number}")));
        match store.execute(|| program(&script)).await {
            Some(Ok(Outcome::Number(element))) => {
                queue.popped.borrow_mut().extend((element > 0).then_some(element));
                return Some(element);
            }
            Some(Err(Error::OutcomeUnknown)) | None => queue.lost_pops.update(|count| count + 1),
            Some(Err(Error::NoLeader | Error::Closed)) => {}
            other => panic!("queue {number}: {other:?}"),
        }
        None
    }
}

/// Grows a list beyond the size that is freed at once, and then renames it, removes it, or lets it expire.
async fn churn(store: &Store) -> bool {
    let key = format!("{{list {}}}", random_below(LARGE_LISTS));
    let grow = Script::Enqueue(key.clone(), 1);
    join_all((0..20).map(|_| store.execute(|| program(&grow)))).await;
    let now = store.shards[0].times[0].load(Ordering::Relaxed) + 1;
    store.shards.iter().flat_map(|servers| &servers.times).for_each(|time| time.store(now, Ordering::Relaxed));
    let choice = random_below(3);
    let end = || match choice {
        0 => program(&Script::Rename(key.clone(), format!("{key} renamed"))),
        1 => Work::Operation(Operation::Remove { key: key.clone().into() }),
        _ => {
            let action = Change::Expire { expiry: Expiry::At(now + 1), condition: ExpiryCondition::Always };
            Work::Operation(Operation::Update { key: key.clone().into(), condition: Expected::Anything, action })
        }
    };
    store.execute(end).await.is_some()
}
