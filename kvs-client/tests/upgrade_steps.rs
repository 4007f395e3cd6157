//! Follows the steps of the changelog's "Before you upgrade" that concern scripts around `kvs-client`. A command of the
//! previous release must get another result now, and its former result with its step. `archive/upgrade_steps.rs` has
//! the steps for archives.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::process::Command;

use crate::support::redis::run_commands;
use crate::support::{client, previous_client, run, server};

/// The keys of the store, and of the second server that `OTHER` stands for.
const OWN_KEYS: &str = "SET session ann EX 900\nSET user/1 bob\nHSET cart book 2";
const OTHER_KEYS: &str = "SET visits 7\nRPUSH mail job\nSELECT 1\nSET report done";
const OTHER_COLLECTION: &str = "RPUSH mail job";

const FILES: [(&str, &str); 5] = [
    ("greeting", "hello"),
    ("sessions.csv", "key,value,ttl\nlogin,ann,900\n"),
    ("databases.csv", "key,value,db\nlogin,ann,3\n"),
    ("seconds.jsonl", r#"{"key": "login", "value": "ann", "expiresAtMs": 4102444800}"#),
    ("milliseconds.jsonl", r#"{"key": "login", "value": "ann", "expiresAtMs": 4102444800000}"#),
];

/// What a script can see of a command.
#[derive(Debug, PartialEq)]
struct Effect {
    code: Option<i32>,
    /// The keys of both servers afterwards, with their types and values.
    keys: Vec<String>,
}

/// Runs a command line beside two new servers.
fn effect(mut program: Command, line: &str, other_keys: &str) -> Effect {
    let ((own, directory), (other, _other_directory)) = (server(), server());
    run_commands(own.addr, OWN_KEYS);
    run_commands(other.addr, other_keys);
    for (name, content) in FILES {
        fs::write(directory.path().join(name), content).unwrap();
    }

    let line = line.replace("OTHER", &other.addr.to_string());
    program.args(line.split(' ')).env("KVS_ADDR", own.addr.to_string()).current_dir(directory.path());
    let code = run(&mut program).code;

    let mut keys = Vec::new();
    for (name, server) in [("own", own), ("other", other)] {
        for record in server.print("export").lines() {
            let mut record: serde_json::Value = serde_json::from_str(record).unwrap();
            record["expiresAtMs"] = record["expiresAtMs"].is_number().into();
            keys.push(format!("{name} {record}"));
        }
    }
    keys.sort();
    Effect { code, keys }
}

#[track_caller]
fn assert_step(former_line: &str, new_line: &str, other_keys: &str) {
    let former = effect(previous_client(), former_line, other_keys);
    assert_eq!(former.code, Some(0), "{former_line}");
    assert_ne!(effect(client::<&str>([]), former_line, other_keys), former, "{former_line} needs no step");
    assert_eq!(effect(client::<&str>([]), new_line, other_keys), former, "{new_line}");
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_partial_copy_succeeds_with_its_step_during_an_upgrade() {
    for (line, losses) in [
        ("export all.csv", "collections,expiry"),
        ("import sessions.csv", "expiry"),
        ("import databases.csv", "databases"),
    ] {
        assert_step(line, &format!("{line} --accept-loss {losses}"), OTHER_KEYS);
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_copy_between_servers_has_its_former_keys_with_its_step_during_an_upgrade() {
    assert_step("import --from-redis OTHER", "import --from-redis OTHER --db 0 --accept-loss extra-keys", OTHER_KEYS);
    assert_step("export --to-redis OTHER", "export --to-redis OTHER --keep-extra", OTHER_COLLECTION);
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_value_comes_from_a_file_with_its_step_during_an_upgrade() {
    assert_step("set page @greeting", "set page --file greeting", OTHER_KEYS);
}

/// These commands succeeded without doing anything, so their step does what they were meant to do.
#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_mistake_is_refused_until_its_step_is_taken_during_an_upgrade() {
    for (mistake, corrected) in [
        ("clear --yes --prefix user/*", "clear --yes --prefix user/"),
        ("import seconds.jsonl", "import milliseconds.jsonl"),
    ] {
        let former = effect(previous_client(), mistake, OTHER_KEYS);
        let [refused, meant] = [mistake, corrected].map(|line| effect(client::<&str>([]), line, OTHER_KEYS));

        assert_eq!([former.code, meant.code], [Some(0); 2], "{mistake}");
        assert_ne!(refused.code, Some(0), "{mistake}");
        assert_eq!(refused.keys, former.keys, "{mistake}");
        assert_ne!(meant.keys, former.keys, "{corrected}");
    }
}
