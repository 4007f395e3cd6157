//! Tests RESP2 and RESP3 against a running server: commands, input that is split at every byte, and invalid input.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::Shutdown;
use std::time::Duration;

use kvs_engine::MemoryEngine;
use kvs_protocol::limits::MAX_BATCH_CHANGES;
use kvs_protocol::names::PoolStrategy;
use kvs_server::limits::KEYS_BYTES;
use kvs_testing::resp::{Client, Reply, bulk, command, is_error, ok};
use support::{Embedded, Process, Wire, until};
use tempfile::tempdir;

fn words<const N: usize>(words: [&str; N]) -> Vec<u8> {
    command(&words)
}

fn array<const N: usize>(items: [Reply; N]) -> Reply {
    Reply::Array(items.to_vec())
}

/// A sequence of commands, each of which sees the effects of the previous ones.
fn scenario() -> Vec<(Vec<u8>, Reply)> {
    let number = Reply::Number;
    vec![
        (words(["FLUSHDB"]), ok()),
        (words(["DBSIZE"]), number(0)),
        (words(["SET", "k", "v"]), ok()),
        (words(["get", "k"]), bulk("v")),
        (words(["GET", "nobody"]), Reply::Nil),
        (words(["SET", "k", "w", "NX"]), Reply::Nil),
        (words(["SET", "k", "w", "xx"]), ok()),
        (words(["SET", "new", "w", "XX"]), Reply::Nil),
        (words(["SET", "new", "1", "NX"]), ok()),
        (words(["SET", "new", "2", "GET"]), bulk("1")),
        (words(["SET", "new", "3", "NX", "GET"]), bulk("2")),
        (words(["SET", "newer", "1", "GET", "NX"]), Reply::Nil),
        (words(["MGET", "k", "nobody", "new", "newer"]), array([bulk("w"), Reply::Nil, bulk("2"), bulk("1")])),
        (words(["STRLEN", "k"]), number(1)),
        (words(["STRLEN", "nobody"]), number(0)),
        (words(["EXISTS", "k", "nobody", "k"]), number(2)),
        (words(["GETDEL", "k"]), bulk("w")),
        (words(["GETDEL", "k"]), Reply::Nil),
        (words(["MSET", "a", "1", "b", "2", "a", "3"]), ok()),
        (words(["MGET", "a", "b"]), array([bulk("3"), bulk("2")])),
        (words(["DBSIZE"]), number(4)),
        (words(["DEL", "a", "nobody", "b", "a"]), number(2)),
        (words(["DEL", "nobody"]), number(0)),
        (words(["SET", "", ""]), ok()),
        (words(["GET", ""]), bulk("")),
        (words(["STRLEN", ""]), number(0)),
        (words(["PING"]), Reply::Word("PONG".into())),
        (words(["PING", "hi\r\n"]), bulk("hi\r\n")),
        (words(["ECHO", "\u{1f600}"]), bulk("\u{1f600}")),
        (words(["SELECT", "0"]), ok()),
        (words(["CLIENT", "SETNAME", "tester"]), ok()),
        (words(["CLIENT", "GETNAME"]), bulk("tester")),
        (words(["CLIENT", "SETINFO", "LIB-NAME", "test"]), ok()),
        (words(["CLIENT", "NO-EVICT", "ON"]), ok()),
        (words(["CLIENT", "no-touch", "off"]), ok()),
        (words(["RESET"]), Reply::Word("RESET".into())),
        (words(["CLIENT", "GETNAME"]), Reply::Nil),
        (words(["CONFIG", "GET", "S*ve"]), array([bulk("save"), bulk("")])),
        (words(["CONFIG", "GET", "nothing"]), array([])),
        (
            words(["CONFIG", "GET", "save", "*memory", "sa*"]),
            array([bulk("maxmemory"), bulk("0"), bulk("save"), bulk("")]),
        ),
        (words(["FLUSHDB", "ASYNC"]), ok()),
        (words(["DBSIZE"]), number(0)),
        (words(["SCAN", "0"]), array([bulk("0"), array([])])),
    ]
}

