//! Compares the five types with models from the standard library, and checks pages, trash and costs.

mod bulk;
mod costs;
mod damage;
mod field_times;
mod groups;
mod journals;
mod models;
mod store;

use self::store::{KEY, Store};
use super::{Hash, List, Set, SortedSet, Stream, Sweep, copy, rename};
use crate::error::{Error, Measure};
use crate::execution::draft::Held;
use crate::execution::program::Program as _;
use crate::interface::kind::Kind;
use crate::interface::limits::DEFAULT_MAX_VALUE_BYTES;

fn texts(elements: Vec<Vec<u8>>) -> Vec<String> {
    elements.into_iter().map(|element| String::from_utf8(element).unwrap()).collect()
}

/// The examples of FORMAT.md.
#[test]
fn heads_are_readable_text() {
    let mut store = Store::default();
    store.run(|draft| {
        let mut hash = Hash::open(draft, b"hash")?;
        hash.insert(b"name", b"Ada").and(hash.insert(b"born", b"1815"))?;
        let mut list = List::open(draft, b"list")?;
        list.insert(0, b"b").and(list.insert(0, b"a"))?;
        let mut sorted = SortedSet::open(draft, b"zset")?;
        sorted.insert(b"a", 1.5).and(sorted.insert(b"b", -0.0))?;
        Stream::open(draft, b"stream")?.append(5 << 64 | 1, &[b"job", b"42"])
    });
    let heads = store.keys.into_values().map(|held| held.value).collect();
    let expected = [
        "2,,0,,0[4:name,3:Ada;4:born,4:1815;]",
        "2,,0,,0[1:a;1:b;]",
        "1,,0,5-1,0[#5-1,10:3:job 2:42;]",
        "2,,0,,0[1:a,3:1.5;1:b,1:0;]0[#0,1:b;#1.5,1:a;]",
    ];
    assert_eq!(texts(heads), expected);
}

#[test]
fn small_collections_have_the_order_of_redis() {
    Store::default().run(|draft| {
        let mut hash = Hash::open(draft, b"hash")?;
        for field in ["z", "3", "a", "1", "z"] {
            hash.insert(field.as_bytes(), hash.len().to_string().as_bytes())?;
        }
        let (pairs, cursor) = hash.scan(77, 1)?;
        assert_eq!(texts(pairs.into_iter().map(|pair| pair.0).collect()), ["z", "3", "a", "1"]);
        assert_eq!(cursor, 0);

        let mut set = Set::open(draft, b"set")?;
        for member in ["10", "-3", "9", "0", "07", "1"] {
            set.insert(member.as_bytes())?;
        }
        assert_eq!(texts(set.range(0..6)?), ["-3", "0", "9", "10", "07", "1"]);

        let mut set = Set::open(draft, b"shrunk")?;
        (0..1000).try_for_each(|member| set.insert(member.to_string().as_bytes()).map(drop))?;
        (12..1000).try_for_each(|member| set.remove(member.to_string().as_bytes()).map(drop))?;
        assert_eq!(texts(set.range(0..12)?), (0..12).map(|member| member.to_string()).collect::<Vec<_>>());
        Ok(())
    });
}

#[test]
fn a_scan_returns_each_lasting_member_while_the_set_shrinks_and_grows() {
    let name = |number: u32| format!("member {number}").into_bytes();
    for regrows in [false, true] {
        let mut store = Store::default();
        let mut change = |is_added: bool, numbers: std::ops::Range<u32>, cursor| {
            store.run(|draft| {
                let mut set = Set::open(draft, KEY)?;
                for member in numbers.map(name) {
                    if is_added { set.insert(&member) } else { set.remove(&member) }?;
                }
                set.scan(cursor, 200)
            })
        };
        let (mut seen, mut cursor) = change(true, 0..600, 0);
        assert!(cursor != 0 && seen.len() < 210);
        let (all, end) = change(false, 20..600, cursor);
        assert_eq!((all.len(), end), (20, 0));
        while regrows && cursor != 0 {
            let (members, next) = change(true, 600..1200, cursor);
            seen.extend(members);
            cursor = next;
        }
        assert!((0..20).all(|number| if regrows { &seen } else { &all }.contains(&name(number))));
    }
}

/// Hashes have 32 bits, so large collections have names with equal hashes.
#[test]
fn names_with_the_same_hash_are_distinct_and_scanned_together() {
    // With the id 1, both names have the hash 0f164295.
    let names = [&b"n11722"[..], b"n99612"];
    let mut store = Store::default();
    store.keys.insert(KEY.to_vec(), Held::of_kind(Kind::Set, b"1,1,0,,0[1:a;]".to_vec(), None));
    store.run(|draft| {
        let mut set = Set::open(draft, KEY)?;
        assert!(
            set.insert(&[b'l'; 600])? && set.insert(names[1])? && !set.contains(names[0])? && set.insert(names[0])?
        );
        assert_eq!(set.scan(0x0f16_4295, 1)?.0, names);
        assert!(set.remove(names[1])? && set.contains(names[0])?);
        Ok(())
    });
    store.check();
}

