//! Tests rounds: waiting requests share one batch, and each still succeeds or fails alone.

use std::sync::mpsc::channel;

use kvs_engine::Error::{Io, KeyNotFound, NoSpace, TooLarge};
use kvs_engine::Outcome::Number;
use kvs_engine::collection::{Hash, List, rename};
use kvs_engine::feed::{Event, WatchedKeys};
use kvs_engine::limits::DEFAULT_MAX_VALUE_BYTES;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{
    Backend as _, Completion, Draft, Held, KvStore, KvsEngine as _, Limits, Options, Outcome, Result, Round, Run,
    Start, Watchers, Work, WriteRules, version_of,
};

use crate::contract::programs::{Script, run};
use crate::support::{open_with, used_bytes, wait_until};

fn program(code: impl Fn(&mut Draft<'_>) -> Result<Outcome> + Send + Sync + 'static) -> Work {
    Work::Program(Box::new(Script { is_read_only: false, code }))
}

/// Appends an element of this length to `list`, and returns the length of the list.
fn push(draft: &mut Draft<'_>, bytes: usize) -> Result<Outcome> {
    let mut list = List::open(draft, b"list")?;
    list.insert(list.len(), &vec![b'v'; bytes])?;
    Ok(Number(list.len().cast_signed()))
}

fn length(store: &KvStore) -> Result<Outcome> {
    run(store, |draft| Ok(Number(List::open(draft, b"list")?.len().cast_signed())))
}

/// Returns the results, and the number of rounds that the requests have needed.
fn run_rounds(store: &KvStore, works: impl IntoIterator<Item = Work>) -> (Vec<Result<Outcome>>, u64) {
    let (mut results, mut rounds) = (Vec::new(), 1);
    for work in works {
        let (sender, result) = channel();
        assert!(store.begin(Run::new(work, Completion::call(move |result| drop(sender.send(result))), Start::InRound)));
        results.push(result);
    }
    while store.run_queued() {
        rounds += 1;
    }
    store.kick();
    (results.iter().map(|result| result.recv().unwrap()).collect(), rounds)
}

/// A store whose `list` has a tree of 1,000 elements.
fn with_list(disk: &MemoryStorage, options: &Options) -> KvStore {
    let store = open_with(disk, options).unwrap();
    run(&store, |draft| (0..1000).try_fold(Outcome::Done, |_, _| push(draft, 150))).unwrap();
    store
}

/// Runs one round on an empty store, without a limit of time.
fn round_of(works: &[Work]) -> Round {
    let mut nothing = |_: &[u8], _| Ok(None::<Held>);
    let watchers = Watchers { are_of_group: false, keys: &WatchedKeys::default };
    Round::run(
        Draft::new(&mut nothing, Limits::default(), 1),
        &WriteRules::default(),
        watchers,
        works,
        |_| Ok(()),
        |_| false,
    )
}

#[test]
fn pushes_of_a_round_share_their_pages_and_survive_a_power_loss() {
    let disk = MemoryStorage::new();
    let store = with_list(&disk, &Options::default());
    let before = store.stats().appended_bytes;
    let (results, rounds) = run_rounds(&store, (0..64).map(|_| program(|draft| push(draft, 150))));
    assert_eq!(results, (1001..=1064).map(|length| Ok(Number(length))).collect::<Vec<_>>());
    // A busy machine may end a round early, and each round writes one path.
    let bytes = store.stats().appended_bytes - before;
    assert!(bytes <= 64 * 200 + rounds * 6000, "{bytes} bytes in {rounds} rounds");
    let reopened = open_with(&disk.after_power_loss(|| false), &Options::default()).unwrap();
    assert_eq!((length(&reopened), reopened.verify().unwrap().findings), (Ok(Number(1064)), vec![]));
}

#[test]
fn a_request_that_fails_panics_or_is_too_large_leaves_the_pages_to_the_others() {
    let store = with_list(&MemoryStorage::new(), &Options::default());
    let pushes = |draft: &mut Draft<'_>, count, bytes| (0..count).try_fold(Outcome::Done, |_, _| push(draft, bytes));
    let (results, _) = run_rounds(
        &store,
        [
            program(|draft| push(draft, 150)),
            program(move |draft| draft.atomically(|draft| pushes(draft, 50, 150).and(Err(KeyNotFound)))),
            program(move |draft| draft.atomically(|draft| pushes(draft, 50, 150).map(|_| panic!("injected")))),
            program(move |draft| pushes(draft, 17, DEFAULT_MAX_VALUE_BYTES)),
            program(|draft| push(draft, 150)),
        ],
    );
    let is_expected = matches!(
        results[..],
        [Ok(Number(1001)), Err(KeyNotFound), Err(Io { .. }), Err(TooLarge { .. }), Ok(Number(1002))]
    );
    assert!(is_expected, "{results:?}");
    assert_eq!((length(&store), store.verify().unwrap().findings), (Ok(Number(1002)), vec![]));
}

#[test]
fn a_request_that_does_not_fit_onto_the_disk_fails_alone() {
    let (disk, options) = (MemoryStorage::new(), Options { segment_bytes: 64 * 1024, ..Options::default() });
    let store = open_with(&disk, &options).unwrap();
    run(&store, |draft| push(draft, 1)).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk) + 100_000));
    let (results, _) = run_rounds(&store, [1, 200_000, 1].map(|bytes| program(move |draft| push(draft, bytes))));
    assert_eq!(results, [Ok(Number(2)), Err(NoSpace), Ok(Number(3))]);
}

