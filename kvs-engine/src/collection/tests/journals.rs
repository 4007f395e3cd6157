//! Checks what journals log, how they end, and that their damage is noticed.

use super::store::{KEY, Store};
use crate::collection::{Hash, List, Retire, SortedSet, Sweep, copy, rename};
use crate::error::{Error, Result};
use crate::execution::draft::{Draft, Writing, version_of};
use crate::execution::program::Program as _;
use crate::interface::database::{PAGES, TRASH};
use crate::pages::head::Head;

const ELEMENTS: u32 = 10_000;
const CACHE_BYTES: usize = 16 << 20;
const LATER: u64 = 60_000;

/// Changes the element with the first number, in a way that depends on the second.
type Change = fn(&mut Draft<'_>, u32, u32) -> Result<()>;

const PUSH: Change = |draft, _, number| List::open(draft, KEY)?.insert(0, format!("{number:x>150}").as_bytes());
const SET: Change = |draft, field, number| {
    let (field, value) = (format!("field:{field}"), number.to_string().repeat(150));
    Hash::open(draft, KEY)?.insert(field.as_bytes(), &value.as_bytes()[..150]).map(drop)
};
const SCORE: Change =
    |draft, member, number| SortedSet::open(draft, KEY)?.insert(format!("member:{member}").as_bytes(), number.into());

/// Runs rounds of random changes.
fn change(store: &mut Store, change: Change, rounds: u32, changes: u32) {
    let mut random = fastrand::Rng::with_seed(store.written_bytes as u64);
    for _ in 0..rounds {
        store.run(|draft| (0..changes).try_for_each(|_| change(draft, random.u32(..ELEMENTS), random.u32(..))));
    }
}

/// A large collection with a journal.
fn busy(kind: Change, cache_bytes: usize) -> Store {
    let mut store = Store::default();
    store.restart(cache_bytes);
    store.run(|draft| (0..ELEMENTS).try_for_each(|number| kind(draft, number, number)));
    change(&mut store, kind, 40, 4);
    assert!(!store.journal().is_empty());
    store
}

fn fields(store: &mut Store) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    store.try_run(|draft| Hash::open(draft, KEY)?.range(0..u64::MAX))
}

/// Retires journals as a server does.
fn retire_idle(store: &mut Store) {
    while let Some(key) = store.cache.as_ref().unwrap().idle(LATER).pop() {
        store.run(|draft| Retire { key }.run(draft));
    }
}

#[test]
fn a_busy_collection_logs_little_more_than_its_changes() {
    for (kind, max_bytes) in [(PUSH, 250), (SET, 450), (SCORE, 300)] {
        let mut store = busy(kind, CACHE_BYTES);
        store.written_bytes = 0;
        change(&mut store, kind, 400, 32);
        retire_idle(&mut store);
        let bytes = store.written_bytes / (400 * 32);
        assert!(bytes <= max_bytes && store.journal().is_empty(), "{bytes} bytes");
        store.check();
    }
}

#[test]
fn the_cache_and_the_journal_stay_within_their_limit() {
    const SMALL_BYTES: usize = 200_000;
    let mut store = busy(SET, SMALL_BYTES);
    change(&mut store, SET, 500, 8);
    assert_eq!(fields(&mut store), fields(&mut store.uncached()));
    let journal_bytes: usize = store.journal().iter().map(|key| store.keys[key].value.len()).sum();
    assert!((SMALL_BYTES / 4..SMALL_BYTES / 2).contains(&journal_bytes), "{journal_bytes} bytes");
    assert!(store.cache.as_ref().unwrap().bytes() <= SMALL_BYTES + 8192);
    store.run(|draft| draft.remove(KEY));
    assert_eq!(store.cache.unwrap().bytes(), 0);
}

#[test]
fn retiring_changes_neither_the_elements_nor_the_version_of_the_key() {
    let mut store = busy(SET, CACHE_BYTES);
    let before = (fields(&mut store), version_of(store.keys.get(KEY)));
    assert_eq!(store.cache.as_ref().unwrap().idle(2), Vec::<Vec<u8>>::new());
    // After a restart, the first read finds the journal.
    store.restart(CACHE_BYTES);
    store.run(|draft| Hash::open(draft, KEY).map(|hash| hash.len()));
    retire_idle(&mut store);
    assert_eq!((store.journal().len(), (fields(&mut store.uncached()), version_of(store.keys.get(KEY)))), (0, before));
}

