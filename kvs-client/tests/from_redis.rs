//! Tests `kvs-client import --from-redis` against a real Redis server, which runs as a child process.

use crate::support;

use std::fmt::Write as _;
use std::fs;
use std::process::Command;

use support::console::{Example, examples, fits};
use support::redis::{run_commands, servers};
use support::{Outcome, Server, fake, programs, run};

const DOCUMENT: &str = include_str!("../../docs/reference/redis-copies.md");
const PASSWORD: &str = "p@ss/word";

/// Runs an import, and returns its standard error.
fn import(server: &Server, arguments: &[&str]) -> String {
    let Outcome { code, output, errors } = server.run(["import"].iter().chain(arguments));
    assert_eq!((code, output.as_slice()), (Some(0), &b""[..]), "{errors}");
    errors
}

#[test]
#[ignore = "needs Redis"]
fn keys_are_copied_with_their_expiry() {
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
    run_commands(redis.addr, &commands);
    let addr = redis.addr.to_string();
    let messages = import(&server, &["--from-redis", &addr]);
    assert!(messages.contains(&format!("imported {} keys in ", KEYS + 205)), "{messages}");
    server.run(["count"]).assert_prints(&format!("{}\n", KEYS + 205));
    server.run(["get", "key/4711"]).assert_prints("value-4711\n");
    server.run(["ttl", "key/4711"]).assert_prints("never\n");
    assert_eq!(server.run(["get", "long/199", "-o", "raw"]).text(), long);
    assert_eq!(server.run(["get", "session", "-o", "raw"]).output, [0xff, 0, b'\n']);
    assert!(server.run(["ttl", "session"]).text().starts_with("16m "), "1000 seconds are 16m 40s");

    // A second import copies the changes in Redis. With `--if-missing`, the import keeps the values that the store
    // already has.
    run_commands(redis.addr, "SET key/1 newer\nSET another one");
    server.run(["set", "key/2", "written here"]).assert_prints("");
    let messages = import(&server, &["--from-redis", &addr, "--if-missing"]);
    assert!(messages.contains(&format!("kvs-client: {} ", KEYS + 205)), "{messages}");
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
#[ignore = "needs Redis"]
fn user_password_and_database_come_from_the_address_a_file_or_a_variable() {
    let (redis, server, directory) = servers(&["--requirepass", PASSWORD]);
    run_commands(redis.addr, &format!("AUTH {PASSWORD}\nSET zero 0\nSELECT 3\nSET three 3"));
    let (addr, file) = (redis.addr, directory.path().join("password"));
    fs::write(&file, format!("{PASSWORD}\n")).unwrap();
    import(&server, &["--from-redis", &format!("redis://default:p%40ss%2fword@{addr}/3")]);
    assert_eq!(server.export(), "{\"key\":\"three\",\"value\":\"3\",\"db\":3}\n");
    import(&server, &["--from-redis", &format!("redis://{addr}"), "--redis-password-file", file.to_str().unwrap()]);
    server.run(["get", "zero"]).assert_prints("0\n");
    let mut command = server.client(["import"]);
    command.env("KVS_IMPORT_FROM_REDIS", addr.to_string()).env("REDISCLI_AUTH", PASSWORD);
    assert_eq!(run(&mut command).code, Some(0));
    let mut command = server.client(["import", "--from-redis", &format!("valkey://default@{addr}")]);
    assert_eq!(run(command.env("VALKEYCLI_AUTH", PASSWORD)).code, Some(0));
    import(&server, &["--from-redis", &format!("redis://p%40ss%2fword@{addr}")]);

    let missing = server.run(["import", "--from-redis", &addr.to_string()]);
    assert!(missing.assert_fails(4).contains("NOAUTH"), "{missing:?}");
    let wrong = server.run(["import", "--from-redis", &format!("redis://:secret@{addr}")]);
    assert!(wrong.assert_fails(4).contains("WRONGPASS") && !wrong.errors.contains("secret"), "{wrong:?}");
    let help = run(server.client(["import", "--help"]).env("KVS_IMPORT_FROM_REDIS", "redis://:secret@host"));
    assert!(help.code == Some(0) && !help.text().contains("secret"), "{}", help.text());
}

#[test]
#[ignore = "needs Redis"]
fn keys_are_copied_from_a_redis_cluster_node() {
    let bus = kvs_testing::free_address().port().to_string();
    let (redis, server, _data_dir) = servers(&["--cluster-enabled", "yes", "--cluster-port", &bus]);
    run_commands(redis.addr, "CLUSTER ADDSLOTSRANGE 0 16383");
    support::until("the cluster works", || {
        run_commands(redis.addr, "CLUSTER INFO").contains("cluster_state:ok").then_some(())
    });
    run_commands(redis.addr, "SET a 1\nSET b 2\nRPUSH c 3");
    assert!(import(&server, &["--from-redis", &redis.addr.to_string()]).starts_with("imported 3 keys"));
    // This Redis has no password, so it refuses the user's name as one.
    let url = format!("redis://default@{}", redis.addr);
    assert!(import(&server, &["--from-redis", &url, "--all-databases"]).starts_with("imported 3 keys"));
}

/// Runs the examples of docs/reference/redis-copies.md.
#[test]
#[ignore = "needs Redis"]
fn the_documented_migration_from_redis_and_back_works() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "SET a 1\nSET b 2 EX 950\nSET session/17 3\nRPUSH l 1\nSELECT 1\nSET a 4");
    let port = redis.addr.port().to_string();
    for Example { line, command, printed } in examples(DOCUMENT) {
        let command = command.replace("redis.example:6379", &redis.addr.to_string());
        let command = command.replace("-h redis.example", &format!("-p {port}"));
        let mut shell = Command::new("bash");
        shell.args(["--norc", "-c", &format!("exec 2>&1; PATH={}:$PATH; {command}", programs().display())]);
        let outcome = run(shell.env("KVS_ADDR", server.addr.to_string()));
        let found: Vec<&str> = outcome.text().lines().collect();
        let is_same = found.len() == printed.len() && printed.iter().zip(&found).all(|(want, found)| fits(want, found));
        assert!(is_same, "docs/reference/redis-copies.md:{line}: {command}\n{found:?}");
    }
    assert!(run_commands(redis.addr, "EXISTS session/17 l\nTTL b").starts_with(":1\r\n:9"));
}

