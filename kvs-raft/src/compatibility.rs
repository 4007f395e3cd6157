//! Tests that the messages, log entries and `member.json` of each level keep their form. The files in `tests/fixtures`
//! have the forms that the level in their names writes. Never change one; add files for a new level.

use kvs_engine::database::stored_key;
use kvs_engine::{Held, Operation};
use openraft::EntryPayload;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::entry;
use crate::level::LEVEL;
use crate::local_state::{METADATA_FILE, Metadata};
use crate::peers::{Request, Response};
use crate::proposal::{Batch, Changes, Proposal};
use crate::types::Vote;

const MESSAGES: [&str; LEVEL as usize] = [
    include_str!("../tests/fixtures/messages-1.jsonl"),
    include_str!("../tests/fixtures/messages-2.jsonl"),
    include_str!("../tests/fixtures/messages-3.jsonl"),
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

#[test]
fn effects_keep_their_form_and_only_other_databases_stop_an_old_member() {
    let changes = |database| {
        let held = [Some(Held::new(b"1".into(), None)), Some(Held::new(b"2".into(), Some(4_102_444_800_000))), None];
        [b"a", b"b", b"c"].map(|key| stored_key(database, key).into_owned()).into_iter().zip(held).collect()
    };
    let rounds = [(false, Changes::new(), None), (true, changes(0), None), (false, changes(1), Some(3))];
    let lines: Vec<&str> = include_str!("../tests/fixtures/entries-3.jsonl").lines().collect();
    assert_eq!(lines.len(), rounds.len());
    for (line, (reads_position, changes, level)) in lines.into_iter().zip(rounds) {
        let proposed = Proposal::new(1_798_317_000_000, 1_048_576, reads_position, &changes);
        let text = serde_json::to_string(&proposed).unwrap();
        assert_eq!(format!(r#"{{"term":1,"write":{text}}}"#), line);
        let EntryPayload::Normal(received) = entry::decode(7, line.as_bytes()).unwrap().payload else {
            panic!("{line}")
        };
        let [proposed, received] = [proposed, received].map(|proposal| proposal.batch().unwrap());
        assert_eq!((proposed.operations, proposed.level, received.level), (received.operations, level, level));
        assert_eq!(serde_json::from_str::<Batch<Operation>>(&text).is_ok(), level.is_none());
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
