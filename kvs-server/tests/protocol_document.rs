//! Tests PROTOCOL.md: each example is run against a server, and every error code has an example.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::HashSet;

use kvs_protocol::{ErrorCode, Response, limits as wire};
use kvs_server::limits;
use support::document::{DOCUMENT, IN_TROUBLE, blocks, fits, shown_by_others};
use support::{FRAME_BYTES, Process, VALUE_BYTES, Wire};
use tempfile::tempdir;

#[test]
fn an_ellipsis_in_an_example_matches_any_text() {
    for (expected, found, fit) in
        [("a", "a", true), ("a", "ab", false), ("a…c", "abc", true), ("a…b…d", "axbyd", true), ("a…", "b", false)]
    {
        assert_eq!(fits(expected, found), fit, "{expected} and {found}");
    }
}

/// Runs the examples against a server. In the requests, `…` is replaced by `filler`.
fn play(server: &Process, blocks: Vec<(usize, Vec<&str>)>, filler: &str, line_end: &str) {
    assert!(!blocks.is_empty());
    for (number, lines) in blocks {
        let mut client = Wire::connect(server.addr);
        for (offset, line) in lines.into_iter().enumerate() {
            let place = format!("PROTOCOL.md, line {}: {line}", number + offset);
            if let Some(request) = line.strip_prefix("> ") {
                client.send(format!("{}{line_end}", request.replace('…', filler)));
            } else if let Some(expected) = line.strip_prefix("< ").or((line == "<").then_some("")) {
                let found = client.line().unwrap_or_else(|| panic!("{place}: closed"));
                let found = found.trim_end_matches('\r');
                assert!(fits(expected, found), "{place}\nfound {found}");
            } else {
                assert_eq!(line, "closed", "{place}");
                assert_eq!(client.line(), None, "{place}");
            }
        }
    }
}

#[test]
fn every_documented_exchange_matches_the_server() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--max-value-bytes", &VALUE_BYTES.to_string()]);
    let exchanges = blocks("exchange");
    assert!(exchanges.len() >= 15);
    play(&server, exchanges, "…", "\n");
    play(&server, blocks("resp"), "…", "\r\n");
    play(&server, blocks("exchange value-limit"), &"x".repeat(VALUE_BYTES + 1), "\n");
    play(&server, blocks("exchange frame-limit"), &"x".repeat(FRAME_BYTES + 1), "\n");
    // An incomplete line.
    play(&server, blocks("exchange slow"), "", "");
}

#[test]
fn documented_exchanges_with_authentication_and_sled_match_the_server() {
    let here = tempdir().unwrap();
    let credentials = "tokens: [{name: a, role: read, token: token-that-may-read}]\n";
    std::fs::write(here.path().join("credentials"), credentials).unwrap();
    play(&Process::start(here.path(), &["--auth-tokens", "credentials"]), blocks("exchange auth"), "…", "\n");
    let here = tempdir().unwrap();
    play(&Process::start(here.path(), &["--engine", "sled"]), blocks("exchange sled"), "…", "\n");
}

#[cfg(feature = "replication")]
#[test]
fn documented_exchanges_with_shards_match_the_server() {
    let [first, first_peer, second, second_peer] = [(); 4].map(|()| kvs_testing::free_address());
    let start = |addr, peer, role: &str| {
        let here = tempdir().unwrap();
        let group = kvs_testing::Group::at([peer]).flags(0).join(" ");
        let flags = format!("--addr {addr} --admin-addr 127.0.0.1:0 {group} {role}");
        (Process::spawn(support::command().current_dir(here.path()).args(flags.split(' '))), here)
    };
    let groups = format!("--shards-count 2 --shards-groups {first}={first_peer},{second}={second_peer}");
    let shards = [start(first, first_peer, &groups), start(second, second_peer, "--shards-number 1")];
    kvs_testing::until("the slots have moved", || {
        shards[0].0.admin("/status").1.replace(' ', "").contains("\"isSettled\":true").then_some(())
    });
    play(&shards[0].0, blocks("exchange shards"), "…", "\n");
}

