//! Tests that a copy exits with 0 only if it is whole, and that a whole copy does.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::io::Read as _;
use std::process::Stdio;

use kvs_testing::Group;

use crate::support::redis::{run_commands, servers};
use crate::support::shards::Shards;
use crate::support::{Server, server, until, until_slowly, with_input};

/// Keys of each kind that expire soon. The large hash leaves pages that are freed later.
const EXPIRING: &str = "EVAL \"for i = 1, 50 do redis.call('SET', 'text' .. i, i, 'PX', 900 + i * 5) \
    redis.call('HSETEX', 'fields', 'PX', 900 + i * 5, 'FIELDS', 1, i, i) \
    redis.call('HSETEX', 'some', 'PX', 900 + i * 5, 'FIELDS', 1, i, i) \
    redis.call('HSET', 'paged', i, string.rep('v', 1000)) end \
    redis.call('HSET', 'some', 'lasting', 1) redis.call('PEXPIRE', 'paged', 1000)\" 0";

/// Adds a value that is larger than a pipe, so that an export waits after its first page.
fn add_large_value(server: &Server) {
    run_commands(server.addr, "EVAL \"redis.call('SET', 'large', string.rep('x', 300000))\" 0");
}

/// Exports into a pipe, and calls `act` before the export can end. Returns the exit code and the messages.
fn export_around(server: &Server, flags: &[&str], act: impl FnOnce()) -> (Option<i32>, String) {
    let mut command = server.client(["export"].iter().chain(flags));
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    act();

    let output = child.wait_with_output().unwrap();
    assert!(output.stdout.len() > 300_000 && output.stdout.ends_with(b"}\n"), "the output is kept");
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

/// Writes through `writer` during exports through `reader`.
fn check_each_kind_of_write(reader: &Server, writer: &Server) {
    run_commands(writer.addr, "RPUSH waiting job\nSELECT 3\nSET other 1");
    add_large_value(writer);
    let commands = [
        "SET k v",
        "SETEX k 9000 v",
        "DEL k",
        "MSET a 1 b 2",
        "RPOPLPUSH waiting active\nRPOPLPUSH active waiting",
        "EXPIRE a 9000",
        "SELECT 3\nFLUSHDB",
    ];
    for command in commands {
        let (code, errors) = export_around(reader, &[], || drop(run_commands(writer.addr, command)));
        assert!(code == Some(1) && errors.ends_with("--accept-loss writes\n"), "{command}: {errors}");
        assert!(errors.contains("is usable") && errors.contains("kvs-client backup"), "{errors}");
    }
    for line in ["rm b", "batch set c 1 set d 2"] {
        assert_eq!(export_around(reader, &[], || drop(writer.succeed(line))).0, Some(1), "{line}");
    }

    let (code, errors) = export_around(reader, &["--accept-loss", "writes"], || drop(writer.succeed("set k v")));
    assert!(code == Some(0) && errors.contains("had writes"), "{errors}");
    let (code, errors) = export_around(reader, &["--db", "0"], || drop(writer.succeed("set k v --db 3")));
    assert_eq!(code, Some(0), "{errors}");
}

/// Lets keys expire, and idle workers poll, during an export.
fn check_idle_store(server: &Server) {
    run_commands(
        server.addr,
        &format!("XGROUP CREATE events g $ MKSTREAM\nXGROUP CREATECONSUMER events g c\n{EXPIRING}"),
    );
    add_large_value(server);
    let (code, errors) = export_around(server, &[], || {
        let poll = "RPOP none\nXREADGROUP GROUP g c STREAMS events >\nPUBLISH news 1\nDEL none\nHLEN some";
        until("the fields expire", || run_commands(server.addr, poll).ends_with(":1\r\n+OK\r\n").then_some(()));
        let keys = "EXISTS fields paged text50";
        until("the keys expire", || run_commands(server.addr, keys).starts_with(":0").then_some(()));
    });
    assert_eq!(code, Some(0), "{errors}");
    run_commands(server.addr, "DEL events some");
}

#[test]
fn an_export_fails_for_writes_but_not_for_expiry() {
    for engine in ["kvs", "sled"] {
        let directory = tempfile::tempdir().unwrap();
        let server = Server::start_with(directory.path(), &["--engine", engine]);
        check_each_kind_of_write(&server, &server);
        check_idle_store(&server);
    }
}

#[test]
fn an_export_through_any_member_fails_for_writes_but_not_for_expiry() {
    let directory = tempfile::tempdir().unwrap();
    let group = Group::of(3);
    let start = |number: usize| Server::start_member(&directory.path().join(number.to_string()), &group, number, &[]);
    let members = [0, 1, 2].map(start);
    let is_complete =
        |member: &Server| member.run(["redis", "HSETEX", "some", "EX", "1", "FIELDS", "1", "f", "1"]).code == Some(0);
    until_slowly("the group keeps the times of fields", || members.iter().all(is_complete).then_some(()));

    check_each_kind_of_write(&members[1], &members[2]);
    for member in &members {
        check_idle_store(member);
        assert_eq!(export_around(member, &[], || drop(members[0].succeed("set k v"))).0, Some(1));
    }
}

#[test]
fn a_file_that_is_not_whole_is_kept_and_each_loss_is_named() {
    let (server, directory) = server();
    let library = r##"FUNCTION LOAD "#!lua name=jobs\nredis.register_function('f', function() return 7 end)""##;
    run_commands(server.addr, &format!("SET session ann EX 900\nHSET cart book 2\nSET user/1 bob\n{library}"));
    let file = directory.path().join("all.csv");
    let outcome = server.run(["export".as_ref(), file.as_os_str()]);
    assert!(outcome.code == Some(1) && outcome.errors.contains("all.csv is usable"), "{outcome:?}");
    assert!(fs::read_to_string(&file).unwrap().contains("session,ann,\n"));

    server.lose("export --format csv", "collections,expiry,functions");
    server.lose("export", "functions");
    assert_eq!(server.run(["export", "--format", "csv", "--accept-loss", "expiry,functions"]).code, Some(1));
    server.succeed("export --format csv --prefix user/");
}

#[test]
fn held_jobs_are_a_loss_in_a_store_with_shards() {
    let (single, directory) = server();
    let file = directory.path().join("all.jsonl");
    fs::write(&file, r#"{"key":"{mail}:held","type":"hash","elements":[["1:1:1:right","job"]]}"#).unwrap();
    let import = format!("import {}", file.display());
    single.succeed(&import);
    Shards::new(2).start_all(directory.path(), "shard-")[0].lose(&import, "held-jobs");
}

#[test]
fn a_token_for_one_database_can_export_it() {
    let directory = tempfile::tempdir().unwrap();
    let (tokens, token) = (directory.path().join("tokens"), directory.path().join("token"));
    fs::write(&tokens, "tokens: [{name: app, role: read, databases: [2], token: token-of-one-database}]").unwrap();
    fs::write(&token, "token-of-one-database").unwrap();
    let server = Server::start_with(&directory.path().join("data"), &["--auth-tokens".as_ref(), tokens.as_os_str()]);
    server.succeed(&format!("export --db 2 --token-file {}", token.display()));
}

#[test]
fn the_header_of_a_joined_csv_file_is_no_key() {
    let (server, _directory) = server();
    let import = |text: &str| with_input(&server, &["import", "-"], text.as_bytes());
    for text in [
        "key,value\na,1\nkey,value\nb,2\n",
        "\u{feff}\"Key\";\"Value\"\r\na;1\r\n\u{feff}\"Key\";\"Value\"\r\nb;2\r\n",
        "key,value,encoding\na,1,\nkey,value,encoding\nb,2,\n",
        "id, value, key\n7, 1, a\nid, value, key\n8, 2, b\n",
    ] {
        let outcome = import(text);
        assert!(
            outcome.code == Some(0) && outcome.errors.contains("headers were skipped, first on line 3"),
            "{outcome:?}"
        );
        server.run(["count"]).assert_prints("2\n");
    }

    let swapped = import("key,value\na,1\nvalue,key\n2,b\n");
    assert!(swapped.code == Some(7) && swapped.errors.contains(":3: this is a second header"), "{swapped:?}");
    assert_eq!(import("key,value,encoding\nkey,value,\n").code, Some(0));
    server.run(["get", "key"]).assert_prints("value\n");
}

#[test]
fn an_ignored_column_with_ttls_is_a_loss() {
    let (server, directory) = server();
    let file = directory.path().join("sessions.csv");
    fs::write(&file, "key,value,ttl\nsession,ann,900\n").unwrap();
    assert!(server.lose(&format!("import {}", file.display()), "expiry").contains("column 'ttl'"));
    fs::write(&file, "key,value,title\nsession,ann,Dr\n").unwrap();
    server.succeed(&format!("import {}", file.display()));
}

#[test]
fn an_ignored_column_with_databases_is_a_loss() {
    let (server, directory) = server();
    let file = directory.path().join("all.csv");
    fs::write(&file, "key,value,db\na,1,0\na,2,3\n").unwrap();
    assert!(server.lose(&format!("import {}", file.display()), "databases").contains("column 'db'"));
}

#[test]
fn a_prefix_with_a_star_must_match_a_key() {
    let ((source, _source_directory), (target, directory)) = (server(), server());
    run_commands(source.addr, "SET session 1\nSELECT 2\nSET star*1 1");
    let file = directory.path().join("some.jsonl");
    let (export, import) = (format!("export {}", file.display()), format!("import --from-redis {}", source.addr));
    let to_redis = format!("export --to-redis {}", target.addr);
    let commands = [(&target, &import[..]), (&source, &export), (&source, &to_redis), (&source, "clear --yes --db 2")];
    for (server, line) in commands {
        let refused = server.run(line.split(' ').chain(["--prefix", "s*"]));
        assert!(refused.assert_fails(1).contains("`*` is not a wildcard"), "{line}");
    }
    assert!(!file.exists());

    for (server, line) in commands {
        server.succeed(&format!("{line} --prefix star*"));
    }
    target.run(["count", "--db", "2"]).assert_prints("1\n");
    source.run(["count", "--db", "2"]).assert_prints("0\n");
}

#[test]
fn a_prefix_without_a_match_is_an_empty_copy() {
    let ((source, _source_directory), (target, directory)) = (server(), server());
    source.succeed("set session 1");
    let file = directory.path().join("some.jsonl");
    source.lose(&format!("export {} --prefix sesion", file.display()), "empty");
    source.lose(&format!("export --to-redis {} --prefix sesion", target.addr), "empty");
    target.lose(&format!("import --from-redis {} --prefix sesion", source.addr), "empty");
    target.succeed(&format!("import {}", file.display()));
}

#[test]
fn a_comparison_fails_for_the_store_itself_and_for_a_missing_function() {
    let ((source, _source_directory), (target, _directory)) = (server(), server());
    let library = r##"FUNCTION LOAD REPLACE "#!lua name=jobs\nredis.register_function('f', function() return 7 end)""##;
    run_commands(source.addr, library);
    let verify = format!("import --verify --from-redis {}", source.addr);
    source.run(verify.split(' ')).assert_fails_naming(1, &["the store itself"]);
    source.succeed(&format!("import --from-redis redis://{}/2 --db 5", source.addr));

    assert!(target.lose(&verify, "functions").contains("library jobs"));
    run_commands(target.addr, &library.replace('7', "8"));
    target.lose(&verify, "functions");
    run_commands(target.addr, library);
    target.succeed(&verify);
}

#[test]
fn an_export_into_the_store_itself_is_refused() {
    let (store, _directory) = server();
    run_commands(store.addr, "RPUSH jobs a");
    for flags in ["", "--accept-loss writes --keep-extra", "--follow --accept-loss unchecked"] {
        let export = format!("export --to-redis {} {flags}", store.addr);
        store.run(export.split_whitespace()).assert_fails_naming(1, &["the store itself"]);
    }
}

#[test]
fn an_address_with_one_database_needs_the_choice_of_the_stores() {
    let ((source, _source_directory), (target, _directory)) = (server(), server());
    run_commands(source.addr, "SET a 1\nSELECT 2\nSET a 1\nSELECT 5\nSET a 1");
    let refused = source.run(["export", "--to-redis", &format!("redis://{}/2", target.addr)]);
    assert!(refused.assert_fails(2).contains("outside database 0 (in 2, 5); choose the store's database with --db"));
}

#[test]
#[ignore = "needs jq"]
fn the_advice_for_an_unknown_field_loses_nothing_else() {
    let others = r#"{"key64":"/w==","value":"1","db":3,"expiresAtMs":4102444800000}{"key":"l","type":"list","elements":["a"],"db":3}"#;
    for (fields, ttl) in [
        (r#""value":"1","ttl":900"#, "14m"),
        (r#""value":"1","ttl":-1"#, "never"),
        (r#""value":"1","ttlMs":900000"#, "14m"),
        (r#""type":"set","elements":["a"],"ttl":900"#, "14m"),
        (r#""value":"1","note":1"#, "never"),
        (r#""Value":"1""#, "never"),
    ] {
        let (server, _directory) = server();
        let text = format!(r#"{{"key":"a",{fields},"db":3}}{others}"#);
        let errors = with_input(&server, &["import", "-"], text.as_bytes()).errors;
        let command = errors.split('`').find(|part| part.starts_with("jq ")).unwrap();
        let line = format!("echo '{text}' | {command}");
        let converted = std::process::Command::new("sh").args(["-c", &line]).output().unwrap().stdout;

        assert_eq!(with_input(&server, &["import", "-"], &converted).code, Some(0), "{line}");
        server.run(["count", "--db", "3"]).assert_prints("3\n");
        assert!(server.print("ttl a --db 3").starts_with(ttl), "{line}");
        assert!(server.print("export").contains("4102444800000"), "{line}");
    }
}

#[test]
fn the_errors_of_a_json_import_name_the_remedy() {
    let (server, _directory) = server();
    for (line, remedy) in [
        (&br#"{"key":"k","value":null}"#[..], "select(.value != null)"),
        (br#"{"key":"k","value":"1","ttl":60}"#, "an expiry is `expiresAtMs`"),
        (br#"{"key":"k","value":"1","ttlMs":60}"#, "an expiry is `expiresAtMs`"),
        (br#"{"key":"k","value":"1","expiresAtMs":1899161710}"#, "its unit is wrong"),
        (br#"{"key":"k","type":"set","elements":["a"],"expiresAtMs":60000}"#, "its unit is wrong"),
        (br#"{"key":"k","type":"hash","elements":[["f","1",1899161710]]}"#, "its unit is wrong"),
        (b"{\"key\":\"k\",\"value\":\"caf\xe9\"}", "not UTF-8"),
        (b"{\"key\":\"k\",\"type\":\"list\",\"elements\":[\"caf\xe9\"]}", "not UTF-8"),
    ] {
        let outcome = with_input(&server, &["import", "-"], line);
        assert!(outcome.code == Some(7) && outcome.errors.contains(remedy), "{outcome:?}");
    }
}

#[test]
fn an_import_that_a_cache_evicts_is_not_whole() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start_with(directory.path(), &["--cache-databases=0", "--cache-max-data-bytes=33554432"]);
    let mut child = server.client(["import", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let value = "v".repeat(500_000);
    for key in 0..80 {
        let line = format!("{{\"key\":\"{key}\",\"value\":\"{value}\",\"expiresAtMs\":4102444800000}}\n");
        std::io::Write::write_all(child.stdin.as_mut().unwrap(), line.as_bytes()).unwrap();
    }
    until("the store evicts", || (!run_commands(server.addr, "INFO stats").contains("evicted_keys:0")).then_some(()));

    let output = child.wait_with_output().unwrap();
    assert!(output.status.code() == Some(1) && output.stderr.ends_with(b"--accept-loss evicted\n"), "{output:?}");
}

#[test]
fn a_copy_of_another_store_has_all_databases_and_reports_what_it_lacks() {
    let ((source, _source_directory), (target, _directory)) = (server(), server());
    run_commands(source.addr, "SET session ann\nSELECT 1\nRPUSH mail job\nSET done 1");
    let import = format!("import --from-redis {}", source.addr);
    target.succeed(&import);
    target.run(["exists", "mail", "--db", "1"]).assert_prints("true\n");

    run_commands(source.addr, "SELECT 1\nDEL done");
    assert!(target.lose(&import, "extra-keys").contains("1 in database 1, such as 'done'"));
    run_commands(source.addr, "SELECT 1\nDEL mail");
    assert!(target.lose(&import, "extra-keys").contains("2 in database 1"));
    for choice in ["--db 0", "--prefix session", "--if-missing"] {
        target.succeed(&format!("{import} {choice}"));
    }

    run_commands(source.addr, "RPUSH queue:a job\nHSET kvs:redeliver queue:a 0\nHSET {queue:a}:held 1:1:1:right job");
    target.lose(&format!("{import} --prefix queue:"), "held-jobs");
}

#[test]
#[ignore = "needs Redis"]
fn a_single_copy_from_redis_fails_for_writes_but_not_for_expiry_or_a_snapshot() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "EVAL \"for i = 1, 5000 do redis.call('SET', i, i, 'PX', i) end\" 0\nRPUSH waiting job");
    let import = format!("import --from-redis {}", redis.addr);
    let import_beside = |commands: &str| {
        let mut child = server.client(import.split(' ')).stderr(Stdio::piped()).spawn().unwrap();
        while child.try_wait().unwrap().is_none() {
            run_commands(redis.addr, commands);
        }
        child.wait_with_output().unwrap()
    };
    let idle = import_beside("SAVE");
    assert!(idle.status.success(), "{idle:?}");

    until_slowly("a write falls into a copy", || {
        let busy = import_beside("RPOPLPUSH waiting waiting");
        (busy.status.code() == Some(1) && busy.stderr.ends_with(b"--accept-loss writes\n")).then_some(())
    });
}

#[test]
#[ignore = "needs Redis"]
fn functions_are_copied_both_ways_or_reported() {
    let (redis, server, _directory) = servers(&[]);
    let library = r##"FUNCTION LOAD "#!lua name=jobs\nredis.register_function('f', function() return 7 end)""##;
    run_commands(server.addr, library);
    let (export, import) = (format!("export --to-redis {}", redis.addr), format!("import --from-redis {}", redis.addr));
    server.succeed(&export);
    assert!(run_commands(redis.addr, "FCALL f 0").starts_with(":7"));
    server.succeed(&format!("{import} --if-missing"));

    run_commands(redis.addr, "ACL SETUSER default -function");
    server.lose(&export, "functions");
    server.lose(&import, "functions");
}
