//! Guarantees for collections: a key keeps its type, pages are hidden, and no page outlives its collection.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use kvs_engine::collection::{Consumer, Group, Hash, List, Pending, Set, SortedSet, Stream, Sweep, page_keys};
use kvs_engine::{
    Action, Backend, Condition, Draft, Error, Expected, Expiry, ExpiryCondition, Kind, KvsEngine, Mutation, Operation,
    Outcome, Program as _, Result, Scan, dump,
};
use kvs_testing::{EngineCalls as _, FlushCalls as _};
use serde_json::{Value, json};

use crate::contract::fixture::Fixture;
use crate::contract::programs::run;
use crate::support::wait_until;

/// The types of collections.
pub(crate) const KINDS: [Kind; 5] = [Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet, Kind::Stream];
/// A collection with this many elements has several pages.
pub(crate) const MANY: u32 = 200;

/// The text of an element. One element is long enough for a page of its own.
pub(crate) fn text_of(number: u32) -> String {
    format!("element {number:05} {}", "x".repeat(if number == 7 { 600 } else { 0 }))
}

/// Adds one element to a collection.
pub(crate) fn add(draft: &mut Draft<'_>, key: &[u8], kind: Kind, number: u32) -> Result<()> {
    let text = text_of(number).into_bytes();
    match kind {
        Kind::String => unreachable!("a string has no elements"),
        Kind::Hash => Hash::open(draft, key)?.insert(&text, b"\xff").map(drop),
        Kind::List => List::open(draft, key)?.insert(number.into(), &text),
        Kind::Set => Set::open(draft, key)?.insert(&text).map(drop),
        Kind::SortedSet => SortedSet::open(draft, key)?.insert(&text, f64::from(number) / 2.0),
        Kind::Stream => Stream::open(draft, key)?.append(5 << 64 | u128::from(number), &[b"field", &text]),
    }
}

/// Creates a collection with `count` elements.
pub(crate) fn fill(engine: &impl Backend, key: &[u8], kind: Kind, count: u32) {
    let key = key.to_vec();
    run(engine, move |draft| (0..count).try_for_each(|number| add(draft, &key, kind, number)).map(|()| Outcome::Done))
        .unwrap();
}

/// Like [`fill`], but adds the last elements one by one, so that the engine `kvs` logs them in a journal.
pub(crate) fn fill_busily(engine: &impl Backend, key: &[u8], kind: Kind, count: u32) {
    fill(engine, key, kind, count - 12);
    for (number, key) in (count - 12..count).map(|number| (number, key.to_vec())) {
        run(engine, move |draft| add(draft, &key, kind, number).map(|()| Outcome::Done)).unwrap();
    }
}

/// The type and the elements that [`fill`] stores, in the form of [`contents_of`].
pub(crate) fn filled(kind: Kind, count: u32) -> Value {
    let element = |number| match kind {
        Kind::Hash => json!([text_of(number), { "base64": "/w==" }]),
        Kind::SortedSet => json!([text_of(number), (f64::from(number) / 2.0).to_string()]),
        Kind::Stream => json!([format!("5-{number}"), ["field", text_of(number)]]),
        _ => json!(text_of(number)),
    };
    json!([kind.name(), (0..count).map(element).collect::<Value>()])
}

/// Creates a stream with a group in which all `count` entries are pending. Returns it in the form of [`contents_of`].
pub(crate) fn fill_with_group(engine: &impl Backend, key: &'static [u8], count: u32) -> Value {
    fill(engine, key, Kind::Stream, count);
    run(engine, move |draft| {
        let mut stream = Stream::open(draft, key)?;
        let group = Group { last_id: stream.last_id(), entries_read: Some(count.into()) };
        stream.groups().put(b"mail", group)?;
        stream.groups().put_consumer(b"mail", b"ann", Consumer { seen_at: 9, active_at: None })?;
        for id in (0..count).map(|number| 5 << 64 | u128::from(number)) {
            stream
                .groups()
                .put_pending(b"mail", &Pending { id, consumer: b"ann".into(), delivered_at: 8, deliveries: 2 })?;
        }
        Ok(Outcome::Done)
    })
    .unwrap();
    let pending = |number| json!({"group": "mail", "consumer": "ann", "id": format!("5-{number}"), "deliveredAtMs": 8, "deliveries": 2});
    let group = json!({"group": "mail", "lastId": format!("5-{}", count - 1), "entriesRead": count});
    let parts = [group].into_iter().chain((0..count).map(pending)).chain([json!({"group": "mail", "consumer": "ann"})]);
    json!(["stream", filled(Kind::Stream, count)[1], parts.collect::<Value>()])
}