#[test]
fn replies_are_the_same_for_every_pool_and_fragmentation() {
    for pool in PoolStrategy::ALL {
        let server = Embedded::start(MemoryEngine::new(), *pool);
        let mut client = Client::connect(server.addr);
        for (sent, expected) in scenario() {
            client.send(&sent);
            assert_eq!(client.reply().unwrap(), expected, "{pool}: {}", sent.escape_ascii());
        }
        // Send all commands in one write, and also in small pieces that split every length prefix and every argument.
        let whole: Vec<u8> = scenario().into_iter().flat_map(|(sent, _)| sent).collect();
        for piece in [whole.len(), 1, 7] {
            whole.chunks(piece).for_each(|bytes| client.send(bytes));
            for (sent, expected) in scenario() {
                assert_eq!(
                    client.reply().unwrap(),
                    expected,
                    "{pool}, in pieces of {piece} bytes: {}",
                    sent.escape_ascii()
                );
            }
        }
        server.stop().unwrap();
    }
}

#[test]
fn replies_are_the_same_on_every_engine_and_data_survives_a_kill() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &["--engine", engine]);
        let mut client = Client::connect(server.addr);
        for (sent, expected) in scenario() {
            client.send(&sent);
            assert_eq!(client.reply().unwrap(), expected, "{engine}: {}", sent.escape_ascii());
        }
        assert_eq!(client.ask(&["SET", "kept", "by RESP"]), ok());
        assert_eq!(client.ask(&["SET", "gone", "v"]), ok());
        assert_eq!(client.ask(&["GETDEL", "gone"]), bulk("v"));
        let keyspace = bulk("# Keyspace\r\ndb0:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\n");
        assert_eq!(client.ask(&["INFO", "Keyspace"]), keyspace, "{engine}");
        server.kill();
        let server = Process::start(here.path(), &["--engine", engine]);
        let mut client = Client::connect(server.addr);
        assert_eq!(client.ask(&["MGET", "kept", "gone"]), array([bulk("by RESP"), Reply::Nil]), "{engine}");
        assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"kept"}}"#), r#"{"ok":"by RESP"}"#, "{engine}");
        server.stop();
    }
}

#[test]
fn binary_keys_and_values_round_trip() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    let all: Vec<u8> = (0..=255).collect();
    for byte in 0..=255_u8 {
        let key = [b"key".as_slice(), &[byte, b'\r', b'\n']].concat();
        assert_eq!(client.ask(&[b"SET".as_slice(), &key, &all]), ok());
        assert_eq!(client.ask(&[b"GET".as_slice(), &key]), bulk(&all));
    }
    let large = vec![b'x'; 1024 * 1024];
    assert_eq!(client.ask(&[b"SET".as_slice(), b"large", &large]), ok());
    assert_eq!(client.ask(&["GET", "large"]), bulk(&large));
    let reply = client.ask(&[b"SET".as_slice(), b"large", &[&large[..], b"x"].concat()]);
    assert!(is_error(&reply, "ERR value of 1048577 bytes is larger than the limit of 1048576"), "{reply:?}");
    assert_eq!(client.ask(&["STRLEN", "large"]), Reply::Number(1_048_576), "the connection stays open");
    server.stop().unwrap();
}

#[test]
fn commands_with_thousands_of_keys_keep_their_order_and_limits() {
    const KEYS: usize = 5_000;
    const TIMES: usize = 3;
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    let pairs: Vec<String> = (0..KEYS).flat_map(|number| [format!("key-{number}"), format!("{number}")]).collect();
    let keys: Vec<&str> = pairs.iter().step_by(2).map(String::as_str).collect();
    let with = |name: &str, rest: &[&str]| command(&[&[name], rest].concat());
    client.send(with("MSET", &pairs.iter().map(String::as_str).collect::<Vec<_>>()));
    // The following commands get more keys than a single MSET may have.
    let many = keys.repeat(TIMES);
    client.send(with("MGET", &many));
    client.send(with("EXISTS", &many));
    client.send(with("DEL", &many));
    client.send(with("EXISTS", &keys));
    assert_eq!(client.reply(), Some(ok()));
    let Some(Reply::Array(values)) = client.reply() else { panic!("no array") };
    assert!(values.iter().enumerate().all(|(number, value)| *value == bulk((number % KEYS).to_string())));
    assert_eq!(values.len(), KEYS * TIMES);
    for expected in [KEYS * TIMES, KEYS, 0] {
        assert_eq!(client.reply(), Some(Reply::Number(i64::try_from(expected).unwrap())));
    }
    let reply = client.ask(&[vec!["MSET"], vec!["k"; 2 * (MAX_BATCH_CHANGES + 1)]].concat());
    assert!(is_error(&reply, "ERR MSET of 10001 pairs is larger than the limit of 10000"), "{reply:?}");
    let reply = client.ask(&[vec!["CONFIG", "GET"], vec!["*"; 10_000]].concat());
    assert!(is_error(&reply, "ERR the 'config|get' command exceeds the limit of 1024 words"), "{reply:?}");
    assert_eq!(client.ask(&["EXISTS", "k"]), Reply::Number(0), "the connection stays open");
    server.stop().unwrap();
}

