//! Compares the consumer groups of a stream with a model, and checks that they share the stream's fate.

use std::collections::BTreeMap;

use super::store::{KEY, Store};
use crate::collection::{Consumer, Group, Pending, Stream, copy, estimate_bytes};
use crate::interface::database::PAGES;

/// Some names begin like others, and one needs a page of its own.
fn names() -> [Vec<u8>; 4] {
    [b"".to_vec(), b"a".to_vec(), b"a 1:a ".to_vec(), vec![0xff; 600]]
}

fn store_with_groups() -> Store {
    let mut store = Store::default();
    store.run(|draft| {
        let mut stream = Stream::open(draft, KEY)?;
        for group in names() {
            stream.groups().put(&group, Group { last_id: 5 << 64 | 1, entries_read: None })?;
            for name in names() {
                stream.groups().put_consumer(&group, &name, Consumer { seen_at: 7, active_at: Some(6) })?;
            }
        }
        Ok(())
    });
    store
}

#[test]
fn pending_entries_match_a_model_in_both_orders() {
    let (mut store, mut random, names) = (store_with_groups(), fastrand::Rng::with_seed(1), names());
    let mut model: BTreeMap<(&[u8], u128), Pending> = BTreeMap::new();
    for step in 0..1_500 {
        let (group, consumer) = (&names[random.usize(..4)][..], &names[random.usize(..4)][..]);
        let id = random.u128(..120) << 64 | random.u128(9..11);
        store.run(|draft| {
            let mut stream = Stream::open(draft, KEY)?;
            let mut groups = stream.groups();
            match random.u32(..200) {
                0 => {
                    let before = model.len();
                    model.retain(|(of, _), pending| *of != group || pending.consumer != consumer);
                    assert_eq!(groups.remove_consumer(group, consumer)?, (before - model.len()) as u64);
                }
                1..50 => assert_eq!(groups.remove_pending(group, id)?, model.remove(&(group, id)).is_some()),
                _ => {
                    let pending = Pending { id, consumer: consumer.into(), delivered_at: step, deliveries: 2 };
                    groups.put_pending(group, &pending)?;
                    model.insert((group, id), pending);
                }
            }
            let later = || model.range((group, id)..=(group, u128::MAX)).map(|(_, pending)| pending.clone());
            assert_eq!(groups.pending(group, None, id..=u128::MAX, 5)?, later().take(5).collect::<Vec<_>>());
            let own = later().filter(|pending| pending.consumer == consumer).take(5);
            assert_eq!(groups.pending(group, Some(consumer), id..=u128::MAX, 5)?, own.collect::<Vec<_>>());
            let mut all = model.range((group, 0)..=(group, u128::MAX));
            assert_eq!(groups.count_pending(group, None)?, all.clone().count() as u64);
            assert_eq!(groups.last_pending(group)?.as_ref(), all.next_back().map(|(_, pending)| pending));
            Ok(())
        });
    }
    store.check();
}

#[test]
fn groups_are_copied_with_their_stream_and_leave_no_page_behind() {
    let mut store = store_with_groups();
    store.run(|draft| copy(draft, KEY, b"copy").and_then(|()| draft.remove(KEY)));
    store.sweep();
    store.check();
    assert!(store.run(|draft| estimate_bytes(draft, b"copy", 64)) > Some(9 * 600));
    store.run(|draft| {
        let mut stream = Stream::open(draft, b"copy")?;
        assert_eq!(stream.groups().all()?.into_iter().map(|(name, _)| name).collect::<Vec<_>>(), names());
        for (removed, group) in (1..).zip(names()) {
            assert_eq!(stream.groups().count_consumers(&group)?, 4);
            stream.groups().remove(&group)?;
            assert_eq!(stream.groups().len()?, 4 - removed);
        }
        Ok(())
    });
    store.sweep();
    assert_eq!(store.under(PAGES), Vec::<Vec<u8>>::new());
}
