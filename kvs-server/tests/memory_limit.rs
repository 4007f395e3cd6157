//! Tests which memory limit a server uses, and what follows from it.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::Write as _;
use std::process::Command;

use kvs_testing::resp::Reply::Number;
use kvs_testing::resp::{Client, command, is_error_with};
use serde_json::{Value, json};
use tempfile::tempdir;

use crate::support::{Process, Wire, has_line_with};

const LIMIT_BYTES: u64 = 48 << 20;

/// Checks that a server reports [`LIMIT_BYTES`] from this source, and refuses a request that would exceed it.
fn assert_uses_limit(server: &Process, source: &str) {
    let status: Value = serde_json::from_str(&server.admin("/status").1).unwrap();
    let info: Value = serde_json::from_str(&Wire::connect(server.addr).ask(r#"{"info":{}}"#)).unwrap();
    for report in [&status, &info["ok"]["server"]] {
        assert_eq!([&report["memoryLimitBytes"], &report["memoryLimitSource"]], [&json!(LIMIT_BYTES), &json!(source)]);
    }
    let logged = [format!("\"memory_limit_bytes\":{LIMIT_BYTES}"), format!("\"memory_limit_source\":\"{source}\"")];
    assert!(has_line_with(&server.log(), &[&logged[0], &logged[1]]), "{}", server.log());

    let mut client = Client::connect(server.addr);
    let reply = client.ask(&["EVAL", "for n = 1, 15000 do redis.call('SET', n, string.rep('x', 1000)) end", "0"]);
    assert!(is_error_with(&reply, &["raise the server's memory limit"]), "{reply:?}");
    assert_eq!(client.run("DBSIZE"), Number(0));
}

fn takes_a_value_of_6_mib(server: &Process) -> bool {
    let reply = Client::connect(server.addr).ask(&["SETRANGE", "large", "6291456", "x"]);
    !is_error_with(&reply, &["maxValueBytes"])
}

#[test]
fn the_setting_bounds_requests_and_the_defaults_follow_it() {
    let here = tempdir().unwrap();
    let server =
        Process::start(here.path(), &["--memory-limit-bytes", &LIMIT_BYTES.to_string(), "--max-script-ms=60000"]);
    assert_uses_limit(&server, "setting");
    assert!(!takes_a_value_of_6_mib(&server));
}

#[test]
fn a_request_that_can_never_get_its_memory_is_refused_instead_of_waiting() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--memory-limit-bytes", "33554432"]);
    let mut client = Client::connect(server.addr);
    let mut stream = client.stream.try_clone().unwrap();
    // The server stops reading, and closes the connection after its error.
    std::thread::spawn(move || stream.write_all(&command(&["SET", "key", &"x".repeat(25_000_000)])));

    let reply = client.reply().unwrap();
    assert!(is_error_with(&reply, &["free memory", "raise the server's memory limit"]), "{reply:?}");
}

#[test]
#[ignore = "needs root, for a mount namespace"]
fn a_small_machine_bounds_requests_and_changes_no_default() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("meminfo"), format!("MemTotal: {} kB\n", LIMIT_BYTES / 1024)).unwrap();
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", r#"mount --bind meminfo /proc/meminfo && exec "$@""#, "-"]);
    command.arg(env!("CARGO_BIN_EXE_kvs-server")).current_dir(&here);
    let server =
        Process::spawn(command.args(["--addr=127.0.0.1:0", "--admin-addr=127.0.0.1:0", "--max-script-ms=60000"]));

    assert_uses_limit(&server, "machine");
    assert!(takes_a_value_of_6_mib(&server));
}