fn lines_of(engine: &impl Backend, prefix: &[u8]) -> Vec<Value> {
    let mut text = Vec::new();
    dump::write_lines(engine, prefix, &mut text).unwrap();
    str::from_utf8(&text).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The type, the elements and any groups of the only key with this prefix, as a dump has them. Sorts hashes and sets.
pub(crate) fn contents_of(engine: &impl Backend, prefix: &[u8]) -> Value {
    let lines = lines_of(engine, prefix);
    let Some(kind) = lines.first().map(|line| &line["type"]) else { return Value::Null };
    let mut elements: Vec<&Value> = lines.iter().flat_map(|line| line["elements"].as_array().unwrap()).collect();
    if kind == "hash" || kind == "set" {
        elements.sort_by_cached_key(ToString::to_string);
    }
    let groups: Vec<&Value> = lines.iter().filter_map(|line| line["groups"].as_array()).flatten().collect();
    if groups.is_empty() { json!([kind, elements]) } else { json!([kind, elements, groups]) }
}

/// The keys of the pages of a collection.
pub(crate) fn pages_of(engine: &impl Backend, key: &'static [u8]) -> Vec<Vec<u8>> {
    let pages = Arc::new(Mutex::new(Vec::new()));
    let found = Arc::clone(&pages);
    run(engine, move |draft| {
        let head = draft.get(key)?.unwrap();
        let mut visit = |page: &[u8]| found.lock().unwrap().push(page.to_vec());
        page_keys(&mut |key: &[u8], _| draft.get(key), &head, &mut visit).map(|()| Outcome::Done)
    })
    .unwrap();
    std::mem::take(&mut pages.lock().unwrap())
}

/// How many of these pages exist.
fn existing(engine: &impl Backend, pages: &[Vec<u8>]) -> usize {
    let pages = pages.to_vec();
    let count = move |draft: &mut Draft<'_>| {
        Ok(Outcome::Number(pages.iter().map(|page| i64::from(draft.peek(page).unwrap().is_some())).sum()))
    };
    let Ok(Outcome::Number(count)) = run(engine, count) else { panic!("the program returns a number") };
    count.try_into().unwrap()
}

/// Empties the trash.
pub(crate) fn sweep(engine: &impl Backend) {
    while let Some(key) = engine.trash(1).unwrap().pop() {
        run(engine, move |draft| Sweep(key.clone()).run(draft)).unwrap();
    }
}

fn update(key: &str, action: Action) -> Operation {
    Operation::Update { key: key.into(), condition: Expected::Anything, action }
}

/// The operation that makes a key expire.
pub(crate) fn expire(key: &str, at: u64) -> Operation {
    update(key, Action::Expire { expiry: Expiry::At(at), condition: ExpiryCondition::Always })
}

pub(crate) fn scans_list_collections_and_hide_their_pages<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    engine.set("string", "value").unwrap();
    for kind in KINDS {
        fill(&engine, kind.name().as_bytes(), kind, MANY);
    }
    fill(&engine, b"in the trash", Kind::List, MANY);
    engine.remove("in the trash").unwrap();
    assert_eq!(engine.trash(10).unwrap().len(), 1);

    assert_eq!((engine.count(None), engine.count(Some(0))), (Ok(6), Ok(6)));
    assert!(engine.stats().is_partial || engine.stats().keys == 6);
    assert!(engine.database_stats().is_none_or(|stats| stats[0].keys_by_kind == [1; 6]));
    assert_eq!(engine.entries("").map(|entry| entry.unwrap().key).collect::<Vec<_>>(), [b"string"]);
    assert_eq!(engine.scan(&Scan { values: false, ..Scan::default() }).unwrap().entries.len(), 6);
    let (page, kinds) = engine.scan_kinds(Some(0), &Scan::default()).unwrap();
    assert_eq!(kinds.len(), 6);
    for (entry, kind) in page.entries.iter().zip(kinds) {
        assert_eq!((&entry.key[..], entry.value.is_some()), (kind.name().as_bytes(), kind == Kind::String));
    }

    let page = pages_of(&engine, b"list").remove(0);
    for refused in [engine.get(page.clone()).map(drop), engine.set(page.clone(), "value"), engine.remove(page.clone())]
    {
        assert!(matches!(refused, Err(Error::WrongValue { .. })), "{refused:?}");
    }
    engine.show_values(&[&page], &mut |_| panic!("a page was shown"));
}

pub(crate) fn string_operations_refuse_a_collection<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    fill(&engine, b"key", Kind::Hash, 2);
    let key = || b"key".to_vec();
    for operation in [
        Operation::Get { key: key() },
        Operation::Take { key: key() },
        Operation::SetIf { key: key(), value: Vec::new(), condition: Condition::Always, old: true },
        Operation::Update { key: key(), condition: Expected::Value(Vec::new()), action: Action::Remove },
        update("key", Action::Add { by: 1 }),
        update("key", Action::AddDecimal { by: "1".into() }),
        update("key", Action::Append { value: b"more".to_vec() }),
    ] {
        assert_eq!(engine.execute(operation.clone()), Err(Error::WrongType), "{operation:?}");
    }
    engine.show_values(&[b"key", b"missing"], &mut |_| panic!("the fast path must stop at a collection"));
    assert_eq!(engine.set_if("key", "value", Condition::Missing), Ok(false));
    assert_eq!(contents_of(&engine, b"key"), filled(Kind::Hash, 2));
}