#[test]
#[ignore = "needs Redis"]
fn all_databases_are_copied_each_into_its_own() {
    let (redis, server, _directory) = servers(&["--databases", "20"]);
    run_commands(redis.addr, "SET k zero\nSELECT 15\nSET k fifteen\nSELECT 17\nSET k seventeen");
    let from = format!("import --from-redis redis://{}", redis.addr);
    assert!(server.lose(&from, "databases").contains("database 17 was not copied"));
    server
        .run(from.split(' ').chain(["--all-databases", "--db", "1"]))
        .assert_fails_naming(2, &["--all-databases", "--db"]);
    server.run(format!("{from}/17").split(' ')).assert_fails_naming(2, &["database 17", "--db"]);
    server.succeed(&format!("{from}/17 --db 4"));
    for (database, value) in [("0", "zero\n"), ("4", "seventeen\n"), ("15", "fifteen\n")] {
        server.run(["get", "k", "--db", database]).assert_prints(value);
    }

    run_commands(redis.addr, "ACL SETUSER default -info");
    server.run(from.split(' ')).assert_fails_naming(4, &["INFO", "--db N"]);
    server.lose(&format!("{from}/0"), "unchecked");
}

#[test]
#[ignore = "needs Redis"]
fn a_database_gets_another_number_only_on_request() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "SET shared zero\nSELECT 1\nSET shared one");
    let from = format!("import --from-redis redis://{}", redis.addr);
    server.run(format!("{from} --db 1").split(' ')).assert_fails_naming(2, &["database 1", "PORT/1"]);
    server.run(format!("{from}/1 --follow --delete-extra").split(' ')).assert_fails_naming(2, &["--db 1"]);
    for choice in ["/1", " --db 5", "/1 --db 0"] {
        server.succeed(&format!("{from}{choice}"));
    }
    for (database, value) in [("1", "one\n"), ("5", "zero\n"), ("0", "one\n")] {
        server.run(["get", "shared", "--db", database]).assert_prints(value);
    }
}

#[test]
#[ignore = "needs Redis"]
fn the_longest_time_to_live_survives_import_and_export() {
    let (redis, server, directory) = servers(&[]);
    run_commands(redis.addr, "SET k v EX 9007199254740991");
    server.succeed(&format!("import --from-redis {}", redis.addr));
    let file = directory.path().join("all.jsonl");
    server.succeed(&format!("export {}", file.display()));
    server.succeed("rm k");
    server.succeed(&format!("import {}", file.display()));
    let ttl = server.run(["ttl", "k"]);
    assert!(ttl.text().split_once('d').unwrap().0.parse::<u64>().unwrap() > 100_000_000, "{ttl:?}");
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