#[test]
fn a_command_may_have_as_many_keys_as_a_transaction() {
    const MAX_KEYS: usize = kvs_protocol::limits::MAX_TRANSACTION_KEYS;
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    assert_eq!(client.run("SET k v"), ok());
    for name in ["MGET", "EXISTS", "TOUCH", "UNLINK", "DEL"] {
        let reply = client.ask(&[vec![name], vec!["k"; MAX_KEYS + 1]].concat());
        let refusal = format!("ERR the '{}' command exceeds the limit of {MAX_KEYS} keys", name.to_lowercase());
        assert!(is_error(&reply, &refusal), "{reply:?}");
    }

    // The command also completes after the client has closed its side.
    client.send(command(&[vec!["DEL"], vec!["k"; MAX_KEYS]].concat()));
    client.stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(client.reply(), Some(Reply::Number(1)));
    server.stop().unwrap();
}

#[test]
fn a_scan_finds_every_key_once_on_both_engines() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &["--engine", engine, "--sync", "os"]);
        let mut client = Client::connect(server.addr);
        for number in 0..500 {
            client.send(command(&["SET", &format!("user:{number}"), "v"]));
            client.send(command(&["SET", &format!("order:{number}"), "v"]));
        }
        (0..1000).for_each(|_| assert_eq!(client.reply(), Some(ok())));
        let everything = |number: usize| format!("user:{number}");
        for (options, expected) in [
            (vec!["MATCH", "user:*", "COUNT", "37"], (0..500).map(everything).collect::<BTreeSet<_>>()),
            (vec!["MATCH", "user:1?", "COUNT", "1000"], (10..20).map(everything).collect()),
            (
                vec!["MATCH", "*:49[0-4]"],
                (490..495).flat_map(|n| [format!("user:{n}"), format!("order:{n}")]).collect(),
            ),
            (vec!["TYPE", "list"], BTreeSet::new()),
        ] {
            let mut found = BTreeSet::new();
            let mut cursor = "0".to_owned();
            loop {
                // Request each page on a new connection, as a client with a connection pool may do.
                let mut client = Client::connect(server.addr);
                let Reply::Array(page) = client.ask(&[&["SCAN", &cursor], &options[..]].concat()) else {
                    panic!("no page")
                };
                let [Reply::Bulk(next), Reply::Array(keys)] = &page[..] else { panic!("{page:?}") };
                for key in keys {
                    let Reply::Bulk(key) = key else { panic!("{key:?}") };
                    assert!(found.insert(String::from_utf8(key.clone()).unwrap()), "{engine}: {key:?} appears twice");
                }
                cursor = String::from_utf8(next.clone()).unwrap();
                // Some clients store cursors as floating-point numbers, which are exact up to 2^53.
                assert!(cursor.parse::<u64>().unwrap() < 1 << 53, "the cursor is too large for some clients: {cursor}");
                if cursor == "0" {
                    break;
                }
            }
            assert_eq!(found, expected, "{engine}: {options:?}");
        }
        for wrong in ["x", "-1", "99999999999999999999"] {
            assert!(is_error(&client.ask(&["SCAN", wrong]), "ERR invalid cursor"), "{wrong}");
        }
        assert!(is_error(&client.ask(&["SCAN", &(1_u64 << 53).to_string()]), "ERR this cursor is not one"), "{engine}");
        assert!(is_error(&client.ask(&["SCAN", "0", "COUNT", "0"]), "ERR syntax error"));
        assert!(is_error(&client.ask(&["SCAN", "0", "MATCH", &"*a".repeat(65)]), "ERR pattern of 130 bytes"));
        server.stop();
    }
}

