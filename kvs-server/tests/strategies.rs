//! Runs the same socket-level tests for every combination of pool strategy and engine.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use kvs_engine::{Backend, KvStore, MemoryEngine};
use kvs_protocol::names::PoolStrategy;
use kvs_testing::sized;
use support::{Embedded, Wire, code_of};

/// Creates one test per function and engine. Each test runs its function with every strategy.
macro_rules! stories {
    ($($scenario:ident),+ $(,)?) => {
        mod memory { $(#[test] fn $scenario() { super::each_strategy(super::MemoryEngine::new, super::$scenario); })+ }
        mod kvs { $(#[test] fn $scenario() {
            let directory = tempfile::tempdir().unwrap();
            let open = || super::KvStore::open(directory.path()).unwrap();
            super::each_strategy(open, super::$scenario);
        })+ }
        #[cfg(feature = "sled")]
        mod sled { $(#[test] fn $scenario() {
            let directory = tempfile::tempdir().unwrap();
            let open = || kvs_engine::SledEngine::open(directory.path()).unwrap();
            super::each_strategy(open, super::$scenario);
        })+ }
    };
}

/// Starts one server per strategy, one after the other, each with an engine from `open`.
fn each_strategy<E: Backend>(open: impl Fn() -> E, scenario: fn(&Embedded, &str)) {
    for strategy in PoolStrategy::ALL {
        let server = Embedded::start(open(), *strategy);
        scenario(&server, strategy.as_str());
        server.stop().unwrap_or_else(|error| panic!("{strategy}: {error}"));
    }
}

stories!(
    basic_verbs_return_the_expected_responses,
    a_pipeline_reads_its_own_writes,
    only_one_of_concurrent_removes_succeeds,
    reads_are_monotonic,
    large_and_small_values_mix_in_a_pipeline,
    a_half_closed_client_gets_all_its_responses,
);

