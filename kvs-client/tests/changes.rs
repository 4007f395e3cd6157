//! Tests the commands for expiry, conditional writes, counters and changes of several keys.

use crate::support;

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use support::{run, server, until};

#[test]
fn ttl_and_expire_set_when_a_key_expires() {
    let (server, _data_dir) = server();
    server.run(["set", "k", "v", "--ttl", "15m"]).assert_prints("");
    assert!(server.run(["ttl", "k"]).text().starts_with("14m "));
    let left: Value = serde_json::from_str(server.run(["ttl", "k", "-o", "json"]).text()).unwrap();
    assert!(left["key"] == "k" && (840_000..900_000).contains(&left["ttlMs"].as_u64().unwrap()), "{left}");
    server.run(["expire", "k", "never"]).assert_prints("");
    server.run(["ttl", "k"]).assert_prints("never\n");
    server.run(["ttl", "k", "-o", "json"]).assert_prints("{\"key\":\"k\",\"ttlMs\":null}\n");
    server.run(["expire", "k", "20ms", "-o", "json"]).assert_prints("{\"expires\":true,\"key\":\"k\"}\n");
    until("the key expires", || (server.run(["exists", "k"]).code == Some(1)).then_some(()));
    for command in [&["ttl", "k"][..], &["expire", "k", "1s"]] {
        assert_eq!(server.run(command).assert_fails(1), "Key not found");
    }
    for wrong in [&["expire", "k"][..], &["expire", "k", "soon"], &["set", "k", "v", "--ttl", "15"]] {
        server.run(wrong).assert_fails(2);
    }
    run(server.client(["set", "k", "v"]).env("KVS_SET_TTL", "7d")).assert_prints("");
    server.run(["ttl", "k"]).assert_prints("6d 23h\n");
}

#[test]
fn a_failed_condition_exits_with_1() {
    let (server, _data_dir) = server();
    server.run(["set", "k", "1", "--if-present"]).assert_fails(1);
    server.run(["set", "k", "1", "--if-missing"]).assert_prints("");
    server.run(["set", "k", "2", "--if-missing"]).assert_fails(1);
    server.run(["set", "k", "2", "--if-value", "2"]).assert_fails(1);
    server.run(["get", "k"]).assert_prints("1\n");
    server.run(["set", "k", "2", "--if-value", "1", "--ttl", "1h"]).assert_prints("");
    server.run(["get", "k"]).assert_prints("2\n");
    let refused = server.run(["rm", "k", "--if-value", "1", "-o", "json"]);
    let error: Value = serde_json::from_str(refused.assert_fails(1)).unwrap();
    assert_eq!(error["error"]["code"], "condition");
    server.run(["rm", "k", "--if-value", "2"]).assert_prints("");
    server.run(["set", "k", "v", "--if-missing", "--if-present"]).assert_fails(2);
}

#[test]
fn rm_removes_several_keys_and_lists_the_missing_ones() {
    let (server, _data_dir) = server();
    server.run(["batch", "set", "a", "1", "set", "b", "2", "set", "c", "3"]).assert_prints("");
    assert_eq!(server.run(["rm", "a", "nobody", "b", "x y"]).assert_fails(1), "kvs-client: Key not found: nobody, x y");
    server.run(["scan"]).assert_prints("c\n");
    server.run(["set", "a", "1"]).assert_prints("");
    assert!(server.run(["rm", "a", "c", "--if-value", "3"]).assert_fails(1).ends_with(" a"));
    server.run(["scan"]).assert_prints("a\n");
}

#[test]
fn numbers_are_added_up() {
    let (server, _data_dir) = server();
    server.run(["add", "n"]).assert_prints("1\n");
    server.run(["add", "n", "-5"]).assert_prints("-4\n");
    server.run(["add", "n", "10", "-o", "json"]).assert_prints("{\"key\":\"n\",\"sum\":6}\n");
    server.run(["set", "n", "text"]).assert_prints("");
    server.run(["add", "n"]).assert_fails(7);
}

#[test]
fn clear_removes_keys_only_with_yes() {
    let (server, _data_dir) = server();
    server.run(["batch", "set", "a/1", "1", "set", "a/2", "2", "set", "b", "3"]).assert_prints("");
    let refused = server.run(["clear", "--prefix", "a/"]);
    refused.assert_fails_naming(2, &["--yes", " 2 ", "'a/'"]);
    server.run(["count"]).assert_prints("3\n");
    let done = server.run(["clear", "--prefix", "a/", "--yes", "-o", "json"]);
    done.assert_prints("{\"cleared\":true,\"prefix\":\"a/\"}\n");
    server.run(["scan"]).assert_prints("b\n");
    for line in ["clear --yes", "clear --prefix= --yes", "clear --prefix b --all --yes"] {
        server.run(line.split(' ')).assert_fails_naming(2, &["--all"]);
    }
    server.run(["count"]).assert_prints("1\n");
    server.succeed("clear --all --yes");
    server.run(["count"]).assert_prints("0\n");
}

#[test]
fn export_keeps_expiry_and_import_skips_expired_entries() {
    let (server, directory) = server();
    let (lines, table) = (directory.path().join("all.jsonl"), directory.path().join("all.csv"));
    server.run(["set", "k", "v", "--ttl", "1h"]).assert_prints("");
    assert_eq!(server.run(["export".as_ref(), lines.as_os_str()]).code, Some(0));
    let entry: Value = serde_json::from_str(&kvs_testing::unmarked(&fs::read_to_string(&lines).unwrap())).unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    assert!((now + 3_000..now + 3_601).contains(&(entry["expiresAtMs"].as_u64().unwrap() / 1_000)), "{entry}");
    let listed: Value = serde_json::from_str(server.run(["scan", "--values", "-o", "json"]).text()).unwrap();
    assert_eq!(listed, entry);
    let outcome = server.run(["export".as_ref(), table.as_os_str()]);
    assert!(outcome.code == Some(1) && outcome.errors.contains("--format jsonl"), "{outcome:?}");

    let expired = json!({"key": "old", "value": "v", "expiresAtMs": 1_000_000_000_000_u64});
    fs::write(&lines, format!("{expired}\n{entry}\n")).unwrap();
    server.run(["rm", "k"]).assert_prints("");
    let outcome = server.run(["import".as_ref(), lines.as_os_str()]);
    assert_eq!(outcome.code, Some(0));
    assert!(outcome.errors.starts_with("imported 1 keys") && outcome.errors.contains("kvs-client: 1 entries"));
    assert!(server.run(["ttl", "k"]).text().starts_with("59m "), "{:?}", server.run(["ttl", "k"]));
}

#[test]
fn the_prompt_runs_expiry_counter_and_clear_commands() {
    let (server, directory) = server();
    let script = directory.path().join("script");
    fs::write(&script, "set k 5 --ttl 1h\nadd k -7\nexpire k never\nttl k\nclear --prefix k --yes\nrm k x\n").unwrap();
    let outcome = run(server.client(["repl"]).stdin(fs::File::open(&script).unwrap()));
    let lines: Vec<&str> = outcome.text().lines().collect();
    assert!(matches!(lines[..], ["-2", "never", cleared] if cleared.contains("'k'")), "{outcome:?}");
    assert_eq!(outcome.code, Some(1));
    assert_eq!(outcome.errors, "kvs-client: Key not found: k, x\n");
}
