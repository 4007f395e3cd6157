//! Compares the engine with a `BTreeMap` on random sequences of operations, and shrinks a failing sequence.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::{
    Action, Condition, Error, Expected, Expiry, ExpiryCondition, KvsEngine as _, Mutation, Operation, Outcome,
};
use kvs_testing::EngineCalls as _;
use kvs_testing::sized;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestCaseError, TestRunner};

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::Pipeline;

/// The value and the expiry time of each key.
type Map = BTreeMap<Vec<u8>, (Vec<u8>, Option<u64>)>;
/// The initial time of the test clock, in milliseconds.
const BEGIN: u64 = 1_000;

/// One step of a sequence.
#[derive(Debug, Clone)]
enum Step {
    /// Operations that are submitted without waiting in between. Their results are compared at the end.
    Pipeline(Vec<Operation>),
    Flush,
    Reopen,
    /// Advances the clock by this many milliseconds.
    Wait(u64),
}

pub(crate) fn random_pipelines_agree_with_a_map<F: Fixture>() {
    run::<F>(vec(prop_oneof![9 => pipeline(), 1 => Just(Step::Flush), 2 => wait()], 1..8).boxed());
}

pub(crate) fn random_sequences_with_reopening_agree_with_a_map<F: Fixture>() {
    let step = prop_oneof![6 => pipeline(), 1 => Just(Step::Flush), 3 => Just(Step::Reopen), 2 => wait()];
    run::<F>(vec(step, 1..12).boxed());
}

fn run<F: Fixture>(sequences: BoxedStrategy<Vec<Step>>) {
    let config = Config { cases: sized(8, 40, 40), failure_persistence: None, ..Config::default() };
    let outcome = TestRunner::new(config).run(&sequences, |sequence| {
        let fixture = F::new();
        let now = Arc::new(AtomicU64::new(BEGIN));
        let mut engine = fixture.open_at(&now);
        let mut map = Map::new();
        for step in sequence {
            match step {
                Step::Pipeline(operations) => play(&engine, &mut map, now.load(Ordering::SeqCst), operations)?,
                Step::Wait(milliseconds) => {
                    let now = now.fetch_add(milliseconds, Ordering::SeqCst) + milliseconds;
                    map.retain(|_, (_, expires_at)| expires_at.is_none_or(|at| at > now));
                }
                Step::Flush => engine.flush().unwrap(),
                Step::Reopen => {
                    engine.close().unwrap();
                    drop(engine);
                    engine = fixture.open_at(&now);
                }
            }
        }
        let found = engine
            .entries("")
            .map(|entry| entry.map(|entry| (entry.key, (entry.value.unwrap_or_default(), entry.expires_at))));
        prop_assert_eq!(found.collect::<Result<Map, Error>>().unwrap(), map, "at the end");
        Ok(())
    });
    if let Err(failure) = outcome {
        panic!("{failure}");
    }
}

/// Submits the operations to the engine and applies them to the map. The engine and the map must give the same results.
fn play<E: kvs_engine::Backend>(
    engine: &E,
    map: &mut Map,
    now: u64,
    operations: Vec<Operation>,
) -> Result<(), TestCaseError> {
    let mut pipeline = Pipeline::new(engine);
    let mut expected = Vec::new();
    for operation in operations {
        expected.push((format!("{operation:?}"), apply(map, now, operation.clone())));
        pipeline.submit(operation);
    }
    for (response, (operation, expected)) in pipeline.finish().into_iter().zip(expected) {
        match (response, expected) {
            (Ok(Outcome::All(results)), Some(expected)) => {
                let result = |result: Result<Outcome, Error>| result.map_err(|_| Error::KeyNotFound);
                prop_assert_eq!(Outcome::All(results.into_iter().map(result).collect()), expected, "{}", operation);
            }
            (Ok(response), Some(expected)) => prop_assert_eq!(response, expected, "{}", operation),
            (Err(Error::KeyNotFound | Error::WrongValue { .. } | Error::WrongType), None) => {}
            (response, expected) => {
                return Err(TestCaseError::fail(format!("{operation}: {response:?} instead of {expected:?}")));
            }
        }
    }
    Ok(())
}

/// Applies an operation to the map and returns the expected result. `None` means that the operation must fail because
/// the key is missing or has an unsuitable value.
fn apply(map: &mut Map, now: u64, operation: Operation) -> Option<Outcome> {
    let outcome = apply_one(map, now, operation);
    map.retain(|_, (_, expires_at)| expires_at.is_none_or(|at| at > now));
    outcome
}

fn apply_one(map: &mut Map, now: u64, operation: Operation) -> Option<Outcome> {
    let value_of = |map: &Map, key: &Vec<u8>| map.get(key).map(|(value, _)| value.clone());
    match operation {
        Operation::Get { key } => return Some(Outcome::Value(value_of(map, &key))),
        Operation::Set { key, value } => drop(map.insert(key, (value, None))),
        Operation::SetIf { key, value, condition, old } => {
            let found = value_of(map, &key);
            let stored = condition.holds(found.is_some());
            if stored {
                map.insert(key, (value, None));
            }
            return Some(if old { Outcome::Value(found) } else { Outcome::Stored(stored) });
        }
        Operation::Take { key } => return Some(Outcome::Value(map.remove(&key).map(|(value, _)| value))),
        Operation::Remove { key } => drop(map.remove(&key)?),
        Operation::Batch(mutations) => {
            for mutation in mutations {
                match mutation {
                    Mutation::Set { key, value } => drop(map.insert(key, (value, None))),
                    Mutation::Remove { key } => drop(map.remove(&key)),
                }
            }
        }
        Operation::Update { key, action, .. } => return apply_update(map, key, action),
        Operation::Transaction { conditions, operations, .. } => {
            let holds =
                |(key, condition): &(Vec<u8>, Expected)| map.contains_key(key) == (*condition == Expected::Present);
            if !conditions.iter().all(holds) {
                return Some(Outcome::Stored(false));
            }
            let result = |operation| apply(map, now, operation).ok_or(Error::KeyNotFound);
            return Some(Outcome::All(operations.into_iter().map(result).collect()));
        }
    }
    Some(Outcome::Done)
}

