//! Operations that read and write in one step: conditional sets, sets that return the old value, and takes.

use std::collections::HashSet;
use std::sync::{Barrier, Mutex};
use std::thread;

use kvs_engine::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_KEY_BYTES};
use kvs_engine::{Condition, Error, KvsEngine as _, Operation, Outcome};
use kvs_testing::EngineCalls as _;

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::{Pipeline, get, remove, set};

/// Number of threads in each test: more than most build machines have cores.
const THREADS: usize = 8;

fn set_if(key: &str, value: &str, condition: Condition) -> Operation {
    Operation::SetIf { key: key.into(), value: value.into(), condition, old: false }
}

fn swap(key: &str, value: &str, condition: Condition) -> Operation {
    Operation::SetIf { key: key.into(), value: value.into(), condition, old: true }
}

fn take(key: &str) -> Operation {
    Operation::Take { key: key.into() }
}

fn value(text: &str) -> Outcome {
    Outcome::Value(Some(text.into()))
}

pub(crate) fn conditional_set_reports_whether_it_stored<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    assert!(!engine.set_if("key", "present", Condition::Present).unwrap());
    assert_eq!(engine.get("key").unwrap(), None);
    assert!(engine.set_if("key", "first", Condition::Missing).unwrap());
    assert!(!engine.set_if("key", "second", Condition::Missing).unwrap());
    assert_eq!(engine.get("key").unwrap(), Some(b"first".to_vec()));
    assert!(engine.set_if("key", "third", Condition::Present).unwrap());
    assert_eq!(engine.get("key").unwrap(), Some(b"third".to_vec()));
    assert!(engine.set_if("key", "", Condition::Always).unwrap());
    assert!(!engine.set_if("key", "fourth", Condition::Missing).unwrap(), "a key with an empty value exists");
    engine.remove("key").unwrap();
    assert!(engine.set_if("key", "again", Condition::Missing).unwrap());
}

pub(crate) fn conditional_set_returns_the_old_value<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let steps = [
        (swap("key", "a", Condition::Present), Outcome::Value(None), None),
        (swap("key", "b", Condition::Missing), Outcome::Value(None), Some("b")),
        (swap("key", "c", Condition::Missing), value("b"), Some("b")),
        (swap("key", "d", Condition::Present), value("b"), Some("d")),
        (swap("key", "e", Condition::Always), value("d"), Some("e")),
        (swap("other", "f", Condition::Always), Outcome::Value(None), Some("e")),
    ];
    for (number, (operation, response, after)) in steps.into_iter().enumerate() {
        assert_eq!(engine.execute(operation).unwrap(), response, "step {number}");
        assert_eq!(engine.get("key").unwrap().as_deref(), after.map(str::as_bytes), "step {number}");
    }
    // A conditional set must also find a value that a batch wrote.
    engine
        .write_batch(vec![
            crate::contract::pipeline::batch_set("x", "1"),
            crate::contract::pipeline::batch_set("y", "2"),
        ])
        .unwrap();
    assert_eq!(engine.execute(swap("y", "3", Condition::Present)).unwrap(), value("2"));
    let large = vec![b'v'; DEFAULT_MAX_VALUE_BYTES];
    engine.set("large", large.clone()).unwrap();
    assert_eq!(engine.execute(swap("large", "", Condition::Always)).unwrap(), Outcome::Value(Some(large)));
}

pub(crate) fn take_removes_the_key_and_returns_its_value<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    assert_eq!(engine.take("key").unwrap(), None);
    engine.set("key", "value").unwrap();
    assert_eq!(engine.take("key").unwrap(), Some(b"value".to_vec()));
    assert_eq!(engine.get("key").unwrap(), None);
    assert_eq!(engine.take("key").unwrap(), None);
    assert!(matches!(engine.remove("key"), Err(Error::KeyNotFound)));
    engine.set("key", "").unwrap();
    assert_eq!(engine.take("key").unwrap(), Some(Vec::new()));
    let bytes: Vec<u8> = (0..=255).collect();
    engine.set(bytes.clone(), bytes.clone()).unwrap();
    assert_eq!(engine.take(bytes.clone()).unwrap(), Some(bytes));
}

