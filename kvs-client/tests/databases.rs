//! Tests `--db`, `select` at the prompt, and files with entries of several databases.

use std::fs;

use crate::support::{Server, client, fake, run, server, with_input};

const LINES: &str = r#"{"key":"k","value":"zero"}
{"key":"k","value":"two","db":2}
{"key":"k","value":"fifteen","db":15}
"#;

fn filled() -> (Server, tempfile::TempDir) {
    let (server, directory) = server();
    assert_eq!(with_input(&server, &["import", "-"], LINES.as_bytes()).code, Some(0));
    (server, directory)
}

#[test]
fn commands_use_the_database_of_the_flag_or_the_variable() {
    let (server, _directory) = filled();
    run(server.client(["get", "k"]).env("KVS_DB", "2")).assert_prints("two\n");
    run(server.client(["get", "k", "--db", "15"]).env("KVS_DB", "2")).assert_prints("fifteen\n");
    run(server.client(["get", "k"]).env("KVS_DB", "16")).assert_fails_naming(2, &["KVS_DB", "0 to 15"]);
    server.succeed("--db 2 batch set a 1 set b 2");
    server.run(["--db", "2", "count"]).assert_prints("3\n");
    let status = server.run(["--db", "2", "status"]);
    assert!(status.text().contains("\ndatabases: db0 1, db15 1, db2 3\n"), "{status:?}");
    server.succeed("--db 2 clear --all --yes");
    server.run(["--db", "2", "scan"]).assert_prints("");
    server.run(["count"]).assert_prints("1\n");
}

#[test]
fn a_benchmark_stays_in_its_database() {
    let (addr, lines) = fake::respond_to_lines(|_| Some(r#"{"ok":null}"#));
    let bench = format!("bench --db 3 --duration 1 --warmup 0 --rate 50 --keys 5 --connections 1 --addr {addr}");
    assert_eq!(run(&mut client(bench.split(' '))).code, Some(0));
    let sent: Vec<String> = lines.try_iter().filter(|line| line.contains("kvs-client/bench/")).collect();
    assert!(sent.len() > 1 && sent.iter().all(|line| line.ends_with(r#","db":3}"#)), "{sent:?}");
}

#[test]
fn after_a_refused_select_the_prompt_runs_nothing() {
    let (server, _directory) = filled();
    let outcome = with_input(&server, &["repl", "--db", "2"], b"get k\nSELECT 16\nrm k\nselect 0\nget k\n");
    assert_eq!((outcome.code, outcome.text()), (Some(2), "two\nzero\n"), "{}", outcome.errors);
    server.run(["get", "k", "--db", "2"]).assert_prints("two\n");
}

#[test]
fn all_databases_round_trip_through_jsonl_and_csv() {
    let (server, directory) = filled();
    assert_eq!(server.export(), LINES);
    let csv = server.run(["export", "--format", "csv"]);
    assert_eq!(csv.text(), "key,value,encoding,db\nk,zero,,0\nk,two,,2\nk,fifteen,,15\n");
    let other = Server::start(&directory.path().join("other"));
    assert_eq!(with_input(&other, &["import", "-"], &csv.output).code, Some(0));
    assert_eq!(other.export(), LINES);
    assert_eq!(server.run(["export", "--format", "csv", "--db", "0"]).text(), "key,value,encoding\nk,zero,\n");

    let foreign =
        with_input(&other, &["import", "-", "--accept-loss", "databases"], b"key,value,db\nurl,here,postgres\n");
    assert!(foreign.code == Some(0) && foreign.errors.contains("ignored: db"), "{foreign:?}");
    for wrong in ["key,value,encoding,db\na,1,,16\n", "\n{\"key\":\"a\",\"value\":\"1\",\"db\":\"1\"}"] {
        let outcome = with_input(&other, &["import", "-"], wrong.as_bytes());
        assert!(outcome.code == Some(7) && outcome.errors.contains(":2: "), "{outcome:?}");
        assert!(outcome.errors.contains("0 to 15"), "{outcome:?}");
    }
}

#[test]
fn an_import_into_one_database_never_merges_two() {
    let (server, directory) = server();
    let file = directory.path().join("all.jsonl");
    fs::write(&file, LINES).unwrap();
    let import = |flags: &str| server.run(format!("import {} --resume{flags}", file.display()).split(' '));
    // The second run resumes at the entry that the first run refused.
    for _ in 0..2 {
        let outcome = import(" --db 7");
        assert!(outcome.code == Some(7) && outcome.errors.contains("all.jsonl:2: --db 7 would merge"), "{outcome:?}");
    }
    import("").assert_fails_naming(7, &["another run", "--db 7"]);
    assert_eq!(server.export(), "{\"key\":\"k\",\"value\":\"zero\",\"db\":7}\n");
}