#[test]
fn a_call_that_changes_nothing_writes_nothing() {
    let long = [b'l'; 600];
    let mut store = Store::default();
    let repeatable = |draft: &mut crate::Draft<'_>, zero: f64| {
        let mut hash = Hash::open(draft, b"hash")?;
        hash.insert(&long, &long).and(hash.remove(b"missing"))?;
        Set::open(draft, b"set")?.insert(&long)?;
        let mut sorted = SortedSet::open(draft, b"zset")?;
        sorted.insert(b"member", zero).and(sorted.remove_range(1..1))?;
        let mut list = List::open(draft, b"list")?;
        if list.len() == 0 { list.insert(0, &long) } else { list.set(0, &long) }?;
        list.remove_range(0..0)?;
        SortedSet::open(draft, b"missing")?.remove_range(0..0)?;
        Stream::open(draft, b"stream")?.set_last_id(0)
    };
    store.run(|draft| repeatable(draft, 0.0));
    assert!(store.keys.contains_key(&b"stream"[..]));
    store.written_bytes = 0;
    store.run(|draft| repeatable(draft, -0.0));
    assert_eq!(store.written_bytes, 0);
}

#[test]
fn elements_may_be_as_long_as_a_value() {
    let member = |last: u8| [vec![b'm'; DEFAULT_MAX_VALUE_BYTES - 1], vec![last]].concat();
    let mut store = Store::default();
    store.run(|draft| {
        let mut sorted = SortedSet::open(draft, KEY)?;
        b"cab".iter().try_for_each(|&last| sorted.insert(&member(last), 1.0))?;
        assert_eq!((sorted.rank(&member(b'c'))?, sorted.count_below_member(&member(b'b'), true)?), (Some(2), 2));
        let too_long = sorted.insert(&vec![0; DEFAULT_MAX_VALUE_BYTES + 1], 1.0);
        assert!(matches!(too_long, Err(Error::TooLarge { what: Measure::Value, .. })));
        Ok(())
    });
    assert_eq!(store.keys.len(), 4, "both trees share the page of a member");
    store.check();
}

#[test]
fn a_long_result_is_refused_but_a_scan_ends_early() {
    let mut store = Store::default();
    for field in 0..65 {
        store.run(|draft| Hash::open(draft, KEY)?.insert(&[field], &vec![0; DEFAULT_MAX_VALUE_BYTES]));
    }
    store.run(|draft| {
        let mut hash = Hash::open(draft, KEY)?;
        assert!(matches!(hash.range(0..65), Err(Error::TooLarge { what: Measure::Result, .. })));
        let (pairs, cursor) = hash.scan(0, 100)?;
        assert!(pairs.len() < 20 && cursor != 0);
        Ok(())
    });
}

#[test]
fn changes_renames_and_copies_keep_the_type_and_the_expiry() {
    let mut store = Store::default();
    store.run(|draft| {
        List::open(draft, KEY)?.insert(0, &[b'l'; 600])?;
        let held = draft.get(KEY)?.unwrap();
        draft.put(KEY.to_vec(), Held { expires_at: Some(9), ..held })?;
        List::open(draft, KEY)?.insert(0, b"short")?;
        rename(draft, KEY, KEY).and(rename(draft, KEY, b"renamed")).and(copy(draft, b"renamed", b"copied"))?;
        assert_eq!(draft.get(b"copied")?.map(|held| held.expires_at), Some(Some(9)));
        assert_eq!(Set::open(draft, b"copied").err(), Some(Error::WrongType));

        draft.put(KEY.to_vec(), Held::new(b"text".to_vec(), None))?;
        copy(draft, KEY, b"copied").and(rename(draft, KEY, b"renamed"))
    });
    store.check();
    store.sweep();
    assert_eq!(texts(store.keys.into_keys().collect()), ["copied", "renamed"]);
}

#[test]
fn a_stream_refuses_ids_below_its_last_entry() {
    Store::default().run(|draft| {
        let mut stream = Stream::open(draft, KEY)?;
        stream.set_last_id(9).and(stream.append(5, &[b"", b""]))?;
        assert!(stream.append(5, &[]).is_err() && stream.set_last_id(4).is_err());
        assert_eq!((stream.last_id(), stream.range(0..1)?), (9, vec![(5, vec![vec![], vec![]])]));
        Ok(())
    });
}

#[test]
fn a_sweep_travels_as_json_and_touches_only_trash() {
    let key = [crate::interface::database::TRASH, b"00000000000000000000000000000001/7"].concat();
    assert_eq!(Sweep::from_json(&Sweep(key.clone()).to_json()).unwrap().0, key);

    let mut store = Store::default();
    store.run(|draft| List::open(draft, KEY)?.insert(0, &[b'l'; 600]));
    store.run(|draft| Sweep(KEY.to_vec()).run(draft).and(Sweep(key).run(draft)));
    assert_eq!(store.keys.len(), 2);
}