pub(crate) fn pipeline_evaluates_conditions_in_order<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let mut pipeline = Pipeline::new(&engine);
    for _ in 0..200 {
        pipeline.submit(set_if("key", "first", Condition::Missing));
        pipeline.submit(set_if("key", "second", Condition::Missing));
        pipeline.submit(swap("key", "third", Condition::Present));
        pipeline.submit(take("key"));
        pipeline.submit(take("key"));
        pipeline.submit(set_if("key", "fourth", Condition::Present));
        pipeline.submit(get("key"));
    }
    for (round, responses) in pipeline.finish().chunks(7).enumerate() {
        let found: Vec<&Outcome> = responses.iter().map(|response| response.as_ref().unwrap()).collect();
        let expected = [
            Outcome::Stored(true),
            Outcome::Stored(false),
            value("first"),
            value("third"),
            Outcome::Value(None),
            Outcome::Stored(false),
            Outcome::Value(None),
        ];
        assert!(found.into_iter().eq(expected.iter()), "round {round}: {responses:?}");
    }
}

pub(crate) fn exactly_one_concurrent_set_if_missing_succeeds<F: Fixture>() {
    const KEYS: usize = 100;
    let fixture = F::new();
    let engine = fixture.open();
    let start = Barrier::new(THREADS);
    let winners: Vec<Mutex<Vec<usize>>> = (0..KEYS).map(|_| Mutex::default()).collect();
    thread::scope(|scope| {
        for thread in 0..THREADS {
            let (engine, start, winners) = (engine.clone(), &start, &winners);
            scope.spawn(move || {
                let mut pipeline = Pipeline::new(&engine);
                start.wait();
                for key in 0..KEYS {
                    pipeline.submit(set_if(&key.to_string(), &thread.to_string(), Condition::Missing));
                }
                for (key, response) in pipeline.finish().into_iter().enumerate() {
                    if response.unwrap() == Outcome::Stored(true) {
                        winners[key].lock().unwrap().push(thread);
                    }
                }
            });
        }
    });
    for (key, winners) in winners.into_iter().enumerate() {
        let winners = winners.into_inner().unwrap();
        assert_eq!(winners.len(), 1, "key {key}");
        assert_eq!(engine.get(key.to_string()).unwrap(), Some(winners[0].to_string().into_bytes()), "key {key}");
    }
}

/// Many threads call swap and take on one key. Each swap writes a unique value. Each value must be returned exactly
/// once, by a take or by the swap that overwrites it.
pub(crate) fn every_set_is_taken_at_most_once<F: Fixture>() {
    const ROUNDS: usize = 100;
    let fixture = F::new();
    let engine = fixture.open();
    let start = Barrier::new(THREADS);
    let gone = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for thread in 0..THREADS {
            let (engine, start, gone) = (engine.clone(), &start, &gone);
            scope.spawn(move || {
                let mut pipeline = Pipeline::new(&engine);
                start.wait();
                for round in 0..ROUNDS {
                    pipeline.submit(swap("key", &format!("{thread}/{round}"), Condition::Always));
                    pipeline.submit(take("key"));
                }
                for response in pipeline.finish() {
                    match response.unwrap() {
                        Outcome::Value(Some(value)) => gone.lock().unwrap().push(value),
                        Outcome::Value(None) => {}
                        other => panic!("{other:?}"),
                    }
                }
            });
        }
    });
    let gone = gone.into_inner().unwrap();
    let different: HashSet<&Vec<u8>> = gone.iter().collect();
    assert_eq!(different.len(), gone.len(), "a value was returned twice");
    assert_eq!(gone.len(), THREADS * ROUNDS, "every value was removed once, because each thread ends with a take");
    assert_eq!(engine.get("key").unwrap(), None);
}

pub(crate) fn conditional_operations_enforce_size_limits<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let long = vec![b'k'; MAX_KEY_BYTES + 1];
    let large = vec![b'v'; DEFAULT_MAX_VALUE_BYTES + 1];
    for (result, limit) in [
        (engine.set_if(long.clone(), "v", Condition::Always).map(drop), "key"),
        (engine.set_if("k", large, Condition::Missing).map(drop), "value"),
        (engine.take(long).map(drop), "key"),
    ] {
        assert!(
            matches!(result, Err(Error::TooLarge { what, .. }) if what.to_string() == limit),
            "{limit}: {result:?}"
        );
    }
    engine.close().unwrap();
    for operation in [set_if("k", "v", Condition::Always), take("k"), set("k", "v"), remove("k")] {
        assert!(matches!(engine.execute(operation), Err(Error::Closed)));
    }
}
