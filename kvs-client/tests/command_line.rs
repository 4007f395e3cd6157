//! Tests the output and exit codes of the basic commands, with real processes.

use crate::support;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::process::Stdio;

use support::fake;
use support::{Outcome, client, run, server};

#[test]
fn set_get_and_rm_have_the_specified_output() {
    let (server, _data_dir) = server();
    server.run(["get", "key"]).assert_prints("Key not found\n");
    server.run(["set", "key", "value"]).assert_prints("");
    server.run(["get", "key"]).assert_prints("value\n");
    server.run(["set", "key", "another value"]).assert_prints("");
    server.run(["get", "key"]).assert_prints("another value\n");
    server.run(["rm", "key"]).assert_prints("");
    server.run(["get", "key"]).assert_prints("Key not found\n");
    assert_eq!(server.run(["rm", "key"]).assert_fails(1), "Key not found");
}

#[test]
fn keys_and_values_can_be_any_argument_bytes() {
    let (server, _data_dir) = server();
    let binary: Vec<u8> = (1..=255).collect();
    let values =
        [b"".to_vec(), b" ".to_vec(), b"two\nlines\n".to_vec(), "\u{1F511}".into(), binary, vec![b'x'; 100_000]];
    for value in values {
        let argument = OsString::from_vec(value.clone());
        server.run(["set".into(), "key".into(), argument.clone()]).assert_prints("");
        let mut printed = value;
        printed.push(b'\n');
        assert!(server.run(["get", "key"]).output == printed);
        if printed.len() < 1_000 {
            server.run(["set".into(), argument.clone(), "under this key".into()]).assert_prints("");
            server.run(["get".into(), argument.clone()]).assert_prints("under this key\n");
            server.run(["rm".into(), argument]).assert_prints("");
        }
    }
    server.run(["set", "--", "--key", "--value"]).assert_prints("");
    server.run(["get", "--", "--key"]).assert_prints("--value\n");
    server.run(["set", "-1", "-2"]).assert_prints("");
    server.run(["get", "-1"]).assert_prints("-2\n");
}

#[test]
fn addr_is_accepted_at_any_position_and_from_the_environment() {
    let (server, _data_dir) = server();
    let addr = server.addr.to_string();
    let host = format!("localhost:{}", server.addr.port());
    run(&mut client(["set", "key", "value", "--addr", &addr])).assert_prints("");
    run(&mut client(["get", "key", "--addr", &addr])).assert_prints("value\n");
    run(&mut client(["--addr", &addr, "get", "key"])).assert_prints("value\n");
    run(&mut client(["get", "--addr", &addr, "key"])).assert_prints("value\n");
    run(&mut client(["get", &format!("--addr={addr}"), "key"])).assert_prints("value\n");
    run(&mut client(["get", "key", "--addr", &host])).assert_prints("value\n");
    server.run(["get", "key"]).assert_prints("value\n");
    let unused = fake::unused_address().to_string();
    server.run(["get", "key", "--addr", &unused]).assert_fails(3);
}

#[test]
fn wrong_arguments_are_one_line_and_exit_code_2() {
    let lines = [
        "",
        "set",
        "set key",
        "set key value more",
        "get",
        "get key more",
        "rm",
        "rm key --if-value",
        "nonsense",
        "get key --nonsense",
        "check more",
        "import",
        "get key --addr",
        "get key --addr nonsense",
        "get key --addr 127.0.0.1",
        "get key --addr 127.0.0.1:port",
        "get key --addr 127.0.0.1:65536",
        "get key --addr 300.1.1.1:4000",
        "get key --addr :4000",
        "get key --addr http://127.0.0.1:4000",
        "get key --timeout soon",
        "get key --timeout 0",
        "get key --store nonsense",
        "get key --addr 127.0.0.1:1 --store a/b",
        "get key --addr 127.0.0.1:1 --context c",
    ];
    for line in lines {
        let outcome = run(&mut client(line.split_whitespace()));
        assert!(outcome.assert_fails(2).starts_with("kvs-client: "), "{line}: {}", outcome.errors);
    }
    let outcome = run(client(["get", "key"]).env("KVS_ADDR", "nonsense"));
    assert!(outcome.assert_fails(2).contains("KVS_ADDR"), "{}", outcome.errors);
}

