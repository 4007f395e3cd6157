//! Tests that the messages, log entries and `member.json` of each level keep their form. The files in `tests/fixtures`
//! have the forms that the level in their names writes. Never change one; add files for a new level.

use kvs_engine::database::{PAGES, stored_key};
use kvs_engine::feed::{Cause, Event};
use kvs_engine::moving::SHARD_KEY;
use kvs_engine::{Change, Held, Kind, Operation};
use openraft::EntryPayload;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::level::LEVEL;
use crate::execution::collect::{Changes, batch_of};
use crate::ownership::record::Record;
use crate::peers::{Request, Response};
use crate::storage::element::Element;
use crate::storage::entry;
use crate::storage::local_state::{METADATA_FILE, Metadata};
use crate::storage::proposal::Proposal;
use crate::storage::types::Vote;

const MESSAGES: [&str; LEVEL as usize] = [
    include_str!("../tests/fixtures/messages-1.jsonl"),
    include_str!("../tests/fixtures/messages-2.jsonl"),
    include_str!("../tests/fixtures/messages-3.jsonl"),
    include_str!("../tests/fixtures/messages-4.jsonl"),
    include_str!("../tests/fixtures/messages-5.jsonl"),
    include_str!("../tests/fixtures/messages-6.jsonl"),
    include_str!("../tests/fixtures/messages-7.jsonl"),
    include_str!("../tests/fixtures/messages-8.jsonl"),
    include_str!("../tests/fixtures/messages-9.jsonl"),
    include_str!("../tests/fixtures/messages-10.jsonl"),
    // Level 11 adds no message.
    "",
    include_str!("../tests/fixtures/messages-12.jsonl"),
    // Level 13 adds no message.
    "",
    include_str!("../tests/fixtures/messages-14.jsonl"),
    // Level 15 adds no message.
    "",
];

fn is_kept<T: Serialize + DeserializeOwned>(line: &str) -> bool {
    serde_json::from_str::<T>(line).is_ok_and(|message| serde_json::to_string(&message).unwrap() == line)
}

#[test]
fn messages_are_read_and_written_unchanged() {
    for line in MESSAGES.into_iter().flat_map(str::lines) {
        assert!(is_kept::<Request>(line) || is_kept::<Response>(line), "{line}");
    }
}

#[test]
fn entries_and_their_operations_are_read_and_written_unchanged() {
    for line in include_str!("../tests/fixtures/entries-1.jsonl").lines() {
        let decoded = entry::decode(7, line.as_bytes()).unwrap();
        assert_eq!(entry::encode(&decoded), line.as_bytes());
        if let EntryPayload::Normal(proposal) = decoded.payload {
            let recorded: Value = serde_json::from_str(line).unwrap();
            assert_eq!(serde_json::json!(proposal.batch().unwrap()), recorded["write"]);
        }
    }
}

