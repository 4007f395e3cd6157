//! Guarantees for a single caller: set, get, remove, arbitrary bytes and sizes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_KEY_BYTES};
use kvs_engine::{Backend, Condition, Error, KvsEngine, Measure, Observer, Operation, Options};

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::{Pipeline, batch_remove, batch_set, get, remove, set};

pub(crate) fn get_returns_the_value_that_was_set<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    engine.set("key", "value").unwrap();
    assert_eq!(engine.get("key").unwrap(), Some(b"value".to_vec()));
}

pub(crate) fn a_missing_key_has_no_value<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    assert_eq!(engine.get("key").unwrap(), None);
    engine.set("another", "value").unwrap();
    assert_eq!(engine.get("key").unwrap(), None);
}

pub(crate) fn the_newest_value_wins<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    for value in ["a first value", "short", "", "a value that is longer than the first"] {
        engine.set("key", value).unwrap();
        assert_eq!(engine.get("key").unwrap(), Some(value.as_bytes().to_vec()));
    }
}

pub(crate) fn removed_key_is_missing_and_can_be_set_again<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    engine.set("key", "value").unwrap();
    engine.remove("key").unwrap();
    assert_eq!(engine.get("key").unwrap(), None);
    engine.set("key", "again").unwrap();
    assert_eq!(engine.get("key").unwrap(), Some(b"again".to_vec()));
}

pub(crate) fn removing_a_missing_key_is_an_error<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    assert!(matches!(engine.remove("key"), Err(Error::KeyNotFound)));
    engine.set("key", "value").unwrap();
    engine.remove("key").unwrap();
    assert!(matches!(engine.remove("key"), Err(Error::KeyNotFound)));
    assert_eq!(Error::KeyNotFound.to_string(), "Key not found", "the message for users");
}

/// The values that `show_values` yields for `keys` if the callback stops after `most` values.
fn shown(engine: &impl Backend, keys: &[&[u8]], most: usize) -> Vec<Option<Vec<u8>>> {
    let mut values = Vec::new();
    engine.show_values(keys, &mut |value| {
        values.push(value.map(<[u8]>::to_vec));
        values.len() < most
    });
    values
}

pub(crate) fn show_values_agrees_with_get<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let keys: Vec<Vec<u8>> = (0..100_u32).map(|number| format!("key {number}").into_bytes()).collect();
    let mut pipeline = Pipeline::new(&engine);
    for (number, key) in keys.iter().enumerate() {
        // Values are text, text with escapes, or binary. Each key is written by a single set, written by a batch, or
        // left missing.
        let value = [&b"text"[..], b"\"text\"\n", b"\xff"][number % 3].repeat(number);
        match number % 5 {
            0 => {}
            1 | 2 => pipeline.submit(set(key.clone(), value)),
            _ => pipeline.submit(Operation::Batch(vec![batch_set(key.clone(), value), batch_set("other", "value")])),
        }
        // While a write is not durable, `show_values` must yield neither the new value nor an older value.
        pipeline.submit(set("newest", number.to_string()));
        let newest = shown(&engine, &[b"newest"], 1);
        assert!(newest.iter().all(|value| *value == Some(number.to_string().into_bytes())), "{number}: {newest:?}");
    }
    assert!(pipeline.finish().iter().all(Result::is_ok));
    let expected: Vec<_> = keys.iter().map(|key| engine.get(key.clone()).unwrap()).collect();
    let mut asked: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
    assert_eq!(shown(&engine, &asked, usize::MAX), expected);
    assert_eq!(shown(&engine, &asked, 40), expected[..40]);
    // A get of this key would fail, so `show_values` must stop before this key.
    let too_long = vec![b'k'; MAX_KEY_BYTES + 1];
    asked[50] = &too_long;
    assert_eq!(shown(&engine, &asked, usize::MAX), expected[..50]);
    engine.close().unwrap();
    assert!(shown(&engine, &asked, usize::MAX).is_empty());
}