#[test]
fn usage_errors_are_json_if_the_output_is_json() {
    let is_usage = |outcome: &Outcome| {
        let error: serde_json::Value = serde_json::from_str(outcome.assert_fails(2)).unwrap();
        assert_eq!((&error["error"]["code"], &error["error"]["exit"]), (&"usage".into(), &2.into()), "{error}");
    };
    for line in ["get -o json", "get key --nonsense --output=json", "bench --json --rate 10 --pipeline 2"] {
        is_usage(&run(&mut client(line.split_whitespace())));
    }
    is_usage(&run(client(["get", "key", "more"]).env("KVS_OUTPUT", "json")));
}

#[test]
fn help_and_version_go_to_standard_output() {
    let version = concat!("kvs-client ", env!("CARGO_PKG_VERSION"), "\n");
    run(&mut client(["-V"])).assert_prints(version);
    run(&mut client(["--version"])).assert_prints(version);
    for line in ["--help", "-h", "help", "get --help", "import -h"] {
        let outcome = run(&mut client(line.split_whitespace()));
        assert_eq!((outcome.code, outcome.errors.as_str()), (Some(0), ""), "{line}");
        assert!(outcome.text().contains("Usage: kvs-client"), "{line}");
    }
    assert!(run(&mut client(["--help"])).text().contains("Exit codes:"));
}

#[test]
fn an_unreachable_server_gives_one_line_and_exit_code_3() {
    let unused = fake::unused_address().to_string();
    let commands: [&[&str]; 4] = [&["set", "key", "value"], &["get", "key"], &["rm", "key"], &["check"]];
    for command in commands {
        let outcome = run(client(command).args(["--addr", &unused]));
        let line = outcome.assert_fails(3);
        assert!(line.contains(&unused) && line.contains("refused") && line.contains("--addr"), "{line}");
    }
    // A host name can't contain two dots in a row, so this sends no DNS query.
    let outcome = run(&mut client(["get", "key", "--addr", "no..host:4000"]));
    assert!(outcome.assert_fails(3).contains("no..host:4000"), "{}", outcome.errors);
}

#[test]
fn a_peer_with_another_protocol_is_reported() {
    let (addr, _lines) = fake::respond_to_lines(|_| Some("HTTP/1.1 400 Bad Request"));
    let outcome = run(&mut client(["get", "key", "--addr", &addr.to_string(), "-o", "json"]));
    assert_eq!(outcome.error_code(3), "not_a_server");

    let (addr, _lines) = fake::respond_to_lines(|_| Some("{\"ok\":true}"));
    let outcome = run(&mut client(["get", "key", "--addr", &addr.to_string(), "-o", "json"]));
    assert_eq!(outcome.error_code(3), "not_a_server");
}

#[test]
fn a_broken_connection_reports_that_the_outcome_is_unknown() {
    let (addr, lines) = fake::respond_to_lines(|_| None);
    let addr = addr.to_string();
    let outcome = run(&mut client(["set", "key", "value", "--addr", &addr]));
    outcome.assert_fails_naming(3, &[&addr, "may have been", "`get`"]);
    let outcome = run(&mut client(["rm", "key", "--addr", &addr]));
    outcome.assert_fails_naming(3, &["removed", "`get`"]);
    assert_eq!(lines.try_iter().count(), 2, "at a plain address nothing is sent twice");
}

#[test]
fn an_unresponsive_server_times_out() {
    let mut kept = Vec::new();
    let addr = fake::listen(move |stream| kept.push(stream));
    let outcome = run(&mut client(["get", "key", "--timeout", "1", "--addr", &addr.to_string()]));
    outcome.assert_fails_naming(5, &[" 1 s"]);
}