#[test]
fn transactions_and_scripts_describe_the_server_and_count_their_own_keys() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &["--engine", engine]);
        let mut client = Client::connect(server.addr);
        // A long value moves into pages, which are no keys.
        let push = format!("RPUSH list {}", "v".repeat(20_000));
        for line in ["MSET kept 1 gone 2", "MULTI", "SET kept 3", "DEL gone", &push, "SET new 4", "MOVE new 1"] {
            client.run(line);
        }
        for line in ["DBSIZE", "INFO keyspace", "INFO all", "EVAL return(redis.call('info')) 0"] {
            client.run(line);
        }

        let Reply::Array(replies) = client.run("EXEC") else { panic!("{engine}: the transaction is discarded") };
        let [.., size, keyspace, Reply::Bulk(all), Reply::Bulk(of_script)] = &replies[..] else {
            panic!("{replies:?}")
        };
        assert_eq!(*size, Reply::Number(2), "{engine}");
        assert_eq!(*keyspace, client.run("INFO keyspace"), "{engine}");
        for info in [all, of_script].map(|text| String::from_utf8_lossy(text)) {
            assert!(info.contains(&format!("tcp_port:{}\r\n", server.addr.port())), "{engine}: {info}");
            assert!(info.contains("redis_version:7.4.0") && info.contains("used_memory:"), "{engine}: {info}");
            assert_eq!(info.contains("aof_current_size:"), engine == "kvs", "{engine}: {info}");
        }
        server.stop();
    }
}

