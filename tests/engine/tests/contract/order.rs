//! Guarantees for a thread that submits operations without waiting.

use kvs_engine::{Backend as _, Error, KvsEngine as _, Operation, Outcome};

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::{Pipeline, batch_remove, batch_set, get, remove, set};

pub(crate) fn submits_of_one_thread_take_effect_in_order<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let mut pipeline = Pipeline::new(&engine);
    for number in 0..2_000_u32 {
        pipeline.submit(set(format!("key {}", number % 7), number.to_string()));
    }
    for response in pipeline.finish() {
        assert_eq!(response.unwrap(), Outcome::Done);
    }
    for key in 0..7_u32 {
        let newest = (0..2_000_u32).rev().find(|number| number % 7 == key).expect("each key was written");
        assert_eq!(engine.get(format!("key {key}")).unwrap(), Some(newest.to_string().into_bytes()));
    }
}

pub(crate) fn a_pipeline_reads_its_own_writes<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let mut pipeline = Pipeline::new(&engine);
    for number in 0..500_u32 {
        pipeline.submit(set("key", number.to_string()));
        pipeline.submit(get("key"));
        pipeline.submit(Operation::Batch(vec![batch_remove("key"), batch_set("other", number.to_string())]));
        pipeline.submit(get("key"));
        pipeline.submit(get("other"));
    }
    let responses = pipeline.finish();
    for (number, responses) in responses.chunks(5).enumerate() {
        let value = Outcome::Value(Some(number.to_string().into_bytes()));
        let expected = [Outcome::Done, value.clone(), Outcome::Done, Outcome::Value(None), value];
        for (response, expected) in responses.iter().zip(expected) {
            assert_eq!(*response.as_ref().unwrap(), expected, "round {number}");
        }
    }
}

pub(crate) fn pipeline_evaluates_removals_in_order<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let mut pipeline = Pipeline::new(&engine);
    for _ in 0..300 {
        pipeline.submit(set("key", "value"));
        pipeline.submit(remove("key"));
        pipeline.submit(remove("key"));
        pipeline.submit(get("key"));
    }
    for (round, responses) in pipeline.finish().chunks(4).enumerate() {
        assert!(matches!(responses[0], Ok(Outcome::Done)), "round {round}: set");
        assert!(matches!(responses[1], Ok(Outcome::Done)), "round {round}: first removal");
        assert!(matches!(responses[2], Err(Error::KeyNotFound)), "round {round}: second removal");
        assert!(matches!(responses[3], Ok(Outcome::Value(None))), "round {round}: get");
    }
}

pub(crate) fn enqueued_operations_complete_in_order<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let mut pipeline = Pipeline::new(&engine);
    for number in 0..500_u32 {
        pipeline.enqueue(set("key", number.to_string()));
        pipeline.enqueue(get("key"));
        pipeline.enqueue(remove("key"));
        pipeline.enqueue(remove("key"));
        if number % 50 == 49 {
            engine.kick();
        }
    }
    for (number, responses) in pipeline.finish().chunks(4).enumerate() {
        assert_eq!(*responses[0].as_ref().unwrap(), Outcome::Done, "round {number}");
        let value = Outcome::Value(Some(number.to_string().into_bytes()));
        assert_eq!(*responses[1].as_ref().unwrap(), value, "round {number}");
        assert_eq!(*responses[2].as_ref().unwrap(), Outcome::Done, "round {number}");
        assert!(matches!(responses[3], Err(Error::KeyNotFound)), "round {number}: {:?}", responses[3]);
    }
    // An enqueued operation must complete even if the caller never requests a commit with `kick`.
    let mut pipeline = Pipeline::new(&engine);
    pipeline.enqueue(set("key", "forgotten"));
    assert_eq!(*pipeline.finish()[0].as_ref().unwrap(), Outcome::Done);
}
