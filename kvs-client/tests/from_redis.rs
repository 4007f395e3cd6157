//! Tests `kvs-client import --from-redis` against a real Redis server, which runs as a child process.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use support::console::{Example, examples, fits};
use support::redis::Redis;
use support::{Outcome, Server, fake, programs, run};

const DOCUMENT: &str = include_str!("../../docs/redis-migration.md");
const PASSWORD: &str = "p@ss/word";

fn servers(settings: &[&str]) -> (Redis, Server, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (Redis::start(directory.path(), settings), Server::start(&directory.path().join("data")), directory)
}

/// Runs an import, and returns its standard error.
fn import(server: &Server, arguments: &[&str]) -> String {
    let Outcome { code, output, errors } = server.run(["import"].iter().chain(arguments));
    assert_eq!((code, output.as_slice()), (Some(0), &b""[..]), "{errors}");
    errors
}

#[test]
fn strings_are_copied_with_expiry_and_other_types_are_counted() {
    const KEYS: usize = 12_000;
    let (redis, server, directory) = servers(&[]);
    let mut commands = String::new();
    for number in 0..KEYS {
        writeln!(commands, "SET key/{number} value-{number}").unwrap();
    }
    let long = "x".repeat(60_000);
    for number in 0..200 {
        writeln!(commands, "SET long/{number} {long}").unwrap();
    }
    commands.push_str("SET session \"\\xff\\x00\\n\" EX 1000\nSET \"*\" star\nHSET h a 1\nRPUSH l1 a\nRPUSH l2 a\n");
    redis.run(&commands);
    let addr = redis.addr.to_string();
    let messages = import(&server, &["--from-redis", &addr]);
    assert!(messages.contains(&format!("imported {} keys in ", KEYS + 202)), "{messages}");
    assert!(messages.contains("kvs-client: 3 keys") && messages.contains("1 hash, 2 list"), "{messages}");
    server.run(["count"]).assert_prints(&format!("{}\n", KEYS + 202));
    server.run(["get", "key/4711"]).assert_prints("value-4711\n");
    server.run(["ttl", "key/4711"]).assert_prints("never\n");
    assert_eq!(server.run(["get", "long/199", "-o", "raw"]).text(), long);
    assert_eq!(server.run(["get", "session", "-o", "raw"]).output, [0xff, 0, b'\n']);
    assert!(server.run(["ttl", "session"]).text().starts_with("16m "), "1000 seconds are 16m 40s");

    // A second import copies the changes in Redis. With `--if-missing`, the import keeps the values that the store
    // already has.
    redis.run("SET key/1 newer\nSET another one");
    server.run(["set", "key/2", "written here"]).assert_prints("");
    let messages = import(&server, &["--from-redis", &addr, "--if-missing"]);
    assert!(messages.contains(&format!("kvs-client: {} ", KEYS + 202)), "{messages}");
    server.run(["get", "another"]).assert_prints("one\n");
    server.run(["get", "key/1"]).assert_prints("value-1\n");
    import(&server, &["--from-redis", &addr]);
    server.run(["get", "key/1"]).assert_prints("newer\n");
    server.run(["get", "key/2"]).assert_prints("value-2\n");

    let other = Server::start(&directory.path().join("other"));
    assert!(import(&other, &["--from-redis", &addr, "--prefix", "*"]).starts_with("imported 1 keys"));
    other.run(["get", "*"]).assert_prints("star\n");
}

#[test]
fn user_password_and_database_come_from_the_address_a_file_or_a_variable() {
    let (redis, server, directory) = servers(&["--requirepass", PASSWORD]);
    redis.run(&format!("AUTH {PASSWORD}\nSET zero 0\nSELECT 3\nSET three 3"));
    let (addr, file) = (redis.addr, directory.path().join("password"));
    fs::write(&file, format!("{PASSWORD}\n")).unwrap();
    let messages = import(&server, &["--from-redis", &format!("redis://default:p%40ss%2fword@{addr}/3")]);
    assert!(messages.contains("database 0") && !messages.contains("database 3"), "{messages}");
    server.run(["scan"]).assert_prints("three\n");
    import(&server, &["--from-redis", &format!("redis://{addr}"), "--redis-password-file", file.to_str().unwrap()]);
    server.run(["get", "zero"]).assert_prints("0\n");
    let mut command = server.client(["import"]);
    command.env("KVS_IMPORT_FROM_REDIS", addr.to_string()).env("REDISCLI_AUTH", PASSWORD);
    assert_eq!(run(&mut command).code, Some(0));

    let missing = server.run(["import", "--from-redis", &addr.to_string()]);
    assert!(missing.assert_fails(4).contains("NOAUTH"), "{missing:?}");
    let wrong = server.run(["import", "--from-redis", &format!("redis://:secret@{addr}")]);
    assert!(wrong.assert_fails(4).contains("WRONGPASS") && !wrong.errors.contains("secret"), "{wrong:?}");
    let help = run(server.client(["import", "--help"]).env("KVS_IMPORT_FROM_REDIS", "redis://:secret@host"));
    assert!(help.code == Some(0) && !help.text().contains("secret"), "{}", help.text());
}