#[test]
fn each_database_is_scanned_counted_and_flushed_alone() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &["--engine", engine]);
        let (mut client, mut json) = (Client::connect(server.addr), Wire::connect(server.addr));
        for database in ["0", "1", "12"] {
            assert_eq!((client.ask(&["SELECT", database]), client.ask(&["SET", database, "v"])), (ok(), ok()));
        }
        assert_eq!(json.ask(r#"{"set":{"key":"json","value":"v","ttlMs":100000},"db":12}"#), r#"{"ok":null}"#);
        let Reply::Bulk(info) = client.ask(&["INFO", "keyspace"]) else { panic!("no text") };
        let info = String::from_utf8(info).unwrap();
        assert!(
            info.contains("db1:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\ndb12:keys=2,expires=1,avg_ttl="),
            "{engine}: {info}"
        );
        assert_eq!(client.ask(&["KEYS", "j*"]), array([bulk("json")]), "{engine}");
        assert_eq!((client.ask(&["FLUSHDB"]), client.ask(&["DBSIZE"])), (ok(), Reply::Number(0)), "{engine}");
        assert_eq!(json.ask(r#"{"clear":{}}"#), r#"{"ok":null}"#);
        assert_eq!(json.ask(r#"{"count":{},"db":1}"#), r#"{"ok":1}"#, "{engine}");
        assert_eq!(client.ask(&["SELECT", "1"]), ok());
        assert_eq!(client.ask(&["SCAN", "0"]), array([bulk("0"), array([bulk("1")])]), "{engine}");
        assert_eq!((client.ask(&["FLUSHALL"]), client.ask(&["RANDOMKEY"])), (ok(), Reply::Nil), "{engine}");
        server.stop();
    }
}

#[test]
fn keys_has_the_limit_of_any_reply() {
    kvs_testing::take_permit();
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    // Each key takes 64 KiB of the reply.
    let key = |number| [format!("{number:09}"), "k".repeat(64 * 1024 - 16)].concat();
    let count = KEYS_BYTES / (64 * 1024);
    (0..count).for_each(|number| assert_eq!(client.ask(&["SET", &key(number), ""]), ok()));
    assert!(matches!(client.ask(&["KEYS", "*"]), Reply::Array(found) if found.len() == count));
    assert_eq!(client.ask(&["SET", "one more", ""]), ok());
    assert!(is_error(&client.ask(&["KEYS", "*"]), "ERR the matching keys take more than 67108864 bytes"));
    server.stop().unwrap();
}

#[test]
fn info_slowlog_and_the_metrics_count_what_happened() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);
    assert_eq!((client.ask(&["SET", "short", "v", "PX", "1"]), client.ask(&["SET", "k", "$-1\r\n"])), (ok(), ok()));
    until("the key is removed", || (server.metric("kvs_expired_keys_total") == 1.0).then_some(()));
    client.ask(&["MGET", "k", "short", "k"]);
    let Reply::Bulk(info) = client.ask(&["INFO", "stats"]) else { panic!("no text") };
    let info = String::from_utf8(info).unwrap();
    assert!(info.ends_with("expired_keys:1\r\nevicted_keys:0\r\nkeyspace_hits:2\r\nkeyspace_misses:1\r\n"), "{info}");
    assert!(is_error(&client.ask(&["EVAL", "while true do end", "0"]), "ERR"));
    let Reply::Array(slow) = client.ask(&["SLOWLOG", "GET", "1"]) else { panic!("no array") };
    assert!(matches!(&slow[..], [Reply::Array(entry)] if entry[3] == array([bulk("eval")])), "{slow:?}");
    assert_eq!((client.ask(&["SLOWLOG", "RESET"]), client.ask(&["WAIT", "1", "0"])), (ok(), Reply::Number(0)));
    server.stop();
}

#[test]
fn error_messages_match_those_of_redis() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    for (sent, beginning) in [
        (&["SWAPDB", "n"][..], "ERR unknown command 'SWAPDB', with args beginning with: 'n'; "),
        (&["GET"], "ERR wrong number of arguments for 'get' command"),
        (&["get", "a", "b"], "ERR wrong number of arguments for 'get' command"),
        (&["MSET", "a", "1", "b"], "ERR wrong number of arguments for 'mset' command"),
        (&["SET", "k", "v", "EX"], "ERR syntax error"),
        (&["SET", "k", "v", "NX", "XX"], "ERR syntax error"),
        (&["HELLO", "4"], "NOPROTO unsupported protocol version"),
        (&["HELLO", "1"], "NOPROTO unsupported protocol version"),
        (&["HELLO", "two"], "ERR Protocol version is not an integer"),
        (&["HELLO", "2", "AUTH", "secret"], "ERR Syntax error in HELLO option 'AUTH'"),
        (&["SCAN", "0", "COUNT", "-1"], "ERR syntax error"),
        (&["CLIENT", "KILL", "all"], "ERR No such client"),
        (&["CLIENT", "setname"], "ERR wrong number of arguments for 'client|setname' command"),
        (
            &["CLIENT", "SETINFO", "lib-name", "a b"],
            "ERR lib-name cannot contain spaces, newlines or special characters.",
        ),
        (&["CLIENT", "SETINFO", "name", "a"], "ERR Unrecognized option 'name'"),
        (&["CLIENT", "NO-EVICT", "maybe"], "ERR syntax error"),
        (
            &["CONFIG", "SET", "save", ""],
            "ERR unknown subcommand 'SET'. Try CONFIG HELP. Change the server's configuration file",
        ),
        (&["CONFIG", "GET"], "ERR wrong number of arguments for 'config|get' command"),
        (&["COMMAND", "COUNT", "all"], "ERR wrong number of arguments for 'command|count' command"),
        (&["FLUSHDB", "NOW"], "ERR syntax error"),
        // redis-py and ioredis recognize the error by this exact text.
        (
            &["AUTH", "secret"],
            "ERR AUTH <password> called without any password configured for the default user. Are you sure",
        ),
        (&["HELLO", "2", "AUTH", "ann", "secret"], "ERR AUTH <password> called without any password configured"),
        (&["SELECT", "16"], "ERR DB index is out of range"),
        (&["SELECT", "-1"], "ERR DB index is out of range"),
        (&["SELECT", "-"], "ERR value is not an integer or out of range"),
        (&["FLUSHDB"], "ERR the last SELECT was refused"),
    ] {
        let reply = client.ask(sent);
        assert!(is_error(&reply, beginning), "{sent:?}: {reply:?}");
    }
    assert_eq!(client.ask(&["SELECT", "0"]), ok());
    for command in ["CLIENT", "COMMAND", "CONFIG"] {
        let reply = client.ask(&[command, "HELP"]);
        assert!(matches!(&reply, Reply::Array(forms) if forms.contains(&Reply::Word("HELP".into()))), "{reply:?}");
    }
    let long = client.ask(&[&"x".repeat(100_000), "y"]);
    assert!(kvs_testing::resp::error(&long).unwrap().len() < 300, "the error quotes the whole word");
    assert_eq!(client.ask(&["GET", "k"]), Reply::Nil, "no request ran, and the connection stays open");
    server.stop().unwrap();
}

#[test]
fn hello_client_and_info_have_the_fields_that_libraries_read() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let (mut client, mut other) = (Client::connect(server.addr), Client::connect(server.addr));
    let Reply::Array(hello) = client.ask(&["HELLO", "2", "SETNAME", "me"]) else { panic!("no greeting") };
    let field = |name: &str| hello.chunks(2).find(|pair| pair[0] == bulk(name)).unwrap()[1].clone();
    assert_eq!((field("proto"), field("mode"), field("role")), (Reply::Number(2), bulk("standalone"), bulk("master")));
    let (Reply::Bulk(version), Reply::Bulk(info)) = (field("version"), client.ask(&["INFO"])) else {
        panic!("no text")
    };
    assert!(String::from_utf8(info).unwrap().contains(&format!("redis_version:{}\r\n", version.escape_ascii())));
    assert_eq!(client.ask(&["CLIENT", "GETNAME"]), bulk("me"));
    assert_eq!(client.ask(&["CLIENT", "ID"]), field("id"));
    assert_ne!(other.ask(&["CLIENT", "ID"]), field("id"));
    let mut lines = |command: &str| {
        let Reply::Bulk(lines) = client.ask(&["CLIENT", command]) else { panic!("no text") };
        String::from_utf8(lines).unwrap().lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let (all, own) = (lines("LIST"), lines("INFO"));
    assert_eq!((all.len(), own.len()), (2, 1), "{all:?} {own:?}");
    drop(other);
    until("the closed connection leaves the list", || (lines("LIST").len() == 1).then_some(()));
    let addr = client.stream.local_addr().unwrap().to_string();
    for line in [&all[0], &own[0]] {
        let value = |name: &str| line.trim_end().split(' ').find_map(|word| word.strip_prefix(&format!("{name}=")));
        assert_eq!(
            [value("addr"), value("laddr"), value("name"), value("db"), value("resp")],
            [Some(&addr[..]), Some(&server.addr.to_string()), Some("me"), Some("0"), Some("2")]
        );
        assert_eq!(value("id").unwrap().parse().map(Reply::Number), Ok(field("id")));
    }
    client.ask(&["SET", "k", "v"]);
    let Reply::Bulk(info) = client.ask(&["INFO"]) else { panic!("no text") };
    let info = String::from_utf8(info).unwrap();
    for line in [
        "# Server",
        "redis_version:7.4.0",
        // Without these two fields, the test suite of redis-py fails before its first test.
        "arch_bits:64",
        "cluster_enabled:0",
        "engine:kvs",
        "sync:always",
        "loading:0",
        "role:master",
        "db0:keys=1,expires=0,avg_ttl=0,subexpiry=0",
    ] {
        assert!(info.split("\r\n").any(|found| found == line), "{line} is not in {info}");
    }
    let Reply::Bulk(section) = client.ask(&["INFO", "persistence"]) else { panic!("no text") };
    assert!(section.starts_with(b"# Persistence\r\nloading:0"), "{}", section.escape_ascii());
    let Reply::Bulk(sections) = client.ask(&["INFO", "Clients", "server", "nothing"]) else { panic!("no text") };
    let sections = String::from_utf8(sections).unwrap();
    let headings: Vec<&str> = sections.split("\r\n").filter(|line| line.starts_with('#')).collect();
    assert_eq!(headings, ["# Clients", "# Server"], "{sections}");
    let Reply::Array(commands) = client.ask(&["COMMAND"]) else { panic!("no table") };
    assert_eq!(client.ask(&["COMMAND", "COUNT"]), Reply::Number(i64::try_from(commands.len()).unwrap()));
    let Reply::Array(info) = client.ask(&["COMMAND", "INFO", "get", "nobody"]) else { panic!("no table") };
    assert_eq!(info[1], Reply::Nil);
    assert_eq!(client.ask(&["QUIT"]), ok());
    assert_eq!(client.reply(), None, "the server closes");
    server.stop();
}

#[test]
fn resp3_differs_only_in_nulls_and_maps() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    let Reply::Map(hello) = client.ask(&["HELLO", "3", "SETNAME", "me"]) else { panic!("no greeting") };
    let field = |name: &str| hello.chunks(2).find(|pair| pair[0] == bulk(name)).unwrap()[1].clone();
    assert_eq!((field("proto"), field("role"), field("modules")), (Reply::Number(3), bulk("master"), array([])));
    // RESP3 responses equal the RESP2 responses, except that RESP3 has a single null type.
    let renamed = |expected: Reply| match expected {
        Reply::Nil => Reply::Null,
        Reply::Array(items) => {
            Reply::Array(items.into_iter().map(|item| if item == Reply::Nil { Reply::Null } else { item }).collect())
        }
        other => other,
    };
    let (is_map, ends_version) = (|sent: &[u8]| sent.windows(6).any(|part| part == b"CONFIG"), words(["RESET"]));
    for (sent, expected) in scenario().into_iter().filter(|(sent, _)| *sent != ends_version) {
        client.send(&sent);
        let reply = client.reply().unwrap();
        match (reply, renamed(expected)) {
            (Reply::Map(pairs), Reply::Array(items)) if is_map(&sent) => assert_eq!(pairs, items),
            // This loop skips RESET, so the client keeps its name.
            (Reply::Bulk(name), Reply::Null) if name == b"tester" => {}
            (reply, expected) => assert_eq!(reply, expected, "{}", sent.escape_ascii()),
        }
    }
    let Reply::Array(info) = client.ask(&["COMMAND", "INFO", "get", "nobody"]) else { panic!("no table") };
    assert_eq!(info[1], Reply::Null);
    let Reply::Map(docs) = client.ask(&["COMMAND", "DOCS", "reset"]) else { panic!("no map") };
    let summary = [bulk("summary"), bulk("Resets the state of the connection.")];
    let group = [bulk("group"), bulk("connection")];
    assert_eq!(docs, [bulk("reset"), Reply::Map([summary, group].concat())]);
    assert!(is_error(&client.ask(&["GET"]), "ERR wrong number"));
    // Both `HELLO 2` and `RESET` switch back to RESP2.
    assert_eq!(client.ask(&["GET", "nobody"]), Reply::Null);
    assert!(matches!(client.ask(&["HELLO", "2"]), Reply::Array(fields) if fields.len() == 14));
    assert_eq!(client.ask(&["GET", "nobody"]), Reply::Nil);
    client.ask(&["HELLO", "3"]);
    assert_eq!(client.ask(&["RESET"]), Reply::Word("RESET".into()));
    assert_eq!(client.ask(&["GET", "nobody"]), Reply::Nil);
    // A refused HELLO changes neither the name nor the protocol version.
    assert!(is_error(&client.ask(&["HELLO", "3", "AUTH", "bob", "guess", "SETNAME", "bob"]), "ERR"));
    assert_eq!(client.ask(&["CLIENT", "GETNAME"]), Reply::Nil);
    assert!(matches!(client.ask(&["HELLO"]), Reply::Array(fields) if fields.len() == 14));
    assert_eq!(client.ask(&["GET", "nobody"]), Reply::Nil);
    server.stop().unwrap();
}