#[test]
fn later_requests_see_the_current_head_as_text() {
    let version = || program(|draft| Ok(Number(version_of(draft.get(b"list")?.as_ref()).cast_signed())));
    let store = with_list(&MemoryStorage::new(), &Options::default());
    let move_and_back = |draft: &mut Draft<'_>| {
        rename(draft, b"list", b"other")?;
        rename(draft, b"other", b"list")?;
        push(draft, 150)
    };
    let works = [version(), program(|draft| push(draft, 150)), version(), program(move_and_back), version()];
    let (results, _) = run_rounds(&store, works);
    assert!(results[0] != results[2] && results[2] != results[4], "{results:?}");
    assert_eq!(results[4], Ok(Number(store.version(b"list").unwrap().cast_signed())));
    assert_eq!((length(&store), store.verify().unwrap().findings), (Ok(Number(1002)), vec![]));
}

#[test]
fn overwriting_a_field_writes_only_its_leaf_and_the_head() {
    let store = open_with(&MemoryStorage::new(), &Options::default()).unwrap();
    let set = |draft: &mut Draft<'_>, field: u32, byte| {
        Hash::open(draft, b"hash")?.insert(&field.to_be_bytes(), &[byte; 150]).map(|_| Outcome::Done)
    };
    run(&store, move |draft| (0..5000).try_fold(Outcome::Done, |_, field| set(draft, field, b'a'))).unwrap();
    let mut reads = 0;
    let mut source = |key: &[u8], wants_value| {
        reads += 1;
        store.read(key, wants_value)
    };
    let mut draft = Draft::new(&mut source, Limits::default(), 1);
    (b'b'..=b'z').for_each(|byte| drop(set(&mut draft, 7, byte).unwrap()));
    let writes = draft.finish().unwrap().changes.len();
    assert_eq!((reads, writes), (3, 2), "the head, a branch and a leaf are each read once");
}

#[test]
fn only_consecutive_changes_of_a_collection_become_one_event() {
    let set = |value: &'static str| {
        program(move |draft| draft.put(b"text".into(), Held::new(value.into(), None)).map(|()| Outcome::Done))
    };
    let publish = program(|draft| {
        draft.publish(b"channel".into(), b"hello".into());
        Ok(Outcome::Done)
    });
    let push = || program(|draft| push(draft, 1));
    let remove = program(|draft| draft.remove(b"list").map(Outcome::Stored));
    let round = round_of(&[push(), set("1"), push(), publish, set("2"), remove, push(), push()]);
    let describe = |event| match event {
        Event::Change { held: Some(held), .. } => String::from_utf8(held.value).unwrap(),
        Event::Change { .. } => "removed".to_owned(),
        Event::Message { .. } => "message".to_owned(),
    };
    let events: Vec<_> = round.history.into_events().map(describe).collect();
    assert_eq!(events, ["1", "2,,0,,0[1:v;1:v;]", "message", "2", "removed", "2,,0,,0[1:v;1:v;]"]);
    assert_eq!(round.changes.len(), 2);
}

#[test]
fn a_round_ends_when_it_is_large() {
    let works: Vec<_> = (0..10).map(|_| program(|draft| push(draft, 100_000))).collect();
    assert_eq!(round_of(&works).ran.len(), 3);
}