pub(crate) fn no_way_to_remove_a_collection_leaks_a_page<F: Fixture>() {
    let (fixture, now) = (F::new(), Arc::new(AtomicU64::new(1)));
    let engine = fixture.open_at(&now);
    let pass_expiry = || {
        engine.execute(expire("key", now.load(Ordering::SeqCst) + 1)).unwrap();
        now.fetch_add(10_000, Ordering::SeqCst);
    };
    let ways: [(&str, &dyn Fn()); 11] = [
        ("set", &|| engine.set("key", "value").unwrap()),
        ("remove", &|| engine.remove("key").unwrap()),
        ("batch", &|| engine.write_batch(vec![Mutation::Set { key: "key".into(), value: Vec::new() }]).unwrap()),
        ("clear", &|| engine.clear().unwrap()),
        ("conditional set", &|| assert_eq!(engine.set_if("key", "value", Condition::Present), Ok(true))),
        ("set with an expiry", &|| engine.set_until("key", "value", u64::MAX / 2).unwrap()),
        ("expiry in the past", &|| assert_eq!(engine.execute(expire("key", 1)), Ok(Outcome::Stored(true)))),
        ("get after the expiry", &|| {
            pass_expiry();
            assert_eq!(engine.get("key"), Ok(None));
        }),
        ("set after the expiry", &|| {
            pass_expiry();
            engine.set("key", "value").unwrap();
        }),
        ("removal after the expiry", &|| {
            pass_expiry();
            assert_eq!(engine.remove("key"), Err(Error::KeyNotFound));
        }),
        ("background", &|| {
            pass_expiry();
            wait_until("the key is removed", || {
                now.fetch_add(1_000, Ordering::SeqCst);
                !engine.trash(1).unwrap().is_empty()
            });
        }),
    ];
    for ((way, remove), kind) in ways.into_iter().zip(KINDS.into_iter().cycle()) {
        fill(&engine, b"key", kind, MANY);
        let pages = pages_of(&engine, b"key");
        remove();
        assert!(pages.len() > 2 && existing(&engine, &pages) == pages.len(), "{way}: the client frees no page");
        sweep(&engine);
        assert_eq!(existing(&engine, &pages), 0, "{way}");
        engine.clear().unwrap();
    }
}

pub(crate) fn a_new_expiry_keeps_the_elements<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    fill(&engine, b"key", Kind::SortedSet, MANY);
    let version = engine.version(b"key").unwrap();
    assert_eq!(engine.execute(expire("key", u64::MAX / 2)), Ok(Outcome::Stored(true)));
    assert_eq!(engine.execute(update("key", Action::ReadExpiry)), Ok(Outcome::ExpiresAt(Some(u64::MAX / 2))));
    assert_ne!(engine.version(b"key").unwrap(), version);
    sweep(&engine);
    assert_eq!(contents_of(&engine, b"key"), filled(Kind::SortedSet, MANY));
}

pub(crate) fn dump_splits_a_large_collection_into_lines<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let element = |letter: &str| letter.repeat(400_000);
    run(&engine, move |draft| {
        let mut list = List::open(draft, b"list")?;
        ["c", "b", "a"].into_iter().try_for_each(|letter| list.insert(0, element(letter).as_bytes()))?;
        Stream::open(draft, b"stream")?.set_last_id(5 << 64).map(|()| Outcome::Done)
    })
    .unwrap();
    let first = json!({ "key": "list", "type": "list", "elements": [element("a"), element("b")], "more": true });
    let second = json!({ "key": "list", "type": "list", "elements": [element("c")], "continued": true });
    assert!(lines_of(&engine, b"list") == [first, second]);
    let stream = json!({ "key": "stream", "type": "stream", "elements": [], "lastId": "5-0" });
    assert_eq!(lines_of(&engine, b"stream"), [stream]);
}

pub(crate) fn collections_and_trash_survive_reopening<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    for kind in KINDS {
        fill(&engine, kind.name().as_bytes(), kind, MANY);
    }
    fill(&engine, b"replaced", Kind::Set, MANY);
    let pages = pages_of(&engine, b"replaced");
    engine.set("replaced", "a string").unwrap();
    engine.close().unwrap();

    let engine = fixture.open();
    sweep(&engine);
    assert_eq!((existing(&engine, &pages), engine.count(None)), (0, Ok(6)));
    assert_eq!(engine.get("replaced"), Ok(Some(b"a string".to_vec())));
    for kind in KINDS {
        assert_eq!(contents_of(&engine, kind.name().as_bytes()), filled(kind, MANY));
    }
}
