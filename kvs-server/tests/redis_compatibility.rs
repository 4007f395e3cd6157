//! Tests that docs/redis-compatibility.md lists exactly the commands that the server supports.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use kvs_commands::limits::MAX_NAME_BYTES;
use kvs_commands::rows;
use kvs_protocol::limits::{MAX_BATCH_CHANGES, MAX_PAGE_ENTRIES};
use kvs_protocol::resp::{MAX_ARGUMENTS, MAX_PATTERN_BYTES};
use kvs_server::limits::{Limits, MAX_NUMBERED_CURSORS, MAX_PIPELINE_REQUESTS, UNREAD_SHARE};
use kvs_testing::resp::{Client, error, is_error};
use support::{Process, VALUE_BYTES};
use tempfile::tempdir;

const DOCUMENT: &str = include_str!("../../docs/redis-compatibility.md");

/// The names in the table of commands, in lower case.
fn documented() -> Vec<String> {
    let (_, table) = DOCUMENT.split_once("\n| command |").unwrap();
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let commands = rows.flat_map(|row| {
        let column = row.replace("\\|", "/").split('|').nth(1).unwrap().to_lowercase();
        column.split('`').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>()
    });
    commands.map(|form| form.split(' ').next().unwrap().to_owned()).collect()
}

#[test]
fn every_command_has_a_row_and_every_row_is_a_command() {
    let documented = documented();
    for command in rows() {
        assert!(documented.iter().any(|name| name == command.name), "{} has no row", command.name);
    }
    assert_eq!(documented.len(), rows().count());
}

#[test]
fn the_server_supports_exactly_the_documented_commands() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    // Commands such as MULTI and SUBSCRIBE change their connection.
    let ask = |words: &[&str]| Client::connect(server.addr).ask(words);
    for command in rows() {
        // Send the minimum number of arguments. They may be invalid, but the server must recognize the command.
        let words = usize::try_from(command.arity.abs()).unwrap();
        let mut sent = vec![command.name];
        sent.resize(words, "x");
        let reply = ask(&sent);
        assert!(!error(&reply).is_some_and(|text| text.contains("unknown command")), "{sent:?}: {reply:?}");
        let too_many = if command.arity > 0 { words + 1 } else { words - 1 };
        sent.resize(too_many, "x");
        if too_many > 0 && command.name != "exec" && command.name != "discard" {
            let reply = ask(&sent);
            assert!(
                error(&reply).is_some_and(|text| text.contains("wrong number of arguments")),
                "{sent:?}: {reply:?}"
            );
        }
    }
    let (_, listed) = DOCUMENT.split_once("is answered with `-ERR unknown command`, such as ").unwrap();
    let (listed, _) = listed.split_once(".\n").unwrap();
    let names: Vec<&str> = listed.split('`').skip(1).step_by(2).collect();
    assert!(names.len() >= 10);
    for name in names {
        let reply = ask(&[name, "key", "value"]);
        assert!(is_error(&reply, &format!("ERR unknown command '{name}'")), "{reply:?}");
    }
}

#[test]
fn documented_limits_match_the_code() {
    for (number, what) in [
        (MAX_BATCH_CHANGES, "10,000 pairs"),
        (kvs_protocol::limits::MAX_TRANSACTION_KEYS, "at most 100,000 keys"),
        (MAX_PAGE_ENTRIES as usize, "10,000 keys"),
        (MAX_PATTERN_BYTES, "128 bytes"),
        (MAX_NAME_BYTES, "256 bytes"),
        (MAX_NUMBERED_CURSORS, "1,024 newer ones"),
        (MAX_PIPELINE_REQUESTS, "1,024 of a connection"),
        (Limits::for_values(VALUE_BYTES).in_flight_bytes / UNREAD_SHARE, "16,777,216 bytes of responses"),
        (MAX_ARGUMENTS, "1,048,576 words"),
    ] {
        assert!(DOCUMENT.contains(what), "{what}");
        let digits: String = what.chars().filter(char::is_ascii_digit).collect();
        assert_eq!(digits, number.to_string(), "{what}");
    }
}
