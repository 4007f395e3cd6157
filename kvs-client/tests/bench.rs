//! Tests that `kvs-client bench` reports correct figures.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::time::Duration;

use serde_json::Value;
use support::{Server, fake, run, server, until};

fn bench(server: &Server, flags: &str) -> Value {
    let short = "bench --duration 1 --warmup 0 --keys 100 --json ";
    let outcome = server.run(format!("{short}{flags}").split_whitespace());
    assert_eq!((outcome.code, outcome.errors.as_str()), (Some(0), ""));
    serde_json::from_str(outcome.text()).unwrap()
}

#[test]
fn a_closed_loop_counts_responses_and_removes_its_keys() {
    let (server, _data_dir) = server();
    server.run(["set", "mine", "1"]).assert_prints("");
    // A busy machine may complete too few requests within the benchmark's 1 s, so repeat such a run.
    let result = until("a run has more than 10 gets and 10 sets", || {
        let result = bench(&server, "--connections 4 --pipeline 4 --reads 50");
        assert_eq!((&result["loop"], &result["errors"]), (&"closed".into(), &serde_json::json!({})));
        let has_enough = |row: &str| result["latency_us"][row]["requests"].as_u64().is_some_and(|count| count > 10);
        (has_enough("get") && has_enough("set")).then_some(result)
    });
    let (reads, sets) = (&result["latency_us"]["get"], &result["latency_us"]["set"]);
    let requests = |row: &Value| row["requests"].as_u64().unwrap();
    assert_eq!(requests(reads) + requests(sets), result["requests"].as_u64().unwrap());
    assert!(sets["p50"].as_f64() <= sets["p99"].as_f64() && sets["p99"].as_f64() <= sets["max"].as_f64(), "{result}");
    server.run(["scan"]).assert_prints("mine\n");
}

/// The responses are larger than all buffers between client and server. If the client sent every request before it read
/// a response, client and server would deadlock.
#[test]
fn a_long_pipeline_of_large_values_does_not_block_itself() {
    let (server, _data_dir) = server();
    let result = bench(&server, "--connections 1 --pipeline 1024 --value-bytes 100000");
    assert!(result["requests"].as_u64().unwrap() > 0, "{result}");
}

#[test]
fn an_open_loop_keeps_its_rate() {
    let (server, _data_dir) = server();
    let result = bench(&server, "--rate 500 --connections 3 --reads 100 --keep");
    // However slow the machine is, each due request was either sent or reported as unsent.
    assert_eq!(result["requests"].as_u64().unwrap() + result["unsent"].as_u64().unwrap(), 500, "{result}");
    assert!(result["requests"].as_u64().unwrap() > 100, "{result}");
    assert_eq!(result["loop"], "open");
    server.run(["count", "kvs-client/bench/"]).assert_prints("100\n");
}

/// The server stalls for half a second. A closed-loop benchmark would record only one slow response. The open loop must
/// record all of the hundreds of requests that the stall delays.
#[test]
fn an_open_loop_counts_a_stall_for_every_due_request() {
    let mut requests = 0;
    let (addr, _lines) = fake::respond_to_lines(move |_| {
        requests += 1;
        if requests == 200 {
            std::thread::sleep(Duration::from_millis(500));
        }
        Some(r#"{"ok":null}"#)
    });
    let flags = "bench --duration 2 --warmup 0 --rate 1000 --connections 1 --reads 0 --keep --json --addr";
    let outcome = run(&mut support::client(flags.split_whitespace().chain([addr.to_string().as_str()])));
    let result: Value = serde_json::from_str(outcome.text()).unwrap();
    let latency = |quantile: &str| result["latency_us"]["set"][quantile].as_f64().unwrap();
    // A quarter of all requests were due during the stall, and they waited for half of the stall on average.
    assert!(latency("p90") > 200_000.0 && latency("max") > 450_000.0, "{result}");
    let sent = result["requests"].as_u64().unwrap();
    assert_eq!(sent + result["unsent"].as_u64().unwrap(), 2_000, "{result}");
}

/// The server is so far behind that every response during the measurement belongs to a request from the warmup. These
/// responses must still count toward the throughput.
#[test]
fn an_overloaded_server_still_has_a_throughput() {
    let (addr, _lines) = fake::respond_to_lines(|_| {
        std::thread::sleep(Duration::from_millis(1));
        Some(r#"{"ok":null}"#)
    });
    let flags = "bench --warmup 1 --duration 2 --rate 10000 --connections 1 --reads 0 --keep --json --addr";
    let outcome = run(support::client(flags.split_whitespace()).arg(addr.to_string()));
    let result: Value = serde_json::from_str(outcome.text()).unwrap();
    assert!(result["requests_per_second"].as_f64().unwrap() > 100.0, "{result}");
}

#[test]
fn the_text_report_counts_failed_requests() {
    let mut requests = 0;
    let (addr, _lines) = fake::respond_to_lines(move |_| {
        requests += 1;
        Some(if requests % 2 == 0 { r#"{"ok":null}"# } else { r#"{"error":{"code":"no_space","message":"full"}}"# })
    });
    let addr = addr.to_string();
    // The fake server fails the first, third, fifth request and so on. Use up the first failure here, so that the
    // benchmark's ping succeeds.
    let _ = run(&mut support::client(["set", "k", "v", "--addr", &addr]));
    let flags = ["bench", "--duration", "1", "--warmup", "0", "--reads", "0", "--connections", "1", "--keep"];
    let outcome = run(support::client(flags).args(["--addr", &addr]));
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    let table = outcome.text();
    for words in ["closed loop, 1 ", "p99.9", "failed: no_space", "  set "] {
        assert!(table.contains(words), "{table}");
    }
}

#[test]
fn a_store_that_is_too_small_for_the_keys_is_not_left_full() {
    let mut batches = 0;
    let (addr, lines) = fake::respond_to_lines(move |line| {
        batches += u32::from(line.contains("\"batch\""));
        Some(if batches == 2 { r#"{"error":{"code":"no_space","message":"full"}}"# } else { r#"{"ok":null}"# })
    });
    let flags = ["bench", "--keys", "20001", "--value-bytes", "0", "--addr"];
    let outcome = run(support::client(flags).arg(addr.to_string()));
    assert!(outcome.assert_fails(6).contains("no_space"), "{}", outcome.errors);
    let removals = lines.try_iter().filter(|line| line.contains("\"rm\"")).count();
    assert_eq!(removals, 3, "batches of 10,000 keys");
}

#[test]
fn the_result_is_printed_even_if_cleanup_fails() {
    let (addr, _lines) = fake::respond_to_lines(|line| {
        let refusal = r#"{"error":{"code":"internal","message":"words"}}"#;
        Some(if line.contains("\"rm\"") { refusal } else { r#"{"ok":null}"# })
    });
    let flags = "bench --duration 1 --warmup 0 --reads 0 --connections 1 --json --addr";
    let outcome = run(support::client(flags.split_whitespace()).arg(addr.to_string()));
    assert!(outcome.code == Some(6) && outcome.errors.contains("words"), "{}", outcome.errors);
    let result: Value = serde_json::from_str(outcome.text()).unwrap();
    assert!(result["requests"].as_u64().unwrap() > 0, "{result}");
}

#[test]
fn conflicting_flags_are_rejected() {
    let outcome = run(&mut support::client(["bench", "--rate", "10", "--pipeline", "2"]));
    outcome.assert_fails_naming(2, &["--pipeline", "--rate"]);
}