fn basic_verbs_return_the_expected_responses(server: &Embedded, strategy: &str) {
    let mut client = Wire::connect(server.addr);
    for (line, expected) in [
        (r#"{"ping":{}}"#, r#"{"ok":"pong"}"#),
        (r#"{"get":{"key":"a"}}"#, r#"{"ok":null}"#),
        (r#"{"exists":{"key":"a"}}"#, r#"{"ok":false}"#),
        (r#"{"set":{"key":"a","value":"1"},"id":7}"#, r#"{"ok":null,"id":7}"#),
        (r#"{"get":{"key":"a"},"id":"x"}"#, r#"{"ok":"1","id":"x"}"#),
        (r#"{"exists":{"key":"a"}}"#, r#"{"ok":true}"#),
        (r#"{"set":{"key":"a","value64":"/w=="}}"#, r#"{"ok":null}"#),
        (r#"{"get":{"key64":"YQ=="}}"#, r#"{"ok64":"/w=="}"#),
        (r#"{"rm":{"key":"a"}}"#, r#"{"ok":null}"#),
        (r#"{"rm":{"key":"a"},"id":8}"#, r#"{"error":{"code":"key_not_found","message":"Key not found"},"id":8}"#),
        (r#"{"batch":[{"set":{"key":"b","value":"2"}},{"set":{"key":"c","value":"3"}}]}"#, r#"{"ok":null}"#),
        (r#"{"batch":[{"rm":{"key":"b"}},{"rm":{"key":"nobody"}}]}"#, r#"{"ok":null}"#),
        (r#"{"get":{"key":"b"}}"#, r#"{"ok":null}"#),
        (r#"{"get":{"key":"c"}}"#, r#"{"ok":"3"}"#),
        (r#"{"rm":{"key":"c"}}"#, r#"{"ok":null}"#),
        (r#"{"set":{"key":"","value":""}}"#, r#"{"ok":null}"#),
        (r#"{"get":{"key":""}}"#, r#"{"ok":""}"#),
        (r#"{"rm":{"key":""}}"#, r#"{"ok":null}"#),
    ] {
        assert_eq!(client.ask(line), expected, "{strategy}: {line}");
    }
}

/// Several connections, each with its own key, repeatedly send set-get-rm-get-rm in one pipeline.
fn a_pipeline_reads_its_own_writes(server: &Embedded, strategy: &str) {
    const ROUNDS: usize = 100;
    thread::scope(|scope| {
        for number in 0..8 {
            scope.spawn(move || {
                let mut client = Wire::connect(server.addr);
                let mut sending = client.stream.try_clone().unwrap();
                scope.spawn(move || {
                    use std::io::Write as _;
                    for round in 0..ROUNDS {
                        let key = format!("own-{number}");
                        let lines = format!(
                            "{{\"set\":{{\"key\":\"{key}\",\"value\":\"{round}\"}}}}\n{{\"get\":{{\"key\":\"{key}\"}}}}\n\
                             {{\"rm\":{{\"key\":\"{key}\"}}}}\n{{\"get\":{{\"key\":\"{key}\"}}}}\n{{\"rm\":{{\"key\":\"{key}\"}}}}\n"
                        );
                        sending.write_all(lines.as_bytes()).unwrap();
                    }
                });
                for round in 0..ROUNDS {
                    assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy} {round}: set");
                    assert_eq!(client.line().unwrap(), format!("{{\"ok\":\"{round}\"}}"), "{strategy} {round}: get");
                    assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy} {round}: rm");
                    assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy} {round}: get after rm");
                    assert_eq!(code_of(&client.line().unwrap()), "key_not_found", "{strategy} {round}: second rm");
                }
            });
        }
    });
}

/// Many connections set, get and remove one key in pipelines. Between two sets, at most one remove succeeds.
fn only_one_of_concurrent_removes_succeeds(server: &Embedded, strategy: &str) {
    let mut first = Wire::connect(server.addr);
    let mut clients: Vec<Wire> = (0..6).map(|_| Wire::connect(server.addr)).collect();
    for round in 0..30 {
        first.ask(r#"{"set":{"key":"contested","value":"v"}}"#);
        for client in &mut clients {
            client.send("{\"rm\":{\"key\":\"contested\"}}\n{\"rm\":{\"key\":\"contested\"}}\n");
        }
        let mut done = 0;
        for client in &mut clients {
            for _ in 0..2 {
                done += usize::from(client.line().unwrap() == r#"{"ok":null}"#);
            }
        }
        assert_eq!(done, 1, "{strategy}: round {round}");
    }
    // Mix sets and removes. Each successful remove needs its own preceding set.
    let (sets, removes) = (AtomicU64::new(0), AtomicU64::new(0));
    thread::scope(|scope| {
        for mut client in clients {
            let (sets, removes) = (&sets, &removes);
            scope.spawn(move || {
                for round in 0..50 {
                    client.send(format!(
                        "{{\"set\":{{\"key\":\"contested\",\"value\":\"{round}\"}}}}\n{{\"get\":{{\"key\":\"contested\"}}}}\n\
                         {{\"rm\":{{\"key\":\"contested\"}}}}\n"
                    ));
                    assert_eq!(client.line().unwrap(), r#"{"ok":null}"#);
                    sets.fetch_add(1, Ordering::SeqCst);
                    client.line().unwrap();
                    removes.fetch_add(u64::from(client.line().unwrap() == r#"{"ok":null}"#), Ordering::SeqCst);
                }
            });
        }
    });
    let (sets, removes) = (sets.into_inner(), removes.into_inner());
    let left = first.ask(r#"{"exists":{"key":"contested"}}"#) == r#"{"ok":true}"#;
    assert!(removes >= 1 && removes + u64::from(left) <= sets, "{strategy}: {removes} of {sets}, left: {left}");
    first.ask(r#"{"rm":{"key":"contested"}}"#);
}

/// One writer increments a number in a pipeline. Readers never see a lower number than before.
fn reads_are_monotonic(server: &Embedded, strategy: &str) {
    const COUNT: u64 = 1000;
    let done = AtomicBool::new(false);
    Wire::connect(server.addr).ask(r#"{"set":{"key":"counter","value":"0"}}"#);
    thread::scope(|scope| {
        for _ in 0..3 {
            let done = &done;
            scope.spawn(move || {
                let mut client = Wire::connect(server.addr);
                let mut last = 0;
                while !done.load(Ordering::SeqCst) {
                    client.send("{\"get\":{\"key\":\"counter\"}}\n".repeat(4));
                    for _ in 0..4 {
                        let line = client.line().unwrap();
                        let seen: u64 = line[7..line.len() - 2].parse().unwrap_or_else(|_| panic!("{line}"));
                        assert!(seen >= last, "{strategy}: {seen} after {last}");
                        last = seen;
                    }
                }
            });
        }
        let mut writer = Wire::connect(server.addr);
        for start in (1..=COUNT).step_by(50) {
            let lines: String = (start..start + 50)
                .map(|number| format!("{{\"set\":{{\"key\":\"counter\",\"value\":\"{number}\"}}}}\n"))
                .collect();
            writer.send(lines);
            for _ in 0..50 {
                assert_eq!(writer.line().unwrap(), r#"{"ok":null}"#);
            }
        }
        done.store(true, Ordering::SeqCst);
    });
}

fn large_and_small_values_mix_in_a_pipeline(server: &Embedded, strategy: &str) {
    let large = "x".repeat(1024 * 1024);
    let mut client = Wire::connect(server.addr);
    // Ten responses of 1 MiB exceed the limit of a connection, so the requests wait for room and then complete.
    let mut lines = format!("{{\"set\":{{\"key\":\"large\",\"value\":\"{large}\"}}}}\n");
    for _ in 0..10 {
        lines.push_str("{\"get\":{\"key\":\"large\"}}\n{\"get\":{\"key\":\"nobody\"}}\n");
    }
    client.send(lines);
    assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy}");
    let expected = format!("{{\"ok\":\"{large}\"}}");
    for _ in 0..10 {
        assert!(client.line().unwrap() == expected, "{strategy}: the large value has changed");
        assert_eq!(client.line().unwrap(), r#"{"ok":null}"#, "{strategy}");
    }
    // With every byte escaped as six characters, the 1 MiB value makes the longest valid line.
    let escaped = "\\u0078".repeat(1024 * 1024);
    assert_eq!(client.ask(&format!("{{\"set\":{{\"key\":\"large\",\"value\":\"{escaped}\"}}}}")), r#"{"ok":null}"#);
    assert!(client.ask(r#"{"get":{"key":"large"}}"#) == expected, "{strategy}: the escaped value has changed");
    let too_large = format!("{{\"set\":{{\"key\":\"large\",\"value\":\"{large}y\"}},\"id\":1}}");
    let line = client.ask(&too_large);
    assert!(code_of(&line) == "too_large" && line.contains("1048576"), "{strategy}: {line}");
    assert_eq!(client.ask(r#"{"rm":{"key":"large"}}"#), r#"{"ok":null}"#, "{strategy}: the connection stays open");
}

fn a_half_closed_client_gets_all_its_responses(server: &Embedded, strategy: &str) {
    let mut client = Wire::connect(server.addr);
    let count = sized(1_200, 5_000, 5_000);
    for number in 0..count {
        client
            .send(format!("{{\"set\":{{\"key\":\"last-{}\",\"value\":\"{number}\"}},\"id\":{number}}}\n", number % 10));
    }
    client.stream.shutdown(std::net::Shutdown::Write).unwrap();
    for number in 0..count {
        assert_eq!(client.line().unwrap(), format!("{{\"ok\":null,\"id\":{number}}}"), "{strategy}");
    }
    assert_eq!(client.line(), None, "{strategy}: the server closes its side");
}
