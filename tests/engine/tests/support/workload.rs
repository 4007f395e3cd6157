//! Random write workloads and their expected results.
//!
//! The first key of a writer often gets an expiring value. Such a value begins with [`EXPIRING`]. A store's clock
//! starts at 0. A test advances the clock to [`EXPIRES_AT`] while no writer is active.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::{Action, Clock, Expected, Expiry, KvStore, KvsEngine, Mutation, Operation, Options, Outcome};
use kvs_testing::EngineCalls as _;

use super::{Model, Random, tiny};

/// A key and its new value; `None` removes it.
pub(crate) type Change = (String, Option<String>);

/// The number of keys of one writer. It is small, so that operations often use the same key.
pub(crate) const KEYS: u64 = 6;

/// When keys expire, in milliseconds since 1970.
pub(crate) const EXPIRES_AT: u64 = 1_000;

/// The prefix of every expiring value.
const EXPIRING: &str = "expiring ";

/// Options with the smallest segments, and a clock that reads its time from `now`.
pub(crate) fn options_at(now: &Arc<AtomicU64>) -> Options {
    let now = Arc::clone(now);
    Options { clock: Clock::new(move || now.load(Ordering::SeqCst)), ..tiny() }
}

/// Options with the smallest segments, and a clock that stays at 0, so that no key expires.
pub(crate) fn options() -> Options {
    options_at(&Arc::default())
}

/// The writer's expiring key, if it has one. The key expires at [`EXPIRES_AT`].
pub(crate) fn expiring_key(writer: usize, model: &Model) -> Option<String> {
    keys_of(writer).find(|key| model.get(key).is_some_and(|value| value.starts_with(EXPIRING)))
}

/// The keys of a writer.
pub(crate) fn keys_of(writer: usize) -> impl Iterator<Item = String> {
    (0..KEYS).map(move |number| format!("{writer}/{number}"))
}

/// Generates a writer's next request: a set, a removal of an existing key, or several atomic changes. Each writer has
/// its own keys.
pub(crate) fn changes(writer: usize, random: &mut Random, model: &Model) -> Vec<Change> {
    let key = |random: &mut Random| format!("{writer}/{}", random.below(KEYS));
    let set = |random: &mut Random| {
        let key = key(random);
        let expiring = if key.ends_with("/0") && random.below(2) == 0 { EXPIRING } else { "" };
        (key, Some(format!("{expiring}{} {}", random.number(), random.text(500))))
    };
    match random.below(10) {
        0..=5 => vec![set(random)],
        6 | 7 => {
            let key = key(random);
            if model.contains_key(&key) { vec![(key, None)] } else { vec![set(random)] }
        }
        _ => {
            let mut changes = vec![set(random), set(random)];
            let removed = key(random);
            if changes.iter().all(|(key, _)| *key != removed) {
                changes.push((removed, None));
            }
            changes
        }
    }
}

/// Applies changes to a store. If there are several changes, they are applied as one batch or one transaction.
pub(crate) fn ask(store: &KvStore, changes: &[Change]) -> kvs_engine::Result<()> {
    let expires = |(_, value): &Change| value.as_ref().is_some_and(|value| value.starts_with(EXPIRING));
    let is_transaction = || changes.iter().any(expires) || changes[0].0 < changes[1].0;
    match changes {
        [(key, Some(value))] if expires(&changes[0]) => store.set_until(key.as_str(), value.as_str(), EXPIRES_AT),
        [(key, Some(value))] => store.set(key.as_str(), value.as_str()),
        [(key, None)] => store.remove(key.as_str()),
        _ if is_transaction() => {
            let operations = changes.iter().map(|change| update(change, expires(change))).collect();
            let outcome =
                store.execute(Operation::Transaction { conditions: Vec::new(), operations, stops_at_error: false })?;
            assert!(matches!(outcome, Outcome::All(results) if results.iter().all(Result::is_ok)));
            Ok(())
        }
        _ => store.write_batch(changes.iter().map(mutation).collect()),
    }
}

fn update((key, value): &Change, expires: bool) -> Operation {
    let expiry = if expires { Expiry::At(EXPIRES_AT) } else { Expiry::Never };
    let action = match value {
        Some(value) => Action::Set { value: value.clone().into(), expiry },
        None => Action::Remove,
    };
    Operation::Update { key: key.clone().into(), condition: Expected::Anything, action }
}

fn mutation((key, value): &Change) -> Mutation {
    match value {
        Some(value) => Mutation::Set { key: key.clone().into(), value: value.clone().into() },
        None => Mutation::Remove { key: key.clone().into() },
    }
}

/// Applies changes to a model, as [`ask`] applies them to a store.
pub(crate) fn apply(model: &mut Model, changes: &[Change]) {
    for (key, value) in changes {
        match value {
            Some(value) => drop(model.insert(key.clone(), value.clone())),
            None => drop(model.remove(key)),
        }
    }
}

/// Reads all keys of the first `writers` writers, and returns the existing keys with their values.
pub(crate) fn contents(store: &KvStore, writers: usize) -> kvs_engine::Result<Model> {
    let mut found = Model::new();
    for key in (0..writers).flat_map(keys_of) {
        if let Some(value) = store.get(key.as_str())? {
            found.insert(key, String::from_utf8(value).expect("the tests write text"));
        }
    }
    assert_eq!(store.stats().keys, found.len() as u64, "the store has keys that the test did not write");
    Ok(found)
}
