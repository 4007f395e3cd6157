//! Tests that the messages, log entries and `member.json` of each level keep their form. The files in `tests/fixtures`
//! were recorded from servers of the level in their names. Never change one; add files for a new level.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::entry;
use crate::local_state::{METADATA_FILE, Metadata};
use crate::peers::hello::LEVEL;
use crate::peers::{Request, Response};
use crate::types::Vote;

const MESSAGES: [&str; LEVEL as usize] =
    [include_str!("../tests/fixtures/messages-1.jsonl"), include_str!("../tests/fixtures/messages-2.jsonl")];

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
        if let openraft::EntryPayload::Normal(proposal) = decoded.payload {
            let recorded: Value = serde_json::from_str(line).unwrap();
            assert_eq!(serde_json::json!(proposal.batch().unwrap()), recorded["write"]);
        }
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