#[test]
fn a_protocol_error_closes_the_connection_and_drops_later_commands() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let smuggled = words(["SET", "smuggled", "v"]);
    for (garbage, beginning) in [
        (&b"*x\r\n"[..], "ERR Protocol error: invalid multibulk length"),
        (b"*9999999\r\n", "ERR Protocol error: invalid multibulk length"),
        (b"*1\r\n:1\r\n", "ERR Protocol error: expected '$', got ':'"),
        (b"*1\r\n$-1\r\n", "ERR Protocol error: invalid bulk length"),
        (b"*1\r\n$4\r\nPINGPING\r\n", "ERR Protocol error: "),
        (
            b"*2\r\n$3\r\nGET\r\n$999999999\r\n",
            "ERR Protocol error: invalid bulk length; a command is longer than the limit of 31851520 bytes; \
             send fewer keys at once, or raise the server's maxValueBytes",
        ),
        (b"{\"ping\":{}}\n", "ERR Protocol error: expected '*', got '{'"),
        (b"POST / HTTP/1.1\r\n", "ERR Protocol error: expected '*', got 'P'"),
    ] {
        let mut client = Client::connect(server.addr);
        client.send([&words(["PING"]), garbage, &smuggled].concat());
        assert_eq!(client.reply(), Some(Reply::Word("PONG".into())));
        let reply = client.reply().unwrap();
        assert!(is_error(&reply, beginning), "{}: {reply:?}", garbage.escape_ascii());
        assert_eq!(client.reply(), None, "{}", garbage.escape_ascii());
    }
    let mut client = Client::connect(server.addr);
    client.send(b"*2\r\n$3\r\nDEL\r\n$4\r\nke");
    client.stream.shutdown(Shutdown::Write).unwrap();
    assert!(is_error(&client.reply().unwrap(), "ERR Protocol error: "));
    assert_eq!(client.reply(), None);
    let mut client = Client::connect(server.addr);
    client.send(b"*0\r\n*-1\r\n\r\n\n");
    assert_eq!(client.ask(&["EXISTS", "smuggled"]), Reply::Number(0), "a command without words has no effect");
    server.stop().unwrap();
}