#[test]
fn a_journal_that_can_not_be_retired_is_offered_once() {
    let store = busy(SET, CACHE_BYTES);
    let cache = store.cache.unwrap();
    assert_eq!((cache.idle(LATER), cache.idle(LATER), cache.bytes()), (vec![KEY.to_vec()], Vec::new(), 0));
}

#[test]
fn a_cache_that_is_ahead_of_the_store_is_not_used() {
    let mut store = busy(SET, CACHE_BYTES);
    let mut other_leader = store.uncached();
    change(&mut store.clone(), SET, 1, 50);
    change(&mut other_leader, SET, 1, 50);
    store.keys.clone_from(&other_leader.keys);
    store.writing = Writing::Nothing;
    assert_eq!(fields(&mut store), Err(Error::Closed));
    store.writing = Writing::Patches;
    assert_eq!(fields(&mut store), fields(&mut other_leader));
}

#[test]
fn no_patch_outlives_a_page_that_goes_to_the_trash() {
    let mut store = busy(SCORE, CACHE_BYTES);
    store.run(|draft| {
        (0..100).try_for_each(|member| SCORE(draft, member, member + 50))?;
        SortedSet::open(draft, KEY)?.remove_range(10..u64::from(ELEMENTS) - 10)
    });
    assert!(!store.under(TRASH).is_empty());
    store.check();
    store.sweep();
    retire_idle(&mut store);
    store.check();
    assert!(store.under(PAGES).len() < 5, "{} pages", store.under(PAGES).len());
}

#[test]
fn a_copy_a_removal_and_a_sweep_see_the_nodes_that_their_round_has_changed() {
    let mut store = busy(SET, CACHE_BYTES);
    let expected = store.run(|draft| {
        (ELEMENTS - 300..ELEMENTS + 300).try_for_each(|field| SET(draft, field, 7))?;
        let (expected, head) = (Hash::open(draft, KEY)?.range(0..u64::MAX)?, draft.get(KEY)?.unwrap());
        copy(draft, KEY, b"copy").and(rename(draft, b"copy", KEY))?;
        let head = Head::parse(&head.value).unwrap_or_default();
        head.tree_trash().chain(head.journal_trash()).try_for_each(|(key, _)| Sweep(key).run(draft).map(drop))?;
        Ok(expected)
    });
    store.check();
    store.sweep();
    store.check();
    assert_eq!(fields(&mut store.uncached()), Ok(expected));
}

#[test]
fn a_removal_leaves_a_long_journal_to_bounded_sweeps() {
    let mut store = busy(SET, CACHE_BYTES);
    change(&mut store, SET, 600, 1);
    let mut emptied = store.uncached();
    store.run(|draft| draft.remove(KEY));
    emptied.run(|draft| {
        let mut hash = Hash::open(draft, KEY)?;
        hash.fields(0..u64::MAX)?.iter().try_for_each(|field| hash.remove(field).map(drop))?;
        hash.insert(b"again", &[0; 600]).and(hash.remove(b"again"))
    });
    for mut store in [store, emptied] {
        assert!(store.journal().len() > 600);
        store.check();
        assert_eq!((store.sweep(), store.keys.len()), (256, 0));
    }
}

#[test]
fn a_missing_record_and_another_image_are_damage() {
    let mut sound = busy(SET, CACHE_BYTES);
    let is_noticed = |mut store: Store| {
        matches!(
            (store.reachable_pages(), fields(&mut store)),
            (Err(Error::Corruption { .. }), Err(Error::Corruption { .. }))
        )
    };
    let mut store = sound.uncached();
    store.keys.remove(&sound.journal()[3]);
    assert!(is_noticed(store));

    // These images have all earlier patches, so the patches of the old journal still fit their length.
    let mut store = sound.uncached();
    retire_idle(&mut sound);
    store.keys.extend(sound.keys.into_iter().filter(|(key, _)| key.starts_with(PAGES)));
    assert!(is_noticed(store));
}

#[test]
fn no_changed_byte_of_a_record_causes_a_panic() {
    let mut sound = Store::default();
    sound.restart(CACHE_BYTES);
    (0..40).for_each(|number| sound.run(|draft| SET(draft, number % 20, number)));
    let record = sound.journal().pop().unwrap();
    for offset in 0..sound.keys[&record].value.len() {
        let mut store = sound.uncached();
        store.keys.get_mut(&record).unwrap().value[offset] = b"09,;#:"[offset % 6];
        assert!(fields(&mut store).is_ok() || store.reachable_pages().is_err());
    }
}
