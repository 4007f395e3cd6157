//! Tests the output of commands in each format, and the ways to pass a value: as an argument, in a file or on standard
//! input.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::Stdio;

use serde_json::{Value, json};
use support::{Outcome, Server, client, run, server, with_input};

/// Parses the output, which has one JSON object per line.
fn objects(outcome: &Outcome) -> Vec<Value> {
    assert_eq!((outcome.code, outcome.errors.as_str()), (Some(0), ""));
    outcome.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn every_command_has_json_output() {
    let (server, directory) = server();
    let json = |arguments: &[&str]| objects(&server.run(arguments.iter().chain(&["-o", "json"])));
    assert_eq!(json(&["set", "k", "v"]), [json!({"key": "k", "set": true})]);
    assert_eq!(json(&["get", "k"]), [json!({"key": "k", "found": true, "value": "v"})]);
    assert_eq!(json(&["get", "nobody"]), [json!({"key": "nobody", "found": false})]);
    assert_eq!(json(&["exists", "k"]), [json!({"key": "k", "exists": true})]);
    assert_eq!(json(&["scan", "--values"]), [json!({"key": "k", "value": "v"})]);
    assert_eq!(json(&["count"]), [json!({"count": 1})]);
    assert_eq!(json(&["batch", "set", "a", "1", "rm", "k"]), [json!({"changes": 2})]);
    let file = directory.path().join("keys.jsonl");
    for (verb, word) in [("export", "exported"), ("import", "imported")] {
        // The progress is printed to standard error even if the result is JSON.
        let outcome = server.run([verb, file.to_str().unwrap(), "-o", "json"]);
        assert!(outcome.code == Some(0) && outcome.errors.starts_with(word), "{outcome:?}");
        let object: Value = serde_json::from_str(outcome.text()).unwrap();
        assert!(object[word] == 1 && object["seconds"].is_f64() && object["keys_per_second"].is_u64(), "{object}");
    }
    assert_eq!(json(&["rm", "a"]), [json!({"key": "a", "removed": true})]);
    assert_eq!(json(&["check"])[0]["ok"], true);
    assert_eq!(json(&["status"])[0]["ok"], true);

    let missing = server.run(["rm", "a", "-o", "json"]);
    let error: Value = serde_json::from_str(missing.assert_fails(1)).unwrap();
    assert_eq!(error, json!({"error": {"code": "key_not_found", "message": "Key not found", "exit": 1}}));
    let absent = server.run(["exists", "a", "-o", "json"]);
    absent.assert_exits(1, "{\"exists\":false,\"key\":\"a\"}\n");
}

#[test]
fn binary_values_are_base64_in_json_and_unchanged_in_raw() {
    let (server, directory) = server();
    let file = directory.path().join("value");
    fs::write(&file, [0xff, 0, b'\n']).unwrap();
    server.run(["set", "k", "--file", file.to_str().unwrap()]).assert_prints("");
    assert_eq!(server.run(["get", "k", "-o", "raw"]).output, [0xff, 0, b'\n']);
    assert_eq!(server.run(["get", "k"]).output, [0xff, 0, b'\n', b'\n']);
    let found = objects(&server.run(["get", "k", "-o", "json"]));
    assert_eq!(found, [json!({"key": "k", "found": true, "value64": "/wAK"})]);
    assert_eq!(server.run(["scan", "--values", "-o", "raw"]).output, b"k\0\xff\0\n\0");
    server.run(["scan", "--values"]).assert_notes("k\t\\xff\\u{0}\\n\n", "`-o json`");
    // The raw format prints nothing for a missing key. The `exists` command distinguishes a missing key from an empty
    // value.
    server.run(["get", "nobody", "-o", "raw"]).assert_prints("");
}

#[test]
fn values_come_from_files_and_standard_input() {
    let (server, directory) = server();
    with_input(&server, &["set", "k", "-"], b"from a pipe\n").assert_notes("", "standard input");
    server.run(["get", "k"]).assert_prints("from a pipe\n\n");
    let file = directory.path().join("value");
    fs::write(&file, "from a file").unwrap();
    run(server.client(["set", "k", "--file"]).arg(&file)).assert_prints("");
    server.run(["get", "k"]).assert_prints("from a file\n");
    with_input(&server, &["set", "k", "--file", "-"], b"piped").assert_prints("");
    server.run(["get", "k"]).assert_prints("piped\n");
    server.run(["set", "--literal", "k", "-"]).assert_prints("");
    server.run(["get", "k"]).assert_prints("-\n");

    server.run(["set", "k"]).assert_fails_naming(2, &["VALUE"]);
    run(server.client(["set", "k", "v", "--file"]).arg(&file)).assert_fails_naming(2, &["VALUE", "--file"]);
    let missing = server.run(["set", "k", "--file", "/nonexistent/value"]);
    missing.assert_fails_naming(7, &["/nonexistent/value", "os error 2"]);
    let endless = run(server.client(["set", "k", "-"]).stdin(File::open("/dev/zero").unwrap()));
    endless.assert_fails_naming(7, &["standard input", "67108864"]);
}

#[test]
fn a_value_with_an_at_sign_is_text_and_is_refused_if_it_names_a_file() {
    let (server, _data_dir) = server();
    let here = tempfile::tempdir().unwrap();
    fs::write(here.path().join("alice"), "a file").unwrap();
    fs::create_dir(here.path().join("team")).unwrap();
    let typed = |line: &str| run(server.client(line.split(' ')).current_dir(here.path()));
    let prompted = |line: &str| {
        let script = here.path().join("script");
        fs::write(&script, line).unwrap();
        run(server.client(["repl"]).current_dir(here.path()).stdin(File::open(script).unwrap()))
    };

    for enter in [&typed as &dyn Fn(&str) -> Outcome, &prompted] {
        for set in ["set handle", "batch rm other set handle"] {
            for (words, stored) in [
                ("@bob", "@bob\n"),
                ("@", "@\n"),
                ("@team", "@team\n"),
                ("--file alice", "a file\n"),
                ("@alice --literal", "@alice\n"),
            ] {
                enter(&format!("{set} {words}")).assert_prints("");
                server.run(["get", "handle"]).assert_prints(stored);
            }
            enter(&format!("{set} @alice")).assert_fails_naming(2, &["--file 'alice'", "--literal"]);
            server.run(["get", "handle"]).assert_prints("@alice\n");
        }
    }

    assert_eq!(prompted("set handle @alice ex 60").code, Some(2));
    prompted("set handle @bob ex 60\nget handle").assert_prints("OK\n@bob\n");
    fs::write(here.path().join("bob"), "another file").unwrap();
    typed("batch set a --file alice set b bob set c --file=bob").assert_prints("");
    prompted("get a\nget b\nget c").assert_prints("a file\nbob\nanother file\n");
    for misplaced in ["batch --file alice set a 1", "batch set --file alice 1", "batch rm --file alice"] {
        typed(misplaced).assert_fails_naming(2, &["--file", "VALUE"]);
    }
}

#[test]
fn status_watch_shows_the_activity_of_each_interval() {
    let (server, _data_dir) = server();
    server.run(["set", "k", "v"]).assert_prints("");
    let mut watching =
        server.client(["status", "--watch", "--count", "2", "-o", "json"]).stdout(Stdio::piped()).spawn().unwrap();
    // `status --watch` reads the server's counters twice. Keep writing until the command exits, so that some writes
    // happen between the two reads.
    while watching.try_wait().unwrap().is_none() {
        server.run(["set", "k", "v"]).assert_prints("");
    }
    let seen = watching.wait_with_output().unwrap();
    let updates: Vec<Value> =
        String::from_utf8(seen.stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((seen.status.code(), updates.len()), (Some(0), 2));
    let most = |section: &str, field: &str| {
        updates.iter().filter_map(|update| update[section][field].as_f64()).fold(0.0, f64::max)
    };
    assert!(most("requestsPerSecond", "done") > 0.0 && most("latencySeconds", "p99") > 0.0, "{updates:?}");
    assert!(most("log", "writtenBytesPerSecond") > 0.0 && most("log", "syncsPerSecond") > 0.0, "{updates:?}");
    assert_eq!(updates[1]["keys"], 1.0);
    let text = server.run(["status", "--watch", "--count", "1"]);
    let text = text.text();
    assert!(text.lines().count() == 7 && text.contains("  compaction ") && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn the_slow_log_shows_the_duration_of_each_step() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start_with(&directory.path().join("data"), &["--limits-slow-request-ms", "1"]);
    // The value is so large that its write takes at least a millisecond, even on a fast disk.
    let value = "v".repeat(1_000_000);
    with_input(&server, &["set", "secret-key", "-"], value.as_bytes()).assert_notes("", "standard input");
    let slow_log = objects(&server.run(["status", "--slow", "-o", "json"])).remove(0);
    let request = slow_log["requests"].as_array().unwrap().iter().find(|one| one["op"] == "set").unwrap();
    let times = ["queueUs", "indexUs", "logUs", "syncUs", "answerUs"].map(|part| request[part].as_u64().unwrap());
    let took = request["tookUs"].as_u64().unwrap();
    assert!(took >= 1_000 && times.iter().sum::<u64>().abs_diff(took) <= 5 && times[3] > 0, "{request}");
    let text = server.run(["status", "--slow"]);
    let lines: Vec<&str> = text.text().lines().collect();
    let columns = "took queue index log sync answer connection request what".split(' ').collect::<Vec<_>>();
    assert!(lines[1].split_whitespace().collect::<Vec<_>>().ends_with(&columns), "{lines:?}");
    // The connection number and the request number identify the request in the server's log.
    let named =
        format!(" {} {} set ok {}", request["connection"], request["request"], request["client"].as_str().unwrap());
    let is_it = |line: &&str| line.split_whitespace().collect::<Vec<_>>().join(" ").ends_with(&named);
    assert!(lines[2..].iter().any(is_it), "{named}: {lines:?}");
    assert!(!text.text().contains("secret"), "{lines:?}");
}

#[test]
fn exists_exits_with_1_for_a_missing_key() {
    let (server, _data_dir) = server();
    server.run(["exists", "k"]).assert_exits(1, "false\n");
    server.run(["set", "k", ""]).assert_prints("");
    server.run(["exists", "k"]).assert_prints("true\n");
}

#[test]
fn scan_and_count_see_every_key_once() {
    const KEYS: usize = 2_500;
    let (server, _data_dir) = server();
    let lines: String = (0..KEYS).map(|number| format!("{{\"key\":\"user/{number}\",\"value\":\"\"}}\n")).collect();
    assert_eq!(with_input(&server, &["import", "-"], lines.as_bytes()).code, Some(0));
    server.run(["set", "other\n", ""]).assert_prints("");
    let found = server.run(["scan", "user/"]);
    let keys: BTreeSet<&str> = found.text().lines().collect();
    assert_eq!((found.text().lines().count(), keys.len()), (KEYS, KEYS));
    assert!(keys.iter().all(|key| key.starts_with("user/")));
    assert_eq!(server.run(["scan", "user/", "--limit", "1200"]).text().lines().count(), 1_200);
    server.run(["scan", "--limit", "0"]).assert_prints("");
    server.run(["scan", "nobody"]).assert_prints("");
    server.run(["scan", "other"]).assert_notes("other\\n\n", "escaped, as in other\\n;");
    server.run(["count", "user/"]).assert_prints("2500\n");
    server.run(["count"]).assert_prints("2501\n");
    server.run(["count", "nobody"]).assert_prints("0\n");
}

#[test]
fn a_batch_is_all_or_nothing() {
    let (server, _data_dir) = server();
    server.run(["batch", "set", "a", "1", "set", "b", "2", "rm", "a"]).assert_prints("");
    server.run(["get", "a"]).assert_prints("Key not found\n");
    server.run(["get", "b"]).assert_prints("2\n");
    let lines = b"{\"set\":{\"key\":\"c\",\"value\":\"3\"}}\n\n{\"rm\":{\"key64\":\"Yg==\"}}\n";
    assert_eq!(with_input(&server, &["batch"], lines).code, Some(0));
    server.run(["scan"]).assert_prints("c\n");
    let wrong =
        with_input(&server, &["batch"], b"{\"set\":{\"key\":\"d\",\"value\":\"4\"}}\n{\"get\":{\"key\":\"c\"}}\n");
    wrong.assert_fails_naming(7, &["standard input:2: ", "{\"set\""]);
    server.run(["exists", "d"]).assert_exits(1, "false\n");
    server.run(["batch", "put", "a", "1"]).assert_fails_naming(2, &["'put'"]);
    server.run(["batch", "set", "a"]).assert_fails_naming(2, &["`set`", "VALUE"]);
    // Like `set`, `batch` can read a value from standard input or from a file.
    assert_eq!(with_input(&server, &["batch", "set", "piped", "-", "set", "-", "1"], b"\x00\xff").code, Some(0));
    assert_eq!(server.run(["get", "piped", "-o", "raw"]).output, b"\x00\xff");
    server.run(["get", "--", "-"]).assert_prints("1\n");
    server.run(["batch", "--literal", "set", "a", "@nobody", "set", "b", "-"]).assert_prints("");
    server.run(["get", "a"]).assert_prints("@nobody\n");
    server.run(["get", "b"]).assert_prints("-\n");
    let twice = server.run(["batch", "set", "a", "-", "set", "b", "-"]);
    assert!(twice.code == Some(2) && twice.errors.contains("only one value can be `-`"), "{}", twice.errors);
    let missing = server.run(["batch", "rm", "a", "set", "b", "--file", "/nonexistent"]);
    missing.assert_fails_naming(7, &["/nonexistent"]);
    server.run(["get", "a"]).assert_prints("@nobody\n");
}

#[test]
fn environment_variables_replace_flags() {
    let (server, _data_dir) = server();
    run(server.client(["set", "k", "-"]).env("KVS_SET_LITERAL", "1")).assert_prints("");
    run(server.client(["get", "k"]).env("KVS_OUTPUT", "raw")).assert_prints("-");
    run(server.client(["scan"]).env("KVS_SCAN_VALUES", "true")).assert_prints("k\t-\n");
    run(server.client(["scan"]).env("KVS_SCAN_LIMIT", "0")).assert_prints("");
    // An empty environment variable counts as unset.
    let mut command = server.client(["scan"]);
    for name in ["KVS_OUTPUT", "KVS_TIMEOUT", "KVS_TLS_CA", "KVS_TOKEN_FILE", "KVS_SCAN_LIMIT", "KVS_SCAN_VALUES"] {
        command.env(name, "");
    }
    run(&mut command).assert_prints("k\n");
    // A flag overrides the environment variable.
    run(server.client(["get", "k", "-o", "text"]).env("KVS_OUTPUT", "raw")).assert_prints("-\n");
    let outcome = run(client(["get", "k"]).env("KVS_TIMEOUT", "soon"));
    assert!(outcome.assert_fails(2).contains("KVS_TIMEOUT"), "{}", outcome.errors);
}
