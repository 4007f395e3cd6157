//! Tests a shard against a simple model. The tests check the list of recorded removals, and check the order of the
//! entries after every step.

use super::*;
use proptest::prelude::*;

/// Returns one of only eight hashes. This causes many collisions and long runs of entries, including runs at the end of
/// the table.
fn crowded(number: u64) -> KeyHash {
    KeyHash { shard: 0, bits: u32::try_from(number % 8).unwrap() * 613_566_756 + 1 }
}

fn place(number: u64) -> Location {
    Location::new(0, 100 + number, false, 50)
}

/// Checks the invariants at the top of `shard.rs`.
fn check_order(shard: &Shard) {
    let mut last = 0;
    for (slot, bits) in shard.hashes.iter().enumerate().filter(|(_, bits)| **bits != 0) {
        assert!(*bits >= last, "the order is broken at slot {slot}");
        let home = shard.home(*bits);
        assert!(home <= slot, "an entry is before its home slot");
        assert!(shard.hashes[home..slot].iter().all(|bits| *bits != 0), "a gap cuts slot {slot} off from its home");
        last = *bits;
    }
    assert_eq!(shard.entries_from(0).count(), shard.used);
}

proptest! {
    /// The shard must behave like a multimap from hashes to locations.
    #[test]
    fn collisions_lose_no_entries(steps in proptest::collection::vec((any::<bool>(), 0_u64..200), 0..400)) {
        let mut shard = Shard::default();
        let mut model = std::collections::BTreeMap::new();
        for (insert, number) in steps {
            if insert && !model.contains_key(&number) {
                shard.insert(crowded(number), place(number));
                model.insert(number, ());
            } else {
                let there = model.remove(&number).is_some();
                prop_assert_eq!(shard.remove(crowded(number), place(number)), there);
            }
            check_order(&shard);
            for number in model.keys() {
                let found = shard.candidates(crowded(*number)).any(|found| found == place(*number));
                prop_assert!(found, "{} is lost", number);
            }
            prop_assert_eq!(shard.used, model.len());
        }
        let rebuilt = Shard::from_sorted(shard.entries_from(0).collect::<Vec<_>>().into_iter(), 0);
        check_order(&rebuilt);
        prop_assert!(rebuilt.entries_from(0).eq(shard.entries_from(0)));
    }

    /// An iteration that starts at the hash `from` returns exactly the entries whose hash is at least `from`.
    #[test]
    fn iteration_can_begin_at_any_hash(hashes in proptest::collection::vec(1_u32.., 0..300), from: u32) {
        let mut shard = Shard::default();
        for bits in &hashes {
            shard.insert(KeyHash { shard: 0, bits: *bits }, place(u64::from(*bits) % 1000));
        }
        check_order(&shard);
        let mut expected: Vec<u32> = hashes.into_iter().filter(|bits| *bits >= from).collect();
        expected.sort_unstable();
        prop_assert_eq!(shard.entries_from(from).map(|(bits, _)| bits).collect::<Vec<_>>(), expected);
    }

    /// Slices of any size add up to the whole shard, sorted by hash, and no hash is split between two slices.
    #[test]
    fn slices_cover_the_whole_shard(hashes in proptest::collection::vec(1_u32.., 0..300), least in 0_usize..20) {
        let mut shard = Shard::default();
        // Half of the hashes belong at the end of the table, so that entries also fill the spare slots.
        let at_the_end = |(at, bits): (usize, &u32)| if at % 2 == 0 { bits | 0xffc0_0000 } else { *bits };
        let mut hashes: Vec<u32> = hashes.iter().enumerate().map(at_the_end).collect();
        for (number, bits) in hashes.iter().enumerate() {
            shard.insert(KeyHash::at(0, *bits), place(number as u64));
        }
        check_order(&shard);
        let (mut found, mut from) = (Vec::new(), Some(0));
        while let Some(bits) = from {
            let (entries, next) = shard.slice(bits, least);
            prop_assert!(next.is_none_or(|next| next > bits && entries.len() >= least));
            prop_assert!(entries.iter().all(|(at, _)| *at >= bits && next.is_none_or(|next| *at < next)));
            found.extend(entries.into_iter().map(|(at, _)| at));
            from = next;
        }
        hashes.sort_unstable();
        prop_assert_eq!(found, hashes);
    }
}

#[test]
fn a_table_with_reserved_room_does_not_grow() {
    let entry = |number: u32| (1 + number * 4_000_000, place(u64::from(number)));
    let entries: Vec<_> = (0..1000).map(entry).collect();
    let mut shard = Shard::from_sorted(entries.into_iter(), 125);
    let bytes = shard.heap_bytes();
    for number in 0_u32..125 {
        shard.insert(KeyHash::at(0, 7 + number * 32_000_000), place(1000 + u64::from(number)));
    }
    assert_eq!((shard.heap_bytes(), shard.len()), (bytes, 1125));
    check_order(&shard);
}

#[test]
fn removals_are_recorded_up_to_a_limit() {
    let mut shard = Shard::default();
    // Adds an entry and removes it again; returns how many removals are recorded after that.
    let come_and_go = |shard: &mut Shard, bits: u32| {
        shard.insert(KeyHash::at(0, bits), place(1));
        assert!(shard.remove(KeyHash::at(0, bits), place(1)));
        shard.removed.as_ref().map(Vec::len)
    };
    assert_eq!(come_and_go(&mut shard, 1), None, "recording has not started yet");
    assert_eq!(shard.take_removed(), None);
    for round in 0..10_000 {
        let count = come_and_go(&mut shard, 1 + round % 2_000);
        assert!(count.is_some_and(|count| count <= BASE_REMOVALS), "{count:?} after {round}, of 2,000 hashes");
    }
    assert!((1..=10_000).any(|bits| come_and_go(&mut shard, bits).is_none()), "there is a bound");
    assert_eq!((shard.take_removed(), shard.take_removed()), (None, Some(Vec::new())));
}

/// Growing must keep both `removed_at` and the list of removed hashes. Responses for missing keys need `removed_at`,
/// and the next checkpoint delta needs the list.
#[test]
fn growing_a_table_keeps_its_recorded_removals() {
    let mut shard = Shard { removed_at: 9, ..Shard::default() };
    shard.take_removed();
    shard.insert(KeyHash::at(0, 1), place(1));
    assert!(shard.remove(KeyHash::at(0, 1), place(1)));
    let bytes = shard.heap_bytes();
    (2..100).for_each(|bits| shard.insert(KeyHash::at(0, bits), place(u64::from(bits))));
    assert!(shard.heap_bytes() > bytes, "it has grown");
    assert_eq!((shard.removed_at, shard.take_removed()), (9, Some(vec![1])));
}

#[test]
fn retain_removes_only_rejected_entries() {
    // Remove many entries, a few, or none.
    for step in [3, 20, 200] {
        let goes = |number: u64| number.is_multiple_of(step);
        let mut shard = Shard { removed_at: 9, ..Shard::default() };
        for number in 1..=100 {
            let place = if goes(number) { Location::tombstone(0, 100 + number, false) } else { place(number) };
            shard.insert(crowded(number), place);
        }
        shard.retain(|place| !place.is_tombstone());
        check_order(&shard);
        assert_eq!((shard.used as u64, shard.removed_at), (100 - 100 / step, 9));
        for number in (1..=100).filter(|number| !goes(*number)) {
            assert!(shard.candidates(crowded(number)).any(|found| found == place(number)), "{number} of {step}");
        }
    }
}