/// Checks that the round is written as `line`, that a member reads it back, and that only a level stops an old member.
fn check_entry(line: &str, (events, changes): (Vec<Event>, Changes), reads_position: bool, level: Option<u32>) {
    let proposed = Proposal::new(batch_of(events, &changes, 1_798_317_000_000, 1_048_576, reads_position));
    let text = serde_json::to_string(&proposed).unwrap();
    assert_eq!(format!(r#"{{"term":1,"write":{text}}}"#), line);
    let EntryPayload::Normal(received) = entry::decode(7, line.as_bytes()).unwrap().payload else { panic!("{line}") };
    let [proposed, received] = [proposed, received].map(|proposal| proposal.batch().unwrap());
    assert_eq!((&received, received.level()), (&proposed, level));
    assert_eq!(
        serde_json::from_str::<FirstBatch>(&text).map(|batch| batch.operations.len()).ok(),
        level.is_none().then_some(proposed.operations.len())
    );
}

fn change(key: Vec<u8>, held: Option<Held>) -> Event {
    Event::Change { key, held, cause: Cause::Request }
}

/// An entry as a member of level 1 reads it, which ignores unknown fields.
#[derive(Deserialize)]
struct FirstBatch {
    operations: Vec<Operation>,
}

fn changes_of(changes: impl IntoIterator<Item = Change>) -> Changes {
    Changes::new(changes.into_iter().map(|(key, held)| (key, held.map(Into::into))).collect())
}

#[test]
fn effects_keep_their_form_and_only_other_databases_stop_an_old_member() {
    let round = |database| {
        let held = [Some(Held::new(b"1".into(), None)), Some(Held::new(b"2".into(), Some(4_102_444_800_000))), None];
        let keys = [b"a", b"b", b"c"].map(|key| stored_key(database, key).into_owned());
        (keys.into_iter().zip(held).map(|(key, held)| change(key, held)).collect(), changes_of([]))
    };
    let lines: Vec<&str> = include_str!("../tests/fixtures/entries-3.jsonl").lines().collect();
    check_entry(lines[0], (Vec::new(), changes_of([])), false, None);
    check_entry(lines[1], round(0), true, None);
    check_entry(lines[2], round(1), false, Some(3));
}

#[test]
fn collections_stop_an_old_member_but_messages_and_expiries_do_not() {
    let lines: Vec<&str> = include_str!("../tests/fixtures/entries-4.jsonl").lines().collect();
    let events = vec![
        Event::Change { key: b"b".into(), held: None, cause: Cause::Expiry },
        Event::Message { channel: b"news".into(), payload: b"hello".into() },
        change(b"a".into(), Some(Held::new(b"1".into(), None))),
    ];
    check_entry(lines[0], (events, changes_of([])), true, None);

    let head = Some(Held::of_kind(Kind::SortedSet, b"head".into(), Some(4_102_444_800_000)));
    let page = ([PAGES, b"7/0"].concat(), Some(Held::new(b"page".into(), None)));
    let changes = changes_of([page, (b"a".into(), head.clone())]);
    check_entry(lines[1], (vec![change(b"a".into(), head)], changes), false, Some(4));
}

#[test]
fn only_a_stream_with_consumer_groups_needs_level_6() {
    let lines = include_str!("../tests/fixtures/entries-6.jsonl").lines();
    for (line, (head, level)) in lines.zip([("1,,0,0-0,0[]", 4), ("1,,0,0-0,0[]0[7:group g,3:0-0;]", 6)]) {
        let head = Some(Held::of_kind(Kind::Stream, head.into(), None));
        let changes = changes_of([(b"a".into(), head.clone())]);
        check_entry(line, (vec![change(b"a".into(), head)], changes), false, Some(level));
    }
}

#[test]
fn a_head_with_a_journal_needs_level_8_and_a_retired_one_makes_no_event() {
    let lines: Vec<&str> = include_str!("../tests/fixtures/entries-8.jsonl").lines().collect();
    let head = Some(Held::of_kind(Kind::List, b"1,7,1,,1[9/0;]+3-5".into(), None));
    let changes = changes_of([(b"a".into(), head.clone())]);
    check_entry(lines[0], (vec![change(b"a".into(), head.clone())], changes), false, Some(8));
    let EntryPayload::Normal(proposal) = entry::decode(7, lines[1].as_bytes()).unwrap().payload else { panic!() };
    let batch = proposal.batch().unwrap();
    assert_eq!((batch.level(), batch.operations[0].is_silent()), (Some(8), true));
    assert_eq!(batch.operations, [Element::retired(b"a".into(), head)]);
}

#[test]
fn a_hash_with_a_field_that_expires_needs_level_11() {
    let line = include_str!("../tests/fixtures/entries-11.jsonl").trim_end();
    let head = Some(Held::of_kind(Kind::Hash, b"@7-7,2,,0,,0[#@7,1:f,1:v;]0[#7,1:f;]".into(), None));
    let changes = changes_of([(b"a".into(), head.clone())]);
    check_entry(line, (vec![change(b"a".into(), head)], changes), false, Some(11));
}

#[test]
fn a_paged_string_needs_level_13() {
    let line = include_str!("../tests/fixtures/entries-13.jsonl").trim_end();
    let head = Some(Held::of_kind(Kind::List, b"$5000,1,,0,,0[0:;0:;]".into(), Some(4_102_444_800_000)));
    let changes = changes_of([(b"a".into(), head.clone())]);
    check_entry(line, (vec![change(b"a".into(), head)], changes), false, Some(13));
}

#[test]
fn a_raw_entry_needs_level_7_and_its_record_keeps_its_form() {
    for line in include_str!("../tests/fixtures/entries-7.jsonl").lines() {
        let EntryPayload::Normal(proposal) = entry::decode(7, line.as_bytes()).unwrap().payload else {
            panic!("{line}")
        };
        let batch = proposal.batch().unwrap();
        assert_eq!(format!(r#"{{"term":1,"write":{}}}"#, serde_json::to_string(&batch).unwrap()), line);
        assert_eq!(batch.level(), Some(7));
        let (key, record) = batch.operations.into_iter().next_back().unwrap().into_change().unwrap();
        assert!(key == SHARD_KEY && is_kept::<Record>(str::from_utf8(&record.unwrap().value).unwrap()), "{line}");
    }
}

#[test]
fn an_unknown_kind_of_entry_is_not_a_no_op() {
    assert!(entry::decode(7, br#"{"term":1,"publish":{}}"#).is_err());
}

#[test]
fn a_member_file_without_a_checksum_is_read() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join(METADATA_FILE), include_str!("../tests/fixtures/member-1.json")).unwrap();
    let metadata = Metadata::read(directory.path()).unwrap().unwrap();
    assert_eq!(metadata.vote(), Some(Vote::new_committed(2, 5_240_315_383_644_054)));
}