#[test]
fn inline_commands_run_however_they_are_split() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    for beginning in ["", "\n", "\u{feff}", "\u{feff}\r\n "] {
        for piece in [1, 100] {
            let mut client = Client::connect(server.addr);
            let lines = format!("{beginning}set k \"a b\"\r\n\r\nSET k \"c\nMGET k missing\n");
            lines.as_bytes().chunks(piece).for_each(|bytes| client.send(bytes));
            assert_eq!(client.reply(), Some(ok()), "{beginning:?}");
            assert!(is_error(&client.reply().unwrap(), "ERR Protocol error: unbalanced quotes"));
            assert_eq!(client.reply(), Some(array([bulk("a b"), Reply::Nil])));
            assert_eq!(client.ask(&["DEL", "k"]), Reply::Number(1));
        }
        assert_eq!(Wire::connect(server.addr).ask(&format!(r#"{beginning}{{"ping":{{}}}}"#)), r#"{"ok":"pong"}"#);
    }
    server.stop().unwrap();
}

#[test]
fn errors_of_the_connection_are_resp() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--limits-frame-deadline-ms", "100"]);
    for unfinished in ["P", "GET k", "*2\r\n"] {
        let mut client = Client::connect(server.addr);
        client.send(unfinished);
        assert!(is_error(&client.reply().unwrap(), "ERR a line must end within"), "{unfinished}");
    }
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    client.send(format!("SET k {}\n", "v".repeat(64 * 1024)));
    assert!(kvs_testing::resp::is_error_with(&client.reply().unwrap(), &["65536 bytes", "plain text"]));
    server.stop().unwrap();
}

#[test]
fn the_redis_health_check_of_haproxy_finds_a_master() {
    let server = Embedded::start(MemoryEngine::new(), PoolStrategy::Inline);
    let mut client = Client::connect(server.addr);
    client.send("PING\r\n");
    assert_eq!(client.reply(), Some(Reply::Word("PONG".into())));
    client.send("info replication\r\n");
    let Some(Reply::Bulk(text)) = client.reply() else { panic!("no text") };
    assert!(text.starts_with(b"# Replication\r\nrole:master\r\n"), "{}", text.escape_ascii());
    client.send("QUIT\r\n");
    assert_eq!(client.reply(), Some(ok()));
    assert_eq!(client.reply(), None);
    server.stop().unwrap();
}

#[test]
fn clients_that_read_nothing_use_little_memory() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--sync", "os"]);
    let value = "v".repeat(1_000_000);
    assert_eq!(Client::connect(server.addr).ask(&["SET", "large", &value]), ok());
    let before = server.resident_bytes();
    let greedy: [Vec<u8>; 3] = [
        // Three cases: a response as large as its request, a large response to a short command, and responses that the
        // server generates without the engine.
        command(&["ECHO", &value]),
        command(&[&["MGET"][..], &["large"; 10]].concat()),
        command(&["COMMAND"]).repeat(1000),
    ];
    for asked in greedy {
        let clients: Vec<Client> = (0..4).map(|_| Client::connect(server.addr)).collect();
        for client in &clients {
            client.stream.set_write_timeout(Some(Duration::from_millis(500))).unwrap();
            for _ in 0..100 {
                // The server stops reading from the client, so the write can fail.
                if (&client.stream).write_all(&asked).is_err() {
                    break;
                }
            }
        }
        let grown = server.resident_bytes().saturating_sub(before);
        assert!(grown < 128 * 1024 * 1024, "{} bytes per request: grown by {grown}", asked.len());
        assert_eq!(Client::connect(server.addr).ask(&["PING"]), Reply::Word("PONG".into()), "others are served");
    }
    until("all bytes in flight are released", || (server.metric("kvs_in_flight_bytes") == 0.0).then_some(()));
    server.stop();
}