#[test]
fn busy_is_retried_and_other_errors_are_reported() {
    let mut requests = 0;
    let (addr, lines) = fake::respond_to_lines(move |_| {
        requests += 1;
        Some(if requests < 3 { r#"{"error":{"code":"busy","message":"too much to do"}}"# } else { r#"{"ok":null}"# })
    });
    run(&mut client(["rm", "key", "--addr", &addr.to_string()])).assert_prints("");
    assert_eq!(lines.try_iter().count(), 3, "a refused request has no effect, so even rm is retried");

    let (addr, lines) =
        fake::respond_to_lines(|_| Some(r#"{"error":{"code":"no_space","message":"the disk is full"}}"#));
    let outcome = run(&mut client(["set", "key", "value", "--addr", &addr.to_string()]));
    let line = outcome.assert_fails(6);
    assert!(line.contains("the disk is full") && line.contains("no_space"), "{line}");
    assert_eq!(lines.try_iter().count(), 1);
}

#[test]
fn only_a_read_is_repeated_after_an_unknown_outcome() {
    let changes = ["set key value", "set k v --ttl 1h", "expire k 1h", "batch set k v", "clear --all --yes", "rm key"];
    for (command, exit, requests) in changes.map(|change| (change, 6, 1)).into_iter().chain([("ttl key", 0, 2)]) {
        let mut unknown = Some(r#"{"error":{"code":"outcome_unknown","message":"the leader has changed"}}"#);
        let (addr, lines) = fake::respond_to_lines(move |_| unknown.take().or(Some(r#"{"ok":1}"#)));
        let outcome = run(client(command.split(' ')).args(["--addr", &addr.to_string()]));
        assert_eq!((outcome.code, lines.try_iter().count()), (Some(exit), requests), "{command}: {outcome:?}");
    }
}

#[test]
fn a_final_timeout_keeps_the_earlier_error_unless_a_write_was_sent() {
    for (command, code, words) in [("get", 6, "too much to do"), ("rm", 5, "`get`")] {
        let mut requests = 0;
        let (addr, _lines) = fake::respond_to_lines(move |_| {
            requests += 1;
            if requests > 1 {
                loop {
                    std::thread::park();
                }
            }
            Some(r#"{"error":{"code":"busy","message":"too much to do"}}"#)
        });
        let outcome = run(&mut client([command, "key", "--timeout", "4", "--addr", &addr.to_string()]));
        let line = outcome.assert_fails(code);
        assert!(line.contains(words), "{line}");
    }
}

#[test]
fn an_oversized_key_error_has_the_size_and_the_limit() {
    let (server, _data_dir) = server();
    let outcome = server.run(["set", &"k".repeat(65_537), "value"]);
    let line = outcome.assert_fails(7);
    assert!(line.contains("65537") && line.contains("65536"), "{line}");
    server.run(["set", &"k".repeat(65_536), "value"]).assert_prints("");
}

#[test]
fn check_passes_on_a_working_server() {
    let (server, _data_dir) = server();
    let outcome = server.run(["check"]);
    assert_eq!((outcome.code, outcome.errors.as_str()), (Some(0), ""));
    let verdict = outcome.text();
    assert!(verdict.starts_with(&format!("ok: {} ", server.addr)), "{verdict}");
    assert_eq!(verdict.lines().count(), 1);
}

#[test]
fn check_detects_lost_and_changed_values() {
    let (addr, lines) = fake::respond_to_lines(|_| Some(r#"{"ok":null}"#));
    let outcome = run(&mut client(["check", "--addr", &addr.to_string()]));
    outcome.assert_fails_naming(7, &["value", "kvs-client/check/", "`kvs-server verify`"]);
    let verbs: Vec<String> = lines.try_iter().map(|line| line[2..4].to_owned()).collect();
    assert_eq!(verbs, ["se", "ge", "rm"], "the key is removed even when the comparison fails");

    let (addr, _lines) = fake::respond_to_lines(|line| {
        Some(if line.starts_with("{\"get") { r#"{"ok":"something else"}"# } else { r#"{"ok":null}"# })
    });
    let outcome = run(&mut client(["check", "--addr", &addr.to_string()]));
    outcome.assert_fails_naming(7, &["value", "kvs-client/check/", "`kvs-server verify`"]);
}

#[test]
fn a_closed_output_pipe_is_not_an_error() {
    let (server, _data_dir) = server();
    server.run(["set", "key", &"x".repeat(100_000)]).assert_prints("");
    let mut child = server.client(["get", "key"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), output.stderr), (Some(0), Vec::new()));
}
