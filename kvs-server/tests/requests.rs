//! Scans and atomic read-modify-write requests over JSON, with every pool and in pipelines.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::BTreeSet;
use std::net::Shutdown;

use kvs_engine::MemoryEngine;
use kvs_protocol::names::PoolStrategy;
use kvs_protocol::{Answer, Request, RequestId, Response, Verb, VerbName};
use support::{Embedded, Process, Wire, code_of};
use tempfile::tempdir;

fn next_result(client: &mut Wire) -> Answer {
    let line = client.line().unwrap();
    Response::decode(line.as_bytes()).unwrap().body.unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn scans_counts_and_clears_keep_their_order_in_a_pipeline() {
    for pool in PoolStrategy::ALL {
        let server = Embedded::start(MemoryEngine::new(), *pool);
        let mut client = Wire::connect(server.addr);
        let scenario = [
            (r#"{"set":{"key":"a","value":"1"}}"#, r#"{"ok":null}"#),
            (r#"{"count":{}}"#, r#"{"ok":1}"#),
            (r#"{"set":{"key":"b","value":"2"}}"#, r#"{"ok":null}"#),
            (r#"{"scan":{"prefix":"b"}}"#, r#"{"ok":{"entries":[{"key":"b","value":"2"}],"cursor":null}}"#),
            (r#"{"clear":{}}"#, r#"{"ok":null}"#),
            (r#"{"get":{"key":"a"}}"#, r#"{"ok":null}"#),
            (r#"{"set":{"key":"c","value":"3","if":"missing"}}"#, r#"{"ok":true}"#),
            (r#"{"take":{"key":"c"}}"#, r#"{"ok":"3"}"#),
            (r#"{"count":{}}"#, r#"{"ok":0}"#),
            (r#"{"length":{"key":"c"}}"#, r#"{"ok":null}"#),
        ];
        let sent: String = scenario.iter().map(|(request, _)| format!("{request}\n")).collect();
        for _ in 0..30 {
            client.send(&sent);
        }
        for round in 0..30 {
            for (request, expected) in scenario {
                assert_eq!(client.line().unwrap(), expected, "{pool}, round {round}: {request}");
            }
        }
        server.stop().unwrap();
    }
}

#[test]
fn blank_lines_between_requests_are_ignored() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Wire::connect(server.addr);
    let lines = "{\"ping\":{},\"id\":1}\n\n\r\n \t\r\n  \n{\"ping\":{},\"id\":2}\r\n\n";
    for piece in [lines.len(), 1] {
        lines.as_bytes().chunks(piece).for_each(|bytes| client.send(bytes));
        for id in [1, 2] {
            assert_eq!(client.line().unwrap(), format!("{{\"ok\":\"pong\",\"id\":{id}}}"));
        }
    }
    server.stop().unwrap();
}

#[test]
fn the_last_request_needs_no_newline_but_must_be_complete() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let end_with = |last: &str| {
        let mut client = Wire::connect(server.addr);
        client.send(format!("{{\"ping\":{{}}}}\n{last}"));
        client.stream.shutdown(Shutdown::Write).unwrap();
        assert_eq!(client.line().unwrap(), r#"{"ok":"pong"}"#);
        let response = client.line().unwrap();
        assert_eq!(client.line(), None, "{last}");
        response
    };
    assert_eq!(end_with(r#"{"set":{"key":"k","value":"v"}}"#), r#"{"ok":null}"#);
    assert_eq!(code_of(&end_with(r#"{"set":{"key":"k","value":"w"}"#)), "malformed");
    assert_eq!(end_with(r#"{"get":{"key":"k"}}"#), r#"{"ok":"v"}"#);
    server.stop().unwrap();
}

#[test]
fn a_scan_in_pages_finds_every_entry_once() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &["--engine", engine, "--sync", "os"]);
        let mut client = Wire::connect(server.addr);
        (0..2_000).for_each(|n| client.send(format!("{{\"set\":{{\"key\":\"key-{n}\",\"value\":\"{n}\"}}}}\n")));
        (0..2_000).for_each(|_| assert_eq!(next_result(&mut client), Answer::Null));
        let (mut found, mut cursor) = (BTreeSet::new(), None);
        loop {
            let prefix = b"key-1".to_vec();
            let verb = Verb::Scan { prefix, cursor, limit: Some(100), values: true };
            let mut line = Vec::new();
            Request { id: Some(RequestId::Number(1)), ..verb.into() }.encode(&mut line);
            client.send(&line);
            let Answer::Page(page) = next_result(&mut client) else { panic!("no page") };
            assert!(page.entries.len() <= 100);
            for entry in page.entries {
                assert_eq!(entry.key, [&b"key-"[..], &entry.value.unwrap()].concat());
                assert!(found.insert(entry.key), "{engine}: a key appears twice");
            }
            match page.cursor {
                Some(next) => cursor = Some(next),
                None => break,
            }
        }
        assert_eq!(found.len(), 1_111, "{engine}: 1, 1x, 1xx and 1xxx");
        server.stop();
    }
}

#[test]
fn every_verb_is_served_and_has_its_own_metric_label() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Wire::connect(server.addr);
    for name in VerbName::ALL {
        let body = match name {
            VerbName::Set => r#"{"key":"k","value":"v"}"#,
            VerbName::Get | VerbName::Exists | VerbName::Length | VerbName::Take | VerbName::Remove => r#"{"key":"k"}"#,
            VerbName::Add | VerbName::Ttl => r#"{"key":"n"}"#,
            VerbName::Expire => r#"{"key":"n","ttlMs":60000}"#,
            VerbName::Batch => "[]",
            VerbName::Auth => r#"{"token":"canary-token"}"#,
            VerbName::Ping | VerbName::Scan | VerbName::Count | VerbName::Clear | VerbName::Info => "{}",
            // These stream their responses or concern a group, and have tests of their own.
            VerbName::Backup | VerbName::Watch | VerbName::Log | VerbName::Forfeit | VerbName::Compact => continue,
        };
        let line = client.ask(&format!("{{\"{name}\":{body}}}"));
        assert!(!line.contains("unknown_verb") && !line.contains("canary"), "{name}: {line}");
        let metric = if *name == VerbName::Remove { "remove" } else { name.as_str() };
        assert!(server.admin("/metrics").1.contains(&format!("op=\"{metric}\"")), "{name}");
    }
    assert_eq!(code_of(&client.ask(r#"{"scan":{"limit":0}}"#)), "invalid_request");
    assert_eq!(code_of(&client.ask(r#"{"scan":{"cursor":"nonsense"}}"#)), "invalid_request");
    let log = server.stop();
    assert!(!log.contains("canary-token"), "a token is in the log");
}