#[test]
fn keys_are_copied_from_a_redis_cluster_node() {
    let (redis, server, _data_dir) = servers(&["--cluster-enabled", "yes"]);
    redis.run("CLUSTER ADDSLOTSRANGE 0 16383");
    support::until("the cluster works", || redis.run("CLUSTER INFO").contains("cluster_state:ok").then_some(()));
    redis.run("SET a 1\nSET b 2\nSET c 3");
    assert!(import(&server, &["--from-redis", &redis.addr.to_string()]).starts_with("imported 3 keys"));
}

/// Runs the examples of docs/redis-migration.md, including the program that copies the data back to Redis.
#[test]
fn the_documented_migration_from_redis_and_back_works() {
    let (redis, server, directory) = servers(&[]);
    redis.run("SET a 1\nSET b 2 EX 950\nSET c 3\nRPUSH l 1");
    let port = redis.addr.port().to_string();
    for Example { line, command, printed } in examples(DOCUMENT) {
        let command = command.replace("redis.example:6379", &redis.addr.to_string());
        let command = command.replace("-h redis.example", &format!("-p {port}"));
        let mut shell = Command::new("bash");
        shell.args(["--norc", "-c", &format!("exec 2>&1; PATH={}:$PATH; {command}", programs().display())]);
        let outcome = run(shell.env("KVS_ADDR", server.addr.to_string()));
        let found: Vec<&str> = outcome.text().lines().collect();
        let is_same = found.len() == printed.len() && printed.iter().zip(&found).all(|(want, found)| fits(want, found));
        assert!(is_same, "docs/redis-migration.md:{line}: {command}\n{found:?}");
    }

    let program = DOCUMENT.split_once("```python\n").unwrap().1.split_once("```").unwrap().0;
    let program = program.replace("4000", &server.addr.port().to_string());
    let program = program.replace("redis.example", "127.0.0.1").replace("6379", &port);
    let file = directory.path().join("back.py");
    fs::write(&file, program).unwrap();
    redis.run("FLUSHALL");
    let Some(python) = python_with_redis() else {
        // `tests/bin/test` exports `TOOLS` and installs redis-py, so only a plain `cargo test` may skip the program.
        assert!(std::env::var_os("TOOLS").is_none(), "redis-py is missing; run scripts/tools test");
        support::figure("skipped the copy back to Redis, because redis-py is missing; run scripts/tools test");
        return;
    };
    assert_eq!(run(Command::new(python).arg(&file)).code, Some(0));
    assert!(redis.run("DBSIZE\nGET b\nTTL a\nTTL b").starts_with(":3\r\n$1\r\n2\r\n:-1\r\n:9"));
}

/// The path of the Python interpreter with redis-py, if `scripts/tools test` has installed it.
fn python_with_redis() -> Option<PathBuf> {
    Some(support::tool("clients/python/bin/python3")).filter(|python| python.exists())
}

#[test]
fn an_unreachable_or_non_redis_source_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(&directory.path().join("data"));
    let unused = fake::unused_address().to_string();
    let outcome = server.run(["import", "--from-redis", &unused]);
    assert!(outcome.assert_fails(3).contains(&format!("Redis at {unused}")), "{outcome:?}");
    let (other, _lines) = fake::respond_to_lines(|_| Some("HTTP/1.1 400 Bad Request"));
    let outcome = server.run(["import", "--from-redis", &other.to_string()]);
    outcome.assert_fails_naming(3, &["Redis at ", "protocol"]);
    server.run(["import", "--from-redis", "http://host"]).assert_fails(2);
    server.run(["import", "file", "--from-redis", &unused]).assert_fails(2);
}
