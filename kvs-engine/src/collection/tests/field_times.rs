//! Compares hashes whose fields expire with a model, and checks their text, their costs and their damage.

use std::collections::BTreeMap;

use super::store::{KEY, Store};
use crate::collection::{ExpiryChange, Hash, TRIMMED_FIELDS, Trim, copy, rename};
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::moving::{id_in_head, id_in_key};
use crate::execution::program::Program as _;
use crate::interface::limits::ProgramLimits;
use crate::interface::operation::ExpiryCondition::Always;
use crate::interface::operation::Outcome;

/// The value and the time of each field.
type Model = BTreeMap<Vec<u8>, (Vec<u8>, Option<u64>)>;

/// Some names and values are long enough for pages of their own.
fn text(number: u64) -> Vec<u8> {
    format!("{number}{}", "x".repeat(if number % 29 == 11 { 600 } else { 0 })).into_bytes()
}

/// A store with a hash of `count` fields that expire at the time 10, and of these permanent ones.
fn expiring(count: u64, permanent: &[&[u8]]) -> Store {
    let mut store = Store::default();
    store.run(|draft| {
        let mut hash = Hash::open(draft, KEY)?;
        for field in (0..count).map(text) {
            hash.insert(&field, b"v")?;
            hash.expire(&field, Some(10), Always)?;
        }
        permanent.iter().try_for_each(|field| hash.insert(field, b"v").map(drop))
    });
    store
}

fn change(draft: &mut Draft<'_>, model: &mut Model, random: &mut fastrand::Rng, names: u64) -> Result<()> {
    let now = draft.now();
    let field = text(random.u64(..names));
    let value = text(random.u64(..names));
    let mut hash = Hash::open(draft, KEY)?;
    match random.u8(..12) {
        0 => assert_eq!(hash.insert(&field, &value)?, model.insert(field, (value, None)).is_none()),
        1 => assert_eq!(hash.remove_all(&[&field, &field])?, u64::from(model.remove(&field).is_some())),
        2 => assert_eq!(hash.get(&field)?, model.get(&field).map(|(value, _)| value.clone())),
        3 => _ = hash.trim(random.u64(..5))?,
        4 => {
            assert_eq!(hash.expire(&field, Some(now), Always)? == ExpiryChange::Removed, model.remove(&field).is_some())
        }
        _ => {
            assert_eq!(hash.insert_keeping_time(&field, &value)?, !model.contains_key(&field));
            assert_eq!(hash.expires_at(&field)?, Some(model.get(&field).and_then(|(_, time)| *time)));
            let time = Some(now + random.u64(1..40));
            assert_eq!(hash.expire(&field, time, Always)?, ExpiryChange::Changed);
            model.insert(field, (value, time));
        }
    }
    assert_eq!(hash.len(), model.len() as u64);
    Ok(())
}

fn compare(draft: &mut Draft<'_>, model: &Model) -> Result<()> {
    assert_eq!(draft.peek(KEY)?.is_some(), !model.is_empty());
    let mut hash = Hash::open(draft, KEY)?;
    let timed = hash.range_with_times(hash.ranks())?.into_iter().flatten();
    assert_eq!(timed.map(|((field, value), time)| (field, (value, time))).collect::<Model>(), *model);
    let (mut scanned, mut cursor) = hash.scan(0, 7)?;
    while cursor != 0 {
        let (pairs, next) = hash.scan(cursor, 7)?;
        scanned.extend(pairs);
        cursor = next;
    }
    assert_eq!(hash.range(hash.ranks())?, scanned);
    assert_eq!(scanned.len(), model.len());
    Ok(())
}

#[test]
fn random_changes_and_times_match_a_model() {
    for names in [3, 11, 90, 1500] {
        let mut random = fastrand::Rng::with_seed(names);
        let mut store = Store::default();
        let mut model = Model::new();
        for round in 0..300 {
            if round % 100 == 50 {
                store.restart(1 << 20);
            }
            store.run(|draft| {
                let undone = draft.atomically(|draft| {
                    change(draft, &mut model.clone(), &mut random, names).and(Err::<(), _>(Error::Closed))
                });
                assert_eq!(undone, Err(Error::Closed));
                (0..=names / 30).try_for_each(|_| change(draft, &mut model, &mut random, names))
            });
            if round % 40 == 0 && !model.is_empty() {
                store.run(|draft| copy(draft, KEY, b"copy").and_then(|()| rename(draft, b"copy", KEY)));
            }
            store.elapsed += if round % 15 == 0 { random.u64(..45) } else { 1 };
            model.retain(|_, (_, time)| time.is_none_or(|time| time > 1 + store.elapsed));
            store.run(|draft| compare(draft, &model));
            store.check();
            store.sweep();
        }
    }
}

