//! Guarantees for the fields of a hash that expire: they go without a request, and the hash goes with the last one.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::collection::{Hash, rename, trimmed_version};
use kvs_engine::{Backend, ExpiryCondition, Kind, KvsEngine, Outcome, Result};
use serde_json::{Value, json};

use crate::contract::collections::{MANY, contents_of, fill, filled, text_of};
use crate::contract::fixture::Fixture;
use crate::contract::programs::run;
use crate::support::wait_until;

/// Gives some of the fields that [`fill`] has stored a time.
pub(crate) fn expire_fields(engine: &impl Backend, key: &'static [u8], fields: Range<u32>, at: u64) -> Result<Outcome> {
    run(engine, move |draft| {
        let mut hash = Hash::open(draft, key)?;
        for number in fields.clone() {
            hash.expire(text_of(number).as_bytes(), Some(at), ExpiryCondition::Always)?;
        }
        Ok(Outcome::Done)
    })
}

/// Creates a hash whose last fields expire. Returns it in the form of [`contents_of`].
pub(crate) fn fill_with_times(engine: &impl Backend, key: &'static [u8], expiring: Range<u32>, at: u64) -> Value {
    fill(engine, key, Kind::Hash, expiring.end);
    expire_fields(engine, key, expiring.clone(), at).unwrap();
    let mut contents = filled(Kind::Hash, expiring.end);
    for number in expiring {
        contents[1][number as usize].as_array_mut().unwrap().push(json!(at));
    }
    contents
}

/// Advances the clock until no field has a time. Reads no key, because a read would remove it.
pub(crate) fn await_removal(engine: &impl Backend, now: &AtomicU64) {
    wait_until("the expired fields are removed", || {
        now.fetch_add(1_000, Ordering::SeqCst);
        engine.count_hashes_with_times(0) == Ok(0)
    });
}

pub(crate) fn a_hash_is_missing_once_its_last_field_has_expired<F: Fixture>() {
    let fixture = F::new();
    let now = Arc::new(AtomicU64::new(1));
    let engine = fixture.open_at(&now);
    for key in ["read", "listed", "watched"] {
        fill_with_times(&engine, key.as_bytes(), 0..2, 10);
    }
    now.store(9, Ordering::SeqCst);
    assert_eq!(engine.count_hashes_with_times(0), Ok(3));
    now.store(10, Ordering::SeqCst);
    assert_eq!(engine.get("read"), Ok(None));
    assert_eq!(engine.version(b"watched"), Ok(0));
    assert_eq!(engine.scan_kinds(None, &kvs_engine::Scan::default()).unwrap().1, []);
}

pub(crate) fn a_field_changes_the_version_when_it_expires_and_not_later<F: Fixture>() {
    let fixture = F::new();
    let now = Arc::new(AtomicU64::new(1));
    let engine = fixture.open_at(&now);
    fill_with_times(&engine, b"hash", 1..3, 10);
    let before = engine.version(b"hash").unwrap();
    now.store(10, Ordering::SeqCst);
    let after = engine.version(b"hash").unwrap();
    assert_ne!(after, before);
    let is_same = run(&engine, move |draft| Ok(Outcome::Stored(trimmed_version(draft, b"hash")? == after)));
    assert_eq!(is_same, Ok(Outcome::Stored(true)));
}

pub(crate) fn idle_fields_go_after_a_rename_and_a_restart<F: Fixture>() {
    for restarts in [false, true] {
        let fixture = F::new();
        let now = Arc::new(AtomicU64::new(1));
        let mut engine = fixture.open_at(&now);
        let contents = fill_with_times(&engine, b"old name", 1..MANY, 10);
        fill_with_times(&engine, b"whole", 0..MANY, 10);
        run(&engine, |draft| rename(draft, b"old name", b"hash").map(|()| Outcome::Done)).unwrap();
        if restarts {
            engine.close().unwrap();
            engine = fixture.open_at(&now);
        }
        assert_eq!(contents_of(&engine, b"hash"), contents);
        assert_eq!(engine.count_hashes_with_times(0), Ok(2));
        await_removal(&engine, &now);
        assert_eq!(engine.count(None), Ok(1));
        assert_eq!(contents_of(&engine, b"hash"), filled(Kind::Hash, 1));
    }
}
