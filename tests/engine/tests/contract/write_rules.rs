//! Guarantees of `WriteRules`: each write that is stored is counted and ends the watches of its keys, and no other does.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use kvs_engine::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_BATCH_BYTES};
use kvs_engine::{Backend, Error, KvsEngine as _, Mutation, Operation, Outcome};
use kvs_testing::EngineCalls as _;

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::{DEADLINE, set};
use crate::contract::programs::run;

/// The writes of database 0.
fn writes(engine: &impl Backend) -> u64 {
    engine.feed().unwrap().write_rules.counts().counts()[0]
}

fn watch(engine: &impl Backend) -> u64 {
    engine.feed().unwrap().write_rules.watch(b"key")
}

fn has_ended(engine: &impl Backend, watch: u64) -> bool {
    let outcome = run(engine, move |draft| Ok(Outcome::Stored(draft.stamps.may_be_written_since(b"key", watch))));
    outcome == Ok(Outcome::Stored(true))
}

pub(crate) fn each_kind_of_write_counts_and_ends_a_watch<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let kinds: [(&str, &dyn Fn()); 5] = [
        ("set", &|| engine.set("key", "1").unwrap()),
        ("update", &|| assert_eq!(engine.add("key", 1), Ok(2))),
        ("program", &|| assert_eq!(run(&engine, |draft| draft.apply(set("key", "3"))), Ok(Outcome::Done))),
        ("batch", &|| engine.write_batch(vec![Mutation::Set { key: "key".into(), value: "4".into() }]).unwrap()),
        ("removal", &|| engine.remove("key").unwrap()),
    ];

    // A key that nobody watches may be written without a round.
    for (kind, write) in kinds {
        let before = writes(&engine);
        write();
        assert!(writes(&engine) > before, "{kind}");
    }
    for (kind, write) in kinds {
        let (before, watch) = (writes(&engine), watch(&engine));
        assert!(!has_ended(&engine, watch), "{kind}");
        write();
        assert!(writes(&engine) > before && has_ended(&engine, watch), "{kind} of a watched key");
    }
}

pub(crate) fn an_expiry_is_not_counted<F: Fixture>() {
    let fixture = F::new();
    let now = Arc::new(AtomicU64::new(1_000));
    let engine = fixture.open_at(&now);
    engine.set_until("key", "value", 2_000).unwrap();
    let before = writes(&engine);

    now.store(2_000, Ordering::SeqCst);
    let began = Instant::now();
    while engine.count(None).unwrap() > 0 {
        assert!(began.elapsed() < DEADLINE, "the expired key is still stored");
        thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(writes(&engine), before);
}

pub(crate) fn a_refused_write_is_not_counted_and_ends_no_watch<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let (before, watch) = (writes(&engine), watch(&engine));

    let result = run(&engine, |draft| {
        for key in 0..MAX_BATCH_BYTES / DEFAULT_MAX_VALUE_BYTES {
            draft.apply(Operation::Set { key: key.to_string().into(), value: vec![0; DEFAULT_MAX_VALUE_BYTES] })?;
        }
        draft.apply(set("key", "value"))
    });
    assert!(matches!(result, Err(Error::TooLarge { .. })), "{result:?}");
    assert_eq!(engine.remove("key"), Err(Error::KeyNotFound));

    assert!(!has_ended(&engine, watch));
    assert_eq!(writes(&engine), before);
}