/// The example of FORMAT.md.
#[test]
fn the_times_are_readable_and_leave_no_trace() {
    let mut store = expiring(1, &[b"a"]);
    assert_eq!(store.keys[KEY].value, b"@10-,3,,0,,0[#@10,1:0,1:v;1:a,1:v;]0[#10,1:0;]");
    store.run(|draft| Hash::open(draft, KEY)?.insert(b"0", b"v"));
    assert_eq!(store.keys[KEY].value, b"4,,0,,0[1:0,1:v;1:a,1:v;]");
}

#[test]
fn the_length_and_the_end_of_a_large_hash_need_few_reads() {
    for permanent in [&[][..], &[&b"stays"[..]]] {
        let mut store = expiring(5_000, permanent);
        assert_eq!(id_in_head(&store.keys[KEY]), id_in_key(&store.reachable_pages().unwrap()[0]));
        store.elapsed = 9;
        store.reads = 0;
        assert_eq!(store.run(|draft| Ok(Hash::open(draft, KEY)?.len())), permanent.len() as u64);
        assert!(store.reads <= 4, "{} reads", store.reads);
        store.run(|draft| Hash::open(draft, KEY)?.remove(b"stays"));
        assert!(store.reads <= 20, "{} reads", store.reads);
        store.sweep();
        assert_eq!(store.keys.len(), 0);
    }
}

#[test]
fn each_trim_removes_one_batch_and_tells_whether_fields_are_left() {
    for count in [TRIMMED_FIELDS - 1, TRIMMED_FIELDS, TRIMMED_FIELDS + 1, 20 * TRIMMED_FIELDS] {
        let mut store = expiring(count, &[b"stays"]);
        store.elapsed = 9;
        let trim = Trim::from_json(&Trim(vec![vec![0xff], KEY.to_vec()]).to_json()).unwrap();
        for _ in 1..count.div_ceil(TRIMMED_FIELDS) {
            assert_eq!(store.run(|draft| trim.run(draft)), Trim::UNFINISHED);
            store.check();
        }
        assert_eq!(store.run(|draft| trim.run(draft)), Outcome::Done);
        assert!(store.keys[KEY].value.ends_with(b",0[5:stays,1:v;]"));
        assert_eq!(store.keys.len(), 1);
    }
}

#[test]
fn a_read_of_many_expired_fields_does_not_reach_the_limit_of_changes() {
    let mut store = expiring(5_000, &[b"stays"]);
    store.elapsed = 9;
    store.run(|draft| {
        let change_bytes = 40_000;
        draft.set_program_limits(ProgramLimits { change_bytes, ..ProgramLimits::default() });
        for field in (0..5_000).map(text) {
            let mut hash = Hash::open(draft, KEY)?;
            hash.trim(TRIMMED_FIELDS)?;
            assert_eq!(hash.get(&field)?, None);
            assert!(draft.changed_bytes() < change_bytes);
        }
        assert!(Hash::open(draft, KEY)?.insert_keeping_time(b"999", b"v")?);
        Ok(())
    });
    store.check();
}

#[test]
fn a_check_compares_both_trees_and_the_start_of_the_head() {
    for head in [
        "3,,0,,0[#@10,1:a,1:v;]0[#10,1:a;]",
        "@10-,3,,0,,0[#@10,1:a,1:v;]0[#10,1:a;]",
        "@9-10,3,,0,,0[#@10,1:a,1:v;]0[#10,1:a;]",
        "@10-10,3,,0,,0[#@11,1:a,1:v;]0[#10,1:a;]",
        "@10-10,3,,0,,0[#@10,1:a,1:v;]0[#10,1:b;]",
        "@10-10,3,,0,,0[1:a,1:v;]0[#10,1:a;]",
        "@10-10,3,,0,,0[#@10,1:a,1:v;]",
    ] {
        let mut store = expiring(1, &[]);
        store.keys.get_mut(KEY).unwrap().value = head.into();
        assert!(matches!(store.reachable_pages(), Err(Error::Corruption { .. })), "{head}");
    }
}