/// Applies an operation from [`update`] to the model.
fn apply_update(map: &mut Map, key: Vec<u8>, action: Action) -> Option<Outcome> {
    let old = map.get(&key).cloned();
    let (value, expires_at) = old.clone().unwrap_or_default();
    match action {
        Action::Set { value, expiry: Expiry::At(at) } => {
            map.insert(key, (value, Some(at)));
            Some(Outcome::Stored(true))
        }
        Action::Remove => Some(Outcome::Stored(map.remove(&key).is_some())),
        Action::Add { by } => {
            let text = if old.is_some() { String::from_utf8(value).ok()? } else { "0".to_owned() };
            // As in Redis, texts such as `00`, `+1` and `-0` are not integers.
            let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text)?;
            map.insert(key, ((number + by).to_string().into_bytes(), expires_at));
            Some(Outcome::Number(number + by))
        }
        Action::Append { value: more } => {
            let longer = [value, more].concat();
            let length = longer.len();
            map.insert(key, (longer, expires_at));
            Some(Outcome::Number(length.try_into().unwrap()))
        }
        Action::Expire { expiry, condition: ExpiryCondition::Always } => {
            let at = if let Expiry::At(at) = expiry { Some(at) } else { None };
            old.map(|(value, _)| map.insert(key, (value, at)))
                .map_or(Some(Outcome::Stored(false)), |_| Some(Outcome::Stored(true)))
        }
        Action::ReadExpiry => old.map(|(_, expires_at)| Outcome::ExpiresAt(expires_at)),
        other => unreachable!("{other:?}"),
    }
}

fn wait() -> impl Strategy<Value = Step> {
    (1..20_u64).prop_map(Step::Wait)
}

/// Generates update operations. The target key may hold a number, hold text or be missing. Some expiry times are in the
/// past.
fn update() -> impl Strategy<Value = Operation> {
    let expiry = || (0..80_u64).prop_map(|after| Expiry::At(BEGIN + after));
    let action = prop_oneof![
        3 => (value(), expiry()).prop_map(|(value, expiry)| Action::Set { value, expiry }),
        1 => Just(Action::Remove),
        3 => (-5..5_i64).prop_map(|by| Action::Add { by }),
        1 => value().prop_map(|value| Action::Append { value }),
        2 => prop_oneof![expiry(), Just(Expiry::Never)]
            .prop_map(|expiry| Action::Expire { expiry, condition: ExpiryCondition::Always }),
        2 => Just(Action::ReadExpiry),
    ];
    (key(), action).prop_map(|(key, action)| Operation::Update { key, condition: Expected::Anything, action })
}

fn pipeline() -> impl Strategy<Value = Step> {
    vec(operation(), 1..40).prop_map(Step::Pipeline)
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        4 => (key(), value()).prop_map(|(key, value)| Operation::Set { key, value }),
        4 => key().prop_map(|key| Operation::Get { key }),
        2 => key().prop_map(|key| Operation::Remove { key }),
        2 => key().prop_map(|key| Operation::Take { key }),
        3 => (key(), value(), condition(), any::<bool>())
            .prop_map(|(key, value, condition, old)| Operation::SetIf { key, value, condition, old }),
        1 => vec(mutation(), 0..6).prop_map(Operation::Batch),
        4 => update(),
        1 => (key(), any::<bool>(), vec(update(), 0..5)).prop_map(|(key, is_there, operations)| {
            let condition = if is_there { Expected::Present } else { Expected::Missing };
            Operation::Transaction { conditions: vec![(key, condition)], operations, stops_at_error: false }
        }),
    ]
}

fn condition() -> impl Strategy<Value = Condition> {
    prop_oneof![Just(Condition::Always), Just(Condition::Missing), Just(Condition::Present)]
}

fn mutation() -> impl Strategy<Value = Mutation> {
    prop_oneof![
        2 => (key(), value()).prop_map(|(key, value)| Mutation::Set { key, value }),
        1 => key().prop_map(|key| Mutation::Remove { key }),
    ]
}

/// Generates few distinct keys, so that operations often use the same key. Some keys are empty or binary.
fn key() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        8 => (0..6_u8).prop_map(|number| vec![b'a' + number]),
        1 => Just(Vec::new()),
        1 => Just(vec![0xff, 0, b'\n']),
        1 => vec(any::<u8>(), 0..4),
    ]
}

fn value() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![6 => vec(any::<u8>(), 0..40), 2 => "[a-z\"\\\\\u{e9}]{0,20}".prop_map(String::into_bytes), 1 => vec(any::<u8>(), 2_000..6_000)]
}