/// Blocks commits while a test holds the mutex. This works because the committing thread calls `Observer::written`
/// before it marks the commit group as durable.
#[derive(Default)]
pub(crate) struct Gate(pub(crate) Mutex<()>);

impl Observer for Gate {
    fn written(&self, _took: Duration, _bytes: u64) {
        drop(self.0.lock());
    }
}

/// `show_values` must stop at a key with a pending write, because it never blocks and can't retract a value that it has
/// yielded. The caller then reads that key with a get, which waits.
pub(crate) fn show_values_yields_only_durable_values<F: Fixture>() {
    let fixture = F::new();
    let gate = Arc::new(Gate::default());
    let observer = Arc::clone(&gate) as Arc<dyn Observer>;
    let engine = fixture.try_open_with(Options { observer, ..Options::default() }).unwrap();
    ["stays", "changes", "goes"].into_iter().for_each(|key| engine.set(key, "old").unwrap());
    let (old, new) = (Some(b"old".to_vec()), Some(b"new".to_vec()));
    let mut pipeline = Pipeline::new(&engine);
    // Declare this guard last, so that it is dropped first if an assertion fails. Otherwise, the engine could not
    // close.
    let closed = gate.0.lock().unwrap();
    pipeline.submit(set("changes", "new"));
    pipeline.submit(remove("goes"));
    pipeline.submit(Operation::Batch(vec![batch_set("comes", "new")]));
    pipeline.submit(get("changes"));
    for key in ["changes", "goes", "comes"] {
        let shown = shown(&engine, &[b"stays", key.as_bytes(), b"stays"], 3);
        assert_eq!(shown, std::slice::from_ref(&old), "{key}");
    }
    assert_eq!(pipeline.returned(), 0);
    drop(closed);
    assert!(pipeline.finish().iter().all(Result::is_ok));
    assert_eq!(shown(&engine, &[b"stays", b"changes", b"goes", b"comes"], 4), [old, new.clone(), None, new]);
}

/// Even an operation that changes nothing reveals whether its key exists. So its result must wait until the write that
/// created or removed the key is durable.
pub(crate) fn results_wait_until_the_writes_they_depend_on_are_durable<F: Fixture>() {
    let fixture = F::new();
    let gate = Arc::new(Gate::default());
    let observer = Arc::clone(&gate) as Arc<dyn Observer>;
    let engine = fixture.try_open_with(Options { observer, ..Options::default() }).unwrap();
    ["goes", "goes in a batch"].into_iter().for_each(|key| engine.set(key, "old").unwrap());
    let mut pipeline = Pipeline::new(&engine);
    // Declare this guard last, so that it is dropped first if an assertion fails. Otherwise, the engine could not
    // close.
    let closed = gate.0.lock().unwrap();
    pipeline.submit(set("comes", "new"));
    pipeline.submit(remove("goes"));
    pipeline.submit(Operation::Batch(vec![batch_remove("goes in a batch")]));
    // The following operations change nothing.
    let (key, value) = (b"comes".to_vec(), b"newer".to_vec());
    pipeline.submit(Operation::SetIf { key, value, condition: Condition::Missing, old: false });
    for key in ["goes", "goes in a batch"] {
        pipeline.submit(get(key));
        pipeline.submit(remove(key));
    }
    assert_eq!(pipeline.returned(), 0);
    drop(closed);
    let responses = pipeline.finish();
    assert_eq!(
        responses.iter().filter(|response| matches!(response, Err(Error::KeyNotFound))).count(),
        2,
        "{responses:?}"
    );
}