#[test]
fn every_documented_failure_response_is_produced_by_a_test() {
    let shown = shown_by_others();
    let code = |line: &&str| Response::decode(line.as_bytes()).unwrap().body.unwrap_err().code;
    assert_eq!(shown.iter().map(code).collect::<Vec<_>>(), IN_TROUBLE);
    for line in shown {
        let mut written = Vec::new();
        Response::decode(line.as_bytes()).unwrap().encode(&mut written);
        assert_eq!(String::from_utf8(written).unwrap(), format!("{line}\n"));
    }
    // These errors occur only after an injected fault. Check that another test triggers each one and compares it with
    // PROTOCOL.md.
    let tests = [include_str!("faults.rs"), include_str!("replication/members.rs")].concat();
    for code in IN_TROUBLE {
        let comparison = format!(", ErrorCode::{code:?});");
        assert!(tests.contains(&comparison), "no test produces {code}");
    }
}

#[test]
fn every_error_code_has_an_example() {
    let mut shown = HashSet::new();
    let kinds = [
        "exchange",
        "exchange auth",
        "exchange sled",
        "exchange value-limit",
        "exchange frame-limit",
        "exchange slow",
        "response",
    ];
    for (_, lines) in kinds.into_iter().flat_map(blocks) {
        for line in lines.iter().filter_map(|line| line.strip_prefix("< {").map(|rest| format!("{{{rest}"))) {
            match Response::decode(line.as_bytes()) {
                Ok(response) => shown.extend(response.body.err().map(|error| error.code)),
                Err(error) => assert!(line.contains('…'), "{line}: {error}"),
            }
        }
    }
    for code in ErrorCode::ALL {
        assert!(shown.contains(code), "{code} has no example");
        assert!(DOCUMENT.contains(&format!("\n`{code}`")), "{code} is not explained");
    }
}

#[test]
fn documented_limits_match_the_code() {
    let table = DOCUMENT.split_once("## Limits").unwrap().1;
    for (row, numbers) in [
        ("| key |", vec![wire::MAX_KEY_BYTES]),
        ("| value |", vec![VALUE_BYTES, wire::HIGHEST_MAX_VALUE_BYTES]),
        ("| batch |", vec![wire::MAX_BATCH_CHANGES]),
        ("| line |", vec![FRAME_BYTES, wire::MAX_KEY_BYTES]),
        ("| connections |", vec![limits::MAX_CONNECTIONS]),
        ("| requests of one connection", vec![limits::MAX_PIPELINE_REQUESTS, limits::MAX_PIPELINE_BYTES]),
        ("| responses of one connection", vec![limits::MAX_OUTPUT_BYTES]),
        ("| requests that wait for unread responses", vec![limits::READ_AHEAD_BYTES]),
        (
            "| responses of one connection while",
            vec![limits::Limits::for_values(VALUE_BYTES).in_flight_bytes / limits::UNREAD_SHARE],
        ),
        ("| time to read responses |", vec![usize::try_from(limits::WRITE_DEADLINE.as_secs()).unwrap()]),
        ("| time to read responses while 7/8", vec![usize::try_from(limits::UNTAKEN_DEADLINE.as_secs()).unwrap()]),
        ("| time for a line |", vec![usize::try_from(limits::FRAME_DEADLINE.as_secs()).unwrap()]),
        ("| idle, while all connections", vec![usize::try_from(limits::IDLE_WHEN_FULL.as_secs()).unwrap()]),
        ("| time to the first request", vec![usize::try_from(limits::SILENT_DEADLINE.as_secs()).unwrap()]),
        (
            "| before authentication",
            vec![limits::UNAUTHENTICATED_FRAME_BYTES, usize::try_from(limits::AUTH_DEADLINE.as_secs()).unwrap()],
        ),
        (
            "| failed attempts",
            vec![
                usize::try_from(limits::MAX_FAILED_AUTHS).unwrap(),
                usize::try_from(limits::FAILED_AUTH_DELAY.as_millis()).unwrap(),
            ],
        ),
        ("| TLS handshake |", vec![usize::try_from(limits::HANDSHAKE_DEADLINE.as_secs()).unwrap()]),
        ("| large lines and responses", vec![limits::Limits::for_values(VALUE_BYTES).in_flight_bytes]),
    ] {
        let line = table.lines().find(|line| line.starts_with(row)).unwrap_or_else(|| panic!("no row {row}"));
        for number in numbers {
            assert!(line.contains(&with_commas(number)), "{} is not in: {line}", with_commas(number));
        }
    }
}

/// Formats a number with thousands separators, as the document does: 10,000.
fn with_commas(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