pub(crate) fn keys_and_values_may_contain_any_byte<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let all: Vec<u8> = (0..=255).collect();
    let texts = ["\n", "\r\n", "\0", "\"", "\\", "{\"set\":{\"key\":\"x\"}}", "ключ", "\u{1F511}", "\u{7f}\u{80}", " "];
    let mut keys: Vec<Vec<u8>> = texts.iter().map(|text| text.as_bytes().to_vec()).collect();
    keys.extend((0..=255).map(|byte| vec![byte]));
    keys.extend([all.clone(), b"\xff\xfe not UTF-8 \xc3".to_vec(), b"cut \xf0\x9f\x94".to_vec()]);
    keys.sort();
    keys.dedup();
    for key in &keys {
        let mut value = key.clone();
        value.extend_from_slice(&all);
        engine.set(key.clone(), value).unwrap();
    }
    for key in &keys {
        let mut value = key.clone();
        value.extend_from_slice(&all);
        assert_eq!(engine.get(key.clone()).unwrap(), Some(value), "key {key:?}");
    }
}

pub(crate) fn keys_and_values_may_be_empty<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    assert_eq!(engine.get("").unwrap(), None);
    engine.set("", "value of the empty key").unwrap();
    engine.set("key", "").unwrap();
    assert_eq!(engine.get("").unwrap(), Some(b"value of the empty key".to_vec()));
    assert_eq!(engine.get("key").unwrap(), Some(Vec::new()), "a key with an empty value exists");
    engine.set("", "").unwrap();
    assert_eq!(engine.get("").unwrap(), Some(Vec::new()));
    engine.remove("").unwrap();
    assert_eq!(engine.get("").unwrap(), None);
    assert!(matches!(engine.remove(""), Err(Error::KeyNotFound)));
}

pub(crate) fn similar_keys_are_distinguished<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let keys = ["a", "aa", "aaa", "ab", "ba", "b", "a\0", "\0a", "A"];
    for key in keys {
        engine.set(key, format!("value of {key}")).unwrap();
    }
    engine.remove("aa").unwrap();
    for key in keys {
        let expected = (key != "aa").then(|| format!("value of {key}").into_bytes());
        assert_eq!(engine.get(key).unwrap(), expected, "key {key:?}");
    }
}

pub(crate) fn sizes_up_to_the_limits_are_accepted<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let key = vec![b'k'; MAX_KEY_BYTES];
    // A control character takes six bytes in JSON. So the longest record is a maximum-size value that contains only
    // control characters.
    for byte in [b'v', 1, 0xff] {
        let value = vec![byte; DEFAULT_MAX_VALUE_BYTES];
        engine.set(key.clone(), value.clone()).unwrap();
        assert!(
            engine.get(key.clone()).unwrap() == Some(value),
            "a value filled with byte {byte} was read back changed"
        );
    }
    engine.remove(key.clone()).unwrap();
    assert_eq!(engine.get(key).unwrap(), None);
}

pub(crate) fn oversized_keys_and_values_are_refused_and_the_error_names_the_limit<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let long_key = vec![b'k'; MAX_KEY_BYTES + 1];
    let refused =
        [engine.set(long_key.clone(), "value"), engine.get(long_key.clone()).map(|_| ()), engine.remove(long_key)];
    for result in refused {
        let error = result.unwrap_err();
        assert!(
            matches!(error, Error::TooLarge { what: Measure::Key, bytes, limit_bytes }
                if limit_bytes == MAX_KEY_BYTES && bytes == MAX_KEY_BYTES + 1),
            "{error}"
        );
        assert!(["key", "65537 bytes", "65536 bytes"].iter().all(|part| error.to_string().contains(part)), "{error}");
    }
    engine.set("key", "small").unwrap();
    let error = engine.set("key", vec![0; DEFAULT_MAX_VALUE_BYTES + 1]).unwrap_err();
    assert!(
        matches!(error, Error::TooLarge { what: Measure::Value, limit_bytes: DEFAULT_MAX_VALUE_BYTES, .. }),
        "{error}"
    );
    assert_eq!(engine.get("key").unwrap(), Some(b"small".to_vec()), "a refused set changes nothing");
}
